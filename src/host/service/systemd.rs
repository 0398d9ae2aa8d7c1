//! A systemd unit, which starts etcd itself or a container of podman or docker. A container has etcd's settings on the engine's command line.

mod manual_commands;

use std::collections::BTreeMap;

use super::facts::{list_titled_records, read_process_and_log};
use super::files::Files;
use super::{Dependents, Frame, Host, Intent, ServiceManager, ServiceState, SettingsHint};
use crate::base::sort::CollectMap;
use crate::cluster::host::ServiceKind;
use crate::cluster::version::Version;
use crate::host::settings::reader::{self, Sources};
use crate::host::settings::{ConfigKind, ConfigState};

pub(super) struct Systemd {
    pub(super) in_container: bool,
}

impl ServiceManager for Systemd {
    fn script(&self) -> &'static str {
        concat!(
            include_str!("timers.sh"),
            include_str!("dependents.sh"),
            include_str!("container.sh"),
            include_str!("wrapper.sh"),
            include_str!("systemd.sh")
        )
    }

    fn read_service(&self, host: &Host, records: &Frame, service: &mut ServiceState) -> ConfigState {
        let properties = Properties(records.text("show").unwrap_or_default());
        read_state(service, records, &properties);
        let config = read_files(host, records, &properties, service);
        if let Some(container) = &config.container {
            service.kind = ServiceKind::Container;
            service.software.version = parse_container_version(records).or_else(|| container.version());
            // The unit's main process is the engine's.
            service.process.main_pid = records.number("process");
        }
        config
    }

    fn manual_commands(
        &self,
        host: &Host,
        fence: &str,
        intent: Intent<'_>,
        service: Option<&ServiceState>,
    ) -> Option<Vec<String>> {
        Some(manual_commands::list_commands(host, fence, intent, service))
    }

    fn settings_hint(&self) -> SettingsHint {
        let location = if self.in_container {
            "the command line of its unit, behind the image"
        } else {
            "the files that `systemctl cat` names, where its siblings are set"
        };
        SettingsHint { location, command_afterwards: Some("systemctl daemon-reload") }
    }

    fn unsupported_reason(&self, action: &str, _service: &ServiceState) -> Option<String> {
        let reason = "etcd's version is that of its image: name another one in the unit of each host, one after the other, then: systemctl \
                   daemon-reload && etcdops restart HOST";
        (self.in_container && action == "etcd.upgrade").then(|| reason.to_owned())
    }
}

/// The version that the binary in a running container reports.
pub(super) fn parse_container_version(records: &Frame) -> Option<Version> {
    records.text("container_version")?.rsplit(' ').next()?.trim().parse().ok()
}

/// The properties of the unit, as `systemctl show` prints them.
struct Properties(String);

impl Properties {
    fn property(&self, key: &str) -> Option<String> {
        let mut lines = self.0.lines().filter_map(|line| line.split_once('='));
        let (_, value) = lines.find(|(name, _)| *name == key)?;
        Some(value.trim().to_owned()).filter(|value| !value.is_empty())
    }
}

fn read_state(service: &mut ServiceState, records: &Frame, properties: &Properties) {
    let property = |key: &str| properties.property(key);

    let state = property("LoadState");
    service.unit.exists = state.as_ref().is_some_and(|state| state != "not-found" && state != "masked");
    let named = property("Names").filter(|_| state.as_deref() == Some("masked"));
    service.unit.masked = named.and_then(|names| names.split(' ').next().map(str::to_owned));

    service.unit.active = property("ActiveState").unwrap_or_default().as_str().into();
    service.unit.sub = property("SubState").unwrap_or_default();
    service.unit.invocation = property("InvocationID");
    service.process.main_pid = property("MainPID").and_then(|pid| pid.parse().ok()).filter(|pid| *pid != 0);
    service.unit.enabled = match property("UnitFileState").as_deref() {
        Some("enabled" | "enabled-runtime" | "alias") => Some(true),
        Some("disabled" | "linked" | "linked-runtime" | "masked" | "masked-runtime") => Some(false),
        _ => None,
    };

    service.unit.file = property("FragmentPath");
    service.unit.drop_ins =
        property("DropInPaths").map_or_default(|paths| paths.split_ascii_whitespace().map(str::to_owned).collect());
    service.unit.user = property("User");
    service.unit.restarts = property("NRestarts").and_then(|count| count.parse().ok()).unwrap_or(0);
    service.unit.has_job = property("Job").is_some_and(|job| job != "0");

    let list_units = |key: &str| records.text(key).unwrap_or_default().lines().map(str::to_owned).collect();
    service.unit.dependents = Dependents {
        running: list_units("running_dependents"),
        bound: list_units("bound_dependents"),
        waiting: list_units("waiting_dependents"),
    };

    read_process_and_log(service, records);
    if !service.is_active() || service.is_restarting() {
        service.process.exit_status = parse_exit_status(&property);
    }
    service.process.failed_for = measure_failure(records, properties);
    service.changes.fenced = records.text("fence").is_some_and(|path| service.unit.drop_ins.contains(&path));
}

/// The seconds since the unit has failed. The host reports its uptime only for such a unit.
fn measure_failure(records: &Frame, properties: &Properties) -> Option<u64> {
    let uptime: u64 = records.number("failed_uptime")?;
    let microseconds: u64 = properties.property("InactiveEnterTimestampMonotonic")?.parse().ok()?;
    (microseconds > 0).then(|| uptime.saturating_sub(microseconds.div_ceil(1_000_000)))
}

/// The exit status as shells report it: 128 plus the signal's number if a signal ended the process.
fn parse_exit_status(property: &dyn Fn(&str) -> Option<String>) -> Option<i32> {
    let status: i32 = property("ExecMainStatus")?.parse().ok()?;
    match property("ExecMainCode").as_deref() {
        Some("1") => Some(status),
        Some("2" | "3") => Some(128 + status),
        _ => None,
    }
}

/// The settings in the unit, regardless of the running process.
fn read_files(host: &Host, records: &Frame, properties: &Properties, service: &ServiceState) -> ConfigState {
    let files = Files::parse(records);
    let unit_file = records.non_empty_text("behind_mask").or_else(|| service.unit.file.clone());
    let fragment = unit_file.iter().map(|path| files.get(path, ConfigKind::Unit));
    let on_disk: Option<Vec<String>> = records.text("drop_ins").map(|paths| paths.lines().map(str::to_owned).collect());
    let drop_ins =
        on_disk.as_ref().unwrap_or(&service.unit.drop_ins).iter().map(|path| files.get(path, ConfigKind::DropIn));
    let machine = records.text("hostname").unwrap_or_default();
    let volumes: BTreeMap<String, String> = list_titled_records(records, "volume").into_iter().collect_map();
    let matches = list_titled_records(records, "env_match");
    let mut config = reader::read(&Sources {
        inherited: &records.text("inherited").unwrap_or_default(),
        wildcard: &|pattern| matches.iter().filter(|(of, _)| of == pattern).map(|(_, path)| path.clone()).collect(),
        unit: host.service.unit.trim_end_matches(".service"),
        machine: machine.trim(),
        version: service.software.version,
        parts: fragment.chain(drop_ins).collect(),
        resolved: &properties.property("Environment").unwrap_or_default(),
        file: &|path, kind| files.get(path, kind),
        volume: &|name| volumes.get(name).map(|path| path.trim().to_owned()),
    });
    config.user = service.unit.user.clone().or(config.user);
    config.stale = properties.property("NeedDaemonReload").as_deref() == Some("yes");
    config
}
