//! Removes old records of runs from this machine.

use crate::base::id::RunId;
use crate::session::Context;
use crate::session::settings::Settings;
use crate::ui::runs_view::{self, RunRow, RunStanding};
use crate::ui::text;

/// Whether the record is no longer needed: the run is over, and has left nothing on any host.
fn can_prune(row: &RunRow) -> bool {
    let is_over = matches!(row.state, RunStanding::Done | RunStanding::Refused | RunStanding::Abandoned);
    is_over && row.left.is_empty() && row.data.is_empty()
}

/// Removes the oldest runs of a cluster, as its inventory says. Never fails: the next run tries again.
pub(crate) fn prune(context: &Context, settings: &Settings) {
    let cluster = &settings.cluster.name;
    let max_runs = settings.keep_runs as usize;
    let store = context.runs();
    if store.list_ids_of(cluster).is_ok_and(|runs| runs.len() <= max_runs) {
        return;
    }

    let Ok(rows) = runs_view::list_rows(&store, Some(cluster)) else { return };
    let old = rows.iter().filter(|row| row.cluster.is_some()).skip(max_runs).filter(|row| can_prune(row));
    let old: Vec<RunId> = old.filter_map(|row| row.id.parse().ok()).collect();

    let removed = store.delete(cluster, &old);
    if removed > 0 {
        context.ui.info(&format!(
            "Removed {} of {cluster} from this machine, keeping the newest {max_runs} (runs.keep in the inventory).",
            text::count(removed, "old run")
        ));
    }
}
