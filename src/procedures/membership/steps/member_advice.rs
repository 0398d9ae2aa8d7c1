//! The action `member.advice`.

use serde::{Deserialize, Serialize};

use super::planned_member::{PlannedMember, strip_scheme};
use crate::base::hint::etcdops;
use crate::host::service::{ActiveState, ServiceState};
use crate::op::Observations;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Warns if a member may not need to be replaced, and lists what to update if its address changes. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberAdvice {
    /// The member to replace, as the earlier steps of the plan leave it.
    pub member: PlannedMember,
    /// The name of the member in messages.
    pub name: String,
    /// The member's data may differ from that of the others.
    pub corrupt: bool,
    /// The host of the new member.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// The client URL of the new member, if it is known.
    pub client_url: Option<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<MemberAdvice>("member.advice");

impl Fact for MemberAdvice {
    type Output = Briefing;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("check whether {} needs to be replaced", self.name)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Briefing, NotDone> {
        // Also ask the host, because a firewall may block only this machine from the client port. The removal warns if
        // the host is unreachable.
        let host = self.member.host.as_ref().filter(|host| !context.dead_hosts.contains(host));
        let service = host.and_then(|host| observations.service(host).ok());

        let mut briefing = Briefing::default();
        briefing.warnings.extend(self.question_replacement(service));
        self.add_address_changes(&mut briefing);
        Ok(briefing)
    }
}

impl MemberAdvice {
    /// The warning for a member that may be healthy, or that may only need a start.
    fn question_replacement(&self, service: Option<&ServiceState>) -> Option<String> {
        let Self { member, name, .. } = self;
        if !member.is_member {
            return None;
        }
        if member.up {
            return (!self.corrupt).then(|| format!("{name} is healthy and may not need to be replaced."));
        }

        let (host, service) = member.host.as_ref().zip(service)?;
        if has_crashed(service) {
            return None;
        }
        if service.is_active() {
            return Some(format!(
                "{name} may still be alive. It does not respond as healthy from here, but etcd is running on {host}."
            ));
        }
        self.has_own_data(service).then(|| {
            format!(
                "etcd on {host} is stopped but still has its data. A replacement copies the whole database. It may be \
                 enough to run: {}",
                etcdops("start").arg(host)
            )
        })
    }

    /// The ID is in the WAL. A failed start leaves only a database.
    fn has_own_data(&self, service: &ServiceState) -> bool {
        service.storage.ids.is_some_and(|ids| Some(ids.member.to_string()) == self.member.id)
    }

    fn add_address_changes(&self, briefing: &mut Briefing) {
        let Self { member, host, .. } = self;
        if member.host.as_ref() == Some(host) {
            return;
        }

        let new = strip_scheme(self.client_url.as_ref().unwrap_or(host));
        let clients = match member.format_client_addresses() {
            Some(old) => format!("Point clients and load balancers at {new} instead of {old}."),
            None => format!("Add {new} to the endpoints of clients and load balancers."),
        };
        briefing.add_next_step(clients, "");

        let old = member.host.as_ref().unwrap_or(&self.name);
        briefing
            .add_next_step(format!("Replace {old} with {host} in configuration management before its next run."), "");
    }
}

fn has_crashed(service: &ServiceState) -> bool {
    service.unit.active == ActiveState::Failed || service.is_in_restart_loop()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::{Id, MemberIds};

    fn advice(up: bool) -> MemberAdvice {
        MemberAdvice {
            member: PlannedMember { up, ..PlannedMember::voter("etcd-3") },
            name: "etcd-3".to_owned(),
            corrupt: false,
            host: "etcd-4".to_owned(),
            client_url: Some("https://etcd-4:2379".to_owned()),
        }
    }

    fn service(active: ActiveState, member: u64) -> ServiceState {
        let mut service = ServiceState::default();
        service.unit.active = active;
        service.storage.ids = Some(MemberIds { cluster: Id(1), member: Id(member) });
        service
    }

    #[test]
    fn replacing_a_healthy_member_is_questioned_unless_it_is_corrupt() {
        assert!(advice(true).question_replacement(None).unwrap().contains("is healthy"));
        assert_eq!(MemberAdvice { corrupt: true, ..advice(true) }.question_replacement(None), None);
    }

    #[test]
    fn a_start_is_suggested_only_after_a_clean_stop_with_the_members_own_data() {
        let question = |active, member| advice(false).question_replacement(Some(&service(active, member)));
        assert!(question(ActiveState::Inactive, 0xa3).unwrap().ends_with("etcdops start etcd-3"));
        assert!(question(ActiveState::Active, 0xa3).unwrap().contains("may still be alive"));
        assert_eq!(question(ActiveState::Inactive, 0xa4), None);
        assert_eq!(question(ActiveState::Failed, 0xa3), None);
    }

    #[test]
    fn clients_are_updated_only_if_the_member_moves() {
        let mut briefing = Briefing::default();
        MemberAdvice { host: "etcd-3".to_owned(), ..advice(true) }.add_address_changes(&mut briefing);
        assert_eq!(briefing.next_steps, []);

        advice(true).add_address_changes(&mut briefing);
        assert_eq!(
            briefing.next_steps[0].text,
            "Point clients and load balancers at etcd-4:2379 instead of etcd-3:2379."
        );
    }
}
