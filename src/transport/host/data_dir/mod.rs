//! Inspects a data directory: lists its files, then reads the newest raft snapshot, the database and the WAL. The
//! database and WAL are parsed on the host if the reader binary can run there.

mod address;
mod download;
mod listing;
mod on_host;
mod put_aside;
mod through_ssh;
mod upgrade_backups;
mod v2;
mod verdict;

#[cfg(test)]
mod tests;

use super::HostCall;
use crate::cluster::version::Version;
use crate::etcd_files::judge::Judged;
use crate::etcd_files::summary;
use crate::etcd_files::voters::Voters;
use crate::etcd_files::wal::{self, Position, ReplayedLog, SegmentName, Snap, V2OnDisk, V2Paths};
use crate::host::service::ServiceState;
use crate::op::CallError;
use crate::op::data_dir::DataDirState;
use crate::op::host::script::{EntryPoint, Script};

pub(super) use listing::Listing;
pub(super) use on_host::Judgements;

/// Larger raft snapshots are not read.
const MAX_SNAP_BYTES: u64 = 32 << 20;

/// A `member` directory and its files.
struct MemberDir<'a> {
    member: &'a str,
    log: &'a str,
    /// etcd may be writing to it.
    live: bool,
    listing: Listing,
    /// The newest raft snapshot that can be read.
    snap: Option<Snap>,
}

impl MemberDir<'_> {
    /// The index of the last entry in the raft snapshot. The WAL may no longer contain that entry.
    fn snapshot_index(&self) -> u64 {
        self.snap.as_ref().map_or(0, |snap| snap.at.index)
    }

    fn list_segments(&self) -> Vec<SegmentName> {
        self.listing.segments.keys().copied().collect()
    }

    /// Whether a `*.snap` file covers the entries before the WAL.
    fn has_usable_snap_file(&self) -> bool {
        self.snap.is_some() && wal::needed(&mut self.list_segments(), self.snapshot_index()).is_ok()
    }

    fn list_v2_names(&self, log: &ReplayedLog) -> V2OnDisk {
        V2OnDisk::new(self.snap.as_ref().map(|snap| &snap.v2), &log.v2_changes)
    }
}

impl HostCall<'_> {
    /// Reads the data directory. Damage is reported in the result. Fails if the directory cannot be determined or the
    /// host does not respond.
    pub(super) async fn read_data_dir(
        &self,
        service: ServiceState,
        finds_old_data: bool,
    ) -> Result<DataDirState, CallError> {
        if let Some((fault, reason)) = service.unknown_data_reason() {
            return Err(self.error(fault, reason));
        }

        let mut data_dir = initial_state(&service);
        let Some(data) = service.storage.data_dir.clone() else {
            return Ok(data_dir);
        };

        let log = service.storage.wal_dir.clone().unwrap_or_else(|| format!("{data}/member/wal"));
        let member = format!("{data}/member");
        let etcd = service.software.installed.keys().find(|path| path.ends_with("/etcd"));
        let listing = self.list_files_with_binary(&member, &log, etcd.map(String::as_str)).await?;
        data_dir.has_etcd_binary = listing.has_executable;
        data_dir.scratch_space = listing.scratch_space;
        data_dir.wal_size = listing.segments.values().sum();
        if listing.is_nothing() || self.is_left_by_failed_start(&member, &listing).await? {
            data_dir.has_data = false;
        }

        let mut has_no_snapshot = false;
        if data_dir.has_data {
            let dir = self.read_member_dir(&mut data_dir, &member, &log, listing).await?;
            if let Some(other) = dir.listing.other_log.as_ref().filter(|_| !data_dir.damage.is_empty()) {
                data_dir.notes.push(format!(
                    "the unit has its log in {log}, and there is another one in {other}, as a restore without --wal-dir leaves it"
                ));
            }
            if !data_dir.running {
                match verdict::refused_by_etcd(&dir.listing) {
                    Some(reason) => data_dir.damage.push(reason),
                    None => data_dir.notes.extend(verdict::describe_exit(&dir.listing)),
                }
            }

            has_no_snapshot = dir.snapshot_index() == 0;
            let is_behind = data_dir.consistent_index < data_dir.last_index || !data_dir.database_intact;
            // etcd replaces a missing database with an empty one before it fails.
            let is_replaced = data_dir.consistent_index == 0 && data_dir.revision == 0 && !has_no_snapshot;
            if data_dir.member.is_some() && is_behind && (!data_dir.is_intact() || is_replaced) {
                self.read_whole_wal(&mut data_dir, dir).await;
            }
            data_dir.stale_peer_url = self.lost_address(&data_dir, &service).await?;
        }

        // If `data-dir` points to the wrong directory, etcd creates new data there and the old data still exists. A
        // restore that was abandoned before it started etcd also leaves old data.
        let is_new = has_no_snapshot || !data_dir.has_served();
        let may_have_old_data = if data_dir.is_intact() { is_new } else { !data_dir.running };
        if finds_old_data && may_have_old_data {
            self.put_aside(&mut data_dir, &data, &service).await?;
        }
        Ok(data_dir)
    }

    /// etcd creates its database before it finds out that it can neither join nor bootstrap a cluster. Such a file has
    /// never had a write.
    async fn is_left_by_failed_start(&self, member: &str, listing: &Listing) -> Result<bool, CallError> {
        let Some(size) = listing.database.filter(|_| !listing.has_raft_files()) else { return Ok(false) };
        if size == 0 {
            return Ok(true);
        }

        let is_unused = self.pages(&format!("{member}/snap/db"), size, summary::is_unused).await?;
        // An unreadable database is reported as damage later.
        Ok(is_unused.unwrap_or(false))
    }

    /// Reads one `member` directory, and adds the results to `data_dir`.
    async fn read_member_dir<'a>(
        &self,
        data_dir: &mut DataDirState,
        member: &'a str,
        log: &'a str,
        listing: Listing,
    ) -> Result<MemberDir<'a>, CallError> {
        let (snap, notes) = self.newest_snap(&format!("{member}/snap"), &listing, MAX_SNAP_BYTES).await?;
        data_dir.notes.extend(notes);
        let mut dir = MemberDir { member, log, live: data_dir.running, listing, snap };
        let searches_wal = !dir.has_usable_snap_file() && !data_dir.version.is_some_and(Version::needs_snap_files);

        let mut names = dir.list_segments();
        let selected = if searches_wal {
            wal::needed_without_snap(&mut names)
        } else {
            wal::needed(&mut names, dir.snapshot_index())
        };
        let has_all_segments = selected.is_ok();
        if let Err(reason) = selected {
            data_dir.damage.push(reason);
            names.sort_unstable();
            names.drain(..names.len().saturating_sub(1));
        }

        let (mut judged, note) = self.check_files(&dir, &names).await?;
        let is_wal_read = has_all_segments && note.is_none() && judged.log_damage.is_none();
        data_dir.notes.extend(note);
        self.apply_download(&dir, &mut judged);

        if searches_wal {
            let written_by = judged.database.as_ref().and_then(|summary| summary.cluster_version.parse().ok());
            if data_dir.version.or(written_by).is_some_and(|version| !version.needs_snap_files()) {
                dir.snap = Snap::take_from_log(&mut judged.log);
                data_dir.restored = judged.log.is_restored;
            }
            if is_wal_read && let Err(reason) = wal::needed(&mut names, dir.snapshot_index()) {
                data_dir.damage.push(reason);
            }
        }

        verdict::fill(data_dir, &dir, &judged);
        Ok(dir)
    }

    /// Checks the database and the WAL segments `names`. Also returns a note if parts were not read.
    async fn check_files(
        &self,
        dir: &MemberDir<'_>,
        names: &[SegmentName],
    ) -> Result<(Judged, Option<String>), CallError> {
        match self.on_host(dir, names).await? {
            Some(judged) => Ok((judged, None)),
            None => self.through_ssh(dir, names, through_ssh::LONGEST_LOG).await,
        }
    }

    /// Finds out how far the WAL reaches back. etcd itself reads it only from the last raft snapshot on.
    async fn read_whole_wal(&self, data_dir: &mut DataDirState, mut dir: MemberDir<'_>) {
        dir.listing.database = None;
        // The cached result is that of the database.
        dir.listing.database_state.clear();
        let mut names = dir.list_segments();
        while !names.is_empty() {
            let judged = match self.check_files(&dir, &names).await {
                Ok((judged, note)) => {
                    let is_new = |note: &String| !data_dir.notes.contains(note);
                    data_dir.notes.extend(note.filter(is_new));
                    judged
                }
                Err(error) => {
                    return data_dir.notes.push(format!("failed to read the older WAL entries: {}", error.message));
                }
            };

            let Some(damaged) = judged.damaged_segment else {
                if data_dir.running || judged.log.last.is_some_and(|last| last.index == data_dir.last_index) {
                    verdict::add_span(data_dir, judged.log);
                }
                return;
            };
            // A segment also fails if the one before it is missing.
            let broken = names.iter().position(|name| name.to_string() == damaged);
            names.drain(..broken.unwrap_or_default().max(1));
        }
    }

    async fn list_files(&self, member: &str, log: &str) -> Result<Listing, CallError> {
        self.list_files_with_binary(member, log, None).await
    }

    /// Also finds out whether `etcd` can run on temporary data.
    async fn list_files_with_binary(&self, member: &str, log: &str, etcd: Option<&str>) -> Result<Listing, CallError> {
        let list = Script::new(EntryPoint::ListDataFiles).with("member", member).with("log", log);
        Ok(Listing::read(&self.run_query(&list.with_optional("etcd", etcd)).await?))
    }

    /// Returns the newest readable raft snapshot, and a note for each newer unreadable one. Those do not count as
    /// damage, because etcd ignores a torn snapshot if the WAL reaches back far enough.
    async fn newest_snap(
        &self,
        dir: &str,
        listing: &Listing,
        max_bytes: u64,
    ) -> Result<(Option<Snap>, Vec<String>), CallError> {
        let mut torn = Vec::new();
        for (name, size) in listing.snaps.iter().rev() {
            if *size > max_bytes {
                let at = Position { term: name.term, index: name.index };
                return Ok((Some(Snap { at, members: Voters::default(), v2: V2Paths::unread() }), torn));
            }
            let known = listing.newest_snap.as_ref().filter(|_| torn.is_empty());
            let bytes = match known.filter(|bytes| bytes.len() as u64 == *size) {
                Some(bytes) => bytes.clone(),
                None => self.read_range(&format!("{dir}/{name}"), 0, *size).await?.0,
            };
            match wal::read_snap(&bytes) {
                Ok(snap) => return Ok((Some(snap), torn)),
                Err(reason) => torn.push(format!("raft snapshot {name}, which etcd puts aside at its start: {reason}")),
            }
        }
        Ok((None, torn))
    }
}

fn initial_state(service: &ServiceState) -> DataDirState {
    DataDirState {
        data_dir: service.storage.data_dir.clone(),
        wal_dir: service.storage.wal_dir.clone(),
        has_data: service.storage.data_dir_exists && !service.storage.data_dir_empty,
        running: service.process.main_pid.is_some() || !service.storage.holders.is_empty(),
        has_unit: service.unit.exists,
        fenced: service.changes.fenced,
        version: service.software.version,
        ..DataDirState::default()
    }
}
