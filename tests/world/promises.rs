//! Events that must never happen in this world, and conditions that must hold after a run.

use etcdops::op::host::Command;

use super::World;
use super::build::DATA_DIR;
use super::state::State;

/// The outcome of a run, for the promises about its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It did what it should.
    Done,
    /// It stopped or failed, and may be resumed.
    Unfinished,
}

impl State {
    /// Whether a member leads or could win an election in the present state.
    pub(super) fn quorum_possible(&self) -> bool {
        (0..self.hosts.len()).any(|host| {
            let leads = self.hosts[host].process.as_ref().is_some_and(|process| process.leads);
            leads || self.could_win(host)
        })
    }

    /// Looked at whenever something has happened.
    pub(super) fn watch(&mut self) {
        let leads = |host: &usize| self.hosts[*host].process.as_ref().is_some_and(|process| process.leads);
        let leaders: Vec<usize> = (0..self.hosts.len()).filter(leads).collect();
        if leaders.len() < 2 {
            return;
        }
        // Hosts that the operator declared dead and switched on again cannot be stopped by anyone: this was agreed to.
        let (dead, living): (Vec<usize>, Vec<usize>) = leaders.iter().partition(|leader| {
            self.connected_voters(**leader).0.iter().all(|voter| self.declared_dead.contains(voter))
        });
        self.dead_served |= !dead.is_empty();
        if living.len() > 1 {
            let names: Vec<&str> = living.iter().map(|host| self.hosts[*host].name.as_str()).collect();
            self.violate(format!("two majorities serve: {} lead at once", names.join(" and ")));
        }
    }

    pub(super) fn violate(&mut self, text: String) {
        if !self.violations.contains(&text) {
            self.violations.push(text);
        }
    }

    /// A command that names the data directory copies it, which needs a stopped etcd.
    pub(super) fn watch_copy(&mut self, host: usize, command: &Command) {
        let copies = matches!(command, Command::Script(script) if script.contains(DATA_DIR));
        if copies && self.hosts[host].process.is_some() {
            self.violate(format!("the data of a running etcd was copied on {}", self.hosts[host].name));
        }
    }

    /// `could`: quorum was possible before this change.
    pub(super) fn blame(&mut self, could: bool, change: impl FnOnce() -> String) {
        if could && !self.quorum_loss_allowed && !self.quorum_possible() {
            self.violate(format!("quorum was lost by {}", change()));
        }
    }

    /// Hosts whose next boot starts a member that was removed.
    fn unfenced(&self) -> Vec<String> {
        let leader = self.hosts.iter().filter_map(|host| host.process.as_ref()).find(|process| process.leads);
        let Some(leader) = leader else { return Vec::new() };
        let removed = &self.data_dirs[leader.data].applied.removed;
        let comes_back = |place: &usize| {
            let host = &self.hosts[*place];
            let data = self.current_data(*place);
            let old = data.is_some_and(|data| removed.contains(&self.data_dirs[data].member));
            host.up && old && host.unit.enabled && !host.unit.fenced
        };
        let hosts = (0..self.hosts.len()).filter(comes_back);
        hosts.map(|place| self.hosts[place].name.clone()).collect()
    }

    fn find_missing_writes(&self) -> Vec<u64> {
        let leader = self.hosts.iter().filter_map(|host| host.process.as_ref()).find(|process| process.leads);
        let Some(leader) = leader else { return Vec::new() };
        let kept = &self.data_dirs[leader.data].applied.writes;
        // Writes that another cluster acknowledged were given up with it: a restore starts a new one, and its plan says so.
        let own = self.acknowledged.iter().filter(|(_, by)| *by == leader.cluster).map(|(number, _)| *number);
        own.filter(|number| kept.binary_search(number).is_err()).collect()
    }

    fn lost_writes(&self) -> Option<String> {
        let lost = self.find_missing_writes().len();
        if self.dead_served {
            // Some were acknowledged by those that were declared dead.
            return None;
        }
        (lost > 0).then(|| format!("{lost} of {} acknowledged writes are lost", self.acknowledged.len()))
    }
}

impl World {
    /// Promises that hold at every moment; each broken one as a sentence.
    pub fn check_promises(&self) -> Vec<String> {
        let mut state = self.state();
        state.watch();
        let mut broken = state.violations.clone();
        broken.extend(state.lost_writes());
        for data in 0..state.data_dirs.len() {
            // It may only be deleted if another host has all of it.
            if state.where_is(data).is_none() && !state.lies_archived(data) {
                broken.push(format!("the data of member {:x} is nowhere any more", state.data_dirs[data].member));
            }
        }
        broken
    }

    /// Promises about what a run leaves behind. `kept` names overrides that are meant to stay (with a revert timer).
    pub fn check_end(&self, ending: Ending, kept: &[&str]) -> Vec<String> {
        let mut broken = self.check_promises();
        let state = self.state();
        if ending == Ending::Done {
            let again = state.unfenced().into_iter();
            broken.extend(again.map(|host| format!("{host} would start a removed member at its next boot")));
            broken.extend(state.broken_control_planes());
            if state.clients_stopped {
                broken.push("the clients are left stopped".to_owned());
            }
        }
        for host in state.hosts.iter().filter(|host| host.up) {
            for name in host.overrides.keys() {
                let has_revert_timer = host.revert_timers.contains_key(name);
                if kept.contains(&name.as_str()) && !has_revert_timer {
                    broken.push(format!("override {name} on {} stands without a lease", host.name));
                }
                if !kept.contains(&name.as_str()) && ending == Ending::Done {
                    broken.push(format!("override {name} still stands on {}", host.name));
                }
            }
            if ending == Ending::Done && host.agent && host.frozen && !kept.contains(&"freeze") {
                broken.push(format!("configuration management on {} is left frozen", host.name));
            }
            if ending == Ending::Done
                && let Some(marker) = &host.marker
            {
                broken.push(format!("the marker of run {} still stands on {}", marker.run, host.name));
            }
        }
        broken
    }

    /// Stops expecting the writes that are also lost in `reference`, a fork in which etcdops has not run.
    pub fn forget_writes_lost_in(&self, reference: &Self) {
        let lost = reference.state().find_missing_writes();
        self.state().acknowledged.retain(|(number, _)| !lost.contains(number));
    }

    /// The operator takes these hosts for dead.
    pub fn declare_dead(&self, names: &[String]) {
        let mut state = self.state();
        let places = names.iter().filter_map(|name| state.find(name)).collect();
        state.declared_dead = places;
    }

    /// Whether a majority of hosts that were declared dead has served in parallel to another one.
    pub fn dead_served(&self) -> bool {
        self.state().dead_served
    }

    /// Hosts with the run's marker, and whether the bastion can work there now.
    pub fn marked_by(&self, run: &etcdops::base::id::RunId) -> Vec<(String, bool)> {
        let state = self.state();
        let ours = |place: &usize| state.hosts[*place].marker.as_ref().is_some_and(|marker| marker.run == *run);
        let marked = (0..state.hosts.len()).filter(ours);
        marked.map(|place| (state.hosts[place].name.clone(), state.shell_error(place, "look").is_none())).collect()
    }

    /// The operator agreed to the loss of the quorum from now on.
    pub fn allow_quorum_loss(&self) {
        self.state().quorum_loss_allowed = true;
    }
}
