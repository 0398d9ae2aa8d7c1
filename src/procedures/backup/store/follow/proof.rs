//! Verifies a chain with the backup that replaces its base: at that revision, both must have the same keys.

use std::path::Path;
use std::sync::Arc;

use super::bases::Base;
use super::{FollowerEvent, Shared};
use crate::backup_list::StoredBackup;
use crate::base::humanize::format_count;
use crate::etcd_files::ChainMismatch;
use crate::etcd_files::keys::{ChangeVisitor, DatabasePart, Replay};
use crate::op::{CallError, Fault};
use crate::procedures::backup::store::check::update_manifest;
use crate::procedures::backup::store::{BackupStore, unreadable};

/// Compares in the background, and does not delay the end of the process.
pub(super) fn start(shared: &Arc<Shared>, previous: StoredBackup, new: StoredBackup) {
    let shared = Arc::clone(shared);
    let bases = [previous, new].map(Base::hold);

    std::thread::spawn(move || {
        let [previous, new] = &bases;
        shared.tell(verify(&shared.follower.store, &previous.backup, &new.backup));
    });
}

fn verify(store: &BackupStore, previous: &StoredBackup, new: &StoredBackup) -> FollowerEvent {
    let name = &previous.manifest.name;
    let by = &new.manifest.name;
    let revision = new.manifest.content.store_revision();

    let keys = match count_differences(store, previous, new) {
        Ok(0) => {
            return FollowerEvent::Info(format!("Verified the changes of backup {name} up to revision {revision}."));
        }
        Ok(keys) => keys,
        Err(error) if error.fault == Fault::Auth => {
            return FollowerEvent::Info(format!("The changes of backup {name} were not verified: no private key."));
        }
        Err(error) => return FollowerEvent::Warning(format!("cannot verify the changes of backup {name}: {error}")),
    };

    let mismatch = ChainMismatch { backup: by.clone(), revision, keys };
    let marked = update_manifest(&store.dir, name, |manifest| manifest.chain_mismatch = Some(mismatch));
    let unmarked = marked.err().map_or_default(|error| format!(" (not recorded: {})", error.message));
    let keys = format_count(keys, "key", "keys");
    FollowerEvent::Warning(format!("the changes of backup {name} and backup {by} differ in {keys}{unmarked}"))
}

fn count_differences(store: &BackupStore, previous: &StoredBackup, new: &StoredBackup) -> Result<u64, CallError> {
    let open = |backup: &StoredBackup| {
        DatabasePart::open(store.plain(backup)?.path()).map_err(|damage| unreadable(Path::new(&backup.path), damage))
    };
    let source = open(previous)?;
    let expected = open(new)?;

    let revisions = previous.manifest.content.store_revision() + 1..=new.manifest.content.store_revision();
    let changes = |visit: ChangeVisitor<'_>| store.read_changes(previous, revisions.clone(), visit);
    let differences = Replay { source: &source, changes: &changes }.count_differences(&expected);
    differences.map_err(|damage| unreadable(Path::new(&previous.path), damage))
}
