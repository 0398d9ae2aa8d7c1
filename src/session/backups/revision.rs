//! `--revision`: finds a backup that has a revision, or explains why one does not have it.

use crate::backup_list::{BackupList, StoredBackup};
use crate::base::hint::{Hint, etcdops};
use crate::etcd_files::Manifest;
use crate::session::Failure;

/// Parses the value of `--revision`. etcd's first revision is 1.
pub(crate) fn parser() -> clap::builder::RangedU64ValueParser {
    clap::value_parser!(u64).range(1..=i64::MAX.unsigned_abs())
}

/// The newest verified backup that has the revision. It must be of the same cluster as `reference`, because another
/// cluster ID may use the same numbers for other writes.
fn find_newest_with_revision<'s>(
    backup_list: &'s BackupList,
    reference: &Manifest,
    revision: u64,
) -> Option<&'s StoredBackup> {
    let candidates = backup_list.backups.iter().filter(|backup| {
        let manifest = &backup.manifest;
        let cluster_ids = reference.source.cluster_id.zip(manifest.source.cluster_id);
        let is_same_cluster = cluster_ids.is_none_or(|(one, other)| one == other);
        is_same_cluster && manifest.is_good() && !manifest.is_altered() && backup.revisions().contains(&revision)
    });
    candidates.min_by_key(|backup| {
        let manifest = &backup.manifest;
        let has_wrong_chain = manifest.chain_mismatch.is_some() && backup.needs_chain_for(revision);
        (manifest.may_have_wrong_data() || has_wrong_chain, manifest.source.cluster_id.is_none())
    })
}

/// The backup to read if none is named: the newest with the revision, or else `newest`, the newest backup of the cluster.
pub(crate) fn choose_backup<'s>(
    backup_list: &'s BackupList,
    newest: &'s StoredBackup,
    revision: u64,
) -> &'s StoredBackup {
    find_newest_with_revision(backup_list, &newest.manifest, revision).unwrap_or(newest)
}

/// Refuses a revision that the backup does not have. `backup_flag` is `backup` for a positional argument.
pub(crate) fn check_available(
    backup_list: &BackupList,
    backup: &StoredBackup,
    revision: u64,
    backup_flag: &str,
) -> Result<(), Failure> {
    let name = &backup.manifest.name;
    let available = backup.revisions();
    if available.contains(&revision) {
        return Ok(());
    }

    let is_compacted = revision < *available.start();
    let failure = if is_compacted {
        Failure::refused(format!("cannot read revision {revision}: it has been compacted"))
            .cause(format!("The oldest revision in backup {name} is {}.", available.start()))
    } else {
        Failure::refused(format!("cannot read revision {revision}: it is newer than the backup"))
            .cause(format!("The last revision in backup {name} is {}.", available.end()))
    };
    let failure = match backup.chain.as_ref().and_then(|chain| chain.ends_early.as_ref()) {
        Some(reason) if !is_compacted => failure.cause(format!("Its changes end early, because {reason}.")),
        _ => failure,
    };
    Err(match find_newest_with_revision(backup_list, &backup.manifest, revision) {
        Some(other) => failure
            .cause(format!("The newest backup that has revision {revision} is {}.", other.manifest.name))
            .hint(format!("repeat this command with {backup_flag} {}", other.manifest.name)),
        None if is_compacted => failure
            .cause(format!("No backup in the backup store has revision {revision}."))
            .hint(Hint::when("to choose an earlier backup", etcdops("backups list"))),
        None => failure.hint(Hint::when("to save and list the current history", etcdops("history"))),
    })
}

/// `backup NAME`, or `backup NAME at revision 7`.
pub(crate) fn describe_backup(name: &str, revision: Option<u64>) -> String {
    match revision {
        Some(revision) => format!("backup {name} at revision {revision}"),
        None => format!("backup {name}"),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::backup_list::samples::sample;
    use crate::cluster::member::Id;

    #[test]
    fn a_compacted_revision_is_found_only_in_a_backup_of_the_same_cluster() {
        let backup = |name: &str, id: u64, compacted: u64, revision: u64| {
            let mut kept = sample(name, Timestamp::UNIX_EPOCH);
            kept.manifest.source.cluster_id = Some(Id(id));
            (kept.manifest.content.compacted, kept.manifest.content.revision) = (Some(compacted), revision);
            kept
        };
        let backups = vec![backup("new", 1, 50, 60), backup("foreign", 2, 1, 99), backup("old", 1, 20, 40)];
        let backup_list = BackupList { backups, broken: Vec::new() };
        let chosen = |revision| choose_backup(&backup_list, &backup_list.backups[0], revision).manifest.name.as_str();
        assert_eq!([19, 20, 40, 49, 50, 61].map(chosen), ["new", "old", "old", "new", "new", "new"]);
        let refusal = check_available(&backup_list, &backup_list.backups[0], 30, "--from").unwrap_err();
        assert!(refusal.causes[0].ends_with("is 50.") && refusal.hint_text().unwrap().ends_with("--from old"));
    }
}
