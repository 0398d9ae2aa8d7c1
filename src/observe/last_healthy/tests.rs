use super::*;
use crate::cluster::description::{Aspect, Reference};
use crate::cluster::host::ClusterConfig;
use crate::cluster::runs::summary::{RunOutcome, RunSummary};
use crate::host::settings::{ConfigKind, ConfigState, ConfigText, Setting, SettingFrom};

const UNIT: &str = "[Service]\nExecStart=/usr/bin/etcd\n";

fn at(hours: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + hours * 3600).unwrap()
}

/// A running etcd.
fn service(invocation: &str, unit: &str, flags: &[(&str, &str)]) -> ServiceState {
    let mut config = ConfigState::default();
    config.files.push(ConfigText::new("/etcd.service", ConfigKind::Unit, Some(unit.to_owned())));
    for (name, value) in flags {
        config.settings.insert((*name).to_owned(), Setting { value: (*value).to_owned(), from: SettingFrom::Flag });
    }

    let mut service = ServiceState { settings: config.settings.clone(), config: config.into(), ..Default::default() };
    service.unit.exists = true;
    service.unit.invocation = Some(invocation.to_owned());
    service.process.main_pid = Some(7);
    service
}

fn sound<'a>(name: &'a str, service: &'a ServiceState) -> InspectedHost<'a> {
    InspectedHost { name, service, is_healthy: true, is_affected: false }
}

fn broken<'a>(name: &'a str, service: &'a ServiceState) -> InspectedHost<'a> {
    InspectedHost { name, service, is_healthy: false, is_affected: true }
}

fn remember(service: &ServiceState) -> LastHealthy {
    let mut last = LastHealthy::default();
    assert!(last.update(&[sound("a", service), sound("b", service)], at(0)));
    last
}

#[test]
fn an_edit_that_etcd_has_not_started_with_is_not_remembered() {
    let limited = format!("{UNIT}MemoryMax=5M\n");
    let mut last = remember(&service("1", UNIT, &[]));
    assert!(!last.update(&[sound("a", &service("1", &limited, &[]))], at(1)));

    let restarted = service("2", &limited, &[]);
    let found = last.find_differences(&[broken("a", &restarted)], &KnownRuns::default(), at(2));
    assert!(matches!(&found[..], [one] if one.name == "MemoryMax" && one.is_suspect && one.is_in_effect), "{found:#?}");

    assert!(last.update(&[sound("a", &restarted)], at(3)));
    assert_eq!(last.find_differences(&[broken("a", &restarted)], &KnownRuns::default(), at(4)), []);
}

#[test]
fn a_check_right_after_the_start_does_not_clear_a_change() {
    let mut last = remember(&service("1", UNIT, &[]));
    let mut changed = service("2", &format!("{UNIT}IPAddressDeny=any\n"), &[]);
    changed.process.age = Some(3);
    assert!(last.update(&[sound("a", &changed)], at(1)));

    let found = last.find_differences(&[broken("a", &changed)], &KnownRuns::default(), at(2));
    assert!(matches!(&found[..], [one] if one.name == "IPAddressDeny" && one.is_in_effect), "{found:#?}");

    changed.process.age = Some(PROBATION_SECONDS);
    assert!(last.update(&[sound("a", &changed)], at(3)));
    assert_eq!(last.find_differences(&[broken("a", &changed)], &KnownRuns::default(), at(4)), []);
}

#[test]
fn a_change_that_a_sound_host_has_too_is_no_suspect() {
    let last = remember(&service("1", UNIT, &[]));
    let changed = service("2", UNIT, &[("max-txn-ops", "512")]);
    let found = last.find_differences(&[broken("a", &changed), sound("b", &changed)], &KnownRuns::default(), at(1));
    assert!(matches!(&found[..], [one] if !one.is_suspect), "{found:#?}");
}

#[test]
fn a_change_on_one_serving_host_outranks_a_change_on_all() {
    let last = remember(&service("1", UNIT, &[]));
    let common = service("2", UNIT, &[("max-txn-ops", "512")]);
    let odd = service("2", UNIT, &[("max-txn-ops", "512"), ("peer-cert-allowed-cn", "x")]);
    let list_suspects = |a: &ServiceState| {
        let hosts = [sound("a", a), sound("b", &common)].map(|host| InspectedHost { is_affected: true, ..host });
        let found = last.find_differences(&hosts, &KnownRuns::default(), at(1)).into_iter();
        found.filter(|one| one.is_suspect).map(|one| one.name).collect::<Vec<_>>()
    };
    assert_eq!(list_suspects(&odd), ["peer-cert-allowed-cn"]);
    assert_eq!(list_suspects(&common), ["max-txn-ops"; 2]);
}

#[test]
fn hosts_that_share_the_problem_are_no_reference() {
    let plain = service("1", UNIT, &[]);
    let odd = service("1", UNIT, &[("peer-cert-allowed-cn", "x")]);
    let affected = |name, service| InspectedHost { is_affected: true, ..sound(name, service) };
    let count = |hosts: &[InspectedHost<'_>]| {
        LastHealthy::default().find_differences(hosts, &KnownRuns::default(), at(1)).len()
    };

    assert_eq!(count(&[affected("a", &plain), affected("b", &odd), affected("c", &odd)]), 0);
    assert_eq!(count(&[broken("a", &odd), affected("b", &plain), affected("c", &plain)]), 1);
}

/// A finished run on host `a`, an hour after the description.
fn run_with(changes: &serde_json::Value) -> KnownRuns {
    let summary = serde_json::json!({
        "schema": "", "run": "2027-01-15-0900-k3f9", "records": 1, "cluster": "", "endpoints": [], "runbook": "",
        "title": "", "began": at(1), "last": at(1), "operator": {"who": "", "machine": "", "pid": 1, "pid_started": 1},
        "locks_hosts": true, "hosts": ["a"], "needed_hosts": [], "progress": {"ended": RunOutcome::Done},
        "changes": changes,
    });
    let summary: RunSummary = serde_json::from_value(summary).unwrap();
    KnownRuns::from_local(&ClusterConfig::default(), [summary])
}

#[test]
fn a_run_hides_only_the_parts_that_it_has_changed() {
    let last = remember(&service("1", UNIT, &[]));
    let set = service("2", UNIT, &[("max-txn-ops", "512")]);
    let count = |changes| last.find_differences(&[broken("a", &set)], &run_with(&changes), at(2)).len();

    assert_eq!(count(serde_json::json!({"rewritten": {}})), 1, "a failed start");
    assert_eq!(count(serde_json::json!({"rewritten": {"a": [Aspect::Certificates], "b": [Aspect::Settings]}})), 1);
    assert_eq!(count(serde_json::json!({"rewritten": {"a": [Aspect::Settings]}})), 0);
    assert_eq!(count(serde_json::json!({})), 0, "a run of 0.7.0 may have changed anything");
}

#[test]
fn after_a_run_the_healthy_hosts_are_the_reference() {
    let runs = run_with(&serde_json::json!({"rewritten": {"a": [Aspect::Settings]}}));
    let last = remember(&service("1", UNIT, &[]));
    let set = service("2", UNIT, &[("max-txn-ops", "512")]);

    let edited = service("3", UNIT, &[("max-txn-ops", "1")]);
    let found = last.find_differences(&[broken("a", &edited), sound("b", &set)], &runs, at(2));
    assert!(matches!(&found[..], [one] if one.reference == Reference::Hosts(vec!["b".to_owned()])), "{found:#?}");
}

#[test]
fn no_secret_is_stored() {
    let unit = "[Service]\nExecStartPre=/bin/login --user root:hunter2\nExecStart=/usr/bin/etcd --password hunter2\n\
                Environment=TOKEN=hunter2\nEnviroment=TOKEN=hunter2\nROOT_PASSWORD=hunter2\nSetCredential=key:hunter2\n";
    let flags = [
        ("initial-cluster-token", "hunter2"),
        ("discovery", "https://discovery.example.com/hunter2"),
        ("advertise-client-urls", "https://root:hunter2@etcd-1:2379"),
        ("root-password", "hunter2"),
    ];
    let mut service = service("1", unit, &flags);
    let variables = [("TOKEN", "hunter2"), ("https_proxy", "root:hunter2@proxy:3128")];
    std::sync::Arc::make_mut(&mut service.config).variables =
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();

    let text = serde_json::to_string(&remember(&service)).unwrap();
    assert!(!text.contains("hunter2") && text.contains("https_proxy") && text.contains("/bin/login"), "{text}");
}

#[test]
fn the_file_is_read_back_unless_its_format_is_newer() {
    let records = tempfile::tempdir().unwrap();
    let last = remember(&service("1", UNIT, &[]));
    last.write(records.path(), "main").unwrap();
    assert_eq!(LastHealthy::read(records.path(), "main"), last);

    let text = serde_json::to_string(&last).unwrap();
    assert_eq!(LastHealthy::parse(text.replace("healthy/v1", "healthy/v2").as_bytes()), None);
    assert_eq!(LastHealthy::parse(text.replace("host/v1", "host/v2").as_bytes()), Some(LastHealthy::default()));

    LastHealthy::remove(records.path(), "main");
    assert_eq!(LastHealthy::read(records.path(), "main"), LastHealthy::default());
}
