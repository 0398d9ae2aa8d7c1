//! The action `service.inspect`.

pub(crate) mod member;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::quote::quote;
use crate::cluster::host::ServiceKind;
use crate::cluster::member::Id;
use crate::cluster::version::Version;
use crate::host::service::identity::ServiceName;
use crate::host::service::{ActiveState, ServiceState, cold_copy, log_level};
use crate::host::settings::manifest;
use crate::op::host::LogState;
use crate::op::{Observations, QueryResult};
use crate::step::snapshot_restore::find_restore_tool;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

pub(crate) use member::member_name;
use member::{initial_cluster_entry, is_configured};

/// Inspects the unit, its settings, its process and its data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceInspect {
    /// On etcd 3.4 and earlier, search the log for a level that was set at runtime. Otherwise the unit's level is
    /// reported.
    pub log_level: bool,
    /// Fail if the settings of the running process are unreadable.
    pub process: bool,
    /// Fail unless the running etcd and its ports belong to the unit and the unit is not masked. Stopping and fencing
    /// depend on this.
    pub by_unit: bool,
    /// Fail if the host does not have the service. In a fact, also refuse a host whose member belongs to another
    /// service.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
}

pub const KIND: ActionKind = ActionKind::fact_on_hosts::<ServiceInspect>("service.inspect").shows_output();

/// Conditions receive this output whole, so it is part of stored plans.
#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct ServiceReport {
    /// The host has the unit.
    exists: bool,
    /// The unit is masked.
    masked: bool,
    /// Why etcd would fail to start on this host, or none.
    cannot_start: Option<String>,
    /// The unit is active.
    active: bool,
    /// etcd has crashed, and its service manager is about to restart it.
    crashing: bool,
    /// etcd keeps exiting and being restarted, even if it has a process right now.
    restart_loop: bool,
    /// etcd exited with an error, and is not restarted.
    failed: bool,
    /// The unit starts at boot.
    enabled: bool,
    /// The installed version of etcd.
    #[schemars(with = "Option<String>")]
    version: Option<Version>,
    /// The data directory.
    data_dir: Option<String>,
    /// Why etcd may use another data directory, or none.
    data_dir_doubt: Option<String>,
    /// The data directory is empty or missing.
    data_dir_empty: bool,
    /// The data directory is a mount point.
    data_dir_is_mount: bool,
    /// The bytes that `backup.copy` needs on the host.
    copy_size: u64,
    /// The WAL directory, if one is set.
    wal_dir: Option<String>,
    /// The WAL directory is a mount point.
    wal_dir_is_mount: bool,
    /// The WAL's path within the data directory, if it is not the default.
    wal_inside: Option<String>,
    /// The path for a data directory that this run restores.
    restore_into: Option<String>,
    /// The path for the restored WAL, or none for the default location.
    restore_wal_into: Option<String>,
    /// The member's name.
    name: String,
    /// The member ID in the WAL, in hex, or none.
    #[schemars(with = "Option<String>")]
    member_id: Option<Id>,
    /// `NAME=PEER_URL`, for `initial-cluster`.
    as_member: String,
    /// A peer URL is configured.
    configured: bool,
    /// The path of the unit's file.
    unit_file: Option<String>,
    /// The host is fenced.
    fenced: bool,
    /// The names of the active overrides.
    overrides: Vec<String>,
    /// The names of the changes that the host will revert.
    leases: Vec<String>,
    /// The time at which each change is reverted, by name.
    lease_ends: BTreeMap<String, String>,
    /// For each change that the host failed to revert, the time of its last attempt.
    leases_given_up: BTreeMap<String, String>,
    /// How many learners the member accepts at a time.
    max_learners: u64,
    /// The level that etcd logs at.
    log_level: String,
    /// The override is gone, but etcd logs at debug level until it restarts.
    debug_until_restart: bool,
    /// The host has a tool that restores a snapshot.
    can_restore: bool,
    /// The restore tool can bump the revision.
    can_bump: bool,
    /// How the host runs etcd, such as `systemd` or `static-pod`.
    kind: &'static str,
    /// The seconds that kubelet gives a static pod to become ready.
    ready_within: Option<u64>,
    /// A summary for the operator.
    says: String,
}

/// Whether a fact, as written in a runbook, is this action with `required`.
pub fn requires_service(action: &BTreeMap<String, Value>) -> bool {
    action.get(KIND.name).is_some_and(|with| with["required"] == true)
}

impl Fact for ServiceInspect {
    type Output = ServiceReport;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "inspect the service".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<ServiceReport, NotDone> {
        let service = observations.service(context.host_name());
        let log = self.log_level.then(|| crate::step::log_level::read_level_changes(context, observations));
        let service = service?;

        if let Some(reason) = service.process.read_error.as_ref().filter(|_| self.process) {
            return Err(NotDone::Unknown(reason.clone()));
        }
        let is_missing = !service.unit.exists && service.unit.masked.is_none();
        if self.required
            && is_missing
            && let Some(host) = context.host
        {
            let missing = ServiceName::of(&host.service, host.service.kind);
            let reason = format!("{missing} was not found on {}; run `etcdops config check`", host.name);
            return Err(NotDone::Conflict(reason));
        }

        if self.by_unit {
            if let Some(reason) = service.masked_unit_error().filter(|_| !service.is_verified_stopped()) {
                return Err(NotDone::Conflict(format!("{}: {reason}", context.host_name())));
            }
            // A unit that is stopping still has its process.
            if service.process.main_pid.is_none() && !service.is_active() && !service.network.ports_open.is_empty() {
                return Err(NotDone::Conflict(describe_foreign_listener(service, context)));
            }
        }

        let level = effective_log_level(service, log);
        let message = summary(service, context.host_name(), &level);
        let restore_tool = find_restore_tool(service, context.host_name());

        Ok(ServiceReport {
            exists: service.unit.exists,
            masked: service.unit.masked.is_some(),
            cannot_start: service.start_error(),
            active: service.is_active(),
            crashing: service.is_restarting() && !service.start_timed_out(),
            restart_loop: service.is_in_restart_loop(),
            failed: service.unit.active == ActiveState::Failed,
            enabled: service.unit.enabled.unwrap_or(service.kind != ServiceKind::StandaloneContainer),
            version: service.software.version,
            data_dir: service.storage.data_dir.clone(),
            data_dir_doubt: service.data_dir_doubt().map(|doubt| doubt.message),
            data_dir_empty: is_data_dir_empty(service),
            data_dir_is_mount: service.storage.data_dir_is_mount,
            copy_size: cold_copy::estimate_copy_space(service),
            wal_dir: service.storage.wal_dir.clone(),
            wal_dir_is_mount: service.storage.wal_dir_is_mount,
            wal_inside: service.nested_wal_dir().map(str::to_owned),
            restore_into: restore_path(service, context),
            restore_wal_into: wal_restore_path(service, context),
            name: member_name(service, context),
            member_id: service.storage.ids.map(|ids| ids.member),
            as_member: initial_cluster_entry(service, context),
            configured: is_configured(service, context),
            unit_file: service.unit.file.clone(),
            fenced: service.changes.fenced,
            overrides: service.changes.overrides.keys().cloned().collect(),
            leases: service.changes.revert_timers.keys().cloned().collect(),
            lease_ends: service.changes.revert_timers.clone(),
            leases_given_up: service.changes.abandoned_revert_timers.clone(),
            max_learners: max_learners(service),
            log_level: level,
            debug_until_restart: is_debug_until_restart(service),
            can_restore: restore_tool.is_ok(),
            can_bump: restore_tool.is_ok_and(|(_, version)| version.restore_can_bump()),
            kind: service.kind.name(),
            ready_within: read_startup_limit(service),
            says: message,
        })
    }
}

/// Whether the data directory is empty or missing.
pub(crate) fn is_data_dir_empty(service: &ServiceState) -> bool {
    service.storage.data_dir_empty || !service.storage.data_dir_exists
}

/// The seconds that kubelet gives a static pod to become ready.
pub(crate) fn read_startup_limit(service: &ServiceState) -> Option<u64> {
    manifest::read_start_limit_seconds(service.config.manifest()?.text.as_deref()?)
}

/// The path for a data directory that this run restores: next to the present one, or inside it if it is a mount point.
fn restore_path(service: &ServiceState, context: &StepContext<'_>) -> Option<String> {
    Some(staging_path(service.storage.data_dir.as_deref()?, service.storage.data_dir_is_mount, context))
}

/// The path for a restored WAL directory, or `None` for the default location.
fn wal_restore_path(service: &ServiceState, context: &StepContext<'_>) -> Option<String> {
    match service.nested_wal_dir() {
        Some(inside) => Some(format!("{}/{inside}", restore_path(service, context)?)),
        None => Some(staging_path(service.storage.wal_dir.as_deref()?, service.storage.wal_dir_is_mount, context)),
    }
}

fn staging_path(path: &str, is_mount: bool, context: &StepContext<'_>) -> String {
    let inside = if is_mount { "/restored" } else { "" };
    format!("{path}{inside}.etcdops-{}.new", context.run)
}

/// The number of learners that the member accepts at a time: etcd 3.6 knows the setting by two names.
pub(crate) fn max_learners(service: &ServiceState) -> u64 {
    let set = service.setting("max-learners").or_else(|| service.setting("experimental-max-learners"));
    set.and_then(|value| value.parse().ok()).unwrap_or(1)
}

/// The message about a process that listens on etcd's ports but does not belong to the unit.
fn describe_foreign_listener(service: &ServiceState, context: &StepContext<'_>) -> String {
    let ports: Vec<String> = service.network.ports_open.iter().map(u16::to_string).collect();
    let unit = context.host.map_or("etcd", |host| host.service.unit.as_str());
    let state = if service.unit.exists {
        format!("its unit `{unit}` is {}", service.unit.active)
    } else {
        format!("there is no unit `{unit}`")
    };
    format!(
        "something listens on port {} of {}, and {state}: if etcd runs in another unit there, the inventory must name it (service: \
         {{unit: …}}); if not, stop it there first",
        ports.join(" and "),
        context.host_name()
    )
}

/// The current log level. `log` holds the log lines about level changes, if they were queried.
pub(crate) fn effective_log_level(service: &ServiceState, log: Option<QueryResult<'_, LogState>>) -> String {
    let configured = match service.process.read_error {
        Some(_) => "not known (what etcd was started with cannot be read there)".to_owned(),
        None => log_level::configured_level(service).to_lowercase(),
    };
    let set_at_start = service.software.version.is_none_or(Version::log_level_needs_restart);
    let may_have_changed = !set_at_start && log_level::explain_fixed_level(service).is_none() && service.is_active();
    let Some(log) = log.filter(|_| may_have_changed) else { return configured };
    match log.map(|log| crate::step::log_level::current(service, log)) {
        Ok(crate::step::log_level::Level::Known(level)) => level.to_lowercase(),
        _ if service.process.read_error.is_some() => configured,
        Ok(crate::step::log_level::Level::Unknown(reason)) => format!("not known ({reason})"),
        Err(_) => format!("{configured}, if none was set since its start (its log cannot be read)"),
    }
}

/// Whether etcd keeps the debug level of an override that is already removed: the host's timer removes it long before it may restart etcd.
pub(crate) fn is_debug_until_restart(service: &ServiceState) -> bool {
    // The override's copy of a config file was removed with the settings in it.
    let by_copy = service.setting("config-file").is_some_and(|path| path.starts_with("/run/etcdops/"));
    let outdated = service.is_outdated("log-level") == Some(true);
    service.process.main_pid.is_some() && outdated && (by_copy || service.setting("log-level") == Some("debug"))
}

/// The message for a revert that the host abandoned after retrying for six hours.
pub fn describe_failed_revert(name: &str, due: &str, since: &str) -> String {
    format!("the host should have reverted {name} at {due}, but gave up at {since}: it must be reverted by hand")
}

pub(crate) fn describe_missing_unit(service: &ServiceState) -> String {
    let masked = service.unit.masked.as_ref().map(|unit| format!("{unit} is masked"));
    masked.unwrap_or_else(|| "no such unit".to_owned())
}

/// A one-line summary of the service.
fn summary(service: &ServiceState, host: &str, level: &str) -> String {
    if !service.unit.exists {
        return describe_missing_unit(service);
    }
    let version = service.software.version.map_or_default(|version| format!("etcd {version}, "));
    let until = if is_debug_until_restart(service) { " until etcd restarts: debug logging has ended" } else { "" };
    let mut text = format!("{version}{}, log level {level}{until}", service.unit.active);
    for (name, ends) in &service.changes.revert_timers {
        text.push_str(&match service.changes.abandoned_revert_timers.get(name) {
            Some(since) => {
                format!("; {} (etcdops debug-log off {})", describe_failed_revert(name, ends, since), quote(host))
            }
            None => format!("; the host reverts {name} at {ends}"),
        });
    }
    if service.changes.fenced {
        text.push_str("; fenced");
    }
    text
}

#[cfg(test)]
mod tests;
