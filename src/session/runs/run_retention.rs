//! Removes old records of runs from this machine.

use crate::cluster::inventory::Inventory;
use crate::session::Context;
use crate::session::settings::Settings;
use crate::ui::runs_view::{self, RunRow, RunStanding};
use crate::ui::text;

struct Retention<'a> {
    cluster: &'a str,
    max_runs: usize,
}

/// Whether the record is no longer needed: the run is over, and has left nothing on any host.
fn can_prune(row: &RunRow) -> bool {
    let is_over = matches!(row.state, RunStanding::Done | RunStanding::Refused | RunStanding::Abandoned);
    is_over && row.left.is_empty() && row.data.is_empty()
}

/// Removes the oldest runs of a cluster, as its inventory says. Never fails: the next run tries again.
pub(crate) fn prune(context: &Context, settings: &Settings) {
    // Each pass reads the runs of all clusters, so `--all` makes only one, at its end.
    if context.fleet.as_ref().is_none_or(|loaded| loaded.inventory.cluster(&settings.cluster.name).is_none()) {
        prune_clusters(
            context,
            &[Retention { cluster: &settings.cluster.name, max_runs: settings.keep_runs as usize }],
        );
    }
}

pub(crate) fn prune_inventory(context: &Context, inventory: &Inventory) {
    let limits: Vec<_> = inventory
        .clusters
        .iter()
        .map(|entry| Retention { cluster: &entry.config.name, max_runs: entry.keep_runs as usize })
        .collect();
    prune_clusters(context, &limits);
}

fn prune_clusters(context: &Context, limits: &[Retention<'_>]) {
    let store = context.runs();
    if store.list().is_ok_and(|runs| limits.iter().all(|limit| runs.len() <= limit.max_runs)) {
        return;
    }
    let Ok(rows) = runs_view::list_rows(&store) else { return };
    for &Retention { cluster, max_runs } in limits {
        let own = rows.iter().filter(|row| row.cluster.as_deref() == Some(cluster));
        let old = own.skip(max_runs).filter(|row| can_prune(row));
        let removed = old.filter(|row| row.id.parse().is_ok_and(|run| store.delete(&run))).count();
        if removed > 0 {
            context.ui.info(&format!(
                "Removed {} of {cluster} from this machine, keeping the newest {max_runs} (runs.keep in the inventory).",
                text::count(removed, "old run")
            ));
        }
    }
}
