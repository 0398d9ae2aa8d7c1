//! The action `member.removal`.

use serde::{Deserialize, Serialize};

use super::planned_member::PlannedMember;
use crate::base::hint::etcdops;
use crate::host::service::ServiceState;
use crate::op::Observations;
use crate::step::actions::service_inspect::{describe_missing_unit, is_data_dir_empty};
use crate::step::api_server::{ApiServer, list_node_replacement_steps};
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Decides what happens on the host of a member that is removed, and what is left to the operator. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberRemoval {
    /// The member, as the earlier steps of the plan leave it.
    pub member: PlannedMember,
    /// List what to update in clients, load balancers and Kubernetes.
    #[serde(default)]
    pub tell: bool,
    /// The host is faulty, so its data stays in place.
    #[serde(default)]
    pub abandon: bool,
    /// A later step moves the data to another host.
    #[serde(default)]
    pub keep_data: bool,
    /// The hosts whose members are up.
    #[schemars(extend("x-supplied" = "cluster.hosts | selectattr('up') | list"))]
    pub running: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<MemberRemoval>("member.removal");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct Removal {
    /// The member's name, or else its host or its ID.
    name: String,
    /// etcd is stopped and fenced on the member's host.
    fences: bool,
    /// That host, or nothing without `fences`.
    fenced_hosts: Vec<String>,
    /// That host if its member is up and other units depend on it, or nothing.
    with_dependents: Vec<String>,
    /// Neither `abandon` nor `keep_data` keeps the data in place.
    renames: bool,
    /// The data directory to rename, or none.
    data_dir: Option<String>,
    /// The WAL directory to rename, or none.
    wal_dir: Option<String>,
    /// What cannot be done on the host, for `plan.warn`.
    host_warnings: Vec<String>,
    /// The new member list is shown.
    tells: bool,
    #[serde(flatten)]
    briefing: Briefing,
}

/// What is known of the member's host.
#[derive(Clone, Copy)]
enum HostState<'a> {
    /// A pod of a StatefulSet, which cannot be fenced.
    Pod,
    NotInInventory,
    DeclaredDead,
    Unreachable(&'a str),
    Inspected(&'a str, &'a ServiceState),
}

impl Fact for MemberRemoval {
    type Output = Removal;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("decide how to remove {}", self.member.label())
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Removal, NotDone> {
        let host = self.inspect_host(context, observations);
        let loses_node = self.may_lose_node(host) && self.has_api_server(context, observations);
        Ok(self.decide(host, loses_node))
    }
}

impl MemberRemoval {
    fn inspect_host<'a>(&'a self, context: &StepContext<'_>, observations: &'a Observations) -> HostState<'a> {
        if context.cluster.statefulset.is_some() {
            return HostState::Pod;
        }
        let Some(host) = &self.member.host else { return HostState::NotInInventory };
        if context.dead_hosts.contains(host) {
            return HostState::DeclaredDead;
        }

        match observations.service(host) {
            Ok(service) => HostState::Inspected(host, service),
            Err(_) => HostState::Unreachable(host),
        }
    }

    /// Whether the operator needs advice if the host is a control plane node. The node of a healthy member stays.
    fn may_lose_node(&self, host: HostState<'_>) -> bool {
        self.tells(host) && !self.member.up
    }

    /// Only advice depends on the answer, so a host that cannot be inspected is skipped.
    fn has_api_server(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        let mut found = false;
        for host in self.running.iter().filter(|host| !context.dead_hosts.contains(host)) {
            found |= observations.service(host).is_ok()
                && ApiServer::find_on_host(context.cluster, host, observations).is_some();
        }
        found
    }

    /// `loses_node`: the member's host is a control plane node that must be replaced.
    fn decide(&self, host: HostState<'_>, loses_node: bool) -> Removal {
        let mut removal = Removal {
            name: self.member.label().to_owned(),
            renames: self.may_rename_data(),
            tells: self.tells(host),
            ..Removal::default()
        };

        if let HostState::Inspected(name, service) = host
            && self.needs_fence(service)
        {
            removal.fences = true;
            removal.fenced_hosts.push(name.to_owned());
            if self.member.up && !service.unit.dependents.running.is_empty() {
                removal.with_dependents.push(name.to_owned());
            }
            if self.renames_data(service) {
                removal.data_dir = service.storage.data_dir.clone();
                removal.wal_dir = service.storage.wal_dir.clone();
            }
        }

        removal.host_warnings.extend(self.describe_host_problem(host));
        self.add_next_steps(host, loses_node, &mut removal.briefing);
        if self.member.is_member {
            removal.briefing.result = format!("Removed {}", removal.name);
        } else if removal.fences {
            removal.briefing.result = format!("Fenced {}", removal.name);
        }
        removal
    }

    /// Without a fence, the host starts its old member again at the next boot, or bootstraps a new cluster if the data
    /// is gone. The host of a member that was removed earlier needs one only if something of that member is left.
    fn needs_fence(&self, service: &ServiceState) -> bool {
        let has_leftovers = service.is_active() || !is_data_dir_empty(service);
        self.has_unit_to_fence(service) && (self.member.is_member || has_leftovers)
    }

    /// A newly installed host may not have etcd yet, and a unit may be masked on purpose. On a faulty host, a masked
    /// unit is fenced nevertheless, because its data stays in place and would be served again after an unmask.
    fn has_unit_to_fence(&self, service: &ServiceState) -> bool {
        service.unit.exists || (self.abandon && service.unit.masked.is_some())
    }

    fn may_rename_data(&self) -> bool {
        !self.abandon && !self.keep_data
    }

    /// A directory that etcd may not really use is never renamed, because it may belong to something else.
    fn renames_data(&self, service: &ServiceState) -> bool {
        self.may_rename_data() && service.data_dir_doubt().is_none()
    }

    /// The clients of a StatefulSet find its members through a service.
    fn tells(&self, host: HostState<'_>) -> bool {
        self.tell && self.member.is_member && !matches!(host, HostState::Pod)
    }

    fn describe_host_problem(&self, host: HostState<'_>) -> Option<String> {
        match host {
            HostState::Inspected(name, service) if self.needs_fence(service) => {
                let doubt = service.data_dir_doubt()?;
                Some(format!("The data on {name} stays in place, because {}.", doubt.message))
            }
            HostState::Inspected(name, service) if self.member.is_member => {
                Some(format!("There is nothing to stop or fence on {name} ({}).", describe_missing_unit(service)))
            }
            HostState::Unreachable(name) => Some(format!("{name} is unreachable and cannot be fenced yet.")),
            HostState::NotInInventory if self.member.is_member => Some(format!(
                "{} cannot be fenced, because the inventory has no host for {}.",
                self.member.label(),
                self.member.peer_urls.join(", ")
            )),
            HostState::Inspected(..) | HostState::NotInInventory | HostState::DeclaredDead | HostState::Pod => None,
        }
    }

    fn add_next_steps(&self, host: HostState<'_>, loses_node: bool, briefing: &mut Briefing) {
        let member = &self.member;
        let label = member.label();

        if self.tells(host)
            && let Some(addresses) = member.format_client_addresses()
        {
            let text = format!("Remove {addresses} from clients, load balancers and configuration management.");
            briefing.add_next_step(text, "");
        }
        if loses_node && let Some(node) = &member.host {
            briefing.next_steps.extend(list_node_replacement_steps(std::slice::from_ref(node)));
        }

        match (host, &member.host) {
            (HostState::Unreachable(name), _) => {
                briefing.add_next_step(format!("If {name} comes back, fence it"), etcdops("remove-member").arg(name));
            }
            (HostState::NotInInventory, _) if member.is_member => {
                let urls = member.peer_urls.join(", ");
                let text = format!("Move away the data directory of {label} ({urls}) after you disable etcd there");
                briefing.add_next_step(text, "systemctl disable --now etcd");
            }
            (HostState::Pod, Some(pod)) if member.is_member => {
                let text = format!("Unless you scale {label} away, give it an empty volume and a new member");
                briefing.add_next_step(text, etcdops("replace-member").arg(pod).arg("--manual"));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::ActiveState;

    const HOST: &str = "etcd-3";

    fn of_member() -> MemberRemoval {
        MemberRemoval { member: PlannedMember::voter(HOST), tell: true, ..MemberRemoval::default() }
    }

    fn of_former_member() -> MemberRemoval {
        let member = PlannedMember { name: HOST.to_owned(), host: Some(HOST.to_owned()), ..PlannedMember::default() };
        MemberRemoval { member, ..of_member() }
    }

    fn stopped_without_data() -> ServiceState {
        let mut service = ServiceState::default();
        service.unit.exists = true;
        service.storage.data_dir = Some("/var/lib/etcd".to_owned());
        service.storage.wal_dir = Some("/var/lib/wal".to_owned());
        service
    }

    fn decide(removal: &MemberRemoval, service: &ServiceState) -> Removal {
        removal.decide(HostState::Inspected(HOST, service), false)
    }

    fn list_commands(removal: &Removal) -> Vec<&str> {
        removal.briefing.next_steps.iter().map(|step| step.command.as_str()).collect()
    }

    #[test]
    fn the_host_of_a_member_is_fenced_even_without_data() {
        let removal = decide(&of_member(), &stopped_without_data());
        assert!(removal.fences && removal.host_warnings.is_empty(), "{removal:?}");
        assert_eq!(removal.fenced_hosts, [HOST]);
        assert_eq!(removal.briefing.result, "Removed etcd-3");
    }

    #[test]
    fn the_host_of_a_former_member_is_fenced_only_if_it_runs_etcd_or_has_data() {
        let clean = decide(&of_former_member(), &stopped_without_data());
        assert!(!clean.fences && clean.host_warnings.is_empty() && clean.briefing.result.is_empty(), "{clean:?}");

        let mut running = stopped_without_data();
        running.unit.active = ActiveState::Active;
        assert!(decide(&of_former_member(), &running).fences);

        let mut with_data = stopped_without_data();
        with_data.storage.data_dir_exists = true;
        assert_eq!(decide(&of_former_member(), &with_data).briefing.result, "Fenced etcd-3");
    }

    #[test]
    fn a_masked_unit_is_fenced_only_on_a_faulty_host() {
        let abandoning = MemberRemoval { abandon: true, ..of_member() };
        let mut service = ServiceState::default();
        assert!(!decide(&abandoning, &service).fences, "there is no unit");

        service.unit.masked = Some("etcd.service".to_owned());
        assert!(decide(&abandoning, &service).fences);

        let removal = decide(&of_member(), &service);
        assert!(!removal.fences);
        assert_eq!(removal.host_warnings, ["There is nothing to stop or fence on etcd-3 (etcd.service is masked)."]);
    }

    #[test]
    fn data_is_renamed_unless_it_must_stay_or_its_path_is_in_doubt() {
        let mut service = stopped_without_data();
        let renamed = decide(&of_member(), &service);
        assert_eq!(renamed.data_dir.as_deref(), Some("/var/lib/etcd"));
        assert_eq!(renamed.wal_dir.as_deref(), Some("/var/lib/wal"));

        let assert_data_stays = |removal: &Removal| {
            assert!(removal.fences && removal.data_dir.is_none() && removal.wal_dir.is_none(), "{removal:?}");
        };
        assert_data_stays(&decide(&MemberRemoval { abandon: true, ..of_member() }, &service));
        assert_data_stays(&decide(&MemberRemoval { keep_data: true, ..of_member() }, &service));

        service.storage.data_dir = Some("relative".to_owned());
        let doubtful = decide(&of_member(), &service);
        assert_data_stays(&doubtful);
        assert!(doubtful.host_warnings[0].starts_with("The data on etcd-3 stays in place"), "{doubtful:?}");
    }

    #[test]
    fn an_unreachable_host_must_be_fenced_later_unless_it_is_declared_dead() {
        let unreachable = of_former_member().decide(HostState::Unreachable(HOST), false);
        assert!(!unreachable.fences && unreachable.host_warnings.len() == 1, "{unreachable:?}");
        assert_eq!(list_commands(&unreachable), ["etcdops remove-member etcd-3"]);

        let dead = of_former_member().decide(HostState::DeclaredDead, false);
        assert!(!dead.fences && dead.host_warnings.is_empty() && dead.briefing.next_steps.is_empty(), "{dead:?}");
    }

    #[test]
    fn a_pod_is_neither_fenced_nor_removed_from_clients() {
        let removal = of_member().decide(HostState::Pod, false);
        assert!(!removal.fences && !removal.tells, "{removal:?}");
        assert_eq!(list_commands(&removal), ["etcdops replace-member etcd-3 --manual"]);
    }
}
