//! The action `etcd.upgrade`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::etcd_send_programs::place;
use super::etcd_upgrade_path::install;
use crate::base::duration::Span;
use crate::cluster::host::Install;
use crate::cluster::upgrade::WantedVersion;
use crate::host::settings::flag_check::{FlagReport, RequiredFlags};
use crate::host::settings::renamed;
use crate::host::settings::writer::{self, WantedSettings};
use crate::op::host::upgrade::{SNAPSHOT_OVERRIDE, SettingsEdit};
use crate::op::{self, Call, Observations};
use crate::step::effects::{ServiceEffect, SettingsEffect};
use crate::step::{Action, ActionKind, Brief, Effects, NotDone, Output, Probe, StepContext, not_yet, observation};

/// Installs another etcd version, migrates the settings and restarts etcd. If etcd fails to start, the host restores
/// the old binaries and settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdUpgrade {
    /// A release such as `3.6.16`, or `3.6` for any patch release.
    pub version: String,
    /// The installation method. Default: `install` in the inventory. Upload local binaries with `etcd.send_programs`
    /// first.
    #[serde(default)]
    pub from: Option<Install>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdUpgrade>("etcd.upgrade")
    .with_outputs(&[Output::text("version", "The installed version.")]);

/// Enough for the download of a package, and for etcd to open a large database.
const TIMEOUT: Span = Span::seconds(1800);

impl EtcdUpgrade {
    /// The operation without any change of the settings.
    fn op(&self, context: &StepContext<'_>) -> Option<op::Upgrade> {
        let from = match install(self.from.as_ref(), context).ok()? {
            Install::Binaries(_) => {
                let etcd = place(context, "etcd", &self.version);
                let dir = etcd.rsplit_once('/').map(|(dir, _)| dir.to_owned());
                Install::Binaries(dir.unwrap_or_default())
            }
            other => other.clone(),
        };
        Some(op::Upgrade { version: self.version.clone(), from, edits: Vec::new(), flags: Vec::new() })
    }

    fn wanted(&self) -> Result<WantedVersion, NotDone> {
        self.version.parse().map_err(|_| NotDone::Conflict(format!("`{}` is not a version of etcd", self.version)))
    }

    fn settings(&self, context: &StepContext<'_>, observations: &Observations) -> Result<SettingsChange, NotDone> {
        let host = context.host_name();
        let service = observations.service(host);
        let config = observations.query_host(host, op::ReadConfig);
        let service = service?;
        let config = config?;
        let wanted = renamed::plan_for_version(config, self.wanted()?.version()).map_err(NotDone::Conflict)?;
        if wanted != WantedSettings::default() && service.changes.overrides.contains_key(SNAPSHOT_OVERRIDE) {
            return Ok(SettingsChange::Overridden);
        }
        let unit = context.host.map_or("etcd", |host| host.service.unit.as_str());
        let edits = writer::plan_edits(unit, config, &wanted).map_err(|refused| {
            NotDone::Conflict(format!("{}. Change by hand on {host}: {}", refused.reason, refused.lines.join("  ")))
        })?;
        let required = RequiredFlags::of(&renamed::predict_config(config, &wanted, &edits));
        let installed = observations.query_host(host, op::CheckFlags::installed(config))?;
        let flags = match FlagReport::parse(&installed.stdout) {
            Ok(installed) => required.without_ignored(&installed).arguments(),
            // An interrupted installation can leave a broken binary. The host still has the flags from that attempt.
            Err(_) => Vec::new(),
        };
        let edits = edits.into_iter().map(|edit| SettingsEdit::new(edit, config)).collect();
        Ok(SettingsChange::Ready { edits, flags })
    }
}

/// What the upgrade does to the settings of its host.
enum SettingsChange {
    /// The override of `etcd.raft_snapshot` can replace the command line or the configuration file, so it is removed first.
    Overridden,
    Ready {
        edits: Vec<SettingsEdit>,
        flags: Vec<String>,
    },
}

impl Action for EtcdUpgrade {
    fn effects(&self) -> Effects {
        Effects {
            service: Some(ServiceEffect::RestartsForChange),
            settings: Some(SettingsEffect::InstallsVersion(self.wanted().ok().map(|wanted| wanted.version()))),
            ..Effects::NONE
        }
    }

    fn brief(&self) -> Brief {
        Brief::Text(format!("install etcd {}", self.version))
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let how = match install(self.from.as_ref(), context) {
            Ok(Install::Package(name)) => format!(" (package {name})"),
            Ok(Install::Command(command)) if !command.is_empty() => format!(" ({command})"),
            Ok(Install::Command(_)) => " (the inventory's command)".to_owned(),
            _ => String::new(),
        };
        format!(
            "install etcd {}{how} and restart with it; if it does not start, the previous version is installed again",
            self.version
        )
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let wanted = self.wanted()?;
        let service = observation::require_unit(context, observations);
        let observed = observations.cluster();
        let service = service?;
        let installed = service.software.version.filter(|version| wanted.is_satisfied_by(*version));
        let member = observed.ok().and_then(|observed| observed.on_host(context.host_name()));
        let running = member.and_then(|member| member.version);
        if let (Some(installed), true) = (installed, running.is_some_and(|version| wanted.is_satisfied_by(version))) {
            return Ok(json!({ "version": installed }));
        }
        self.settings(context, observations)?;
        not_yet(match running {
            Some(running) => format!("etcd {running} runs"),
            None => "etcd does not respond".to_owned(),
        })
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        Some(match self.settings(context, observations).ok()? {
            SettingsChange::Overridden => {
                observation::host_call(context, op::DropOverride { name: SNAPSHOT_OVERRIDE.to_owned() })
            }
            SettingsChange::Ready { edits, flags } => {
                observation::slow_host_call(context, op::Upgrade { edits, flags, ..self.op(context)? }, TIMEOUT)
            }
        })
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        self.op(context).map(|op| observation::slow_host_call(context, op, TIMEOUT)).into_iter().collect()
    }

    /// A repeated call neither reinstalls the version, nor restarts an etcd that already runs it.
    fn is_repeatable(&self) -> bool {
        true
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(300)
    }
}
