//! Reads a container that no unit starts from the output of `docker inspect`. Its settings are fixed until it is recreated.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Container, Launcher, Mount, trim_trailing_slash};
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::{join, quote};
use crate::base::sort::CollectMap;
use crate::cluster::version::Version;
use crate::host::settings::reader::{Variables, add_settings};
use crate::host::settings::{Blocked, ConfigKind, ConfigState, ConfigText, Doubt, SettingFrom, literal_argument};
use crate::host::systemd::Argument;

/// A container that only its engine manages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standalone {
    pub name: String,
    pub compose: Option<Compose>,
    /// The engine starts it at boot, and cannot change its restart policy.
    pub has_fixed_policy: bool,
}

/// The definition of a container, according to the labels that compose sets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compose {
    pub project: String,
    pub service: String,
    pub files: Vec<String>,
}

/// What the engine reports.
pub struct Inspected<'a> {
    pub engine: &'a str,
    pub name: &'a str,
    /// The output of `container inspect`.
    pub container: &'a Value,
    /// The output of `volume inspect` for its named volumes.
    pub volumes: &'a [Value],
    pub has_fixed_policy: bool,
}

impl Standalone {
    /// Why etcdops cannot change a setting, and where it is defined.
    pub(in crate::host::settings) fn immutable_reason(&self) -> String {
        let defined = match &self.compose {
            Some(Compose { service, files, .. }) if !files.is_empty() => {
                format!("the service {service} in {}", files.join(" and "))
            }
            Some(Compose { service, project, .. }) => format!("the service {service} of the compose project {project}"),
            None => "the command that created it".to_owned(),
        };
        format!("etcdops cannot change the settings of the container {}, which come from {defined}", self.name)
    }

    /// How to apply edited settings. etcdops checks quorum and data before it stops or starts the member, and compose does not.
    pub fn describe_apply_steps(&self, engine: &str, host: &str) -> Hint {
        let recreate = match &self.compose {
            Some(Compose { project, service, files }) => {
                let files = files.iter().flat_map(|file| ["-f", file.as_str()]);
                let argv = [engine, "compose", "-p", project.as_str()].into_iter().chain(files);
                join(argv.chain(["up", "--no-start", "--no-deps", service.as_str()]))
            }
            None => {
                format!("{engine} rm {0}, then {engine} create --name {0} with the same volumes", quote(&self.name))
            }
        };
        Hint::when("if etcd is running, stop it", etcdops("stop").arg(host))
            .line(Hint::repair(format!("recreate the container on {host}: {recreate}")))
            .line(Hint::after("if you stopped etcd, start it", etcdops("start").arg(host)))
    }
}

impl ConfigState {
    /// The error to report if the container that the inventory names was not found.
    pub fn missing_container_error(&self) -> Option<Blocked> {
        let missing = || Blocked {
            message: "the container that the inventory names does not exist".to_owned(),
            remedy: "create it with `docker compose up --no-start`, or correct `service.container` in the inventory"
                .to_owned(),
        };
        (!self.exists).then(|| self.blocked.clone().unwrap_or_else(missing))
    }
}

fn string_at<'v>(value: &'v Value, pointer: &str) -> &'v str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn items_at<'v>(value: &'v Value, pointer: &str) -> impl Iterator<Item = &'v Value> {
    value.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}

/// The settings of the container's next start.
pub fn read(
    inspected: &Inspected<'_>,
    version: Option<Version>,
    file: &dyn Fn(&str, ConfigKind) -> ConfigText,
) -> ConfigState {
    let Inspected { engine, name, container: found, has_fixed_policy, .. } = *inspected;
    let standalone = Standalone { name: name.to_owned(), compose: read_compose_labels(found), has_fixed_policy };
    let container = Container {
        engine: engine.to_owned(),
        image: string_at(found, "/Config/Image").to_owned(),
        mounts: items_at(found, "/Mounts").filter_map(|mount| read_mount(mount, inspected.volumes)).collect(),
        ports: read_published_ports(found),
        working_dir: Some(string_at(found, "/Config/WorkingDir").trim_end_matches('/').to_owned()),
        launcher: Launcher::Engine(standalone),
        ..Container::default()
    };

    let variables = items_at(found, "/Config/Env").filter_map(|pair| pair.as_str()?.split_once('='));
    let environment: Variables = variables
        .map(|(name, value)| (name.to_owned(), (value.to_owned(), SettingFrom::UnitEnvironment)))
        .collect_map();

    let program = string_at(found, "/Path");
    let mut argv: Vec<&str> = items_at(found, "/Args").filter_map(Value::as_str).collect();
    // podman repeats a command that has no arguments, and lists its init process.
    let is_listed = argv.first() == Some(&program) || program.ends_with("-init");
    if is_listed {
        argv.retain(|word| *word != "--");
    } else {
        argv.insert(0, program);
    }
    let arguments: Vec<Argument> = argv.iter().copied().map(literal_argument).collect();

    let other = argv.first().filter(|program| !program.ends_with("etcd"));
    let doubt = other.map(|other| {
        Doubt::about_all_settings(format!("the container starts {other}, and what that starts etcd with is not known"))
    });

    let user =
        string_at(found, "/Config/User").split(':').next().filter(|user| user.parse().is_ok_and(|uid: u32| uid != 0));
    let version = version.or_else(|| container.version());
    let config = ConfigState {
        exists: true,
        doubts: doubt.into_iter().collect(),
        user: user.map(str::to_owned),
        container: Some(container),
        ..ConfigState::default()
    };
    let mut config = add_settings(config, &environment, &arguments, version, file);
    config.blocked = config.blocked.or_else(|| find_stop_blocker(inspected));
    config
}

fn read_compose_labels(found: &Value) -> Option<Compose> {
    let label = |name: &str| found.pointer("/Config/Labels")?.get(format!("com.docker.compose.{name}"))?.as_str();
    let in_project = |file: &str| match label("project.working_dir") {
        Some(directory) if !file.starts_with('/') => format!("{directory}/{file}"),
        _ => file.to_owned(),
    };
    let files = label("project.config_files").unwrap_or_default().split(',').filter(|file| !file.is_empty());
    Some(Compose {
        project: label("project")?.to_owned(),
        service: label("service")?.to_owned(),
        files: files.map(in_project).collect(),
    })
}

/// A mount whose files are on the host while the container is stopped.
fn read_mount(found: &Value, volumes: &[Value]) -> Option<Mount> {
    let volume = volumes.iter().find(|volume| string_at(volume, "/Name") == string_at(found, "/Name"));
    let outside = match volume {
        Some(volume) if string_at(volume, "/Driver") != "local" => return None,
        // The engine mounts such a volume only while the container runs.
        Some(volume) if !string_at(volume, "/Options/device").is_empty() => {
            let is_bind = string_at(volume, "/Options/o").split(',').any(|option| matches!(option, "bind" | "rbind"));
            is_bind.then(|| string_at(volume, "/Options/device"))?
        }
        _ => string_at(found, "/Source"),
    };
    let inside = trim_trailing_slash(string_at(found, "/Destination")).to_owned();
    outside.starts_with('/').then(|| Mount { inside, outside: trim_trailing_slash(outside).to_owned() })
}

/// The host's port for each published port of the container.
fn read_published_ports(found: &Value) -> BTreeMap<u16, u16> {
    let bindings = found.pointer("/HostConfig/PortBindings").and_then(Value::as_object);
    let bindings = bindings.filter(|_| string_at(found, "/HostConfig/NetworkMode") != "host");
    let parse_binding = |(inside, outside): (&String, &Value)| {
        Some((
            inside.strip_suffix("/tcp")?.parse::<u16>().ok()?,
            string_at(outside, "/0/HostPort").parse::<u16>().ok()?,
        ))
    };
    bindings.into_iter().flatten().filter_map(parse_binding).collect_map()
}

/// Why a stop would remove the container, or would not last.
fn find_stop_blocker(inspected: &Inspected<'_>) -> Option<Blocked> {
    let Inspected { engine, name, container: found, .. } = *inspected;
    if let Some(service) = found.pointer("/Config/Labels/com.docker.swarm.service.name").and_then(Value::as_str) {
        return Some(Blocked {
            message: format!(
                "the container {name} belongs to the swarm service {service}, which replaces it when it stops"
            ),
            remedy: "make this change with `docker service`; etcdops does not support swarm".to_owned(),
        });
    }
    (found.pointer("/HostConfig/AutoRemove") == Some(&Value::Bool(true))).then(|| Blocked {
        message: format!(
            "{engine} removes the container {name} when it stops (--rm), so etcdops could not start it again"
        ),
        remedy:
            "recreate the container without --rm. If a unit starts it, set `service: {unit: NAME}` in the inventory"
                .to_owned(),
    })
}

#[cfg(test)]
mod tests;
