//! Simulates the backup store on the bastion, without any files.

use super::data::Snapshot;
use super::disk::HostError;
use super::machine::refused;
use super::state::{FileEntry, State};
use super::traffic::KeyHistory;
use etcdops::backup_list::off_site::DestinationRecord;
use etcdops::backup_list::{BackupList, StoredBackup};
use etcdops::cluster::member::Id;
use etcdops::cluster::version::Version;
use etcdops::etcd_files::wal::Position;
use etcdops::etcd_files::{
    BackupContent, BackupMethod, BackupSource, BootVerification, ClientData, Extracted, ForcedIds, Form, Manifest,
    Verified, manifest,
};
use etcdops::op::backup_store::{Fetch, Salvage, TakeSnapshot};
use etcdops::op::{BackupStoreOp, BackupStoreResponse, CallError, EtcdOp, Fault};
use etcdops::procedures::recovery::source::Conversion;

/// The path of this backup store.
const DIR: &str = "/srv/backups/sim";

/// The off-site location, if the inventory has one.
pub const OFF_SITE: &str = "s3://copies/etcd";

/// The default free space of the backup store, in bytes.
pub(super) const FREE_SPACE: u64 = 1 << 40;

/// In bytes.
const SNAPSHOT_SIZE: u64 = 20_512;

impl State {
    pub(super) fn backup_store(&mut self, op: &BackupStoreOp) -> Result<BackupStoreResponse, CallError> {
        match op {
            BackupStoreOp::List => {
                let backups = self.backups.iter().rev().cloned().collect();
                return Ok(BackupStoreResponse::BackupList(BackupList { backups, broken: Vec::new() }));
            }
            BackupStoreOp::Find { name } | BackupStoreOp::Check { name } => {
                let found = self.backups.iter().find(|backup| backup.manifest.name == *name);
                return Ok(BackupStoreResponse::Found(found.cloned().map(Box::new)));
            }
            BackupStoreOp::LeasedKeys(_) => return Ok(BackupStoreResponse::Leased(Box::new(self.leased.clone()))),
            BackupStoreOp::ReadDescription(_) => {
                return Ok(BackupStoreResponse::Description(Box::new(self.attached.description.clone())));
            }
            BackupStoreOp::ListHostFiles(_) => {
                return Ok(BackupStoreResponse::HostFiles(self.attached.listing.clone()));
            }
            BackupStoreOp::SampleKeys { backup, revisions } => {
                let samples = self.key_history_of(&backup.manifest).map(|history| history.sample(revisions));
                return Ok(BackupStoreResponse::KeySamples(samples.unwrap_or_default().into()));
            }
            BackupStoreOp::FreeSpace => return Ok(BackupStoreResponse::FreeSpace(self.backup_store_free_space)),
            BackupStoreOp::CompareKeys(compare) => return self.compare_keys(compare),
            BackupStoreOp::RestoreKeys(restore) => return self.restore_keys(restore),
            BackupStoreOp::Tool { name } => return Ok(BackupStoreResponse::Tool(self.find_local_tool(name))),
            BackupStoreOp::UploadRecord => return Ok(BackupStoreResponse::UploadRecord(self.upload_record.clone())),
            BackupStoreOp::OffSiteCopies => return Ok(BackupStoreResponse::OffSiteCopies(Vec::new())),
            BackupStoreOp::SyncOffSite { .. } => {
                let good: Vec<StoredBackup> =
                    self.backups.iter().filter(|backup| backup.manifest.is_good()).cloned().collect();
                self.upload_record.places.insert(OFF_SITE.to_owned(), DestinationRecord::of(&good));
            }
            BackupStoreOp::Take(take) | BackupStoreOp::SaveHistory(take) => self.take_backup(take)?,
            BackupStoreOp::Fetch(fetch) => self.fetch_backup(fetch)?,
            BackupStoreOp::MoveOldData { data, name } => {
                return Ok(BackupStoreResponse::Found(Some(Box::new(self.move_old_data(data, name)?))));
            }
            BackupStoreOp::Verify { name, boot, run } => {
                let at = self.bastion_time();
                let boot = boot.then(|| BootVerification::NotTried("no etcd here".to_owned()));
                let manifest = self.find_manifest(name, &op.description())?;
                manifest.verified = Some(Verified { at, run: run.clone(), digest: None, boot });
            }
            BackupStoreOp::Add(add) => {
                let manifest = self.manifest(&add.name, BackupMethod::Added);
                self.store_backup(manifest);
            }
            BackupStoreOp::Salvage(salvage) => {
                let manifest = self.salvage_data(salvage)?;
                self.store_backup(manifest);
                return Ok(BackupStoreResponse::Found(self.backups.last().cloned().map(Box::new)));
            }
            BackupStoreOp::Extract { from, name } => self.extract(from, name, &op.description())?,
            BackupStoreOp::DisableAuth { from, .. } => {
                self.convert(from, Conversion::DisableAuth, &op.description())?;
            }
            BackupStoreOp::Rewrite { from, .. } => self.convert(from, Conversion::Logical, &op.description())?,
            BackupStoreOp::Rewind { from, revision, .. } => {
                self.convert(from, Conversion::Rewind(*revision), &op.description())?;
            }
            BackupStoreOp::Copy { name, .. } | BackupStoreOp::Download { name } => {
                self.find_manifest(name, &op.description())?;
            }
            BackupStoreOp::Remove { names } => self.remove_backups(names),
        }
        Ok(BackupStoreResponse::Done)
    }

    pub(super) fn key_history_of(&self, manifest: &Manifest) -> Option<KeyHistory<'_>> {
        if let Some(Snapshot { writes, spans, .. }) = self.snapshots.get(&manifest.sha256) {
            return Some(KeyHistory { writes, spans });
        }
        Some(self.data_dirs[*self.archives.get(&manifest.sha256)?].applied.key_history())
    }

    fn find_manifest(&mut self, name: &str, what: &str) -> Result<&mut Manifest, CallError> {
        let found = self.backups.iter_mut().find(|backup| backup.manifest.name == name);
        found
            .map(|backup| &mut backup.manifest)
            .ok_or_else(|| refused(Fault::Missing, what, "the library", "there is no such backup"))
    }

    /// Makes the database of a data directory restorable under this digest.
    fn save_database_as_snapshot(&mut self, data: usize, sha256: String) {
        let data = &self.data_dirs[data];
        let writes = data.applied.writes.clone();
        let bumped = data.applied.bumped;
        let content = Snapshot {
            writes,
            bumped,
            spans: data.applied.spans.clone(),
            version: data.version,
            alarms: self.alarms.clone(),
        };
        self.snapshots.insert(sha256, content);
    }

    /// Adds the database of an archived data directory as a backup of its own.
    fn extract(&mut self, from: &str, name: &str, what: &str) -> Result<(), CallError> {
        let archive = self.find_manifest(from, what)?.clone();
        let sha256 = format!("{}-db", archive.sha256);
        if let Some(data) = self.archives.get(&archive.sha256).copied() {
            self.save_database_as_snapshot(data, sha256.clone());
        }

        let extracted = Extracted {
            from: from.to_owned(),
            applied_entries: 0,
            missing_entries: 0,
            uncertain_entries: 0,
            logical: false,
            ..Extracted::default()
        };
        self.store_backup(Manifest {
            name: name.to_owned(),
            form: Form::Database,
            file: "snapshot.db".to_owned(),
            sha256,
            forced: None,
            extracted: Some(extracted),
            ..archive
        });
        Ok(())
    }

    /// Adds a changed copy of a backup.
    fn convert(&mut self, from: &str, conversion: Conversion, what: &str) -> Result<(), CallError> {
        let source = StoredBackup::new(self.find_manifest(from, what)?.clone(), String::new());
        let mut copy = Manifest { run: None, ..conversion.preview(&source).manifest };

        if let Conversion::Rewind(revision) = conversion {
            if let Some(data) = self.archives.get(&copy.sha256).copied() {
                self.save_database_as_snapshot(data, copy.sha256.clone());
            }
            let snapshot = self.snapshots[&copy.sha256].rewind_to(revision);
            copy.content.keys = snapshot.writes.len() as u64;
            copy.sha256 = etcdops::base::hash::sha256_hex(copy.name.as_bytes());
            self.snapshots.insert(copy.sha256.clone(), snapshot);
        }

        self.store_backup(copy);
        Ok(())
    }

    fn remove_backups(&mut self, names: &[String]) {
        let newest = self.backups.iter().rev().find(|backup| backup.manifest.is_good());
        let newest = newest.map(|backup| backup.manifest.clone());

        // Backups may be removed only after a run has taken and verified a new one.
        match newest {
            Some(newest) if names.contains(&newest.name) => {
                self.record_violation(format!("the newest verified backup, {}, was removed", newest.name));
            }
            Some(newest) if newest.run.is_some() => {}
            _ => self.record_violation(format!("{names:?} were removed without taking a backup first")),
        }

        self.backups.retain(|backup| !names.contains(&backup.manifest.name));
    }

    fn manifest(&self, name: &str, how: BackupMethod) -> Manifest {
        Manifest {
            schema: manifest::SCHEMA.to_owned(),
            made_by: None,
            name: name.to_owned(),
            cluster: self.cluster.clone(),
            taken: self.bastion_time(),
            how,
            form: Form::Snapshot,
            run: None,
            step: None,
            file: "snapshot.db".to_owned(),
            size: SNAPSHOT_SIZE,
            sha256: String::new(),
            blake3: None,
            reader: None,
            source: BackupSource::default(),
            content: BackupContent::default(),
            v2_data: false,
            forced: None,
            extracted: None,
            salvaged: None,
            moved_from: None,
            restored_as: Vec::new(),
            chain_mismatch: None,
            attachments: manifest::attachments::Attachments::default(),
            taken_after: Vec::new(),
            verified: None,
            encrypted: None,
            damage: None,
        }
    }

    /// Adds the properties that all members' databases share: alarms, clients and authentication.
    fn with_alarms(&self, content: BackupContent) -> BackupContent {
        let clients = Some(ClientData {
            kubernetes: self.kubernetes,
            leased: !self.leased.leases.is_empty(),
            ..ClientData::default()
        });
        BackupContent { alarms: self.alarm_names(), clients, auth: self.latent.has_auth, ..content }
    }

    /// Replaces any backup of the same name.
    fn store_backup(&mut self, manifest: Manifest) {
        self.backups.retain(|backup| backup.manifest.name != manifest.name);
        let path = format!("{DIR}/{}/{}", manifest.name, manifest.file);
        self.backups.push(StoredBackup::new(manifest, path));
    }

    fn take_backup(&mut self, take: &TakeSnapshot) -> Result<(), CallError> {
        self.rpc(&take.endpoint, if take.without_quorum { &EtcdOp::Status } else { &EtcdOp::LinearizableRead })?;
        let what = "take a snapshot";
        let host = self.serving_host(&take.endpoint, what)?;
        let snapshot = self.save_snapshot(host);
        let (Some(process), Some(sha256)) = (&self.hosts[host].process, snapshot) else {
            return Err(refused(Fault::Refused, what, &take.endpoint, "no process"));
        };

        let data = &self.data_dirs[process.data];
        let source = BackupSource {
            cluster_id: Some(Id(process.cluster)),
            member_id: Some(Id(process.member)),
            host: take.host.clone(),
            version: Some(process.version),
            agreement: take.agreement,
            possibly_behind: take.without_quorum,
            ..BackupSource::default()
        };
        let manifest = Manifest {
            run: take.run.clone(),
            step: take.step.clone(),
            sha256,
            source,
            content: BackupContent {
                v2_keys: self.export_v2_keys(&take.v2_members),
                ..self.with_alarms(content(data))
            },
            verified: Some(Verified { at: self.bastion_time(), run: take.run.clone(), digest: None, boot: None }),
            ..self.manifest(&take.name, BackupMethod::Live)
        };
        self.store_backup(manifest);
        Ok(())
    }

    /// The content of the data directory on the first host.
    fn salvage_data(&mut self, salvage: &Salvage) -> Result<Manifest, CallError> {
        let what = "salvage damaged data";
        let mut found = None;
        for from in &salvage.from {
            let name = from.host.as_deref().unwrap_or_default();
            let host = self.find(name).filter(|host| self.hosts[*host].up && self.bastion_reaches(*host));
            let host = host.ok_or_else(|| refused(Fault::Connect, what, name, "No route to host (os error 113)"))?;
            let data = self.hosts[host].files.get(&from.data).and_then(|entry| entry.data);
            if self.hosts[host].process.as_ref().is_some_and(|process| Some(process.data) == data) {
                self.record_violation(format!("the data of a running member was read on {name}"));
            }
            found = found.or(data);
        }

        let data = found.ok_or_else(|| refused(Fault::Refused, what, "this machine", "no key could be read"))?;
        let content = self.with_alarms(content(&self.data_dirs[data]));
        let sha256 = etcdops::base::hash::sha256_hex(salvage.name.as_bytes());
        self.save_database_as_snapshot(data, sha256.clone());
        Ok(Manifest {
            sha256,
            run: salvage.run.clone(),
            step: salvage.step.clone(),
            source: salvage.source.clone(),
            content,
            salvaged: (!salvage.replay).then(Box::default),
            verified: Some(Verified { at: self.bastion_time(), run: salvage.run.clone(), digest: None, boot: None }),
            ..self.manifest(&salvage.name, BackupMethod::Cold)
        })
    }

    pub(super) fn fetch_backup(&mut self, fetch: &Fetch) -> Result<(), CallError> {
        let what = format!("fetch {}", fetch.path);
        let host = self
            .find(&fetch.host)
            .filter(|host| self.hosts[*host].up && self.bastion_reaches(*host))
            .ok_or_else(|| refused(Fault::Connect, &what, &fetch.host, "No route to host (os error 113)"))?;

        let target = &self.hosts[host];
        let archived = match (target.files.get(&fetch.path), target.database(&fetch.path)) {
            (Some(file), _) => file.data,
            (None, Some(_)) if target.process.is_some() => {
                self.record_violation(format!("the database of a running member was copied on {}", fetch.host));
                return Err(refused(Fault::Refused, &what, &fetch.host, "etcd runs"));
            }
            (None, Some(data)) => Some(data),
            (None, None) => return Err(refused(Fault::Missing, &what, &fetch.host, "No such file or directory")),
        };

        let content = archived.map_or_default(|data| content_with_log(&self.data_dirs[data]));
        let content = self.with_alarms(content);
        let identity = archived.map(|data| (Id(self.data_dirs[data].member), Id(self.data_dirs[data].cluster)));
        // Up to 3.4, the host also runs `etcdctl backup`, which generates new IDs.
        let has_v2_backup = fetch.source.version.is_some_and(|version| version < Version::new(3, 5, 0));
        let forced = archived
            .filter(|_| has_v2_backup && fetch.form == Form::DataDir)
            .map(|data| forced_ids(&self.data_dirs[data]));

        let manifest = Manifest {
            run: fetch.run.clone(),
            step: fetch.step.clone(),
            taken: fetch.taken.unwrap_or_else(|| self.bastion_time()),
            form: if forced.is_some() { Form::V2Backup } else { fetch.form },
            file: "data.tar".to_owned(),
            sha256: fetch.sha256.clone(),
            source: BackupSource {
                cluster_id: fetch.source.cluster_id.or(identity.map(|(_, cluster)| cluster)),
                member_id: fetch.source.member_id.or(identity.map(|(member, _)| member)),
                ..fetch.source.clone()
            },
            content,
            v2_data: self.v2_data,
            forced,
            // No later step verifies a fetched database, because the fetch has read all of it.
            verified: (fetch.form == Form::Database).then(|| Verified {
                at: self.bastion_time(),
                run: fetch.run.clone(),
                digest: None,
                boot: None,
            }),
            ..self.manifest(&fetch.name, BackupMethod::Cold)
        };

        if let Some(data) = archived.filter(|_| fetch.form == Form::Database) {
            self.save_database_as_snapshot(data, fetch.sha256.clone());
        }
        self.archives.extend(archived.map(|data| (fetch.sha256.clone(), data)));
        self.store_backup(manifest);
        Ok(())
    }
}

impl State {
    /// Archives the current content of a data directory into a file.
    pub(super) fn archive_data_dir(&mut self, host: usize, data_dir: &str, to: &str) -> Result<(), HostError> {
        if self.hosts[host].process.is_some() {
            return Err((Fault::Refused, "etcd runs: a copy of it would be torn".to_owned()));
        }
        self.hosts[host].check_disk_space(to)?;

        let found = self.hosts[host].files.get(data_dir).and_then(|entry| entry.data);
        let Some(data) = found else {
            return Err((Fault::Missing, format!("{data_dir} is not there")));
        };

        let data = self.data_dirs[data].clone();
        let text = format!("{:x}:{}", data.member, data.applied.describe_keys());
        self.data_dirs.push(data);
        let mut file = FileEntry::file(&text, "root:root");
        file.data = Some(self.data_dirs.len() - 1);
        file.modified = Some(self.host_time(host).as_second());
        self.put_file(host, to, file);
        Ok(())
    }
}

/// Simulates the IDs from `etcdctl backup`, which differ from those of every cluster.
pub(super) fn forced_ids(data: &super::data::MemberData) -> ForcedIds {
    ForcedIds { member_id: Id(data.member ^ 0x5a5a), cluster_id: Id(data.cluster ^ 0x5a5a) }
}

/// The content of a whole data directory.
fn content_with_log(data: &super::data::MemberData) -> BackupContent {
    let log_end = Position { term: data.last_term(), index: data.entries.len() as u64 };
    BackupContent { log_end: Some(log_end), ..content(data) }
}

fn content(data: &super::data::MemberData) -> BackupContent {
    BackupContent {
        revision: data.applied.revision(),
        term: Some(data.last_term()),
        applied_index: data.applied.index as u64,
        keys: data.applied.writes.len() as u64,
        entries: data.applied.writes.len() as u64,
        database_size: SNAPSHOT_SIZE - 32,
        members: data.applied.members.values().cloned().collect(),
        ..BackupContent::default()
    }
}
