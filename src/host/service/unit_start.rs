//! What systemd reports about starts that fail or repeat.

use super::{ActiveState, ServiceState};

/// systemd's messages about a start that it did not attempt.
const NOT_ATTEMPTED: [&str; 5] = [
    "Dependency failed for ",
    "Assertion failed for ",
    " was skipped because ",
    " skipped, unmet condition check ",
    "Condition check resulted in ",
];

/// systemd's messages about what it failed to set up. Those that name a path come first.
const SETUP_ERRORS: [&str; 4] =
    ["Failed to set up mount namespacing", "Failed to locate executable", "Failed to execute ", "Failed at step "];

/// In systemd's message about the end of one of the unit's processes.
const EXITED: &str = " process exited, code=";

/// A process that systemd restarted counts as stable from this age in seconds.
const STABLE_AFTER: u64 = 5;

/// A start that ended with an exit status of systemd itself, such as `200/CHDIR`.
pub struct SetupFailure<'a> {
    pub status_line: &'a str,
    /// The log line with the most detail.
    pub reason: &'a str,
}

impl ServiceState {
    /// etcd keeps exiting and being restarted. This also holds for the moments in which it has a process.
    pub fn is_in_restart_loop(&self) -> bool {
        let is_unstable =
            self.unit.active == ActiveState::Activating || self.process.age.is_some_and(|age| age < STABLE_AFTER);
        let is_young = self.unit.restarts > 1 && self.is_active() && is_unstable;
        (self.is_restarting() || self.has_just_crashed() || is_young) && !self.start_timed_out()
    }

    /// systemd has given up restarting etcd.
    pub fn hit_start_limit(&self) -> bool {
        self.unit.active == ActiveState::Failed
            && self.logs.last.iter().any(|line| line.contains("Start request repeated too quickly"))
    }

    /// The log line that says why systemd dropped the last start job without running etcd.
    pub fn start_not_attempted(&self) -> Option<&str> {
        let lines = self.logs.last.iter().filter(|_| !self.is_active() && !self.unit.has_job);
        lines.map(String::as_str).rfind(|line| NOT_ATTEMPTED.iter().any(|fragment| line.contains(fragment)))
    }

    pub fn find_setup_failure(&self) -> Option<SetupFailure<'_>> {
        let last_with = |fragment: &&str| self.last_finished_log().iter().rfind(|line| line.contains(*fragment));
        let line = last_with(&EXITED).filter(|_| self.process.main_pid.is_none() || self.has_just_crashed())?;
        let status: u8 = line.split_once("status=")?.1.split('/').next()?.parse().ok()?;
        let reason = SETUP_ERRORS.iter().find_map(last_with).unwrap_or(line);
        (200..=245).contains(&status).then_some(SetupFailure { status_line: line, reason })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{LogExcerpts, ProcessState, UnitState};

    #[test]
    fn a_restart_loop_is_recognized_while_etcd_has_a_process() {
        let running = |restarts, age| ServiceState {
            unit: UnitState { active: ActiveState::Active, restarts, ..UnitState::default() },
            process: ProcessState { main_pid: Some(7), age: Some(age), ..ProcessState::default() },
            ..ServiceState::default()
        };
        assert!(running(9, 0).is_in_restart_loop());
        assert!(
            ServiceState {
                unit: UnitState { active: ActiveState::Activating, ..running(9, 20).unit },
                ..running(9, 20)
            }
            .is_in_restart_loop()
        );
        assert!(!running(9, 60).is_in_restart_loop() && !running(0, 0).is_in_restart_loop());
    }

    #[test]
    fn an_old_refusal_does_not_count_while_a_start_is_queued() {
        let last_log = vec!["Assertion failed for etcd.service.".to_owned()];
        let service = ServiceState {
            unit: UnitState { active: ActiveState::Inactive, ..UnitState::default() },
            logs: LogExcerpts { last: last_log, ..LogExcerpts::default() },
            ..ServiceState::default()
        };
        assert!(service.start_not_attempted().is_some());
        assert_eq!(
            ServiceState { unit: UnitState { has_job: true, ..service.unit }, ..service }.start_not_attempted(),
            None
        );
    }
}
