//! Copies journal records to the hosts outside a run, so that other accounts can read them.

use crate::base::join::join_all;
use crate::engine::plan::types::{CALL_TIMEOUT, Plan};
use crate::op::{self, NoProgress};
use crate::session::Context;
use crate::session::connection::calls::build_host_call;
use crate::transport::Transport;

/// Copies the end of a journal to the hosts. A host that cannot be reached keeps its old copy.
pub(crate) async fn copy_to_hosts(plan: &Plan, op: op::AppendJournal, skipped: &[String], transport: &dyn Transport) {
    let hosts = plan.cluster.hosts.iter().filter(|host| !skipped.contains(&host.name));
    let copies = hosts
        .map(async |host| transport.perform(&build_host_call(&host.name, op.clone(), CALL_TIMEOUT), &NoProgress).await);
    let _best_effort = join_all(copies).await;
}

/// Copies the journal to the hosts if the run confirmed that a host is gone. Runs that lock hosts have already copied
/// it.
pub(crate) async fn share_settled_hosts(context: &Context, plan: &Plan, transport: &dyn Transport) {
    let store = context.runs();
    if plan.locks_hosts() || !plan.parameters.contains_key("member") {
        return;
    }
    let (Ok(stored), Ok(Some(text))) = (store.load(&plan.run), store.read_journal(&plan.run)) else { return };
    let summary = stored.summary();
    if !summary.changes.settled.is_empty() {
        let run = plan.run.clone();
        let summary = summary.into();
        let op = op::AppendJournal { run, attempt: None, requires_marker: false, from_seq: 1, text, summary };
        copy_to_hosts(plan, op, &plan.dead, transport).await;
    }
}
