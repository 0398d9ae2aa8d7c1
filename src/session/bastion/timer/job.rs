//! Runs a command as a scheduled job, and records its result for `health`.

use super::interval::query_interval;
use crate::base::duration::Span;
use crate::base::humanize::and_list;
use crate::base::{machine, secret};
use crate::cluster::host::ClusterConfig;
use crate::engine::run::operator::look_up_user;
use crate::op::CallError;
use crate::procedures::backup::store::{BackupStore, STORE_TIMEOUT};
use crate::procedures::jobs::Task;
use crate::procedures::jobs::record::{Job, JobRecord, Timer};
use crate::session::{Context, Exit, Failure};

/// The flags of a command that a scheduler runs.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct JobArgs {
    /// For cron: let health report if this job fails, or misses two INTERVALs
    #[arg(long, value_name = "INTERVAL", value_parser = parse_interval)]
    #[arg(conflicts_with_all = ["install_timer", "remove_timer", "plan"])]
    pub scheduled: Option<Span>,
    /// The system timer that runs this job, without `.timer`
    #[arg(long, hide = true, value_name = "NAME", requires = "scheduled")]
    pub timer: Option<String>,
    /// The user timer that runs this job, without `.timer`
    #[arg(long, hide = true, value_name = "NAME", requires = "scheduled", conflicts_with = "timer")]
    pub user_timer: Option<String>,
}

fn parse_interval(text: &str) -> Result<Span, String> {
    let interval = text.parse::<Span>().map_err(|error| error.to_string())?;
    if interval < Span::seconds(60) {
        return Err("the shortest interval is 1m".to_owned());
    }
    Ok(interval)
}

impl JobArgs {
    /// The timer whose installation has written this command line.
    pub fn own_timer(&self) -> Option<Timer> {
        let system = self.timer.clone().map(|name| Timer { name, is_user_unit: false });
        system.or_else(|| self.user_timer.clone().map(|name| Timer { name, is_user_unit: true }))
    }

    /// `None` if the command does not run as a job.
    pub async fn identify(&self, task: Task) -> Option<Job> {
        let declared = self.scheduled?;
        let timer = self.own_timer();

        // `systemctl edit` can change the times of a timer without its command line.
        let actual = match &timer {
            Some(timer) => query_interval(timer).await,
            None => None,
        };
        Some(describe_own_job(task, timer, actual.unwrap_or(declared)))
    }
}

/// A job of this account on this machine.
pub(super) fn describe_own_job(task: Task, timer: Option<Timer>, interval: Span) -> Job {
    Job { task, machine: machine::host_name(), account: look_up_user(), timer, interval }
}

/// Why a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    Regular,
    /// `--install-timer` tests the job, which must not change the cluster.
    Trial,
}

/// Runs `work`, and records it if it is a job. A record that cannot be written does not stop the work, because
/// `health` reports the silence.
pub async fn run(
    context: &Context,
    job: Option<Job>,
    work: impl AsyncFnOnce(Occasion) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    let Some(job) = job else { return work(Occasion::Regular).await };
    let records = JobRecords::of_cluster(&context.quiet_local_settings().await?.cluster)?;

    let mut record = records.read(&job).unwrap_or_else(|| JobRecord::new(job.clone(), context.now()));
    record.job = job;

    let occasion = if record.is_trial_requested { Occasion::Trial } else { Occasion::Regular };
    if occasion == Occasion::Trial {
        context.logins.ignore_operator_sessions();
    }
    record.start_run(context.now());
    write_or_warn(context, &records, &record);

    let result = work(occasion).await;

    record.end_run(result.as_ref().map(drop).map_err(|failure| describe_failure(context, failure)), context.now());
    write_or_warn(context, &records, &record);
    result
}

fn describe_failure(context: &Context, failure: &Failure) -> String {
    let mut text = failure.one_line();

    // The operator's own logins can prompt, so the query that happened to fail first would only mislead.
    let hosts = context.logins.list_missed_prompts(&text);
    if !hosts.is_empty() {
        return format!("The job cannot log in to {} without a prompt.", and_list(&hosts));
    }

    secret::redact(&mut text);
    text
}

fn write_or_warn(context: &Context, records: &JobRecords, record: &JobRecord) {
    if let Err(reason) = records.write(record) {
        context.ui.warn_once(&format!("`health` will not know about this run: {reason}"));
    }
}

/// The job records of one cluster. Every access has a timeout, because the store may be on a file server.
pub(super) struct JobRecords(BackupStore);

impl JobRecords {
    pub(super) fn of_cluster(cluster: &ClusterConfig) -> Result<Self, Failure> {
        BackupStore::for_cluster(cluster).map(Self).ok_or_else(|| Failure::bug("the settings have no backup store"))
    }

    pub(super) fn read(&self, job: &Job) -> Option<JobRecord> {
        let job = job.clone();
        self.0.clone().unless_hung(STORE_TIMEOUT, move |store| store.read_job(&job)).ok()?
    }

    pub(super) fn write(&self, record: &JobRecord) -> Result<(), String> {
        let record = record.clone();
        self.change(move |store| store.write_job(&record))
    }

    pub(super) fn remove(&self, job: &Job) -> Result<(), String> {
        let job = job.clone();
        self.change(move |store| store.remove_job(&job))
    }

    fn change(&self, work: impl FnOnce(&BackupStore) -> Result<(), CallError> + Send + 'static) -> Result<(), String> {
        self.0.clone().unless_hung(STORE_TIMEOUT, work)?.map_err(|error| error.to_string())
    }
}
