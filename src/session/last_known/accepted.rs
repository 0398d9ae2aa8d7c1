//! The state that an operator has accepted or restored. A shared backup store passes it on to the other accounts.

use std::cell::OnceCell;
use std::time::Duration;

use crate::cluster::host::ClusterConfig;
use crate::observe::loss_causes::is_accepted;
use crate::observe::losses::{CurrentState, LossKind};
use crate::observe::record::LastKnown;
use crate::procedures::backup::store::{BackupStore, STORE_TIMEOUT};
use crate::session::Context;
use crate::session::settings::Settings;

/// `health` waits no longer than this for the accepted state.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Decides whether a loss that no run explains is intended.
pub(crate) struct IntendedLosses<'a> {
    settings: &'a Settings,
    accepted: OnceCell<Option<LastKnown>>,
}

impl<'a> IntendedLosses<'a> {
    pub(crate) fn new(settings: &'a Settings) -> Self {
        Self { settings, accepted: OnceCell::new() }
    }

    pub(crate) fn covers(&self, current: &CurrentState<'_>, before: &LastKnown, lost: &LossKind) -> bool {
        // Without an inventory a cluster is named after its address, which may belong to another cluster the next time.
        if !self.settings.knows_hosts {
            return true;
        }
        let accepted = self.accepted.get_or_init(|| read_accepted_state(&self.settings.cluster));
        accepted.as_ref().is_some_and(|accepted| is_accepted(accepted, current, before, lost))
    }
}

fn find_shared_store(cluster: &ClusterConfig) -> Option<BackupStore> {
    cluster.backups.group.as_ref().and_then(|_| BackupStore::for_cluster(cluster))
}

fn read_accepted_state(cluster: &ClusterConfig) -> Option<LastKnown> {
    LastKnown::parse(&find_shared_store(cluster)?.unless_hung(READ_TIMEOUT, BackupStore::accepted_state).ok()??)
}

/// Publishes the record to other accounts, if the backup store is shared.
pub(crate) fn share_accepted_state(context: &Context, cluster: &ClusterConfig, record: &LastKnown) {
    let Some(store) = find_shared_store(cluster) else { return };
    let text = serde_json::to_vec_pretty(record).unwrap_or_default();
    let written = store.unless_hung(STORE_TIMEOUT, move |store| store.set_accepted_state(&text));
    if let Err(reason) = written.and_then(|written| written.map_err(|error| error.message)) {
        context.ui.warn(&format!("other accounts do not see that this state is correct: {reason}"));
    }
}
