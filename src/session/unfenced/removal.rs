//! Tracks hosts that were unreachable when their member was removed, until they are fenced or declared dead.

use serde_json::Value;

use super::{Unfenced, folders, read, write};
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::cluster::member::Id;
use crate::cluster::observed::Observed;
use crate::engine::plan::types::Plan;
use crate::engine::run::store::Store;
use crate::findings::problem::{Code, Problem, Severity};
use crate::op::InspectService;
use crate::transport::{Transport, ask_host};

/// The timeout for a host that was probably unreachable a moment ago.
const BRIEF: Span = Span::seconds(2);

/// The hosts and IDs of the members that the plan removes.
fn removed(plan: &Plan) -> impl Iterator<Item = (&str, Id)> {
    let calls = plan.calls().filter(|(_, call)| call.action.name == "member.remove");
    calls.filter_map(move |(_, call)| {
        let member = plan.baseline.model.find(call.action.with["member"].as_str()?).ok()??;
        Some((member.host.as_deref()?, member.id?))
    })
}

fn fences(plan: &Plan, host: &str) -> bool {
    plan.calls().any(|(_, call)| {
        call.host.as_deref() == Some(host) && call.action.name == "service.stop" && call.action.with["fence"] == true
    })
}

fn is_dead(plan: &Plan, host: &str) -> bool {
    plan.dead.iter().any(|dead| dead == host)
}

/// The hosts whose member the plan removes without fencing them or declaring them dead.
fn left_unfenced(plan: &Plan) -> impl Iterator<Item = (&str, Id)> {
    removed(plan).filter(move |(host, _)| !fences(plan, host) && !is_dead(plan, host))
}

/// Records the hosts that a plan will leave unfenced. This happens before the run, which may fail after the removal.
pub(super) fn add(plan: &Plan) {
    let mut left = left_unfenced(plan).peekable();
    if left.peek().is_none() {
        return;
    }
    let mut hosts = read(&plan.cluster.name);
    for (host, id) in left {
        let unfenced = Unfenced { run: plan.run.to_string(), members: [id].into(), removed: true };
        hosts.insert(host.to_owned(), unfenced);
    }
    write(&plan.cluster.name, &hosts);
}

/// The hosts that are still to be fenced.
pub(in crate::session) fn hosts(cluster: &str) -> Vec<String> {
    read(cluster).into_iter().filter(|(_, unfenced)| unfenced.removed).map(|(host, _)| host).collect()
}

/// After a successful run, forgets the hosts that it fenced or declared dead, and those that have nothing to fence.
pub(in crate::session) async fn settle(plan: &Plan, transport: &dyn Transport) {
    let before = read(&plan.cluster.name);
    let mut open = before.clone();
    let named = plan.parameters.get("member").and_then(Value::as_str);
    // A recovery's dead host stays until the operator names it again.
    let is_settled = |host: &str| fences(plan, host) || is_dead(plan, host);
    open.retain(|host, unfenced| !(is_settled(host) && (unfenced.removed || named == Some(host))));
    let concerns = |host: &str| named == Some(host) || removed(plan).any(|(name, _)| name == host);
    let hosts = plan.cluster.hosts.iter().filter(|host| concerns(&host.name));
    let hosts: Vec<_> = hosts.filter(|host| open.get(&host.name).is_some_and(|unfenced| unfenced.removed)).collect();
    for host in hosts {
        let Ok(service) = ask_host(&host.name, InspectService, transport, BRIEF).await else { continue };
        let has_data = service.data_dir_exists && !service.data_dir_empty;
        if !service.exists || service.fenced || !service.is_active() && !has_data {
            open.remove(&host.name);
        }
    }
    if open != before {
        write(&plan.cluster.name, &open);
    }
}

/// The ID of the member that etcd lists for a host.
fn listed(host: &str, observed: &Observed) -> Option<Id> {
    Some(observed.on_host(host)?.member.as_ref()?.id)
}

/// Whether the host has a new member, or the run was abandoned before it removed the old one.
pub(super) fn is_obsolete(host: &str, unfenced: &Unfenced, observed: &Observed) -> bool {
    let is_abandoned = || {
        let stored = unfenced.run.parse().ok().and_then(|run: RunId| Store::new(folders::runs()).load(&run).ok());
        stored.is_some_and(|stored| stored.state.abandoned)
    };
    observed.quorum_proved && listed(host, observed).is_some_and(|id| !unfenced.members.contains(&id) || is_abandoned())
}

/// The warning of `health`. There is none while the member is still listed.
pub(super) fn warning(host: &str, unfenced: &Unfenced, observed: &Observed) -> Option<Problem> {
    let remove = || etcdops("remove-member").arg(host);
    listed(host, observed).is_none().then(|| Problem {
        severity: Severity::Warning,
        code: Code::DeadHostUnfenced,
        text: format!("{host} was unreachable when run {} removed its member, and is not fenced.", unfenced.run),
        hint: Hint::when("If it is back", remove())
            .line(Hint::when("If it is gone for good", remove().args(["--dead", host]))),
    })
}
