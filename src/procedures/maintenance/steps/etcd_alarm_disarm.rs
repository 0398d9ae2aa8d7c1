//! The action `etcd.alarm_disarm`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::member::Id;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::op::{Call, CallTarget, EtcdOp, EtcdResponse, Observations, Reply};
use crate::step::effects::ClusterEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Probe, Risk, StepContext, membership, not_yet, observation};

/// Disarms an alarm on each member that raised it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AlarmDisarm {
    /// The alarm to disarm.
    pub alarm: AlarmName,
    /// The member that raised it: host, name or hex ID (default: every member).
    #[serde(default)]
    pub member: Option<String>,
}

pub const KIND: ActionKind = ActionKind::new::<AlarmDisarm>("etcd.alarm_disarm");

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AlarmName {
    /// The database has reached its quota.
    Nospace,
    /// Members do not hold the same data.
    Corrupt,
}

impl AlarmName {
    fn name(self) -> &'static str {
        match self {
            Self::Nospace => "NOSPACE",
            Self::Corrupt => "CORRUPT",
        }
    }
}

impl AlarmDisarm {
    fn op(&self, member: Option<Id>) -> EtcdOp {
        let alarm = self.alarm.name().to_owned();
        EtcdOp::AlarmDisarm { member, alarm }
    }

    fn members<'a>(&self, observed: &'a Observed) -> Result<Vec<&'a MemberState>, String> {
        match &self.member {
            None => {
                let members: Vec<_> = observed.members.iter().filter(|state| state.member.is_some()).collect();
                // Without any response, it is unknown whether there is an alarm.
                if members.is_empty() {
                    return Err("no member responds".to_owned());
                }
                Ok(members)
            }
            Some(word) => observation::find_member(observed, word)
                .map_err(|twice| twice.to_string())?
                .map(|state| vec![state])
                .ok_or_else(|| format!("there is no member `{word}`")),
        }
    }
}

impl Action for AlarmDisarm {
    fn effects(&self) -> Effects {
        ClusterEffect::DisarmsAlarm { alarm: self.alarm.name(), of_all_members: self.member.is_none() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("disarm the alarm")
    }

    fn risk(&self) -> Risk {
        match self.alarm {
            AlarmName::Nospace => Risk::Change,
            AlarmName::Corrupt => Risk::Destroy,
        }
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let of = self.member.as_deref().unwrap_or("every member");
        format!("disarm the {} alarm of {of}", self.alarm.name())
    }

    fn needs_root_role(&self, observed: &Observed) -> bool {
        observed.restricts_maintenance()
    }

    fn describe_loss(&self, _context: &StepContext<'_>) -> Option<String> {
        (self.alarm == AlarmName::Corrupt)
            .then(|| "etcd accepts requests again, even if members hold different data".to_owned())
    }

    /// Only a member itself can show that the cause of its alarm is gone.
    fn required_members<'o>(&self, observed: &'o Observed) -> Vec<&'o MemberState> {
        self.members(observed).into_iter().flatten().filter(|state| state.is_out_of_reach).collect()
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let members = self.members(observations.cluster()?)?;
        let has = |alarms: &Vec<String>| alarms.iter().any(|alarm| alarm == self.alarm.name());
        if let Some(first) = members.iter().find(|state| state.alarms.as_ref().is_some_and(has)) {
            return not_yet(format!("{} has raised {}", first.endpoint, self.alarm.name()));
        }
        // etcd reports its alarms since 3.4.
        match members.iter().find(|state| state.alarms.is_none()) {
            Some(silent) => not_yet(format!("{} does not report its alarms", silent.endpoint)),
            None => Ok(json!({})),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let observed = observations.cluster().ok()?;
        // Without a given member, the alarms of all members are disarmed, because a restored backup contains alarms of removed members.
        let member = match &self.member {
            None => None,
            // If the ID of the given member is unknown, nothing is disarmed, rather than the alarms of all.
            Some(_) => Some(self.members(observed).ok()?.first()?.member.as_ref()?.id),
        };
        let through = observed.members.iter().find(|state| state.standing == MemberHealth::Healthy);
        let endpoint = through.or_else(|| observed.members.first())?.endpoint.clone();
        let op = self.op(member);
        Some(context.call(CallTarget::Etcd { endpoint, op }))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        membership::manual_calls(context, self.op(None))
    }

    /// etcd responds only after the change is committed, so success verifies it even on versions whose Status omits
    /// alarms.
    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        matches!(reply, Reply::Etcd(EtcdResponse::Done)).then(|| json!({}))
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Observation;
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, with_context};

    fn no_members() -> Observation {
        Observation::Cluster(Box::default())
    }

    #[test]
    fn missing_response_leaves_alarms_unknown_and_disarms_no_others() {
        for member in [None, Some("etcd-1".to_owned())] {
            let disarm = AlarmDisarm { alarm: AlarmName::Nospace, member };
            with_context(|context| {
                let probe = disarm.probe_with(context, None, &[no_members()]);
                assert!(matches!(probe, Err(NotDone::Unknown(_))), "{probe:?}");
                assert_eq!(disarm.call_with(context, &[no_members()]), None);
            });
        }
    }
}
