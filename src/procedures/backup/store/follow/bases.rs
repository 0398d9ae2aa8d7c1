//! The backups whose chains the follower extends.
//!
//! A snapshot takes time, and a catch-up afterwards would load the member. So the watch runs first. When a new backup
//! appears, it gets the change files that were written since its revision.

use std::collections::HashSet;
use std::fs::File;
use std::path::PathBuf;

use jiff::Timestamp;

use super::{FollowerEvent, Shared, WHAT};
use crate::backup_list::StoredBackup;
use crate::backup_list::chain::ChangeFile;
use crate::backup_list::follower::FollowerRecord;
use crate::base::draft::DirDraft;
use crate::base::encryption::Recipients;
use crate::base::{clock, directory};
use crate::cluster::member::Id;
use crate::etcd_files::{BackupMethod, Manifest};
use crate::op::CallError;
use crate::procedures::backup::store::chain::{delete_merged, directory_of, list_change_files, read_intact};
use crate::procedures::backup::store::{BackupStore, backup_list, in_use, refused};
use crate::transport::lock;

pub(super) struct Base {
    pub(super) backup: StoredBackup,
    /// Keeps retention from deleting it.
    _lock: Option<File>,
}

impl Base {
    pub(super) fn hold(backup: StoredBackup) -> Self {
        Self { _lock: in_use::share(directory_of(&backup)), backup }
    }

    fn revision(&self) -> u64 {
        self.backup.manifest.content.store_revision()
    }
}

/// Changes that wait for their first base.
struct Waiting {
    dir: DirDraft,
    /// They follow this revision.
    after: u64,
    /// Why a new chain has begun.
    reason: String,
}

pub(super) struct Bases<'a> {
    shared: &'a Shared,
    recipients: Option<&'a Recipients>,
    /// The newest last. There is none while changes are waiting.
    held: Vec<Base>,
    waiting: Option<Waiting>,
    /// The directories of the store that have been judged, or are older than `since`.
    judged: HashSet<String>,
    /// Since when the watch is known to have shown the cluster's only history.
    since: Timestamp,
    /// A file of the newest chain has been lost.
    is_broken: bool,
}

impl<'a> Bases<'a> {
    /// For a new chain with the changes after this revision.
    pub(super) fn begin(
        shared: &'a Shared,
        recipients: Option<&'a Recipients>,
        after: u64,
        reason: String,
    ) -> Result<Self, CallError> {
        let dir = begin_waiting_directory(&shared.follower.store)?;
        Ok(Self { waiting: Some(Waiting { dir, after, reason }), ..Self::new(shared, recipients, Vec::new()) })
    }

    /// Continues the chains of the record. The error is the reason for a new chain.
    pub(super) fn resume(
        shared: &'a Shared,
        recipients: Option<&'a Recipients>,
        record: &FollowerRecord,
    ) -> Result<Self, String> {
        let Some((newest, older)) = record.bases.split_last() else {
            return Err("the follower has no base yet".to_owned());
        };

        let open = |name: &String| open_base(&shared.follower.store, name, record.position.revision, recipients);
        let mut held: Vec<Base> = older.iter().filter_map(|name| open(name).ok()).collect();
        held.push(open(newest)?);
        Ok(Self::new(shared, recipients, held))
    }

    fn new(shared: &'a Shared, recipients: Option<&'a Recipients>, held: Vec<Base>) -> Self {
        let judged = directory::list_names(&shared.follower.store.dir).into_iter().collect();
        Self { shared, recipients, held, waiting: None, judged, since: clock::now(), is_broken: false }
    }

    fn store(&self) -> &'a BackupStore {
        &self.shared.follower.store
    }

    pub(super) fn newest(&self) -> Option<&StoredBackup> {
        self.held.last().map(|base| &base.backup)
    }

    pub(super) fn list_names(&self) -> Vec<String> {
        self.held.iter().map(|base| base.backup.manifest.name.clone()).collect()
    }

    /// Why the changes cannot be restored without a new base.
    pub(super) fn describe_need(&self) -> Option<&str> {
        match &self.waiting {
            Some(waiting) => Some(&waiting.reason),
            None => self.is_broken.then_some("a change file is missing or corrupt"),
        }
    }

    /// A backup that was taken while the follower was disconnected may be of another history.
    pub(super) fn ignore_earlier_backups(&mut self) {
        if self.waiting.is_none() {
            self.judged = directory::list_names(&self.store().dir).into_iter().collect();
            self.since = clock::now();
        }
    }

    /// Deletes the changes that have waited in vain. A backup that is taken now includes them.
    pub(super) fn discard_waiting(&mut self, revision: u64) -> Result<(), CallError> {
        if let Some(Waiting { dir, reason, .. }) = self.waiting.take() {
            drop(dir);
            self.waiting = Some(Waiting { dir: begin_waiting_directory(self.store())?, after: revision, reason });
        }
        Ok(())
    }

    fn list_directories(&self) -> Vec<PathBuf> {
        let of_bases = self.held.iter().map(|base| directory_of(&base.backup));
        of_bases.chain(self.waiting.as_ref().map(|waiting| waiting.dir.dir())).map(PathBuf::from).collect()
    }

    pub(super) fn write(&self, file: &ChangeFile, stored: &[u8]) -> Result<(), CallError> {
        self.list_directories().iter().try_for_each(|dir| self.store().write_change_file(dir, file, stored))
    }

    /// Deletes merged files, and checks that the newest chain still goes up to `revision`.
    pub(super) fn tidy(&mut self, revision: u64) {
        for base in &self.held {
            let dir = directory_of(&base.backup);
            let files = list_change_files(dir);
            // The next merge tries again.
            let _ = delete_merged(dir, &files);

            let end = files.after(base.revision()).last().map_or(base.revision(), |file| file.last);
            self.is_broken = end < revision || directory::open(&base.backup.path).is_err();
        }
    }

    /// The names of the backups that have appeared in the store.
    pub(super) fn list_new_backups(&self) -> Vec<String> {
        let mut names = directory::list_names(&self.store().dir);
        names.retain(|name| backup_list::is_name(name) && !self.judged.contains(name));
        names
    }

    /// The backup with this name, if the changes continue it. `revision` has been stored, and the cluster was at most
    /// there when the backup appeared.
    pub(super) fn judge(&mut self, name: &str, cluster_id: Option<Id>, revision: u64) -> Option<StoredBackup> {
        if !self.judged.insert(name.to_owned()) {
            return None;
        }
        let backup = backup_list::find(&self.store().dir, name).ok()??;
        let manifest = &backup.manifest;

        let start = self.waiting.as_ref().map(|waiting| waiting.after).or(self.held.last().map(Base::revision))?;
        let is_snapshot = manifest.how == BackupMethod::Live && manifest.extracted.is_none() && manifest.is_good();
        let is_of_this_history = manifest.source.cluster_id == cluster_id
            && manifest.taken >= self.since
            && (start..=revision).contains(&manifest.content.store_revision());
        // After a loss of data every backup is suspect, and a chain on such a base is better than none.
        let is_trusted = manifest.suspect_reason().is_none()
            || self.newest().is_none_or(|base| self.is_broken || base.manifest.suspect_reason().is_some());
        if !is_snapshot || !is_of_this_history || !is_trusted || manifest.source.possibly_behind {
            return None;
        }

        if !has_recipients(manifest, self.recipients) {
            self.shared.tell(FollowerEvent::KeysChanged);
            return None;
        }
        Some(backup)
    }

    /// Makes the backup the newest base. Returns the previous one, if its chain is intact.
    pub(super) fn adopt(&mut self, backup: StoredBackup, revision: u64) -> Result<Option<StoredBackup>, CallError> {
        let base = Base::hold(backup);
        let from = self.list_directories().pop().unwrap_or_default();

        let mut end = base.revision();
        for file in list_change_files(&from).after(base.revision()) {
            let Some(stored) = read_intact(&from, file)? else { break };
            self.store().write_change_file(directory_of(&base.backup), file, &stored)?;
            end = file.last;
        }
        if end < revision {
            return Err(refused(WHAT, format!("the change file with revision {} is missing or corrupt", end + 1)));
        }

        self.tidy(revision);
        let previous = self.newest().filter(|_| !self.is_broken).cloned();
        // The first base is the one that is off-site.
        self.held.truncate(usize::from(!self.is_broken || self.held.len() > 1));
        self.held.push(base);
        self.waiting = None;
        self.is_broken = false;

        self.release_replaced();
        Ok(previous)
    }

    /// Ends the older chain once every off-site location has the newest base. Until then, only that chain is of use there.
    pub(super) fn release_replaced(&mut self) {
        let [_, newest] = self.held.as_slice() else { return };

        let record = lock(&self.shared.record);
        let name = Some(&newest.backup.manifest.name);
        let is_copied = |to: &String| record.copies.get(to).is_some_and(|copied| copied.base.as_ref() == name);
        if self.store().off_site.iter().all(|place| is_copied(&place.to)) {
            self.held.remove(0);
        }
    }
}

/// The name is unique, because only its own account can delete what a killed follower has left.
fn begin_waiting_directory(store: &BackupStore) -> Result<DirDraft, CallError> {
    store.begin_draft(&format!("changes-{}", std::process::id()), WHAT)
}

fn open_base(store: &BackupStore, name: &str, revision: u64, recipients: Option<&Recipients>) -> Result<Base, String> {
    let backup = backup_list::find(&store.dir, name).ok().flatten().filter(|backup| backup.manifest.is_good());
    let backup = backup.ok_or_else(|| format!("backup {name} is missing or corrupt"))?;

    // A longer chain has revisions that the record cannot compare with the cluster.
    if backup.last_revision() != revision || backup.chain.as_ref().is_some_and(|chain| chain.ends_early.is_some()) {
        return Err(format!("the changes of backup {name} do not end at the recorded revision"));
    }
    if !has_recipients(&backup.manifest, recipients) {
        return Err("the encryption keys have changed".to_owned());
    }
    Ok(Base::hold(backup))
}

fn has_recipients(manifest: &Manifest, recipients: Option<&Recipients>) -> bool {
    manifest.encrypted.as_ref().map(|encrypted| encrypted.to.as_slice()) == recipients.map(Recipients::names)
}
