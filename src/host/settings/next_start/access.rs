//! Finds what systemd or etcd could not open, execute or write at the next start.

use serde::Deserialize as _;
use serde::de::IgnoredAny;

use super::needs::{PathFault, Purpose, UnitFault, UnusablePath};
use super::{Start, StartFault};
use crate::base::quote::quote;
use crate::cluster::version::Version;
use crate::findings::Check;
use crate::host::settings::{ConfigKind, is_true};

impl UnusablePath {
    /// Completes `PATH …`.
    pub fn reason(&self, user: &str) -> String {
        let Self { at, owner, mode, .. } = self;
        match self.fault {
            PathFault::Missing if *at == self.path => "is missing".to_owned(),
            PathFault::Missing => format!("is in the missing directory {at}"),
            PathFault::Closed => format!("is below {at}, which user {user} may not enter (owner {owner}, mode {mode})"),
            PathFault::Denied => {
                let permission = match self.purpose {
                    Purpose::ConfigFile | Purpose::Tls => "readable",
                    Purpose::DataFile | Purpose::DataDirectory | Purpose::Log | Purpose::UnitOutput => "writable",
                    Purpose::Enter | Purpose::Execute => "accessible",
                };
                format!("is not {permission} by user {user} (owner {owner}, mode {mode})")
            }
            PathFault::ReadOnly => "is on a read-only file system".to_owned(),
            PathFault::Immutable => "is immutable".to_owned(),
            PathFault::NotExecutable => "is not executable".to_owned(),
        }
    }

    /// The fix on the host.
    pub fn remedy(&self, user: &str) -> String {
        let at = quote(&self.at);
        match (self.fault, self.purpose) {
            (PathFault::Missing, Purpose::Log | Purpose::Enter) => format!("install -d -o {} {at}", quote(user)),
            (PathFault::Missing, Purpose::UnitOutput) => format!("mkdir -p {at}"),
            (PathFault::Missing, _) => format!("restore {at}"),
            (PathFault::Closed, _) | (PathFault::Denied, Purpose::Enter) => format!("chmod a+x {at}"),
            (PathFault::NotExecutable, _) | (PathFault::Denied, Purpose::Execute) => format!("chmod a+rx {at}"),
            (PathFault::Denied, _) if self.owner == user => format!("chmod u+rwX {at}"),
            (PathFault::Denied, _) => format!("chown {}: {at}", quote(user)),
            (PathFault::ReadOnly, _) => format!("check `dmesg` for disk errors, then run `mount -o remount,rw {at}`"),
            (PathFault::Immutable, _) => format!("chattr -i {at}"),
        }
    }
}

impl Start<'_> {
    pub(super) fn user(&self) -> &str {
        self.config.user.as_deref().unwrap_or("root")
    }

    /// The paths with this purpose that etcd cannot use. A stopped unit may still fix permissions before etcd starts.
    pub(super) fn list_unusable(&self, purpose: Purpose) -> impl Iterator<Item = &UnusablePath> {
        let may_be_fixed = self.environment.needs.prepared && !self.is_running();
        let is_access = |unusable: &UnusablePath| matches!(unusable.fault, PathFault::Closed | PathFault::Denied);
        let all = self.environment.needs.unusable.iter();
        all.filter(move |unusable| unusable.purpose == purpose && !(may_be_fixed && is_access(unusable)))
    }

    fn report_unusable(&self, what: &str, unusable: &UnusablePath) -> StartFault {
        let message = format!("{what} {} {}", unusable.path, unusable.reason(self.user()));
        StartFault::fatal(None, message, unusable.remedy(self.user()))
    }
}

/// Finds a fault that leaves the settings of the next start unknown.
pub(super) fn check_settings_are_readable(start: &Start<'_>) -> Option<StartFault> {
    if !start.is_running() {
        return None;
    }

    let fatal = |message: String, remedy: String| Some(StartFault::fatal(None, message, remedy));
    match &start.environment.needs.unit {
        Some(UnitFault::Masked(unit)) => {
            return fatal(format!("the unit {unit} is masked"), format!("systemctl unmask {}", quote(unit)));
        }
        Some(UnitFault::Deleted(unit)) => {
            let remedy = "restore the unit file, then run `systemctl daemon-reload`";
            return fatal(format!("the unit {unit} was deleted"), remedy.to_owned());
        }
        Some(UnitFault::NoAccount(_)) | None => {}
    }

    let path = start.config.value("config-file").filter(|path| start.is_on_host(path))?;
    if let Some(unusable) = start.list_unusable(Purpose::ConfigFile).find(|unusable| unusable.path == path) {
        return Some(start.report_unusable("the config file", unusable));
    }

    let file = start.config.files.iter().find(|file| file.kind == ConfigKind::EtcdFile)?;
    // Unlike a `Value`, this accepts duplicate keys, as etcd does.
    let error = IgnoredAny::deserialize(serde_yaml::Deserializer::from_str(file.text.as_deref()?).next()?).err()?;
    let line = error.location().map_or_else(String::new, |at| format!(" (line {})", at.line()));
    fatal(format!("the config file {path} is not valid YAML{line}"), format!("correct {}", quote(path)))
}

/// Reports at most one fault for the data and WAL directories, because one command fixes all of their files.
pub(super) fn check_data_access(start: &Start<'_>) -> Option<StartFault> {
    let ground = start.environment;
    let user = start.user();
    let is_link =
        |unusable: &&UnusablePath| start.config.value("data-dir").is_some_and(|set| is_within(set, &unusable.path));
    let links =
        start.list_unusable(Purpose::Enter).filter(is_link).filter(|unusable| unusable.fault == PathFault::Closed);
    let inside = || start.list_unusable(Purpose::DataDirectory).chain(start.list_unusable(Purpose::DataFile));
    // etcd deletes old WAL files at any time.
    let found = ground.data_dir.iter().chain(&ground.wal_dir).find_map(|dir| {
        let is_own =
            |unusable: &&UnusablePath| is_within(&unusable.path, &dir.path) && unusable.fault != PathFault::Missing;
        Some((dir.path.as_str(), inside().find(is_own)?))
    });
    let Some((directory, unusable)) = found else {
        return links.map(|link| start.report_unusable("the data directory", link).with_check(Check::DataFiles)).next();
    };

    let message = format!("{} {}", unusable.path, unusable.reason(user));
    let remedy = match unusable.fault {
        PathFault::Closed | PathFault::Denied => format_access_commands(unusable, directory, user),
        _ => unusable.remedy(user),
    };
    Some(StartFault::fatal(None, message, remedy).with_check(Check::DataFiles))
}

fn is_within(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// A directory above the data changes its owner only if it is etcd's own, such as `/var/lib/etcd`.
fn format_access_commands(unusable: &UnusablePath, directory: &str, user: &str) -> String {
    let is_above = !is_within(&unusable.at, directory);
    let is_own = is_above && is_within(directory, &unusable.at) && unusable.at.ends_with("/etcd");
    let top = quote(if is_own { &unusable.at } else { directory });
    let mut commands = Vec::new();
    if is_above && !is_own {
        commands.push(format!("chmod a+x {}", quote(&unusable.at)));
    }
    commands.push(format!("chown -R {}: {top}", quote(user)));
    let required_mode =
        if unusable.purpose == Purpose::DataFile && unusable.fault == PathFault::Denied { 0o600 } else { 0o700 };
    if u32::from_str_radix(&unusable.mode, 8).is_ok_and(|mode| mode & required_mode != required_mode) {
        commands.push(format!("chmod -R u+rwX {top}"));
    }
    commands.join(" && ")
}

/// Checks the account, binary, working directory and log files of a running etcd. If a stopped unit lacks them, its start
/// fails without harm.
pub(super) fn check_unit_requirements(start: &Start<'_>) -> Vec<StartFault> {
    if !start.is_running() {
        return Vec::new();
    }

    let needs = &start.environment.needs;
    let mut found = Vec::new();
    if let Some(UnitFault::NoAccount(account)) = &needs.unit {
        let message = format!("the unit's {account} does not exist");
        found.push(StartFault::fatal(None, message, format!("create the {account} again, with its previous ID")));
    }

    found.extend(start.list_unusable(Purpose::Execute).map(|unusable| start.report_unusable("the binary", unusable)));
    if let Some(binary) = needs.broken_binary.as_ref().filter(|_| found.is_empty()) {
        let message = format!("`{binary} --version` fails");
        found.push(StartFault::fatal(None, message, "reinstall the version of etcd that is running"));
    }

    let is_data =
        |unusable: &&UnusablePath| start.config.value("data-dir").is_some_and(|set| is_within(set, &unusable.path));
    let entered = start.list_unusable(Purpose::Enter).filter(|unusable| !is_data(unusable));
    found.extend(entered.map(|unusable| start.report_unusable("the working directory", unusable)));
    let logs = start.list_unusable(Purpose::Log).filter(|unusable| opens_log_at_start(start, &unusable.path));
    found.extend(
        logs.chain(start.list_unusable(Purpose::UnitOutput))
            .map(|unusable| start.report_unusable("the log file", unusable)),
    );
    found
}

/// Whether etcd opens this log file when it starts. With rotation, it opens the file later and survives a failure.
fn opens_log_at_start(start: &Start<'_>, path: &str) -> bool {
    let config = start.config;
    let rotates = config.settings.get("enable-log-rotation").is_some_and(|set| is_true(&set.value, &set.from));
    let in_file = || {
        let text = config.text(config.value("config-file")?)?;
        let file: serde_yaml::Value = serde_yaml::from_str(text).ok()?;
        Some(file.get("log-outputs")?.as_sequence()?.iter().any(|output| output.as_str() == Some(path)))
    };
    let is_named = config.value("log-outputs").is_some_and(|set| set.split(',').any(|output| output == path));
    let has_option = start.environment.version.is_some_and(Version::has_log_outputs);
    let is_on_host = config.container.is_none() && config.manifest().is_none();
    has_option && is_on_host && !rotates && (is_named || in_file() == Some(true))
}
