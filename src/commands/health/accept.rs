//! `health --accept-state`: what follows from the accepted state besides the record.

use crate::base::humanize::and_list;
use crate::observe::Evidence;
use crate::observe::record::LastKnown;
use crate::procedures::backup::accepted::has_accepted_data;
use crate::procedures::backup::store::{BackupStore, STORE_TIMEOUT};
use crate::session::Context;
use crate::session::last_known::accepted;
use crate::session::settings::Settings;

/// Reports the result, passes the state on to other accounts, and clears the marks of backups that have its data.
pub(super) fn finish(
    context: &Context,
    settings: &Settings,
    evidence: &Evidence,
    record: Option<&LastKnown>,
    obstacle: Option<String>,
) {
    let ui = &context.ui;
    let cluster = &settings.cluster;
    let name = &cluster.name;
    if let Some(reason) = obstacle {
        return ui.warn(&format!("cannot accept the state of {name}: {reason}"));
    }
    let Some(record) = record else { return };

    ui.info(&format!("Accepted the current state of {name}."));
    accepted::share_accepted_state(context, cluster, record);

    let Some(store) = BackupStore::for_cluster(cluster) else { return };
    let evidence = evidence.clone();
    let clear = move |store: &BackupStore| store.clear_suspect_marks(|manifest| has_accepted_data(manifest, &evidence));
    match store.unless_hung(STORE_TIMEOUT, clear).and_then(|cleared| cleared.map_err(|error| error.message)) {
        Ok(cleared) if cleared.is_empty() => {}
        Ok(cleared) => ui.info(&format!("No longer suspect: {}.", and_list(&cleared))),
        Err(reason) => ui.warn(&format!("backups may still be marked as suspect: {reason}")),
    }
}
