//! Simulates a restore, which creates the data directory of a new cluster from a snapshot.

use super::backup_store::forced_ids;
use super::boot::{bootstrap_member_data, parse_initial_cluster};
use super::data::{Applied, Change, Entry, MemberData};
use super::disk::{HostError, STATE_ROOT};
use super::state::{FileEntry, State};
use etcdops::base::hash::sha256_hex;
use etcdops::cluster::member::Member;
use etcdops::etcd_files::Manifest;
use etcdops::op::Fault;
use etcdops::op::host::Restore;

impl State {
    pub(super) fn restore(&mut self, host: usize, restore: &Restore) -> Result<(), HostError> {
        let target = &self.hosts[host];
        let fail = |fault, text: String| Err((fault, text));
        let verification_file = Restore::stamp_path(STATE_ROOT, &restore.into);

        if target.files.contains_key(&restore.into) {
            let intact =
                target.files.get(&verification_file).is_some_and(|entry| entry.content.trim() == restore.stamp());
            if intact {
                return Ok(());
            }
            let target = &mut self.hosts[host];
            if target.files.remove(&Restore::legacy_stamp_path(&restore.into)).is_some() {
                target.rename(&restore.into, &Restore::unverified_path(&restore.into))?;
                return self.restore(host, restore);
            }
            let text = format!("{} already exists, and no restore of this run made it", restore.into);
            return fail(Fault::Refused, text);
        }

        target.check_disk_space(&restore.into)?;
        let Some(file) = target.files.get(&restore.file) else {
            return fail(Fault::Missing, format!("{} is not there", restore.file));
        };

        if restore.archive_subdir.as_deref() == Some("./v2/member") {
            return self.unpack_v2_backup(host, restore);
        }
        if restore.archive_subdir.is_some() {
            let archived = self.archives.get(&restore.sha256).map(|data| self.data_dirs[*data].clone());
            let is_from_backup_store = archived.is_some();
            let packed = archived.or_else(|| self.packed.get(&restore.sha256).cloned());
            let Some(data) = packed.filter(|_| file.content.contains(&restore.sha256)) else {
                return fail(Fault::Refused, "./member: Not found in archive".to_owned());
            };
            if is_from_backup_store {
                self.unpacked.insert(self.data_dirs.len());
            }
            self.write_restored_data(host, restore, data);
            return Ok(());
        }

        let is_tool_uploaded = target.files.contains_key(&restore.tool);
        if let Some(build) = &restore.build {
            let is_source = |manifest: &Manifest| manifest.name == build.backup && manifest.sha256 == restore.sha256;
            if !self.backups.iter().any(|backup| is_source(&backup.manifest)) {
                return fail(Fault::Refused, format!("{} is not a copy of backup {}", restore.file, build.backup));
            }
        } else if !is_tool_uploaded && target.lacks_tools() {
            return fail(Fault::Missing, format!("there is no {} on this host", restore.tool));
        } else if restore.bump > 0 && !target.version.restore_can_bump() {
            return fail(Fault::Refused, "unknown flag: --bump-revision".to_owned());
        }

        let snapshot = self.snapshots.get(&restore.sha256).cloned();
        let (Some(snapshot), true) = (snapshot, file.content.contains(&restore.sha256)) else {
            return fail(Fault::Refused, "expected sha256 of another file".to_owned());
        };
        let listed = parse_initial_cluster(&restore.initial_cluster);
        let Some(own_urls) = listed.get(&restore.name) else {
            let text = format!("couldn't find local name \"{}\" in the initial cluster configuration", restore.name);
            return fail(Fault::Refused, text);
        };

        // Up to 3.6, etcd ignores the version in a restored database.
        let version = if snapshot.version.minor < 7 { snapshot.version.min(target.version) } else { snapshot.version };
        let mut data = bootstrap_member_data(&listed, own_urls, &restore.token, version);
        let members: Vec<_> = listed.into_iter().collect();
        data.cluster = etcdops::etcd_files::restore::predict_cluster_id(&members, &restore.token)
            .map_err(|reason| (Fault::Refused, reason))?;

        let writes = snapshot.writes.iter().copied().map(Change::Write);
        let inherited = (snapshot.bumped > 0).then_some(Change::Inherit(snapshot.spans, snapshot.bumped));
        for change in writes.chain(inherited).chain((restore.bump > 0).then_some(Change::Bump(restore.bump))) {
            data.entries.push(Entry { term: 1, change });
        }
        data.commit_to(data.entries.len());

        self.alarms.extend(snapshot.alarms);
        self.write_restored_data(host, restore, data);
        Ok(())
    }

    /// Unpacks the output of `etcdctl backup`, which has new IDs, a single member, and all writes.
    fn unpack_v2_backup(&mut self, host: usize, restore: &Restore) -> Result<(), HostError> {
        let archive = self.archives.get(&restore.sha256).map(|data| &self.data_dirs[*data]);
        let uploaded = &self.hosts[host].files[&restore.file].content;
        let Some(archive) = archive.filter(|_| uploaded.contains(&restore.sha256)) else {
            return Err((Fault::Refused, "./v2/member: Not found in archive".to_owned()));
        };

        let ids = forced_ids(archive);
        let only_member = Member {
            id: ids.member_id,
            name: restore.name.clone(),
            peer_urls: vec!["http://localhost:2380".to_owned()],
            client_urls: Vec::new(),
            learner: false,
        };
        let writes = archive.applied.writes.iter().map(|number| Change::Write(*number));
        let changes = std::iter::once(Change::Add(Box::new(only_member))).chain(writes);

        let mut data = MemberData {
            cluster: ids.cluster_id.0,
            member: ids.member_id.0,
            term: 1,
            entries: changes.map(|change| Entry { term: 1, change }).collect::<Vec<_>>().into(),
            commit: 0,
            applied: Applied::default(),
            version: archive.version,
            was_killed: false,
            sends_snapshot: false,
            raft_snapshot: 0,
            purged: 0,
            has_wrongly_removed_members: false,
        };
        data.commit_to(data.entries.len());
        self.write_restored_data(host, restore, data);
        Ok(())
    }

    fn write_restored_data(&mut self, host: usize, restore: &Restore, data: MemberData) {
        let entry = if restore.pack {
            let digest = sha256_hex(restore.stamp().as_bytes());
            self.packed.insert(digest.clone(), data);
            FileEntry::file(&format!("sha256:{digest}"), "root:root")
        } else {
            self.data_dirs.push(data);
            let mut entry = FileEntry::dir("etcd:etcd");
            entry.data = Some(self.data_dirs.len() - 1);
            entry
        };

        let files = &mut self.hosts[host].files;
        let verification_file = Restore::stamp_path(STATE_ROOT, &restore.into);
        files.insert(verification_file, FileEntry::file(&format!("{}\n", restore.stamp()), "root:root"));
        files.insert(restore.into.clone(), entry);
    }
}
