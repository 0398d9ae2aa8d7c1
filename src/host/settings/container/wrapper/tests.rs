use std::collections::BTreeMap;

use crate::host::settings::overriding::{OverridePath, plan_override};
use crate::host::settings::reader::{self, Sources};
use crate::host::settings::understood::Known;
use crate::host::settings::writer::{Refused, WantedSettings, plan_edits};
use crate::host::settings::{ConfigKind, ConfigState, ConfigText};

const UNIT: &str = "/etc/systemd/system/etcd.service";
const SCRIPT: &str = "/usr/local/bin/etcd";
const ENV_FILE: &str = "/etc/etcd.env";
const OVERRIDE_PATH: OverridePath<'_> = OverridePath { unit: "etcd", name: "forced", is_plain_process: false };

/// The files of a host, by path.
struct Files(BTreeMap<String, String>);

fn pairs(settings: &[(&str, &str)]) -> BTreeMap<String, String> {
    settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

impl Files {
    fn new(service: &str, script: &str) -> Self {
        let (unit, script) = (format!("[Service]\n{service}\n"), format!("#!/bin/bash\n{script}\n"));
        let variables = "ETCD_NAME=etcd1\nETCD_DATA_DIR=/data\nETCD_ELECTION_TIMEOUT=5000\n";
        Self(pairs(&[(UNIT, &unit), (SCRIPT, &script), (ENV_FILE, variables), ("/etc/image.conf", "TAG=v3.5.9\n")]))
    }

    fn read_config(&self) -> ConfigState {
        let file = |path: &str, kind| ConfigText::new(path, kind, self.0.get(path).cloned());
        let parts = [file(UNIT, ConfigKind::Unit), file(&OVERRIDE_PATH.drop_in(), ConfigKind::DropIn)];
        let parts = parts.into_iter().filter(|part| part.exists).collect();
        let volume = |_: &str| None;
        reader::read(&Sources {
            inherited: "",
            wildcard: &|_| Vec::new(),
            unit: "etcd",
            machine: "h1",
            version: None,
            parts,
            resolved: "",
            file: &file,
            volume: &volume,
        })
    }

    /// Writes the settings, checks that etcd gets them, and returns the changed files.
    fn configure(&mut self, settings: &[(&str, &str)]) -> Result<Vec<String>, Refused> {
        let changes = plan_edits(
            "etcd",
            &self.read_config(),
            &WantedSettings { set: pairs(settings), ..WantedSettings::default() },
        )?;
        self.0.extend(changes.iter().map(|edit| (edit.path.clone(), edit.after.clone())));
        self.assert_reaches_etcd(settings);
        Ok(changes.into_iter().map(|edit| edit.path).collect())
    }

    /// Writes an override, checks that etcd gets it, and returns the copy of the script.
    fn write_override(&mut self, settings: &[(&str, &str)]) -> Result<String, String> {
        let drafted = plan_override(&self.read_config(), OVERRIDE_PATH, &pairs(settings))?;
        let copy = drafted.wrapper.clone().unwrap().text;
        self.0.extend([
            (OVERRIDE_PATH.drop_in(), drafted.drop_in_text(OVERRIDE_PATH)),
            (OVERRIDE_PATH.wrapper_file(), copy.clone()),
        ]);
        self.assert_reaches_etcd(settings);
        Ok(copy)
    }

    fn assert_reaches_etcd(&self, settings: &[(&str, &str)]) {
        let config = self.read_config();
        for (key, value) in settings {
            assert_eq!(config.known(key), Known::Value(value), "{key}: {:#?}", self.0);
            let is_flag = config.arguments.iter().any(|word| word.starts_with(&format!("--{key}")));
            let is_variable = config.variables.contains_key(&crate::host::settings::env_var_name(key));
            assert!(is_flag != is_variable, "etcd rejects {key} as both a flag and a variable");
        }
    }
}

fn with_env_file() -> Files {
    Files::new(
        "EnvironmentFile=-/etc/etcd.env\nExecStart=/usr/local/bin/etcd",
        "/usr/bin/docker run \\\n  --restart=on-failure:5 --env-file=/etc/etcd.env -v /srv/etcd:/data:rw \\\n  --name=other \
         quay.io/coreos/etcd:v3.5.35 \\\n  /usr/local/bin/etcd \"$@\"",
    )
}

fn with_whole_environment(helper: &str) -> Files {
    Files::new(
        "Environment=ETCD_NAME=unused ETCD_DATA_DIR=/srv/etcd URL=quay.io/coreos/etcd TAG=v3.5.35 ETCD_OPTS=--quota-backend-bytes=7\n\
         ExecStart=/usr/local/bin/etcd $ETCD_OPTS --name=\"demo-1\" --election-timeout=5000",
        &format!(
            "set -e\nfor a in \"${{@}}\"; do\n  if [[ $a == --name* ]]; then unset ETCD_NAME; fi\ndone\nhost=\"${{ETCD_DATA_DIR}}\"\n\
             ETCD_DATA_DIR=/inside\ndocker rm -f member || true\n{helper}/usr/bin/docker run --name member -u $(id -u etcd):$(id -g etcd) \
             -v ${{host}}:/inside:rw --env-file <(env; echo A=b) --entrypoint /usr/local/bin/etcd ${{IMAGE:-${{URL}}:${{TAG}}}} \"$@\""
        ),
    )
}

#[test]
fn etcd_gets_what_the_script_passes_on() {
    for (files, name) in [
        (with_env_file(), "etcd1"),
        (with_whole_environment(""), "demo-1"),
        (with_whole_environment("/usr/libexec/sdnotify-proxy /run/notify "), "demo-1"),
    ] {
        let config = files.read_config();
        assert_eq!((config.describe_doubts(), &config.blocked), (None, &None));
        assert_eq!((config.known("name"), config.value("data-dir")), (Known::Value(name), Some("/srv/etcd")));
        assert_eq!(config.container.unwrap().version().unwrap().to_string(), "3.5.35");
    }
}

#[test]
fn settings_are_written_where_they_reach_etcd() {
    let joins = [("name", "new"), ("initial-cluster-state", "existing")];
    assert_eq!(with_env_file().configure(&joins).unwrap(), [ENV_FILE]);
    assert_eq!(with_whole_environment("").configure(&joins).unwrap(), [UNIT]);
    assert_eq!(with_whole_environment("").configure(&[("quota-backend-bytes", "9")]).unwrap(), [UNIT]);
    let mut flags = Files::new("ExecStart=/usr/local/bin/etcd", "exec podman run etcd:3.5.1 etcd --name=old \"$@\"");
    assert_eq!(flags.configure(&joins).unwrap(), [UNIT]);
    let mut passed = Files::new(
        "EnvironmentFile=/etc/etcd.env\nExecStart=/usr/local/bin/etcd",
        "docker run -e ETCD_NAME=\"$ETCD_NAME\" -e ETCD_INITIAL_CLUSTER_STATE etcd:3.5.1",
    );
    assert_eq!(passed.configure(&joins).unwrap(), [ENV_FILE]);
}

#[test]
fn a_setting_that_cannot_reach_etcd_is_refused_with_its_line() {
    let mut files = Files::new("ExecStart=/usr/local/bin/etcd", "docker run -e ETCD_NAME=old etcd:3.5.1");
    let refused = files.configure(&[("name", "new")]).unwrap_err();
    assert!(refused.reason.starts_with("/usr/local/bin/etcd line 2 sets name"), "{refused:?}");
    assert_eq!(refused.lines, ["ETCD_NAME=new"]);
    assert!(files.configure(&[("snapshot-count", "5")]).unwrap_err().reason.contains("passes neither"));
}

#[test]
fn temporary_settings_reach_etcd_through_a_copy_of_the_script() {
    let forced = [("force-new-cluster", "true"), ("election-timeout", "100")];
    let copy = with_env_file().write_override(&forced).unwrap();
    assert!(copy.contains("--restart=no quay.io"), "{copy}");
    let mut files = with_whole_environment("helper /run/socket ");
    assert!(files.write_override(&forced).unwrap().ends_with("\"$@\" --election-timeout=100\n"));
    assert_eq!(files.read_config().value("name"), Some("demo-1"));
    let mut redirected =
        Files::new("ExecStart=/bin/sh -e /usr/local/bin/etcd", "docker run etcd:3 --election-timeout=1 >>/log 2>&1");
    assert!(redirected.write_override(&forced).unwrap().ends_with("--election-timeout=100 >>/log 2>&1\n"));
    let mut relative = Files::new("ExecStart=/usr/local/bin/etcd", "cd \"$(dirname \"$0\")\"\ndocker run etcd:3");
    assert!(relative.write_override(&forced).unwrap_err().contains(SCRIPT));
}

#[test]
fn variables_of_the_script_are_expanded() {
    for script in [
        ". /etc/image.conf\nOPTIONS='-v /srv/etcd:/data'\nexec ${DOCKER:-docker} run $OPTIONS --env-file /etc/etcd.env \"etcd:$TAG\"",
        ": \"${TAG:=v3.5.9}\"\nA=--env-file=/etc/etcd.env\nA+=' -v /srv/etcd:/data'\ndocker container run $A etcd:$TAG",
        "docker run --rm -v /srv:/s busybox chown 1 /s\nmain() {\n  docker run -v /srv/etcd:/data etcd:v3.5.9 etcd --data-dir /data \"$@\"\n}\nmain \"$@\"",
    ] {
        let config = Files::new("ExecStart=/usr/local/bin/etcd", script).read_config();
        assert_eq!((config.describe_doubts(), config.value("data-dir")), (None, Some("/srv/etcd")), "{script}");
        assert_eq!(config.container.unwrap().version().unwrap().to_string(), "3.5.9", "{script}");
    }
}

#[test]
fn computed_settings_are_not_understood() {
    for script in [
        "docker run $(options) etcd:3 etcd --name=a",
        "docker run etcd:3 etcd --name=a $(flags)",
        "docker run etcd:3 etcd --name=$(cat /etc/machine-id)",
        "if x; then N=a; else N=b; fi\ndocker run -e ETCD_NAME=$N etcd:3",
        "args=(--name a)\ndocker run etcd:3 etcd \"${args[@]}\"",
        "shift\ndocker run etcd:3 etcd \"$@\"",
        "generate > /etc/etcd.env\ndocker run --env-file /etc/etcd.env etcd:3",
        "docker run --env-file <(env | grep -v NAME) etcd:3",
        ". /etc/missing\ndocker run etcd:3 etcd --name=a",
        "docker run --entrypoint /start.sh etcd:3 --name=a",
        "if x; then docker run etcd:3 --name=a; else docker run etcd:3 --name=b; fi",
        "exec docker start --attach etcd",
        "docker compose run etcd",
    ] {
        let mut files = Files::new("Environment=ETCD_NAME=unit\nExecStart=/usr/local/bin/etcd x", script);
        assert!(matches!(files.read_config().known("name"), Known::NotUnderstood(_)), "{script}");
        assert!(files.configure(&[("name", "new")]).is_err(), "{script}");
        assert!(files.write_override(&[("name", "new")]).is_err(), "{script}");
    }
}

#[test]
fn a_container_that_cannot_be_found_or_kept_stopped_blocks_changes() {
    for (script, message) in [
        ("docker run -v $(pwd)/data:/data --env-file /etc/etcd.env etcd:3", "computes its path"),
        ("docker run --env-file /etc/etcd.env etcd:3", "mounts no volume"),
        ("docker run --restart=always etcd:3", "--restart"),
        ("podman run --name etcd --restart=always etcd:3", "--restart"),
    ] {
        let blocked = Files::new("ExecStart=/usr/local/bin/etcd", script).read_config().blocked.unwrap();
        assert!(blocked.message.contains(message) && blocked.remedy.contains(SCRIPT), "{blocked:?}");
    }
}
