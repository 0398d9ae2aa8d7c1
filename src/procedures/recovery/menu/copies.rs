//! Ways to recover from data with which etcd cannot start at present: a sound database with a damaged log, members that cannot find each
//! other, or a directory that was moved aside.

use super::{Choice, Way};
use crate::base::quote::quote;
use crate::op::copy::CopySeen;
use crate::procedures::recovery::assess::text::{dead_flags, list, peer_urls_gone};
use crate::procedures::recovery::assess::{Assessment, OldData, RestoreReason};
use crate::procedures::recovery::checks::old_copies::put_back_command;

/// One copy, restored on all hosts: its database, and its log if that is intact.
pub(super) fn from_copy(assessment: &Assessment<'_>) -> Option<Choice> {
    let (host, copy) = assessment.copy_to_restore()?;
    let why = match assessment.reason_to_restore(copy)? {
        RestoreReason::PeerUrlsGone(urls) => format!("A restore is needed because {}.", peer_urls_gone(&urls).saw),
        RestoreReason::DatabaseAhead => format!("etcd cannot start on {host}, but its database is intact."),
    };
    Some(restored(assessment, host, copy).with_detail(Some(why)))
}

/// Replaces the rebuild from a survivor with a restore from the same data, which needs no change of settings.
pub(super) fn restore_instead_of_forcing(assessment: &Assessment<'_>, choices: &mut Vec<Choice>) {
    let Some(at) = choices.iter().position(|choice| choice.way == Way::FromSurvivor) else { return };
    let forced = choices.remove(at);
    if choices.iter().all(|choice| choice.way != Way::FromCopy) {
        let instead = assessment.copy_to_restore().map(|(host, copy)| restored(assessment, host, copy));
        choices.extend(instead.map(|instead| Choice { refused: forced.refused, ..instead }));
    }
}

/// Makes sure that each history can be chosen, if there are several.
pub(super) fn add_other_histories(assessment: &Assessment<'_>, choices: &mut Vec<Choice>) {
    let Some((newest, kept)) = assessment.copy_to_restore() else { return };
    let rivals = assessment.rivals(kept);
    let hosts = rivals.iter().filter_map(|rival| rival.hosts.first()).map(String::as_str);
    for host in hosts.chain((!rivals.is_empty()).then_some(newest)) {
        let is_offered = choices.iter().any(|choice| choice.refused.is_none() && choice.from.as_deref() == Some(host));
        let copy = assessment.copies().on(host).filter(|copy| copy.sound_database && !is_offered);
        choices.extend(copy.map(|copy| restored(assessment, host, copy)));
    }
}

/// All members, restored from the database on this host.
pub(super) fn restored(assessment: &Assessment<'_>, host: &str, copy: &CopySeen) -> Choice {
    let dead: Vec<String> = assessment.absent_voters(copy).into_iter().filter_map(|voter| voter.host).collect();
    let command = format!("etcdops recover --from-copy {}{}", quote(host), dead_flags(&dead));
    Choice {
        loss: assessment.restore_loss(copy),
        from: Some(host.to_owned()),
        dead,
        ..Choice::new(Way::FromCopy, format!("Restore from the database on {host}"), command)
    }
}

/// The readable parts of damaged data, if no copy is intact. This way is never recommended.
pub(super) fn salvage(assessment: &Assessment<'_>) -> Option<Choice> {
    let hosts = assessment.copies().hosts(|_, copy| copy.there && !copy.running);
    if hosts.is_empty() || assessment.host_with_intact_data().is_some() {
        return None;
    }
    Some(Choice {
        loss: assessment.salvage_loss(),
        from: Some(hosts.join(",")),
        what: format!("Salvage the corrupt data on {}", list(&hosts)),
        ..Choice::new(Way::Salvage, "Salvage the corrupt data".to_owned(), "etcdops recover --salvage".to_owned())
    })
}

/// Data directories that were moved aside, each put back on its own host.
pub(super) fn put_back(assessment: &Assessment<'_>) -> Vec<Choice> {
    assessment.old_data(None, |_| true).into_iter().map(put_back_of).collect()
}

fn put_back_of(found: OldData<'_>) -> Choice {
    let named = found.rival.map(|_| found.cluster);
    let hosts = found.hosts();
    let what = match named.and(found.directories.first()) {
        Some((_, old)) => format!("the old data of {}", old.origin()),
        None => "the old data".to_owned(),
    };
    let places = found.directories.iter().map(|(host, old)| {
        let log = if old.with_log { " (matches the WAL)" } else { "" };
        format!("{} on {host}{log}", old.path)
    });
    let what = format!("Found {what}: {}.", places.collect::<Vec<_>>().join(", "));
    let label = named.map_or_else(|| "Put the old data back".to_owned(), |id| format!("Put cluster {id} back"));
    Choice {
        loss: found.loss,
        from: Some(hosts.join(",")),
        of_cluster: named,
        ..Choice::new(Way::PutBack, label, put_back_command(named, &hosts)).with_detail(Some(what))
    }
}
