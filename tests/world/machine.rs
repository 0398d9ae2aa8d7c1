//! Simulates power, network and shell failures.

use super::state::State;
use etcdops::cluster::observed::Symptom;
use etcdops::op::host::DetachedState;
use etcdops::op::{CallError, Fault};

impl State {
    pub(super) fn power_off(&mut self, host: usize) {
        let target = &mut self.hosts[host];
        target.up = false;
        let process = target.process.take();
        target.unit.failed = false;
        target.unit.exit_status = None;

        // /run does not survive a power loss.
        target.overrides.clear();
        if target.files.keys().any(|path| path.starts_with("/run/")) {
            target.files.retain(|path, _| !path.starts_with("/run/"));
        }
        target.revert_timers.clear();

        if let Some(process) = process {
            self.data_dirs[process.data].was_killed = true;
        }
        for job in target.jobs.values_mut() {
            if matches!(job.state, DetachedState::Running { .. }) {
                job.state = DetachedState::Vanished;
                job.op = None;
            }
        }
        self.settle();
    }

    pub(super) fn power_on(&mut self, host: usize) {
        if self.hosts[host].up {
            return;
        }
        self.hosts[host].up = true;
        self.hosts[host].boots += 1;
        self.hosts[host].unit.stale = false;

        self.manifest_at_boot(host);
        self.control_plane_at_boot(host);

        if self.hosts[host].unit.enabled && self.hosts[host].unit.exists {
            self.start_unit(host);
        }
        self.settle();
    }

    /// Whether the host is reachable from the bastion.
    pub(super) fn bastion_reaches(&self, host: usize) -> bool {
        self.hosts[host].up && !self.bastion_cuts.contains(&host)
    }

    /// Why the host's shell cannot be used, if it cannot.
    pub(super) fn shell_error(&self, host: usize, what: &str) -> Option<CallError> {
        let target = &self.hosts[host];
        let fail = |fault, text: &str| Some(refused(fault, what, &target.name, text));
        if !target.up || self.bastion_cuts.contains(&host) {
            return fail(Fault::Connect, &format!("ssh: connect to host {} port 22: No route to host", target.name));
        }
        if !target.ssh {
            return fail(Fault::Connect, &format!("ssh: connect to host {} port 22: Connection refused", target.name));
        }
        if !target.sudo {
            return fail(Fault::Sudo, "sudo: a password is required");
        }
        None
    }
}

/// An error for a call that has certainly had no effect.
pub(super) fn refused(fault: Fault, what: &str, place: &str, message: &str) -> CallError {
    // The message is what the operating system or ssh would report.
    let symptom = message.contains("Connection refused").then_some(Symptom::ConnectionRefused);
    let mut error = CallError::new(fault, what, place, message).with_symptom(symptom);
    error.maybe_done = false;
    error
}
