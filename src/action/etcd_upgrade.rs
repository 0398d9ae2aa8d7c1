//! The action `etcd.upgrade`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::programs_send::place;
use super::upgrade_path::install;
use super::{Action, ActionKind, Output, Probe, Site, conflict, not_yet, observation};
use crate::base::duration::Span;
use crate::cluster::host::Install;
use crate::cluster::upgrade::WantedVersion;
use crate::op::host::HostOp;
use crate::op::{self, Call, Observations};

/// Installs another version of etcd on the host and restarts etcd with it. If it does not start, the host installs the previous version again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EtcdUpgrade {
    /// `3.6.16`, or `3.6` for any of these.
    pub version: String,
    /// How it gets onto the host (default: `install` of the inventory). Programs of a folder must have been sent by `etcd.send_programs`.
    #[serde(default)]
    pub from: Option<Install>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdUpgrade>("etcd.upgrade")
    .starts_member()
    .gives(&[Output::text("version", "The installed version.")]);

/// Enough for the download of a package, and for etcd to open a large database.
const TIMEOUT: Span = Span::seconds(1800);

impl EtcdUpgrade {
    fn op(&self, site: &Site<'_>) -> Option<HostOp> {
        let from = match install(self.from.as_ref(), site).ok()? {
            Install::Binaries(_) => {
                let etcd = place(site, "etcd", &self.version);
                let folder = etcd.rsplit_once('/').map(|(folder, _)| folder.to_owned());
                Install::Binaries(folder.unwrap_or_default())
            }
            other => other.clone(),
        };
        Some(op::Upgrade { version: self.version.clone(), from }.into())
    }
}

impl Action for EtcdUpgrade {
    fn describe(&self, site: &Site<'_>) -> String {
        let how = match install(self.from.as_ref(), site) {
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

    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        let Ok(wanted) = self.version.parse::<WantedVersion>() else {
            return conflict(format!("`{}` is not a version of etcd", self.version));
        };
        let (service, observed) = (observation::unit(site, seen), seen.cluster());
        let service = service?;
        let installed = service.version.filter(|version| wanted.is(*version));
        let member = observed.ok().and_then(|observed| observed.on_host(site.host_name()));
        let running = member.and_then(|member| member.version);
        if let (Some(installed), true) = (installed, running.is_some_and(|version| wanted.is(version))) {
            return Ok(json!({ "version": installed }));
        }
        not_yet(match running {
            Some(running) => format!("etcd {running} runs"),
            None => "etcd does not answer".to_owned(),
        })
    }

    fn call(&self, site: &Site<'_>, _seen: &Observations) -> Option<Call> {
        Some(observation::slow_on_host(site, self.op(site)?, TIMEOUT))
    }

    fn takes_member_down(&self) -> bool {
        true
    }

    /// A repeated call neither reinstalls the version, nor restarts an etcd that already runs it.
    fn repeatable(&self) -> bool {
        true
    }

    fn patience(&self) -> Span {
        Span::seconds(300)
    }
}
