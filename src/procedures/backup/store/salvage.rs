//! Makes a backup that a restore accepts from the readable parts of damaged data directories.

use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use super::apply_wal::EtcdSearch;
use super::extract::describe_missing_v3_keys;
use super::fetch::{PART, PART_TIMEOUT};
use super::intact_attachments::copy_attachments;
use super::pack::find_member_dir;
use super::search::list_backups_in;
use super::{
    BackupStore, SNAPSHOT, backup_list, disk_error, no_host_transport_error, publish_backup, refused, unnamed_file,
    unreadable,
};
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::cluster::member::Id;
use crate::etcd_files::data_dir::DATABASE;
use crate::etcd_files::packing::Packing;
use crate::etcd_files::salvage::{DamagedReplica, SalvagedBackup, salvage};
use crate::etcd_files::source::{FileSource, ReadAt};
use crate::etcd_files::wal::{SegmentName, check_segment_size};
use crate::etcd_files::{BackupMethod, BackupSource, Manifest, WantedDigests, inspect};
use crate::op::backup_store::{Add, DamagedData, Salvage};
use crate::op::host::Command;
use crate::op::{self, CallError, Fault, ProgressSink};
use crate::transport::host::Hosts;

const COPY: &str = "copy damaged data";
/// The smallest unreadable part, in bytes.
const LEAST: u64 = 4 << 10;
/// A part that cannot be read is divided into this many smaller ones.
const PARTS: u64 = 16;

impl BackupStore {
    /// Copies the files first, as far as their disks can be read. Nothing is written to their directories.
    pub(super) async fn salvage(
        &self,
        wanted: &Salvage,
        hosts: Option<&Hosts>,
        watch: &dyn ProgressSink,
    ) -> Result<StoredBackup, CallError> {
        let what = "salvage damaged data";
        let draft = self.begin(&wanted.name, what)?;
        let mut wrecks = self.collect(wanted, hosts, draft.dir(), what, watch).await?;

        let mut by_etcd = None;
        if wanted.replay {
            wrecks = self.pair_wal_with_database(wrecks).await?;
            let search =
                EtcdSearch { version: wanted.source.version, hosts: hosts.zip(Some(wanted.etcd_hosts.as_slice())) };
            by_etcd = Some(self.replay_with_etcd(&wrecks, search, draft.dir(), watch).await);
        }
        let is_exact = matches!(by_etcd, Some(Ok(_)));

        let path = draft.dir().join(SNAPSHOT);
        let failed = |error: &io::Error| disk_error(what, &path, error);
        let mut made = match by_etcd.transpose() {
            Ok(Some(made)) => made,
            other => {
                watch.line("reads every page that can be read");
                let made = tokio::task::block_in_place(|| salvage(&wrecks, unnamed_file::create(draft.dir())?));
                let mut made = made.map_err(|error| failed(&error))?;
                made.salvaged.etcd_error = other.err().map(|error| error.to_string());
                made
            }
        };

        let copy = made.file.try_clone().map_err(|error| failed(&error))?;
        let found = tokio::task::block_in_place(|| inspect(copy, WantedDigests::Both));
        let found = found.map_err(|damage| unreadable(&path, damage))?;
        if wanted.replay && wrecks.iter().all(|wreck| wreck.log.is_empty()) {
            made.salvaged.revisions.push((found.content.store_revision() + 1, None));
        }
        if found.content.readable_keys() == 0 && !wanted.replay {
            if let Some(reason) = tokio::task::block_in_place(|| self.explain_missing_keys(wanted)) {
                return Err(refused(what, reason));
            }
            if found.content.keys == 0 {
                let places: Vec<&str> = wrecks.iter().map(|wreck| wreck.name.as_str()).collect();
                return Err(refused(what, format!("no v3 key could be read on {}", places.join(", "))));
            }
        }

        let mut manifest = Manifest {
            step: wanted.step.clone(),
            source: source(wanted, &made),
            salvaged: (!is_exact || !made.salvaged.is_complete()).then(|| Box::new(made.salvaged)),
            ..self.new_manifest(&wanted.name, BackupMethod::Cold, wanted.run.as_ref(), SNAPSHOT, found)
        };
        if let Some(backup) = self.find_source_backup(wanted, &wrecks) {
            manifest.attachments = copy_attachments(&backup, draft.dir(), what, watch)?;
        }
        tokio::task::block_in_place(|| self.store(&made.file, draft.dir(), &[], &mut manifest, what, watch))?;
        publish_backup(draft, manifest, what)
    }

    /// The backup that is salvaged, or onto which a WAL is replayed. A damaged manifest must not stop a salvage.
    fn find_source_backup(&self, wanted: &Salvage, wrecks: &[DamagedReplica]) -> Option<StoredBackup> {
        for from in wanted.from.iter().filter(|from| from.host.is_none()) {
            if let Ok(Some(backup)) = backup_list::outside(Path::new(&from.data)) {
                return Some(backup);
            }
        }

        let [_wal, base] = wrecks else { return None };
        let is_from_host = wanted.from.iter().any(|from| from.host.as_ref() == Some(&base.name));
        if !wanted.replay || is_from_host {
            return None;
        }
        backup_list::find(&self.dir, &base.name).ok()?
    }

    pub(super) fn open_damaged(&self, backup: &StoredBackup) -> Result<DamagedReplica, CallError> {
        let plain = self.plain(backup)?;
        let opened =
            directory::open(plain.path()).and_then(|file| DamagedReplica::from_file(&backup.manifest.name, file));
        opened.map_err(|error| unreadable(Path::new(&backup.path), error))
    }

    /// Why a local path has no v3 keys, if the reason is not damage.
    fn explain_missing_keys(&self, wanted: &Salvage) -> Option<String> {
        let [DamagedData { host: None, data, .. }] = wanted.from.as_slice() else { return None };

        let reason = match self.open_file(data) {
            Ok(StoredBackup { manifest, .. }) if manifest.v2_data || manifest.omits_v3_data() => {
                describe_missing_v3_keys(&manifest)
            }
            Err(error) if error.fault == Fault::Unsupported => error.message,
            _ => return None,
        };
        Some(format!("{data}: {reason}"))
    }

    /// Damaged data on this machine, in any form that `backups add` accepts.
    fn open_local(
        &self,
        from: &DamagedData,
        what: &str,
        watch: &dyn ProgressSink,
    ) -> Result<DamagedReplica, CallError> {
        let own = backup_list::outside(Path::new(&from.data)).ok().flatten();
        if let Some(backup) = &own
            && (backup.manifest.encrypted.is_some() || backup.manifest.form.is_archive())
        {
            return self.open_damaged(backup);
        }
        let path = own.as_ref().map_or(&from.data, |backup| &backup.path);
        let unpack = || {
            let (path, wal_dir) = (from.data.clone(), from.wal_dir.clone());
            let content =
                self.content(&Add { from: path, wal_dir, wants_damaged: true, ..Add::default() }, what, watch)?;
            DamagedReplica::from_file(&from.data, content.file).map_err(|error| refused(what, error))
        };

        // The keys may be in a snapshot next to `member`.
        let has_several_backups = Path::new(path).is_dir() && list_backups_in(Path::new(path)).len() > 1;
        if has_several_backups && let Ok(replica) = unpack() {
            return Ok(replica);
        }
        open_in_place(from, Path::new(path)).map_err(|reason| refused(what, reason))?.map_or_else(unpack, Ok)
    }

    /// The damaged files, copied from their hosts.
    async fn collect(
        &self,
        wanted: &Salvage,
        hosts: Option<&Hosts>,
        dir: &Path,
        what: &str,
        watch: &dyn ProgressSink,
    ) -> Result<Vec<DamagedReplica>, CallError> {
        let mut wrecks = Vec::new();
        for from in &wanted.from {
            wrecks.push(match (&from.host, hosts) {
                (None, _) => tokio::task::block_in_place(|| self.open_local(from, what, watch))?,
                (Some(host), Some(hosts)) => {
                    let copier = HostCopier { dir, host, hosts, watch };
                    copier.copy(from).await?
                }
                (Some(host), None) => return Err(no_host_transport_error(what, host)),
            });
        }
        Ok(wrecks)
    }
}

fn source(wanted: &Salvage, made: &SalvagedBackup) -> BackupSource {
    let own = wanted.source.clone();
    BackupSource {
        cluster_id: made.identity.map(|(_, cluster)| Id(cluster)).or(own.cluster_id),
        member_id: made.identity.map(|(member, _)| Id(member)).or(own.member_id),
        ..own
    }
}

/// Opens a data directory or a database without copying it, which a failing disk may not allow. Files that cannot be
/// opened count as missing. Returns `None` for a packed file, and for a directory that is not a data directory unless
/// a separate WAL is given.
fn open_in_place(from: &DamagedData, given: &Path) -> Result<Option<DamagedReplica>, String> {
    let metadata = std::fs::metadata(given).map_err(|error| format!("{}: {error}", from.data))?;
    let (database, default_wal_dir) = if metadata.is_dir() {
        // With a separate WAL, nothing may be left of the data directory.
        let Some(member) = find_member_dir(given).or_else(|| from.wal_dir.is_some().then(|| given.join("member")))
        else {
            return Ok(None);
        };
        (member.join("snap/db"), Some(member.join("wal")))
    } else {
        // In a data directory, the WAL is next to the database.
        let member = given.parent().filter(|dir| dir.ends_with("member/snap"));
        (given.to_owned(), member.and_then(Path::parent).map(|member| member.join("wal")))
    };

    let wal_dir = from.wal_dir.as_ref().map(PathBuf::from).or(default_wal_dir);
    let names = wal_dir.as_ref().and_then(|dir| std::fs::read_dir(dir).ok());
    let names = names.into_iter().flatten().flatten();
    let names = segments(names.filter_map(|entry| entry.file_name().into_string().ok()));
    let paths: Vec<PathBuf> = names.iter().filter_map(|name| Some(wal_dir.as_ref()?.join(name))).collect();

    let open = |path: &Path| directory::open(path).and_then(FileSource::new).ok();
    let mut log = Vec::new();
    for path in paths {
        let Some(segment) = open(&path) else { continue };
        check_segment_size(path.display(), segment.size()).map_err(|error| error.to_string())?;
        log.push(segment);
    }

    let database = open(&database);
    if metadata.is_file() && database.as_ref().is_some_and(|file| Packing::of(file).is_some()) {
        return Ok(None);
    }
    if database.is_none() && log.is_empty() {
        return Err(format!("{}: there is neither a database nor a log of etcd", from.data));
    }
    Ok(Some(DamagedReplica { name: from.data.clone(), database, log }))
}

/// The names of log segments, sorted.
fn segments(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut found: Vec<SegmentName> = names.filter_map(|name| name.parse().ok()).collect();
    found.sort_unstable();
    found.iter().map(ToString::to_string).collect()
}

/// Copies damaged files from one host.
struct HostCopier<'a> {
    dir: &'a Path,
    host: &'a str,
    hosts: &'a Hosts,
    watch: &'a dyn ProgressSink,
}

impl HostCopier<'_> {
    async fn copy(&self, from: &DamagedData) -> Result<DamagedReplica, CallError> {
        let log = from.wal_dir.clone().unwrap_or_else(|| format!("{}/member/wal", from.data));
        let path = format!("{}/{DATABASE}", from.data);
        let database = match self.size(&path).await? {
            Some(size) => Some(self.file(&path, size).await?),
            None => None,
        };

        let mut found = Vec::new();
        for name in self.names(&log).await? {
            let path = format!("{log}/{name}");
            let Some(size) = self.size(&path).await? else { continue };
            check_segment_size(format!("{}:{path}", self.host), size).map_err(|error| refused(COPY, error))?;
            found.push(self.file(&path, size).await?);
        }
        Ok(DamagedReplica { name: self.host.to_owned(), database, log: found })
    }

    async fn names(&self, dir: &str) -> Result<Vec<String>, CallError> {
        let argv = ["ls", "-1", "--", dir].map(str::to_owned);
        let op = op::RunQuery { command: Command::Argv(argv.to_vec()), become_root: true };
        let output = self.hosts.query(self.host, op, PART_TIMEOUT, self.watch).await?;
        Ok(segments(output.stdout.lines().map(str::to_owned)))
    }

    /// `None`: the file does not exist.
    async fn size(&self, path: &str) -> Result<Option<u64>, CallError> {
        match self.part(path, 0, 0).await {
            Err(error) if error.fault == Fault::Missing => Ok(None),
            read => Ok(Some(read?.1)),
        }
    }

    async fn file(&self, path: &str, size: u64) -> Result<FileSource, CallError> {
        let failed = |error: io::Error| disk_error(COPY, self.dir, &error);
        let mut copy = unnamed_file::create(self.dir).map_err(failed)?;
        copy.set_len(size).map_err(failed)?;

        // Offset and length of the parts to read; the next one is the last.
        let mut pending: Vec<(u64, u64)> = (0..size.div_ceil(PART)).rev().map(|part| (part * PART, PART)).collect();
        while let Some((offset, length)) = pending.pop() {
            let length = length.min(size - offset);
            match self.part(path, offset, length).await {
                Ok((bytes, _)) if bytes.len() as u64 == length => {
                    copy.seek(SeekFrom::Start(offset)).map_err(failed)?;
                    copy.write_all(&bytes).map_err(failed)?;
                }
                Err(error) if is_host_error(&error) => return Err(error),
                // The part stays zero, like a lost page.
                _ if length <= LEAST => {}
                _ => {
                    let part = (length / PARTS).max(LEAST).next_multiple_of(LEAST);
                    for number in (0..length.div_ceil(part)).rev() {
                        let begin = number * part;
                        pending.push((offset + begin, part.min(length - begin)));
                    }
                }
            }
            self.watch.bytes(offset + length, Some(size));
        }

        FileSource::new(copy).map_err(failed)
    }

    async fn part(&self, path: &str, offset: u64, length: u64) -> Result<(Vec<u8>, u64), CallError> {
        let part = self.hosts.read_part(self.host, path, offset, length, PART_TIMEOUT, self.watch);
        Box::pin(part).await.map(|part| (part.bytes, part.size))
    }
}

/// Whether the host itself does not respond, or refuses the read: then the error says nothing about its disk.
fn is_host_error(error: &CallError) -> bool {
    error.is_removable_obstacle()
        || matches!(error.fault, Fault::Dns | Fault::Connect | Fault::Timeout | Fault::NoResponse)
}
