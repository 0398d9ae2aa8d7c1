//! A data directory in the library is a backup like any other: its database is taken out of it when it is needed.

use super::{make_backup, shelf_of};
use crate::base::files::safe_name;
use crate::cluster::host::ClusterConfig;
use crate::op::LibraryOp;
use crate::session::remembered::lineage;
use crate::session::{Context, Failure};
use crate::transport::Transport;

/// Extracts the database if the wanted backup, or the newest, is a data directory. Returns the backup to restore; `None`: the wanted one can be
/// restored itself.
pub(super) async fn extract_if_needed(
    context: &Context,
    cluster: &ClusterConfig,
    wanted: &str,
    transport: &dyn Transport,
) -> Result<Option<String>, Failure> {
    let shelf = shelf_of(cluster)?;
    let found = match wanted {
        "" => shelf.newest_of_any_form(&lineage(&shelf, cluster), context.now()),
        name => shelf.find(name),
    };
    let Some(cold) = found.filter(|kept| kept.manifest.is_cold() && kept.manifest.is_good()) else {
        return Ok(None);
    };
    let from = cold.manifest.name.clone();
    if let Some(known) = shelf.extracted_from(&from) {
        return Ok(Some(known.manifest.name.clone()));
    }
    let name = safe_name(&format!("{from}-db"));
    let op = LibraryOp::Extract { from: from.clone(), name: name.clone() };
    make_backup(context, transport, op, &format!("Extracting the database from {from}")).await?;
    context.ui.say(&format!("Backup {from} is a data directory. Extracted its database as {name}."));
    Ok(Some(name))
}
