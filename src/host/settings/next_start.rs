//! Predicts the effect of etcd's next start on a host from its settings and the host's state. Pure. Every action that starts etcd checks
//! this first, and `health` and `config check` warn about it.

mod access;
mod duplicates;
mod files;
mod listen;
mod lost;
pub mod needs;
mod reachable;
mod values;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

pub use duplicates::DuplicateSettings;
pub use files::{list_tls_files, uses_certificates};
pub use listen::{LISTENERS, Listener, SharedPort, listeners_conflict};

use self::needs::Needs;
use super::quota::{self, LowQuota};
use super::{ConfigState, FileLocation, Setting, SettingFrom, env_var_name, is_true, reader, renamed};
use crate::cluster::version::Version;
use crate::findings::Check;
use crate::findings::problem::Code;

/// The host's state at the next start, besides the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartEnvironment {
    pub data_dir: Option<ResolvedDir>,
    /// The WAL directory, if it is not in the data directory.
    pub wal_dir: Option<ResolvedDir>,
    /// The data directory of the running etcd, and its WAL directory.
    pub running_data_dir: Option<String>,
    pub running_wal_dir: Option<String>,
    /// Other directories with a member's data that the unit's files name.
    pub other_data_dirs: Vec<String>,
    /// The host's addresses. `None`: unknown, or etcd may also listen on others.
    pub addresses: Option<Vec<IpAddr>>,
    pub needs: Needs,
    /// The installed version.
    pub version: Option<Version>,
    /// The oldest version that can read the data. Not read while etcd runs the installed binary.
    pub data_version: Option<Version>,
    /// The bytes of the database that count toward the quota. Not read while etcd runs the installed binary.
    pub database_size: Option<u64>,
    /// A request of the v2 API in the log that keeps the installed version from starting.
    pub v2_request: Option<String>,
    /// Such a request that would keep only the next minor version from starting. `InspectForUpgrade` searches for it.
    pub v2_before_upgrade: Option<String>,
}

/// A directory, with symbolic links resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvedDir {
    pub path: String,
    pub has_content: bool,
}

/// The known state of the cluster.
#[derive(Clone, Debug, Default)]
pub struct KnownCluster {
    /// The names of the other members.
    pub others: Vec<String>,
    /// The lowest version among the members.
    pub lowest: Option<Version>,
    /// The version to which the cluster is being downgraded. etcd also starts in that version.
    pub downgrade_to: Option<Version>,
    /// The lowest version among the members that respond.
    pub oldest_running: Option<Version>,
    /// The member's peer URLs in the member list.
    pub peer_urls: Vec<String>,
    /// The client URL at which the member responds now.
    pub endpoint: Option<String>,
    /// The size of the database that the member reports.
    pub database_size: Option<u64>,
    /// The cluster has quorum and no alarm.
    pub accepts_writes: bool,
}

/// Everything that decides the next start.
#[derive(Clone, Copy, Debug)]
pub struct Start<'a> {
    pub config: &'a ConfigState,
    pub environment: &'a StartEnvironment,
    pub cluster: &'a KnownCluster,
    /// The settings of the running etcd. `None`: it is stopped, or they cannot be read.
    pub running: Option<&'a BTreeMap<String, Setting>>,
    /// An override of etcdops is in place.
    pub overridden: bool,
}

impl Start<'_> {
    fn is_running(&self) -> bool {
        self.running.is_some() || self.environment.running_data_dir.is_some()
    }

    /// The settings that etcd started with. Those of a config file are unknown, because the file may have changed since.
    fn running_settings(&self) -> Option<&BTreeMap<String, Setting>> {
        self.running.filter(|settings| !settings.contains_key("config-file"))
    }

    /// Whether a path in the settings is a path on the host, and not one in a container's image.
    fn is_on_host(&self, path: &str) -> bool {
        self.config.mounts().is_none_or(|container| container.to_container_path(path).is_some())
    }
}

/// The outcome for the member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartOutcome {
    /// It continues with its data.
    Continues,
    /// It joins the cluster in its settings, without data.
    Joins,
    /// It creates a new cluster.
    Founds,
    /// It forces a new cluster, which removes every other member.
    Forces,
    /// It exits.
    Fails,
}

/// A reason why the next start will not continue the present member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartFault {
    pub outcome: StartOutcome,
    pub place: Option<FileLocation>,
    pub message: String,
    pub remedy: String,
    /// The health check that reports it, and its code there.
    pub check: Check,
    pub code: Code,
}

impl StartFault {
    /// A reason why etcd will not start.
    pub(crate) fn fatal(place: Option<FileLocation>, message: String, remedy: impl Into<String>) -> Self {
        let check = Check::Configuration;
        let code = Code::NextStartUnsafe;
        Self { outcome: StartOutcome::Fails, place, message, remedy: remedy.into(), check, code }
    }

    pub(crate) fn with_check(self, check: Check) -> Self {
        Self { check, ..self }
    }

    fn with_outcome(self, outcome: StartOutcome) -> Self {
        Self { outcome, ..self }
    }
}

impl fmt::Display for StartFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some(place) => write!(out, "{place} has {}", self.message),
            None => out.write_str(&self.message),
        }
    }
}

/// The next start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStart {
    pub outcome: StartOutcome,
    pub faults: Vec<StartFault>,
}

const FORCE_NEW_CLUSTER: &str = "force-new-cluster";
const DATA_DIR: &str = "data-dir";
const WAL_DIR: &str = "wal-dir";

/// Predicts the next start without comparing it with the settings of a running etcd.
pub fn predict_without_process(config: &ConfigState, ground: &StartEnvironment, cluster: &KnownCluster) -> NextStart {
    predict_next_start(&Start { config, environment: ground, cluster, running: None, overridden: false })
}

pub fn predict_next_start(start: &Start<'_>) -> NextStart {
    let Start { config, environment: ground, cluster, .. } = *start;
    let mut faults: Vec<StartFault> = lost::find_fault(start).into_iter().collect();
    if let Some(fault) = access::check_settings_are_readable(start) {
        faults.push(fault);
        return NextStart { outcome: StartOutcome::Fails, faults };
    }

    if let Some(blocked) = &config.blocked {
        faults.push(StartFault::fatal(None, blocked.message.clone(), &blocked.remedy));
    }
    faults.extend(check_force_new_cluster(config, cluster));
    faults.extend(check_data_dir(config, ground));
    if let Some(binary) = OldBinary::find(config, ground, cluster) {
        faults.push(StartFault::fatal(None, binary.to_string(), format!("install etcd {}", binary.required_series())));
    }
    faults.extend(check_quota(start));
    faults.extend(check_skipped_version(start));

    if let Some(request) = &ground.v2_request {
        let message = format!(
            "the log holds a request of the v2 API ({request}) after its last raft snapshot: etcd {} does not start with it",
            ground.version.map_or_default(|version| version.to_string())
        );
        let remedy =
            "install the version from before and start it once with --snapshot-count=1, write a few keys, then upgrade";
        faults.push(StartFault::fatal(None, message, remedy));
    }
    for path in config.missing_files.iter().filter(|_| config.exists) {
        let message = format!("{path} is missing: the unit needs it and does not start without it");
        faults.push(StartFault::fatal(None, message, format!("put {path} back")));
    }

    faults.extend(check_flags(config, ground));
    faults.extend(listen::find_faults(config, ground));
    faults.extend(access::check_data_access(start));
    faults.extend(access::check_unit_requirements(start));
    faults.extend(files::find_faults(start));

    // A second fault with the same line of a file would mostly repeat the first.
    let setting_faults = [reachable::find_faults(start), values::find_faults(start)];
    for fault in setting_faults.into_iter().flatten().filter(|_| config.missing_files.is_empty()) {
        if fault.place.is_none() || faults.iter().all(|known| known.place != fault.place) {
            faults.push(fault);
        }
    }

    NextStart { outcome: predict_outcome(config, ground, &faults), faults }
}

fn predict_outcome(config: &ConfigState, ground: &StartEnvironment, faults: &[StartFault]) -> StartOutcome {
    let has = |outcome: StartOutcome| faults.iter().any(|fault| fault.outcome == outcome);
    let has_data = ground.data_dir.as_ref().is_none_or(|data| data.has_content);
    match config.value("initial-cluster-state") {
        _ if has(StartOutcome::Fails) => StartOutcome::Fails,
        _ if has_data && has(StartOutcome::Forces) => StartOutcome::Forces,
        _ if has_data => StartOutcome::Continues,
        Some("existing") => StartOutcome::Joins,
        _ => StartOutcome::Founds,
    }
}

/// The name of a setting as its source writes it.
fn name_in_source(config: &ConfigState, key: &str) -> String {
    match config.settings.get(key).map(|setting| &setting.from) {
        Some(SettingFrom::Flag | SettingFrom::ArgsVariable { .. }) => format!("--{key}"),
        Some(SettingFrom::ConfigFile(_)) => format!("`{key}:`"),
        _ => env_var_name(key),
    }
}

fn check_force_new_cluster(config: &ConfigState, cluster: &KnownCluster) -> Option<StartFault> {
    let setting = config.settings.get(FORCE_NEW_CLUSTER)?;
    if !is_true(&setting.value, &setting.from) {
        return None;
    }
    let consequence = match cluster.others.as_slice() {
        [] => "the next start makes the member a cluster of its own and puts every other member out".to_owned(),
        others => format!("the next start puts {} out", join_names(others)),
    };
    let remedy = match setting.from {
        SettingFrom::EnvFile(_) | SettingFrom::ConfigFile(_) | SettingFrom::UnitEnvironment => "remove the line",
        _ => "remove the flag",
    };
    let message = format!("{}: {consequence}", name_in_source(config, FORCE_NEW_CLUSTER));
    Some(
        StartFault::fatal(config.locate_setting(FORCE_NEW_CLUSTER), message, remedy).with_outcome(StartOutcome::Forces),
    )
}

/// `a, b and c`.
fn join_names(names: &[String]) -> String {
    match names.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}

/// Detects that the next start would look for the data or the WAL in another directory than the one that has them.
fn check_data_dir(config: &ConfigState, ground: &StartEnvironment) -> Option<StartFault> {
    // A computed path is a doubt, and no proof of a fault.
    let is_computed = |key: &str| config.value(key).is_some_and(|path| path.contains(['$', '`']));
    if [DATA_DIR, WAL_DIR].into_iter().any(|key| is_computed(key) && config.find_doubt_about(key).is_some()) {
        return None;
    }

    if let Some(now) = &ground.running_data_dir {
        let next = ground.data_dir.as_ref();
        if next.is_some_and(|next| next.path == *now) {
            return check_wal_dir(config, ground);
        }

        let to = next.map_or("a directory named after the member", |next| next.path.as_str());
        let holds = match next {
            Some(next) if next.has_content => "holds other data",
            _ => "holds nothing",
        };
        let message = match next {
            Some(_) => format!(
                "{}={to}: etcd runs on {now}, the next start reads {to}, which {holds}",
                name_in_source(config, DATA_DIR)
            ),
            None => format!("no data-dir is set any more: etcd runs on {now}, the next start would begin in {to}"),
        };
        // Moving the data there would overwrite the other data.
        let remedy = if next.is_some_and(|next| next.has_content) {
            format!("set it back to {now}")
        } else {
            format!("set it back to {now}, or stop etcd and move the data first")
        };
        return Some(
            StartFault::fatal(config.locate_setting(DATA_DIR), message, remedy).with_outcome(StartOutcome::Founds),
        );
    }

    let next = ground.data_dir.as_ref().filter(|next| !next.has_content)?;
    let [there] = ground.other_data_dirs.as_slice() else {
        return None;
    };
    let consequence = match config.value("initial-cluster-state") {
        Some("existing") => "with an empty log, it would vote and know nothing",
        _ => "it would found a new, empty cluster",
    };
    let message = format!(
        "{}={}, which holds nothing, and {there} holds a member's data: {consequence}",
        name_in_source(config, DATA_DIR),
        next.path
    );
    let remedy = format!("set it back to {there}, or move the data");
    Some(StartFault::fatal(config.locate_setting(DATA_DIR), message, remedy).with_outcome(StartOutcome::Founds))
}

fn check_wal_dir(config: &ConfigState, ground: &StartEnvironment) -> Option<StartFault> {
    let next = ground.wal_dir.as_ref().map(|log| &log.path);
    if next == ground.running_wal_dir.as_ref() {
        return None;
    }
    let default = ground.running_data_dir.as_ref().map(|data| format!("{data}/member/wal"));
    let now = ground.running_wal_dir.clone().or_else(|| default.clone())?;
    let to = next.cloned().or(default)?;
    let message = match next {
        Some(_) => format!(
            "{}={to}: etcd writes its WAL to {now}, but the next start reads it from {to}",
            name_in_source(config, WAL_DIR)
        ),
        None => format!("wal-dir is no longer set: etcd writes its WAL to {now}, but the next start would use {to}"),
    };
    let remedy = if ground.wal_dir.as_ref().is_some_and(|next| !next.has_content) {
        format!("set it back to {now}, or stop etcd and move the WAL first")
    } else {
        format!("set it back to {now}")
    };
    Some(StartFault::fatal(config.locate_setting(WAL_DIR), message, remedy))
}

/// The installed version is older than the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldBinary {
    pub installed: Version,
    pub data: Version,
}

impl OldBinary {
    pub fn find(config: &ConfigState, ground: &StartEnvironment, cluster: &KnownCluster) -> Option<Self> {
        // With this setting, 3.4 reads the data of 3.5.
        if config.settings.get("next-cluster-version-compatible").is_some_and(|set| is_true(&set.value, &set.from)) {
            return None;
        }

        let installed = ground.version?;
        let data = cluster.lowest.or(ground.data_version).into_iter().chain(cluster.downgrade_to).min()?;
        (installed.series() < data.series()).then_some(Self { installed, data })
    }

    /// The minor version to install, such as `3.6`.
    pub fn required_series(&self) -> String {
        format!("{}.{}", self.data.major, self.data.minor)
    }
}

impl fmt::Display for OldBinary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version { major, minor, .. } = self.installed;
        write!(out, "etcd {major}.{minor} is installed, but the data needs etcd {}", self.required_series())
    }
}

/// One member above its quota raises an alarm that stops the writes of all. A cluster that already refuses writes must
/// be able to start its members, or it could not be defragmented.
fn check_quota(start: &Start<'_>) -> Option<StartFault> {
    let Start { config, environment: ground, cluster, .. } = *start;
    let is_unchanged = start.running.is_some_and(|running| {
        running.get(quota::SETTING).map(|set| set.value.as_str()) == config.value(quota::SETTING)
    });
    if !cluster.accepts_writes || is_unchanged {
        return None;
    }

    let low = LowQuota::find(config, cluster.database_size.or(ground.database_size)?)?;
    let message = format!("{low}, so the cluster would refuse all writes");
    Some(StartFault::fatal(None, message, low.remedy).with_check(Check::DatabaseSize))
}

/// etcd supports upgrades only from one minor version to the next.
fn check_skipped_version(start: &Start<'_>) -> Option<StartFault> {
    let installed = start.environment.version?;
    let running = start.cluster.oldest_running?;
    let next = (running.major, running.minor.saturating_add(1));
    if !start.is_running() || installed.series() <= next {
        return None;
    }

    let (major, minor) = next;
    let message = format!(
        "etcd {installed} is installed, but the cluster runs {running}. An upgrade cannot skip {major}.{minor}"
    );
    let remedy = format!("install etcd {running} again, and upgrade one minor version at a time");
    Some(StartFault::fatal(None, message, remedy))
}

/// Finds flags that keep etcd from starting.
fn check_flags(config: &ConfigState, ground: &StartEnvironment) -> Vec<StartFault> {
    let Some(version) = ground.version.filter(|_| config.value("config-file").is_none()) else {
        return Vec::new();
    };
    // A setting's source does not tell, because `env NAME=VALUE etcd` also puts a variable on the command line.
    let flags = reader::parse_flags(&config.arguments, String::as_str);
    let given = config.settings.iter().filter(|(key, _)| flags.iter().any(|flag| flag.key == key.as_str()));

    let mut faults = Vec::new();
    for (key, _) in given.filter(|(key, setting)| renamed::is_unsupported(key, setting, version)) {
        let message = format!("--{key}, which etcd {version} does not know: it does not start");
        faults.push(StartFault::fatal(config.locate_setting(key), message, "remove the flag"));
    }

    if version.rejects_duplicate_settings()
        && let Some(duplicates) = DuplicateSettings::find(config)
    {
        faults.push(StartFault::fatal(None, duplicates.to_string(), DuplicateSettings::REMEDY));
    }
    faults
}

#[cfg(test)]
mod restart_tests;
#[cfg(test)]
mod tests;
