//! `recover --from-backup --logical`: the keys of a backup in a new database, which a restore takes on every version of etcd.
//!
//! The new cluster is restored from it like from any backup: its members start when each of them has all keys, so no client sees a part of them.

use super::make_backup;
use crate::base::files::safe_name;
use crate::connect::RealTransport;
use crate::etcd_files::Shelf;
use crate::op::LibraryOp;
use crate::procedures::backup::store::Library;
use crate::session::remembered::lineage;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};

/// The name of the new backup, which is made only once; `named`: the backup (default: the newest).
pub(super) async fn rewrite(
    context: &Context,
    (settings, transport): (&Settings, &RealTransport),
    shelf: &Shelf,
    named: Option<&str>,
) -> Result<String, Failure> {
    let own = &lineage(shelf, &settings.cluster);
    let kept = named.map_or_else(|| shelf.newest_verified(own, context.now()), |name| shelf.find(name));
    let Some(kept) = kept else {
        let name = named.map_or_else(String::new, |name| format!(" `{name}`"));
        return Err(Failure::usage(format!("there is no backup{name} of {}", settings.cluster.name))
            .hint("etcdops backups list"));
    };
    let from = &kept.manifest;
    if from.is_logical() {
        return Ok(from.name.clone());
    }
    if let Some(known) = shelf.rewritten_from(&from.name) {
        return Ok(known.manifest.name.clone());
    }
    if from.content.keys == 0 {
        return Err(Failure::usage(format!("backup {} has no keys of the v3 API", from.name))
            .cause("nothing was changed")
            .hint("repeat this command without --logical"));
    }
    if Library::of(&settings.cluster).is_none_or(|library| !library.holds(&from.name)) {
        return Err(Failure::refused("--logical needs a backup that is in the backup store")
            .cause("nothing was changed")
            .hint("etcdops backups add FILE, then repeat this command with --from-backup NAME"));
    }
    context.ensure_key(settings, transport, Some(kept)).await?;
    let name = safe_name(&format!("{}-logical", from.name));
    let op = LibraryOp::Rewrite { from: from.name.clone(), name: name.clone() };
    let doing = format!("Writing the keys of {} into a new database", from.name);
    make_backup(context, transport, op, &doing).await?;
    context.ui.say(&format!(
        "Wrote the keys of backup {} to the new backup {name}, which any etcd version can restore.",
        from.name
    ));
    Ok(name)
}
