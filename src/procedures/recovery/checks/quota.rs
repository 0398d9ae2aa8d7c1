//! The condition `quota`. Above the quota, etcd refuses all writes, and raises NOSPACE again after each disarm.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::base::size::format_bytes;
use crate::host::service::ServiceState;
use crate::host::settings::quota::{SETTING, describe_raise, parse_effective_quota};
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, hosts_or_default, refuse};

/// A database of this size is below the hosts' quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    /// The hosts; default: the step's.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub of: Vec<String>,
    /// The size of the database.
    #[schemars(extend("x-bytes" = true))]
    pub above: u64,
    /// The quota in bytes that the plan sets before etcd starts. Default: the configured quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<u64>,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<Quota>("quota").overridable().defaults_to_step_host(HostParameter::List("of"));

fn quota_at_next_start(service: &ServiceState) -> u64 {
    let at_next_start = service.at_next_start.get(SETTING);
    parse_effective_quota(at_next_start.map_or(service.setting(SETTING), Option::as_deref))
}

impl Condition for Quota {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let of = hosts_or_default(&self.of, context).join(", ");
        format!("the quota of {of} is above {}", format_bytes(self.above))
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let mut least = u64::MAX;
        for (host, service) in observations.query_hosts(hosts_or_default(&self.of, context), &op::InspectService) {
            let service = service?;
            let quota = self.planned.unwrap_or_else(|| quota_at_next_start(service));
            if quota <= self.above {
                return refuse(
                    format!(
                        "the quota of {host} is {}, and the database has {}: etcd would refuse every write (NOSPACE)",
                        format_bytes(quota),
                        format_bytes(self.above)
                    ),
                    Hint::repair(format!(
                        "raise quota-backend-bytes on {host}: {}, then try again",
                        describe_raise(&service.config, self.above)
                    )),
                );
            }
            least = least.min(quota);
        }

        Ok(if least == u64::MAX { "no quota".to_owned() } else { format!("at least {}", format_bytes(least)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{Setting, SettingFrom};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    fn service_with(set: Option<&str>) -> ServiceState {
        let setting = set.map(|value| Setting { value: value.to_owned(), from: SettingFrom::Flag });
        ServiceState {
            settings: setting.map(|setting| (SETTING.to_owned(), setting)).into_iter().collect(),
            ..ServiceState::default()
        }
    }

    fn judged(set: Option<&str>, above: u64) -> Verdict {
        let observation = Observation::Host(HostResponse::Service(Box::new(service_with(set))));
        let quota = Quota { of: vec!["etcd-1".to_owned()], above, planned: None };
        let mut verdict = None;
        with_context(|context| verdict = Some(quota.evaluate_with(context, std::slice::from_ref(&observation))));
        verdict.unwrap()
    }

    #[test]
    fn a_database_as_large_as_the_quota_is_refused() {
        for (set, above) in [(Some("16777216"), 16 << 20), (None, 2 << 30), (Some("0"), 3 << 30)] {
            assert!(matches!(judged(set, above), Err(Unmet::Failed { .. })), "{set:?}");
        }
        let raised = ServiceState {
            at_next_start: [(SETTING.to_owned(), Some("33554432".to_owned()))].into(),
            ..service_with(Some("16777216"))
        };
        assert_eq!(quota_at_next_start(&raised), 32 << 20, "raised, and not restarted yet");
        for (set, above) in [(Some("16777216"), 1 << 20), (None, 2_000_000_000), (Some("-1"), 9 << 30)] {
            assert!(judged(set, above).is_ok(), "{set:?}");
        }
    }
}
