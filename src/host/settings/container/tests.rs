use std::collections::BTreeMap;

use crate::host::settings::overriding::{OverridePath, plan_override};
use crate::host::settings::reader::{self, Sources};
use crate::host::settings::{ConfigKind, ConfigState, ConfigText, running};

fn file(path: &str, kind: ConfigKind, text: Option<&str>) -> ConfigText {
    ConfigText::new(path, kind, text.map(str::to_owned))
}

/// A unit with this command line, and a config file on the host.
fn read_config(exec: &str) -> ConfigState {
    let unit = format!(
        "[Service]\nEnvironment=ETCD_LOG_LEVEL=none ARGS=--quota-backend-bytes=7 ETCD_NAME=passed\nExecStart={exec}\n"
    );
    let parts = vec![file("/etc/systemd/system/etcd.service", ConfigKind::Unit, Some(&unit))];
    reader::read(&Sources {
        inherited: "",
        wildcard: &|_| Vec::new(),
        unit: "etcd",
        machine: "etcd-1",
        version: None,
        parts,
        resolved: "",
        file: &|path, kind| {
            let text = (path == "/srv/conf/etcd.yaml").then_some("name: a\ndata-dir: /data/one\n");
            file(path, kind, text)
        },
        volume: &|name| (name == "named").then(|| "/disk/named".to_owned()),
    })
}

#[test]
fn settings_of_a_container_have_the_paths_of_the_host() {
    let config = read_config(
        "/usr/bin/podman --log-level warn run -dit --cidfile=%t/%n.ctr-id --rm --replace --net host --name etcd -v /srv/etcd/:/data:Z \
         --mount type=bind,src=/etc/pki/etcd,target=/certs -v named:/wal -e ETCD_NAME quay.io/coreos/etcd:v3.5.16 \
         /usr/local/bin/etcd --data-dir /data/member-1 --wal-dir=/wal --cert-file=/certs/a.crt $ARGS",
    );
    let value = |key: &str| config.value(key).unwrap_or_default();
    assert_eq!(value("data-dir"), "/srv/etcd/member-1");
    assert_eq!(value("wal-dir"), "/disk/named");
    assert_eq!(value("cert-file"), "/etc/pki/etcd/a.crt");
    assert_eq!((value("name"), value("quota-backend-bytes")), ("passed", "7"));
    assert_eq!(config.value("log-level"), None, "the unit's variables do not reach the container");
    let container = config.container.as_ref().unwrap();
    assert_eq!(container.version().unwrap().to_string(), "3.5.16");
    assert_eq!((config.describe_doubts(), &config.blocked), (None, &None));
    // As /proc has the process.
    let command = ["etcd", "--data-dir=/data/member-1"].map(str::to_owned);
    let named = |path: &str, kind| file(path, kind, None);
    let runs = running::read(&["ETCD_WAL_DIR=/wal".to_owned()], &command, None, &named, &config);
    assert_eq!(runs["data-dir"].value, "/srv/etcd/member-1");
    assert_eq!(runs["wal-dir"].value, "/disk/named");
}

#[test]
fn a_config_file_is_read_on_the_host_and_its_changed_copy_is_mounted() {
    let config = read_config(
        "/usr/bin/docker run -v /srv/conf:/conf:ro -v /srv/etcd:/data etcd:3.5 --config-file=/conf/etcd.yaml",
    );
    assert_eq!(config.value("data-dir"), Some("/srv/etcd/one"));
    let changed = draft_override_command(&config);
    let copy = "/run/etcdops/etcd/debug-log.yaml";
    assert!(changed.contains(&format!("run \"--volume={copy}:{copy}:ro,z\" -v")), "{changed}");
    assert!(changed.ends_with(&format!("etcd:3.5 --config-file={copy}")), "{changed}");
}

fn draft_override_command(config: &ConfigState) -> String {
    let to = OverridePath { unit: "etcd", name: "debug-log", is_plain_process: false };
    let wanted = BTreeMap::from([("log-level".to_owned(), "debug".to_owned())]);
    plan_override(config, to, &wanted).unwrap().exec.unwrap()
}

#[test]
fn a_temporary_setting_is_written_where_the_container_has_it() {
    for (line, changed) in [
        ("run etcd:3.5 etcd --log-level info", "run etcd:3.5 etcd --log-level debug"),
        ("run -v /d:/d etcd:3.5 etcd --x=y", "run -v /d:/d etcd:3.5 etcd --x=y --log-level=debug"),
        ("run -e ETCD_LOG_LEVEL=info etcd:3.5", "run -e ETCD_LOG_LEVEL=debug etcd:3.5"),
        ("run --rm etcd:3.5", "run \"--env=ETCD_LOG_LEVEL=debug\" --rm etcd:3.5"),
        // A name like that of the image, and options in a variable.
        ("run --name etcd $OPTIONS etcd etcd --log-level=info", "run --name etcd $OPTIONS etcd etcd --log-level=debug"),
    ] {
        let config = read_config(&format!("/usr/bin/docker {line}"));
        assert_eq!(draft_override_command(&config), format!("/usr/bin/docker {changed}"));
    }
}

#[test]
fn a_container_that_restarts_itself_or_has_no_data_volume_blocks_changes() {
    let blocked = |line: &str| read_config(&format!("/usr/bin/docker run {line}")).blocked.map(|reason| reason.message);
    let restarts = blocked("--restart=always -v /d:/d etcd:3.5 --data-dir=/d").unwrap();
    assert!(restarts.contains("--restart"), "{restarts}");
    let inside = blocked("--rm -v /d:/d etcd:3.5 --data-dir=/data").unwrap();
    assert!(inside.contains("/data"), "{inside}");
    assert_eq!(blocked("--restart no -v /d:/d etcd:3.5 --data-dir=/d/x"), None);
}

#[test]
fn a_unit_that_starts_an_existing_container_cannot_be_read() {
    let config = read_config("/usr/bin/podman start -a etcd");
    assert!(config.describe_doubts().unwrap().contains("`/usr/bin/podman start -a etcd` starts"));
    assert_eq!(config.container, None);
}

#[test]
fn a_container_in_a_shell_command_is_read_and_overridden() {
    let config = read_config(
        "/bin/sh -c 'docker rm -f etcd; exec docker run --name etcd -v /srv/e:/data etcd:3.5 etcd --data-dir=/data'",
    );
    assert_eq!(config.value("data-dir"), Some("/srv/e"));
    assert_eq!(config.describe_doubts(), None);
    assert_eq!(draft_override_command(&config), "/bin/sh /run/etcdops/etcd/debug-log.wrapper");
}

#[test]
fn a_switch_does_not_consume_the_next_word() {
    for options in [
        "--tls-verify -v /srv/e:/data",
        "--unsetenv-all -v /srv/e:/data",
        "-v /srv/e:/data --tls-verify",
        "-v /srv/e:/data --use-api-socket",
        "--future-switch --volume /srv/e:/data",
        "--oom-score-adj -999 -v /srv/e:/data",
    ] {
        let config = read_config(&format!("/usr/bin/podman run {options} etcd:3.5 etcd --data-dir=/data"));
        assert_eq!(config.value("data-dir"), Some("/srv/e"), "{options}");
        assert_eq!(config.container.unwrap().image, "etcd:3.5", "{options}");
    }
}
