//! Overrides etcd settings until `DropOverride`. The override is written under /run, in the format of the host's own
//! configuration.

use std::collections::BTreeMap;

use super::script::{EntryPoint, Script, ScriptVariables};
use super::{Inspection, ManualContext, Op};
use crate::base::frame::encode_base64;
use crate::base::quote::quote;
use crate::cluster::host::{Host, ServiceKind};
use crate::host::service::{Intent, ServiceState, find_override_conflict, override_target};
use crate::host::settings::overriding::{ChangedCopy, plan_override};

#[derive(Clone, Debug, PartialEq)]
pub struct SetOverride {
    pub name: String,
    pub settings: BTreeMap<String, String>,
    /// systemd does not restart etcd when it exits.
    pub no_restart: bool,
}

impl SetOverride {
    pub const NO_RESTART: &str = "Restart=no";
}

impl Op for SetOverride {
    fn description(&self) -> String {
        format!("set the override {}", self.name)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Script::for_override(EntryPoint::SetOverride, &self.name)
    }

    fn inspection(&self) -> Option<Inspection> {
        Some(Inspection::Recent)
    }

    fn script_variables(&self, host: &Host, service: &ServiceState) -> Result<ScriptVariables, String> {
        let Self { name, settings, no_restart } = self;
        if *no_restart && service.kind != ServiceKind::Systemd {
            return Err("`no_restart` needs a systemd unit".to_owned());
        }
        if let Some(reason) = find_override_conflict(&service.changes.overrides, name).filter(|_| !settings.is_empty())
        {
            return Err(reason);
        }

        let to = override_target(host, name);
        let draft = plan_override(&service.config, to, settings)?;
        let encoded = |text: &str| encode_base64(text.as_bytes());
        let lines: Vec<String> = settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let mut drop_in = draft.drop_in_text(to);
        if *no_restart {
            drop_in += &format!("{}\n", Self::NO_RESTART);
        }

        let mut variables =
            vec![("env", encoded(&draft.env_text(to))), ("exec", encoded(&drop_in)), ("settings", lines.join("\n"))];
        if *no_restart {
            variables.push(("no_restart", "yes".to_owned()));
        }
        let ChangedCopy { original_path: original, text: copy } = draft.config.unwrap_or_default();
        variables.extend([("original", original), ("copy", encoded(&copy))]);
        if let Some(ChangedCopy { original_path: original, text: copy }) = draft.wrapper {
            variables.extend([("wrapper_original", original), ("wrapper_copy", encoded(&copy))]);
        }
        Ok(variables)
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let mut commands = prompt.service_commands(Intent::Override { name: &self.name, settings: &self.settings })?;
        if self.no_restart {
            let drop_in = override_target(prompt.host, &self.name).drop_in();
            commands.push(format!("echo {} >>{}", Self::NO_RESTART, quote(&drop_in)));
            commands.extend(prompt.service_commands(Intent::Reload)?);
        }
        Some(commands)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::base::frame::decode_base64;
    use crate::host::service::ChangesState;
    use crate::host::settings::{ConfigState, Setting, SettingFrom};

    #[test]
    fn an_override_that_would_be_overruled_is_refused() {
        let flag = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Flag };
        let settings = [("log-level", "debug"), ("heartbeat-interval", "100")];
        let config = ConfigState {
            command: Some("/usr/bin/etcd --log-level=debug --heartbeat-interval=100".to_owned()),
            settings: settings.map(|(key, value)| (key.to_owned(), flag(value))).into(),
            ..ConfigState::default()
        };
        let beside = |there: &str, name: &str| {
            let level = BTreeMap::from([("log-level".to_owned(), "debug".to_owned())]);
            let service = ServiceState {
                changes: ChangesState {
                    overrides: BTreeMap::from([(there.to_owned(), level)]),
                    ..ChangesState::default()
                },
                config: Arc::new(config.clone()),
                ..ServiceState::default()
            };
            let wanted = BTreeMap::from([("heartbeat-interval".to_owned(), "10".to_owned())]);
            SetOverride { name: name.to_owned(), settings: wanted, no_restart: false }
                .script_variables(&Host::named("h"), &service)
        };
        let forced = beside("debug-log", "force-new-cluster").unwrap();
        let text = String::from_utf8(decode_base64(forced[1].1.as_bytes()).unwrap()).unwrap();
        assert!(
            text.ends_with("ExecStart=\nExecStart=/usr/bin/etcd --log-level=debug --heartbeat-interval=10\n"),
            "{text}"
        );
        let reason = beside("force-new-cluster", "debug-log").unwrap_err();
        assert!(reason.contains("`force-new-cluster` is in place"), "{reason}");
    }
}
