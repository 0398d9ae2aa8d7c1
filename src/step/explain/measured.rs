//! Compares what a log line reports with what the inspection has measured since.

use std::net::SocketAddr;

use super::{Explanation, HOST, Reason};
use crate::base::size::format_bytes;
use crate::cluster::host::ServiceKind;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::version::Version;
use crate::host::service::signs::{Fact, Sign, start_command};
use crate::host::service::{Repair, RepairAdvice, ServiceState, Volume};
use crate::host::settings::next_start::{DuplicateSettings, SharedPort};

/// The words after which etcd logs the version of the data that it rejects.
const BEFORE_DATA_VERSION: [&str; 4] =
    ["determined-cluster-version\":\"", "determined cluster version: ", "version \\\"", "version \""];

pub(super) fn explain_repair(repair: Repair) -> Explanation {
    let evidence = match &repair {
        Repair::Disk(volume) => Some(format!("It has {}", volume.describe())),
        Repair::Binary(_) | Repair::ExpiredCertificate(_) => None,
    };
    let advice = RepairAdvice::for_host(HOST, repair);
    let hint = advice.hint(Some(start_command()));
    Explanation { text: advice.cause, hint, reason: Reason::CannotStart, is_permanent: true, evidence }
}

/// The measurement that shows that the logged fault is gone, as a clause. `None`: it lasts, or that is unknown.
pub(super) fn describe_repaired(sign: &Sign, line: &str, service: &ServiceState) -> Option<String> {
    // A member that keeps exiting logs the fault again and again. Only a full disk can leave it running.
    let has_outlived_fault = !service.is_down() && sign.fact == Some(Fact::FreeSpace);
    if service.is_active() && !has_outlived_fault {
        return None;
    }

    match sign.fact? {
        Fact::FreeSpace => {
            let volumes = service.list_volumes();
            let least = volumes.iter().map(|volume| volume.free).min()?;
            let is_freed = volumes.iter().all(Volume::has_space_for_wal) && is_about_data(line, service);
            is_freed.then(|| format!("{} is free now", format_bytes(least)))
        }
        Fact::DataVersion => {
            let installed = service.software.version?;
            let is_new_enough = installed.series() >= find_needed_version(line, service)?.series();
            is_new_enough.then(|| format!("etcd {installed} is installed now"))
        }
        // One host's inspection does not show it.
        Fact::ClusterVersion => None,
        Fact::DataDirHolders => {
            let is_released = service.storage.data_dir_exists && service.is_verified_stopped();
            is_released.then(|| "no process has it open now".to_owned())
        }
        Fact::OpenPorts => {
            let port = find_listen_address(line)?.port();
            is_port_free(port, service).then(|| format!("port {port} is free now"))
        }
        Fact::DuplicateSettings => {
            // A script or a container can add variables that the inspection does not see.
            let config = &service.config;
            let is_complete = !config.arguments.is_empty()
                && config.doubts.is_empty()
                && config.launcher.is_none()
                && config.mounts().is_none();
            (is_complete && DuplicateSettings::find(config).is_none()).then(|| "that is corrected now".to_owned())
        }
        Fact::Addresses => {
            let address = find_listen_address(line)?.ip();
            let has_address = service.start_environment.addresses.as_ref()?.contains(&address);
            has_address.then(|| format!("it has {address} now"))
        }
    }
}

/// Whether the failed write may have been on the disk of the data or the WAL, and not on that of a log file.
fn is_about_data(line: &str, service: &ServiceState) -> bool {
    let mut paths = line.split([' ', '"']).filter(|word| word.starts_with('/') && word.ends_with(':')).peekable();
    let is_own = |path: &str| {
        let in_settings = ["data-dir", "wal-dir"].into_iter().filter_map(|key| service.setting(key));
        let mut directories = in_settings.chain(service.storage.data_dir.as_deref());
        path.contains("/member/") || path.contains("wal") || directories.any(|directory| path.starts_with(directory))
    };
    paths.peek().is_none() || paths.any(is_own)
}

/// The address in `listen tcp 10.0.0.2:2380: bind: …`.
fn find_listen_address(line: &str) -> Option<SocketAddr> {
    line.split_once("listen tcp ")?.1.split_once(": ")?.0.parse().ok()
}

/// The inspection knows the listeners only on the client and peer ports of an etcd in the host's network.
fn is_port_free(port: u16, service: &ServiceState) -> bool {
    let urls = ["listen-client-urls", "listen-peer-urls"].into_iter().filter_map(|key| service.setting(key));
    let is_inspected = urls.flat_map(|urls| urls.split(',')).filter_map(parse_url).any(|url| url.port == port);
    let has_own_conflict = SharedPort::find(|key| service.config.value(key)).is_some();
    service.kind == ServiceKind::Systemd
        && is_inspected
        && !has_own_conflict
        && !service.network.ports_open.contains(&port)
}

/// The oldest version that reads the data. The database may lack a version that the WAL already has.
fn find_needed_version(line: &str, service: &ServiceState) -> Option<Version> {
    let logged = BEFORE_DATA_VERSION.iter().find_map(|words| {
        let (_, rest) = line.split_once(words)?;
        rest.split(|c: char| !c.is_ascii_digit() && c != '.').next()?.parse::<Version>().ok()
    });
    logged.max(service.start_environment.data_version)
}

pub(super) fn describe_needed_version(line: &str, service: &ServiceState) -> String {
    match find_needed_version(line, service) {
        Some(version) => format!("etcd {}.{}", version.major, version.minor),
        None => "the etcd version that last ran".to_owned(),
    }
}
