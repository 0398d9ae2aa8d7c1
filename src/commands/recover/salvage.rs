//! `recover --salvage`: what can still be read of damaged data becomes a backup, and all members are restored from it.

use std::cmp::Reverse;
use std::path::Path;

use serde_json::json;

use super::chain::{Agreement, Restore, name_stopped_sources};
use super::{RecoverArgs, Restorer, RunbookCall, survey};
use crate::base::hint::etcdops;
use crate::base::sort::StableSort;
use crate::cluster::host::Host;
use crate::procedures::recovery::assess::text::menu_hint;
use crate::procedures::recovery::assess::{Assessment, LossLimit};
use crate::session::act::non_empty_parameters;
use crate::session::input::hosts::select_hosts;
use crate::session::{Exit, Failure};
use crate::ui::backups_view;
use crate::ui::plan_view::chain::Sequel;

/// The loss is known only after the first run, so the operator is asked again unless there is none.
pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs, from: &[String]) -> Result<Exit, Failure> {
    let Restorer { context, settings, .. } = *restorer;

    // A file or directory here may have the name of a host.
    let is_path =
        |name: &&String| settings.cluster.host(name).is_none() && (name.contains('/') || Path::new(name).exists());
    if let Some(path) = from.iter().find(is_path) {
        return Err(Failure::usage(format!("--salvage takes hosts, but {path} is a local path"))
            .hint(etcdops("backups salvage").arg(path) + ", then restore the new backup"));
    }

    let named = if from.is_empty() { Vec::new() } else { select_hosts(settings, from)? };
    let chosen = choose_hosts(restorer, &named).await?;
    let restore = Restore::new(restorer, args, &chosen.members)?;

    let question = if args.act.yes { "" } else { " If data may be missing, you confirm it separately." };
    let notice = format!("The restore of all members follows the backup.{question}");
    let parameters = non_empty_parameters([
        ("hosts", json!(chosen.hosts)),
        ("notice", json!(notice)),
        ("keep_stopped", json!(true)),
    ]);
    let sequel = Sequel {
        title: format!("Restore {} from its salvaged data", settings.cluster.name),
        phases: vec!["Restore all members from the salvaged data".to_owned()],
        downtime: Some("until the members are restored"),
        data_loss: Some("unknown until the data is salvaged"),
    };

    let plan = restore.begin(&RunbookCall { runbook: "salvage", parameters }, Some(sequel)).await?;
    if args.act.is_dry_run() {
        return Ok(restore.name_rest(restore.command(None)));
    }

    let backup = restore.backup_of(&plan).await?;
    context.ui.info(&backups_view::render_verified(&backup));

    let is_complete =
        backup.manifest.salvaged.as_ref().is_some_and(|salvaged| salvaged.is_complete() && !salvaged.has_replay());
    let may_lose_data = !is_complete || chosen.has_other_data;
    let agreement = Agreement::ToAnnouncement.unless(may_lose_data);

    let name = &backup.manifest.name;
    let outcome = restore.finish(name, agreement, chosen.limit, &format!("backup {name} has the salvaged data")).await;
    outcome.map_err(|failure| name_stopped_sources(failure, &plan))
}

struct ChosenHosts {
    hosts: Vec<String>,
    /// The hosts of the voters.
    members: Vec<String>,
    /// The restore also replaces data that is not salvaged.
    has_other_data: bool,
    limit: LossLimit,
}

/// The hosts to salvage: those that the operator has named, or else all with data.
async fn choose_hosts(restorer: &Restorer<'_>, named: &[Host]) -> Result<ChosenHosts, Failure> {
    let found = survey::read_data_dirs(restorer).await?;
    let assessment = survey::assess(restorer, &found, named.first().map(|host| host.name.as_str()));
    if named.is_empty() {
        refuse_if_restorable(&assessment)?;
    }

    let data_dirs = assessment.data_dirs();
    let is_selected = |host: &str| named.is_empty() || named.iter().any(|named| named.name == host);
    let mut sources = data_dirs.read.clone();
    sources.retain(|(host, data_dir)| data_dir.has_data && is_selected(host));

    // The most recent data directory knows the members.
    sources.stable_sort_by_key(|(_, data_dir)| Reverse(data_dir.rank()));
    let Some(&(_, newest)) = sources.first() else {
        return Err(Failure::refused("no reachable host has data; nothing was changed").hint(menu_hint()));
    };

    // Data of another cluster does not help.
    sources.retain(|(_, data_dir)| data_dir.cluster.is_none() || data_dir.cluster == newest.cluster);

    let hosts_with_data = data_dirs.hosts(|_, data_dir| data_dir.has_data).len() + assessment.superseded().count();
    Ok(ChosenHosts {
        hosts: sources.iter().map(|(host, _)| (*host).to_owned()).collect(),
        members: data_dirs.voter_hosts(newest, &restorer.settings.cluster),
        has_other_data: hosts_with_data > sources.len(),
        limit: found.loss_limit(),
    })
}

/// A salvage is the last resort, so it is refused while some host has an intact data directory or database.
fn refuse_if_restorable(assessment: &Assessment<'_>) -> Result<(), Failure> {
    let Some(intact_host) = assessment.host_with_intact_data() else { return Ok(()) };

    if let Some((host, data_dir)) = assessment.data_dir_to_restore()
        && !data_dir.is_intact()
    {
        return Err(Failure::refused(format!("the data on {host} is corrupt, but can be restored without salvaging"))
            .cause("nothing was changed")
            .hint(etcdops("recover").args(["--from-copy", host])));
    }

    Err(Failure::refused(format!("the data on {intact_host} is intact, so there is nothing to salvage"))
        .cause("nothing was changed")
        .hint(menu_hint()))
}
