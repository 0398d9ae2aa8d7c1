//! The problems of scheduled jobs that `health` reports.

use std::path::Path;

use jiff::{SignedDuration, Timestamp};

use super::record::{Job, JobError, JobRecord};
use crate::base::clock::rfc3339;
use crate::base::hint::Hint;
use crate::base::humanize::format_seconds;
use crate::base::quote::{join, quote};
use crate::findings::problem::{Code, Problem, warning};

/// A run may take longer than two short intervals, as a repair does.
const LONG_RUN: SignedDuration = SignedDuration::from_hours(1);

/// Reports a job that has missed two intervals, or whose last run has failed. `store` is the directory of the record.
pub fn find_problem(record: &JobRecord, store: &Path, now: Timestamp) -> Option<Problem> {
    let job = &record.job;
    let subject = format!("The scheduled {} on {}", job.task.noun(), job.machine);
    let removal =
        format!("If the job is no longer wanted: rm {}", quote(&store.join(job.file_name()).to_string_lossy()));

    if let Some(fact) = describe_silence(record, now) {
        let text = format!("{subject} is due every {}, but {fact}.", job.interval);
        let hint = if record.running_since.is_some() { suggest_log(job) } else { suggest_start(job) };
        return Some(warning(Code::JobMissed, text, hint.line(Hint::text(removal))));
    }

    let JobError { at, text } = record.current_error()?;
    let repeats = if record.failures > 1 { format!(" {} times, last", record.failures) } else { String::new() };
    let text = format!("{subject} failed{repeats} {} ago: {text}", format_age(*at, now));
    Some(warning(Code::JobFailed, text, suggest_log(job).line(suggest_retry(job))))
}

/// What is known about a job that has missed two intervals.
fn describe_silence(record: &JobRecord, now: Timestamp) -> Option<String> {
    let interval = SignedDuration::try_from(record.job.interval.0).unwrap_or(SignedDuration::MAX);
    let silence = now.duration_since(record.last_end);
    if silence.abs() <= interval.saturating_mul(2) {
        return None;
    }

    // Such a date would hide a dead job until it has passed.
    if silence.is_negative() {
        return Some(format!("its last run is dated in the future ({})", rfc3339(record.last_end)));
    }

    match record.running_since {
        Some(since) if now.duration_since(since) < LONG_RUN => None,
        Some(since) => Some(format!("the run that started {} ago has not finished", format_age(since, now))),
        None => Some(format!("has recorded no run for {}", format_age(record.last_end, now))),
    }
}

fn format_age(time: Timestamp, now: Timestamp) -> String {
    format_seconds(now.duration_since(time).as_secs().max(0))
}

/// Where the commands of a hint must run.
fn describe_place(job: &Job) -> String {
    let is_system_timer = job.timer.as_ref().is_some_and(|timer| !timer.is_user_unit);
    let account = if is_system_timer { "root" } else { &job.account };
    format!("as {account} on {}", job.machine)
}

fn suggest_log(job: &Job) -> Hint {
    let place = describe_place(job);
    let Some(timer) = &job.timer else { return suggest_crontab(job) };

    let command = timer.build_argv("journalctl", &["-n", "20", "-u", &timer.service_unit()]);
    Hint::text(format!("Read its log, {place}: {}", join(&command)))
}

fn suggest_retry(job: &Job) -> Hint {
    let Some(timer) = &job.timer else { return Hint::default() };

    let command = timer.build_argv("systemctl", &["start", &timer.service_unit()]);
    Hint::text(format!("Then run it again: {}", join(&command)))
}

/// The start of the service either ends the problem, or fails with the cause.
fn suggest_start(job: &Job) -> Hint {
    let place = describe_place(job);
    let Some(timer) = &job.timer else { return suggest_crontab(job) };

    let enable = timer.build_argv("systemctl", &["enable", "--now", &timer.timer_unit()]);
    let start = timer.build_argv("systemctl", &["start", &timer.service_unit()]);
    Hint::text(format!("Start it again, {place}: {} && {}", join(&enable), join(&start)))
}

fn suggest_crontab(job: &Job) -> Hint {
    Hint::text(format!("Run its command by hand. To find it, {}: crontab -l", describe_place(job)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::procedures::jobs::record::tests::sample;

    fn minute(minutes: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minutes)
    }

    fn report(record: &JobRecord, minutes: i64) -> String {
        let problem = find_problem(record, Path::new("/store"), minute(minutes));
        problem.map_or_default(|problem| format!("{}: {}", problem.code, problem.text))
    }

    #[test]
    fn a_job_is_missed_after_two_intervals() {
        let mut record = sample("1h");
        record.end_run(Ok(()), minute(60));

        assert_eq!(report(&record, 180), "");
        assert_eq!(
            report(&record, 181),
            "job-missed: The scheduled backup on bastion is due every 1h, but has recorded no run for 2 hours."
        );
        assert!(report(&record, -61).contains("dated in the future"));
    }

    #[test]
    fn a_failure_is_reported_until_a_run_succeeds() {
        let mut record = sample("1h");
        record.end_run(Err("no quorum".to_owned()), minute(0));
        assert_eq!(report(&record, 5), "job-failed: The scheduled backup on bastion failed 5 minutes ago: no quorum");

        record.start_run(minute(60));
        assert!(report(&record, 60).starts_with("job-failed"));
        record.end_run(Ok(()), minute(61));
        assert_eq!(report(&record, 61), "");
    }

    #[test]
    fn a_long_run_is_no_problem_but_one_that_hangs_is() {
        let mut record = sample("5m");
        record.start_run(minute(5));

        assert_eq!(report(&record, 64), "");
        assert!(report(&record, 66).ends_with("the run that started 1 hour ago has not finished."));
    }

    #[test]
    fn a_job_that_is_killed_in_every_run_has_failed() {
        let mut record = sample("5m");
        for start in [5, 10, 15] {
            record.start_run(minute(start));
        }

        let reported = report(&record, 16);
        assert!(reported.contains("failed 2 times") && reported.ends_with("00:10:00Z did not finish"), "{reported}");
    }

    #[test]
    fn names_in_a_record_are_quoted_in_commands() {
        let mut record = sample("1h");
        record.job.timer.as_mut().unwrap().name = "x; reboot".to_owned();

        let hint = find_problem(&record, Path::new("/a b"), minute(999)).unwrap().hint.to_string();
        assert!(hint.contains("start 'x; reboot.service'") && hint.ends_with("rm '/a b/.job-backup-bastion.json'"));
    }
}
