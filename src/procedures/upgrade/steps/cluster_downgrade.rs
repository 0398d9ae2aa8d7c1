//! The actions `cluster.downgrade` and `cluster.cancel_downgrade`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::cluster::version::Version;
use crate::op::{Call, CallError, CallTarget, EtcdOp, Observations, Rejection};
use crate::step::effects::ClusterEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Probe, StepContext, conflict, membership, not_yet, unknown};

/// Makes the running cluster convert its data for the previous minor version. Requires etcd 3.6 or later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterDowngrade {
    /// The previous minor version, such as `3.5`.
    pub to: String,
}

pub const CLUSTER_DOWNGRADE: ActionKind = ActionKind::new::<ClusterDowngrade>("cluster.downgrade");

impl ClusterDowngrade {
    fn op(&self) -> EtcdOp {
        EtcdOp::Downgrade { to: self.to.clone() }
    }
}

impl Action for ClusterDowngrade {
    fn effects(&self) -> Effects {
        ClusterEffect::ChangesVersion.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("prepare the data for the older version")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("convert the data to the format of {}, which disables newer features", self.to)
    }

    fn needs_root_role(&self, _observed: &Observed) -> bool {
        true
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let Ok(to) = self.to.parse::<Version>() else {
            return conflict(format!("`{}` is not a version of etcd", self.to));
        };
        let observed = observations.cluster()?;
        let is_requested = observed.downgrade_to.is_some_and(|now| now.series() == to.series());
        let mut versions = observed.members.iter().filter_map(|member| member.version).peekable();
        // etcd ends the downgrade when all members run the older version.
        let is_over = versions.peek().is_some() && versions.all(|version| version.series() == to.series());
        if is_requested || is_over {
            return Ok(json!({}));
        }
        not_yet("not requested yet")
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let observed = observations.cluster().ok()?;
        let through = observed.members.iter().find(|member| member.standing == MemberHealth::Healthy)?;
        Some(context.call(CallTarget::Etcd { endpoint: through.endpoint.clone(), op: self.op() }))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        membership::manual_calls(context, self.op())
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    /// etcd takes some seconds to end the previous downgrade.
    fn is_temporary(&self, error: &CallError) -> bool {
        error.is(Rejection::DowngradeInProgress)
    }
}

/// Cancels a downgrade. At least one member must still run the newer version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelDowngrade {}

pub const CANCEL_DOWNGRADE: ActionKind = ActionKind::new::<CancelDowngrade>("cluster.cancel_downgrade");

/// A member whose version reports downgrades.
fn reporting(observed: &Observed) -> Option<&MemberState> {
    let mut members = observed.members.iter().filter(|member| member.standing == MemberHealth::Healthy);
    members.find(|member| member.version.is_some_and(Version::reports_downgrade))
}

impl Action for CancelDowngrade {
    fn effects(&self) -> Effects {
        ClusterEffect::ChangesVersion.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("cancel the downgrade")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "cancel the downgrade, so that the members can agree on the newer version again".to_owned()
    }

    fn needs_root_role(&self, _observed: &Observed) -> bool {
        true
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = observations.cluster()?;
        match (observed.downgrade_to, reporting(observed)) {
            (Some(to), _) => not_yet(format!("a downgrade to {}.{} is in progress", to.major, to.minor)),
            (None, Some(_)) => Ok(json!({})),
            (None, None) => unknown("no member of 3.6 or newer responds"),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let through = reporting(observations.cluster().ok()?)?;
        Some(context.call(CallTarget::Etcd { endpoint: through.endpoint.clone(), op: EtcdOp::CancelDowngrade }))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        membership::manual_calls(context, EtcdOp::CancelDowngrade)
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
