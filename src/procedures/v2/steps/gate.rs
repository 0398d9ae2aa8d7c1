//! Keeps a cluster with v2 data from being upgraded to etcd 3.6.

use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::cluster::version::Version;
use crate::op::v2::{READ_TIMEOUT, V2Api, V2Content, V2Member, V2Sources};
use crate::op::{CallError, Observations, Query, check_connections_hint};

pub(super) fn enable_api_hint() -> Hint {
    Hint::when("enable the v2 API first", etcdops("settings set").arg("enable-v2=true"))
}

/// A member that responds but does not show its version may have one.
fn has_v2_store(state: &MemberState) -> bool {
    state.member.is_some() && state.version.map_or(state.standing == MemberHealth::Healthy, Version::has_v2_api)
}

/// The members before 3.6, except for the one on `host`.
pub(super) fn list_other_members(observed: &Observed, host: &str) -> Vec<V2Member> {
    let others = observed.members.iter().filter(|state| has_v2_store(state) && state.host.as_deref() != Some(host));
    others.map(|state| V2Member { endpoint: state.endpoint.clone(), host: state.host.clone() }).collect()
}

/// The v2 content of all members before 3.6, or `None` if there is no such member.
pub(crate) fn query_content<'o>(
    observed: &Observed,
    observations: &'o Observations,
) -> Result<Option<&'o V2Content>, &'o CallError> {
    let old = || observed.members.iter().filter(|state| has_v2_store(state));
    let sources = V2Sources {
        endpoints: old().map(|state| state.endpoint.clone()).collect(),
        hosts: old().filter_map(|state| state.host.clone()).collect(),
        timeout: READ_TIMEOUT,
    };
    (!sources.endpoints.is_empty()).then(|| observations.read(&Query::V2Content(sources))).transpose()
}

/// The reason and the hint, unless the v2 store is known to be empty.
pub(crate) fn refuse_upgrade(content: &V2Content) -> Option<(String, Hint)> {
    let reason = format!("the cluster {}\netcd 3.6 does not support v2 keys, users or roles.", content.describe()?);
    if content.describe_names().is_none() {
        return Some((reason, check_connections_hint()));
    }

    let enable = if content.api == V2Api::Disabled { enable_api_hint() } else { Hint::default() };
    let mut hint = enable
        .line(Hint::when("to keep the keys, copy them to v3", etcdops("migrate-v2")))
        .line(Hint::after("then delete the v2 data", etcdops("migrate-v2").arg("--drop")));
    if content.api == V2Api::Denied {
        hint = hint.line("to log in to the v2 API, add: --user root");
    }
    Some((reason, hint))
}
