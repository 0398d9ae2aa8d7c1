//! Interprets the records that a host reports about its service. The scripts are in `op/host`, and the transport runs them.

mod boot;
mod data_paths;
mod identity;
mod missing_directories;
mod process;
mod sockets;
mod software;
mod start_needs;
mod storage;
mod v2_requests;

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

pub use self::software::BinaryVersions;
pub use self::start_needs::list_new_flags;
use crate::base::frame::Frame;
use crate::base::sort::CollectMap;
use crate::cluster::host::{Host, ServiceKind};
use crate::host::service::{
    self, Agent, HostClock, ServiceState, Traces, UnitStatus, list_titled_records, parse_revert_timers,
};
use crate::host::settings::{self, ConfigState, Doubt};

/// Reads the records of `inspect_service.sh`.
pub fn parse_service(host: &Host, frame: &Frame) -> ServiceState {
    let mut service = ServiceState::default();
    software::read_software(&mut service, frame);

    let mut config = service::manager_for_host(host).read_service(host, frame, &mut service);
    config.exists = service.unit.exists || service.unit.masked.is_some();
    service.unit.exec_start.clone_from(&config.arguments);
    process::read_effective_settings(&mut service, &config, frame);
    service.at_next_start = settings::diff_settings(&service.settings, &config.settings);
    service.unreadable = config.describe_doubts();
    service.config = Arc::new(config);

    data_paths::read_data_paths(host, &mut service, frame);
    storage::read_disks(&mut service, frame);
    service.start_environment.needs = start_needs::parse_needs(&host.service.unit, &service, frame);
    service.own_certificates = start_needs::list_own_certificates(&service);
    boot::read_boot_faults(&mut service, frame);
    service.network.ports_open = sockets::list_open_ports(host, &service, frame);
    service.identity = identity::parse_identity(frame);

    read_changes(&mut service, frame);
    read_api_server(&mut service, frame);
    service.traces = parse_traces(frame);
    service
}

fn read_changes(service: &mut ServiceState, frame: &Frame) {
    for (name, lines) in list_titled_records(frame, "override") {
        let pairs = lines.lines().filter_map(|line| line.split_once('='));
        let settings = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        service.changes.overrides.insert(name, settings.collect_map());
    }

    let timers = parse_revert_timers(frame);
    service.changes.revert_timers = timers.due;
    service.changes.abandoned_revert_timers = timers.abandoned;
    service.changes.restart_timer_armed = frame.is_yes("starts_again");
}

fn read_api_server(service: &mut ServiceState, frame: &Frame) {
    // k3s and rke2 start and stop their control plane themselves.
    if let Some(urls) = frame.non_empty_text("api_server_endpoints").filter(|_| service.kind != ServiceKind::K3s) {
        service.kubernetes.api_server_endpoints = urls.split(',').map(str::to_owned).collect();
        service.kubernetes.api_server_manifest = frame.text("api_server_manifest").unwrap_or_default();
    }
}

fn parse_traces(frame: &Frame) -> Traces {
    Traces {
        kubeadm: frame.is_yes("kubeadm"),
        usual_data: frame.is_yes("usual_data"),
        api_server_certificate: frame.non_empty_text("api_server_certificate"),
        certificates: start_needs::parse_pem_files(&frame.text("nearby_pem").unwrap_or_default()),
        agents: frame.all_texts("agent").iter().filter_map(|name| Agent::parse(name)).collect(),
    }
}

/// The host's clock, from an inspection that lasted from `sent` to `received`.
pub fn measure_clock(sent: Timestamp, frame: &Frame, received: Timestamp) -> Option<HostClock> {
    let parse_time = |text: &String| {
        let (seconds, fraction) = text.split_once('.')?;
        // Not every `date` has nanoseconds.
        let fraction = SignedDuration::from_nanos(fraction.parse().unwrap_or_default());
        Timestamp::from_second(seconds.parse().ok()?).ok()?.checked_add(fraction).ok()
    };
    let times: Vec<Timestamp> = frame.all_texts("clock").iter().filter_map(parse_time).collect();
    Some(HostClock::measure(sent, times.try_into().ok()?, received))
}

/// The state of the unit alone, from the records of `inspect_unit.sh`.
pub fn parse_unit_status(host: &Host, frame: &Frame) -> UnitStatus {
    parse_service(host, frame).unit_status()
}

/// The configuration alone, from the records of `read_config.sh`.
pub fn parse_config(host: &Host, frame: &Frame) -> ConfigState {
    let service = parse_service(host, frame);
    let masked = service.masked_unit_error();
    let mut config = Arc::unwrap_or_clone(service.config);
    config.doubts.splice(0..0, masked.map(Doubt::about_all_settings));
    config
}

/// Directories and TLS files that matter, but that the script was not given and did not find itself.
pub fn find_uninspected_paths(host: &Host, service: &ServiceState, frame: &Frame, requested: &[String]) -> Vec<String> {
    let inspected: BTreeSet<String> = frame.all_texts("dir").into_iter().chain(requested.iter().cloned()).collect();
    let environment = &service.start_environment;
    let next = [&environment.data_dir, &environment.wal_dir].into_iter().flatten().map(|dir| &dir.path);
    let now = [&service.storage.data_dir, &service.storage.wal_dir].into_iter().flatten();
    let missed = now.chain(next).filter(|path| path.starts_with('/') && !inspected.contains(*path));

    let tls_files = start_needs::list_untested_tls_files(service, frame);
    let unit_paths = missing_directories::list_untested_paths(host, service, frame);
    let files = tls_files.into_iter().chain(unit_paths).filter(|need| !inspected.contains(need));
    missed.cloned().chain(files).collect()
}
