use super::*;
use crate::cluster::host::Host;
use crate::host::service::{ActiveState, ChangesState, NetworkState, ProcessState, SoftwareState, UnitState};
use crate::host::settings::{self, Setting, SettingFrom};
use crate::op::Observation;
use crate::op::host::{HostResponse, LogState};
use crate::step::membership::tests::{ActionTestExt, with_context};

fn set((key, value): &(&str, &str)) -> (String, Setting) {
    let setting = Setting { value: (*value).to_owned(), from: SettingFrom::Process };
    ((*key).to_owned(), setting)
}

/// The output of `debug-log status` for a member that has run since noon.
fn status_line(version: Version, settings: &[(&str, &str)], log: &[&str]) -> String {
    let service = ServiceState {
        unit: UnitState { exists: true, active: ActiveState::Active, ..UnitState::default() },
        software: SoftwareState { version: Some(version), ..SoftwareState::default() },
        process: ProcessState { started_at: Some(1_763_640_000), ..ProcessState::default() },
        settings: settings.iter().map(set).collect(),
        ..ServiceState::default()
    };
    let log = LogState {
        lines: log.iter().map(|line| (*line).to_owned()).collect(),
        from: "2025-11-20T12:00:00Z".parse().ok(),
        truncated: false,
        detected_kind: None,
    };
    summary(&service, "etcd-1", &effective_log_level(&service, Some(Ok(&log))))
}

#[test]
fn removed_override_applies_until_restart() {
    let copy = "/run/etcdops/etcd/debug-log.yaml";
    for (runs_with, configured, left) in [
        (&[("log-level", "debug")][..], &[][..], true),
        (&[("log-level", "debug")], &[("log-level", "warn")], true),
        (&[("log-level", "debug")], &[("log-level", "debug")], false),
        (&[("log-level", "warn")], &[], false),
        (&[], &[("log-level", "warn")], false),
        (&[("config-file", copy)], &[("config-file", "/etc/etcd.yaml")], true),
        (&[("config-file", "/old.yaml")], &[("config-file", "/etc/etcd.yaml")], false),
    ] {
        let configured = configured.iter().map(set).collect();
        let mut service = ServiceState {
            process: ProcessState { main_pid: Some(1), ..ProcessState::default() },
            settings: runs_with.iter().map(set).collect(),
            ..ServiceState::default()
        };
        service.at_next_start = settings::diff_settings(&service.settings, &configured);
        assert_eq!(is_debug_until_restart(&service), left, "{runs_with:?} {configured:?}");
        service.unit.exists = true;
        assert_eq!(summary(&service, "etcd-1", "debug").contains("until etcd restarts"), left);
    }
}

#[test]
fn failed_revert_is_not_reported_as_pending() {
    let mut service = ServiceState {
        unit: UnitState { exists: true, active: ActiveState::Active, ..UnitState::default() },
        changes: ChangesState {
            revert_timers: [("debug-log".to_owned(), "2026-11-20T13:30:00Z".to_owned())].into(),
            ..ChangesState::default()
        },
        ..ServiceState::default()
    };
    let summary_of = |service: &ServiceState| summary(service, "etcd-1", "debug");
    assert!(service.is_revert_timer_armed("debug-log"));
    assert_eq!(summary_of(&service), "active, log level debug; the host reverts debug-log at 2026-11-20T13:30:00Z");
    let since = "2026-11-20T19:30:30Z".to_owned();
    service.changes.abandoned_revert_timers.insert("debug-log".to_owned(), since);
    assert!(!service.is_revert_timer_armed("debug-log"));
    assert_eq!(
        summary_of(&service),
        "active, log level debug; the host should have reverted debug-log at 2026-11-20T13:30:00Z, but gave up at 2026-11-20T19:30:30Z: \
             it must be reverted by hand (etcdops debug-log off etcd-1)"
    );
}

#[test]
fn unreadable_process_has_an_unknown_log_level() {
    let service = ServiceState {
        unit: UnitState { active: ActiveState::Active, ..UnitState::default() },
        process: ProcessState {
            main_pid: Some(41),
            read_error: Some("cannot be read".to_owned()),
            ..ProcessState::default()
        },
        ..ServiceState::default()
    };
    assert!(!is_debug_until_restart(&service));
    let inspect = |process| ServiceInspect { log_level: true, process, ..ServiceInspect::default() };
    assert!(effective_log_level(&service, None).starts_with("not known"));
    let observations = [Observation::Host(HostResponse::Service(Box::new(service)))];
    with_context(|context| {
        let Err(NotDone::Unknown(reason)) = inspect(true).probe_with(context, None, &observations) else {
            panic!("what is decided by it must wait");
        };
        assert_eq!(reason, "cannot be read");
        assert!(inspect(false).probe_with(context, None, &observations).is_ok());
    });
}

#[test]
fn listener_outside_the_unit_is_a_conflict() {
    let judged = |exists, active: &str, ports: &[u16]| {
        let service = ServiceState {
            unit: UnitState { exists, active: active.into(), ..UnitState::default() },
            network: NetworkState { ports_open: ports.to_vec(), ..NetworkState::default() },
            ..ServiceState::default()
        };
        let inspect = ServiceInspect { by_unit: true, ..ServiceInspect::default() };
        let observations = [Observation::Host(HostResponse::Service(Box::new(service)))];
        let mut found = None;
        with_context(|context| found = Some(inspect.probe_with(context, None, &observations)));
        found.unwrap()
    };
    for good in [judged(true, "active", &[2379, 2380]), judged(true, "inactive", &[]), judged(false, "inactive", &[])] {
        assert!(good.is_ok(), "{good:?}");
    }
    let Err(NotDone::Conflict(reason)) = judged(false, "inactive", &[2379, 2380]) else {
        panic!("it runs, and not by the unit");
    };
    assert!(reason.contains("port 2379 and 2380") && reason.contains("no unit `etcd`"), "{reason}");
    assert!(matches!(judged(true, "inactive", &[2380]), Err(NotDone::Conflict(_))));
}

#[test]
fn masked_unit_conflicts_only_while_running() {
    let mut service = ServiceState {
        unit: UnitState {
            active: ActiveState::Active,
            masked: Some("etcd.service".to_owned()),
            ..UnitState::default()
        },
        process: ProcessState { main_pid: Some(41), ..ProcessState::default() },
        ..ServiceState::default()
    };
    let inspect = ServiceInspect { by_unit: true, ..ServiceInspect::default() };
    with_context(|context| {
        let probe = |service: &ServiceState| {
            let observations = [Observation::Host(HostResponse::Service(Box::new(service.clone())))];
            inspect.probe_with(context, None, &observations)
        };
        let Err(NotDone::Conflict(reason)) = probe(&service) else {
            panic!("it could be neither stopped nor fenced");
        };
        assert!(reason.contains("systemctl unmask etcd.service"), "{reason}");
        (service.unit.active, service.process.main_pid) = (ActiveState::Inactive, None);
        assert!(probe(&service).is_ok());
    });
}

#[test]
fn latest_log_level_change_wins() {
    let set = |level: &str| format!("2025-11-20T12:30:00Z etcd[1]: globalLogLevel set to \"{level}\"");
    let (old, new) = (Version::new(3, 4, 23), Version::new(3, 5, 30));
    for (version, settings, log, level) in [
        (old, &[][..], vec![], "info"),
        (old, &[], vec![set("DEBUG")], "debug"),
        (old, &[], vec![set("DEBUG"), set("INFO")], "info"),
        (old, &[("debug", "true")], vec![], "debug"),
        (old, &[("debug", "true")], vec![set("INFO")], "info"),
        // With zap, etcd accepts and logs the change but does not apply it.
        (old, &[("logger", "zap")], vec![set("DEBUG")], "info"),
        (new, &[("log-level", "debug")], vec![], "debug"),
        (new, &[], vec![set("DEBUG")], "info"),
    ] {
        let log: Vec<&str> = log.iter().map(String::as_str).collect();
        let message = status_line(version, settings, &log);
        let expected = format!("etcd {version}, active, log level {level}");
        assert_eq!(message, expected, "{settings:?} {log:?}");
    }
}

/// A loopback URL can be left over from the first start, because `member update` does not change the settings.
#[test]
fn inventory_peer_url_is_preferred_to_loopback() {
    let unit = ServiceState {
        settings: [set(&("initial-advertise-peer-urls", "http://127.0.0.1:2380"))].into(),
        ..ServiceState::default()
    };
    for (peer_url, member) in [
        (Some("http://10.0.0.1:2380"), "etcd-1=http://10.0.0.1:2380"),
        (Some("http://127.0.0.1:2390"), "etcd-1=http://127.0.0.1:2380"),
        (None, "etcd-1=http://127.0.0.1:2380"),
    ] {
        let host = Host { peer_url: peer_url.map(str::to_owned), ..Host::named("etcd-1") };
        with_context(|context| {
            assert_eq!(initial_cluster_entry(&unit, &StepContext { host: Some(&host), ..*context }), member);
        });
    }
}

#[test]
fn unparsed_settings_fall_back_to_the_inventory() {
    let found = [("name", "container"), ("initial-advertise-peer-urls", "http://10.0.0.9:2380")];
    let doubts = vec![settings::Doubt::about_all_settings("an `eval` may set anything")];
    let unit = ServiceState {
        settings: found.iter().map(set).collect(),
        config: settings::ConfigState { doubts, ..settings::ConfigState::default() }.into(),
        ..ServiceState::default()
    };
    let host = Host { peer_url: Some("http://10.0.0.1:2380".to_owned()), ..Host::named("etcd-1") };
    with_context(|context| {
        let context = StepContext { host: Some(&host), ..*context };
        assert_eq!(initial_cluster_entry(&unit, &context), "etcd-1=http://10.0.0.1:2380");
        assert!(is_configured(&unit, &context), "a restore has no reason to change its settings");
    });
}
