//! Finds backups that exist only off-site, and downloads the chosen one before the recovery.

use super::from_backup::Chosen;
use super::{BACKUP_TIMEOUT, Restorer};
use crate::etcd_files::off_site::{is_url, sort_newest_first};
use crate::etcd_files::{BackupList, StoredBackup};
use crate::op::{BackupStoreOp, BackupStoreResponse};
use crate::session::backups::read_backup_list;
use crate::session::calls::{call_backup_store, call_backup_store_with_progress};
use crate::session::remembered::load_lineage;
use crate::session::{Exit, Failure};
use crate::ui::transfer_progress::TransferProgress;

/// Fetches the backup with this name or URL, or else the newest. `None`: no off-site copy is involved.
pub(super) async fn locate(restorer: &Restorer<'_>, wanted: Option<&str>) -> Result<Option<Chosen>, Failure> {
    let Restorer { context, options, settings, transport, .. } = *restorer;
    let ui = &context.ui;
    let cluster = &settings.cluster;
    let is_by_url = wanted.is_some_and(is_url);
    if cluster.backups.copies.is_empty() && !is_by_url {
        return Ok(None);
    }

    let all = with_copies(restorer, read_backup_list(cluster)?).await;
    let backup = match wanted {
        None => all.default_for_restore(&load_lineage(&all, cluster), context.now()),
        Some(url) if is_by_url => Some(by_url(&all, url)?),
        Some(name) => all.find(name),
    };
    let Some(backup) = backup else { return Ok(None) };

    let name = backup.manifest.name.clone();
    if !is_url(&backup.path) {
        // The backup store has it, but under its name and not under a URL.
        return Ok(is_by_url.then_some(Chosen::Named(name)));
    }

    if options.manual || options.plan_out.is_some() {
        return Err(Failure::refused(format!("backup {name} is only in {}, and must be fetched first", backup.path))
            .cause("nothing was changed")
            .hint(format!("etcdops backups fetch {name}, then repeat this command")));
    }
    if options.plan {
        ui.info(&format!("Backup {name} is only in {}. Without --plan it is fetched first.", backup.path));
        return Ok(Some(Chosen::Previewed(Box::new(backup.clone()))));
    }

    let op = BackupStoreOp::Download { name: name.clone() };
    let downloaded = call_backup_store_with_progress(transport, op, BACKUP_TIMEOUT, &TransferProgress::new(ui)).await;
    ui.set_status(None);
    downloaded.map_err(|error| {
        Failure::from_error(Exit::Refused, &error)
            .cause("no host was changed")
            .hint("choose another backup: etcdops backups list")
    })?;

    ui.info(&format!("Fetched backup {name} from {}.", backup.path));
    Ok(Some(Chosen::Named(name)))
}

/// Adds the off-site copies of backups that are missing or damaged locally. Unreachable locations are reported and
/// skipped.
pub(super) async fn with_copies(restorer: &Restorer<'_>, mut all: BackupList) -> BackupList {
    let Restorer { context, settings, transport, .. } = *restorer;
    if settings.cluster.backups.copies.is_empty() {
        return all;
    }

    let copies = match call_backup_store(transport, BackupStoreOp::OffSiteCopies, settings.query_timeout()).await {
        Ok(BackupStoreResponse::OffSiteCopies(copies)) => copies,
        _ => Vec::new(),
    };

    for place in copies {
        match place.found {
            Ok(found) => {
                for backup in found.backups {
                    add_copy(&mut all, backup);
                }
            }
            Err(reason) => context.ui.warn(&format!("failed to list the off-site backups in {}: {reason}", place.to)),
        }
    }

    sort_newest_first(&mut all.backups);
    all
}

/// A local backup of the same name takes precedence, unless it is damaged.
fn add_copy(all: &mut BackupList, copy: StoredBackup) {
    match all.backups.iter_mut().find(|local| local.manifest.name == copy.manifest.name) {
        None => all.backups.push(copy),
        Some(local) if local.manifest.damage.is_some() => *local = copy,
        Some(_) => {}
    }
}

/// Finds a backup by the URL of its directory, or of a file in it.
fn by_url<'s>(backup_list: &'s BackupList, url: &str) -> Result<&'s StoredBackup, Failure> {
    // The cluster, whose directory has the backups, may be called like one of them.
    let mut parts = url.trim_end_matches('/').rsplit('/').take(2);
    parts.find_map(|part| backup_list.find(part)).ok_or_else(|| {
        Failure::usage(format!("off-site backup {url} was not found"))
            .cause("nothing was changed")
            .hint("check that its location is in `backups.copies` in the inventory, then run: etcdops backups list")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd_files::manifest::tests::sample;

    #[test]
    fn a_url_names_its_own_backup_and_not_one_that_is_called_like_the_cluster() {
        let backups = ["prod", "nightly"].map(|name| sample(name, jiff::Timestamp::UNIX_EPOCH));
        let backup_list = BackupList { backups: backups.into(), broken: Vec::new() };
        let dir = "s3://bucket/etcd/prod/nightly";
        for url in [dir.to_owned(), format!("{dir}/"), format!("{dir}/snapshot.db.zst.age")] {
            assert_eq!(by_url(&backup_list, &url).unwrap().manifest.name, "nightly", "{url}");
        }
        let unknown = by_url(&backup_list, "s3://bucket/etcd/other/b").unwrap_err();
        assert!(unknown.hint_text().unwrap().contains("`backups.copies`"));
    }
}
