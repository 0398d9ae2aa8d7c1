//! The record of one scheduled job. It is kept in the backup store, which the accounts of a team share.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Task;
use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::base::files::sanitize_file_name;

const SCHEMA: &str = "etcdops/job/v1";
pub const FILE_PREFIX: &str = ".job-";

/// The error becomes part of a monitor's status line.
const MAX_ERROR_CHARS: usize = 400;

/// Which job it is, and where it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    pub task: Task,
    pub machine: String,
    pub account: String,
    /// `None` if another scheduler, such as cron, runs the job.
    pub timer: Option<Timer>,
    pub interval: Span,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timer {
    /// The unit name without `.service` or `.timer`.
    pub name: String,
    /// It belongs to `systemd --user`.
    pub is_user_unit: bool,
}

impl Timer {
    pub fn timer_unit(&self) -> String {
        format!("{}.timer", self.name)
    }

    pub fn service_unit(&self) -> String {
        format!("{}.service", self.name)
    }

    /// The service of `backup --follow` that belongs to this backup timer.
    pub fn follower_unit(&self) -> String {
        format!("{}.service", self.name.replacen(Task::Backup.name(), "follow", 1))
    }

    /// The command line of `systemctl` or `journalctl` for the manager of this timer.
    pub fn build_argv(&self, tool: &str, args: &[&str]) -> Vec<String> {
        let manager = if self.is_user_unit { &["--user"][..] } else { &[] };
        [&[tool], manager, args].concat().into_iter().map(str::to_owned).collect()
    }
}

impl Job {
    /// A system timer belongs to its machine, so it stays the same job if it gets another `User=`.
    pub fn owner(&self) -> String {
        match &self.timer {
            Some(Timer { is_user_unit: false, .. }) => sanitize_file_name(&self.machine),
            _ => format!("{}@{}", sanitize_file_name(&self.account), sanitize_file_name(&self.machine)),
        }
    }

    pub fn file_name(&self) -> String {
        format!("{FILE_PREFIX}{}-{}.json", self.task.name(), self.owner())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobError {
    pub at: Timestamp,
    pub text: String,
}

/// Every account of the team can write a record, so its text is untrusted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    schema: String,
    #[serde(flatten)]
    pub job: Job,
    /// When the last run ended, or else when the record was created.
    pub last_end: Timestamp,
    pub running_since: Option<Timestamp>,
    pub last_success: Option<Timestamp>,
    pub last_error: Option<JobError>,
    /// The runs that have failed since the last success.
    pub failures: u32,
    /// The next run is the trial of an installation. The request is here and not in the unit, so that the trial runs
    /// the very unit that stays installed, and an interrupted installation cannot leave a unit that only plans.
    pub is_trial_requested: bool,
}

impl JobRecord {
    pub fn new(job: Job, now: Timestamp) -> Self {
        Self {
            schema: SCHEMA.to_owned(),
            job,
            last_end: now,
            running_since: None,
            last_success: None,
            last_error: None,
            failures: 0,
            is_trial_requested: false,
        }
    }

    /// `None` if the file is damaged, has a newer format, or is a copy of another job's record.
    pub fn parse(file_name: &str, content: &[u8]) -> Option<Self> {
        let record: Self = serde_json::from_slice(content).ok()?;
        (record.schema == SCHEMA && record.job.file_name() == file_name).then_some(record)
    }

    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a job record has text keys")
    }

    pub fn start_run(&mut self, now: Timestamp) {
        // A process that is killed, for example for lack of memory, cannot record its own failure.
        if let Some(since) = self.running_since {
            self.end_run(Err(format!("the run of {} did not finish", rfc3339(since))), now);
        }

        self.running_since = Some(now);
        self.is_trial_requested = false;
    }

    pub fn end_run(&mut self, result: Result<(), String>, now: Timestamp) {
        self.running_since = None;
        self.last_end = now;

        match result {
            Ok(()) => {
                self.last_success = Some(now);
                self.failures = 0;
            }
            Err(text) => {
                self.last_error = Some(JobError { at: now, text: text.chars().take(MAX_ERROR_CHARS).collect() });
                self.failures = self.failures.saturating_add(1);
            }
        }
    }

    /// The error of the last run, if it has failed.
    pub fn current_error(&self) -> Option<&JobError> {
        self.last_error.as_ref().filter(|_| self.failures > 0)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::procedures::jobs) fn sample(interval: &str) -> JobRecord {
        let job = Job {
            task: Task::Backup,
            machine: "bastion".to_owned(),
            account: "ops".to_owned(),
            timer: Some(Timer { name: "etcdops-backup-prod".to_owned(), is_user_unit: false }),
            interval: interval.parse().unwrap(),
        };
        JobRecord::new(job, Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn only_a_system_timer_keeps_its_record_under_another_account() {
        let mut job = sample("1h").job;
        assert_eq!(job.file_name(), ".job-backup-bastion.json");
        job.timer = None;
        assert_eq!(job.file_name(), ".job-backup-ops@bastion.json");
        job.account = "../a b".to_owned();
        assert_eq!(job.file_name(), ".job-backup-_.._a_b@bastion.json");
    }

    #[test]
    fn the_first_format_is_read_only_under_its_own_name() {
        let stored = br#"{"schema": "etcdops/job/v1", "task": "backup", "machine": "bastion", "account": "ops",
            "timer": {"name": "etcdops-backup-prod", "is_user_unit": false}, "interval": "1h",
            "last_end": "1970-01-01T00:00:00Z", "running_since": null, "last_success": null, "last_error": null,
            "failures": 0, "is_trial_requested": false}"#;
        assert_eq!(JobRecord::parse(".job-backup-bastion.json", stored), Some(sample("1h")));
        assert_eq!(JobRecord::parse(".job-backup-bastion.json.bak", stored), None);
    }
}
