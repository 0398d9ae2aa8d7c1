//! What `health` reports about scheduled jobs, and about the team's runbooks that they need.

use crate::findings::problem::{Code, warning};
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::procedures::backup::store::list_jobs;
use crate::procedures::health::verdict::Health;
use crate::procedures::jobs::Task;
use crate::procedures::jobs::problems::find_problem;
use crate::session::Context;
use crate::session::settings::{Settings, TeamDirectory};

/// The caller must know that the backup store responds.
pub(super) fn add_jobs(context: &Context, settings: &Settings, health: &mut Health) {
    let Some(dir) = settings.cluster.backup_store_dir() else { return };
    let jobs = list_jobs(&dir);

    for record in &jobs.records {
        let Some(problem) = find_problem(record, &dir, context.now()) else { continue };
        if problem.code != Code::JobFailed || !is_failure_explained(record.job.task, health) {
            health.add(vec![problem]);
        }
    }
    health.jobs = jobs.records;

    for name in jobs.unreadable {
        let gap = Gap::Failed(format!("the job record {} is unreadable", dir.join(name).display()));
        health.report.add([CheckResult::of_cluster(Check::Runs, Outcome::NotChecked(gap))]);
    }
}

fn is_failure_explained(task: Task, health: &Health) -> bool {
    match task {
        Task::Repair => health.has(Code::RepairStopped),
        Task::Rehearse => health.has(Code::RehearsalFailed),
        Task::Backup | Task::Defrag => false,
    }
}

pub(super) fn add_team_runbooks(settings: &Settings, health: &mut Health) {
    let Some(Err(failure)) = settings.team_runbooks.as_ref().map(TeamDirectory::verify) else { return };

    let text = format!("Maintenance is refused, and backups ignore the team's runbooks: {}", failure.one_line());
    health.add(vec![warning(Code::RunbooksUnusable, text, failure.hint.unwrap_or_default())]);
}
