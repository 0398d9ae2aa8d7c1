//! Compares a host's service in the inventory with the service that runs its member, or ran it last.

use super::{Mismatch, Misplaced, PlacementCheck, ServiceLookup, runs_other_etcd};
use crate::cluster::host::{Host, ServiceKind};
use crate::cluster::member::Member;
use crate::cluster::observed::MemberHealth;
use crate::host::service::ServiceState;
use crate::host::service::identity::{MemberUrls, Server, ServiceName};

/// The name after `--accept` for a stopped member that was moved to another service on purpose.
pub const SERVICE_MOVED: &str = "service_moved";

/// What must hold unless the operator overrides it.
pub const SAME_SERVICE: &str = "A stopped member is managed through the service in which it last ran.";

/// Why the member seems to belong to another service than the one in the inventory.
struct Evidence {
    text: String,
    correct_service: ServiceName,
}

impl<'a> PlacementCheck<'a> {
    /// A running member decides, then the local record, then the other hosts.
    pub(super) fn find_wrong_service(
        &self,
        host: &Host,
        service: &ServiceState,
        services: ServiceLookup<'_, '_>,
    ) -> Option<Misplaced> {
        if let Some(server) = service.find_server_at(&self.member_urls(host)) {
            return self.check_running_member(host, service, server, services);
        }

        let identity = &service.identity;
        let is_neighbor = runs_other_etcd(service, &self.list_member_ports(host));
        if identity.servers.iter().any(|server| server.is_own) && !is_neighbor {
            return None;
        }

        let evidence = if let Some(last) = identity.last_seen.get(&host.name) {
            compare_with_record(host, service, last)?
        } else {
            // A plan pays for each query, so the other hosts are queried only if this one gives a reason.
            let is_disabled = identity.units.is_some() && service.is_disabled_unit();
            let is_doubtful = is_neighbor || is_disabled || !identity.candidates.is_empty();
            let others = self.list_services_of_others(host, service, is_doubtful.then_some(services));
            if others.is_empty() {
                compare_with_candidates(host, service)?
            } else {
                compare_with_other_hosts(host, service, &others)?
            }
        };
        Some(self.report_wrong_service(host, evidence, Mismatch::ServiceOfStopped, service, services))
    }

    fn check_running_member(
        &self,
        host: &Host,
        service: &ServiceState,
        server: &Server,
        services: ServiceLookup<'_, '_>,
    ) -> Option<Misplaced> {
        if service.runs_server(&host.service, server) {
            return None;
        }

        let name = &host.name;
        let listed = ServiceName::of(&host.service, service.kind);
        if let Some(actual) = &server.service {
            let text = format!("etcd on {name} runs in {actual}, not in {listed}");
            let evidence = Evidence { text, correct_service: actual.clone() };
            return Some(self.report_wrong_service(host, evidence, Mismatch::Service, service, services));
        }

        // A service that does not exist is refused as such, and pods are not matched by their control group.
        if !service.unit.exists || matches!(listed, ServiceName::StaticPod | ServiceName::K3s) {
            return None;
        }
        Some(Misplaced {
            host: name.clone(),
            text: format!("etcd on {name} (pid {}) runs outside {listed}", server.pid),
            line: String::new(),
            cluster_line: None,
            wrong: Mismatch::Service,
            stop_outside: None,
        })
    }

    /// Adds the inventory lines that select the correct service.
    fn report_wrong_service(
        &self,
        host: &Host,
        evidence: Evidence,
        wrong: Mismatch,
        service_state: &ServiceState,
        services: ServiceLookup<'_, '_>,
    ) -> Misplaced {
        let Evidence { text, correct_service } = evidence;
        let keys = format_service_keys(host, &correct_service);
        let is_shared = self.cluster.hosts.iter().all(|other| other.service.assumed)
            && self
                .list_services_of_others(host, service_state, Some(services))
                .iter()
                .all(|(_, service)| *service == correct_service);

        let line = format!("{}: {{{keys}}}", host.name);
        let cluster_line = is_shared.then_some(keys);
        Misplaced { host: host.name.clone(), text, line, cluster_line, wrong, stop_outside: None }
    }

    fn member_urls(&self, host: &Host) -> MemberUrls {
        let members: Vec<&Member> = self.members_on(&host.name).collect();
        MemberUrls::of_host(self.cluster, host, &members)
    }

    /// The services in which the other members run, or ran last. Without `services`, only the local record is read.
    fn list_services_of_others(
        &self,
        host: &Host,
        service_state: &ServiceState,
        services: Option<ServiceLookup<'_, '_>>,
    ) -> Vec<(&'a Host, ServiceName)> {
        let may_run = |other: &Host| {
            let row = self.observed.on_host(&other.name);
            self.observed.members.is_empty() || row.is_some_and(|row| row.standing != MemberHealth::Unreachable)
        };
        let find_service = |other: &'a Host| {
            let there = services.filter(|_| may_run(other)).and_then(|services| services(&other.name));
            let running = there.and_then(|there| there.find_service_at(&other.service, &self.member_urls(other)));
            Some((other, running.or_else(|| service_state.identity.last_seen.get(&other.name).cloned())?))
        };
        self.cluster.hosts.iter().filter(|other| other.name != host.name).filter_map(find_service).collect()
    }
}

/// The record no longer counts once its unit is removed or masked.
fn compare_with_record(host: &Host, service: &ServiceState, last: &ServiceName) -> Option<Evidence> {
    // A node that was reset has no manifest, which is reported as such.
    let is_reset = !service.unit.exists && matches!(last, ServiceName::StaticPod | ServiceName::K3s);
    if service.is_service(&host.service, last) || service.identity.lacks_service(last) || is_reset {
        return None;
    }
    let listed = ServiceName::of(&host.service, service.kind);
    let text = format!("etcd on {} last ran in {last}, not in {listed}", host.name);
    Some(Evidence { text, correct_service: last.clone() })
}

/// The same keys are wrong for another host, or this host has no keys and has the service that another one uses.
fn compare_with_other_hosts(
    host: &Host,
    service_state: &ServiceState,
    others: &[(&Host, ServiceName)],
) -> Option<Evidence> {
    let is_own = |service: &ServiceName| {
        service.is_selected_by(&host.service) || service_state.is_service(&host.service, service)
    };
    let is_confirmed = others.iter().any(|(_, service)| is_own(service));

    others.iter().filter(|(_, service)| !is_own(service)).find_map(|(other, service)| {
        let correct_service = service_state.identity.find_counterpart(service, &other.name, &host.name);
        let is_here = service_state.identity.candidates.iter().any(|candidate| candidate.service == correct_service);
        let is_wrong_there = other.service == host.service;
        let is_wrong = if is_here { is_wrong_there || host.service.assumed } else { is_wrong_there && !is_confirmed };
        let listed = ServiceName::of(&host.service, service_state.kind);
        let text = format!("etcd on {} is stopped, and {} uses {service}, not {listed}", host.name, other.name);
        is_wrong.then_some(Evidence { text, correct_service })
    })
}

/// No member was ever seen running. The host's service is missing, or is a disabled default next to one that starts at boot.
fn compare_with_candidates(host: &Host, service: &ServiceState) -> Option<Evidence> {
    let candidate = service.identity.best_candidate()?;
    let state = if service.unit.exists {
        (host.service.assumed && service.is_disabled_unit() && candidate.enabled).then_some("is disabled")?
    } else if service.unit.masked.is_some() {
        candidate.enabled.then_some("is masked")?
    } else {
        (host.service.assumed || service.kind != ServiceKind::StaticPod).then_some("was not found")?
    };
    let listed = ServiceName::of(&host.service, host.service.kind);
    let text = format!("{listed} on {} {state}, and {} there starts etcd", host.name, candidate.service);
    Some(Evidence { text, correct_service: candidate.service.clone() })
}

/// The inventory keys that select this service.
fn format_service_keys(host: &Host, service: &ServiceName) -> String {
    let (key, value) = service.key();
    // The host would still inherit a kind that has no unit.
    let has_other_kind = matches!(host.service.kind, ServiceKind::StaticPod | ServiceKind::K3s);
    let kind = if has_other_kind && key == "unit" { "kind: systemd, " } else { "" };
    let is_text =
        value.starts_with(char::is_alphabetic) && value.chars().all(|c| c.is_alphanumeric() || "-_.@".contains(c));
    let quote = if is_text { "" } else { "\"" };
    format!("service: {{{kind}{key}: {quote}{value}{quote}}}")
}

#[cfg(test)]
mod tests;
