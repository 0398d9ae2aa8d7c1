//! The condition `defrag_room`.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::base::size::format_bytes;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::op::{self, EtcdResponse, Observations, Query};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};

/// The members' disks have space for the second database file that defragmentation writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DefragSpace {
    /// The hosts of the members.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// The key history is compacted first, so only the current keys need space.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compacted: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<DefragSpace>("defrag_room").overridable();

/// The least that stays free besides the new database: the log grows meanwhile.
const MARGIN: u64 = 16 << 20;

/// The free space that the defragmentation of a database with this many bytes in use needs.
fn add_margin(used: u64) -> u64 {
    used.saturating_add(used / 10).saturating_add(MARGIN)
}

impl DefragSpace {
    /// The space that the member needs. If etcd does not report the size in use, the total size is assumed.
    fn find_needed(&self, member: &MemberState, free: u64, observations: &Observations) -> Option<u64> {
        let needed = add_margin(member.db_size_in_use.or(member.db_size)?);
        if !self.compacted || needed <= free {
            return Some(needed);
        }

        // Reading all keys is expensive, so it is done only if the result matters. If it fails, the history counts.
        let measured = observations.cluster().ok().and_then(|observed| measure_keys(observed, observations));
        Some(measured.map_or(needed, |bytes| add_margin(bytes).min(needed)))
    }
}

/// The size of the current keys. All members have the same, so one voter is asked, if possible a healthy one.
fn measure_keys(observed: &Observed, observations: &Observations) -> Option<u64> {
    let is_voter = |state: &&MemberState| state.member.as_ref().is_some_and(|member| !member.learner);
    let voters = observed.members.iter().filter(is_voter).filter(|state| state.db_size.is_some());
    let voter = voters.min_by_key(|state| state.standing != MemberHealth::Healthy)?;

    match observations.read::<EtcdResponse>(&Query::LiveSize { endpoint: voter.endpoint.clone() }) {
        Ok(EtcdResponse::Measured(bytes)) => Some(*bytes),
        _ => None,
    }
}

impl Condition for DefragSpace {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        if self.on.is_empty() {
            return "the disk has space for a second copy of the database, which cannot be checked here".to_owned();
        }
        let have = if self.on.len() == 1 { "has" } else { "have" };
        format!("{} {have} space for a second copy of the database", self.on.join(", "))
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        if self.on.is_empty() {
            return Ok("no host to check".to_owned());
        }

        let observed = observations.cluster();
        let services = observations.query_hosts(&self.on, &op::InspectService);
        let observed = observed?;

        let mut short = Vec::new();
        let mut known = Vec::new();
        for (host, service) in services {
            let service = service?;
            let Some(disk) = &service.storage.data_disk else {
                known.push(format!("{host} does not report its free space"));
                continue;
            };
            let needed = observed.on_host(host).and_then(|member| self.find_needed(member, disk.free, observations));
            let Some(needed) = needed else {
                return Err(Unmet::Unknown(format!("the member on {host} does not report the size of its database")));
            };

            let free = format_bytes(disk.free);
            if disk.free < needed {
                let path = service.storage.data_dir.as_deref().unwrap_or("etcd's data");
                short.push(format!("{host} has only {free} free for {path}, {} needed", format_bytes(needed)));
            } else {
                known.push(format!("{host} has {free} free"));
            }
        }

        if short.is_empty() {
            return Ok(known.join(", "));
        }
        refuse(
            format!("{}: defragmentation would fill the disk", short.join("; ")),
            Hint::repair(
                "free disk space on the host, then try again. The space is needed only during defragmentation",
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{DiskState, ServiceState, StorageState};
    use crate::op::host::HostResponse;
    use crate::op::{CallError, Fault, Observation};
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::{cluster_observations, three_voters, with_context};

    fn unit(free: Option<u64>) -> Observation {
        let data_disk = free.map(|free| DiskState { free, total: 1 << 40, device: None });
        Observation::Host(HostResponse::Service(Box::new(ServiceState {
            storage: StorageState { data_disk, ..StorageState::default() },
            ..ServiceState::default()
        })))
    }

    /// The verdict about etcd-1 and etcd-2, whose databases have 60 MiB.
    fn judged(in_use: Option<u64>, units: [Observation; 2]) -> Verdict {
        let mut members = three_voters();
        for member in &mut members {
            (member.db_size, member.db_size_in_use) = (Some(60 << 20), in_use);
        }
        let responses: Vec<Observation> = cluster_observations(members).into_iter().chain(units).collect();
        let condition = DefragSpace { on: vec!["etcd-1".to_owned(), "etcd-2".to_owned()], compacted: false };
        let mut verdict = None;
        with_context(|context| {
            assert_eq!(condition.queries(context).len(), responses.len());
            verdict = Some(condition.evaluate_with(context, &responses));
        });
        verdict.unwrap()
    }

    #[test]
    fn the_used_part_must_fit_on_every_disk_with_a_margin() {
        let (plenty, used) = (1 << 30, Some(40 << 20));
        assert!(judged(used, [unit(Some(plenty)), unit(Some(60 << 20))]).is_ok());
        for free in [0, 22 << 20, 41 << 20, 59 << 20] {
            let Err(Unmet::Failed { detail, hint }) = judged(used, [unit(Some(plenty)), unit(Some(free))]) else {
                panic!("{free} bytes are not enough");
            };
            assert!(
                detail.starts_with("etcd-2 has only ") && detail.contains("60 MiB needed") && hint.is_some(),
                "{detail}"
            );
        }
        // etcd 3.3 does not report how much is in use.
        assert!(matches!(judged(None, [unit(Some(plenty)), unit(Some(60 << 20))]), Err(Unmet::Failed { .. })));
    }

    #[test]
    fn unreachable_host_is_not_assumed_to_have_space() {
        let failed = Observation::Failed(CallError::new(Fault::Connect, "look", "etcd-2", "no route"));
        assert!(matches!(judged(Some(1), [unit(Some(1 << 30)), failed]), Err(Unmet::Unknown(_))));
        assert!(judged(Some(1), [unit(Some(1 << 30)), unit(None)]).is_ok(), "it answers, and does not know");
    }
}
