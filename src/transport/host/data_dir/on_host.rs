//! Our reader checks a data directory on its host, and only the result comes through ssh. Unchanged data is not read again.

use std::collections::HashMap;

use super::HostCall;
use crate::base::quote::join;
use crate::etcd_files::judge::{DataDirCheck, DataDirReport, SampleLookup};
use crate::etcd_files::key_sample::KeySample;
use crate::etcd_files::summary::Summary;
use crate::etcd_files::wal::{EntryId, SegmentName};
use crate::op::data_dir::{MemberDir, MemberPaths};
use crate::op::host::script::{EntryPoint, Script};
use crate::op::{self, CallError, Fault};
use crate::transport::host::shell::Feed;
use crate::transport::host::transfer::with_codec;
use crate::transport::lock;

/// The binaries that check a data directory, by architecture. `build.rs` decides which are included.
const READERS: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/readers.rs"));

/// A third of a call's time, but at least this, is left for the WAL and everything else.
const MIN_RESERVED_SECONDS: u64 = 5;

pub(super) struct Cached<T> {
    /// The result is valid while the files have this state.
    pub(super) file_state: String,
    pub(super) result: T,
}

#[derive(Default)]
pub(in super::super) struct ReadCache {
    cannot_run_reader: bool,
    judged: HashMap<MemberPaths, Cached<DataDirReport>>,
    /// By `member` directory.
    pub(super) downloaded: HashMap<String, Cached<Result<Summary, String>>>,
}

impl ReadCache {
    pub(super) fn find_download(&self, paths: &MemberPaths, file_state: &str) -> Option<&Result<Summary, String>> {
        self.downloaded.get(&paths.member).filter(|cached| cached.file_state == file_state).map(|cached| &cached.result)
    }
}

impl HostCall<'_> {
    /// Gives no result if the reader cannot run there.
    pub(super) async fn try_check_on_host(
        &self,
        dir: &MemberDir,
        names: &[SegmentName],
    ) -> Result<Option<DataDirReport>, CallError> {
        let listing = &dir.listing;
        let Some(reader) = find_reader(&listing.machine) else {
            return Ok(None);
        };

        let file_state = format!("{} {} {} {names:?}", listing.database_state, dir.snapshot_index(), listing.wal_state);
        {
            let cache = lock(&self.state.data_dir_cache);
            if cache.cannot_run_reader {
                return Ok(None);
            }
            if let Some(cached) = cache.judged.get(&dir.paths).filter(|cached| cached.file_state == file_state) {
                return Ok(Some(cached.result.clone()));
            }
        }

        let has_database = listing.database.is_some();
        let seconds = self.remaining_time().as_secs();
        let task = DataDirCheck {
            seconds: seconds.saturating_sub((seconds / 3).max(MIN_RESERVED_SECONDS)).max(1),
            live: dir.is_live,
            covered: dir.snapshot_index(),
            database: if has_database { dir.paths.database() } else { String::new() },
            log: dir.paths.wal.clone(),
            indexes: Vec::new(),
            segments: names.iter().map(ToString::to_string).collect(),
        };
        let response = self.run_reader(reader, task.to_argv()).await?;
        let Ok(found) = serde_json::from_str::<DataDirReport>(&response) else {
            lock(&self.state.data_dir_cache).cannot_run_reader = true;
            return Ok(None);
        };

        // Parts that were skipped for lack of time are read again.
        let is_complete =
            found.database.as_ref().map_or(found.database_damage.is_some(), |summary| summary.fully_verified);
        if is_complete && !listing.database_state.is_empty() {
            lock(&self.state.data_dir_cache)
                .judged
                .insert(dir.paths.clone(), Cached { file_state, result: found.clone() });
        }
        Ok(Some(found))
    }

    pub(in super::super) async fn sample_keys(&self, op: &op::SampleKeys) -> Result<Vec<KeySample>, CallError> {
        let paths = MemberPaths::new(&op.data_dir, None);
        let listing = self.list_files(&paths).await?;
        let reader = self.require_reader(&listing.machine)?;

        let lookup = SampleLookup { database: paths.database(), revisions: op.revisions.clone() };
        let response = self.run_reader(reader, lookup.to_argv()).await?;
        serde_json::from_str(&response).map_err(|_| self.error(Fault::InvalidResponse, "the reader returned no result"))
    }

    pub(in super::super) async fn look_up_entries(&self, op: &op::LookUpEntries) -> Result<Vec<EntryId>, CallError> {
        let paths = MemberPaths::new(&op.data_dir, op.wal_dir.as_deref());
        let listing = self.list_files(&paths).await?;
        let reader = self.require_reader(&listing.machine)?;

        // etcd may have purged the segments of some indexes.
        let names: Vec<SegmentName> = listing.segments.keys().copied().collect();
        let find_segment = |index: &u64| names.iter().rposition(|name| name.index <= *index);
        let Some(first) = op.indexes.iter().filter_map(find_segment).min() else { return Ok(Vec::new()) };

        // The WAL is read to its end, because a later leader may have replaced the entries or the whole database.
        let task = DataDirCheck {
            // Nothing has to be applied, so no request is decoded.
            covered: u64::MAX,
            log: paths.wal,
            indexes: op.indexes.clone(),
            segments: names[first..].iter().map(ToString::to_string).collect(),
            ..DataDirCheck::default()
        };
        let response = self.run_reader(reader, task.to_argv()).await?;
        let judged: DataDirReport = serde_json::from_str(&response)
            .map_err(|_| self.error(Fault::InvalidResponse, "the reader returned no result"))?;

        match judged.log_damage {
            Some(damage) => Err(self.error(Fault::InvalidResponse, format!("failed to read the WAL: {damage}"))),
            None => Ok(judged.log.sample.entries),
        }
    }

    fn require_reader(&self, architecture: &str) -> Result<&'static [u8], CallError> {
        find_reader(architecture)
            .ok_or_else(|| self.error(Fault::Unsupported, format!("this build has no reader for {architecture}")))
    }

    /// The output is empty if the reader cannot run.
    async fn run_reader(&self, reader: &[u8], argv: Vec<String>) -> Result<String, CallError> {
        let script = Script::new(EntryPoint::RunReader).with("words", join(argv));
        let codec = self.best_codec().await?;
        let reader =
            codec.compress(reader).map_err(|error| self.not_sent_error(Fault::Unsupported, error.to_string()))?;

        let frame = self.run(self.scripts().build_step(&with_codec(script, codec), Feed::Bytes(reader))).await?;
        Ok(frame.text("judged").unwrap_or_default())
    }
}

fn find_reader(architecture: &str) -> Option<&'static [u8]> {
    READERS.iter().find(|(machine, _)| *machine == architecture).map(|(_, reader)| *reader)
}
