//! `recover --from-copy`: one copy comes into the library, and all members are restored from it: from its database, to which its log is applied if
//! that is intact.

use std::collections::BTreeSet;

use serde_json::json;

use super::super::logs::select_hosts;
use super::cold::extract_if_needed;
use super::survivor_then_restore::{Restore, announce_restore, restore_hosts, take_backup};
use super::{RecoverArgs, assess, shelf_of};
use crate::cluster::host::ClusterConfig;
use crate::op::copy::CopySeen;
use crate::procedures::recovery::assess::text::MENU_HINT;
use crate::procedures::recovery::assess::{Copies, Loss};
use crate::procedures::recovery::menu;
use crate::session::act::given;
use crate::session::{Context, Exit, Failure};

/// Two runs, each with a plan of its own. If it is interrupted in between, the operator has the command for the rest.
pub(super) async fn run(context: &Context, args: &RecoverArgs, host: &str) -> Result<Exit, Failure> {
    let ChosenCopy { host, with_log, members: hosts, raise, loss } = begin(context, args, host).await?;
    let args = &RecoverArgs { bump_revision: args.bump_revision.or(raise.then_some(0)), ..args.clone() };
    let lost = if loss.is_nothing() { String::new() } else { format!(" It loses {}.", loss.summary()) };
    let copied = given([("host", json!(host)), ("notice", json!(announce_restore(args) + &lost))]);
    let runbook = if with_log { "backup-offline" } else { "backup-database" };
    let Some(taken) = take_backup(context, args, (runbook, &copied), &hosts).await? else {
        return Ok(Exit::Done);
    };
    let (settings, transport) = context.connected().await?;
    let name = extract_if_needed(context, &settings.cluster, &taken, &transport).await?.unwrap_or(taken);
    drop(transport);
    let library = shelf_of(&settings.cluster)?;
    let made = library.find(&name).and_then(|kept| kept.manifest.extracted.as_ref());
    if args.act.yes && made.is_some_and(|made| made.missing_entries + made.uncertain_entries > 0) {
        return Err(Failure::new(Exit::Stopped, format!("backup {name} lacks WAL entries that could not be replayed"))
            .cause(
                "--yes does not cover a loss that was not in the plan. The backup was taken, and no data was replaced.",
            )
            .hint(format!("etcdops recover --from-backup {name}")));
    }
    let restore = Restore { backup: &name, hosts: &hosts, copy_of: Some(&host) };
    restore_hosts(context, args, restore, &format!("backup {name} was taken")).await
}

struct ChosenCopy {
    /// The host whose copy is taken.
    host: String,
    /// Its log has entries that its database lacks.
    with_log: bool,
    /// The hosts that come back.
    members: Vec<String>,
    /// Clients that watch would miss something.
    raise: bool,
    loss: Loss,
}

async fn begin(context: &Context, args: &RecoverArgs, host: &str) -> Result<ChosenCopy, Failure> {
    let settings = context.settings().await?;
    let named = if host.is_empty() { Vec::new() } else { select_hosts(&settings, &[host.to_owned()])? };
    context.ensure_key_for_new_backups(&settings).await?;
    let transport = context.connect(&settings).await?;
    let found = menu::find(&settings.cluster, &transport, settings.look_timeout()).await;
    let assessment = assess(context, &settings.cluster, &found);
    let copies = assessment.copies();
    let chosen = match named.first() {
        None => assessment.copy_to_restore(),
        Some(host) => copies.read.iter().find(|(name, _)| *name == host.name).copied(),
    };
    let Some((host, copy)) = chosen.filter(|(_, copy)| copy.sound_database) else {
        let place = match named.first() {
            None => "no host has".to_owned(),
            Some(host) => format!("{} does not have", host.name),
        };
        return Err(Failure::refused(format!("{place} an intact database; nothing was changed")).hint(MENU_HINT));
    };
    let highest = assessment.highest_revision_for(copy.cluster);
    let raise = copy.kubernetes && (highest > copy.revision || copy.unapplied > 0);
    let loss = assessment.restore_loss(copy);
    let members = members(&copies, copy, &settings.cluster, &args.act.dead);
    Ok(ChosenCopy { host: host.to_owned(), with_log: copy.is_restored_with_log(), members, raise, loss })
}

/// The hosts of the voters: from their copies, or from the inventory.
pub(super) fn members(copies: &Copies<'_>, chosen: &CopySeen, cluster: &ClusterConfig, dead: &[String]) -> Vec<String> {
    let votes =
        |copy: &CopySeen| copy.cluster == chosen.cluster && copy.member.is_some_and(|id| chosen.voters.contains(&id));
    let here = copies.read.iter().filter(|(_, copy)| votes(copy)).map(|(host, _)| (*host).to_owned());
    let missing = chosen.members.iter().filter(|member| {
        let known = copies.read.iter().any(|(_, copy)| votes(copy) && copy.member == Some(member.id));
        !known && member.started()
    });
    let homes = missing.filter_map(|member| cluster.host_of_member(member)).map(|host| host.name.clone());
    let all: BTreeSet<String> = here.chain(homes).filter(|host| !dead.contains(host)).collect();
    all.into_iter().collect()
}
