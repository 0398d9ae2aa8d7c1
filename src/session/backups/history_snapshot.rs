//! Saves the key history before a compaction removes it.

use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::base::sort::StableSort;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::connect::RealTransport;
use crate::etcd_files::Agreement;
use crate::observe::losses::UnexplainedLoss;
use crate::observe::{Depth, observe};
use crate::op::backup_store::{MemberHosts, TakeSnapshot};
use crate::op::{BackupStoreOp, Fault};
use crate::procedures::backup::steps::backup_take::list_v2_members;
use crate::session::connection::calls::call_backup_store;
use crate::session::last_known::remembered::read_last_record;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use std::cmp::Reverse;

/// Saves a history snapshot in the backup store, and returns its name. It needs no quorum, and runs no retention rules.
pub(crate) async fn save(context: &Context, settings: &Settings, transport: &RealTransport) -> Result<String, Failure> {
    let ui = &context.ui;
    let cluster = &settings.cluster;
    if cluster.backup_store_dir().is_none() {
        return Err(Failure::usage(format!("{} has no backup store", cluster.name))
            .hint(Hint::repair("set one in the inventory: backups: {store: DIR}")));
    }

    ui.set_status(Some("Saving a snapshot"));
    let observed = observe(cluster, transport, settings.query_timeout(), Depth::Brief).await;
    let name = format!("{}-history", RunId::new(context.now()));

    let mut failure = Failure::refused(format!("cannot save a snapshot: no member of {} responds", cluster.name));
    for member in rank_sources(&observed) {
        let take = TakeSnapshot {
            name: name.clone(),
            endpoint: member.endpoint.clone(),
            host: member.host.clone(),
            agreement: find_known_disagreement(&cluster.name),
            without_quorum: false,
            v2_members: list_v2_members([member]),
            hosts: MemberHosts::new(Some(&observed), &[]),
            run: None,
            step: None,
        };
        match call_backup_store(transport, BackupStoreOp::SaveHistory(take), cluster.call_timeout).await {
            Ok(_) => {
                ui.set_status(None);
                ui.info(&format!("Saved a snapshot, so compaction cannot remove this history.\nBackup: {name}\n\n"));
                if !observed.quorum_verified {
                    let source = member.host.as_deref().unwrap_or(&member.endpoint);
                    ui.warn(&format!(
                        "quorum is not confirmed, so the snapshot of {source} may lack the latest writes. Restoring keys needs quorum."
                    ));
                }
                return Ok(name);
            }
            Err(error) if error.fault == Fault::DiskFull || error.is_local() => {
                return Err(Failure::from_error(Exit::Refused, &error)
                    .hint(Hint::when("check the backup store", etcdops("config check"))));
            }
            Err(error) => failure = Failure::from_error(Exit::Refused, &error),
        }
    }

    let read_copy = Hint::when("copy a member's data", etcdops("backup").arg("--offline").placeholder("HOST"))
        .line(Hint::after("then read that copy", etcdops("history").arg("--backup").placeholder("BACKUP")));
    Err(failure.hint(Hint::when("check the cluster", etcdops("health")).or(read_copy)))
}

/// The voters that respond, the newest data first. The leader has more load, so it comes after its equals.
fn rank_sources(observed: &Observed) -> Vec<&MemberState> {
    let is_source = |state: &&MemberState| {
        let is_foreign = state.cluster_id.zip(observed.cluster_id).is_some_and(|(own, cluster)| own != cluster);
        state.standing != MemberHealth::Unreachable
            && !is_foreign
            && state.member.as_ref().is_none_or(|member| !member.learner)
    };
    let mut found: Vec<&MemberState> = observed.members.iter().filter(is_source).collect();
    found.stable_sort_by_key(|state| {
        (state.standing != MemberHealth::Healthy, Reverse(state.revision), state.role == Some(Role::Leader))
    });
    found
}

/// Marks the snapshot as suspect if `health` has found that the members may have different data.
fn find_known_disagreement(cluster: &str) -> Option<Agreement> {
    let record = read_last_record(cluster)?;
    if record.findings.iter().any(UnexplainedLoss::is_revision_drop) {
        return Some(Agreement::Disputed);
    }
    record.hashes.difference.map(|_| Agreement::Unknown)
}
