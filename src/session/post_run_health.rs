//! Warns if the cluster is not healthy after a successful run. The run counts as successful all the same.

use super::Context;
use crate::base::duration::Span;
use crate::cluster::observed::{Observed, Standing};
use crate::engine::plan::types::Plan;
use crate::observe::{Depth, observe};
use crate::transport::Transport;

/// The longest delay for a warning.
const BRIEF: Span = Span::seconds(2);

pub(super) async fn warn_if_unhealthy(context: &Context, plan: &Plan, transport: &dyn Transport) {
    if !plan.locks_hosts() {
        return;
    }
    let observed = observe(&plan.cluster, transport, BRIEF, Depth::Brief).await;
    if plan.calls().any(|(_, call)| call.action.name.starts_with("member.")) {
        super::remembered::after_run(context, &plan.cluster, &observed);
    }
    if let Some(words) = warning(&plan.cluster.name, &observed) {
        context.ui.warn(&words);
        context.ui.hint("etcdops health");
    }
}

/// `None`: all is well.
fn warning(cluster: &str, observed: &Observed) -> Option<String> {
    if !observed.member_list_known {
        return Some(format!("this is done, and no member of {cluster} says how the cluster is"));
    }
    let model = observed.model();
    let (voters, healthy) = (model.voter_count(), model.healthy_voters());
    let unhealthy: Vec<&str> = observed
        .members
        .iter()
        .filter(|seen| seen.standing != Standing::Healthy)
        .filter_map(|seen| Some(seen.member.as_ref()?.name.as_str()).filter(|name| !name.is_empty()))
        .collect();
    if healthy == voters {
        return None;
    }
    let state = if model.has_quorum() { "degraded" } else { "without quorum" };
    let names = if unhealthy.is_empty() { String::new() } else { format!("; not healthy: {}", unhealthy.join(", ")) };
    Some(format!("this is done, and {cluster} is {state}: {healthy} of {voters} voters healthy{names}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::{Id, Member};
    use crate::cluster::observed::{MemberSeen, Role};

    fn observed(up: &[bool]) -> Observed {
        let members = up.iter().enumerate().map(|(place, up)| MemberSeen {
            member: Some(Member {
                id: Id(place as u64 + 1),
                name: format!("etcd-{}", place + 1),
                peer_urls: vec![format!("http://{place}:2380")],
                client_urls: Vec::new(),
                learner: false,
            }),
            standing: if *up { Standing::Healthy } else { Standing::Unreachable },
            role: Some(Role::Follower),
            ..MemberSeen::without_answer("")
        });
        Observed { members: members.collect(), member_list_known: true, ..Observed::default() }
    }

    #[test]
    fn only_an_unhealthy_cluster_causes_a_warning() {
        let said = |up: &[bool]| warning("c", &observed(up));
        assert_eq!(said(&[true, true, true]), None);
        assert_eq!(
            said(&[true, false, true]).unwrap(),
            "this is done, and c is degraded: 2 of 3 voters healthy; not healthy: etcd-2"
        );
        assert!(said(&[true, false, false]).unwrap().contains("c is without quorum: 1 of 3"));
        assert!(warning("c", &Observed::default()).is_some());
    }
}
