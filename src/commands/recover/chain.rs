//! Recoveries of several runs, which take a backup and then restore it. The operator confirms them once.

use serde_json::json;

use super::from_backup::Chosen;
use super::{RecoverArgs, Restorer, RunbookCall};
use crate::backup_list::StoredBackup;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::engine::plan::types::Plan;
use crate::procedures::backup::store::PreviewTransport;
use crate::procedures::recovery::assess::LossLimit;
use crate::procedures::recovery::source::Conversion;
use crate::session::act::{confirm_plan, make_plan, plan_and_run_on, run_plan, show_plan};
use crate::session::backups::read_backup_list;
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::{Exit, Failure};
use crate::step::effects::ClusterEffect;
use crate::ui::plan_view::chain::{Sequel, prepend_run};

/// How far the operator has agreed to the restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Agreement {
    /// The first plan has shown the restore.
    ToPreview,
    /// The first plan has announced the restore, which loses nothing more.
    ToAnnouncement,
    /// The restore loses data that no plan has named.
    Missing,
}

impl Agreement {
    pub(super) fn unless(self, loses_more: bool) -> Self {
        if loses_more { Self::Missing } else { self }
    }
}

/// The last run of a chain.
pub(super) struct Restore<'a> {
    pub(super) restorer: &'a Restorer<'a>,
    pub(super) args: &'a RecoverArgs,
    pub(super) runbook: &'static str,
    /// All parameters but the backup.
    pub(super) parameters: Parameters,
    /// The hosts of the new cluster. Empty: the runbook chooses.
    pub(super) hosts: Vec<String>,
}

impl<'a> Restore<'a> {
    /// The restore that the flags describe. `usual`: the hosts to restore if the flags name none.
    pub(super) fn new(restorer: &'a Restorer<'a>, args: &'a RecoverArgs, usual: &[String]) -> Result<Self, Failure> {
        let hosts = args.hosts(&restorer.settings.cluster, usual)?;
        Ok(Self { restorer, args, runbook: "recover-from-backup", parameters: args.restore_parameters(&hosts), hosts })
    }

    /// The command that does the restore alone.
    pub(super) fn command(&self, backup: Option<&str>) -> Command {
        etcdops("recover").arg("--from-backup").args(backup).args(self.args.repeated_flags(&self.hosts))
    }

    /// Whether only the plan of the first run is printed or saved.
    pub(super) fn is_left_out(&self) -> bool {
        let Restorer { context, options, .. } = self.restorer;
        options.is_dry_run() && (context.ui.is_json() || !self.restorer.only_previews())
    }

    /// The conversions that the flags ask for, in order.
    fn requested_conversions(&self) -> Vec<Conversion> {
        let mut conversions = Vec::new();
        if self.args.logical {
            conversions.push(Conversion::Logical);
        }
        if self.args.disable_auth {
            conversions.push(Conversion::DisableAuth);
        }
        conversions
    }

    /// Plans the restore with the backup that will be taken, so that it is refused before anything changes.
    pub(super) async fn preview(&self, mut expected: StoredBackup) -> Result<Box<Plan>, Failure> {
        let Restorer { context, options, settings, transport, .. } = *self.restorer;
        for conversion in self.requested_conversions() {
            expected = conversion.preview(&expected);
        }

        let mut parameters = self.parameters.clone();
        parameters.insert("backup".to_owned(), json!(expected.manifest.name));
        let preview = PreviewTransport::new(transport, expected);

        context.ui.set_status(Some("Checking that the members can be restored"));
        let planned = make_plan(context, options, settings, &preview, self.runbook, &parameters).await;
        context.ui.set_status(None);
        planned
    }

    /// The plan of the restore is not shown again, so it must take the route of its preview.
    pub(super) fn keep_upload_route(&mut self, preview: &Plan) {
        let has_joins = preview.has_effect(|effects| matches!(effects.cluster, Some(ClusterEffect::AddsMember { .. })));
        self.parameters.insert("upload".to_owned(), json!(if has_joins { "once" } else { "each" }));
    }

    /// Shows the first run with the work that follows it, asks, and runs it.
    pub(super) async fn begin(&self, first: &RunbookCall, sequel: Option<Sequel>) -> Result<Box<Plan>, Failure> {
        let Restorer { context, options, settings, transport, .. } = *self.restorer;
        let options = &ActOptions { is_followed: true, sequel: sequel.map(Box::new), ..options.clone() };
        plan_and_run_on(context, options, settings, transport, first.runbook, &first.parameters).await
    }

    /// Shows the first run and the `preview` of the restore as one plan, asks about the restore, and runs the first
    /// run.
    pub(super) async fn begin_with_preview(&self, first: &RunbookCall, preview: &Plan) -> Result<Box<Plan>, Failure> {
        let Restorer { context, options, settings, transport, .. } = *self.restorer;
        let options = &ActOptions { is_followed: true, ..options.clone() };

        context.ui.set_status(Some("Checking the cluster and planning"));
        let plan = make_plan(context, options, settings, transport, first.runbook, &first.parameters).await?;
        context.ui.set_status(None);

        // The full form lists the steps of each run.
        if context.ui.options.verbose > 0 {
            show_plan(context, options, &plan, transport).await?;
            context.ui.info("");
            show_plan(context, options, preview, transport).await?;
        } else {
            show_plan(context, options, &prepend_run(&plan, preview), transport).await?;
        }

        if !options.is_dry_run() {
            confirm_plan(context, options.yes, preview).await?;
            run_plan(context, &options.confirmed(), settings, transport, &plan).await?;
        }
        Ok(plan)
    }

    /// Runs a runbook between the first run and the restore.
    pub(super) async fn proceed(&self, next: &RunbookCall) -> Result<Box<Plan>, Failure> {
        let Restorer { context, options, settings, transport, .. } = *self.restorer;
        let options = &ActOptions { is_followed: true, ..options.confirmed() };
        plan_and_run_on(context, options, settings, transport, next.runbook, &next.parameters).await
    }

    /// Ends a command that only shows plans. `rest` is the command for the runs whose plans it cannot show.
    pub(super) fn name_rest(&self, rest: impl Into<Hint>) -> Exit {
        let ui = &self.restorer.context.ui;
        let rest: Hint = rest.into();
        ui.info(&ui.with_cluster_flags(&format!("The next part has its own plan: {rest}")));
        Exit::Done
    }

    /// The backup that the run of this plan has taken, after all conversions.
    pub(super) async fn backup_of(&self, plan: &Plan) -> Result<StoredBackup, Failure> {
        let cluster = &self.restorer.settings.cluster;
        let missing = || Failure::new(Exit::Failed, "the backup that was just taken is not in the backup store");
        let mut stored = read_backup_list(cluster)?.backups.into_iter();
        let taken = stored.find(|backup| backup.manifest.run.as_ref() == Some(&plan.run)).ok_or_else(missing)?;

        let mut conversions = vec![Conversion::Extract];
        conversions.extend(self.requested_conversions());
        match self.restorer.convert(Chosen::Named(taken.manifest.name), &conversions).await? {
            Chosen::Named(name) => read_backup_list(cluster)?.find(&name).cloned().ok_or_else(missing),
            Chosen::Newest | Chosen::Previewed(_) => Err(missing()),
        }
    }

    /// Restores the backup, unless that gives up more than `limit`. `done` describes the earlier runs.
    pub(super) async fn finish(
        &self,
        backup: &str,
        agreement: Agreement,
        limit: LossLimit,
        done: &str,
    ) -> Result<Exit, Failure> {
        let Restorer { context, options, .. } = *self.restorer;
        let then = self.command(Some(backup));
        let text = format!("\nThe restore follows. If it is interrupted, continue with: {then}\n");
        context.ui.info(&context.ui.with_cluster_flags(&text));

        let options = &ActOptions {
            agreed_loss: Some(limit),
            is_confirmed: agreement != Agreement::Missing,
            is_previewed: agreement == Agreement::ToPreview,
            ..options.clone()
        };
        let restorer = Restorer { options, ..*self.restorer };
        let ended = restorer.restore(Chosen::Named(backup.to_owned()), self.runbook, self.parameters.clone()).await;
        ended.map_err(|failure| stopped_between_runs(failure, done, then, None))
    }
}

/// Adds to the failure of a later run how to continue.
///
/// If that run did not begin, the command has stopped halfway: `done` describes the earlier runs, and `then` is the
/// command that continues. If the run was interrupted, it is resumed first, followed by the command `after`.
pub(super) fn stopped_between_runs(
    failure: Failure,
    done: &str,
    then: impl Into<Hint>,
    after: Option<&Command>,
) -> Failure {
    // The backup lacks the new writes, so restoring it is not an option.
    if failure.needs_new_plan {
        return Failure { exit: Exit::Stopped, ..failure };
    }

    let has_begun = !matches!(failure.exit, Exit::Usage | Exit::Refused | Exit::Declined);
    if has_begun {
        return match after {
            Some(after) => failure.cause(format!("when that run is done: {after}")),
            None => failure,
        };
    }

    let then: Hint = then.into();
    let hint = match (failure.hint.clone(), then.first_step().cloned()) {
        (Some(hint), Some(command)) => Hint::after(hint + "; then", command),
        (Some(hint), None) => Hint::when(hint + "; then", then),
        (None, _) => then,
    };
    let failure = Failure { exit: Exit::Stopped, ..failure };
    failure.cause(format!("the previous run is done: {done}")).hint(hint)
}

/// If the restore does not take place, says which members the plan of its backup has left stopped.
pub(super) fn name_stopped_sources(failure: Failure, backup: &Plan) -> Failure {
    let stops = backup.calls().filter(|(_, call)| call.takes_member_down);
    let hosts: Vec<&str> = stops.filter_map(|(_, call)| call.host.as_deref()).collect();
    if failure.exit != Exit::Stopped || hosts.is_empty() {
        return failure;
    }
    failure.cause(format!("etcd on {} was stopped for the backup, and was not started again.", and_list(&hosts)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SURVIVES: &str = "the survivor is the only member, and is serving";

    #[test]
    fn a_later_run_that_did_not_begin_stops_the_command_halfway() {
        let refused = || Failure::refused("refused").cause("nothing was changed");
        let told =
            stopped_between_runs(refused().hint("do this"), SURVIVES, etcdops("backup"), Some(&etcdops("recover")));
        assert_eq!(told.exit, Exit::Stopped);
        assert_eq!(told.hint_text().as_deref(), Some("do this; then: etcdops backup"));
        assert!(told.causes[1].contains("the survivor is the only member"), "{told:?}");
        let told = stopped_between_runs(refused(), "backup b is taken", etcdops("recover"), None);
        assert_eq!(told.hint_text().as_deref(), Some("etcdops recover"));
        assert_eq!(told.causes[1], "the previous run is done: backup b is taken");
        let failed = || Failure::new(Exit::Failed, "a step failed").hint(etcdops("resume").arg("R"));
        let told = stopped_between_runs(failed(), SURVIVES, etcdops("backup"), Some(&etcdops("recover")));
        assert_eq!((told.exit, &told.hint), (Exit::Failed, &failed().hint));
        assert_eq!(told.causes, ["when that run is done: etcdops recover"]);
        assert_eq!(stopped_between_runs(failed(), SURVIVES, etcdops("recover"), None), failed());
    }
}
