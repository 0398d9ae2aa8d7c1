use serde_json::json;

use super::*;
use crate::host::settings::overriding::{OverridePath, plan_override};
use crate::host::settings::understood::Known;
use crate::host::settings::writer::{WantedSettings, plan_edits};

/// A container of compose, with these values replaced.
fn read_config(changes: &[(&str, Value)], volume: Value) -> ConfigState {
    let mut container = json!({
        "Path": "/usr/local/bin/etcd",
        "Args": ["--name", "etcd-1", "--listen-peer-urls=http://0.0.0.0:2380"],
        "Mounts": [{"Name": "data", "Source": "/var/lib/docker/volumes/data/_data", "Destination": "/data"}],
        "HostConfig": {"AutoRemove": false, "NetworkMode": "bridge", "PortBindings": {"2380/tcp": [{"HostPort": "12380"}]}},
        "Config": {
            "Image": "quay.io/coreos/etcd:v3.5.35",
            "Env": ["ETCD_DATA_DIR=/data/etcd"],
            "WorkingDir": "/data",
            "Labels": {
                "com.docker.compose.project": "apps",
                "com.docker.compose.service": "etcd",
                "com.docker.compose.project.working_dir": "/srv/apps",
                "com.docker.compose.project.config_files": "compose.yaml",
            },
        },
    });
    for (pointer, value) in changes {
        *container.pointer_mut(pointer).unwrap() = value.clone();
    }
    let inspected = Inspected {
        engine: "docker",
        name: "apps-etcd-1",
        container: &container,
        volumes: &[volume],
        has_fixed_policy: false,
    };
    read(&inspected, None, &|path, kind| ConfigText::new(path, kind, None))
}

fn local_volume() -> Value {
    json!({"Name": "data", "Driver": "local", "Options": null})
}

#[test]
fn settings_have_the_paths_and_ports_of_the_host() {
    let config = read_config(&[], local_volume());
    assert_eq!((config.describe_doubts(), &config.blocked), (None, &None));
    assert_eq!(config.value("data-dir"), Some("/var/lib/docker/volumes/data/_data/etcd"));
    assert_eq!(config.value("listen-peer-urls"), Some("http://0.0.0.0:12380"));
    let host_network = read_config(&[("/HostConfig/NetworkMode", json!("host"))], local_volume());
    assert_eq!(host_network.value("listen-peer-urls"), Some("http://0.0.0.0:2380"));
    let bind_volume = json!({"Name": "data", "Driver": "local", "Options": {"o": "bind", "device": "/disk/"}});
    assert_eq!(read_config(&[("/Config/Env", json!([]))], bind_volume).value("data-dir"), Some("/disk/etcd-1.etcd"));
}

#[test]
fn a_change_of_settings_is_refused_with_the_lines_and_the_compose_file() {
    let config = read_config(&[], local_volume());
    let wanted = |settings: &[(&str, &str)]| WantedSettings {
        set: settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        ..WantedSettings::default()
    };
    assert_eq!(plan_edits("etcd", &config, &wanted(&[("name", "etcd-1")])), Ok(Vec::new()));
    let refused =
        plan_edits("etcd", &config, &wanted(&[("name", "new"), ("initial-cluster-state", "existing")])).unwrap_err();
    assert!(refused.reason.contains("etcd in /srv/apps/compose.yaml"), "{refused:?}");
    assert_eq!(refused.lines, ["ETCD_INITIAL_CLUSTER_STATE=existing", "--name=new"]);
    let to = OverridePath { unit: "etcd", name: "debug-log", is_plain_process: false };
    let reason = plan_override(&config, to, &wanted(&[("log-level", "debug")]).set).unwrap_err();
    assert!(reason.contains("/srv/apps/compose.yaml") && reason.ends_with("ETCD_LOG_LEVEL=debug"), "{reason}");
    let steps = config.describe_apply_steps("etcd-1").unwrap().to_string();
    assert!(steps.contains("docker compose -p apps -f /srv/apps/compose.yaml up --no-start --no-deps etcd"), "{steps}");
}

#[test]
fn a_container_that_loses_its_data_when_it_stops_blocks_changes() {
    let nfs = json!({"Name": "data", "Driver": "local", "Options": {"type": "nfs", "device": ":/export"}});
    for config in [
        read_config(&[("/Mounts", json!([]))], local_volume()),
        read_config(&[], nfs),
        read_config(&[], json!({"Name": "data", "Driver": "cloud"})),
        read_config(&[("/HostConfig/AutoRemove", json!(true))], local_volume()),
        read_config(&[("/Config/Labels", json!({"com.docker.swarm.service.name": "etcd"}))], local_volume()),
    ] {
        assert!(config.blocked.is_some(), "{config:#?}");
    }
}

#[test]
fn the_settings_behind_an_entrypoint_script_are_not_understood() {
    assert!(matches!(
        read_config(&[("/Path", json!("/entrypoint.sh"))], local_volume()).known("name"),
        Known::NotUnderstood(_)
    ));
}
