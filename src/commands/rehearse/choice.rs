//! The backup of a rehearsal, and the space that it needs.

use std::path::{Path, PathBuf};

use super::RehearseArgs;
use super::binaries::{self, Binaries};
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::files::free_space;
use crate::base::files::scratch_dir;
use crate::base::hint::{Hint, etcdops};
use crate::base::size::format_bytes;
use crate::cluster::host::ClusterConfig;
use crate::op::Fault;
use crate::procedures::backup::store::{BackupStore, is_path, workspace};
use crate::session::backups::reader::{BackupReader, resolve_file_path};
use crate::session::backups::{other_stores, read_backups_for};
use crate::session::last_known::remembered::load_lineage;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::ui::can_prompt;

/// The logs of a member: etcd reserves one file of 64 MB, and the next one.
const LOGS: u64 = 128 << 20;

/// What is rehearsed, where, and with which etcd.
pub(super) struct Rehearsed {
    pub(super) kept: StoredBackup,
    pub(super) members: usize,
    /// The directory in which the temporary one is made.
    pub(super) parent: PathBuf,
    /// The largest size of the temporary cluster, in bytes.
    pub(super) needed: u64,
    pub(super) binaries: Binaries,
}

impl Rehearsed {
    /// Whether the backup is outside the backup store.
    pub(super) fn is_file(&self) -> bool {
        is_path(&self.kept.manifest.name)
    }
}

pub(super) async fn chosen(context: &Context, settings: &Settings, args: &RehearseArgs) -> Result<Rehearsed, Failure> {
    let cluster = &settings.cluster;
    let nothing = |what: String| Failure::refused(what).cause("there is nothing to rehearse with");
    let backup_store = cluster
        .backup_store_dir()
        .ok_or_else(|| nothing(format!("{} has no backup store", cluster.name)).hint(etcdops("backup")))?;
    let backup_list = read_backups_for(cluster, args.backup.as_deref())?;
    if args.backup.is_none() {
        other_stores::warn_of_newer_backup(context, settings).await;
    }

    let path = args.backup.as_ref().and_then(|name| resolve_file_path(&backup_list, name));
    let file = path.map(|path| BackupReader::for_cluster(context, settings.clone()).find(Some(&path))).transpose()?;
    let backup = match &args.backup {
        Some(name) => file
            .as_ref()
            .or_else(|| backup_list.find(name))
            .ok_or_else(|| nothing(format!("there is no backup {name}")).hint(etcdops("backups list")))?,
        None => default_backup(context, cluster, &backup_list)
            .ok_or_else(|| nothing(format!("{} has no verified backup", cluster.name)).hint(etcdops("backup")))?,
    };
    check_readable(context, settings, backup)?;

    let manifest = &backup.manifest;
    let voters = manifest.content.members.iter().filter(|member| !member.learner);
    let members = match voters.count() {
        0 => cluster.hosts.len(),
        voters => voters,
    };
    let members = members.clamp(1, 9);

    let default_parent = if file.is_some() { scratch_dir() } else { workspace(&backup_store) };
    let copied = if default_parent == backup_store { 0 } else { manifest.stored_size() };
    // Each member stores the uploaded file and its restored data, all on one disk.
    let needed = (2 * manifest.size + LOGS) * members as u64 + copied;
    let parent = args.dir.clone().unwrap_or(default_parent);
    check_free_space(&parent, needed, manifest.size)?;

    let binaries = binaries::find(settings, args, manifest).await?;
    Ok(Rehearsed { kept: backup.clone(), members, parent, needed, binaries })
}

/// The one that `recover --from-backup` takes.
fn default_backup<'a>(
    context: &Context,
    cluster: &ClusterConfig,
    backup_list: &'a BackupList,
) -> Option<&'a StoredBackup> {
    backup_list.default_for_restore(&load_lineage(backup_list, cluster), context.now())
}

/// On a terminal the recovery asks for what is missing, as a real one does.
fn check_readable(context: &Context, settings: &Settings, backup: &StoredBackup) -> Result<(), Failure> {
    if can_prompt() && !context.ui.is_json() {
        return Ok(());
    }
    let backup_store = BackupStore::for_cluster(&settings.cluster);
    let opened = backup_store.map_or(Ok(()), |backup_store| backup_store.can_decrypt(backup));
    opened.map_err(|error| {
        let failure = Failure::refused(format!("backup {} cannot be decrypted here", backup.manifest.name));
        let failure = failure.cause(error.message);
        if error.fault == Fault::Auth {
            failure.hint("repeat this command with --identity FILE")
        } else {
            failure.hint(etcdops("backups verify").arg(&backup.manifest.name))
        }
    })
}

/// The next backup must still fit.
fn check_free_space(parent: &Path, needed: u64, backup: u64) -> Result<(), Failure> {
    let free = free_space(parent).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    if free >= needed + backup {
        return Ok(());
    }
    Err(Failure::refused(format!("the disk of {} has too little free space", parent.display()))
        .cause(format!(
            "the temporary cluster needs up to {}, and the next backup {}; {} are free",
            format_bytes(needed),
            format_bytes(backup),
            format_bytes(free)
        ))
        .hint(Hint::when("use a directory on another disk", etcdops("rehearse").arg("--dir").placeholder("DIR"))))
}

#[cfg(test)]
mod tests {
    use super::check_free_space;

    #[test]
    fn a_full_disk_is_refused_with_a_hint() {
        let dir = tempfile::tempdir().unwrap();
        let new = dir.path().join("not/there/yet");
        assert!(check_free_space(&new, 1, 1).is_ok());
        let refused = check_free_space(&new, 1 << 60, 1).unwrap_err();
        assert!(refused.hint_text().unwrap().contains("--dir") && refused.causes[0].contains("are free"));
    }
}
