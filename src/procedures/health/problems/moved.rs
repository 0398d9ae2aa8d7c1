//! Running members whose peer URLs have addresses that their hosts no longer use.

use super::host_or_name;
use crate::base::hint::etcdops;
use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberState, Symptom};
use crate::findings::problem::{Code, Problem, critical};
use crate::host::service::ServiceState;
use crate::observe::Evidence;
use crate::procedures::health::verdict::{Quorum, answers_without_leader, voters};

/// `None`: enough members are at the expected addresses, or too few run to decide.
pub(super) fn problem(evidence: &Evidence, cluster: &ClusterConfig, quorum: Quorum) -> Option<Problem> {
    let waiting: Vec<&MemberState> = voters(evidence).filter(|state| runs_without_leader(evidence, state)).collect();
    let gone: Vec<(&str, String)> =
        waiting.iter().filter_map(|state| old_and_new_url(evidence, cluster, state)).collect();
    if waiting.len() < quorum.needed || gone.is_empty() || waiting.len() - gone.len() >= quorum.needed {
        return None;
    }
    let old: Vec<&str> = gone.iter().map(|(old, _)| *old).collect();
    let new: Vec<&str> = gone.iter().map(|(_, new)| new.as_str()).collect();
    let hosts: Vec<String> = waiting.iter().map(|state| host_or_name(state)).collect();
    Some(critical(
        Code::PeerAddressesChanged,
        format!(
            "Quorum is lost because peer addresses changed. No data is lost. {} still use the peer URLs {}, but the hosts are now at {}.",
            and_list(&hosts),
            old.join(", "),
            new.join(", ")
        ),
        etcdops("recover"),
    ))
}

/// Whether the member runs without a leader: by its own response, or because its unit is active and its client port
/// accepts connections without responding.
pub(super) fn runs_without_leader(evidence: &Evidence, state: &MemberState) -> bool {
    let runs = evidence.service_of(state).is_some_and(ServiceState::is_active);
    // A member whose port cannot be reached from here may have a leader.
    answers_without_leader(evidence, state) || runs && accepts_and_is_silent(state)
}

/// Whether the member's client port accepts connections without responding. The kernel also accepts them for a process
/// that hangs.
pub(super) fn accepts_and_is_silent(state: &MemberState) -> bool {
    state.symptom() == Some(Symptom::Silent)
}

/// The peer URL that the others dial and the member's current one, if they differ.
fn old_and_new_url<'a>(
    evidence: &'a Evidence,
    cluster: &ClusterConfig,
    state: &'a MemberState,
) -> Option<(&'a str, String)> {
    let host = state.host.as_ref()?;
    let member = state.member.as_ref().or_else(|| evidence.last_known_member_on(cluster, host));
    let listed = &member?.peer_urls;
    let set = evidence.service_of(state).and_then(|service| service.setting("initial-advertise-peer-urls"));
    let now = set.map(str::to_owned).or_else(|| cluster.host(host)?.peer_url.clone())?;
    let same = |url: &String| now.split(',').any(|own| own.trim().trim_end_matches('/') == url.trim_end_matches('/'));
    (!listed.iter().any(same)).then(|| (listed.first().map_or("", String::as_str), now))
}
