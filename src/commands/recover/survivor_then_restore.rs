//! `recover --force-new-cluster --then-restore`: rebuilds the survivor alone, backs it up, and restores all members
//! from that backup.

use serde_json::json;

use super::chain::{Agreement, Restore, stopped_between_runs};
use super::{RecoverArgs, Restorer, RunbookCall, survey};
use crate::base::hint::{Hint, etcdops};
use crate::procedures::recovery::assess::{Assessment, UpTo};
use crate::procedures::recovery::steps::options::RecoveryOptions;
use crate::session::act::non_empty_parameters;
use crate::session::{Exit, Failure};
use crate::ui::plan_view::chain::Sequel;

/// What the first run has done.
const SURVIVES: &str = "the survivor is the only member, and is serving";

pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs, host: Option<&str>) -> Result<Exit, Failure> {
    let Restorer { context, settings, .. } = *restorer;
    context.ensure_key_for_new_backups(settings).await?;
    let found = survey::read_data_dirs(restorer).await?;
    let hosts = list_member_hosts(restorer, &survey::assess(restorer, &found, host), host)?;

    // Clients may have seen revisions that the survivor lacks, so the revision is raised by default.
    let args = &mut args.clone();
    if args.bump_revision.is_none() && !args.no_bump_revision {
        args.bump_revision = Some(0);
    }
    let restore = Restore::new(restorer, args, &hosts)?;
    let restore_command = restore.command(None);
    let then = etcdops("backup") + " && " + restore_command.clone();

    // The first run rebuilds the survivor alone.
    let options = RecoveryOptions { leases: args.to_options().leases, ..RecoveryOptions::default() };
    let parameters = non_empty_parameters([
        ("survivor", json!(host)),
        ("options", json!(options)),
        ("then", json!(then.to_string())),
    ]);
    let sequel = Sequel {
        title: format!("Rebuild {} from a survivor, then restore all members", settings.cluster.name),
        phases: vec!["Back up the survivor".to_owned(), "Restore all members from that backup".to_owned()],
        downtime: Some("until the survivor is rebuilt, and again during the restore"),
        data_loss: None,
    };
    let rebuild = restore.begin(&RunbookCall { runbook: "recover-from-survivor", parameters }, Some(sequel)).await?;
    if args.act.is_dry_run() {
        return Ok(restore.name_rest(&then));
    }

    let text = format!("\nIf the next part is interrupted, continue with: {then}\n");
    context.ui.info(&context.ui.with_cluster_flags(&text));

    // The first plan has announced neither uploads nor the deletion of older backups.
    let parameters = non_empty_parameters([("copies", json!(false)), ("prune", json!(false))]);
    let halfway = |failure| stopped_between_runs(failure, SURVIVES, &then, Some(&restore_command));
    let plan = restore.proceed(&RunbookCall { runbook: "backup", parameters }).await.map_err(halfway)?;
    let backup = restore.backup_of(&plan).await.map_err(halfway)?;

    // The first plan has announced the loss of the survivor's writes after the backup.
    let mut limit = rebuild.loss;
    if let Some(survivor) = backup.manifest.source.host.as_ref().and_then(|host| limit.0.get_mut(host)) {
        survivor.up_to = UpTo::Stop;
    }
    restore.finish(&backup.manifest.name, Agreement::ToAnnouncement, limit, SURVIVES).await
}

/// The hosts of the survivor's members. Refused if the restore would lose data of the v2 API.
fn list_member_hosts(
    restorer: &Restorer<'_>,
    assessment: &Assessment<'_>,
    host: Option<&str>,
) -> Result<Vec<String>, Failure> {
    let survivor = match host {
        Some(host) => assessment.data_dirs().on(host),
        None => assessment.survivor().map(|(_, data_dir)| data_dir),
    };
    let Some(data_dir) = survivor else { return Ok(Vec::new()) };

    let accepts_v2_loss = restorer.options.accept.iter().any(|guard| guard == "v2_data");
    if data_dir.v2_data && !accepts_v2_loss {
        return Err(Failure::refused("refused; nothing was changed")
            .cause("the survivor has data of the v2 API, and a snapshot has only the keys that this API serves. To discard the rest, add --accept v2_data")
            .hint(Hint::when("to keep it, omit --then-restore", etcdops("recover").arg("--force-new-cluster"))));
    }

    let hosts = assessment.data_dirs().member_hosts(data_dir, &restorer.settings.cluster);
    Ok(hosts.into_iter().map(str::to_owned).collect())
}
