//! Collects what `step::explain` needs to find the cause of an unhealthy member.

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::MemberState;
use crate::findings::Outcome;
use crate::host::service::LinkFault;
use crate::observe::Evidence;
use crate::step::explain::{Explanation, HOST, Investigation, MemberEvidence, Reason};
use crate::step::peer_links::mtu_hint;

/// `None`: the member has no host.
pub(super) fn case<'a>(
    evidence: &'a Evidence,
    cluster: &'a ClusterConfig,
    state: &'a MemberState,
) -> Option<Investigation<'a>> {
    let own = state.host.as_deref()?;
    let party = |host: &'a str| {
        let party = MemberEvidence::from_observed(host, &evidence.observed);
        MemberEvidence {
            member: party.member.or_else(|| evidence.last_known_member_on(cluster, host)),
            service: evidence.services.get(host).and_then(|service| service.as_ref().ok()),
            log: evidence.logs.get(host),
            ..party
        }
    };
    let others = evidence.observed.members.iter().filter_map(|other| other.host.as_deref());
    Some(Investigation {
        cluster,
        observed: &evidence.observed,
        subject: MemberEvidence { state: Some(state), ..party(own) },
        others: others.filter(|host| *host != own).map(party).collect(),
    })
}

/// A peer that the member cannot exchange messages with, by the test of new connections. That test reports its details as a problem of its own.
pub(super) fn cut_link(evidence: &Evidence, case: &Investigation<'_>) -> Option<Explanation> {
    let own = case.subject.host;
    case.others.iter().filter(|other| other.is_working_peer(case.observed)).find_map(|other| {
        let incoming = evidence.links.connection(other.host, own);
        let (text, hint) = match evidence.links.between(own.min(other.host), own.max(other.host)) {
            // Unlike a blocked port, this also stalls the connections that the member opens itself.
            _ if matches!(incoming, Outcome::Failed(cause) if cause == LinkFault::LargePackets.summary()) => {
                (format!("large packets from {} are dropped", other.host), mtu_hint(HOST))
            }
            Outcome::Failed(text) => {
                (text, Hint::text("Fix the connection between their peer ports").and_run(etcdops("health")))
            }
            Outcome::Passed | Outcome::NotChecked(_) => return None,
        };
        Some(Explanation { text, hint, reason: Reason::LinkFails, is_permanent: false, evidence: None })
    })
}
