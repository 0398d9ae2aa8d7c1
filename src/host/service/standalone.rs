//! A container of docker or podman that no unit starts, as `docker compose up` creates it. The engine starts and stops it.

use serde_json::Value;

use super::facts::{RESTARTING, RUNNING, RunState, STOPPED, STOPPING, read_process_and_log, set_state};
use super::files::Files;
use super::systemd::parse_container_version;
use super::{Frame, Host, Intent, ServiceManager, ServiceState, SettingsHint};
use crate::base::hint::Hint;
use crate::base::quote::{join, quote};
use crate::cluster::host::{Engine, ServiceKind};
use crate::host::settings::container::standalone::{self, Inspected};
use crate::host::settings::{Blocked, ConfigState, Doubt};

/// The manager for containers of this engine, or of the first engine that has the container.
pub(super) struct Standalone(pub(super) Option<Engine>);

macro_rules! script_for {
    ($engines:literal) => {
        concat!(
            "engines='",
            $engines,
            "'\n",
            include_str!("timers.sh"),
            include_str!("container.sh"),
            include_str!("standalone.sh")
        )
    };
}

/// The exit codes of a container that the engine has stopped with SIGTERM.
const STOPPED_CLEANLY: [i32; 2] = [0, 143];

impl ServiceManager for Standalone {
    fn script(&self) -> &'static str {
        match self.0 {
            Some(Engine::Docker) => script_for!("docker"),
            Some(Engine::Podman) => script_for!("podman"),
            None => script_for!("docker podman"),
        }
    }

    fn read_service(&self, host: &Host, records: &Frame, service: &mut ServiceState) -> ConfigState {
        service.kind = ServiceKind::StandaloneContainer;
        set_state(service, STOPPED);
        let json = |key: &str| serde_json::from_slice::<Value>(records.bytes(key)?).ok();
        let Some(container) = json("container") else {
            return records.non_empty_text("engine_error").map_or_default(|error| describe_unreachable_engine(&error));
        };
        read_state(service, records, &container);
        let volumes = json("volumes").unwrap_or_default();
        let engine = records.text("engine").unwrap_or_default();
        let inspected = Inspected {
            engine: &engine,
            name: &host.service.unit,
            container: &container,
            volumes: volumes.as_array().map_or(&[][..], Vec::as_slice),
            has_fixed_policy: records.is_yes("fixed_policy"),
        };
        let files = Files::parse(records);
        let running_version = parse_container_version(records);
        let config = standalone::read(&inspected, running_version, &|path, kind| files.get(path, kind));
        service.software.version = running_version.or_else(|| config.container.as_ref()?.version());
        service.unit.user.clone_from(&config.user);
        config
    }

    fn manual_commands(
        &self,
        host: &Host,
        _fence: &str,
        intent: Intent<'_>,
        service: Option<&ServiceState>,
    ) -> Option<Vec<String>> {
        let found = service.and_then(|service| service.config.container.as_ref());
        let engine = found.map_or(engine_name(host), |container| container.engine.as_str());
        let name = host.service.unit.as_str();
        let fence = format!("{}/container-{name}.fence", host.state_root());
        let keep_stopped = || vec![join([engine, "update", "--restart=no", name]), join([engine, "stop", name])];

        Some(match intent {
            Intent::Inspect | Intent::ReadConfig => vec![join([engine, "container", "inspect", name])],
            Intent::Log { lines } => vec![join([engine, "logs", "--tail", &lines.to_string(), name])],
            Intent::Start { enable: false, unfence: false } => vec![join([engine, "start", name])],
            Intent::Start { .. } => vec![
                join(["rm", "-f", &fence]),
                format!("# restore its restart policy: {engine} update --restart=POLICY {}", quote(name)),
                join([engine, "start", name]),
            ],
            Intent::Stop { disable: false } => vec![join([engine, "stop", name])],
            Intent::Stop { disable: true } => keep_stopped(),
            Intent::Restart => vec![join([engine, "restart", name])],
            Intent::Fence => {
                [vec![join(["mkdir", "-p", &host.state_root()]), join(["touch", &fence])], keep_stopped()].concat()
            }
            Intent::Reload | Intent::Override { .. } | Intent::DropOverride { .. } => return None,
        })
    }

    fn settings_hint(&self) -> SettingsHint {
        SettingsHint {
            location: "the compose file or the command that creates the container",
            command_afterwards: None,
        }
    }

    fn start_hint(&self, host: &Host) -> Hint {
        Hint::repair(format!(
            "on {0}: {1} logs {2}, then {1} start {2}",
            host.name,
            engine_name(host),
            quote(&host.service.unit)
        ))
    }

    fn log_command(&self, host: &Host, since: &str, until: &str) -> String {
        let time = |text: &str| text.replace(" UTC", "Z").replace(' ', "T");
        join([engine_name(host), "logs", "--since", &time(since), "--until", &time(until), &host.service.unit])
    }

    fn unsupported_reason(&self, action: &str, _service: &ServiceState) -> Option<String> {
        let reason = "the container's image determines etcd's version. On one host at a time, run `etcdops stop HOST`, recreate the \
                   container with the new image, and run `etcdops start HOST`";
        (action == "etcd.upgrade").then(|| reason.to_owned())
    }
}

fn engine_name(host: &Host) -> &'static str {
    host.service.engine.unwrap_or(Engine::Docker).name()
}

/// The container may exist, and may even be running.
fn describe_unreachable_engine(error: &str) -> ConfigState {
    let message = format!("the container engine does not respond: {error}");
    let remedy = "start the container engine, for example with `systemctl start docker`".to_owned();
    ConfigState {
        doubts: vec![Doubt::about_all_settings(&message)],
        blocked: Some(Blocked { message, remedy }),
        ..ConfigState::default()
    }
}

fn read_state(service: &mut ServiceState, records: &Frame, container: &Value) {
    let text = |pointer: &str| container.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let code = container.pointer("/State/ExitCode").and_then(Value::as_i64).and_then(|code| i32::try_from(code).ok());
    let status = text("/State/Status");
    let state = match status {
        "running" => RUNNING,
        "paused" => RunState { active: "active", sub: "paused" },
        "restarting" => RESTARTING,
        "stopping" | "removing" => STOPPING,
        _ if code.is_none_or(|code| STOPPED_CLEANLY.contains(&code)) => STOPPED,
        _ => RunState { active: "failed", sub: "failed" },
    };
    set_state(service, state);
    service.unit.exists = true;
    service.process.main_pid = records.number("process");
    service.unit.invocation = Some(format!("{}-{}", text("/Id"), text("/State/StartedAt")));
    service.process.exit_status = code.filter(|_| matches!(status, "exited" | "restarting"));
    // Without a restart policy, there is nothing that etcdops could enable.
    service.unit.enabled =
        if records.is_yes("boots") { Some(true) } else { records.is_yes("policy_saved").then_some(false) };
    service.changes.fenced = records.text("fence").is_some();
    read_process_and_log(service, records);
}
