//! `recover --from-backup --revision`: copies a backup as of a revision. The copy is restored like any backup, so saved plans and resumed runs
//! need nothing else.

use super::{make_backup, shelf_of};
use crate::base::files::safe_name;
use crate::commands::backups::{find, revision};
use crate::connect::RealTransport;
use crate::etcd_files::StoredBackup;
use crate::etcd_files::lineage::Whose;
use crate::op::LibraryOp;
use crate::session::remembered::lineage;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};

/// The name of the newest backup of the cluster that has the revision.
pub(super) fn default_backup(settings: &Settings, wanted: u64) -> Result<String, Failure> {
    let shelf = shelf_of(&settings.cluster)?;
    let own = &lineage(&shelf, &settings.cluster);
    let newest = shelf.backups.iter().find(|StoredBackup { manifest, .. }| {
        manifest.is_good() && !manifest.is_altered() && manifest.source.cluster_id.is_none_or(|id| own.includes(id))
    });
    let newest = newest.ok_or_else(|| {
        Failure::usage(format!("no verified backup of cluster {} found", settings.cluster.name))
            .hint("to save the current history: etcdops history")
    })?;
    Ok(revision::choose(&shelf, newest, wanted).manifest.name.clone())
}

/// The name of the copy, which is made only once. `found` is the name of a backup, or a backup that is not in the backup store.
pub(super) async fn make_copy(
    context: &Context,
    (settings, transport): (&Settings, &RealTransport),
    found: Result<String, StoredBackup>,
    wanted: u64,
) -> Result<String, Failure> {
    let name = found.map_err(|_| {
        Failure::refused("cannot plan with --revision: the backup is not in the backup store")
            .hint("import a file: etcdops backups add FILE\nor download an off-site copy: etcdops backups fetch BACKUP")
    })?;
    let shelf = shelf_of(&settings.cluster)?;
    let kept = find(&settings.cluster.name, &shelf, &name)?;
    revision::check(&shelf, kept, wanted, "--from-backup")?;
    let from = &kept.manifest;
    let name = safe_name(&format!("{}-rev-{wanted}", from.name));
    let is_copy = |StoredBackup { manifest, .. }: &StoredBackup| {
        manifest.is_good() && manifest.taken == from.taken && manifest.rewound().is_some_and(|to| to.revision == wanted)
    };
    if shelf.find(&name).is_some_and(is_copy) {
        return Ok(name);
    }
    context.ensure_key(settings, transport, Some(kept)).await?;
    let op = LibraryOp::Rewind { from: from.name.clone(), revision: wanted, name: name.clone() };
    make_backup(context, transport, op, &format!("Copying {} as of revision {wanted}", from.name)).await?;
    context.ui.say(&format!("Saved revision {wanted} as backup {name}."));
    Ok(name)
}
