//! Reads the attachments of the rehearsed backup, to tell what a rebuild from nothing would lack.

use super::choice::Rehearsed;
use crate::cluster::host::ClusterConfig;
use crate::procedures::backup::rebuild::{Gap, Rebuild};
use crate::procedures::backup::store::{BackupStore, sent};

/// `None` for a file, which may belong to any cluster.
pub(super) async fn find(cluster: &ClusterConfig, chosen: &Rehearsed) -> Option<Vec<Gap>> {
    if chosen.is_file() {
        return None;
    }
    let store = BackupStore::for_cluster(cluster)?;
    let backup = &chosen.kept;
    let manifest = &backup.manifest;

    // An unreadable description is as useless as a missing one, and has the same repair.
    let description = Box::pin(store.read_description(backup)).await.ok();
    let files = match manifest.attachments.files {
        Some(_) => Some(Box::pin(store.read_host_files(backup)).await),
        None => None,
    };

    let record = sent(store.directory());
    let mut places = cluster.backups.copies.iter().filter_map(|place| record.places.get(&place.to));
    let rebuild = Rebuild {
        cluster,
        manifest,
        description: description.as_ref(),
        files: files.as_ref().map(|read| read.as_ref().map_err(|error| error.message.as_str())),
        has_off_site_copy: places.any(|place| place.backups.contains(&manifest.name)),
    };
    Some(rebuild.list_gaps())
}
