//! The requirements and losses of each way to recover.

use super::loss::{Loss, in_words, no_data_found, without_a_copy};
use super::{BackupFound, Choice, Way};
use crate::base::counted::counted;
use crate::base::quote::quote;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::model;
use crate::condition::newest::{Absent, Copies, could_elect, peer_urls_gone, several};
use crate::condition::unmanaged_voters::UnmanagedVoters;
use crate::op::Fault;
use crate::op::copy::CopySeen;

/// `etcd-1, etcd-2 and etcd-3`.
pub(super) fn list(hosts: &[&str]) -> String {
    match hosts {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

pub(super) fn dead_flags(hosts: &[String]) -> String {
    hosts.iter().map(|host| format!(" --dead {}", quote(host))).collect()
}

/// Starting what is stopped: always offered first, because it loses nothing. `last`: the cluster that was seen last.
pub(super) fn start(copies: &Copies<'_>, cluster: &ClusterConfig, last: Option<Id>, highest: u64) -> Choice {
    let (freed, held) = (copies.freed(), copies.held());
    let idle = |host: &str, copy: &CopySeen| copy.there && copy.unit && !copy.running && !held.contains(&host);
    let starts = |host: &str, copy: &CopySeen| copy.intact() && idle(host, copy);
    let stopped = copies.read.iter().filter(|(host, copy)| starts(host, copy));
    let stopped: Vec<&str> = stopped.map(|(host, _)| *host).collect();
    let mut what = match stopped.as_slice() {
        [] => "start what is stopped".to_owned(),
        hosts => format!("start what is stopped: {}", list(hosts)),
    };
    if !freed.is_empty() {
        what.push_str(&format!(" (fenced by a recovery that did not end: {})", list(&freed)));
    }
    let found = copies.newest().and_then(|(_, newest)| newest.cluster);
    let another = found.zip(last).filter(|(found, last)| found != last);
    let loses = another.map_or_else(
        || "nothing".to_owned(),
        |(found, last)| {
            format!("nothing of that data, which belongs to cluster {found}: the last one seen was cluster {last}, so it may come from a backup")
        },
    );
    Choice {
        loss: Loss { unknown: another.is_some(), ..Loss::default() },
        loses,
        refused: why_not_started(copies, cluster, &stopped, &held, (last, highest)),
        from: Some(stopped.join(",")),
        ..Choice::new(Way::Start, what, "etcdops recover --start".to_owned())
    }
}

/// Whether a quorum of intact copies runs: then nothing need be lost, whatever keeps the members from electing a leader.
pub(super) fn quorum_runs(copies: &Copies<'_>) -> bool {
    let runs = |host: &str| copies.read.iter().any(|(name, copy)| *name == host && copy.running);
    let newest = copies.newest().map(|(_, chosen)| chosen);
    newest.is_some_and(|chosen| copies.quorum_without(chosen, |host| !runs(host)).is_some())
}

/// Why starting what is stopped would not bring the quorum back.
fn why_not_started(
    copies: &Copies<'_>,
    cluster: &ClusterConfig,
    stopped: &[&str],
    held: &[&str],
    (last, highest): (Option<Id>, u64),
) -> Option<String> {
    let clusters = copies.clusters();
    if clusters.len() > 1 {
        return Some(format!("there are copies of several clusters: {}", several(&clusters)));
    }
    let newest = copies.newest().map(|(_, chosen)| chosen);
    let quorum = newest.and_then(|chosen| copies.quorum_without(chosen, |host| held.contains(host)));
    if let Some(urls) = newest.and_then(|chosen| copies.unreachable_peer_urls(chosen)) {
        return Some(peer_urls_gone(&urls).0);
    }
    if let Some(hosts) = newest.and_then(|chosen| copies.voters_lacking_commits(chosen)) {
        return Some(could_elect(&hosts).0);
    }
    if let Some((saw, hint)) = quorum.as_ref().and_then(|_| copies.missing_revisions(highest, last)) {
        return Some(format!("{saw}: {hint}"));
    }
    if let Some(hosts) = quorum {
        return stopped.is_empty().then(|| {
            format!(
                "nothing is stopped: {} run; they may still be electing a leader, or stopping: look again (etcdops health); if nothing changes, it shows why: for example expired certificates, a firewall between their peer ports, or stuck disks",
                list(&hosts)
            )
        });
    }
    let unnamed = || copies.without_unit(newest?, cluster, |host| held.contains(host));
    if let Some((saw, hint)) = copies.fence_stays().or_else(unnamed) {
        return Some(format!("{saw}: {hint}"));
    }
    let why = match newest {
        _ if copies.read.is_empty() => "no host can be read".to_owned(),
        _ if copies.read.iter().all(|(_, copy)| !copy.there) => {
            let start = copies.start_blank().map(|start| format!("; etcd began again without its data; {start}"));
            format!("no host that can be read has any data (are the disks mounted?){}", start.unwrap_or_default())
        }
        None => "no copy is intact and votes".to_owned(),
        Some(chosen) => {
            let whole = |(_, copy): &&(&str, &CopySeen)| copy.eligible() && copy.cluster == chosen.cluster;
            let bare: Vec<&str> = copies.hosts_without_data(chosen, cluster).iter().map(|(host, _)| *host).collect();
            let unmounted = match bare.as_slice() {
                [] => String::new(),
                hosts => format!(" (none was found on {}: are the disks mounted?)", list(hosts)),
            };
            format!(
                "too few: {} of {} voters have intact data{unmounted}, {} are needed",
                copies.read.iter().filter(whole).count(),
                chosen.voters.len(),
                model::needed(chosen.voters.len())
            )
        }
    };
    let mute: Vec<&str> = copies.blind.iter().map(|(host, _)| *host).collect();
    if mute.is_empty() {
        return Some(why);
    }
    Some(format!(
        "{why}; {} cannot be reached: get that back first if you can, for then nothing may be lost",
        list(&mute)
    ))
}

/// Hosts that do not answer at all: a restore has to do without them.
pub(super) fn silent(copies: &Copies<'_>) -> Vec<String> {
    let silent = copies.blind.iter().filter(|(_, error)| !error.is_removable_obstacle());
    silent.map(|(host, _)| (*host).to_owned()).collect()
}

/// Why no backup can be restored as things are. `serves`: whether etcd answers on this host. `restored`: whether the backup is restored there.
pub(super) fn hindrance(
    copies: &Copies<'_>,
    serves: impl Fn(&str) -> bool,
    restored: impl Fn(&str) -> bool,
) -> Option<String> {
    let alive = copies.blind.iter().find(|(host, error)| match error.fault {
        // The host can be stopped and fenced like the others, wherever its data is.
        Fault::Missing => restored(host),
        Fault::Masked => restored(host) || serves(host),
        _ => error.is_removable_obstacle() || serves(host),
    });
    match alive {
        Some((host, error)) => Some(format!(
            "{host} answers and cannot be worked on, so that it could be neither restored nor stopped: {}",
            error.message
        )),
        None if copies.read.is_empty() => Some("no host can be reached".to_owned()),
        None => None,
    }
}

/// `dead`: hosts that it has to do without. `v2_lost`: there is data of the v2 API, which snapshots do not contain.
pub(super) fn from_backup(
    backup: &BackupFound,
    (dead, hindrance): (&[String], Option<String>),
    loose: &UnmanagedVoters,
    v2_lost: bool,
    highest: u64,
) -> Choice {
    // The present data began at nothing after this backup was taken.
    let replaces_all = backup.earlier && backup.revision > highest;
    let revisions = if replaces_all { highest } else { highest.saturating_sub(backup.revision) };
    let age = &backup.age;
    let mut loses = match (highest, revisions) {
        _ if replaces_all => format!("all that was written since the cluster began again without its data, {age}"),
        (0, _) => format!("what was written since, {age}"),
        (_, 0) => format!("{age}; no later revision is known"),
        _ => format!("at least {}, {age}", counted(revisions, "revision", "revisions")),
    };
    if !loose.bare.is_empty() {
        let hosts: Vec<&str> = loose.bare.iter().map(String::as_str).collect();
        loses.push_str(&format!("; {}", no_data_found(&hosts)));
    }
    let mut accept = Vec::new();
    if v2_lost && !backup.v2 {
        loses.push_str("; all data of the v2 API");
        accept.push("v2_data".to_owned());
    }
    for beware in [&backup.fell, &backup.lacks].into_iter().flatten() {
        loses.push_str("; beware: ");
        loses.push_str(beware);
    }
    let mut what = format!("backup {} of {}", backup.name, backup.taken.strftime("%Y-%m-%d %H:%M UTC"));
    if backup.v2 {
        what.push_str(", with data of the v2 API");
    }
    if !dead.is_empty() {
        let names: Vec<&str> = dead.iter().map(String::as_str).collect();
        what.push_str(&format!(", without {}, which cannot be reached", list(&names)));
    }
    let mut command = format!("etcdops recover --from-backup {}", quote(&backup.name));
    command.push_str(&dead_flags(dead));
    command.extend(accept.iter().map(|guard| format!(" --accept {guard}")));
    let strangers = loose.refusal().map(|(saw, hint)| format!("{saw}: {hint}"));
    let never = strangers.is_some() && !loose.elsewhere;
    let doubts = [("backup", backup.doubt.clone()), ("strangers", strangers)];
    let doubts: Vec<(&str, String)> = doubts.into_iter().filter_map(|(guard, why)| Some((guard, why?))).collect();
    let taken_on: String = doubts.iter().map(|(guard, _)| format!(" --accept {guard}")).collect();
    let whys: Vec<&str> = doubts.iter().map(|(_, why)| why.as_str()).collect();
    let doubt = (!whys.is_empty()).then(|| whys.join("; "));
    Choice {
        loses,
        loss: Loss {
            // The writes since the backup are not recorded anywhere.
            unknown: true,
            revisions,
            ..Loss::default()
        },
        anyway: (doubt.is_some() && hindrance.is_none() && !never).then(|| format!("{command}{taken_on}")),
        refused: hindrance.or(doubt),
        from: Some(backup.name.clone()),
        dead: dead.to_vec(),
        accept,
        v2: backup.v2,
        ..Choice::new(Way::FromBackup, what, command)
    }
}

pub(super) fn from_survivor(copies: &Copies<'_>, cluster: &ClusterConfig, highest: u64) -> Option<Choice> {
    let (host, chosen) = copies.newest()?;
    let absent = copies.absent(chosen, cluster);
    let dead: Vec<String> = absent.iter().filter_map(|voter| voter.host.clone()).collect();
    let stranger = absent.iter().find(|voter| voter.host.is_none());
    let hindered =
        copies.blind.iter().find(|(host, error)| error.is_removable_obstacle() && dead.iter().any(|dead| dead == host));
    let clusters = copies.clusters();
    let refused = if clusters.len() > 1 {
        Some(format!(
            "there are copies of several clusters: {}; name a host of the one that you want back",
            several(&clusters)
        ))
    } else if copies.unreachable_peer_urls(chosen).is_some() {
        Some("not needed: all data can be kept".to_owned())
    } else if let Some(hosts) = copies.quorum(chosen) {
        Some(format!("not needed: {} make a quorum", list(&hosts)))
    } else if let Some((saw, hint)) = copies.without_unit(chosen, cluster, |_| false) {
        Some(format!("{saw}: {hint}"))
    } else if let Some((host, error)) = hindered {
        Some(format!("{host} answers, and its copy, which may be newer, cannot be read: {}", error.message))
    } else {
        stranger.map(|voter| {
            format!(
                "the inventory has no host for member {}, whose copy may be newer: add it under `hosts:`",
                voter.name
            )
        })
    };
    let flags = dead_flags(&dead);
    let (loss, words) = survivor_loses(copies, (host, chosen), &absent, cluster, highest);
    Some(Choice {
        loss,
        loses: words,
        refused,
        from: Some(host.to_owned()),
        dead,
        ..Choice::new(
            Way::FromSurvivor,
            format!("survivor {host} ({})", chosen.position()),
            format!("etcdops recover --from-survivor {}{flags}", quote(host)),
        )
    })
}

fn survivor_loses(
    copies: &Copies<'_>,
    (host, chosen): (&str, &CopySeen),
    absent: &[Absent],
    cluster: &ClusterConfig,
    highest: u64,
) -> (Loss, String) {
    let bare: Vec<&str> = copies.hosts_without_data(chosen, cluster).iter().map(|(host, _)| *host).collect();
    // Damaged copies, from which etcd cannot start, may have more entries.
    let beside = copies.beside(host, chosen);
    let damaged = beside.iter().filter(|(_, copy)| !copy.eligible());
    let further = damaged.max_by_key(|(_, copy)| copy.committed());
    let further = further.filter(|(_, copy)| copy.committed() > chosen.committed());
    let loss = Loss {
        entries: chosen.uncommitted(),
        unknown: !absent.is_empty() || !bare.is_empty() || further.is_some() || chosen.unread.is_some(),
        ..if chosen.revision > 0 || chosen.sound_database {
            Loss::down_to(chosen.reaches(), highest)
        } else {
            Loss::default()
        }
    };
    let mut more = Vec::new();
    if let Some((other, copy)) = further {
        let entries = copy.committed() - chosen.committed();
        more.push(format!("{} that the damaged copy on {other} has", counted(entries, "entry", "entries")));
    }
    more.extend(without_a_copy(absent, &bare));
    (loss, in_words(loss, more))
}

/// Proposes to switch hosts on, which is better than any way that declares them dead: which hosts, and how many are enough. `members`: the last
/// known ones.
pub(super) fn switch_on(copies: &Copies<'_>, cluster: &ClusterConfig, members: &[Member]) -> Option<String> {
    let silent = silent(copies);
    let is_silent = |host: &&str| silent.iter().any(|silent| silent == host);
    let Some((_, chosen)) = copies.newest() else {
        let homes = members.iter().filter_map(|member| cluster.host_of_member(member));
        let hosts: Vec<&str> = homes.map(|host| host.name.as_str()).filter(is_silent).collect();
        return (!hosts.is_empty() && !copies.read.is_empty()).then(|| {
            let names = list(&hosts);
            format!("switch {names} on: no other host has a whole copy of the data; then: etcdops recover")
        });
    };
    if copies.quorum(chosen).is_some() {
        // An abandoned recovery has fenced it, and the fences are lifted once every copy can be read.
        let is_enough = copies.fence_stays().is_some() && silent.len() == copies.blind.len();
        let silent: Vec<&str> = silent.iter().map(String::as_str).collect();
        let advice =
            format!("switch {} on: then all copies can be compared; then: etcdops recover --start", list(&silent));
        return is_enough.then_some(advice);
    }
    let absent = copies.absent(chosen, cluster);
    let hosts: Vec<&str> = absent.iter().filter_map(|voter| voter.host.as_deref()).filter(is_silent).collect();
    let here = copies.voters_of(chosen).len();
    let more = model::needed(chosen.voters.len()).saturating_sub(here);
    if more == 0 || hosts.len() < more {
        return None;
    }
    let names = list(&hosts);
    let advice = match (hosts.len(), more) {
        (1, _) => format!("switch {names} on: that is enough"),
        (all, _) if all == more => format!("switch {names} on: all of them are needed"),
        (_, 1) => format!("switch {} on: one is enough", names.replace(" and ", " or ")),
        _ => format!("switch {more} of {names} on: they are enough"),
    };
    let bare: Vec<&str> = copies.hosts_without_data(chosen, cluster).iter().map(|(host, _)| *host).collect();
    let loses = match bare.as_slice() {
        [] => "nothing is lost".to_owned(),
        bare => format!("only what no other host than {} had is lost", list(bare)),
    };
    Some(format!("{advice}, and {loses}; then: etcdops recover --start"))
}
