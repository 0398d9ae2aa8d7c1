//! `recover --from-copy`: one copy comes into the library, and all members are restored from it: from its database, to which its log is applied if
//! that is intact.

use std::collections::BTreeSet;

use serde_json::json;

use super::super::logs::select_hosts;
use super::cold::extract_if_needed;
use super::disable_auth::STOPPED;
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
    let chosen = choose(context, args, host, &[]).await?;
    match back_up(context, args, &chosen).await? {
        Some(name) => restore(context, args, &chosen, &name).await,
        None => Ok(Exit::Done),
    }
}

/// Takes the backup, and returns the name of its database. `None`: the plan was only shown.
pub(super) async fn back_up(
    context: &Context,
    args: &RecoverArgs,
    chosen: &ChosenCopy,
) -> Result<Option<String>, Failure> {
    let lost = if chosen.loss.is_nothing() { String::new() } else { format!(" It loses {}.", chosen.loss.summary()) };
    // With `--disable-auth`, an earlier plan has announced the restore.
    let announced = if args.disable_auth { String::new() } else { announce_restore(args) + &lost };
    let copied = given([("host", json!(chosen.host)), ("notice", json!(announced))]);
    let runbook = if chosen.with_log { "backup-offline" } else { "backup-database" };
    let Some(taken) = take_backup(context, args, (runbook, &copied), &chosen.members).await? else {
        return Ok(None);
    };
    let (settings, transport) = context.connected().await?;
    Ok(Some(extract_if_needed(context, &settings.cluster, &taken, &transport).await?.unwrap_or(taken)))
}

/// Restores all members from the backup that was just taken.
pub(super) async fn restore(
    context: &Context,
    args: &RecoverArgs,
    chosen: &ChosenCopy,
    name: &str,
) -> Result<Exit, Failure> {
    let library = shelf_of(&context.settings().await?.cluster)?;
    let made = library.find(name).and_then(|kept| kept.manifest.extracted.as_ref());
    if args.act.yes && made.is_some_and(|made| made.missing_entries + made.uncertain_entries > 0) {
        let failure =
            Failure::new(Exit::Stopped, format!("backup {name} lacks WAL entries that could not be replayed")).cause(
                "--yes does not cover a loss that was not in the plan. The backup was taken, and no data was replaced.",
            );
        return Err(if args.disable_auth {
            failure.cause(STOPPED).hint(format!("etcdops recover --from-backup {name} --disable-auth"))
        } else {
            failure.hint(format!("etcdops recover --from-backup {name}"))
        });
    }
    let done = if args.disable_auth { STOPPED.to_owned() } else { format!("backup {name} was taken") };
    let restore = Restore { backup: name, hosts: &chosen.members, copy_of: Some(&chosen.host) };
    restore_hosts(context, args, restore, &done).await
}

pub(super) struct ChosenCopy {
    /// The host whose copy is taken.
    pub(super) host: String,
    pub(super) copy: CopySeen,
    /// Its log has entries that its database lacks.
    with_log: bool,
    /// The hosts that come back.
    pub(super) members: Vec<String>,
    /// All hosts on which etcd could start, including those of learners.
    pub(super) with_data: Vec<String>,
    /// The hosts on which etcd runs.
    pub(super) running: Vec<String>,
    loss: Loss,
}

/// Chooses the copy on `host`, or else the newest. `shut_down`: the hosts on which this command has stopped etcd.
pub(super) async fn choose(
    context: &Context,
    args: &RecoverArgs,
    host: &str,
    shut_down: &[String],
) -> Result<ChosenCopy, Failure> {
    let settings = context.settings().await?;
    let named = if host.is_empty() { Vec::new() } else { select_hosts(&settings, &[host.to_owned()])? };
    context.ensure_key_for_new_backups(&settings).await?;
    let transport = context.connect(&settings).await?;
    let found = menu::find(&settings.cluster, &transport, settings.look_timeout()).await;
    let assessment = assess(context, &settings.cluster, &found);
    let copies = assessment.copies();
    let complete = assessment.database_after_shutdown(shut_down);
    let chosen = match named.first() {
        None => complete.or_else(|| assessment.copy_to_restore()),
        Some(host) => copies.read.iter().find(|(name, _)| *name == host.name).copied(),
    };
    let Some((host, copy)) = chosen.filter(|(_, copy)| copy.sound_database) else {
        let place = match named.first() {
            None => "no host has".to_owned(),
            Some(host) => format!("{} does not have", host.name),
        };
        return Err(Failure::refused(format!("{place} an intact database; nothing was changed")).hint(MENU_HINT));
    };
    let is_complete = complete.is_some_and(|(newest, _)| newest == host);
    let alive = |wanted: fn(&CopySeen) -> bool| -> Vec<String> {
        let hosts = copies.hosts(|host, copy| wanted(copy) && !args.act.dead.iter().any(|dead| dead == host));
        hosts.into_iter().map(str::to_owned).collect()
    };
    Ok(ChosenCopy {
        host: host.to_owned(),
        copy: copy.clone(),
        with_log: !is_complete && copy.is_restored_with_log(),
        members: members(&copies, copy, &settings.cluster, &args.act.dead),
        with_data: alive(|copy| copy.unit && (copy.there || copy.running)),
        running: alive(|copy| copy.running),
        loss: assessment.restore_loss(copy),
    })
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
