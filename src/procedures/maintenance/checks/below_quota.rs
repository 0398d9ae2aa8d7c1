//! The condition `below_quota`. Above the quota, etcd raises NOSPACE again at the next write.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::base::size::format_bytes;
use crate::base::sort::CollectMap;
use crate::cluster::observed::MemberState;
use crate::host::settings::quota::{self, DEFAULT_QUOTA};
use crate::op::Observations;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};

/// Every member's database is below its quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BelowQuota {
    /// Set `false` to skip the check.
    #[serde(default = "crate::step::default_true")]
    pub needed: bool,
    /// The databases were just compacted and defragmented.
    #[serde(default)]
    pub defragmented: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<BelowQuota>("below_quota");

/// Further options for getting below the quota.
fn fewer_keys(size: u64) -> Hint {
    let delete = Hint::text("delete keys (") + etcdops("top") + " shows what fills the database)";
    let raise = etcdops("settings set").arg(quota::format_doubled_argument(size));
    Hint::repair(delete).and_run(etcdops("defrag").arg("--compact")).or(Hint::when("raise quota-backend-bytes", raise))
}

/// The quota that each host of the inventory sets, if its unit can be read.
pub(super) struct Quotas<'a>(BTreeMap<&'a str, u64>);

impl<'a> Quotas<'a> {
    pub(super) fn ask(context: &StepContext<'a>, observations: &Observations) -> Self {
        // SSH is optional here. The callers handle a quota that stays unknown.
        let set = context.cluster.hosts.iter().filter_map(|host| {
            let service = observations.service(&host.name).ok().filter(|service| service.unit.exists)?;
            Some((host.name.as_str(), quota::parse_effective_quota(service.setting(quota::SETTING))))
        });
        Self(set.collect_map())
    }

    /// The quota of a member. Up to 3.5 it does not report it, but its host has the setting.
    pub(super) fn of(&self, member: &MemberState) -> Option<u64> {
        member.db_quota.or_else(|| self.0.get(member.host.as_deref()?).copied())
    }
}

impl Condition for BelowQuota {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "every database is below its quota".to_owned()
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        if !self.needed {
            return Ok("not applicable".to_owned());
        }

        let observed = observations.cluster();
        let quotas = Quotas::ask(context, observations);
        let observed = observed?;
        if !observed.member_list_known {
            return Err(Unmet::Unknown("no member returned the member list".to_owned()));
        }

        let mut alarms = observed.members.iter().flat_map(|member| member.alarms.iter().flatten());
        let is_full = alarms.any(|alarm| alarm == "NOSPACE");
        let mut fullest = (0, 0, DEFAULT_QUOTA, "");
        for member in observed.members.iter().filter(|member| member.member.is_some()) {
            let Some(size) = member.db_size else {
                return Err(Unmet::Unknown(format!("{} does not report the size of its database", member.endpoint)));
            };
            let known = quotas.of(member);
            let name = member.host.as_ref().unwrap_or(&member.endpoint);
            if known.is_none() && is_full {
                return Err(Unmet::Unknown(format!(
                    "the database was full, and neither {name} nor its host reports the quota"
                )));
            }

            let quota = known.unwrap_or(DEFAULT_QUOTA);
            let assumed =
                if known.is_none() { " (etcd's default, because the member does not report its quota)" } else { "" };
            if size >= quota {
                return refuse(
                    format!(
                        "the database of {name} has {} and its quota is {}{assumed}: etcd would raise the alarm again at the \
                         next write",
                        format_bytes(size),
                        format_bytes(quota)
                    ),
                    // Another member may not have been among those that were defragmented.
                    if self.defragmented && member.db_size_in_use.is_none_or(|in_use| in_use >= quota) {
                        fewer_keys(size)
                    } else {
                        etcdops("defrag").arg("--compact") + ", which also disarms it"
                    },
                );
            }
            fullest = fullest.max((size * 100 / quota, size, quota, assumed));
        }

        let (_, size, quota, assumed) = fullest;
        Ok(format!("{} of {} at most{assumed}", format_bytes(size), format_bytes(quota)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::{cluster_observations, three_voters, with_context};

    #[test]
    fn no_quota_is_assumed_while_the_alarm_is_raised() {
        let judged = |alarms: &[&str]| {
            let mut members = three_voters();
            for member in &mut members {
                member.db_size = Some(4 << 20);
                member.alarms = Some(alarms.iter().map(|alarm| (*alarm).to_owned()).collect());
            }
            let mut verdict = None;
            with_context(|context| {
                verdict = Some(
                    BelowQuota { needed: true, defragmented: false }
                        .evaluate_with(context, &cluster_observations(members)),
                );
            });
            verdict.unwrap()
        };
        assert!(matches!(judged(&["NOSPACE"]), Err(Unmet::Unknown(reason)) if reason.contains("reports the quota")));
        assert!(judged(&[]).unwrap().contains("of 2 GiB at most (etcd's default"));
    }

    #[test]
    fn a_database_at_its_quota_keeps_the_alarm() {
        let judge = |size: u64, quota: Option<u64>, defragmented: bool| {
            let mut members = three_voters();
            for member in &mut members {
                (member.db_size, member.db_size_in_use, member.db_quota) = (Some(size), Some(size - 4096), quota);
            }
            let responses = cluster_observations(members);
            let mut message = None;
            with_context(|context| {
                message = Some(BelowQuota { needed: true, defragmented }.evaluate_with(context, &responses));
            });
            message.unwrap()
        };
        let judged = |size: u64, quota: Option<u64>| judge(size, quota, false);
        assert!(
            matches!(judged(16 << 20, Some(16 << 20)), Err(Unmet::Failed { hint: Some(hint), .. }) if hint.to_string().contains("defrag"))
        );
        assert!(matches!(judged(2 << 30, None), Err(Unmet::Failed { .. })));
        assert!(judged(15 << 20, Some(16 << 20)).is_ok());
        // After a defragmentation another one does not help, unless this member had none.
        let Err(Unmet::Failed { hint: Some(hint), .. }) = judge(17 << 20, Some(16 << 20), true) else { panic!() };
        let hint = hint.to_string();
        assert!(hint.starts_with("delete keys") && hint.contains("etcdops top"), "{hint}");
        let Err(Unmet::Failed { hint: Some(hint), .. }) = judge(16 << 20, Some(16 << 20), true) else { panic!() };
        assert!(hint.to_string().starts_with("etcdops defrag"), "{hint}");
    }
}
