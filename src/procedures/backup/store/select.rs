//! Chooses among the backups of a directory or archive by their content, or lists them if that does not decide.

use super::search::Candidate;
use super::unpack::Unpacked;
use crate::etcd_files::origin::Skipped;
use crate::etcd_files::{Form, Inspected};

/// Each candidate is unpacked and read in full, so more are only listed.
const MAX_COMPARED: usize = 4;
/// The number of names in the message that asks for a choice.
const SHOWN: usize = 3;

/// A candidate that was read.
pub(super) struct Compared<'c> {
    pub(super) candidate: &'c Candidate,
    pub(super) content: Result<Unpacked, String>,
    /// Why it cannot be restored, if it cannot.
    pub(super) found: Result<Inspected, String>,
}

/// Whether the content can decide. Which member's data directory to use is a decision of a recovery.
pub(super) fn are_comparable(candidates: &[Candidate]) -> bool {
    candidates.len() <= MAX_COMPARED && candidates.iter().filter(|candidate| candidate.file.is_none()).count() <= 1
}

/// The message that asks for a choice.
pub(super) fn describe_candidates(candidates: &[Candidate]) -> String {
    let mut names: Vec<&str> = candidates.iter().take(SHOWN).map(Candidate::name).collect();
    if candidates.len() > SHOWN {
        names.push("…");
    }
    let count = if candidates.len() == 1 { "a backup".to_owned() } else { format!("{} backups", candidates.len()) };
    format!("it contains {count} ({})", names.join(", "))
}

/// The candidate with the most data, and in its origin the others. `None`: the operator must choose.
///
/// If all are damaged, or with `wants_damaged`, it is the first damaged one.
pub(super) fn select(mut all: Vec<Compared<'_>>, wants_damaged: bool) -> Option<Result<Unpacked, String>> {
    let damaged = all.iter().position(|compared| compared.found.is_err());
    let position = match damaged {
        Some(position) if wants_damaged || all.iter().all(|compared| compared.found.is_err()) => position,
        _ => find_furthest(&all)?,
    };

    let chosen = all.remove(position);
    let has_v2_data = chosen.found.is_ok_and(|found| found.v2_data);
    Some(chosen.content.map(|mut content| {
        content.skipped.extend(all.iter().map(|other| other.skip(has_v2_data)));
        content
    }))
}

fn find_furthest(all: &[Compared<'_>]) -> Option<usize> {
    // Of equal ones the first wins, which is the data directory or the file with the latest date.
    let rank = |compared: &Compared<'_>| (compared.reach(), !compared.is_needless_v2_backup());
    let (position, furthest) = all.iter().enumerate().rev().max_by_key(|(_, compared)| rank(compared))?;

    let is_data_dir = furthest.candidate.file.is_none();
    (is_data_dir || all.iter().all(|other| furthest.may_replace(other))).then_some(position)
}

impl Compared<'_> {
    /// The revision that a restore can reach at most.
    fn reach(&self) -> Option<u64> {
        let Inspected { content, unapplied, .. } = self.found.as_ref().ok()?;
        // The WAL of `etcdctl backup` is not applied to v3 data.
        let in_wal = if content.log_end.is_some() { unapplied.committed + unapplied.uncertain } else { 0 };
        Some(content.store_revision() + in_wal)
    }

    /// `etcdctl backup` removes the members, by which a restore recognizes the cluster.
    fn is_needless_v2_backup(&self) -> bool {
        self.found.as_ref().is_ok_and(|found| found.form == Form::V2Backup && !found.v2_data)
    }

    /// A higher revision proves nothing in another cluster, or before a rollback.
    fn may_replace(&self, other: &Self) -> bool {
        let (Ok(own), Ok(found)) = (&self.found, &other.found) else { return true };
        let members = &found.content.members;
        let is_same_cluster = members.is_empty()
            || own.content.members.iter().any(|own| members.iter().any(|member| member.id == own.id));

        let date = |compared: &Self| Some(compared.content.as_ref().ok()?.metadata.date.as_ref()?.at);
        let is_dated_earlier = date(self).zip(date(other)).is_some_and(|(own, other)| own < other);
        is_same_cluster && !is_dated_earlier
    }

    fn skip(&self, is_v2_data_kept: bool) -> Skipped {
        let (reason, may_have_more) = match &self.found {
            Err(reason) => (format!("unusable: {reason}"), true),
            Ok(found) if found.v2_data && !is_v2_data_kept => ("with v2 data".to_owned(), true),
            Ok(found) if found.content.revision == 0 => ("no v3 keys".to_owned(), false),
            Ok(found) => (format!("revision {}", found.content.store_revision()), false),
        };
        Skipped { file: self.candidate.name().to_owned(), reason, may_have_more }
    }
}
