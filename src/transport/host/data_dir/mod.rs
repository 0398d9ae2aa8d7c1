//! Fetches what `op::data_dir` needs to judge a data directory: its list of files, the newest Raft snapshot, the database
//! and the WAL. The database and WAL are parsed on the host if the reader binary can run there.

mod download;
mod on_host;
mod set_aside;
mod through_ssh;
mod upgrade_backups;
mod v2;

use std::time::Duration;

use super::HostCall;
use crate::base::timeouts::Instant;
use crate::etcd_files::summary;
use crate::etcd_files::voters::Voters;
use crate::etcd_files::wal::{self, Position, SegmentName, Snap, V2Paths};
use crate::host::service::ServiceState;
use crate::op::CallError;
use crate::op::data_dir::{CheckedFiles, DataDirState, Listing, MemberDir, MemberPaths, resolves_to_host};
use crate::op::host::script::{EntryPoint, Script};
use crate::op::host::{HostOp, HostResponse};

pub(super) use on_host::ReadCache;

/// The timeout for a host's first response, before a long query begins, unless the operator has set a longer one.
const FIRST_CONTACT_TIMEOUT: Duration = Duration::from_secs(20);

/// Larger Raft snapshots are not read.
const MAX_SNAP_BYTES: u64 = 32 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    CurrentData,
    WithSetAsideData,
}

struct NewestSnap {
    snap: Option<Snap>,
    /// A note for each newer file that cannot be read. That is no damage, because etcd ignores a torn snapshot if the WAL
    /// reaches back far enough.
    notes: Vec<String>,
}

impl HostCall<'_> {
    /// Performs one of the queries that read the data directory of the host's service.
    pub(super) async fn query_data_dir(&self, op: &HostOp, timeout: Duration) -> Result<HostResponse, CallError> {
        // An unreachable host must not delay the others for the full read timeout.
        let first_timeout = timeout.min(FIRST_CONTACT_TIMEOUT.max(self.cluster.call_timeout.0));
        let first_call =
            HostCall { deadline: Instant::now() + first_timeout, description: self.description.clone(), ..*self };
        let service = first_call.inspect().await?;

        if matches!(op, HostOp::ReadV2Names(_)) {
            return self.read_v2_names(&service).await.map(HostResponse::from);
        }
        if matches!(op, HostOp::VerifyDataDir(_)) {
            self.verify_database(&service).await?;
        }

        let scope = if matches!(op, HostOp::ReadCurrentData(_)) { Scope::CurrentData } else { Scope::WithSetAsideData };
        self.read_data_dir(service, scope).await.map(HostResponse::from)
    }

    /// Damage is reported in the result. Fails if the directory cannot be determined or the host does not respond.
    pub(super) async fn read_data_dir(&self, service: ServiceState, scope: Scope) -> Result<DataDirState, CallError> {
        if let Some((fault, reason)) = service.unknown_data_reason() {
            return Err(self.error(fault, reason));
        }

        let mut data_dir = DataDirState::from_service(&service);
        let Some(data) = &service.storage.data_dir else {
            return Ok(data_dir);
        };

        let paths = MemberPaths::new(data, service.storage.wal_dir.as_deref());
        let etcd = service.software.installed.keys().find(|path| path.ends_with("/etcd"));
        let listing = self.list_files_with_binary(&paths, etcd.map(String::as_str)).await?;
        data_dir.has_etcd_binary = listing.has_executable;
        data_dir.scratch_space = listing.scratch_space;
        data_dir.wal_size = listing.segments.values().sum();
        if listing.has_no_files() || self.is_left_by_failed_start(&paths, &listing).await? {
            data_dir.has_data = false;
        }

        let mut has_raft_snapshot = false;
        if data_dir.has_data {
            let dir = self.read_member_dir(&mut data_dir, paths, listing).await?;
            has_raft_snapshot = dir.snapshot_index() != 0;
            data_dir.add_start_evidence(&dir);
            if data_dir.needs_whole_wal(&dir) {
                self.read_whole_wal(&mut data_dir, dir).await;
            }
            data_dir.stale_peer_url = self.find_stale_peer_url(&data_dir, &service).await?;
        }

        if scope == Scope::WithSetAsideData && data_dir.may_have_set_aside_data(has_raft_snapshot) {
            self.find_set_aside_data(&mut data_dir, data, &service).await?;
        }
        Ok(data_dir)
    }

    /// etcd creates its database before it finds out that it can neither join nor bootstrap a cluster. Such a file has
    /// never had a write.
    async fn is_left_by_failed_start(&self, paths: &MemberPaths, listing: &Listing) -> Result<bool, CallError> {
        let Some(size) = listing.database.filter(|_| !listing.has_raft_files()) else { return Ok(false) };
        if size == 0 {
            return Ok(true);
        }

        let is_unused = self.read_pages(&paths.database(), size, summary::is_unused).await?;
        // An unreadable database is reported as damage later.
        Ok(is_unused.unwrap_or(false))
    }

    /// Reads one `member` directory, and adds the results to `data_dir`.
    async fn read_member_dir(
        &self,
        data_dir: &mut DataDirState,
        paths: MemberPaths,
        listing: Listing,
    ) -> Result<MemberDir, CallError> {
        let NewestSnap { snap, notes } = self.read_newest_snap(&paths, &listing, MAX_SNAP_BYTES).await?;
        data_dir.notes.extend(notes);
        let mut dir = MemberDir { paths, is_live: data_dir.running, listing, snap };

        let selection = data_dir.select_segments(&dir);
        let mut checked = self.check_files(&dir, &selection.names, through_ssh::MAX_WAL_BYTES).await?;
        self.apply_download(&dir, &mut checked.judged);

        data_dir.judge_files(&mut dir, selection, checked);
        Ok(dir)
    }

    /// `max_wal_bytes` applies only if the WAL has to be downloaded.
    async fn check_files(
        &self,
        dir: &MemberDir,
        segments: &[SegmentName],
        max_wal_bytes: u64,
    ) -> Result<CheckedFiles, CallError> {
        match self.try_check_on_host(dir, segments).await? {
            Some(judged) => Ok(CheckedFiles { judged, skipped_note: None }),
            None => self.check_through_ssh(dir, segments, max_wal_bytes).await,
        }
    }

    /// Finds out how far the WAL reaches back. etcd itself reads it only from the last Raft snapshot on.
    async fn read_whole_wal(&self, data_dir: &mut DataDirState, dir: MemberDir) {
        let dir = MemberDir { listing: dir.listing.without_database(), ..dir };
        let mut names = dir.list_segments();
        while !names.is_empty() {
            let CheckedFiles { judged, skipped_note } =
                match self.check_files(&dir, &names, through_ssh::MAX_WAL_BYTES).await {
                    Ok(checked) => checked,
                    Err(error) => {
                        return data_dir.notes.push(format!("failed to read the older WAL entries: {}", error.message));
                    }
                };
            if let Some(note) = skipped_note
                && !data_dir.notes.contains(&note)
            {
                data_dir.notes.push(note);
            }

            let Some(damaged) = judged.damaged_segment else {
                return data_dir.add_wal_span(judged.log);
            };
            // A segment also fails if the one before it is missing.
            let broken = names.iter().position(|name| name.to_string() == damaged);
            names.drain(..broken.unwrap_or_default().max(1));
        }
    }

    async fn list_files(&self, paths: &MemberPaths) -> Result<Listing, CallError> {
        self.list_files_with_binary(paths, None).await
    }

    /// Also finds out whether `etcd` can run on temporary data.
    async fn list_files_with_binary(&self, paths: &MemberPaths, etcd: Option<&str>) -> Result<Listing, CallError> {
        let list = Script::new(EntryPoint::ListDataFiles).with("member", &paths.member).with("log", &paths.wal);
        Ok(Listing::parse(&self.run_query(&list.with_optional("etcd", etcd)).await?))
    }

    async fn read_newest_snap(
        &self,
        paths: &MemberPaths,
        listing: &Listing,
        max_bytes: u64,
    ) -> Result<NewestSnap, CallError> {
        let mut notes = Vec::new();
        for (name, size) in listing.snaps.iter().rev() {
            if *size > max_bytes {
                let at = Position { term: name.term, index: name.index };
                let snap = Snap { at, members: Voters::default(), v2: V2Paths::unread() };
                return Ok(NewestSnap { snap: Some(snap), notes });
            }

            let listed = listing.newest_snap.as_ref().filter(|_| notes.is_empty());
            let bytes = match listed.filter(|bytes| bytes.len() as u64 == *size) {
                Some(bytes) => bytes.clone(),
                None => self.read_range(&format!("{}/{name}", paths.snap_dir()), 0, *size).await?.bytes,
            };
            match wal::read_snap(&bytes) {
                Ok(snap) => return Ok(NewestSnap { snap: Some(snap), notes }),
                Err(reason) => {
                    notes.push(format!("raft snapshot {name}, which etcd puts aside at its start: {reason}"));
                }
            }
        }
        Ok(NewestSnap { snap: None, notes })
    }

    async fn find_stale_peer_url(
        &self,
        data_dir: &DataDirState,
        service: &ServiceState,
    ) -> Result<Option<String>, CallError> {
        let Some(doubted) = data_dir.find_doubted_peer_url(&self.state.host, service) else { return Ok(None) };
        for name in &doubted.names {
            let records = self.run_query(&Script::new(EntryPoint::ResolveAddresses).with("name", name)).await?;
            if resolves_to_host(&records) {
                return Ok(None);
            }
        }
        Ok(Some(doubted.url))
    }
}
