//! The action `etcd.configure`. All other lines, the comments and their order stay as they are.

mod wanted;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::etcd_swap;
use crate::cluster::host::ServiceKind;
use crate::cluster::model::Model;
use crate::host::service::{self, NO_UNIT, ServiceState, SettingsHint};
use crate::host::settings::ConfigState;
use crate::host::settings::next_start::SharedPort;
use crate::host::settings::writer::{self, Edit, Refused};
use crate::op::host::{Command, FileState};
use crate::op::{self, Call, Observations, Query};
use crate::step::effects::{DataEffect, SettingsEffect};
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Output, Probe, SUMMARY_KEY, StepContext, conflict, not_yet,
    observation,
};

pub(super) use wanted::is_loopback_only;

/// Edits etcd settings where the host defines them, and keeps the old file. It sets missing URLs of a joining member.
/// It does not restart etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EtcdConfigure {
    /// The initial members, as `name=peer-url,…`. Discovery settings are commented out. With `discovery-srv` in
    /// `settings`, etcd uses DNS instead.
    pub initial_cluster: Option<Deferred<String>>,
    /// `existing` to join a cluster, or `new` to bootstrap one.
    pub state: Option<ClusterState>,
    /// The member's name. With `initial_cluster`, the default is the host's name.
    pub name: Option<String>,
    /// The token of a new cluster.
    pub token: Option<String>,
    /// Rename or remove the settings that this etcd version does not support.
    pub for_version: Option<String>,
    /// The seconds that kubelet waits for etcd to become ready. Ignored for systemd units.
    pub ready_within: Option<u64>,
    /// With `initial_cluster`, replace the listen and advertise URLs with those in the inventory.
    pub urls_of_inventory: bool,
    /// Additional settings, such as `snapshot-count`.
    pub settings: BTreeMap<String, String>,
    /// The names of settings to remove.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unset: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<EtcdConfigure>("etcd.configure").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("files", "The paths of the changed files."),
    Output::text("diff", "The changed lines."),
    Output::SUMMARY,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ClusterState {
    New,
    Existing,
}

impl EtcdConfigure {
    /// A summary of the planned edits. If they are impossible, the error has the lines to change by hand.
    pub fn preview_edits(&self, context: &StepContext<'_>, config: &ConfigState) -> Result<String, String> {
        self.plan_edits(context, config).map(|edits| summarize_edits(&edits))
    }

    fn plan_edits(&self, context: &StepContext<'_>, config: &ConfigState) -> Result<Vec<Edit>, String> {
        let wanted = wanted::compute_settings(self, context, config)?;
        let next = |key: &str| wanted.set.get(key).map(String::as_str).or_else(|| config.value(key));
        if wanted.set.keys().any(|key| key.starts_with("listen-"))
            && let Some(shared) = SharedPort::find(next)
        {
            return Err(format!("{shared}: etcd would not start; nothing was written"));
        }

        let unit = context.host.map_or("etcd", |host| host.service.unit.as_str());
        writer::plan_edits(unit, config, &wanted).map_err(|mut refused| {
            // The writer's lines depend on the present settings, both in their values and in their form.
            if config.find_doubt_about_all_settings().is_some() && self.for_version.is_none() {
                refused.lines =
                    self.requested_settings(context).iter().map(|(key, value)| format!("{key}={value}")).collect();
                refused.lines.push("(each as a flag or as a variable, wherever etcd gets its settings)".to_owned());
            }

            if config.container.is_some() || config.find_doubt_about_all_settings().is_some() {
                let reason = refused.reason;
                let host = context.host_name();
                let lines = refused.lines.join("\n");
                return format!("{reason}. Change by hand on {host}:\n{lines}");
            }
            format_refusal(context.host_name(), &refused)
        })
    }
}

fn summarize_edits(edits: &[Edit]) -> String {
    if edits.is_empty() {
        return "the settings are already up to date".to_owned();
    }
    let message: Vec<String> = edits.iter().map(|edit| format!("{}: {}", edit.path, edit.message)).collect();
    message.join("; ")
}

/// The message about refused edits, with the lines to change by hand.
fn format_refusal(host: &str, refused: &Refused) -> String {
    format!("{}; nothing was written. Change by hand on {host}: {}", refused.reason, refused.lines.join("  "))
}

impl Action for EtcdConfigure {
    fn effects(&self) -> Effects {
        let is_self_contained = self.initial_cluster.is_none() && self.state.is_none() && self.for_version.is_none();
        Effects {
            settings: Some(SettingsEffect::Configures { is_self_contained }),
            data: (self.state == Some(ClusterState::New)).then_some(DataEffect::Bootstraps),
            ..Effects::NONE
        }
    }

    fn brief(&self) -> Brief {
        match &self.for_version {
            Some(version) => Brief::Text(format!("rename settings that etcd {version} does not support")),
            None => Brief::text("write etcd's configuration"),
        }
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let mut parts = Vec::new();
        if let Some(state) = self.state {
            parts.push(match state {
                ClusterState::New => "bootstrap a cluster".to_owned(),
                ClusterState::Existing => "join the cluster".to_owned(),
            });
        }
        parts.extend(
            self.initial_cluster
                .iter()
                .filter(|_| !self.settings.contains_key(wanted::DISCOVERY_SRV))
                .map(|members| format!("initial-cluster {members}")),
        );
        parts.extend(self.for_version.iter().map(|version| format!("for etcd {version}")));
        parts.extend(self.name.iter().map(|name| format!("name {name}")));
        parts.extend(self.settings.iter().map(|(name, value)| format!("{name} {value}")));
        parts.extend(self.unset.iter().map(|name| format!("default {name}")));
        parts.extend(self.ready_within.map(|seconds| format!("{seconds} s to be ready")));
        format!("configure etcd: {}", parts.join(", "))
    }

    fn plan_warning(&self, context: &StepContext<'_>, observations: &Observations) -> Option<String> {
        if self.initial_cluster.is_none() || self.settings.contains_key(wanted::DISCOVERY_SRV) {
            return None;
        }
        let host = context.host_name();
        let config = &observations.peek::<ServiceState>(&Query::service(host))?.config;
        config.value(wanted::DISCOVERY_SRV).filter(|domain| !domain.is_empty())?;
        Some(format!(
            "On {host}, discovery-srv (ETCD_DISCOVERY_SRV) is commented out and replaced with initial-cluster. \
             etcd does not accept both."
        ))
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        let members = self.initial_cluster.as_ref().and_then(Deferred::known);
        match members.filter(|_| self.state == Some(ClusterState::New)) {
            Some(members) => etcd_swap::replace_cluster(context, model, members),
            None => Ok(()),
        }
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let config = observations.query_host(context.host_name(), op::ReadConfig)?;
        if !config.exists {
            return conflict(NO_UNIT);
        }
        // The next start uses new settings only after systemd has read them.
        if config.stale {
            return not_yet("systemd has not reloaded the unit yet");
        }
        match self.plan_edits(context, config) {
            Err(reason) => conflict(reason),
            Ok(edits) if edits.is_empty() => Ok(before
                .cloned()
                .filter(|before| !before.is_null())
                .unwrap_or_else(|| json!({ "files": [], "diff": "", SUMMARY_KEY: summarize_edits(&[]) }))),
            Ok(edits) => {
                let paths: Vec<&str> = edits.iter().map(|edit| edit.path.as_str()).collect();
                not_yet(format!("{} to be changed", paths.join(", ")))
            }
        }
    }

    /// Records the step's output in advance, because the diff cannot be computed after the edits.
    fn capture_before(&self, context: &StepContext<'_>, observations: &Observations) -> Value {
        let config = observations.query_host(context.host_name(), op::ReadConfig).ok();
        let edits = config.and_then(|config| self.plan_edits(context, config).ok()).unwrap_or_default();
        let paths: Vec<&str> = edits.iter().map(|edit| edit.path.as_str()).collect();
        let diff: Vec<String> = edits.iter().flat_map(Edit::diff).collect();
        json!({ "files": paths, "diff": diff.join("\n"), SUMMARY_KEY: summarize_edits(&edits) })
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let config = observations.query_host(context.host_name(), op::ReadConfig).ok()?;
        if config.stale {
            return Some(observation::host_call(context, op::Reload));
        }
        let edit = self.plan_edits(context, config).ok()?.into_iter().next()?;
        let later = config.pending_manifest.as_ref();
        let exists = later.map_or_else(
            || config.files.iter().any(|file| file.target == edit.path && file.exists),
            |later| later.exists,
        );
        let op = op::WriteFile {
            expected: Some(FileState::from_content(exists.then_some(edit.before.as_str()))),
            path: later.map_or(edit.path, |later| later.path.clone()),
            content: edit.after,
            mode: later.map(|_| "600".to_owned()),
            owner: None,
        };
        Some(observation::host_call(context, op))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let named = context.host.and_then(|host| host.service.env_file.as_deref());
        let SettingsHint { location: place, command_afterwards: afterwards } = context
            .host
            .map_or_else(|| service::manager_for_kind(ServiceKind::Systemd), service::manager_for_host)
            .settings_hint();
        let place = named.unwrap_or(place);
        let removed = self.unset.iter().map(|name| format!("remove {name}"));
        let lines = self.env_file_lines(context).into_iter().chain(removed).map(|line| format!("# in {place}: {line}"));
        lines
            .chain(afterwards.map(str::to_owned))
            .map(|line| {
                let op = op::Run { command: Command::Script(line), become_root: true };
                observation::host_call(context, op)
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{Setting, SettingFrom};
    use crate::step::membership::tests::with_host_context;

    #[test]
    fn conflicting_listen_ports_are_rejected() {
        let clients = Setting { value: "https://10.0.0.3:2379".to_owned(), from: SettingFrom::Flag };
        let config = ConfigState {
            exists: true,
            settings: [("listen-client-urls".to_owned(), clients)].into(),
            ..ConfigState::default()
        };
        let preview = |key: &str, value: &str| {
            let settings = [(key.to_owned(), value.to_owned())].into();
            let action = EtcdConfigure { settings, ..EtcdConfigure::default() };
            let mut preview = None;
            with_host_context("etcd-3", |context| preview = Some(action.preview_edits(context, &config)));
            preview.unwrap().unwrap_err()
        };
        for (key, url) in
            [("listen-peer-urls", "https://0.0.0.0:2379"), ("listen-metrics-urls", "http://10.0.0.3:2379")]
        {
            let reason = preview(key, url);
            assert!(reason.contains("both need port 2379: etcd would not start; nothing was written"), "{reason}");
            assert!(reason.contains(key) && reason.contains("listen-client-urls"), "{reason}");
        }
    }
}
