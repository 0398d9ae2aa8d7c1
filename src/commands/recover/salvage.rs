//! `recover --salvage`: what can still be read of damaged data becomes a backup, and all members are restored from it.

use std::path::Path;

use serde_json::json;

use super::super::logs::select_hosts;
use super::from_copy::members;
use super::survivor_then_restore::{Restore, announce_restore, restore_hosts, take_backup};
use super::{RecoverArgs, assess, shelf_of};
use crate::base::quote::quote;
use crate::cluster::host::Host;
use crate::procedures::recovery::assess::text::MENU_HINT;
use crate::procedures::recovery::menu;
use crate::session::act::given;
use crate::session::{Context, Exit, Failure};
use crate::ui::backups_view;

/// Two runs, each with a plan of its own.
pub(super) async fn run(context: &Context, args: &RecoverArgs, from: &[String]) -> Result<Exit, Failure> {
    let settings = context.settings().await?;
    // A file or folder here may have the name of a host.
    let is_path =
        |name: &&String| settings.cluster.host(name).is_none() && (name.contains('/') || Path::new(name).exists());
    if let Some(path) = from.iter().find(is_path) {
        return Err(Failure::usage(format!("--salvage takes hosts, but {path} is a local path"))
            .hint(format!("etcdops backups salvage {}, then restore the new backup", quote(path))));
    }
    let named = if from.is_empty() { Vec::new() } else { select_hosts(&settings, from)? };
    let chosen = begin(context, args, &named).await?;
    let from = given([("hosts", json!(chosen.hosts)), ("notice", json!(announce_restore(args)))]);
    let Some(name) = take_backup(context, args, ("salvage", &from), &chosen.members).await? else {
        return Ok(Exit::Done);
    };
    if let Some(kept) = shelf_of(&settings.cluster)?.find(&name) {
        context.ui.say(&backups_view::proved(kept));
    }
    let done = format!("backup {name} has the salvaged data");
    restore_hosts(context, args, Restore { backup: &name, hosts: &chosen.members, copy_of: None }, &done).await
}

struct ChosenHosts {
    hosts: Vec<String>,
    /// The hosts that come back.
    members: Vec<String>,
}

/// Refused if there is a whole copy, unless the operator names the hosts.
async fn begin(context: &Context, args: &RecoverArgs, from: &[Host]) -> Result<ChosenHosts, Failure> {
    let (settings, transport) = context.connected().await?;
    let found = menu::find(&settings.cluster, &transport, settings.look_timeout()).await;
    let assessment = assess(context, &settings.cluster, &found);
    let copies = assessment.copies();
    if let Some(host) = assessment.host_with_intact_data().filter(|_| from.is_empty()) {
        return Err(Failure::refused(format!("the data on {host} is intact, so there is nothing to salvage"))
            .cause("nothing was changed")
            .hint(MENU_HINT));
    }
    let there = copies.read.iter().filter(|(_, copy)| copy.there);
    let there = there.filter(|(host, _)| from.is_empty() || from.iter().any(|named| named.name == *host));
    let mut there: Vec<_> = there.copied().collect();
    // The most recent copy knows the members.
    there.sort_by_key(|(_, copy)| std::cmp::Reverse(copy.rank()));
    let Some((_, first)) = there.first() else {
        return Err(Failure::refused("no reachable host has data; nothing was changed").hint(MENU_HINT));
    };
    // Data of another cluster does not help.
    let ours = there.iter().filter(|(_, copy)| copy.cluster.is_none() || copy.cluster == first.cluster);
    Ok(ChosenHosts {
        hosts: ours.map(|(host, _)| (*host).to_owned()).collect(),
        members: members(&copies, first, &settings.cluster, &args.act.dead),
    })
}
