//! The invariants that must always hold, and the conditions that must hold after a run.

use etcdops::op::host::Command;

use super::World;
use super::build::DATA_DIR;
use super::state::State;

/// Selects the conditions that [`World::check_final_state`] checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunStatus {
    /// The run has succeeded.
    Done,
    /// The run has stopped or failed, and may be resumed.
    Unfinished,
}

impl State {
    /// Whether a member is the leader, or could win an election now.
    pub(super) fn quorum_possible(&self) -> bool {
        (0..self.hosts.len()).any(|host| {
            let leads = self.hosts[host].process.as_ref().is_some_and(|process| process.leads);
            leads || self.could_win(host)
        })
    }

    /// Records a violation if two leaders serve at once. Runs after every event.
    pub(super) fn check_single_leader(&mut self) {
        let leads = |host: &usize| self.hosts[*host].process.as_ref().is_some_and(|process| process.leads);
        let leaders: Vec<usize> = (0..self.hosts.len()).filter(leads).collect();
        if leaders.len() < 2 {
            return;
        }

        // Nothing can stop declared-dead hosts that are powered on again. The operator has confirmed that risk.
        let (dead, alive): (Vec<usize>, Vec<usize>) = leaders.iter().partition(|leader| {
            self.connected_voters(**leader).0.iter().all(|voter| self.declared_dead.contains(voter))
        });
        self.have_dead_hosts_served |= !dead.is_empty();
        if alive.len() > 1 {
            let names: Vec<&str> = alive.iter().map(|host| self.hosts[*host].name.as_str()).collect();
            self.record_violation(format!("two majorities serve: {} lead at once", names.join(" and ")));
        }
    }

    pub(super) fn record_violation(&mut self, text: String) {
        if !self.violations.contains(&text) {
            self.violations.push(text);
        }
    }

    /// A command that names the data directory copies it, which needs a stopped etcd.
    pub(super) fn check_copy_is_offline(&mut self, host: usize, command: &Command) {
        let copies = matches!(command, Command::Script(script) if script.contains(DATA_DIR));
        if copies && self.hosts[host].process.is_some() {
            self.record_violation(format!("the data of a running etcd was copied on {}", self.hosts[host].name));
        }
    }

    /// Records a violation if a change has lost quorum without permission.
    pub(super) fn check_quorum_kept(&mut self, had_quorum: bool, change: impl FnOnce() -> String) {
        if !had_quorum || self.quorum_possible() {
            return;
        }

        self.outages += 1;
        if !self.quorum_loss_allowed {
            self.record_violation(format!("quorum was lost by {}", change()));
        }
    }

    /// Hosts whose next boot starts a member that was removed.
    fn list_unfenced_hosts(&self) -> Vec<String> {
        let leader = self.hosts.iter().filter_map(|host| host.process.as_ref()).find(|process| process.leads);
        let Some(leader) = leader else { return Vec::new() };
        let removed = &self.data_dirs[leader.data].applied.removed;
        let would_restart = |index: &usize| {
            let host = &self.hosts[*index];
            let data = self.current_data(*index);
            let is_removed = data.is_some_and(|data| removed.contains(&self.data_dirs[data].member));
            host.up && is_removed && host.unit.enabled && !host.unit.fenced
        };
        let hosts = (0..self.hosts.len()).filter(would_restart);
        hosts.map(|index| self.hosts[index].name.clone()).collect()
    }

    fn find_missing_writes(&self) -> Vec<u64> {
        let leader = self.hosts.iter().filter_map(|host| host.process.as_ref()).find(|process| process.leads);
        let Some(leader) = leader else { return Vec::new() };
        let kept = &self.data_dirs[leader.data].applied.writes;
        // Ignore the writes of other clusters. A restore starts a new cluster, and its plan announces that they are
        // lost.
        let own =
            self.acknowledged.iter().filter(|(_, cluster_id)| *cluster_id == leader.cluster).map(|(number, _)| *number);
        own.filter(|number| kept.binary_search(number).is_err()).collect()
    }

    fn check_acknowledged_writes(&self) -> Option<String> {
        let lost = self.find_missing_writes().len();
        if self.have_dead_hosts_served {
            // Declared-dead hosts have acknowledged some of the writes.
            return None;
        }
        (lost > 0).then(|| format!("{lost} of {} acknowledged writes are lost", self.acknowledged.len()))
    }
}

impl World {
    /// Checks the invariants that must hold at all times, and returns the violations.
    pub fn check_invariants(&self) -> Vec<String> {
        let mut state = self.state();
        state.check_single_leader();
        let mut violations = state.violations.clone();
        violations.extend(state.check_acknowledged_writes());

        for data in 0..state.data_dirs.len() {
            // Data may be deleted only if a complete archive of it exists.
            if state.locate_data(data).is_none() && !state.is_archived(data) {
                violations.push(format!(
                    "the data of member {:x} was deleted without an archive",
                    state.data_dirs[data].member
                ));
            }
        }

        violations
    }

    /// Checks the invariants, and what a run has left behind. `kept_overrides` are meant to remain, and must have a
    /// revert timer.
    pub fn check_final_state(&self, status: RunStatus, kept_overrides: &[&str]) -> Vec<String> {
        let mut violations = self.check_invariants();
        let state = self.state();

        if status == RunStatus::Done {
            let unfenced = state.list_unfenced_hosts().into_iter();
            violations.extend(unfenced.map(|host| format!("{host} would start a removed member at its next boot")));
            violations.extend(state.broken_control_planes());
            if state.clients_stopped {
                violations.push("the clients are left stopped".to_owned());
            }
        }

        for host in state.hosts.iter().filter(|host| host.up) {
            for name in host.overrides.keys() {
                let has_revert_timer = host.revert_timers.contains_key(name);
                if kept_overrides.contains(&name.as_str()) && !has_revert_timer {
                    violations.push(format!("override {name} on {} has no revert timer", host.name));
                }
                if !kept_overrides.contains(&name.as_str()) && status == RunStatus::Done {
                    violations.push(format!("override {name} is still active on {}", host.name));
                }
            }
            if status == RunStatus::Done && host.agent && host.frozen && !kept_overrides.contains(&"freeze") {
                violations.push(format!("configuration management on {} is left frozen", host.name));
            }
            if status == RunStatus::Done
                && let Some(marker) = &host.marker
            {
                violations.push(format!("the marker of run {} is still on {}", marker.run, host.name));
            }
        }

        violations
    }

    /// Stops expecting the writes that are also lost in `reference`, a fork in which etcdops has not run.
    pub fn forget_writes_lost_in(&self, reference: &Self) {
        let lost = reference.state().find_missing_writes();
        self.state().acknowledged.retain(|(number, _)| !lost.contains(number));
    }

    /// Records that the operator has declared these hosts dead.
    pub fn declare_dead(&self, names: &[String]) {
        let mut state = self.state();
        let places = names.iter().filter_map(|name| state.find(name)).collect();
        state.declared_dead = places;
    }

    /// Whether declared-dead hosts have formed a majority, and served next to another cluster.
    pub fn have_dead_hosts_served(&self) -> bool {
        self.state().have_dead_hosts_served
    }

    /// The hosts that have the run's marker, each with whether the bastion can use its shell now.
    pub fn hosts_locked_by(&self, run: &etcdops::base::id::RunId) -> Vec<(String, bool)> {
        let state = self.state();
        let has_marker = |index: &usize| state.hosts[*index].marker.as_ref().is_some_and(|marker| marker.run == *run);
        let marked = (0..state.hosts.len()).filter(has_marker);
        marked.map(|index| (state.hosts[index].name.clone(), state.shell_error(index, "look").is_none())).collect()
    }

    /// From now on, a change that loses quorum is not a violation.
    pub fn allow_quorum_loss(&self) {
        self.state().quorum_loss_allowed = true;
    }
}
