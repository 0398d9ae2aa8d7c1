//! Detects inventory hosts that point to the wrong etcd. Planning has its own check, so this is for commands that make
//! no new plan.

use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::host::Host;
use crate::cluster::member_lookup::list_serving_spare_hosts;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::cluster::runs::placement::Placement;
use crate::host::misplaced::{IDENTITY, Mismatch, Misplaced, PlacementCheck};
use crate::host::service::identity::ServiceName;
use crate::host::service::{Absence, ServiceState};
use crate::procedures::health::next_start::ask as ask_for_units;
use crate::session::act::manual::ServiceStates;
use crate::session::input::act_options::ActOptions;
use crate::session::last_known::remembered::read_last_known_state;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};
use crate::transport::Transport;

/// Inspects `hosts` and returns the misplaced ones. Unreachable hosts are skipped.
pub(crate) async fn find_misplaced(
    settings: &Settings,
    hosts: &[Host],
    observed: &Observed,
    transport: &dyn Transport,
) -> Vec<Misplaced> {
    filter_misplaced(settings, hosts, observed, &inspect_services(settings, hosts, transport).await)
}

/// Returns the service state of each reachable host.
pub(crate) async fn inspect_services(settings: &Settings, hosts: &[Host], transport: &dyn Transport) -> ServiceStates {
    let asked: Vec<&Host> = hosts.iter().collect();
    ask_for_units(&asked, transport, settings.query_timeout().0).await.into_iter().collect()
}

/// Like [`find_misplaced`], with services that were already inspected.
pub(crate) fn filter_misplaced(
    settings: &Settings,
    hosts: &[Host],
    observed: &Observed,
    services: &ServiceStates,
) -> Vec<Misplaced> {
    let before = LastKnownState::default();
    let homes = PlacementCheck::new(&settings.cluster, observed, &before);
    let find_service = |host: &str| services.get(host);
    hosts.iter().filter_map(|host| homes.find_misplaced(host, &find_service)).collect()
}

pub(crate) fn misplaced_error(cluster: &str, found: &Misplaced) -> Failure {
    Failure::refused(format!("{}: changes for {} would affect another etcd", found.text, found.host))
        .cause("nothing was changed")
        .hint(found.format_refusal_hint(cluster))
}

/// Fails if the cluster responds only on spare hosts, and so may not be the one in the inventory.
pub(crate) fn refuse_other_cluster(
    settings: &Settings,
    options: &ActOptions,
    observed: &Observed,
    placement: &Placement,
) -> Result<(), Failure> {
    let cluster = &settings.cluster;
    if options.accept.iter().any(|name| name == IDENTITY)
        || !placement.is_unconfirmed(cluster, observed, read_last_known_state(&cluster.name).cluster_id)
    {
        return Ok(());
    }
    let name = &cluster.name;
    let hosts = and_list(&list_serving_spare_hosts(cluster, observed));
    Err(Failure::refused(format!("cannot confirm that the cluster on {hosts} is {name}"))
        .cause("None of its members is at an endpoint of the inventory.")
        .cause("nothing was changed")
        .hint(
            Hint::repair(format!("if it is another cluster, remove {hosts} from the inventory"))
                .line(Hint::repair(format!("if {name} has moved there, update `endpoints:`")))
                .line(Hint::after("then", etcdops("config check"))),
        ))
}

/// A host whose etcd service could not be identified.
pub(crate) struct UnknownService {
    pub(crate) host: String,
    reason: String,
    hint: Hint,
    if_moved: Option<String>,
}

impl UnknownService {
    pub(crate) fn from_misplaced(found: &Misplaced, cluster: &str) -> Self {
        Self {
            host: found.host.clone(),
            reason: found.text.clone(),
            hint: found.format_refusal_hint(cluster),
            if_moved: found.advice_if_moved(),
        }
    }
}

/// Finds the hosts whose etcd service cannot be identified. A host that points to another host's etcd only causes a
/// warning.
pub(crate) async fn find_unknown_services(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    hosts: &[Host],
    are_selected_by_operator: bool,
) -> Vec<UnknownService> {
    let services = inspect_services(settings, hosts, transport).await;
    let cluster = &settings.cluster.name;

    let mut unknown = Vec::new();
    for found in filter_misplaced(settings, hosts, &Observed::default(), &services) {
        if found.wrong == Mismatch::Ssh || found.stop_outside.is_some() {
            context.ui.warn(&found.text);
            context.ui.hint(found.hint(cluster).on_one_line());
        } else {
            unknown.push(UnknownService::from_misplaced(&found, cluster));
        }
    }

    let has_other_services = !are_selected_by_operator && services.values().any(|service| service.unit.exists);
    let is_missing = |service: &ServiceState| match service.find_absence() {
        // kubelet keeps the pod's log for a while.
        Some(Absence::ManifestMissing) => false,
        // A spare or rebuilt host has nothing to read.
        Some(_) => !has_other_services,
        None => !service.unit.exists && service.unit.masked.is_none(),
    };
    for host in hosts {
        let is_listed = unknown.iter().any(|service| service.host == host.name);
        if !is_listed && services.get(&host.name).is_some_and(is_missing) {
            unknown.push(UnknownService {
                host: host.name.clone(),
                reason: format!("{} was not found on {}", ServiceName::of(&host.service, host.service.kind), host.name),
                hint: etcdops("config check").into(),
                if_moved: None,
            });
        }
    }
    unknown
}

/// Fails if any service is unknown. `goal` follows "cannot" in the error, as in `read the log`.
pub(crate) fn require_known_services(goal: &str, unknown: &[UnknownService]) -> Result<(), Failure> {
    if unknown.is_empty() {
        return Ok(());
    }
    let hosts: Vec<&str> = unknown.iter().map(|service| service.host.as_str()).collect();
    let if_moved = unknown.iter().filter_map(|service| service.if_moved.as_ref()).map(Hint::from);
    let hint = Hint::merge(unknown.iter().map(|service| service.hint.clone()).chain(if_moved));
    let failure = Failure::refused(format!("cannot {goal} of {}", hosts.join(", "))).hint(hint);
    Err(unknown.iter().fold(failure, |failure, service| failure.cause(service.reason.as_str())))
}
