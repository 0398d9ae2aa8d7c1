//! The condition `fenced`.

use serde::{Deserialize, Serialize};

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

impl Fenced {
    /// The members that are not dead: hosts of the inventory, and members without a known host.
    fn hosts<'a>(&'a self, context: &StepContext<'_>) -> (Vec<&'a str>, Vec<&'a str>) {
        let alive = self.members.iter().map(String::as_str).filter(|name| !self.is_dead(context, name));
        alive.partition(|name| context.cluster.host(name).is_some())
    }

    fn is_dead(&self, context: &StepContext<'_>, name: &str) -> bool {
        self.dead.iter().chain(context.dead_hosts).any(|dead| dead == name)
    }
}

impl Condition for Fenced {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let (hosts, homeless) = self.hosts(context);
        let mut text = format!("{} stopped and fenced", [hosts, homeless].concat().join(", "));
        let dead: Vec<&str> =
            self.members.iter().map(String::as_str).filter(|name| self.is_dead(context, name)).collect();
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
        let (hosts, homeless) = self.hosts(context);
        let mut not_fenced = Vec::new();
        let mut blind = Vec::new();
        for (host, service) in observations.query_hosts(hosts, &op::InspectService) {
            match service {
                Ok(service) if service.fenced => {
                    let reason = service.not_stopped_reason();
                    not_fenced.extend(
                        reason.map(|reason| format!("{host} is fenced, but etcd may still be running: {reason}")),
                    );
                }
                Ok(_) => not_fenced.push(format!("{host} is not fenced")),
                Err(error) => blind.push(error.to_string()),
            }
        }
        not_fenced.extend(homeless.iter().map(|name| format!("the inventory knows no host for {name}")));
        if !not_fenced.is_empty() {
            return refuse(not_fenced.join("; "), "stop it by hand, or declare its host lost: --dead HOST");
        }
        if blind.is_empty() { Ok(self.describe(context)) } else { Err(Unmet::Unknown(blind.join("; "))) }
    }
}

#[cfg(test)]
mod tests {
    use super::Fenced;
    use crate::host::service::ServiceState;
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::condition::{Condition, Unmet};
    use crate::step::membership::tests::with_context;

    fn service(fenced: bool, active: &str) -> Observation {
        Observation::Host(HostResponse::Service(Box::new(ServiceState {
            exists: true,
            fenced,
            active: active.to_owned(),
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
