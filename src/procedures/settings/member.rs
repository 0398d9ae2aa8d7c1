//! The effect of a change on one member: the files to edit, and whether etcd must restart.

use super::change::{Change, Rejection};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ServiceKind;
use crate::cluster::observed::MemberState;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::host::settings::writer::{self, Edit, WantedSettings};
use crate::host::settings::{ConfigState, catalog, quota};
use crate::op::{self, CallError, Observations};
use crate::step::StepContext;

pub(super) const RETENTION: &str = "auto-compaction-retention";
pub(super) const MODE: &str = "auto-compaction-mode";

/// A member with its configuration and the requested change.
pub(crate) struct MemberChange<'a> {
    pub host: &'a str,
    unit: &'a str,
    pub change: &'a Change,
    pub service: &'a ServiceState,
    pub config: &'a ConfigState,
    /// `None`: the cluster did not respond, or the host has no member.
    pub status: Option<&'a MemberState>,
}

impl<'a> MemberChange<'a> {
    pub(crate) fn of(
        context: &StepContext<'a>,
        host: &'a str,
        change: &'a Change,
        observations: &'a Observations,
    ) -> Result<Self, &'a CallError> {
        let service = observations.service(host);
        let config = observations.query_host(host, op::ReadConfig);
        let status = observations.cluster().ok().and_then(|observed| observed.on_host(host));
        let unit = context.cluster.host(host).map_or("etcd", |host| host.service.unit.as_str());
        Ok(Self { host, unit, change, service: service?, config: config?, status })
    }

    /// The same member with another change.
    pub(crate) fn with_change<'c>(&self, change: &'c Change) -> MemberChange<'c>
    where
        'a: 'c,
    {
        MemberChange { change, ..*self }
    }

    /// The version that the next start uses.
    pub(crate) fn version(&self) -> Option<Version> {
        self.service.software.version.or_else(|| self.status?.version)
    }

    /// The value in the host's files, as the value of a flag.
    pub(crate) fn configured(&self, name: &str) -> Option<String> {
        let setting = self.config.setting_for(name).filter(|setting| !setting.value.is_empty())?;
        Some(catalog::kind_of(name).normalize(setting))
    }

    /// The value after the change. `None`: the default applies.
    pub(super) fn next(&self, name: &str) -> Option<String> {
        self.change.0.get(name).map_or_else(|| self.configured(name), Clone::clone)
    }

    /// The settings in the form that the host's files need.
    pub(super) fn wanted(&self) -> WantedSettings {
        let in_file = self.config.uses_config_file();
        let mut wanted = WantedSettings::default();
        for (name, value) in &self.change.0 {
            match value {
                Some(value) => {
                    let written =
                        if in_file { catalog::kind_of(name).format_for_config_file(value) } else { value.clone() };
                    wanted.set.insert(name.clone(), written);
                }
                None => wanted.without.push(self.config.key_for(name)),
            }
        }
        // The mode has no default in a configuration file. Without it, etcd ignores the retention or exits.
        let compacts = self.next(RETENTION).is_some_and(|retention| retention != "0");
        if in_file && compacts && self.next(MODE).is_none() && (self.change.has(RETENTION) || self.change.has(MODE)) {
            wanted.without.retain(|key| key != MODE);
            wanted.set.insert(MODE.to_owned(), "periodic".to_owned());
        }
        wanted
    }

    /// The edits of the host's files. There are none if the files have the settings already.
    pub(crate) fn edits(&self) -> Result<Vec<Edit>, Rejection> {
        let host = self.host;
        if self.service.kind == ServiceKind::K3s {
            return Err(Rejection::new(
                "k3s and rke2 overwrite the configuration of etcd at each start",
                Hint::repair("add the settings to `etcd-arg` in their config.yaml, then restart one server at a time"),
            ));
        }
        if let Some(reason) = self.service.missing_unit_error() {
            return Err(Rejection::new(format!("{host}: {reason}"), etcdops("config check")));
        }
        // The edits would go to the override's files, which disappear with it.
        if let Some(name) = self.service.changes.overrides.keys().next() {
            let hint = if name == "debug-log" {
                etcdops("debug-log off").into()
            } else {
                Hint::when("to remove them, see", etcdops("health"))
            };
            return Err(Rejection::new(format!("{host} has temporary settings ({name})"), hint));
        }

        let by_hand = |reason: String, lines: &[String]| {
            let lines = if lines.is_empty() { String::new() } else { format!(": {}", lines.join(" ")) };
            let edit = Hint::repair(format!("edit the configuration of {host}{lines}"));
            let hint = match self.config.describe_apply_steps(host) {
                Some(steps) => edit.line(steps),
                None => edit.then(etcdops("restart").arg(host)),
            };
            Rejection::new(format!("{host}: {reason}"), hint)
        };
        let edits = writer::plan_edits(self.unit, self.config, &self.wanted());
        let edits = edits.map_err(|refused| by_hand(refused.reason, &refused.lines))?;

        // A part that cannot be read may set any setting, so the absence of edits proves nothing.
        match self.config.find_doubt_about_all_settings() {
            Some(doubt) => Err(by_hand(doubt.to_string(), &[])),
            None => Ok(edits),
        }
    }

    /// Whether the running process is known to have other values than the files.
    pub(crate) fn is_outdated(&self) -> bool {
        let differs = |name: &str| self.service.is_outdated(&self.config.key_for(name)) == Some(true);
        self.change.names().into_iter().any(differs) || self.reports_other_quota()
    }

    /// A process does not reveal what it read from its configuration file, but etcd 3.6 reports its quota.
    fn reports_other_quota(&self) -> bool {
        let configured = quota::parse_effective_quota(self.configured(quota::SETTING).as_deref());
        let reported = self.status.and_then(|status| status.db_quota).filter(|reported| *reported > 0);
        self.config.uses_config_file()
            && self.change.has(quota::SETTING)
            && reported.is_some_and(|reported| reported != configured)
    }

    /// Whether the values of the running process can be compared with the files.
    pub(super) fn is_process_known(&self) -> bool {
        !self.config.uses_config_file() && self.service.process.read_error.is_none()
    }
}
