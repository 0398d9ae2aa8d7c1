//! `recover --salvage`: what can still be read of damaged data becomes a backup, and all members are restored from it.

use std::path::Path;

use serde_json::json;

use super::chain::{Agreement, Restore, name_stopped_sources};
use super::{RecoverArgs, Restorer, survey};
use crate::base::quote::quote;
use crate::cluster::host::Host;
use crate::procedures::recovery::assess::LossLimit;
use crate::procedures::recovery::assess::text::MENU_HINT;
use crate::session::act::non_empty_parameters;
use crate::session::hosts::select_hosts;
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
            .hint(format!("etcdops backups salvage {}, then restore the new backup", quote(path))));
    }
    let named = if from.is_empty() { Vec::new() } else { select_hosts(settings, from)? };
    let chosen = choose(restorer, &named).await?;
    let restore = Restore::new(restorer, args, &chosen.members)?;
    let question = if args.act.yes { "" } else { " If data may be missing, you confirm it separately." };
    let notice = format!("The restore of all members follows the backup.{question}");
    let from = non_empty_parameters([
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
    let plan = restore.begin(("salvage", &from), Some(sequel)).await?;
    if args.act.is_dry_run() {
        return Ok(restore.name_rest(&restore.command(None)));
    }
    let backup = restore.backup_of(&plan).await?;
    context.ui.info(&backups_view::render_verified(&backup));
    let name = &backup.manifest.name;
    let is_complete =
        backup.manifest.salvaged.as_ref().is_some_and(|salvaged| salvaged.is_complete() && !salvaged.has_replay());
    let agreement = Agreement::ToAnnouncement.unless(!is_complete || chosen.has_other_data);
    let outcome =
        restore.finish(name, (agreement, chosen.limit), &format!("backup {name} has the salvaged data")).await;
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

/// Refused if there is an intact data directory, unless the operator names the hosts.
async fn choose(restorer: &Restorer<'_>, from: &[Host]) -> Result<ChosenHosts, Failure> {
    let found = survey::read_data_dirs(restorer).await?;
    let assessment = survey::assess(restorer, &found, from.first().map(|host| host.name.as_str()));
    let data_dirs = assessment.data_dirs();
    if let Some(host) = assessment.host_with_intact_data().filter(|_| from.is_empty()) {
        if let Some((host, _)) = assessment.data_dir_to_restore().filter(|(_, data_dir)| !data_dir.is_intact()) {
            return Err(Failure::refused(format!(
                "the data on {host} is corrupt, but can be restored without salvaging"
            ))
            .cause("nothing was changed")
            .hint(format!("etcdops recover --from-copy {}", quote(host))));
        }
        return Err(Failure::refused(format!("the data on {host} is intact, so there is nothing to salvage"))
            .cause("nothing was changed")
            .hint(MENU_HINT));
    }
    let there = data_dirs.read.iter().filter(|(_, data_dir)| data_dir.has_data);
    let there = there.filter(|(host, _)| from.is_empty() || from.iter().any(|named| named.name == *host));
    let mut there: Vec<_> = there.copied().collect();
    // The most recent data directory knows the members.
    there.sort_by_key(|(_, data_dir)| std::cmp::Reverse(data_dir.rank()));
    let Some((_, first)) = there.first() else {
        return Err(Failure::refused("no reachable host has data; nothing was changed").hint(MENU_HINT));
    };
    // Data of another cluster does not help.
    let ours = there.iter().filter(|(_, data_dir)| data_dir.cluster.is_none() || data_dir.cluster == first.cluster);
    Ok(ChosenHosts {
        has_other_data: data_dirs.hosts(|_, data_dir| data_dir.has_data).len() + assessment.superseded().count()
            > ours.clone().count(),
        limit: found.loss_limit(),
        hosts: ours.map(|(host, _)| (*host).to_owned()).collect(),
        members: data_dirs.voter_hosts(first, &restorer.settings.cluster),
    })
}
