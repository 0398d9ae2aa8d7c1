//! The condition `health`.

use serde::{Deserialize, Serialize};

use crate::base::hint::etcdops;
use crate::findings::HealthSummary;
use crate::findings::problem::Severity;
use crate::op::{Observations, Query};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};

/// The checks of `etcdops health` on etcd and on the hosts find the cluster healthy, and all of them could run.
/// Warnings are shown, but do not fail it. Backups and unfinished runs are not checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IsHealthy {}

pub const KIND: ConditionKind = ConditionKind::new::<IsHealthy>("health");

impl Condition for IsHealthy {
    fn describe(&self, context: &StepContext<'_>) -> String {
        format!("{} passes the health checks", context.cluster.name)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations, _: Option<&Observations>) -> Verdict {
        let summary: &HealthSummary = observations.read(&Query::HealthSummary { dead: context.dead_hosts.to_vec() })?;
        let problems = summary.problems.iter().filter(|problem| problem.severity != Severity::Notice);
        let mut lines = vec![summary.headline.as_str()];
        lines.extend(problems.map(|problem| problem.text.as_str()));

        if !summary.is_healthy {
            return refuse(lines.join("\n"), etcdops("health"));
        }
        if !summary.failed_checks.is_empty() {
            return Err(Unmet::Unknown(format!("failed to check {}", summary.failed_checks.join("; "))));
        }
        Ok(lines.join("\n"))
    }
}
