//! The condition `clock`.

use serde::{Deserialize, Serialize};

use crate::base::duration::Span;
use crate::base::hint::Hint;
use crate::op::host::ClockState;
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, hosts_or_default, refuse};

/// A larger difference is reported, even if the condition holds.
const MIN_REPORTED_SKEW_MS: f64 = 1000.0;

/// The hosts' clocks match the clock of this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClocksAgree {
    /// The hosts; default: the step's.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub of: Vec<String>,
    /// The maximum skew. Default: 60s.
    #[serde(default = "default_max_skew")]
    pub within: Span,
    /// If the hosts agree with each other and only this machine differs, warn instead of failing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relative: bool,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<ClocksAgree>("clock").overridable().defaults_to_step_host(HostParameter::List("of"));

fn default_max_skew() -> Span {
    Span::seconds(60)
}

impl ClocksAgree {
    /// The clock that most hosts agree with, if no host agrees with this machine.
    fn find_common_clock<'o>(
        &self,
        context: &StepContext<'_>,
        observations: &'o Observations,
    ) -> Option<&'o ClockState> {
        let named = observations.query_hosts(hosts_or_default(&self.of, context), &op::Clock);
        let is_off = |clock: &ClockState| !clock.agrees_with(ClockState::THIS_MACHINE, self.within.0);
        if !self.relative || !named.iter().all(|(_, clock)| clock.is_ok_and(is_off)) {
            return None;
        }

        let hosts = context.cluster.hosts.iter().filter(|host| !context.dead_hosts.contains(&host.name));
        let replies = observations.query_hosts(hosts.map(|host| host.name.as_str()), &op::Clock);
        let clocks: Vec<&ClockState> = replies.iter().filter_map(|(_, clock)| clock.ok()).collect();
        // One clock decides only if there is no other host.
        if clocks.len() < replies.len().min(2) || !clocks.iter().copied().all(is_off) {
            return None;
        }

        ClockState::find_majority(&clocks, self.within.0)
    }
}

impl Condition for ClocksAgree {
    fn describe(&self, context: &StepContext<'_>) -> String {
        format!("the clock of {} is accurate to within {}", hosts_or_default(&self.of, context).join(", "), self.within)
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let reference = self.find_common_clock(context, observations).unwrap_or(ClockState::THIS_MACHINE);

        let mut messages = Vec::new();
        let mut worst = 0.0_f64;
        for (host, clock) in observations.query_hosts(hosts_or_default(&self.of, context), &op::Clock) {
            let clock = clock?;
            let offset = clock.offset_ms - reference.offset_ms;
            let off = offset.abs();
            let error = clock.round_trip_ms / 2.0;
            worst = worst.max(off);

            if !clock.agrees_with(reference, self.within.0) {
                let size = clock.describe_offset(reference);
                return refuse(
                    format!("the clock of {host} is {size}"),
                    Hint::repair(format!(
                        "synchronize the clock of {host} ({size}), or that of this machine if `date -u` is correct there"
                    )),
                );
            }
            if off > MIN_REPORTED_SKEW_MS {
                messages.push(format!("{host} is {:.1} s off (± {:.1} s)", offset / 1000.0, error / 1000.0));
            }
        }

        if messages.is_empty() {
            messages.push(format!("off by {:.2} s at most", worst / 1000.0));
        }
        Ok(messages.join(", "))
    }

    fn warning(&self, context: &StepContext<'_>, observations: &Observations) -> Option<String> {
        let common = self.find_common_clock(context, observations)?;
        let direction = if common.offset_ms < 0.0 { "ahead of" } else { "behind" };
        Some(format!(
            "The clock of this machine is more than {} {direction} the hosts. The ages of backups may be wrong.",
            self.within
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Observation;
    use crate::op::host::{ClockState, HostResponse};
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    #[test]
    fn a_clock_is_refused_only_beyond_the_measurement_error() {
        with_context(|context| {
            let clock = ClocksAgree { of: vec!["etcd-1".to_owned()], within: default_max_skew(), relative: false };
            let judge = |offset_ms, round_trip_ms| {
                let observation = Observation::Host(HostResponse::Clock(ClockState { round_trip_ms, offset_ms }));
                clock.evaluate_with(context, &[observation])
            };
            assert!(judge(-5.0, 10.0).is_ok());
            assert!(matches!(judge(5000.0, 10.0), Ok(saw) if saw.contains("5.0 s")));
            assert!(matches!(judge(-61_000.0, 10.0), Err(Unmet::Failed { .. })));
            assert!(judge(61_000.0, 4000.0).is_ok());
        });
    }
}
