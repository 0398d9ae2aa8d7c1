use super::*;

const ETCD: &str =
    "kind: Pod\nspec:\n  containers:\n  - command:\n    - etcd\n    - --name=cp-1\n    image: etcd:3.5.21-0\n";

const DIR: &str = "/etc/kubernetes/manifests";

fn record(name: &str, text: &str) -> String {
    format!("{name}:{}\n{text}\n", text.len())
}

/// The findings on a host: these manifests, with etcd's process or without, and kubelet.
fn found(manifests: &[&str], process: Option<&str>, kubelet: bool) -> (ServiceState, ConfigState) {
    let mut records = record("kind", "static-pod") + &record("aside", &format!("{DIR}.etcdops"));
    for path in manifests {
        records += &record("source", &format!("manifest\nyes\n{path}\n{path}\n{ETCD}"));
    }
    records += &process.map_or_else(String::new, |process| record("process", process));
    records += &record("kubelet", if kubelet { "yes" } else { "" });
    let frame = Frame::parse(format!("{records}end x 0\n").as_bytes(), "x").unwrap();
    let mut service = ServiceState::default();
    let config = StaticPod.read_service(&Host::named("cp-1"), &frame, &mut service);
    (service, config)
}

#[test]
fn the_state_follows_from_manifest_and_process() {
    let live = format!("{DIR}/etcd.yaml");
    let moved = format!("{DIR}.etcdops/etcd.yaml");
    for (path, process, kubelet, active, enabled) in [
        (&live, Some("41 1234"), true, "active", true),
        (&live, None, true, "activating", true),
        (&live, None, false, "inactive", true),
        (&moved, Some("41 1234"), true, "deactivating", false),
        (&moved, None, true, "inactive", false),
    ] {
        let (service, config) = found(&[path.as_str()], process, kubelet);
        assert_eq!((service.unit.active.as_str(), service.unit.enabled), (active, Some(enabled)), "{path}");
        assert_eq!(service.unit.file.as_ref(), Some(&live));
        assert_eq!(service.process.main_pid, process.map(|_| 41));
        assert_eq!(service.software.version, Some(Version::new(3, 5, 21)));
        assert_eq!((config.live, config.value("name")), (enabled, Some("cp-1")));
        assert_eq!(config.blocked.is_some(), !kubelet);
    }
    let (service, config) = found(&[], None, true);
    assert!(!service.unit.exists && !config.exists);
}

#[test]
fn a_changed_manifest_names_the_one_that_it_replaces() {
    for aside in [format!("{DIR}.etcdops"), format!("{DIR}/.etcdops")] {
        let manifest = format!("{DIR}/etcd.yaml");
        assert_eq!(find_replaced_manifest(&pending_manifest_path(&manifest, &aside)), Some(manifest));
    }
    for other in ["/etc/kubernetes/manifests/etcd.yaml", "/etc/default/.etcd.later"] {
        assert_eq!(find_replaced_manifest(other), None);
    }
}

#[test]
fn with_temporary_settings_kubelet_runs_a_copy_of_the_manifest() {
    let moved = format!("{DIR}.etcdops/etcd.yaml");
    let records = record("aside", &format!("{DIR}.etcdops"))
        + &record("source", &format!("manifest\nyes\n{moved}\n{moved}\n{ETCD}"))
        + &record("process", "41 1234")
        + &record("linked", "yes")
        + &record("kubelet", "yes");
    let frame = Frame::parse(format!("{records}end x 0\n").as_bytes(), "x").unwrap();
    let mut service = ServiceState::default();
    let config = StaticPod.read_service(&Host::named("cp-1"), &frame, &mut service);
    assert!(config.live && config.blocked.is_none());
    assert_eq!(service.unit.active.as_str(), "active");
}

#[test]
fn a_second_manifest_is_reported_with_the_command_that_moves_it_away() {
    let names = ["etcd.yaml", "etcd.yaml.bak"].map(|name| format!("{DIR}/{name}"));
    let paths = names.each_ref().map(String::as_str);
    let (_, config) = found(&paths, Some("41 1234"), true);
    let blocked = config.blocked.clone().unwrap();
    assert!(blocked.message.contains("etcd.yaml.bak defines etcd as well"), "{blocked:?}");
    assert_eq!(blocked.remedy, "mv /etc/kubernetes/manifests/etcd.yaml.bak /root/");
}

#[test]
fn the_commands_to_type_move_the_manifest() {
    let typed = |intent: Intent<'_>| {
        let lines = StaticPod.manual_commands(&Host::named("cp-1"), "/var/lib/etcdops/c.fenced", intent, None);
        lines.unwrap().join("; ")
    };
    let start = Intent::Start { enable: false, unfence: true };
    assert_eq!(
        typed(start),
        "rm -f /var/lib/etcdops/c.fenced; mv /etc/kubernetes/manifests.etcdops/etcd.yaml /etc/kubernetes/manifests/"
    );
    assert!(typed(Intent::Restart).starts_with("mkdir -p /etc/kubernetes/manifests.etcdops; mv "));
}
