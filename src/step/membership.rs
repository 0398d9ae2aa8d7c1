//! Shared parts of the actions that change members: the member list, the endpoint for calls, checks and temporary errors.

use std::collections::BTreeSet;

use super::{Infeasible, StepContext};
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::inventory::address::parse_address;
use crate::cluster::member::{Id, Member};
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::op::{Call, CallError, CallTarget, EtcdOp, Observations, Rejection};

/// How long a change may still take effect after its response was lost. This exceeds etcd's proposal timeout of 5 s
/// plus two elections of 1 s.
pub(crate) const PROPOSAL_TIMEOUT: Span = Span::seconds(8);

/// The cluster, if a member has reported the member list.
pub fn require_member_list(observations: &Observations) -> Result<&Observed, String> {
    let observed = observations.cluster()?;
    if observed.member_list_known {
        return Ok(observed);
    }
    // After a permanent loss of quorum, no member will ever report the list again.
    Err(format!("no member returns the member list. If the cluster is lost: {}", etcdops("recover")))
}

pub(crate) fn is_healthy_voter(state: &MemberState) -> bool {
    state.standing == MemberHealth::Healthy && matches!(state.role, Some(Role::Leader | Role::Follower))
}

/// A call to the leader, or to any healthy voter if no leader is known.
pub(crate) fn call_leader(context: &StepContext<'_>, observations: &Observations, op: EtcdOp) -> Option<Call> {
    let observed = observations.cluster().ok()?;
    let leader = observed.leader.and_then(|leader| observed.by_id(leader));
    let healthy = |state: &&MemberState| is_healthy_voter(state);
    let through = leader.filter(healthy).or_else(|| observed.members.iter().find(healthy))?;
    Some(context.call(CallTarget::Etcd { endpoint: through.endpoint.clone(), op }))
}

/// The call as shown by `--manual`. It lists all endpoints, because the first may be down.
pub(crate) fn manual_calls(context: &StepContext<'_>, op: EtcdOp) -> Vec<Call> {
    let endpoint = match context.cluster.endpoints.as_slice() {
        [] => "ENDPOINTS".to_owned(),
        some => some.join(","),
    };
    vec![context.call(CallTarget::Etcd { endpoint, op })]
}

/// Returns a message and a hint for a member that was added but never started.
pub fn describe_unstarted_member(id: Id, host: Option<&str>) -> (String, Hint) {
    let (place, complete) = match host {
        Some(host) => (format!(" on {host}"), etcdops("add-member").arg(host) + " completes the addition"),
        None => (String::new(), Hint::text("start etcd on its host")),
    };
    let hint = Hint::when(complete + "; or remove it", etcdops("remove-member").arg(id));
    (format!("{id}{place} is a member that has never started"), hint)
}

/// A member that was added and has not started. It counts as down, as in etcd.
pub fn unstarted_member(learner: bool) -> ModelMember {
    ModelMember {
        id: None,
        name: String::new(),
        host: None,
        peer_urls: Vec::new(),
        client_urls: Vec::new(),
        learner,
        up: false,
        version: None,
    }
}

pub(crate) fn same_urls(one: &[String], other: &[String]) -> bool {
    let set =
        |urls: &[String]| -> BTreeSet<String> { urls.iter().map(|url| url.trim_end_matches('/').to_owned()).collect() };
    set(one) == set(other)
}

/// The peer URLs in a comma-separated list.
pub(crate) fn split_urls(text: &str) -> Vec<String> {
    text.split(',').map(|url| url.trim().trim_end_matches('/').to_owned()).filter(|url| !url.is_empty()).collect()
}

/// Checks whether etcd can parse these peer URLs. etcd accepts an update of a member without this check, but each of the other members
/// exits when it receives a URL that it cannot parse, and again at every start (seen with 3.5.35: the whole cluster was lost).
pub(crate) fn check_url_syntax(urls: &[String]) -> Result<(), String> {
    let is_valid = |url: &&String| url.contains("://") && parse_address(url, false).is_ok();
    match urls.iter().find(|url| !is_valid(url)) {
        Some(url) => Err(format!(
            "etcd cannot read the peer URL `{url}`. Use only scheme, host and port, such as https://etcd-1:2380. Any other form makes members exit at every start"
        )),
        None => Ok(()),
    }
}

/// Checks whether the member `own` can have these peer URLs; `None`: a new member.
pub(crate) fn check_urls(urls: &[String], own: Option<&ModelMember>, model: &Model) -> Result<(), Infeasible> {
    if urls.is_empty() {
        return Err("no peer URL is given, and the inventory knows none for the host".to_owned().into());
    }
    check_url_syntax(urls)?;
    let has =
        |member: &&ModelMember, url: &String| member.peer_urls.iter().any(|known| known.trim_end_matches('/') == url);
    for url in urls {
        if let Some(other) = model.members.iter().find(|member| Some(*member) != own && has(member, url)) {
            let id = other.id.map_or_default(|id| id.to_string());
            if other.name.is_empty() {
                let reason = format!("member {id}, which has never started, has the peer URL {url} already");
                let remove = etcdops("remove-member").arg(id);
                let hint = Hint::when("if it is left over from an earlier attempt, remove it first", remove);
                return Err(Infeasible { reason, hint: Some(hint) });
            }
            return Err(format!("member {id} ({}) has the peer URL {url} already", other.name).into());
        }
    }
    Ok(())
}

/// Checks whether etcd accepts a new member, learner or not, with these voters up. Until 3.5.30 and 3.6.11, all voters must be up.
pub(crate) fn check_can_add(model: &Model) -> Result<(), String> {
    let voters = model.voter_count();
    let enough = match model.lowest_version() {
        Some(version) if version.add_needs_only_quorum() => crate::cluster::model::quorum_size(voters + 1),
        _ => voters,
    };
    if voters < 2 || model.healthy_voters() >= enough {
        return Ok(());
    }
    Err(format!(
        "etcd refuses to add a member while {} of {voters} voters are healthy ({enough} needed). Start, replace or remove the failed member first",
        model.healthy_voters()
    ))
}

/// Whether an error is temporary: a member was (re)started less than five seconds ago, or an election is under way.
pub(crate) fn is_temporary(error: &CallError) -> bool {
    matches!(error.rejection, Some(Rejection::UnhealthyCluster | Rejection::Election | Rejection::Overloaded))
}

/// etcd refuses changes until the member that receives them has been connected to enough voters for 5 s.
pub(crate) fn retry_delay_after_start(error: &CallError) -> Option<Span> {
    error.is(Rejection::UnhealthyCluster).then_some(Span::seconds(5))
}

/// `name=url` for the peer URLs of these members, in the initial cluster of a new member with the name `own`. etcd compares only the URLs,
/// but requires unique names: members that share a name, or have none yet, get the names of their hosts.
pub fn initial_cluster_entries(context: &StepContext<'_>, members: &[&Member], own: &str) -> Vec<String> {
    let with_name = |name: &str| members.iter().filter(|member| member.name == name).count();
    let unique_name = |member: &Member| {
        if member.has_started() && member.name != own && with_name(&member.name) == 1 {
            return member.name.clone();
        }
        let host = member.peer_urls.iter().find_map(|url| context.cluster.host_of_url(url));
        let host = host.filter(|host| host.name != own && with_name(&host.name) == 0);
        host.map_or_else(|| member.id.to_string(), |host| host.name.clone())
    };
    let urls = members.iter().flat_map(|member| {
        let name = unique_name(member);
        member.peer_urls.iter().map(move |url| format!("{name}={url}"))
    });
    urls.collect()
}

/// The entries of an initial cluster, sorted so that the text does not depend on the order of the member list.
pub fn format_initial_cluster(named_urls: impl Iterator<Item = String>) -> String {
    let mut parts: Vec<String> = named_urls.collect();
    parts.sort();
    parts.join(",")
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::Value;

    use super::{check_url_syntax, same_urls};
    use crate::base::duration::Span;
    use crate::base::id::RunId;
    use crate::cluster::host::{ClusterConfig, Host};
    use crate::cluster::member::{Id, Member};
    use crate::cluster::observed::{MemberHealth, MemberListView, MemberState, Observed, Role};
    use crate::cluster::version::Version;
    use crate::op::{Call, Observation, Observations, Query};
    use crate::step::{Action, Probe, StepContext};

    fn host(number: u64) -> Host {
        Host { peer_url: Some(format!("http://etcd-{number}:2380")), ..Host::named(&format!("etcd-{number}")) }
    }

    pub(crate) fn with_context(test: impl FnOnce(&StepContext<'_>)) {
        let cluster = ClusterConfig {
            hosts: (1..=4).map(host).collect(),
            ..crate::cluster::inventory::ClusterEntry::empty("c").config
        };
        let run = RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1);
        test(&StepContext {
            cluster: &cluster,
            host: None,
            run: &run,
            step: "step",
            dead_hosts: &[],
            timeout: Span::seconds(5),
            attempts: 0,
            last_attempt: 0,
        });
    }

    /// Pairs each query with the response at the same index.
    pub(crate) fn mock_observations(queries: Vec<Query>, responses: &[Observation]) -> Observations {
        queries.into_iter().zip(responses.iter().cloned()).collect()
    }

    /// Runs an action against canned responses, given in the order of its probe's queries.
    pub(crate) trait ActionTestExt: Action {
        fn queries(&self, context: &StepContext<'_>) -> Vec<Query> {
            Observations::required_queries(|observations| self.probe(context, None, observations))
        }

        fn probe_with(&self, context: &StepContext<'_>, before: Option<&Value>, responses: &[Observation]) -> Probe {
            self.probe(context, before, &mock_observations(self.queries(context), responses))
        }

        fn call_with(&self, context: &StepContext<'_>, responses: &[Observation]) -> Option<Call> {
            self.next_call(context, &mock_observations(self.queries(context), responses))
        }
    }

    impl<A: Action> ActionTestExt for A {}

    pub(crate) fn with_host_context(host: &str, test: impl FnOnce(&StepContext<'_>)) {
        let host = Host::named(host);
        with_context(|context| {
            test(&StepContext { host: Some(&host), ..*context });
        });
    }

    /// A healthy member `number` on host `etcd-NUMBER`; without a name it has not started.
    pub(crate) fn member(number: u64, name: &str, learner: bool) -> MemberState {
        let started = !name.is_empty();
        MemberState {
            member: Some(Member {
                id: Id(number),
                name: name.to_owned(),
                peer_urls: vec![format!("http://etcd-{number}:2380")],
                client_urls: Vec::new(),
                learner,
            }),
            host: Some(format!("etcd-{number}")),
            standing: if started { MemberHealth::Healthy } else { MemberHealth::Unreachable },
            role: Some(match (started, learner, number) {
                (false, ..) => Role::Unstarted,
                (_, true, _) => Role::Learner,
                (_, _, 1) => Role::Leader,
                _ => Role::Follower,
            }),
            version: Some(Version::new(3, 5, 16)),
            leader: Some(Id(1)),
            raft_term: started.then_some(2),
            own_list: if started { MemberListView::Same } else { MemberListView::Unknown },
            ..MemberState::unreachable(&format!("http://etcd-{number}:2379"))
        }
    }

    pub(crate) fn three_voters() -> Vec<MemberState> {
        (1..=3).map(|number| member(number, &format!("etcd-{number}"), false)).collect()
    }

    pub(crate) fn observed(members: Vec<MemberState>) -> Observed {
        Observed { leader: Some(Id(1)), quorum_verified: true, member_list_known: true, members, ..Observed::default() }
    }

    pub(crate) fn cluster_observations(members: Vec<MemberState>) -> Vec<Observation> {
        vec![Observation::Cluster(Box::new(observed(members)))]
    }

    #[test]
    fn malformed_peer_urls_are_rejected() {
        let read = |url: &str| check_url_syntax(&[url.to_owned()]).is_ok();
        for url in ["https://etcd-1:2380", "http://10.0.0.1:2380", "http://[fd00::1]:2380"] {
            assert!(read(url), "{url}");
        }
        for url in [
            "https://etcd-1",
            "https://etcd-1:2380/etcd",
            "https://etcd-1:2380?a=b",
            "https://me@etcd-1:2380",
            "http://fd00::1:2380",
            "etcd-1:2380",
            "",
        ] {
            assert!(!read(url), "{url}");
        }
    }

    #[test]
    fn urls_are_compared_as_sets() {
        let urls = |list: &[&str]| list.iter().map(|url| (*url).to_owned()).collect::<Vec<_>>();
        assert!(same_urls(&urls(&["http://a:1/", "http://b:1"]), &urls(&["http://b:1", "http://a:1"])));
        assert!(!same_urls(&urls(&["http://a:1"]), &urls(&["http://a:1", "http://b:1"])));
    }
}
