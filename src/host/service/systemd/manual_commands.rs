//! The commands to type for operations on a systemd unit.

use std::collections::BTreeMap;

use super::super::{Intent, ServiceState, override_target};
use crate::base::quote::{join, quote};
use crate::cluster::host::Host;
use crate::host::settings::env_var_name;
use crate::host::settings::overriding::{ChangedCopy, plan_override};

pub(super) fn list_commands(
    host: &Host,
    fence: &str,
    intent: Intent<'_>,
    service: Option<&ServiceState>,
) -> Vec<String> {
    let unit = host.service.unit.as_str();
    let drop_in = |name: &str| format!("/run/systemd/system/{unit}.service.d/zz-etcdops-{name}.conf");
    let fence_conf = format!("/etc/systemd/system/{unit}.service.d/zz-etcdops-fence.conf");
    let reload = || "systemctl daemon-reload".to_owned();

    // Without this job mode, systemd also stops or restarts the units that require etcd.
    let has_dependents = service.is_some_and(|service| !service.unit.dependents.running.is_empty());
    let job_mode = if has_dependents { " --job-mode=ignore-requirements" } else { "" };

    match intent {
        Intent::Inspect => vec![join(["systemctl", "status", unit])],
        Intent::ReadConfig => vec![join(["systemctl", "cat", unit])],
        Intent::Log { lines } => vec![join(["journalctl", "-u", unit, "-n", &lines.to_string()])],
        Intent::Start { enable, unfence } => {
            let mut lines = Vec::new();
            if unfence {
                lines.extend([join(["rm", "-f", &fence_conf, fence]), reload()]);
            }
            if enable {
                lines.push(join(["systemctl", "enable", unit]));
            }
            lines.push(join(["systemctl", "start", "--no-block", unit]));
            lines
        }
        Intent::Stop { disable } => {
            let mut lines = vec![join(["systemctl", "stop", unit]) + job_mode];
            if disable {
                lines.push(join(["systemctl", "disable", unit]));
            }
            lines
        }
        Intent::Restart => vec![join(["systemctl", "restart", "--no-block", unit]) + job_mode],
        Intent::Reload => vec![reload()],
        Intent::Fence => vec![
            format!(
                "mkdir -p {} {}",
                quote(&host.state_root()),
                quote(&format!("/etc/systemd/system/{unit}.service.d"))
            ),
            join(["touch", fence]),
            format!("printf '[Unit]\\nAssertPathExists=!%s\\n' {} >{}", quote(fence), quote(&fence_conf)),
            reload(),
        ],
        Intent::Override { name, settings } => {
            if let Some(service) = service {
                return list_override_commands(host, name, settings, service);
            }
            let variables =
                settings.iter().map(|(key, value)| quote(&format!("Environment={}={value}", env_var_name(key))));
            let variables: Vec<String> = variables.collect();
            vec![
                format!("mkdir -p {}", quote(&format!("/run/systemd/system/{unit}.service.d"))),
                format!("printf '%s\\n' '[Service]' {} >{}", variables.join(" "), quote(&drop_in(name))),
                reload(),
                "# where the unit sets it by a flag, an EnvironmentFile= or a config file, change it there instead"
                    .to_owned(),
            ]
        }
        Intent::DropOverride { name } => vec![join(["rm", "-f", &drop_in(name)]), reload()],
    }
}

/// Commands that write the same files as etcdops itself.
fn list_override_commands(
    host: &Host,
    name: &str,
    settings: &BTreeMap<String, String>,
    service: &ServiceState,
) -> Vec<String> {
    let to = override_target(host, name);
    let draft = match plan_override(&service.config, to, settings) {
        Ok(draft) => draft,
        Err(reason) => return vec![format!("# {reason}")],
    };
    let write_command = |text: &str, path: &str| {
        let words: Vec<String> = text.lines().map(quote).collect();
        format!("printf '%s\\n' {} >{}", words.join(" "), quote(path))
    };

    let mut lines = vec![join(["mkdir", "-p", &to.dir(), &to.drop_in_dir()])];
    if let Some(ChangedCopy { original_path, text }) = &draft.config {
        // The copy keeps owner and mode.
        lines.push(join(["cp", "-p", original_path, &to.config_file()]));
        lines.push(write_command(text, &to.config_file()));
    }
    if let Some(ChangedCopy { original_path, text }) = &draft.wrapper {
        if !original_path.is_empty() {
            lines.push(join(["cp", "-p", original_path, &to.wrapper_file()]));
        }
        lines.push(write_command(text, &to.wrapper_file()));
    }

    lines.push(if draft.environment.is_empty() {
        join(["touch", &to.env_file()])
    } else {
        write_command(&draft.env_text(to), &to.env_file())
    });
    lines.push(write_command(&draft.drop_in_text(to), &to.drop_in()));
    lines.push("systemctl daemon-reload".to_owned());
    lines
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::host::settings::{ConfigState, Setting, SettingFrom};

    #[test]
    fn a_flag_is_changed_in_the_command_and_anything_else_in_the_environment() {
        let typed = |key: &str, exec: &str| {
            let setting = Setting { value: "info".to_owned(), from: SettingFrom::Flag };
            let config = ConfigState {
                command: Some(exec.to_owned()),
                settings: BTreeMap::from([(key.to_owned(), setting)]),
                ..ConfigState::default()
            };
            let service = ServiceState { config: Arc::new(config), ..ServiceState::default() };
            let wanted = BTreeMap::from([("log-level".to_owned(), "debug".to_owned())]);
            list_override_commands(&Host::named("etcd-1"), "debug-log", &wanted, &service).join("\n")
        };
        let flag = typed("log-level", "/usr/bin/etcd --log-level info");
        assert!(flag.contains("'ExecStart=/usr/bin/etcd --log-level debug'"), "{flag}");
        let variable = typed("name", "/usr/bin/etcd --name info");
        assert!(variable.contains("ETCD_LOG_LEVEL=\"debug\"") && variable.contains("EnvironmentFile="), "{variable}");
    }
}
