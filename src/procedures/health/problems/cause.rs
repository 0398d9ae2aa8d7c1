//! Collects what `step::explain` needs to find the cause of an unhealthy member.

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::observed::MemberSeen;
use crate::findings::Outcome;
use crate::observe::Evidence;
use crate::step::explain::{Case, Explanation, Party, Reason};

/// `None`: the member has no host.
pub(super) fn case<'a>(evidence: &'a Evidence, cluster: &'a ClusterConfig, seen: &'a MemberSeen) -> Option<Case<'a>> {
    let own = seen.host.as_deref()?;
    let party = |host: &'a str| {
        let party = Party::on(host, &evidence.observed);
        let is_there = |member: &&Member| cluster.host_of_member(member).is_some_and(|home| home.name == host);
        Party {
            member: party.member.or_else(|| evidence.remembered.iter().find(is_there)),
            service: evidence.services.get(host).and_then(|service| service.as_ref().ok()),
            log: evidence.logs.get(host),
            ..party
        }
    };
    let others = evidence.observed.members.iter().filter_map(|other| other.host.as_deref());
    Some(Case {
        cluster,
        observed: &evidence.observed,
        subject: Party { seen: Some(seen), ..party(own) },
        others: others.filter(|host| *host != own).map(party).collect(),
    })
}

/// A peer that the member cannot exchange messages with, by the test of new connections. That test reports its details as a problem of its own.
pub(super) fn cut_link(evidence: &Evidence, case: &Case<'_>) -> Option<Explanation> {
    let own = case.subject.host;
    case.others.iter().filter(|other| other.is_witness(case.observed)).find_map(|other| {
        let Outcome::Failed(text) = evidence.links.between(own.min(other.host), own.max(other.host)) else {
            return None;
        };
        let hint = Hint::when("Fix the connection between their peer ports, then run", etcdops("health"));
        Some(Explanation { text, hint, reason: Reason::LinkFails, is_permanent: false, evidence: None })
    })
}
