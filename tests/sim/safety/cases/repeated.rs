//! Interrupts one run many times in a row. This covers every record, even if the other cases are only sampled.

use std::time::Duration;

use crate::world::{InjectedFault, RunStatus, When, World};
use etcdops::engine::run::driver::RunResult;

use super::super::harness::{Interruption, KillPoints, MemoryJournal, is_auto_abandoned, is_done, run_or_resume};
use super::super::{SETTLE_TIME, Sweep};
use super::host_faults::{HOST_FAULTS, HostFault};
use super::leftover_lock::LeftoverLock;
use super::{CHANGE_FAULTS, causes_reboot};

/// The wait after healing a fault. It is short, or `debug-log on` would expire before the last attempt.
const HEAL_TIME: Duration = Duration::from_secs(5);

impl Sweep<'_> {
    /// Kills each attempt at the first record at which no earlier attempt was killed. The last attempt must reach the
    /// expected state.
    pub(in super::super) fn check_repeated_kills(&self) {
        let world = self.scenario.world.fork();
        let journal = MemoryJournal::default();
        let kill_points = KillPoints::new(&world);

        let result = loop {
            let result =
                run_or_resume(&world, self.confirmation, &journal, Interruption::KillAtNewRecord(&kill_points));
            if !world.is_killed() {
                break result;
            }

            self.tally.count_case();
            world.clear_kill();
            // Resume most attempts immediately, and some after a delay.
            if kill_points.count().is_multiple_of(8) {
                world.advance(SETTLE_TIME);
            }
        };

        let case = format!("killed {} times, at every record once", kill_points.count());
        self.check_result(&world, &journal, result.as_ref(), &case);
    }

    /// Like [`Self::check_repeated_kills`], but every second attempt runs with a faulty host. That attempt stops, is
    /// killed or succeeds, and the fault is healed before the next one.
    ///
    /// The first scenario of each runbook gets every fault. Half of the other scenarios get one fault each, in
    /// rotation. `make soak` runs every fault in every scenario.
    pub(in super::super) fn check_repeated_kills_with_host_faults(&self) {
        for (fault_index, fault) in HOST_FAULTS.iter().enumerate() {
            let is_selected = self.sample_interval == 1
                || self.scenario_index == 0
                || (self.scenario_index + 2 * fault_index).is_multiple_of(2 * HOST_FAULTS.len());
            if is_selected && !(fault.causes_reboot && self.scenario.undone_by_reboot) {
                self.kill_repeatedly_with(fault);
            }
        }
    }

    fn kill_repeatedly_with(&self, fault: &HostFault) {
        let hosts = &self.scenario.cluster.hosts;
        let Some((world, journal)) = self.state_after_first_change() else { return };
        let kill_points = KillPoints::new(&world);
        let run_next_attempt =
            || run_or_resume(&world, self.confirmation, &journal, Interruption::KillAtNewRecord(&kill_points));

        let result = loop {
            let result = run_next_attempt();
            if !world.is_killed() {
                break result;
            }

            world.clear_kill();
            (fault.inject)(&world, &hosts[kill_points.count() % hosts.len()].name);
            let result = run_next_attempt();
            self.tally.count_cases(2);
            let is_abandoned = !world.is_killed() && is_auto_abandoned(result.as_ref());

            heal_and_wait(&world);
            if self.is_stranded(&world) {
                return;
            }
            if is_done(result.as_ref()) || is_abandoned {
                break result;
            }
        };

        let case =
            format!("killed {} times, at every record once, while a host {}", kill_points.count(), fault.description);
        self.check_result(&world, &journal, result.as_ref(), &case);
    }

    /// Injects the same fault once at every change of one run. In a sampled sweep, each runbook gets only some of the
    /// faults.
    pub(in super::super) fn check_repeated_faults(&self) {
        let interval = (self.sample_interval / 8).max(1);
        for (number, (when, fault)) in (self.sample_counter.get()..).zip(CHANGE_FAULTS) {
            if number.is_multiple_of(interval) && !(causes_reboot(fault) && self.scenario.undone_by_reboot) {
                self.inject_repeatedly(when, fault);
            }
        }
    }

    fn inject_repeatedly(&self, when: When, fault: InjectedFault) {
        let Some((world, journal)) = self.state_after_first_change() else { return };
        let result = loop {
            let before = world.faulted_change_count();
            world.inject_at_next_new_change(when, fault);
            let result = run_or_resume(&world, self.confirmation, &journal, Interruption::None);
            let leftover = LeftoverLock::on_unreachable_hosts(&world, &self.plan.run, result.as_ref());

            heal_and_wait(&world);
            // The fault has hit the unlock of a run that abandoned itself. The operator follows its hint.
            if is_auto_abandoned(result.as_ref()) && leftover.reason.is_ok() {
                world.abandon(&self.plan.run);
            }
            if self.is_stranded(&world) {
                return;
            }
            if is_done(result.as_ref()) || is_auto_abandoned(result.as_ref()) || world.faulted_change_count() == before
            {
                break result;
            }
            self.tally.count_case();
        };

        let case = format!("{fault:?} {when:?} each of {} changes", world.faulted_change_count());
        self.check_result(&world, &journal, result.as_ref(), &case);
    }

    /// The world and the journal of a run that was killed right after its first change.
    fn state_after_first_change(&self) -> Option<(World, MemoryJournal)> {
        let position = self.journal.len_after_first_change()?;
        let checkpoint = self.checkpoints.get(position)?;
        Some((checkpoint.world.fork(), self.journal.prefix(position)))
    }

    fn check_result(&self, world: &World, journal: &MemoryJournal, result: Option<&RunResult>, case: &str) {
        if is_done(result) {
            self.check_success(world, journal, case);
        } else if is_auto_abandoned(result) && self.scenario.world.leader().is_none() {
            self.check_auto_abandoned(world, journal, case);
        } else {
            self.tally.fail(self.scenario, case, &format!("{result:?}"), Some(journal));
        }
    }

    /// Reboots have started the stopped members, so the run has abandoned itself. The members must keep serving their
    /// own data, and the run must leave nothing behind.
    fn check_auto_abandoned(&self, world: &World, journal: &MemoryJournal, case: &str) {
        self.tally.count_case();
        world.advance(SETTLE_TIME);

        let rebooted = self.scenario.world.fork();
        self.scenario.cluster.hosts.iter().for_each(|host| rebooted.power_off(&host.name));
        rebooted.heal_all();
        rebooted.advance(SETTLE_TIME);
        world.forget_writes_lost_in(&rebooted);

        let ids = |world: &World| world.members().iter().map(|member| member.id).collect::<Vec<_>>();
        let mut violations = world.check_final_state(RunStatus::Done, &[]);
        if world.leader().is_none() || ids(world) != ids(&rebooted) {
            violations.push("the run abandoned itself, but the original members do not serve".to_owned());
        }
        if !violations.is_empty() {
            self.tally.fail(self.scenario, case, &violations.join("; "), Some(journal));
        }
    }
}

fn heal_and_wait(world: &World) {
    world.clear_kill();
    world.heal_all();
    world.advance(HEAL_TIME);
}
