//! Ways to recover from data with which etcd cannot start at present: a sound database with a damaged log, members that cannot find each
//! other, or a directory that was moved aside.

use super::loss::{Loss, in_words, without_a_copy};
use super::ways::{dead_flags, list};
use super::{Choice, Way};
use crate::base::counted::counted;
use crate::base::quote::quote;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::condition::newest::{Copies, peer_urls_gone};
use crate::condition::old_copies::put_back_command;
use crate::op::copy::CopySeen;

/// One copy, restored on all hosts: its database, and its log if that is intact. Offered if the members cannot find each other, or if that
/// database has more than the copies with which etcd could start.
pub(super) fn from_copy(copies: &Copies<'_>, cluster: &ClusterConfig, highest: u64) -> Option<Choice> {
    let chosen = copies.newest();
    let newest = chosen.map(|(_, copy)| copy);
    let apart = newest.and_then(|chosen| copies.unreachable_peer_urls(chosen));
    let (host, copy) = copies.newest_to_restore()?;
    let further = newest.is_none_or(|newest| newest.committed() < copy.consistent_index);
    let quorum = newest.is_some_and(|chosen| copies.quorum(chosen).is_some());
    if apart.is_none() && (quorum || !further) {
        return None;
    }
    let why = match &apart {
        Some(urls) => format!("; {}", peer_urls_gone(urls).0),
        None => format!(
            ", which is whole although etcd cannot start from it: {}",
            copy.damage.first().map_or("its log is damaged", String::as_str)
        ),
    };
    Some(restored(copies, (host, copy), cluster, highest, &why))
}

/// All members, restored from the database on this host.
pub(super) fn restored(
    copies: &Copies<'_>,
    (host, copy): (&str, &CopySeen),
    cluster: &ClusterConfig,
    highest: u64,
    why: &str,
) -> Choice {
    let absent = copies.absent(copy, cluster);
    let dead: Vec<String> = absent.iter().filter_map(|voter| voter.host.clone()).collect();
    let bare: Vec<&str> = copies.hosts_without_data(copy, cluster).iter().map(|(host, _)| *host).collect();
    let (kept, unapplied) =
        if copy.is_restored_with_log() { (copy.revision + copy.unapplied, 0) } else { (copy.revision, copy.unapplied) };
    // etcd begins at revision 1, before the first key.
    let revision = kept.max(1);
    let loss = Loss {
        // Entries that are known to have become revisions are counted there.
        entries: unapplied.saturating_sub(highest.saturating_sub(revision)),
        unknown: !absent.is_empty() || !bare.is_empty(),
        ..Loss::down_to(revision, highest)
    };
    let flags = dead_flags(&dead);
    Choice {
        loss,
        loses: in_words(loss, without_a_copy(&absent, &bare)),
        from: Some(host.to_owned()),
        dead,
        ..Choice::new(
            Way::FromCopy,
            format!("all members again, from the copy on {host}{why}"),
            format!("etcdops recover --from-copy {}{flags}", quote(host)),
        )
    }
}

/// The readable parts of damaged data, if no copy is intact. This way is never recommended.
pub(super) fn salvage(copies: &Copies<'_>) -> Option<Choice> {
    let damaged = copies.read.iter().filter(|(_, copy)| copy.there && !copy.running);
    let hosts: Vec<&str> = damaged.map(|(host, _)| *host).collect();
    if hosts.is_empty() || copies.newest().is_some() || copies.newest_intact_database().is_some() {
        return None;
    }
    let mut loses =
        "whatever is on pages that no host can read any more: how much that is shows before anything is restored"
            .to_owned();
    let mute: Vec<&str> = copies.blind.iter().map(|(host, _)| *host).collect();
    if !mute.is_empty() {
        loses.push_str(&format!("; {} cannot be reached, and may have whole data", list(&mute)));
    }
    Some(Choice {
        loss: Loss { unknown: true, ..Loss::default() },
        loses,
        from: Some(hosts.join(",")),
        ..Choice::new(
            Way::Salvage,
            format!("all members again, from what can still be read of the damaged data on {}", list(&hosts)),
            "etcdops recover --salvage".to_owned(),
        )
    })
}

/// Data directories that were moved aside, each put back on its own host, if they make a quorum: those of the newest cluster, or of each one if
/// that is not certain. `last`: the cluster that was seen last.
pub(super) fn put_back(copies: &Copies<'_>, last: Option<Id>, highest: u64) -> Vec<Choice> {
    let clusters = copies.clusters_put_aside().into_iter();
    let mut all: Vec<Choice> = clusters.filter_map(|of| put_back_of(copies, (of, last), highest)).collect();
    match all.iter().position(|choice| choice.of_cluster.is_none()) {
        Some(newest) => vec![all.swap_remove(newest)],
        None => all,
    }
}

fn put_back_of(copies: &Copies<'_>, (of, last): (Id, Option<Id>), highest: u64) -> Option<Choice> {
    let fitting = copies.put_aside(of, |_| true)?;
    let rival = copies.rival(of, last);
    let named = rival.map(|_| of);
    let revision = fitting.iter().map(|(_, old)| old.revision).max().unwrap_or_default();
    let hosts: Vec<&str> = fitting.iter().map(|(host, _)| *host).collect();
    let replaced = hosts.iter().filter_map(|host| copies.on(host)).filter(|copy| copy.intact() && copy.has_served());
    // An empty database is at revision 1.
    let since = replaced.map(CopySeen::reaches).max().unwrap_or_default().saturating_sub(1);
    let loss = Loss { unknown: since > 0 || rival.is_some(), ..Loss::down_to(revision, highest) };
    let newer = (since > 0).then(|| {
        format!("{} written since the cluster began again without this data", counted(since, "revision", "revisions"))
    });
    let other = rival.map(|rival| format!("whatever only cluster {rival} has, which may be newer"));
    let what = match rival.and(fitting.first()) {
        Some((_, old)) => format!("the old data of {}", old.origin()),
        None => "the old data".to_owned(),
    };
    let places: Vec<String> = fitting
        .iter()
        .map(|(host, old)| {
            let log = if old.with_log { ", which fits the log" } else { "" };
            format!("{} on {host}{log}", old.path)
        })
        .collect();
    Some(Choice {
        loss,
        loses: in_words(loss, newer.into_iter().chain(other).collect()),
        from: Some(hosts.join(",")),
        of_cluster: named,
        ..Choice::new(Way::PutBack, format!("put {what} back: {}", places.join("; ")), put_back_command(named, &hosts))
    })
}
