//! Removes old records of runs from this machine.

use crate::session::Context;
use crate::session::settings::Settings;
use crate::ui::runs_view::{self, RunRow, RunStanding};
use crate::ui::text;

/// Whether the record is no longer needed: the run is over, and has left nothing on any host.
fn can_prune(row: &RunRow) -> bool {
    let over = matches!(row.state, RunStanding::Done | RunStanding::Refused | RunStanding::Abandoned);
    over && row.left.is_empty() && row.data.is_empty()
}

/// Removes the oldest runs of a cluster, as its inventory says. Never fails: the next run tries again.
pub(crate) fn prune(context: &Context, settings: &Settings) {
    let store = context.runs();
    let max_runs = settings.keep_runs as usize;
    if store.list().is_ok_and(|runs| runs.len() <= max_runs) {
        return;
    }
    let Ok(rows) = runs_view::rows(&store) else { return };
    let name = &settings.cluster.name;
    let own = rows.iter().filter(|row| row.cluster.as_ref() == Some(name));
    let old = own.skip(max_runs).filter(|row| can_prune(row));
    let removed = old.filter(|row| row.id.parse().is_ok_and(|run| store.delete(&run))).count();
    if removed > 0 {
        context.ui.info(&format!(
            "Removed {} of {name} from this machine, keeping the newest {} (runs.keep in the inventory).",
            text::count(removed, "old run"),
            settings.keep_runs
        ));
    }
}
