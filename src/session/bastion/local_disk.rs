//! Keeps commands working when the disk of this machine is full.

use super::dirs;
use crate::backup_list::BackupList;
use crate::base::clock;
use crate::base::duration::Span;
use crate::base::files::share_file_system;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::format_count;
use crate::base::quote::quote;
use crate::cluster::host::ClusterConfig;
use crate::engine::plan::types::Plan;
use crate::engine::registry::build_action;
use crate::engine::run::journal::WriteFault;
use crate::engine::run::store::StoreError;
use crate::observe::{Depth, observe};
use crate::op::{BackupStoreOp, BackupStoreResponse, Call, CallTarget, Observation, Observations, Query};
use crate::procedures::backup::space::{estimate_next_backup, has_expired_backups};
use crate::procedures::backup::store::{BackupStore, STORE_TIMEOUT};
use crate::session::connection::calls::{call_backup_store, fetch_backup_list};
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;

const PRUNE_TIMEOUT: Span = Span::seconds(3600);

/// Deletes the expired backups of a confirmed plan ahead of its run, if its snapshot or journal would not fit otherwise.
/// The run would never get to its own deletions, so a full disk would stay full.
pub(in crate::session) async fn free_space_for_backup(context: &Context, plan: &Plan, transport: &dyn Transport) {
    let takes_snapshot = plan.calls().any(|(_, call)| call.effects().takes_snapshot());
    let deletes_backups = plan.calls().any(|(_, call)| call.effects().deletes_backups());
    // A simulated cluster has no store on disk.
    if !takes_snapshot || !deletes_backups || context.simulation.is_some() {
        return;
    }

    // The run reports a store that cannot be listed or does not respond.
    let cluster = &plan.cluster;
    let Some(store) = BackupStore::for_cluster(cluster) else { return };
    let Ok(stored) = fetch_backup_list(transport, Span(STORE_TIMEOUT)).await else { return };
    let names = list_already_expired(plan, &stored);
    if names.is_empty() {
        return;
    }

    let observed = observe(cluster, transport, cluster.call_timeout, Depth::Brief).await;
    let needed = estimate_next_backup(&cluster.backups, &stored, &observed);
    if store.unless_hung(STORE_TIMEOUT, move |store| store.lacks_space_for(needed)) != Ok(true) {
        return;
    }

    let count = format_count(names.len() as u64, "expired backup", "expired backups");
    context.ui.warn(&format!("deleting {count} first, because the disk of the backup store is full"));
    if let Err(error) = call_backup_store(transport, BackupStoreOp::Remove { names }, PRUNE_TIMEOUT).await {
        context.ui.warn(&error.to_string());
    }
}

/// The local backups that the plan would delete even without its new backup.
fn list_already_expired(plan: &Plan, stored: &BackupList) -> Vec<String> {
    let mut observations = Observations::default();
    let listed = Observation::BackupStore(BackupStoreResponse::BackupList(stored.clone()));
    observations.add(Query::BackupStore(BackupStoreOp::List), listed);

    for (step, call) in plan.calls().filter(|(_, call)| call.effects().deletes_backups()) {
        let Ok(action) = build_action(&call.action) else { continue };
        let next = action.next_call(&plan.context(step, call), &observations);
        if let Some(Call { to: CallTarget::BackupStore(BackupStoreOp::Remove { names }), .. }) = next {
            return names;
        }
    }
    Vec::new()
}

/// The refusal of a run whose journal cannot be opened.
pub(in crate::session) fn explain_unopened_journal(error: &StoreError, cluster: &ClusterConfig) -> Failure {
    let hint = error.write_fault().map(|fault| suggest_journal_repair(fault, cluster));
    Failure::from_error(Exit::Refused, error).cause("nothing was changed").maybe_hint(hint)
}

pub(in crate::session) fn suggest_journal_repair(fault: WriteFault, cluster: &ClusterConfig) -> Hint {
    let runs = quote(&dirs::runs().to_string_lossy());
    if fault == WriteFault::NotWritable {
        let mut text = format!("make {runs} writable, or set XDG_STATE_HOME to a writable directory");
        if let Some(store) = cluster.backups.store.as_ref().filter(|store| store.starts_with(dirs::state())) {
            text.push_str(&format!(" and `backups.store` in the inventory to {}", store.display()));
        }
        return Hint::repair(text);
    }

    if would_pruning_help(cluster) {
        return Hint::when("delete the expired backups", etcdops("backups prune"));
    }
    // Another XDG_STATE_HOME would hide the default backup store, the last known state and the unfinished runs.
    Hint::repair("free disk space, or move the journals to a directory DIR on another disk:")
        .line(format!("mv -i {runs} DIR/ && ln -s DIR/runs {runs}"))
}

fn would_pruning_help(cluster: &ClusterConfig) -> bool {
    let Some(store) = BackupStore::for_cluster(cluster) else { return false };
    let settings = cluster.backups.clone();
    let helps = store.unless_hung(STORE_TIMEOUT, move |store| {
        share_file_system(store.directory(), &dirs::runs())
            && store.list_for_retention().is_ok_and(|stored| has_expired_backups(&settings, &stored, clock::now()))
    });
    helps == Ok(true)
}
