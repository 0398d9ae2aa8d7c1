//! The action `etcd.defragment`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::base::hint::Hint;
use crate::base::quote::join;
use crate::base::size::format_bytes;
use crate::cluster::observed::{MemberState, Observed};
use crate::host::service::ServiceState;
use crate::op::{Call, CallError, CallTarget, EtcdOp, EtcdResponse, Observations, Reply};
use crate::step::effects::ClusterEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, Output, Probe, SUMMARY_KEY, StepContext, membership, not_yet, observation,
};

/// Defragments a member's database. The member serves no requests meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdDefragment {
    /// Host, name or hex ID.
    pub member: String,
    /// The member's client URL, for the output of `--manual`.
    #[serde(default)]
    pub endpoint: Option<String>,
    /// The member's host, which is checked for leftover files after a failure.
    #[serde(default)]
    pub host: Option<String>,
    /// Skip the member if less than this percentage of its database is reclaimable.
    #[serde(default)]
    pub min_gain: u64,
}

pub const KIND: ActionKind =
    ActionKind::new::<EtcdDefragment>("etcd.defragment").shows_output().with_outputs(&[Output::SUMMARY]);

impl Action for EtcdDefragment {
    fn effects(&self) -> Effects {
        ClusterEffect::Defragments { member: self.member.clone(), has_host: self.host.is_some() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("defragment")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("defragment the database of {}, which blocks its clients meanwhile", self.member)
    }

    fn needs_root_role(&self, _observed: &Observed) -> bool {
        true
    }

    fn required_members<'o>(&self, observed: &'o Observed) -> Vec<&'o MemberState> {
        observation::find_member(observed, &self.member).into_iter().flatten().collect()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        // `describe_leftovers` reads the service if the call has failed.
        let member = self.find_member(observations);
        let _asked = self.service(context, observations);
        let member = member?;
        match member.free_percent() {
            Some(free) if free < self.min_gain => Ok(json!({ SUMMARY_KEY: format!("skipped: {free}% of it is free") })),
            Some(free) => not_yet(format!("{free}% of {} is free", format_bytes(member.db_size.unwrap_or_default()))),
            None => not_yet("this version does not report how much is free"),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let member = self.find_member(observations).ok()?;
        Some(Call {
            to: CallTarget::Etcd { endpoint: member.endpoint.clone(), op: EtcdOp::Defragment { member: member.id() } },
            timeout: rewrite_timeout(context, member.db_size.unwrap_or_default()),
        })
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let of_host = || context.cluster.host(&self.member)?.client_url.clone();
        let endpoint = self.endpoint.clone().or_else(of_host);
        vec![context.call(CallTarget::Etcd {
            endpoint: endpoint.unwrap_or_else(|| format!("CLIENT_URL_OF_{}", self.member)),
            op: EtcdOp::Defragment { member: None },
        })]
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        let Reply::Etcd(EtcdResponse::Defragmented { before, after }) = reply else {
            return None;
        };
        Some(json!({ SUMMARY_KEY: format!("{} -> {}", format_bytes(*before), format_bytes(*after)) }))
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        membership::is_temporary(error)
    }

    /// etcd does not remove its new database if that does not fit on the disk.
    fn describe_leftovers(
        &self,
        context: &StepContext<'_>,
        error: &CallError,
        observations: &Observations,
    ) -> Option<Hint> {
        if error.maybe_done {
            return None;
        }
        let found =
            self.service(context, observations).map_or_default(|service| service.storage.defrag_leftovers.clone());
        if !found.is_empty() {
            return Some(Hint::repair(remove_left(self.host.as_deref().unwrap_or(&self.member), &found)));
        }
        let path = error.message.split_whitespace().find(|word| word.contains("/db.tmp."))?.trim_end_matches(':');
        Some(Hint::repair(format!(
            "this defragmentation may have left {path}, which nothing needs; on {}, while no defragmentation runs there: {}",
            self.place(observations),
            join(["rm", path])
        )))
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(120)
    }
}

impl EtcdDefragment {
    /// The service on the member's host, once a call was made.
    fn service<'a>(&self, context: &StepContext<'_>, observations: &'a Observations) -> Option<&'a ServiceState> {
        observations.service(self.host.as_deref().filter(|_| context.attempts > 0)?).ok()
    }

    /// The member's host, or else its address.
    fn place(&self, observations: &Observations) -> String {
        let host = || {
            self.find_member(observations)
                .ok()
                .map(|found| found.host.clone().unwrap_or_else(|| found.endpoint.clone()))
        };
        self.host.clone().or_else(host).unwrap_or_else(|| self.member.clone())
    }

    fn find_member<'a>(&self, observations: &'a Observations) -> Result<&'a MemberState, String> {
        let found =
            observation::find_member(observations.cluster()?, &self.member).map_err(|twice| twice.to_string())?;
        let found = found.ok_or_else(|| format!("there is no member `{}`", self.member))?;
        match &found.cause {
            Some(cause) if found.db_size.is_none() => Err(cause.message.clone()),
            _ => Ok(found),
        }
    }
}

/// What failed defragmentations have left on a host, and the command that removes it. `left`: the files with their sizes.
pub fn remove_left(host: &str, left: &BTreeMap<String, u64>) -> String {
    let paths = left.keys().map(String::as_str);
    format!(
        "a failed defragmentation has left {} that nothing needs; on {host}, while no defragmentation runs there: {}",
        format_bytes(left.values().sum()),
        join(std::iter::once("rm").chain(paths))
    )
}

/// The size of the largest database in bytes.
pub(super) fn largest(observed: &Observed) -> u64 {
    let sizes = observed.members.iter().filter_map(|member| member.db_size);
    sizes.max().unwrap_or_default()
}

/// The timeout of a call that rewrites a database of this size, on a slow disk that writes 1 MiB/s. The call ends
/// earlier if the member stops responding.
pub(super) fn rewrite_timeout(context: &StepContext<'_>, database: u64) -> Span {
    Span(context.timeout.0 + Duration::from_secs(600 + (database >> 20)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::{Id, Member};
    use crate::host::service::{ServiceState, StorageState};
    use crate::op::host::HostResponse;
    use crate::op::{Fault, Observation, Query};
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, mock_observations, with_context};

    /// Skips members that would gain less than this percentage.
    fn action(min_gain: u64) -> EtcdDefragment {
        EtcdDefragment { member: "a1".to_owned(), endpoint: None, host: None, min_gain }
    }

    /// The member is on no host of the inventory.
    fn cluster_observation(size: u64, in_use: Option<u64>) -> Observation {
        let member = MemberState {
            member: Some(Member {
                id: Id(0xa1),
                name: "etcd-1".to_owned(),
                peer_urls: Vec::new(),
                client_urls: Vec::new(),
                learner: false,
            }),
            db_size: Some(size),
            db_size_in_use: in_use,
            ..MemberState::unreachable("http://etcd-1:2379")
        };
        Observation::Cluster(Box::new(Observed { members: vec![member], ..Observed::default() }))
    }

    #[test]
    fn a_member_with_little_to_gain_is_skipped() {
        with_context(|context| {
            let probe = |size, in_use| action(10).probe_with(context, None, &[cluster_observation(size, in_use)]);
            assert!(probe(1000, Some(950)).is_ok());
            assert!(matches!(probe(1000, Some(900)), Err(NotDone::NotYet(_))));
            assert!(matches!(probe(1000, None), Err(NotDone::NotYet(_))), "etcd 3.3 does not report it");
        });
    }

    #[test]
    fn a_large_database_gets_more_time() {
        with_context(|context| {
            let call = action(0).call_with(context, &[cluster_observation(8 << 30, Some(1))]).unwrap();
            assert!(call.timeout.0 > Duration::from_hours(2));
        });
    }

    #[test]
    fn what_a_failure_leaves_is_named_with_the_command_that_removes_it() {
        let path = "/var/lib/etcd/member/snap/db.tmp.473421858";
        let error = |maybe_done| CallError {
            maybe_done,
            ..CallError::new(Fault::Refused, "defragment", "", format!("write {path}: no space left on device"))
        };
        let left = [(path.to_owned(), 62 << 20)].into();
        let unit = Observation::Host(HostResponse::Service(Box::new(ServiceState {
            storage: StorageState { defrag_leftovers: left, ..StorageState::default() },
            ..ServiceState::default()
        })));
        let responses = [cluster_observation(1000, Some(1)), unit];
        let known = EtcdDefragment { host: Some("etcd-2".to_owned()), ..action(0) };
        with_context(|context| {
            assert_eq!(known.queries(context), [Query::Cluster], "nothing is left before the call");
            let after = StepContext { attempts: 1, ..*context };
            assert_eq!(known.queries(&after), [Query::Cluster, Query::service("etcd-2")]);
            let hint = known
                .describe_leftovers(&after, &error(false), &mock_observations(known.queries(&after), &responses))
                .unwrap()
                .to_string();
            assert!(hint.contains("62 MiB") && hint.contains("on etcd-2, while no"), "{hint}");
            assert!(hint.ends_with(&format!(": rm {path}")), "{hint}");
            // Without its host, etcd's response names the file.
            let hint = action(0)
                .describe_leftovers(
                    &after,
                    &error(false),
                    &mock_observations(action(0).queries(&after), &responses[..1]),
                )
                .unwrap()
                .to_string();
            assert!(hint.contains("on http://etcd-1:2379, ") && hint.ends_with(&format!(": rm {path}")), "{hint}");
            assert_eq!(
                known.describe_leftovers(&after, &error(true), &mock_observations(known.queries(&after), &responses)),
                None,
                "it may still run"
            );
        });
    }
}
