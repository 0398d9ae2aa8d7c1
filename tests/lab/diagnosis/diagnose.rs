//! `diagnose` and the related warnings of `health`, with real faults. Every fault is on one member, as leader or as follower.

use serde_json::{Value, json};

use crate::support::lab::Lab;
use crate::support::slowness::Slowness;
use crate::support::{soak, wait_until};

const FAULTY: &str = "etcd-2";
const SOUND: &str = "etcd-1";
/// The JSON gateway of the faulty member connects from its own address, where no client runs.
const OWN_ADDRESS: &str = "10.77.0.12";

/// Other tests on the machine can disturb one sample, so a wrong result is printed and the sample repeated.
const SAMPLES: usize = 3;

/// Each fault of `slowness.py`, with its cause and a part of the summary.
const FAULTS: [(&str, &str, &str); 11] = [
    ("slow_disk", "disk-slow", ""),
    ("hung_disk", "disk-hung", ""),
    ("cpu_limit", "cpu-starved", ""),
    ("pauses", "paused", ""),
    ("lossy_link", "link-lossy", ""),
    ("slow_link", "link-slow", ""),
    ("many_connections", "file-descriptors", ""),
    ("defragmentation", "maintenance", "defragmenting"),
    ("slow_watchers", "slow-watchers", ""),
    ("heavy_reads", "heavy-client", "the client at 10.77.0."),
    ("heavy_writes", "heavy-client", "under /blobs/"),
];

/// The election timeout is long enough for a slow leader to stay the leader.
fn up(version: &str) -> Lab {
    let lab = Lab::up(&["--members", "3", "--etcd", version, "--set", "ETCD_ELECTION_TIMEOUT=3000"]);
    let directory = "/etc/systemd/system/etcd.service.d";
    let limit = format!("mkdir -p {directory}; printf '[Service]\\nLimitNOFILE=1024\\n' >{directory}/files.conf");
    lab.exec(FAULTY, &format!("{limit}; systemctl daemon-reload"));
    lab
}

fn json_of(lab: &Lab, arguments: &[&str]) -> Value {
    let ran = lab.etcdops(&[arguments, &["-o", "json", "--timeout", "30s"]].concat());
    serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{ran:#?}"))
}

fn make_leader(lab: &Lab, name: &str) {
    wait_until("the member leads a healthy cluster", || {
        let list = json_of(lab, &["members"]);
        let members = list["members"].as_array().unwrap();
        let Some(member) = members.iter().find(|member| member["name"] == name) else { return false };
        if member["role"] != "leader" {
            lab.try_etcdctl(&["move-leader", member["id"].as_str().unwrap()]);
        }
        member["role"] == "leader" && members.iter().all(|member| member["status"] == "healthy")
    });
}

/// The report that has exactly this cause on the faulty member, or no finding.
fn diagnose(lab: &Lab, arguments: &[&str], cause: Option<&str>) -> Result<Value, String> {
    let expected: Vec<Value> = cause.iter().map(|cause| json!([cause, [FAULTY]])).collect();
    let mut wrong = String::new();
    for _ in 0..SAMPLES {
        let report = json_of(lab, &[&["diagnose", "--for", "4s"], arguments].concat());
        let findings = report["findings"].as_array().unwrap().iter();
        if findings.map(|finding| json!([finding["cause"], finding["members"]])).eq(expected.iter().cloned()) {
            return Ok(report);
        }
        wrong = format!(
            "expected {cause:?}, found {}\n{}\n{}",
            report["findings"], report["members"], report["not_checked"]
        );
        println!("{wrong}");
    }
    Err(wrong)
}

fn health_codes(lab: &Lab) -> Vec<String> {
    let health = json_of(lab, &["health"]);
    health["problems"].as_array().unwrap().iter().map(|problem| problem["code"].as_str().unwrap().to_owned()).collect()
}

fn has_incident(report: &Value, what: &str, reason: &str) -> bool {
    let mut incidents = report["incidents"].as_array().unwrap().iter();
    incidents.any(|incident| incident["what"] == what && incident["reason"] == reason && incident["member"] == FAULTY)
}

/// etcd's log has the name of the key by now. The archive has neither the name nor the value.
fn assert_clean_archive(lab: &Lab) {
    lab.exec(FAULTY, "journalctl -u etcd | grep -q secret-name");
    lab.etcdops(&["diagnose", "--for", "1s", "--save", "support.tar.gz", "--timeout", "30s"]).expect_success();
    let unpacked = lab.bastion().command("tar", &["-xzOf", "support.tar.gz"]).output().unwrap();
    let content = String::from_utf8(unpacked.stdout).unwrap();
    assert!(content.contains("etcd_disk_wal_fsync_duration_seconds_sum") && content.contains("\"elected\""));
    assert_eq!((content.find("secret-name"), content.find("secret-value")), (None, None));
}

#[test]
fn a_slow_disk_a_crash_and_too_many_connections_are_named() {
    let lab = up("3.5");
    make_leader(&lab, FAULTY);
    let writes = Slowness::start(&lab, SOUND, "ordinary_writes");
    diagnose(&lab, &[], None).unwrap();

    let fault = Slowness::start(&lab, FAULTY, "slow_disk");
    assert_eq!(json_of(&lab, &["health"])["verdict"], "healthy");
    diagnose(&lab, &[], Some("disk-slow")).unwrap();
    assert!(health_codes(&lab).contains(&"fsync-slow".to_owned()));
    drop(fault);

    make_leader(&lab, SOUND);
    lab.exec(FAULTY, "systemctl kill -s KILL etcd");
    wait_until("health reports the restart", || health_codes(&lab).contains(&"member-restarted".to_owned()));
    drop(writes);
    assert_clean_archive(&lab);

    let _fault = Slowness::start(&lab, FAULTY, "many_connections");
    let revision = || lab.etcdctl(&["get", "/vault/secret-name", "-w", "json", "--endpoints", "http://etcd-1:2379"]);
    let before = revision();
    let report = diagnose(&lab, &[], Some("file-descriptors")).unwrap();
    assert!(has_incident(&report, "restart", "killed"), "{}", report["incidents"]);
    assert!(has_incident(&report, "leader-change", "transfer"), "{}", report["incidents"]);
    assert_eq!(revision(), before, "diagnose changed the data");
}

/// The leaders under which a fault is tested. Outside `make soak`, the two versions take turns, so that each fault
/// still occurs on both versions and in both roles.
fn select_leaders(turn: usize) -> Vec<&'static str> {
    let leaders = [SOUND, FAULTY];
    if soak() { leaders.to_vec() } else { vec![leaders[turn % leaders.len()]] }
}

/// `ETCDOPS_FAULTS=NAME,…` selects faults.
fn every_fault(version: &str, first_turn: usize) {
    let lab = up(version);
    drop(Slowness::start(&lab, FAULTY, "own_disk"));
    let _writes = Slowness::start(&lab, SOUND, "ordinary_writes");
    let chosen = std::env::var("ETCDOPS_FAULTS").ok();
    let mut wrong = Vec::new();
    make_leader(&lab, SOUND);
    wrong.extend(diagnose(&lab, &[], None).err());
    for (turn, (name, cause, part)) in (first_turn..).zip(FAULTS) {
        if chosen.as_ref().is_some_and(|names| !names.contains(name)) {
            continue;
        }
        for leader in select_leaders(turn) {
            make_leader(&lab, leader);
            let _fault = Slowness::start(&lab, FAULTY, name);
            let case = format!("{version}, {name}, leader {leader}");
            match diagnose(&lab, &[], Some(cause)).map(|report| report["findings"][0]["summary"].to_string()) {
                Ok(summary) if summary.contains(part) && !summary.contains(OWN_ADDRESS) => {
                    println!("{case}: {summary}");
                }
                Ok(text) | Err(text) => wrong.push(format!("{case}: {text}")),
            }
        }
    }
    make_leader(&lab, SOUND);
    wrong.extend(diagnose(&lab, &[], None).err());

    let fault = Slowness::start(&lab, FAULTY, "slow_disk");
    let alone = diagnose(&lab, &["--no-ssh"], Some("disk-slow")).unwrap();
    assert_eq!(alone["not_checked"][0]["sources"], json!(["host", "log"]));
    drop(fault);
    assert_clean_archive(&lab);
    let _fault = Slowness::start(&lab, FAULTY, "many_connections");
    assert!(health_codes(&lab).contains(&"file-descriptors-low".to_owned()));
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn every_cause_is_named_on_3_4() {
    every_fault("3.4", 0);
}

#[test]
fn every_cause_is_named_on_3_6() {
    every_fault("3.6", 1);
}
