//! One life after another, each of which ends early: so every record is covered, also if only a sample of the other cases is tried.

use std::time::Duration;

use crate::world::{Ending as End, Mishap, When, World};
use etcdops::engine::run::driver::RunResult;

use super::super::harness::{Deaths, Fate, Record, is_done, is_withdrawn, live};
use super::super::{REST, Sweep};
use super::beside::{FAULTS, Fault};
use super::{MISHAPS, reboots};

/// The fault is fixed. Short: `debug-log on` ends automatically while the run is still being killed.
const SEEN_TO: Duration = Duration::from_secs(5);

impl Sweep<'_> {
    /// No life gets further than to the first record at which none has died before. The last one reaches the same end.
    pub(in super::super) fn killed_at_every_record(&self) {
        let world = self.scenario.world.fork();
        let record = Record::default();
        let deaths = Deaths::on(&world);
        let ending = loop {
            let ending = live(&world, self.confirmation, &record, Fate::KilledAtNews(&deaths));
            if !world.is_killed() {
                break ending;
            }
            self.tally.case();
            world.revive();
            // At once, and after something like a coffee.
            if deaths.count().is_multiple_of(8) {
                world.pass(REST);
            }
        };
        let what = format!("killed {} times, at every record once", deaths.count());
        self.conclude(&world, &record, ending.as_ref(), &what);
    }

    /// The same, and every second life finds a faulty host. It stops, dies at the next record, or reaches the end; the next one continues
    /// once the fault is fixed. So each fault follows every second death in one scenario of each runbook; half of the others take turns, and
    /// `make soak` tries all pairs in all of them, one by one.
    pub(in super::super) fn killed_beside_every_fault(&self) {
        for (turn, fault) in FAULTS.iter().enumerate() {
            let due = self.every == 1 || self.place == 0 || (self.place + 2 * turn).is_multiple_of(2 * FAULTS.len());
            if due && !(fault.rebooted && self.scenario.reboot_undoes) {
                self.killed_beside(fault);
            }
        }
    }

    fn killed_beside(&self, fault: &Fault) {
        let hosts = &self.scenario.cluster.hosts;
        let Some((world, record)) = self.begun() else { return };
        let deaths = Deaths::on(&world);
        let next = || live(&world, self.confirmation, &record, Fate::KilledAtNews(&deaths));
        let ending = loop {
            let ending = next();
            if !world.is_killed() {
                break ending;
            }
            world.revive();
            (fault.befall)(&world, &hosts[deaths.count() % hosts.len()].name);
            let ending = next();
            self.tally.more(2);
            let is_abandoned = !world.is_killed() && is_withdrawn(ending.as_ref());
            seen_to(&world);
            if self.is_stranded(&world) {
                return;
            }
            if is_done(ending.as_ref()) || is_abandoned {
                break ending;
            }
        };
        let what = format!("killed {} times, at every record once, while a host {}", deaths.count(), fault.what);
        self.conclude(&world, &record, ending.as_ref(), &what);
    }

    /// The same fault at every change, once each, of one run. If all other cases are a sample, each runbook gets some of them.
    pub(in super::super) fn struck_at_every_change(&self) {
        let one_in = (self.every / 8).max(1);
        for (number, (when, mishap)) in (self.number.get()..).zip(MISHAPS) {
            if number.is_multiple_of(one_in) && !(reboots(mishap) && self.scenario.reboot_undoes) {
                self.struck_by(when, mishap);
            }
        }
    }

    fn struck_by(&self, when: When, mishap: Mishap) {
        let Some((world, record)) = self.begun() else { return };
        let ending = loop {
            let before = world.struck();
            world.strike_next(when, mishap);
            let ending = live(&world, self.confirmation, &record, Fate::Peace);
            seen_to(&world);
            if self.is_stranded(&world) {
                return;
            }
            if is_done(ending.as_ref()) || is_withdrawn(ending.as_ref()) || world.struck() == before {
                break ending;
            }
            self.tally.case();
        };
        let what = format!("{mishap:?} {when:?} each of {} changes", world.struck());
        self.conclude(&world, &record, ending.as_ref(), &what);
    }

    /// Killed right after its first change.
    fn begun(&self) -> Option<(World, Record)> {
        let most = self.record.begun()?;
        let moment = self.moments.get(most)?;
        Some((moment.world.fork(), self.record.first(most)))
    }

    fn conclude(&self, world: &World, record: &Record, ending: Option<&RunResult>, what: &str) {
        if is_done(ending) {
            self.compare(world, record, what);
        } else if is_withdrawn(ending) && self.scenario.world.leader().is_none() {
            self.check_withdrawal(world, record, what);
        } else {
            self.tally.fail(self.scenario, what, &format!("{ending:?}"), Some(record));
        }
    }

    /// Reboots have started the stopped members. They must keep serving their own data, with nothing left of the run.
    fn check_withdrawal(&self, world: &World, record: &Record, what: &str) {
        self.tally.case();
        world.pass(REST);
        let rebooted = self.scenario.world.fork();
        self.scenario.cluster.hosts.iter().for_each(|host| rebooted.power_off(&host.name));
        rebooted.heal_all();
        rebooted.pass(REST);
        world.forget_writes_lost_in(&rebooted);
        let ids = |world: &World| world.members().iter().map(|member| member.id).collect::<Vec<_>>();
        let mut wrong = world.check_end(End::Done, &[]);
        if world.leader().is_none() || ids(world) != ids(&rebooted) {
            wrong.push("the run was withdrawn, but the original members do not serve".to_owned());
        }
        if !wrong.is_empty() {
            self.tally.fail(self.scenario, what, &wrong.join("; "), Some(record));
        }
    }
}

fn seen_to(world: &World) {
    world.revive();
    world.heal_all();
    world.pass(SEEN_TO);
}
