//! The condition `room`.

use serde::{Deserialize, Serialize};

use super::below_quota::Quotas;
use crate::base::hint::{Hint, etcdops};
use crate::base::size::format_bytes;
use crate::cluster::observed::MemberState;
use crate::host::settings::quota::{DEFAULT_QUOTA, format_doubled_argument};
use crate::op::Observations;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// This much data can be written before any member's database reaches its quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QuotaHeadroom {
    /// The amount of data to write.
    #[serde(rename = "for")]
    #[schemars(extend("x-bytes" = true))]
    pub more: u64,
}

pub const KIND: ConditionKind = ConditionKind::new::<QuotaHeadroom>("room").overridable();

impl QuotaHeadroom {
    /// The size of the database afterwards. New data goes into free pages first, and takes a little more than its own bytes.
    fn after(&self, state: &MemberState) -> Option<u64> {
        let size = state.db_size?;
        let in_use = state.db_size_in_use.unwrap_or(size);
        Some(size.max(in_use + self.more + self.more / 10))
    }
}

impl Condition for QuotaHeadroom {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("the databases have space for {} more", format_bytes(self.more))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        if self.more == 0 {
            return Ok("nothing is written".to_owned());
        }

        let observed = observations.cluster();
        let quotas = Quotas::ask(context, observations);
        let observed = observed?;

        let known = observed.members.iter().find_map(|member| quotas.of(member));
        let mut least: Option<u64> = None;
        for member in observed.members.iter().filter(|member| member.member.is_some()) {
            let Some(after) = self.after(member) else { continue };
            let own = quotas.of(member).or(known);
            let quota = own.unwrap_or(DEFAULT_QUOTA);
            if after >= quota {
                let assumed =
                    if own.is_none() { " (etcd's default, because the member does not report its quota)" } else { "" };
                return refuse(
                    format!(
                        "the database of {} would grow to {}, and its quota is {}{assumed}: etcd would refuse every write (NOSPACE)",
                        member.member.as_ref().map_or("a member", |member| member.name.as_str()),
                        format_bytes(after),
                        format_bytes(quota)
                    ),
                    Hint::when("write fewer keys, or free space", etcdops("defrag").arg("--compact")).or(Hint::when(
                        "raise quota-backend-bytes",
                        etcdops("settings set").arg(format_doubled_argument(after)),
                    )),
                );
            }
            least = Some(least.map_or(quota - after, |least| least.min(quota - after)));
        }

        match least {
            Some(least) => Ok(format!("{} are left afterwards", format_bytes(least))),
            None => Ok("no member reports its size".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ServiceState, UnitState};
    use crate::host::settings::quota::SETTING;
    use crate::host::settings::{Setting, SettingFrom};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::{cluster_observations, member, with_context};

    #[test]
    fn writing_more_than_the_quota_takes_is_refused() {
        let judged = |more: u64, in_use: u64, quota: Option<u64>| {
            let mut member = member(1, "etcd-1", false);
            (member.db_size, member.db_size_in_use, member.db_quota) = (Some(1 << 30), Some(in_use), quota);
            let mut verdict = None;
            with_context(|context| {
                verdict =
                    Some(QuotaHeadroom { more }.evaluate_with(context, &cluster_observations(vec![member.clone()])));
            });
            verdict.unwrap()
        };
        let half = 1 << 29;
        assert!(judged(half, half, Some(2 << 30)).is_ok());
        assert!(judged(2 * half, 2 * half, Some(8 << 30)).is_ok());
        assert!(matches!(judged(2 * half, 2 * half, Some(2 << 30)), Err(Unmet::Failed { .. })));
        let Err(Unmet::Failed { detail, .. }) = judged(4 * half, 0, None) else { panic!() };
        assert!(detail.contains("its quota is 2 GiB (etcd's default"), "{detail}");
    }

    /// Up to etcd 3.5 a member does not report it.
    #[test]
    fn the_quota_is_read_on_the_host_of_a_member() {
        let judged = |exists: bool| {
            let mut member = member(1, "etcd-1", false);
            member.db_size = Some(3 << 30);
            let setting = Setting { value: (8_u64 << 30).to_string(), from: SettingFrom::Flag };
            let settings = [(SETTING.to_owned(), setting)].into();
            let unit = ServiceState {
                unit: UnitState { exists, ..UnitState::default() },
                settings,
                ..ServiceState::default()
            };
            let mut responses = cluster_observations(vec![member]);
            responses.push(Observation::Host(HostResponse::Service(Box::new(unit))));
            let mut verdict = None;
            with_context(|context| verdict = Some(QuotaHeadroom { more: 1 << 30 }.evaluate_with(context, &responses)));
            verdict.unwrap()
        };
        assert!(judged(true).is_ok());
        assert!(judged(false).is_err());
        with_context(|context| assert!(QuotaHeadroom { more: 0 }.queries(context).is_empty()));
    }
}
