//! Decides whether a data directory is intact, which means that etcd can start from it.
//!
//! `etcd_files::judge` verifies the database and the WAL, each by itself. This module adds those results to a
//! [`DataDirState`], and checks that the files are complete and match each other. Each reason why etcd could not start
//! becomes an entry of `damage`. The transport fetches the files, and calls these methods in order:
//!
//! 1. [`DataDirState::select_segments`] chooses the WAL segments to read.
//! 2. [`DataDirState::judge_files`] adds what was read.
//! 3. [`DataDirState::add_start_evidence`] adds what etcd itself said about the data.
//! 4. If [`DataDirState::needs_whole_wal`], then [`DataDirState::add_wal_span`] adds what a restore could replay.

use super::exit_message::{describe_exit, find_data_rejection};
use super::membership::fill_membership;
use super::{DataDirState, MemberDir, MemberRole, WalEnd};
use crate::cluster::member::{Id, Member};
use crate::cluster::version::Version;
use crate::etcd_files::judge::DataDirReport;
use crate::etcd_files::summary::{Summary, alarm_name};
use crate::etcd_files::voters::{AppliedMembers, collect_added_members};
use crate::etcd_files::wal::{self, FIRST_TERM, ReplayedLog, SegmentName, Snap};

/// The WAL segments that etcd would read at its start.
pub struct SegmentSelection {
    pub names: Vec<SegmentName>,
    is_complete: bool,
    /// No `*.snap` file covers the entries before the WAL, but the WAL may have a record of the snapshot.
    searches_wal: bool,
}

/// The result of reading a database and WAL segments.
pub struct CheckedFiles {
    pub judged: DataDirReport,
    /// Says which part of the WAL was not read, if any.
    pub skipped_note: Option<String>,
}

impl DataDirState {
    /// etcd can start from it.
    pub fn is_intact(&self) -> bool {
        self.has_data && self.damage.is_empty() && self.member.is_some()
    }

    /// The reason why the data is not intact; empty if it is.
    pub fn describe_damage(&self) -> String {
        if self.has_data {
            self.damage.join("; ")
        } else {
            format!("no data in {}", self.data_dir.as_deref().unwrap_or("its data directory"))
        }
    }

    /// Records missing segments as damage. The last segment is then still read, because it identifies the member.
    pub fn select_segments(&mut self, dir: &MemberDir) -> SegmentSelection {
        let has_usable_snap_file =
            dir.snap.is_some() && wal::retain_needed_segments(&mut dir.list_segments(), dir.snapshot_index()).is_ok();
        let searches_wal = !has_usable_snap_file && !self.version.is_some_and(Version::needs_snap_files);

        let mut names = dir.list_segments();
        let selected = if searches_wal {
            wal::retain_segments_without_snap(&mut names)
        } else {
            wal::retain_needed_segments(&mut names, dir.snapshot_index())
        };

        let is_complete = selected.is_ok();
        if let Err(reason) = selected {
            self.damage.push(reason);
            names.sort_unstable();
            names.drain(..names.len().saturating_sub(1));
        }
        SegmentSelection { names, is_complete, searches_wal }
    }

    /// Also sets the Raft snapshot of `dir`, if only the WAL has it.
    pub fn judge_files(&mut self, dir: &mut MemberDir, mut selection: SegmentSelection, checked: CheckedFiles) {
        let CheckedFiles { mut judged, skipped_note } = checked;
        let is_wal_read = selection.is_complete && skipped_note.is_none() && judged.log_damage.is_none();
        self.notes.extend(skipped_note);

        if selection.searches_wal {
            let written_by = judged.database.as_ref().and_then(|summary| summary.cluster_version.parse().ok());
            if self.version.or(written_by).is_some_and(|version| !version.needs_snap_files()) {
                dir.snap = Snap::take_from_log(&mut judged.log);
                self.restored = judged.log.is_restored;
            }
            if is_wal_read && let Err(reason) = wal::retain_needed_segments(&mut selection.names, dir.snapshot_index())
            {
                self.damage.push(reason);
            }
        }

        fill_from_files(self, dir, &judged);
    }

    /// Adds what explains a failed start: a WAL in the wrong directory, or the error with which etcd exited.
    pub fn add_start_evidence(&mut self, dir: &MemberDir) {
        if let Some(other) = dir.listing.other_wal.as_ref().filter(|_| !self.damage.is_empty()) {
            self.notes.push(format!(
                "the unit has its log in {}, and there is another one in {other}, as a restore without --wal-dir leaves it",
                dir.paths.wal
            ));
        }

        if !self.running {
            match find_data_rejection(&dir.listing) {
                Some(reason) => self.damage.push(reason),
                None => self.notes.extend(describe_exit(&dir.listing)),
            }
        }
    }

    /// Whether the entries before the Raft snapshot may have writes that the database lacks.
    pub fn needs_whole_wal(&self, dir: &MemberDir) -> bool {
        let is_behind = self.consistent_index < self.last_index || !self.database_intact;
        // etcd replaces a missing database with an empty one before it fails.
        let is_replaced = self.consistent_index == 0 && self.revision == 0 && dir.snapshot_index() != 0;
        self.member.is_some() && is_behind && (!self.is_intact() || is_replaced)
    }

    /// Adds what the whole WAL has, including the entries before the Raft snapshot.
    pub fn add_wal_span(&mut self, log: ReplayedLog) {
        let reaches_last_entry = self.running || log.last.is_some_and(|last| last.index == self.last_index);
        let Some(span) = log.span.filter(|_| reaches_last_entry) else { return };

        if self.database_intact {
            self.unapplied = span.writes_after(self.consistent_index);
        }
        if self.members.is_empty() {
            let added = collect_added_members(&log.changes);
            // Only the first members are added with their names.
            let named = |id: &Id| Member::from_json(added.get(&id.0)?.as_bytes()).ok().filter(Member::has_started);
            self.members = self.voters.iter().map(named).collect::<Option<_>>().unwrap_or_default();
        }

        self.wal_span = Some(span);
        if self.restore_replays_wal() {
            self.notes.push("the WAL has every entry that the database lacks".to_owned());
        }
    }
}

fn fill_from_files(data_dir: &mut DataDirState, dir: &MemberDir, judged: &DataDirReport) {
    let log = &judged.log;
    if let Some(reason) = &judged.log_damage {
        data_dir.damage.push(format!("log: {reason}"));
    }
    if let Some((member, cluster)) = log.identity {
        data_dir.member = Some(Id(member));
        data_dir.cluster = Some(Id(cluster));
    } else if data_dir.damage.is_empty() {
        data_dir.damage.push("the log does not say whose it is".to_owned());
    }

    // A leader is first elected in a later term, so only a restore writes such a snapshot.
    data_dir.restored |= dir.listing.snaps.keys().any(|name| name.term == FIRST_TERM);
    data_dir.term = log.state.term;
    data_dir.term_starts.clone_from(&log.term_starts);
    data_dir.wal_sample.clone_from(&log.sample);
    data_dir.commit = log.state.commit;
    data_dir.wal_end = WalEnd {
        segment: format!("{}/{}", dir.paths.wal, log.end.0),
        offset: log.end.1,
        crc: log.crc,
        torn: log.torn.is_some(),
        vote: log.state.vote,
        request: log.last_request,
    };

    let base = dir.snap.as_ref().map(|snap| snap.at);
    let last = log.last.max(base.filter(|at| log.last.is_none_or(|last| last.index < at.index)));
    data_dir.last_term = last.unwrap_or_default().term;
    data_dir.last_index = last.unwrap_or_default().index;
    data_dir.v2_data = !dir.list_v2_names(log).names.is_empty();
    data_dir.unapplied = log.unapplied.committed + log.unapplied.uncertain;
    if let Some((segment, offset)) = &log.torn {
        data_dir.notes.push(format!("the log ends torn in {segment}, byte {offset}: normal after a crash"));
    }

    data_dir.db_size = dir.listing.database.unwrap_or_default();
    if let Some(summary) = &judged.database {
        fill_from_database(data_dir, dir, log, summary);
        return;
    }
    data_dir.damage.push(match &judged.database_damage {
        Some(reason) => format!("database: {reason}"),
        None => "the database is missing".to_owned(),
    });
    fill_membership(data_dir, dir, log, AppliedMembers::default(), &[]);
}

fn fill_from_database(data_dir: &mut DataDirState, dir: &MemberDir, log: &ReplayedLog, summary: &Summary) {
    data_dir.db_size = summary.size;
    data_dir.consistent_index = summary.applied_index;
    data_dir.revision = summary.revision;
    data_dir.alarms.clone_from(&summary.alarms);
    data_dir.unapplied_alarms = log.alarms.iter().filter_map(|(_, kind)| alarm_name(*kind)).collect();
    data_dir.auth_enabled = summary.auth;
    data_dir.cluster_version = summary.cluster_version.parse().ok();
    data_dir.kubernetes = summary.kubernetes;
    data_dir.leased.clone_from(&summary.leased);
    data_dir.leased.add_unapplied(&log.leased);
    data_dir.leased.add_unapplied_alarms(&log.alarms);
    data_dir.samples = summary.sample.iter().cloned().collect();
    data_dir.database_intact = summary.fully_verified;
    if !summary.fully_verified {
        let reason =
            "only part of the database was read, because the reader could not run on the host or ran out of time";
        data_dir.unread_reason = Some(reason.to_owned());
    }

    let mut members: Vec<Member> = Vec::new();
    for text in &summary.members {
        match Member::from_json(text.as_bytes()) {
            Ok(member) => members.push(member),
            Err(error) => data_dir.damage.push(format!("database: a member cannot be read: {error}")),
        }
    }

    // From 3.5.26 on etcd lists existing members as removed, too, if their WAL begins with entries of 3.4.
    let present = |id: &u64| members.iter().any(|member| member.id.0 == *id);
    let (wrong, removed): (Vec<u64>, Vec<u64>) = summary.removed.iter().partition(|id| present(id));
    data_dir.removed = removed.iter().copied().map(Id).collect();
    data_dir.wrongly_removed = wrong.into_iter().map(Id).collect();

    let applied = AppliedMembers { index: summary.applied_index, members: &members, removed: &removed };
    fill_membership(data_dir, dir, log, applied, &members);
    if data_dir.member.is_some_and(|id| removed.contains(&id.0)) {
        data_dir.role = MemberRole::Removed;
    }
    data_dir.damage.extend(find_wal_database_mismatch(data_dir, dir, summary.applied_index));
}

fn find_wal_database_mismatch(data_dir: &DataDirState, dir: &MemberDir, applied: u64) -> Option<String> {
    let covered = dir.snapshot_index();
    if covered > applied && applied > 0 && !dir.listing.received.contains_key(&covered) {
        return Some(format!("the database ends at entry {applied}, before the raft snapshot at {covered}"));
    }
    // An entry is written to the WAL before the database has it. Here the WAL has lost entries, and with them what this member
    // promised to the others.
    (data_dir.damage.is_empty() && data_dir.last_index < applied).then(|| {
        format!(
            "the log ends at entry {}, and the database has entries up to {applied}: the log was cut off, and the other members would not \
             accept this one",
            data_dir.last_index
        )
    })
}

#[cfg(test)]
mod tests;
