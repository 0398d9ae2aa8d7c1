//! The condition `served`.

use serde::{Deserialize, Serialize};

use crate::base::hint::etcdops;
use crate::cluster::model::quorum_size;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::host::service::ServiceState;
use crate::op::Observations;
use crate::step::condition::progress::{WaitContext, WaitProgress};
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};
use crate::step::explain::describe_exit;
use crate::step::{StepContext, observation};

/// A linearizable read succeeds, and every running member on these hosts is healthy. If too few members are running
/// for quorum, the check reports this and passes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Served {
    /// The hosts.
    #[schemars(extend("x-host" = true))]
    pub by: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Served>("served");

/// An etcd that has run for this many seconds has read its data.
const SETTLED: u64 = 3;

/// The inventory's hosts with their units; `None`: it cannot be asked.
type HostUnits<'a> = Vec<(&'a str, Option<&'a ServiceState>)>;

fn units<'a>(context: &StepContext<'a>, observations: &'a Observations) -> HostUnits<'a> {
    context.cluster.hosts.iter().map(|host| (host.name.as_str(), observations.service(&host.name).ok())).collect()
}

fn runs(unit: Option<&ServiceState>) -> bool {
    unit.is_some_and(ServiceState::is_active)
}

/// The message if too few members run for a quorum.
fn too_few(observed: &Observed, units: &HostUnits<'_>) -> Option<String> {
    let is_voter = |host: &str, unit: Option<&ServiceState>| {
        if observed.member_list_known {
            let mut members = observed.members.iter().filter(|state| state.host.as_deref() == Some(host));
            return members.any(|state| state.member.as_ref().is_some_and(|member| !member.learner));
        }
        // Without a member list, every host with data counts as a voter, and every host that cannot be asked.
        unit.is_none_or(|unit| unit.is_active() || unit.storage.data_dir_exists && !unit.storage.data_dir_empty)
    };
    let voters: Vec<_> = units.iter().filter(|(host, unit)| is_voter(host, *unit)).collect();
    let running = voters.iter().filter(|(_, unit)| runs(*unit)).count();
    let down: Vec<&str> = voters.iter().filter(|(_, unit)| !runs(*unit)).map(|(host, _)| *host).collect();
    (running < quorum_size(voters.len())).then(|| {
        format!(
            "{running} of {} members run and wait for a quorum, which needs {}; start etcd on: {}",
            voters.len(),
            quorum_size(voters.len()),
            down.join(", ")
        )
    })
}

impl Condition for Served {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let by = self.by.join(", ");
        format!("{by}: healthy, with quorum once enough members are running")
    }

    fn progress(
        &self,
        context: &StepContext<'_>,
        latest: &Observations,
        periodic: &Observations,
    ) -> Option<WaitProgress> {
        let ours = units(context, latest).into_iter().filter(|(host, _)| self.by.iter().any(|by| by == host));
        let mut units = ours.filter_map(|(host, unit)| Some((host, unit?)));
        let watch = WaitContext { context, latest, periodic };
        match units.find(|(_, unit)| !unit.is_active() || unit.is_restarting()) {
            Some((host, unit)) => Some(WaitProgress::for_member(watch, host, [None, None], Some(unit))),
            None => Some(WaitProgress::for_cluster(watch, latest.cluster().ok()?, &|host| {
                self.by.iter().any(|by| by == host)
            })),
        }
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let observed = observations.cluster();
        let units = units(context, observations);
        let observed = observed?;

        if let Some(saw) = self.not_running(observed, &units) {
            return refuse(saw, etcdops("health"));
        }
        if !observed.quorum_verified
            && let Some(reason) = too_few(observed, &units)
        {
            return Ok(reason);
        }

        let ours = |state: &&MemberState| state.host.as_ref().is_some_and(|host| self.by.contains(host));
        let still_runs =
            |state: &&MemberState| units.iter().any(|(host, unit)| state.host.as_deref() == Some(host) && runs(*unit));
        let unhealthy = observed.members.iter().filter(ours).filter(still_runs);
        let unhealthy: Vec<String> = unhealthy
            .filter(|state| state.standing != MemberHealth::Healthy)
            .map(observation::describe_member)
            .collect();

        match (observed.quorum_verified, unhealthy.is_empty()) {
            (true, true) => Ok("they serve".to_owned()),
            (true, false) => refuse(format!("not healthy: {}", unhealthy.join(", ")), etcdops("health")),
            (false, _) => refuse(
                format!("enough members are running, but no linearizable read succeeds: {}", unhealthy.join(", ")),
                etcdops("health"),
            ),
        }
    }
}

impl Served {
    /// Started hosts on which etcd does not run, or not for long enough: an etcd that cannot read its data ends in its first seconds.
    fn not_running(&self, observed: &Observed, units: &HostUnits<'_>) -> Option<String> {
        // A removed member runs until another member reports the removal.
        let may_be_removed = |host: &str| {
            let is_listed = observed.members.iter().any(|state| state.host.as_deref() == Some(host));
            observed.quorum_verified && observed.member_list_known && !is_listed
        };
        let ours = units.iter().filter(|(host, _)| self.by.iter().any(|by| by == host));
        let known = ours.filter_map(|(host, unit)| Some((*host, (*unit)?)));
        let mut found = known.filter_map(|(host, unit)| {
            if !unit.is_active() || unit.is_restarting() {
                return Some(format!("etcd on {host} has exited{}", describe_exit(unit, host)));
            }
            let is_inconclusive = unit.unit.sub != "running" || may_be_removed(host);
            let is_new = is_inconclusive && unit.process.age.is_some_and(|age| age < SETTLED);
            is_new.then(|| format!("etcd on {host} has only just started"))
        });
        found.next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ActiveState, ProcessState, StorageState, UnitState};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    /// Four hosts with data, of which the first two were started. The arguments select which are running and healthy.
    fn judged(running: [bool; 4], quorum: bool, healthy: [bool; 4]) -> String {
        let members = healthy.iter().enumerate().map(|(place, healthy)| MemberState {
            host: Some(format!("etcd-{}", place + 1)),
            standing: if *healthy { MemberHealth::Healthy } else { MemberHealth::Unreachable },
            ..MemberState::unreachable("http://h:1")
        });
        let observed = Observed { quorum_verified: quorum, members: members.collect(), ..Observed::default() };
        let unit = |runs: &bool| {
            let service = ServiceState {
                unit: UnitState {
                    active: if *runs { ActiveState::Active } else { ActiveState::Inactive },
                    ..UnitState::default()
                },
                storage: StorageState { data_dir_exists: true, ..StorageState::default() },
                ..ServiceState::default()
            };
            Observation::Host(HostResponse::Service(Box::new(service)))
        };
        let observations: Vec<Observation> =
            std::iter::once(Observation::Cluster(Box::new(observed))).chain(running.iter().map(unit)).collect();
        let by = vec!["etcd-1".to_owned(), "etcd-2".to_owned()];
        let mut message = String::new();
        with_context(|context| {
            message = match (Served { by }).evaluate_with(context, &observations) {
                Ok(saw) => format!("holds: {saw}"),
                Err(Unmet::Failed { detail, .. }) => format!("not: {detail}"),
                Err(Unmet::Unknown(reason)) => format!("unknown: {reason}"),
            }
        });
        message
    }

    #[test]
    fn the_wait_ends_if_too_few_members_run_for_a_quorum() {
        let none = [false; 4];
        assert_eq!(
            judged([true, true, false, false], false, none),
            "holds: 2 of 4 members run and wait for a quorum, which needs 3; start etcd on: etcd-3, etcd-4"
        );
        let message = judged([true, true, true, false], false, none);
        assert!(
            message.starts_with("not: enough members are running") && message.contains("etcd-1, etcd-2"),
            "{message}"
        );
        assert_eq!(judged([true; 4], true, [true, true, true, false]), "holds: they serve");
    }

    #[test]
    fn an_etcd_without_a_member_must_run_for_some_seconds() {
        let observed = Observed { quorum_verified: true, member_list_known: true, ..Observed::default() };
        let service = |age: u64| ServiceState {
            unit: UnitState { active: ActiveState::Active, sub: "running".to_owned(), ..UnitState::default() },
            process: ProcessState { age: Some(age), ..ProcessState::default() },
            ..ServiceState::default()
        };
        let served = Served { by: vec!["etcd-3".to_owned()] };
        let says = |age: u64| served.not_running(&observed, &vec![("etcd-3", Some(&service(age)))]);
        assert_eq!(says(1).as_deref(), Some("etcd on etcd-3 has only just started"));
        assert_eq!(says(SETTLED), None);
        let unknown = Observed { member_list_known: false, ..observed.clone() };
        assert_eq!(served.not_running(&unknown, &vec![("etcd-3", Some(&service(1)))]), None);
    }

    #[test]
    fn every_started_member_must_be_healthy() {
        let healthy = [true, false, true, true];
        assert_eq!(judged([true; 4], true, healthy), "not: not healthy: etcd-2");
        let ended = judged([true, false, true, true], true, healthy);
        assert!(ended.starts_with("not: etcd on etcd-2 has exited"), "{ended}");
    }
}
