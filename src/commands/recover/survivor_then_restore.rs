//! `recover --force-new-cluster --then-restore`: rebuilds the survivor alone, backs it up, and restores all members from that backup.

use serde_json::json;

use super::chain::{Agreement, Restore, stopped_between_runs};
use super::{RecoverArgs, Restorer, survey};
use crate::procedures::recovery::assess::{Assessment, UpTo};
use crate::session::act::non_empty_parameters;
use crate::session::{Exit, Failure};
use crate::ui::plan_view::chain::Sequel;

/// What the first run has done.
const SURVIVES: &str = "the survivor is the only member, and is serving";

pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs, host: Option<&str>) -> Result<Exit, Failure> {
    let Restorer { context, settings, .. } = *restorer;
    context.ensure_key_for_new_backups(settings).await?;
    let found = survey::read_data_dirs(restorer).await?;
    let hosts = surviving_hosts(restorer, &survey::assess(restorer, &found, host), host)?;
    // Clients may have seen revisions that the survivor lacks.
    let bump_revision = args.bump_revision.or((!args.no_bump_revision).then_some(0));
    let args = &RecoverArgs { bump_revision, ..args.clone() };
    let restore = Restore::new(restorer, args, &hosts)?;
    let last = restore.command(None);
    let then = format!("etcdops backup && {last}");
    let mut alone = non_empty_parameters([("survivor", json!(host)), ("grow", json!(false)), ("then", json!(then))]);
    alone.extend(args.lease_parameters());
    let sequel = Sequel {
        title: format!("Rebuild {} from a survivor, then restore all members", settings.cluster.name),
        phases: vec!["Back up the survivor".to_owned(), "Restore all members from that backup".to_owned()],
        downtime: Some("until the survivor is rebuilt, and again during the restore"),
        data_loss: None,
    };
    let rebuild = restore.begin(("recover-from-survivor", &alone), Some(sequel)).await?;
    if args.act.is_dry_run() {
        return Ok(restore.name_rest(&then));
    }
    context
        .ui
        .info(&context.ui.with_cluster_flags(&format!("\nIf the next part is interrupted, continue with: {then}\n")));
    // The first plan has announced neither uploads nor the deletion of older backups.
    let local = non_empty_parameters([("copies", json!(false)), ("prune", json!(false))]);
    let halfway = |failure| stopped_between_runs(failure, SURVIVES, (&then, Some(&last)));
    let plan = restore.proceed(("backup", &local)).await.map_err(halfway)?;
    let backup = restore.backup_of(&plan).await.map_err(halfway)?;
    // The first plan has announced the loss of the survivor's writes after the backup.
    let mut limit = rebuild.loss;
    if let Some(survivor) = backup.manifest.source.host.as_ref().and_then(|host| limit.0.get_mut(host)) {
        survivor.up_to = UpTo::Stop;
    }
    restore.finish(&backup.manifest.name, (Agreement::ToAnnouncement, limit), SURVIVES).await
}

/// The hosts of the survivor's members. Refused if the restore would lose data of the v2 API.
fn surviving_hosts(
    restorer: &Restorer<'_>,
    assessment: &Assessment<'_>,
    host: Option<&str>,
) -> Result<Vec<String>, Failure> {
    let data_dir = host
        .map_or_else(|| assessment.survivor().map(|(_, data_dir)| data_dir), |host| assessment.data_dirs().on(host));
    if data_dir.is_some_and(|data_dir| data_dir.v2_data)
        && !restorer.options.accept.iter().any(|guard| guard == "v2_data")
    {
        return Err(Failure::refused("refused; nothing was changed")
            .cause("the survivor has data of the v2 API, which a snapshot does not contain. To discard that data, add --accept v2_data")
            .hint("to keep it, omit --then-restore: etcdops recover --force-new-cluster"));
    }

    let Some(data_dir) = data_dir else { return Ok(Vec::new()) };
    let hosts = assessment.data_dirs().member_hosts(data_dir, &restorer.settings.cluster);
    Ok(hosts.into_iter().map(str::to_owned).collect())
}
