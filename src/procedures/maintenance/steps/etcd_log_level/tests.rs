use super::*;
use crate::cluster::host::Host;
use crate::host::service::ProcessState;
use crate::host::settings::{Setting, SettingFrom};
use crate::op::Observation;
use crate::op::host::{HostResponse, LogState};
use crate::step::membership::tests::{ActionTestExt, with_context};

#[test]
fn the_level_is_set_on_the_member_of_the_host_and_not_on_one_of_this_machine() {
    let asked = |advertised: &str, client_url: Option<&str>| {
        let setting = Setting { value: advertised.to_owned(), from: SettingFrom::Process };
        let service = ServiceState {
            settings: [("advertise-client-urls".to_owned(), setting)].into(),
            ..ServiceState::default()
        };
        let host = Host { client_url: client_url.map(str::to_owned), ..Host::named("etcd-1") };
        let mut found = None;
        with_context(|context| {
            let there = StepContext { host: Some(&host), ..*context };
            found = client_url_of(&there, &service);
        });
        found
    };
    let both = "http://localhost:2379, http://10.0.0.1:2379/";
    assert_eq!(asked(both, Some("http://etcd-1:2379/")).as_deref(), Some("http://etcd-1:2379"));
    assert_eq!(asked(both, None).as_deref(), Some("http://10.0.0.1:2379"));
    assert_eq!(asked("http://127.0.0.1:2379", None), None);
}

#[test]
fn levels_have_the_names_that_the_old_logger_knows() {
    let asked = |level: &str, configured: &str, attempts| {
        let setting = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Process };
        let service = ServiceState {
            settings: [
                ("log-level".to_owned(), setting(configured)),
                ("advertise-client-urls".to_owned(), setting("http://10.0.0.1:2379")),
            ]
            .into(),
            ..ServiceState::default()
        };
        let action = EtcdLogLevel { level: level.to_owned(), lasts: None };
        let observations = [Observation::Host(HostResponse::Service(Box::new(service)))];
        let mut body = None;
        with_context(|context| {
            let now = StepContext { attempts, ..*context };
            body = action.call_with(&now, &observations).map(|call| match call.to {
                CallTarget::Http(request) => request.body.unwrap_or_default(),
                other => format!("{other:?}"),
            });
        });
        body.unwrap()
    };
    assert_eq!(asked("warn", "info", 0), r#"{"Level":"WARNING"}"#);
    assert_eq!(asked("configured", "panic", 0), r#"{"Level":"CRITICAL"}"#);
    assert_eq!(asked("debug", "info", 1), r#"{"Level":"DEBUG"}"#);
    // Nothing is logged of the first change.
    assert_eq!(asked("debug", "warn", 1), r#"{"Level":"debug"}"#);
}

/// The result of a log search that began at this time.
fn searched(from: &str, lines: &[&str]) -> LogState {
    LogState {
        lines: lines.iter().map(|line| (*line).to_owned()).collect(),
        from: from.parse().ok(),
        truncated: false,
        detected_kind: None,
    }
}

fn logged(lines: &[&str]) -> LogState {
    searched("2025-11-20T12:00:00Z", lines)
}

#[test]
fn a_level_that_may_have_been_set_before_the_log_begins_is_not_known() {
    let service = ServiceState {
        process: ProcessState { started_at: Some(1_763_640_000), ..ProcessState::default() },
        ..ServiceState::default()
    };
    let level = |from: &str| current(&service, &searched(from, &[]));
    assert_eq!(level("2025-11-20T12:00:02Z"), Level::Known("INFO".to_owned()));
    let Level::Unknown(reason) = level("2025-11-20T12:17:00Z") else {
        panic!("it was started 17 minutes before");
    };
    assert!(reason.contains("started before 2025-11-20T12:17:00Z"), "{reason}");
    assert!(matches!(level("never"), Level::Unknown(_)), "the log is empty");
}

#[test]
fn the_last_level_since_the_start_counts() {
    let service = ServiceState {
        process: ProcessState { started_at: Some(1_763_640_000), ..ProcessState::default() },
        ..ServiceState::default()
    };
    let set = |times: &[&str]| {
        let lines: Vec<String> = times
            .iter()
            .map(|time| format!("2025-11-20T{time}.900000Z etcd[1]: globalLogLevel set to \"DEBUG\""))
            .collect();
        let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
        match current(&service, &logged(&lines)) {
            Level::Known(level) => level,
            Level::Unknown(_) => String::new(),
        }
    };
    assert_eq!(set(&["11:00:00", "12:00:02"]), "DEBUG");
    assert_eq!(set(&["11:59:58"]), "INFO", "an earlier process set it");
    assert_eq!(set(&["11:59:59"]), "", "either process may have set it");
    assert_eq!(set(&["12:00:01"]), "");
    assert_eq!(set(&[]), "INFO");
    let told = |process: u32, time: &str| {
        let mut service = service.clone();
        service.process.main_pid = Some(process);
        let line = format!("2025-11-20T{time}Z etcd[1]: globalLogLevel set to \"DEBUG\"");
        let before = json!({ "process": super::process(&service), "told": line });
        (service, before, logged(&[&line]))
    };
    let (service_then, before, _) = told(7, "12:00:00.1");
    let (other, _, later) = told(8, "12:00:00.2");
    assert_eq!(level_set_since(&service_then, Some(&before), &later).as_deref(), Some("DEBUG"));
    let same = logged(&[before["told"].as_str().unwrap()]);
    assert_eq!(level_set_since(&service_then, Some(&before), &same), None, "it was there before");
    assert_eq!(level_set_since(&other, Some(&before), &later), None, "another process was asked");
    assert_eq!(level_set_since(&service_then, None, &later), None, "no member was asked");
    let unread = ServiceState {
        process: ProcessState { read_error: Some("cannot be read".to_owned()), ..service.process },
        ..service
    };
    let doubtful = Level::Unknown("cannot be read".to_owned());
    assert_eq!(current(&unread, &logged(&[])), doubtful);
}
