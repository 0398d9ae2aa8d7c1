//! The action `debug_log.activation`.

use serde::{Deserialize, Serialize};

use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::base::sort::StableSort;
use crate::op::{self, Observations};
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Decides how each host turns on debug logging. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DebugLogActivation {
    /// The hosts to turn debug logging on for.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// How long debug logging stays on.
    #[serde(rename = "for")]
    pub duration: Span,
    /// The hosts whose etcd reads its log level only at startup.
    #[schemars(extend("x-supplied" = "inventory.hosts | selectattr('log_level_needs_restart') | names"))]
    pub needs_restart: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<DebugLogActivation>("debug_log.activation");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct Activation {
    /// etcd runs on at least one of the hosts.
    changes: bool,
    /// The hosts on which etcd changes its level while it runs.
    live: Vec<String>,
    /// The hosts that need an override and a restart.
    restarted: Vec<String>,
    #[serde(flatten)]
    briefing: Briefing,
}

impl DebugLogActivation {
    /// Only the `running` hosts are changed. A restart would start a member that the operator has stopped.
    fn plan_activation(&self, running: &[String]) -> Activation {
        let (restarted, live): (Vec<String>, Vec<String>) =
            running.iter().cloned().partition(|host| self.needs_restart.contains(host));
        let briefing = self.write_briefing(running, &restarted);
        Activation { changes: !running.is_empty(), live, restarted, briefing }
    }

    fn write_briefing(&self, running: &[String], restarted: &[String]) -> Briefing {
        let duration = self.duration;
        let mut briefing = Briefing::default();

        if !restarted.is_empty() {
            let hosts = restarted.join(", ");
            briefing
                .warn(format!("After {duration}, etcd restarts a second time on {hosts} to turn debug logging off."));
        }

        let mut stopped: Vec<&String> = self.hosts.iter().filter(|host| !running.contains(host)).collect();
        stopped.stable_sort_by_key(|host| host.to_lowercase());
        for host in stopped {
            briefing
                .warn(format!("etcd is not running on {host}. It stays stopped, and its log level is not changed."));
        }

        if !running.is_empty() {
            briefing.result = format!("Turned on debug logging on {}", running.join(", "));
            briefing.add_next_step("Read the logs", etcdops("logs").args(running));
            briefing.add_next_step(
                format!("Debug logging ends after {duration}. To end it sooner"),
                etcdops("debug-log off").args(running),
            );
        }
        briefing
    }
}

impl Fact for DebugLogActivation {
    type Output = Activation;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "decide how each host turns on debug logging".to_owned()
    }

    fn evaluate(&self, _context: &StepContext<'_>, observations: &Observations) -> Result<Activation, NotDone> {
        let mut running = Vec::new();
        for (host, service) in observations.query_hosts(&self.hosts, &op::InspectService) {
            if service?.is_active() {
                running.push(host.to_owned());
            }
        }
        Ok(self.plan_activation(&running))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::{CallError, Fault, Observation};
    use crate::step::membership::tests::{ActionTestExt, with_context};

    fn names(hosts: &[&str]) -> Vec<String> {
        hosts.iter().map(|host| (*host).to_owned()).collect()
    }

    fn request(hosts: &[&str], needs_restart: &[&str]) -> DebugLogActivation {
        DebugLogActivation { hosts: names(hosts), duration: Span::seconds(900), needs_restart: names(needs_restart) }
    }

    #[test]
    fn a_stopped_member_is_not_restarted() {
        let activation = request(&["d", "c", "b", "a"], &["b", "c", "d"]).plan_activation(&names(&["b", "a"]));

        assert_eq!(activation.live, ["a"]);
        assert_eq!(activation.restarted, ["b"]);
        assert_eq!(
            activation.briefing.warnings,
            [
                "After 15m, etcd restarts a second time on b to turn debug logging off.",
                "etcd is not running on c. It stays stopped, and its log level is not changed.",
                "etcd is not running on d. It stays stopped, and its log level is not changed.",
            ]
        );
        assert_eq!(activation.briefing.next_steps[1].command, "etcdops debug-log off b a");
    }

    #[test]
    fn there_is_no_result_if_etcd_runs_nowhere() {
        let activation = request(&["a"], &["a"]).plan_activation(&[]);

        assert!(!activation.changes);
        assert_eq!(activation.briefing.result, "");
        assert_eq!(activation.briefing.next_steps, []);
    }

    #[test]
    fn an_unreachable_host_does_not_count_as_stopped() {
        let failed = Observation::Failed(CallError::new(Fault::Timeout, "inspect the service", "a", "timed out"));
        with_context(|context| {
            let probed = request(&["a"], &[]).probe_with(context, None, &[failed]);
            assert!(matches!(probed, Err(NotDone::Unknown(_))), "{probed:?}");
        });
    }
}
