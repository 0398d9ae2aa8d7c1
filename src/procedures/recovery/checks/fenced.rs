//! The condition `fenced`.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};

/// Old members are stopped and fenced. Members that cannot be fenced are reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fenced {
    /// Members: host, name or hex ID.
    #[schemars(extend("x-host" = true))]
    pub members: Vec<String>,
    /// The hosts declared dead, which cannot be fenced.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub dead: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Fenced>("fenced");

/// The members, grouped by whether they can be fenced.
#[derive(Default)]
struct MemberGroups<'a> {
    /// Members on hosts of the inventory.
    on_hosts: Vec<&'a str>,
    without_host: Vec<&'a str>,
    dead: Vec<&'a str>,
}

impl Fenced {
    fn group_members(&self, context: &StepContext<'_>) -> MemberGroups<'_> {
        let mut groups = MemberGroups::default();
        for name in &self.members {
            if self.dead.contains(name) || context.dead_hosts.contains(name) {
                groups.dead.push(name);
            } else if context.cluster.host(name).is_some() {
                groups.on_hosts.push(name);
            } else {
                groups.without_host.push(name);
            }
        }
        groups
    }
}

impl Condition for Fenced {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let MemberGroups { on_hosts, without_host, dead } = self.group_members(context);
        let mut text = format!("{} stopped and fenced", [on_hosts, without_host].concat().join(", "));
        if !dead.is_empty() {
            text = format!("{text}; NOT fenced, because declared dead: {}", dead.join(", "));
        }
        text
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let members = self.group_members(context);

        let mut not_fenced = Vec::new();
        let mut errors = Vec::new();
        for (host, service) in observations.query_hosts(members.on_hosts, &op::InspectService) {
            match service {
                Ok(service) if service.changes.fenced => {
                    if let Some(reason) = service.not_stopped_reason() {
                        not_fenced.push(format!("{host} is fenced, but etcd may still be running: {reason}"));
                    }
                }
                Ok(_) => not_fenced.push(format!("{host} is not fenced")),
                Err(error) => errors.push(error.to_string()),
            }
        }
        for name in members.without_host {
            not_fenced.push(format!("the inventory knows no host for {name}"));
        }

        if !not_fenced.is_empty() {
            return refuse(
                not_fenced.join("; "),
                Hint::repair("stop it by hand, or declare its host lost: --dead HOST"),
            );
        }
        if !errors.is_empty() {
            return Err(Unmet::Unknown(errors.join("; ")));
        }
        Ok(self.describe(context))
    }
}

#[cfg(test)]
mod tests {
    use super::Fenced;
    use crate::host::service::{ChangesState, ServiceState, UnitState};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::condition::{Condition, Unmet};
    use crate::step::membership::tests::with_context;

    fn service(fenced: bool, active: &str) -> Observation {
        Observation::Host(HostResponse::Service(Box::new(ServiceState {
            unit: UnitState { exists: true, active: active.into(), ..UnitState::default() },
            changes: ChangesState { fenced, ..ChangesState::default() },
            ..ServiceState::default()
        })))
    }

    #[test]
    fn members_must_be_fenced_and_stopped_unless_dead() {
        let condition =
            Fenced { members: vec!["etcd-1".to_owned(), "etcd-2".to_owned()], dead: vec!["etcd-2".to_owned()] };
        with_context(|context| {
            assert_eq!(condition.queries(context).len(), 1);
            assert!(condition.describe(context).contains("NOT fenced, because declared dead: etcd-2"));
            let judge = |observation| condition.evaluate_with(context, &[observation]);
            assert!(judge(service(true, "inactive")).is_ok());
            assert!(matches!(judge(service(true, "active")), Err(Unmet::Failed { .. })));
            assert!(matches!(judge(service(false, "inactive")), Err(Unmet::Failed { .. })));
        });
    }
}
