//! Upgrades and downgrades on real hosts, while a client writes. Each stage starts from the version that the previous one left.

use std::time::Instant;

use crate::support::etcd::binary_dir;
use crate::support::lab::{Finished, Lab};
use crate::support::runs::{kill_run, run_id, run_with_answers, spawn_until_step};
use crate::support::wait_until;
use crate::support::writer::Writer;

const ENV_FILE: &str = "/etc/default/etcd";
const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// The folder with etcd's programs on this machine, one folder for each version.
pub fn programs() -> String {
    let cache = std::env::var("ETCDOPS_CACHE").unwrap_or_else(|_| "/var/cache/etcdops".to_owned());
    format!("{cache}/etcd")
}

fn versions(lab: &Lab) -> Vec<String> {
    let observed = lab.etcdops(&["members", "-o", "json"]).expect_success();
    let observed: serde_json::Value = serde_json::from_str(&observed).unwrap();
    let members = observed["members"].as_array().unwrap();
    let version = |member: &serde_json::Value| member["version"].as_str().unwrap_or("none").to_owned();
    members.iter().map(version).collect()
}

fn is_healthy(lab: &Lab) {
    wait_until("the cluster is healthy", || lab.etcdops(&["health"]).code == Some(0));
}

/// The hosts of the lab have all versions in a directory. For an intermediate step, `$VERSION` is only a minor version.
const LINKS: &str =
    "for program in etcd etcdctl etcdutl; do ln -sfn /opt/etcd/$VERSION*/$program /usr/bin/$program; done";

/// All that was printed, without line breaks.
fn said(ended: &Finished) -> String {
    let message = format!("{} {}", ended.stdout, ended.stderr);
    message.split_whitespace().collect::<Vec<_>>().join(" ")
}

type Stage = fn(&Lab);

const OLDEST: [&str; 9] =
    ["--members", "3", "--etcd", "3.3.25", "--tls", "--client-cert-auth", "--disk-mb", "1000", "--no-start"];

#[test]
fn from_3_5_to_3_6_no_acknowledged_write_is_lost() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5.35", "--tls", "--inventory", "smallest"]);
    let writer = Writer::start(&lab, "3.5.35", &HOSTS);
    lab.etcdops(&["upgrade", "--to", "3.6", "--binaries", &programs(), "--yes", "--timeout", "30s"]).expect_success();
    assert_eq!(versions(&lab), ["3.6.16"; 3]);
    is_healthy(&lab);
    writer.end(&lab);
}

/// Neither 3.1 nor 3.2 can move leadership on request, or hash its keys.
#[test]
fn from_3_1_to_3_3_no_acknowledged_write_is_lost() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.1.16", "--tls", "--settled"]);
    let binaries = tempfile::tempdir().unwrap();
    for version in ["3.2.21", "3.3.25"] {
        std::os::unix::fs::symlink(binary_dir(version), binaries.path().join(version)).unwrap();
    }
    let upgrade = |to| {
        let source = binaries.path().to_str().unwrap();
        lab.etcdops(&["upgrade", "--to", to, "--binaries", source, "--yes", "--timeout", "30s"])
    };
    let writer = Writer::start(&lab, "3.3.25", &HOSTS);

    upgrade("3.2").assert_output(0, &["Leadership is not moved first on etcd 3.1.16"]);
    assert_eq!(versions(&lab), ["3.2.21"; 3]);

    // One of these hosts leads.
    lab.etcdops(&[&["restart", "--yes", "--timeout", "30s"], &HOSTS[..]].concat()).expect_success();
    let backup = lab.etcdops(&["backup", "--offline", "etcd-1", "--yes", "--timeout", "30s"]);
    assert!(backup.code == Some(0) && !said(&backup).contains("fail"), "{backup:#?}");
    let refusal = lab.etcdops(&["recover", "--from-backup", "--yes"]);
    assert!(refusal.code == Some(3) && said(&refusal).contains("install etcd 3.3 on the hosts"), "{refusal:#?}");

    upgrade("3.3").expect_success();
    assert_eq!(versions(&lab), ["3.3.25"; 3]);
    is_healthy(&lab);
    writer.end(&lab);
}

#[test]
fn the_newest_patch_releases_are_upgraded_and_recovered() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5.37", "--tls", "--set", "ETCD_SNAPSHOT_COUNT=10"]);
    let releases = format!("{}/releases", programs());
    let writer = Writer::start(&lab, "3.5.35", &HOSTS);
    for (to, release) in [("3.6", "3.6.18"), ("3.7", "3.7.5")] {
        lab.etcdops(&["upgrade", "--to", to, "--binaries", &releases, "--yes", "--timeout", "30s"]).expect_success();
        assert_eq!(versions(&lab), [release; 3]);
    }
    writer.end(&lab);

    a_start_is_enough_without_snap_files(&lab);

    lab.etcdops(&["backup", "--offline", "etcd-1", "--yes", "--timeout", "30s"]).expect_success();
    lab.etcdctl(&["put", "after-the-backup", "lost"]);
    lab.etcdops(&["recover", "--from-backup", "--yes", "--timeout", "30s"]).expect_success();
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "small/30"]), "v\n");
    assert_eq!(lab.etcdctl(&["get", "after-the-backup"]), "");
}

/// Stops all members, and leaves their data as 3.8 does: without the first WAL segment, and without `*.snap` files.
fn a_start_is_enough_without_snap_files(lab: &Lab) {
    const FILL_A_SEGMENT: &str = r#"
        cd /etc/etcd/pki
        export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=server.crt ETCDCTL_KEY=server.key
        put() { etcdctl --endpoints https://etcd-1:2379 --command-timeout 30s put "$@" >/dev/null; }
        for n in $(seq 70); do head -c 1000000 /dev/zero | tr '\0' v | put large || exit 1; done
        for n in $(seq 30); do put "small/$n" v || exit 1; done"#;
    let read_cluster_id = || {
        let status: serde_json::Value = serde_json::from_str(&lab.etcdctl(&["get", "key", "-w", "json"])).unwrap();
        status["header"]["cluster_id"].as_u64().unwrap()
    };
    let cluster_id = read_cluster_id();
    lab.exec("etcd-1", FILL_A_SEGMENT);

    for host in HOSTS {
        lab.exec(
            host,
            "systemctl stop etcd && cd /var/lib/etcd/*/member && rm snap/*.snap && rm -f wal/0000000000000000-*.wal",
        );
    }
    lab.etcdops(&["recover", "--full", "--yes", "--timeout", "30s"]).expect_success();
    is_healthy(lab);
    assert_eq!(read_cluster_id(), cluster_id);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "small/30"]), "v\n");
}

#[test]
fn from_3_3_to_3_7_and_back_to_3_5_no_acknowledged_write_is_lost() {
    let lab = Lab::up(&OLDEST);
    start_with_ca_file(&lab);
    let mut writer = Writer::start(&lab, "3.5.35", &HOSTS);
    let stages: [(&str, Stage); 8] = [
        ("3.3 to 3.5", client_certificates_stay_required),
        ("unsupported setting", an_unsupported_setting_stops_the_upgrade),
        ("package", a_package_is_upgraded_one_host_at_a_time),
        ("3.5 to 3.6", an_upgrade_continues_when_a_lost_host_is_back),
        ("rollback", a_failed_start_restores_binaries_and_settings),
        ("stopped downgrade", an_upgrade_cancels_a_stopped_downgrade),
        ("3.6 to 3.7", an_upgrade_renames_settings_and_survives_a_kill),
        ("3.7 to 3.5", a_downgrade_removes_newer_settings),
    ];
    for (name, stage) in stages {
        let start = Instant::now();
        stage(&lab);
        is_healthy(&lab);
        println!("{name}: {:.0?}", start.elapsed());
    }
    writer.assert_failures_in_a_row(12);
    writer.end(&lab);
    a_small_disk_stays_usable(&lab);
}

/// The arguments for a change of the version, without a backup.
fn change<'a>(command: &'a str, to: &'a str, source: [&'a str; 2]) -> Vec<&'a str> {
    vec![command, "--to", to, source[0], source[1], "--no-backup", "--timeout", "30s"]
}

fn confirmed<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    [arguments, &["--yes"]].concat()
}

fn plan_of(lab: &Lab, arguments: &[&str]) -> String {
    lab.etcdops(&[arguments, &["--plan", "-v"]].concat()).expect_success()
}

/// The hosts in the order in which a plan changes their version.
fn order_of(lab: &Lab, arguments: &[&str]) -> Vec<String> {
    let plan = lab.etcdops(&[arguments, &["--plan", "-o", "json"]].concat()).expect_success();
    let plan: etcdops::engine::plan::types::Plan = serde_json::from_str(&plan).unwrap();
    let keys = plan.steps.iter().filter_map(|step| step.path.split("each[").nth(1)?.split(']').next());
    let mut hosts: Vec<String> = keys.map(str::to_owned).collect();
    hosts.dedup();
    hosts
}

fn resume(lab: &Lab) {
    lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes", "--timeout", "30s"]).expect_success();
}

fn abandon(lab: &Lab) {
    lab.etcdops(&["runs", "abandon", &run_id(lab.bastion()), "--yes"]).expect_success();
}

fn add_setting(lab: &Lab, line: &str) {
    for host in HOSTS {
        lab.exec(host, &format!("echo '{line}' >>{ENV_FILE}"));
    }
}

fn settings(lab: &Lab) -> [String; 3] {
    HOSTS.map(|host| lab.exec(host, &format!("cat {ENV_FILE}")))
}

/// The command line and the environment of each running etcd.
fn running_settings(lab: &Lab) -> [String; 3] {
    let script = "cd /proc/$(systemctl show -p MainPID --value etcd) && cat cmdline environ | tr '\\0' '\\n'";
    HOSTS.map(|host| lab.exec(host, script))
}

fn invocations(lab: &Lab) -> [String; 3] {
    HOSTS.map(|host| lab.exec(host, "systemctl show -p InvocationID etcd; stat -L -c %i /usr/bin/etcd"))
}

/// In 3.3, `ca-file` alone requires client certificates.
fn start_with_ca_file(lab: &Lab) {
    let edit = "/CLIENT_CERT_AUTH/d; s/TRUSTED_CA_FILE/CA_FILE/";
    for host in HOSTS {
        lab.exec(host, &format!("sed -i '{edit}' {ENV_FILE} && systemctl enable --now --no-block etcd"));
    }
    is_healthy(lab);
}

#[track_caller]
fn assert_certificates_are_required(lab: &Lab) {
    for host in HOSTS {
        let get = |options: &str| {
            let client =
                format!("/opt/etcd/3.5.35/etcdctl --endpoints https://{host}:2379 --cacert /etc/etcd/pki/ca.crt");
            lab.try_exec(host, &format!("{client} {options} get key"))
        };
        get("--cert /etc/etcd/pki/server.crt --key /etc/etcd/pki/server.key").expect_success();
        assert_ne!(get("--command-timeout 1s").code, Some(0), "{host} serves a client without a certificate");
    }
}

/// Two minor versions in one plan, with a backup first.
fn client_certificates_stay_required(lab: &Lab) {
    assert_certificates_are_required(lab);
    lab.etcdops(&["upgrade", "--to", "3.5.16", "--command", LINKS, "--yes", "--timeout", "30s"]).expect_success();
    assert_eq!(versions(lab), ["3.5.16"; 3]);
    assert_certificates_are_required(lab);
    for running in running_settings(lab) {
        assert!(running.contains("ETCD_PEER_CLIENT_CERT_AUTH=true"), "{running}");
    }
}

/// A build of 3.5.36 without the flag `--cert-file`.
const LIMITED: &str = r"printf '#!/bin/sh\ncase $2 in --cert-file=*) echo flag provided but not defined; exit 2 ;; esac\necho etcd Version: 3.5.36\n' \
    >/usr/bin/etcd.new && chmod 755 /usr/bin/etcd.new && mv /usr/bin/etcd.new /usr/bin/etcd";

fn an_unsupported_setting_stops_the_upgrade(lab: &Lab) {
    let before = invocations(lab);
    let directory = lab.bastion().home().join("limited").display().to_string();
    let install = format!("mkdir {directory} && {}", LIMITED.replace("/usr/bin", &directory));
    assert!(lab.bastion().command("sh", &["-c", &install]).status().unwrap().success());
    let refused = lab.etcdops(&confirmed(&change("upgrade", "3.5.36", ["--binaries", &directory])));
    let setting = format!("etcd-2: --cert-file ({ENV_FILE} line");
    assert!(refused.code == Some(3) && said(&refused).contains(&setting), "{refused:#?}");
    let question = crate::support::terminal::PROCEED;
    run_with_answers(
        lab.bastion(),
        &format!("upgrade --to 3.5.35 --no-backup --command '{LINKS}'"),
        &[(question, "n")],
        4,
    );
    assert_eq!(invocations(lab), before);

    let stopped = lab.etcdops(&confirmed(&change("upgrade", "3.5.36", ["--command", LIMITED])));
    assert_eq!(stopped.code, Some(1), "{stopped:#?}");
    for words in ["The settings are not validated yet", "does not support these settings: --cert-file"] {
        assert!(said(&stopped).contains(words), "{stopped:#?}");
    }
    abandon(lab);
    is_healthy(lab);
    assert_eq!(versions(lab), ["3.5.16"; 3]);
}

/// A repository on each host with a package that restarts etcd when it is upgraded, as Debian's does.
const REPOSITORY: &str = r#"set -e
mkdir -p /srv/apt; cd /srv/apt
for v in 3.5.16 3.5.35; do
  mkdir -p p/DEBIAN p/usr/bin
  cp /opt/etcd/$v/etcd p/usr/bin/etcd
  printf 'Package: etcd-server
Version: %s-1
Architecture: all
Maintainer: none <none@example.org>
Description: etcd
' $v >p/DEBIAN/control
  printf '#!/bin/sh
[ -z "$2" ] || systemctl restart etcd || true
' >p/DEBIAN/postinst; chmod 755 p/DEBIAN/postinst
  dpkg-deb -Znone -b p etcd-server_$v.deb >/dev/null
  { cat p/DEBIAN/control; echo "Filename: ./etcd-server_$v.deb"; echo "Size: $(stat -c %s etcd-server_$v.deb)"
    echo "SHA256: $(sha256sum etcd-server_$v.deb | cut -d' ' -f1)"; echo; } >>Packages
  rm -r p
done
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list
apt-get update >/dev/null
rm -f /usr/bin/etcd; apt-get install -y etcd-server=3.5.16-1 >/dev/null"#;

fn a_package_is_upgraded_one_host_at_a_time(lab: &Lab) {
    for host in HOSTS {
        lab.exec(host, REPOSITORY);
    }
    lab.etcdops(&confirmed(&change("upgrade", "3.5", ["--package", "etcd-server"]))).expect_success();
    assert_eq!(versions(lab), ["3.5.35"; 3]);
    assert_eq!(lab.exec("etcd-2", "dpkg-query -W -f '${Version}' etcd-server"), "3.5.35-1");
}

/// The host that gets the new version loses its power meanwhile.
fn an_upgrade_continues_when_a_lost_host_is_back(lab: &Lab) {
    let directory = programs();
    let upgrade = change("upgrade", "3.6", ["--binaries", &directory]);
    let order = order_of(lab, &upgrade);
    let first = order[0].as_str();
    let mut run =
        spawn_until_step(lab.bastion(), &confirmed(&upgrade), &format!("work/to[3.6.16]/each[{first}]/upgrade"));
    lab.kill(first);
    let code = run.wait().unwrap().code();
    assert!(matches!(code, Some(1 | 6)), "{code:?}");
    lab.start(first);
    resume(lab);
    assert_eq!(versions(lab), ["3.6.16"; 3]);
}

/// Reports the new version, and crashes as soon as it is started.
const BROKEN: &str = r#"printf '#!/bin/sh\n[ "$1" != --version ] || { echo etcd Version: 3.5.36; exit; }\necho panic: broken >&2; exit 2\n' \
    >/usr/bin/etcd.new && chmod 755 /usr/bin/etcd.new && mv /usr/bin/etcd.new /usr/bin/etcd"#;

fn a_failed_start_restores_binaries_and_settings(lab: &Lab) {
    add_setting(lab, "DAEMON_ARGS=\"--max-learners=2 --log-format=json --warning-apply-duration=1s\"");
    let before = settings(lab);
    let stopped = lab.etcdops(&confirmed(&change("downgrade", "3.5.36", ["--command", BROKEN])));
    assert_eq!(stopped.code, Some(1), "{stopped:#?}");
    assert!(said(&stopped).contains("panic: broken; etcd 3.6.16 runs again"), "{stopped:#?}");
    assert_eq!(settings(lab), before);
    assert_eq!(versions(lab), ["3.6.16"; 3]);
    assert!(running_settings(lab).iter().any(|running| running.contains("--max-learners=2")));
    abandon(lab);
    lab.etcdops(&["upgrade", "--to", "3.6.16", "--yes", "--timeout", "30s"]).expect_success();
}

/// Otherwise the members never agree on the newer version again.
fn an_upgrade_cancels_a_stopped_downgrade(lab: &Lab) {
    let downgrade = change("downgrade", "3.5.35", ["--command", LINKS]);
    let order = order_of(lab, &downgrade);
    kill_run(spawn_until_step(lab.bastion(), &confirmed(&downgrade), &format!("each[{}]/away", order[1])));
    abandon(lab);
    let mixed = versions(lab);
    assert!(mixed.iter().any(|version| version == "3.5.35"), "{mixed:?}");
    let health = said(&lab.etcdops(&["health"]));
    assert!(health.contains("etcdops upgrade --to 3.6.16"), "{health}");
    lab.etcdops(&confirmed(&change("upgrade", "3.6.16", ["--command", LINKS]))).expect_success();
    assert_eq!(versions(lab), ["3.6.16"; 3]);
    let health = said(&lab.etcdops(&["health"]));
    assert!(!health.contains("downgrade"), "{health}");
}

fn an_upgrade_renames_settings_and_survives_a_kill(lab: &Lab) {
    add_setting(lab, "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true");
    let upgrade = change("upgrade", "3.7.3", ["--command", LINKS]);
    let (plan, order) = (plan_of(lab, &upgrade), order_of(lab, &upgrade));
    assert!(plan.contains("-ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK"), "{plan}");
    assert!(plan.contains("+ETCD_FEATURE_GATES=InitialCorruptCheck=true"), "{plan}");
    kill_run(spawn_until_step(lab.bastion(), &confirmed(&upgrade), "/upgrade"));
    lab.kill(&order[0]);
    lab.start(&order[0]);
    resume(lab);
    assert_eq!(versions(lab), ["3.7.3"; 3]);
    for running in running_settings(lab) {
        assert!(running.contains("ETCD_FEATURE_GATES=InitialCorruptCheck=true"), "{running}");
    }
    let again = lab.etcdops(&confirmed(&upgrade));
    assert!(again.code == Some(0) && again.stdout.contains("nothing to do"), "{again:#?}");
}

fn a_downgrade_removes_newer_settings(lab: &Lab) {
    add_setting(lab, "ETCD_FEATURE_GATES=InitialCorruptCheck=true,FastLeaseKeepAlive=true");
    let directory = programs();
    lab.etcdops(&confirmed(&change("downgrade", "3.5", ["--binaries", &directory]))).expect_success();
    assert_eq!(versions(lab), ["3.5.35"; 3]);
    for running in running_settings(lab) {
        assert!(!running.contains("max-learners") && running.contains("INITIAL_CORRUPT_CHECK=true"), "{running}");
        assert!(running.contains("ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION=1s"), "{running}");
    }
    let further = lab.etcdops(&confirmed(&change("downgrade", "3.4", ["--binaries", &directory])));
    assert!(further.code == Some(3) && further.stderr.contains("backup"), "{further:#?}");
}

/// Programs are not sent to a disk without room for them. Whoever insists fills no disk for good, and gets back what was sent to the others.
fn a_small_disk_stays_usable(lab: &Lab) {
    let dir = programs();
    let upgrade = ["upgrade", "--to", "3.6.16", "--binaries", &dir, "--no-backup", "--yes"];
    lab.fill_except("etcd-2", 40_000);
    let refused = lab.etcdops(&upgrade);
    assert!(refused.code == Some(3) && said(&refused).contains("etcd-2 has only"), "{refused:#?}");
    let full = lab.etcdops(&[&upgrade[..], &["--accept", "disk"]].concat());
    assert!(full.code == Some(1) && said(&full).contains("No space left"), "{full:#?}");
    let parts = HOSTS.map(|host| lab.exec(host, "find /var/lib/etcdops -name '*.etcdops-part'"));
    assert_eq!(parts, [""; 3]);
    let run = run_id(lab.bastion());
    lab.etcdops(&["runs", "abandon", &run, "--yes"]).expect_success();
    lab.etcdops(&["clean", "--all-hosts", "--yes"]).expect_success();
    let large = HOSTS.map(|host| lab.exec(host, "find /var/lib/etcdops -size +1M"));
    assert_eq!(large, [""; 3]);
    lab.unfill("etcd-2");
    is_healthy(lab);
}
