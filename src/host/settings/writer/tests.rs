use super::*;
use crate::host::settings::reader::{self, Sources};
use crate::host::settings::{ConfigKind, ConfigText};

const LIB_UNIT: &str = "/lib/systemd/system/etcd.service";
const ETC_UNIT: &str = "/etc/systemd/system/etcd.service";
const TEMPLATE: &str = "/etc/systemd/system/etcd@.service";
const OWN_DROP_IN: &str = "/etc/systemd/system/etcd.service.d/zy-etcdops-settings.conf";

type Files = BTreeMap<&'static str, String>;

const UNIT: &str = "[Service]\nEnvironment=DAEMON_ARGS=\nEnvironment=ETCD_NAME=%H\nEnvironment=ETCD_DATA_DIR=/var/lib/etcd\nEnvironmentFile=-/etc/default/etcd\nExecStart=/usr/bin/etcd $DAEMON_ARGS\n";

fn text(files: &Files, path: &str, kind: ConfigKind) -> ConfigText {
    ConfigText::new(path, kind, files.get(path).cloned())
}

/// The unit that the files configure: an instance if they have a template.
fn unit_name(files: &Files) -> &'static str {
    if files.contains_key(TEMPLATE) { "etcd@main" } else { "etcd" }
}

fn read_config(files: &Files) -> ConfigState {
    let is_unit = |path: &&str| path.ends_with(".service");
    let unit = files.keys().find(|path| is_unit(path)).expect("a unit");
    let mut parts = vec![text(files, unit, ConfigKind::Unit)];
    let drop_ins = files.keys().filter(|path| path.contains(".service.d/") && !path.contains("settings.env"));
    parts.extend(drop_ins.map(|path| text(files, path, ConfigKind::DropIn)));
    reader::read(&Sources {
        inherited: "",
        wildcard: &|_| Vec::new(),
        unit: unit_name(files),
        machine: "etcd-4",
        version: None,
        parts,
        resolved: "",
        file: &|path, kind| text(files, path, kind),
        volume: &|_| None,
    })
}

fn wanted(set: &[(&str, &str)], without: &[&str]) -> WantedSettings {
    WantedSettings {
        set: set.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        without: without.iter().map(|key| (*key).to_owned()).collect(),
        ready_within: None,
    }
}

const CLUSTER: &str = "etcd-1=http://a:2380,etcd-4=http://[::1]:2380,x=http://b%c:1";

fn joining() -> WantedSettings {
    wanted(
        &[
            ("name", "etcd-4"),
            ("initial-cluster", CLUSTER),
            ("initial-cluster-state", "existing"),
            ("snapshot-count", "5000"),
        ],
        &["discovery-srv", "discovery-srv-name"],
    )
}

/// Verifies that the edits take effect and are idempotent. Returns the changed paths.
fn apply_joining_settings(files: &mut Files) -> Vec<String> {
    let wanted = joining();
    let edits = plan_edits(unit_name(files), &read_config(files), &wanted).unwrap();
    let mut paths = Vec::new();
    for edit in edits {
        paths.push(edit.path.clone());
        files.insert(Box::leak(edit.path.into_boxed_str()), edit.after);
    }
    let after = read_config(files);
    for (key, value) in &wanted.set {
        assert_eq!(after.settings.get(key).map(|setting| &setting.value), Some(value), "{key} in {files:#?}");
    }
    for key in &wanted.without {
        assert!(!after.settings.contains_key(key), "{key} in {files:#?}");
    }
    let both = after.settings.iter().find(|(key, setting)| {
        matches!(setting.from, SettingFrom::Flag | SettingFrom::ArgsVariable { .. })
            && after.variables.contains_key(&env_var_name(key))
    });
    assert_eq!(both, None, "a flag and a variable for one setting");
    assert_eq!(super::plan_edits(unit_name(files), &after, &wanted).unwrap(), Vec::new());
    paths
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{text}");
}

#[test]
fn settings_are_changed_and_added_in_the_environment_file() {
    let text = "# mine\nETCD_INITIAL_CLUSTER=\"old\"\nETCD_DISCOVERY_SRV=lab.example\nETCD_DISCOVERY_SRV_NAME=c1\n#end";
    let mut files = Files::from([(LIB_UNIT, UNIT.to_owned()), ("/etc/default/etcd", text.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), ["/etc/default/etcd"]);
    let expected = format!(
        "# mine\nETCD_INITIAL_CLUSTER=\"{CLUSTER}\"\nETCD_INITIAL_CLUSTER_STATE=\"existing\"\nETCD_SNAPSHOT_COUNT=\"5000\"\n# ETCD_DISCOVERY_SRV=lab.example\n# ETCD_DISCOVERY_SRV_NAME=c1\n#end"
    );
    let got = &files["/etc/default/etcd"];
    let sorted = |text: &str| {
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    assert_eq!(sorted(got), sorted(&expected), "{got}");
}

#[test]
fn a_missing_optional_environment_file_is_created() {
    let mut files = Files::from([(LIB_UNIT, UNIT.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), ["/etc/default/etcd"]);
}

#[test]
fn flags_in_a_variable_are_changed_and_added_there() {
    // As an operator might write it: quotes inside quotes, and a continued line.
    let text = "ETCD_DISCOVERY_SRV=\"lab.example\"\nETCD_PEER_AUTO_TLS=\"true\"\nDAEMON_ARGS=\"--initial-cluster-token 'tok' \\\n--initial-cluster-state 'new'\"\n";
    let mut files = Files::from([(LIB_UNIT, UNIT.to_owned()), ("/etc/default/etcd", text.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), ["/etc/default/etcd"]);
    let got = &files["/etc/default/etcd"];
    assert_contains(got, "DAEMON_ARGS=\"--initial-cluster-token 'tok' \\\n--initial-cluster-state 'existing' --");
    assert!(got.starts_with("# ETCD_DISCOVERY_SRV=\"lab.example\"\nETCD_PEER_AUTO_TLS=\"true\"\n"), "{got}");
}

#[test]
fn a_drop_in_of_the_administrator_is_changed_in_place() {
    let drop_in = "[Service]\n# ours\nEnvironment=\"ETCD_INITIAL_CLUSTER=old\" ETCD_DISCOVERY_SRV=x\nEnvironment=\"ETCD_NAME=other\"\n";
    let mut files = Files::from([
        (LIB_UNIT, UNIT.to_owned()),
        ("/etc/systemd/system/etcd.service.d/10-cluster.conf", drop_in.to_owned()),
    ]);
    assert_eq!(apply_joining_settings(&mut files), ["/etc/systemd/system/etcd.service.d/10-cluster.conf"]);
    let got = &files["/etc/systemd/system/etcd.service.d/10-cluster.conf"];
    assert!(
        got.starts_with(
            "[Service]\n# ours\n# Environment=ETCD_DISCOVERY_SRV=x\nEnvironment=\"ETCD_INITIAL_CLUSTER=etcd-1"
        ),
        "{got}"
    );
    assert!(got.contains("x=http://b%%c:1"), "a percent sign is a specifier there: {got}");
}

#[test]
fn flags_of_a_unit_in_etc_are_changed_in_place() {
    let unit = "[Service]\nExecStart=-/usr/bin/etcd --name x \\\n  # why\n  --initial-cluster=\"old\" \\\n  --discovery-srv y --data-dir /d\nRestart=always\n";
    let mut files = Files::from([(ETC_UNIT, unit.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [ETC_UNIT]);
    let got = &files[ETC_UNIT];
    assert_contains(got, "--name etcd-4 \\\n  # why\n  --initial-cluster=\"etcd-1=");
    assert_contains(got, "--data-dir /d --initial-cluster-state=existing --snapshot-count=5000\nRestart=always");
}

#[test]
fn the_unit_of_a_package_is_overridden_by_a_drop_in() {
    let unit = "[Service]\nExecStart=/usr/bin/etcd --name=%H --initial-cluster=old --discovery-srv y\n";
    let mut files = Files::from([("/usr/lib/systemd/system/etcd.service", unit.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [OWN_DROP_IN]);
    assert_eq!(files["/usr/lib/systemd/system/etcd.service"], unit);
    let unit = "[Service]\nEnvironment=ETCD_NAME=x ETCD_INITIAL_CLUSTER=old\nExecStart=/usr/bin/etcd\n";
    let mut files = Files::from([("/usr/lib/systemd/system/etcd.service", unit.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [OWN_DROP_IN]);
}

#[test]
fn a_flag_in_a_variable_of_a_package_is_removed_in_a_drop_in() {
    let unit = "[Service]\nEnvironment=\"DAEMON_ARGS=--initial-cluster=old --discovery-srv y\" ETCD_NAME=x ETCD_DISCOVERY_SRV_NAME=z\nExecStart=/usr/bin/etcd $DAEMON_ARGS\n";
    let mut files = Files::from([("/usr/lib/systemd/system/etcd.service", unit.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [OWN_DROP_IN]);
    assert_eq!(files["/usr/lib/systemd/system/etcd.service"], unit);
    assert!(!files[OWN_DROP_IN].contains("discovery"), "{files:#?}");
    assert!(files[OWN_DROP_IN].contains("\"ETCD_DISCOVERY_SRV_NAME=\"\n"), "{files:#?}");
    let mut files = Files::from([(ETC_UNIT, unit.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [ETC_UNIT]);
    let got = &files[ETC_UNIT];
    assert_contains(got, "\n# Environment=\"DAEMON_ARGS=--initial-cluster=old --discovery-srv y\"");
}

#[test]
fn with_a_config_file_only_that_file_is_changed() {
    let yaml = "# etcd\nname: other # mine\ninitial-cluster: \"old\"\ndiscovery-srv: y\npeer-transport-security:\n  auto-tls: true\n";
    let mut files = Files::from([
        (LIB_UNIT, UNIT.to_owned()),
        ("/etc/default/etcd", "ETCD_NAME=ignored\nDAEMON_ARGS=\"--config-file=/etc/etcd.yml\"\n".to_owned()),
        ("/etc/etcd.yml", yaml.to_owned()),
    ]);
    assert_eq!(apply_joining_settings(&mut files), ["/etc/etcd.yml"]);
    let got = &files["/etc/etcd.yml"];
    assert!(got.starts_with("# etcd\nname: 'etcd-4' # mine\ninitial-cluster: \"etcd-1="), "{got}");
    assert_contains(got, "# discovery-srv: y\npeer-transport-security:\n  auto-tls: true\n");
}

#[test]
fn a_shell_between_systemd_and_etcd_passes_the_environment_file_on() {
    let unit = "[Service]\nEnvironmentFile=-/etc/etcd/etcd.conf\nExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /usr/bin/etcd\"\n";
    let text = "[member]\nETCD_NAME=x\nexport GOMAXPROCS=2\n";
    let mut files = Files::from([(ETC_UNIT, unit.to_owned()), ("/etc/etcd/etcd.conf", text.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), ["/etc/etcd/etcd.conf"]);
    assert!(files["/etc/etcd/etcd.conf"].starts_with("[member]\nETCD_NAME=etcd-4\n"), "{files:#?}");
}

#[test]
fn a_variable_with_a_part_of_a_value_is_not_changed() {
    let unit = "[Service]\nEnvironmentFile=/etc/default/etcd\nEnvironment=NODE=x\nExecStart=/usr/bin/etcd --name=${NODE} --initial-cluster=${NODE}=http://${IP}:1\n";
    let mut files = Files::from([(ETC_UNIT, unit.to_owned()), ("/etc/default/etcd", "IP=10.0.0.1\n".to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [ETC_UNIT]);
}

#[test]
fn flags_of_a_container_are_changed_after_its_image() {
    let unit = "[Service]\nEnvironment=VERSION=v3.5.16 ETCD_NAME=none\nExecStart=/usr/bin/podman run --rm --name etcd \\\n  -v /var/lib/etcd:/data quay.io/coreos/etcd:${VERSION} \\\n  etcd --name x --initial-cluster=old --discovery-srv y --data-dir=/data\nRestart=always\n";
    let mut files = Files::from([(ETC_UNIT, unit.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [ETC_UNIT]);
    let got = &files[ETC_UNIT];
    assert_contains(
        got,
        "--rm --name etcd \\\n  -v /var/lib/etcd:/data quay.io/coreos/etcd:${VERSION} \\\n  etcd --name etcd-4 --initial-cluster=etcd-1=",
    );
}

#[test]
fn variables_of_a_container_are_changed_in_their_place() {
    let line = "[Service]\nExecStart=/usr/bin/docker run --rm -e ETCD_NAME=x -eETCD_DISCOVERY_SRV=y --env=ETCD_INITIAL_CLUSTER=old --env ETCD_DISCOVERY_SRV_NAME=z etcd:3.5\n";
    let mut files = Files::from([(ETC_UNIT, line.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [ETC_UNIT]);
    assert!(!files[ETC_UNIT].contains("DISCOVERY"), "{files:#?}");
    let file = "[Service]\nExecStart=/usr/bin/docker run --env-file /etc/etcd.env etcd:3.5 --initial-cluster-token=t\n";
    let text = "# ours\nETCD_NAME=x\nETCD_INITIAL_CLUSTER=old\nETCD_DISCOVERY_SRV=y\n";
    let mut files = Files::from([(ETC_UNIT, file.to_owned()), ("/etc/etcd.env", text.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), ["/etc/etcd.env", ETC_UNIT]);
    let expected = format!("# ours\nETCD_NAME=etcd-4\nETCD_INITIAL_CLUSTER={CLUSTER}\n# ETCD_DISCOVERY_SRV=y\n");
    assert_eq!(files["/etc/etcd.env"], expected, "quotes would be a part of the value");
}

#[test]
fn a_unit_of_quadlet_is_overridden_by_a_drop_in() {
    let unit = "[Service]\nExecStart=/usr/bin/podman run --name systemd-%N --cgroups=split -d quay.io/coreos/etcd:v3.6.4 etcd --name=x --initial-cluster=old\n";
    let made = "/run/systemd/generator/etcd.service";
    let mut files = Files::from([(made, unit.to_owned())]);
    assert_eq!(apply_joining_settings(&mut files), [OWN_DROP_IN]);
    assert_eq!(files[made], unit);
}

#[test]
fn members_in_another_order_need_no_edit() {
    let needs_no_edit = |list: &str, name: &str| {
        let env = format!("ETCD_NAME={name}\nETCD_INITIAL_CLUSTER={list}\n");
        let files = Files::from([(LIB_UNIT, UNIT.to_owned()), ("/etc/default/etcd", env)]);
        let wanted = wanted(&[("name", name), ("initial-cluster", "a=http://a:1,b=http://b:1")], &[]);
        plan_edits("etcd", &read_config(&files), &wanted).unwrap().is_empty()
    };
    assert!(needs_no_edit("b=http://b:1/,other=http://a:1", "b"));
    assert!(!needs_no_edit("x=http://b:1,a=http://a:1", "b"), "its own name must be listed");
    assert!(!needs_no_edit("b=http://b:1,a=http://a:2", "b"));
}

#[test]
fn unsafe_edits_are_refused_with_the_lines_to_write() {
    let refused = |files: Files| plan_edits("etcd", &read_config(&files), &joining()).unwrap_err();
    let shell = "[Service]\nExecStart=/bin/sh -c \"GOMAXPROCS=2 /usr/bin/etcd --name x\"\n";
    let reason = refused(Files::from([(LIB_UNIT, shell.to_owned())]));
    let message = "etcd.service line 2: ExecStart= starts etcd through a shell, with --name";
    assert!(reason.reason.ends_with(message), "{reason:?}");
    assert!(reason.lines.contains(&format!("ETCD_INITIAL_CLUSTER=\"{CLUSTER}\"")), "{reason:?}");
    let torn = refused(Files::from([(LIB_UNIT, UNIT.to_owned()), ("/etc/default/etcd", "ETCD_NAME='a\n".to_owned())]));
    assert!(torn.reason.contains("/etc/default/etcd"), "{torn:?}");
    let flow = Files::from([
        (LIB_UNIT, "[Service]\nExecStart=/usr/bin/etcd --config-file /etc/e.yml\n".to_owned()),
        ("/etc/e.yml", "{name: x}\n".to_owned()),
    ]);
    let reason = refused(flow);
    assert!(reason.reason.contains("/etc/e.yml"), "{reason:?}");
    assert!(reason.lines.contains(&"name: 'etcd-4'".to_owned()), "{reason:?}");
    let both = "[Service]\nEnvironment=ETCD_NAME=a\nExecStart=/usr/bin/etcd --name b\n";
    let reason = refused(Files::from([(LIB_UNIT, both.to_owned())]));
    assert!(reason.reason.contains("both --name and ETCD_NAME"), "{reason:?}");
}

#[test]
fn an_instance_never_changes_a_file_that_other_instances_read() {
    const COMMON: &str = "/etc/etcd/common.env";
    let variables = "ETCD_INITIAL_CLUSTER=a=http://a:1\nETCD_DISCOVERY_SRV=example.org\n";
    for (lines, common) in [
        ("ExecStart=/usr/bin/etcd --name %H --initial-cluster a=http://a:1 --discovery-srv example.org", ""),
        ("Environment=ETCD_NAME=%H ETCD_DISCOVERY_SRV=example.org\nExecStart=/usr/bin/etcd", ""),
        ("EnvironmentFile=/etc/etcd/common.env\nExecStart=/usr/bin/etcd", variables),
        ("EnvironmentFile=/etc/etcd/common.env\nEnvironmentFile=/etc/etcd/%i.env\nExecStart=/usr/bin/etcd", variables),
        ("EnvironmentFile=/etc/etcd/%i.env\nEnvironmentFile=/etc/etcd/common.env\nExecStart=/usr/bin/etcd", variables),
        (
            "EnvironmentFile=/etc/etcd/common.env\nExecStart=/usr/bin/etcd $ARGS",
            "ARGS=\"--name a --discovery-srv b\"\n",
        ),
    ] {
        let mut files = Files::from([
            (TEMPLATE, format!("[Service]\n{lines}\n")),
            (COMMON, common.to_owned()),
            ("/etc/etcd/main.env", "PORT=2379\n".to_owned()),
        ]);
        let changed = apply_joining_settings(&mut files);
        assert!(changed.iter().all(|path| path.contains("main")), "{lines}: {changed:?}");
    }
}
