use std::collections::BTreeSet;

use super::*;
use crate::host::service::signs::SIGNS;
use crate::host::service::{ActiveState, DiskState, LogExcerpts, NewDirectory, ProcessState, StorageState, UnitState};
use crate::host::settings::{ConfigState, Setting, SettingFrom};

mod cases;

/// Calls `explain` and fills in the host and member names.
fn explain_for_member(service: &ServiceState, host: &str, member: &str, is_new: bool) -> Option<Explanation> {
    explain(service, is_new).map(|found| Explanation {
        text: found.text.replace(HOST, host),
        hint: fill_member_hint(&found.hint, host, member),
        ..found
    })
}

fn with_log(lines: &[&str]) -> ServiceState {
    ServiceState {
        unit: UnitState { exists: true, active: ActiveState::Failed, ..UnitState::default() },
        process: ProcessState { exit_status: Some(2), ..ProcessState::default() },
        logs: LogExcerpts { last: lines.iter().map(ToString::to_string).collect(), ..LogExcerpts::default() },
        ..ServiceState::default()
    }
}

/// A log line, and a part of the advice.
const LINES: &[(&str, &str)] = &[
    (
        "panic: tocommit(8) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?",
        "etcdops replace-member e2",
    ),
    ("panic: entry 4 conflict with committed entry [committed(5)]", "etcdops replace-member e2"),
    ("member 8211f1d0f64f3269 has already been bootstrapped", "etcdops replace-member e2"),
    ("the member has been permanently removed from the cluster", "etcdops replace-member e2"),
    ("write /var/lib/etcd/member/wal/0.tmp: no space left on device", "etcdops start etcd-2"),
    ("listen tcp 10.0.0.2:2380: bind: address already in use", "etcdops start etcd-2"),
    ("flag provided but not defined: -enable-v2", "etcdops start etcd-2"),
    ("etcd.service: Failed at step EXEC spawning /opt/etcd/etcd: No such file or directory", "Fix the unit"),
    ("etcd.service: Main process exited, code=exited, status=200/CHDIR", "WorkingDirectory="),
    ("etcd.service: Main process exited, code=exited, status=203/EXEC", "noexec"),
    ("etcd.service: Main process exited, code=exited, status=209/STDOUT", "StandardOutput="),
    ("etcd.service: Control process exited, code=exited, status=216/GROUP", "group"),
    ("etcd.service: Main process exited, code=exited, status=217/USER", "Create the user"),
    ("etcd.service: Main process exited, code=exited, status=226/NAMESPACE", "ReadWritePaths="),
    ("etcd.service: Failed to load environment files: No such file or directory", "etcdops start etcd-2"),
    ("member 1a has been removed: data-dir used by this member must be removed", "etcdops replace-member e2"),
    ("x509: certificate has expired or is not yet valid: current time is after", "not on etcd-2"),
    ("prober detected unhealthy status: remote error: tls: expired certificate", "etcdops certs renew etcd-2"),
    (
        "conflicting environment variable \"ETCD_NAME\" is shadowed by corresponding command-line flag",
        "etcdops start etcd-2",
    ),
    ("error validating peerURLs {ClusterID:1a}: member count is unequal", "etcdops replace-member e2"),
    (
        "error validating peerURLs {ClusterID:1a}: PeerURLs: no match found for existing member (1b, [http://10.0.0.9:2380])",
        "etcdops start etcd-2",
    ),
    ("couldn't find local name \"etcd-2\" in the initial cluster configuration", "etcdops start etcd-2"),
    ("cannot fetch cluster info from peer urls: could not retrieve cluster information", "etcdops restart etcd-2"),
    ("cannot access data directory: open /var/lib/etcd: permission denied", "chown -R root: /var/lib/etcd"),
    ("listen tcp 0.0.0.0:443: bind: permission denied", "CAP_NET_BIND_SERVICE"),
    (
        "panic: assertion failed: Page expected to be: 45, but self identifies as 3857278991",
        "etcdops replace-member e2",
    ),
    ("panic: invalid page type: 12: 4", "etcdops replace-member e2"),
    ("panic: unexpected page type 8c", "etcdops replace-member e2"),
    ("panic: invalid freelist page: 12, page type is leaf", "etcdops replace-member e2"),
    ("panic: page 12 already freed", "etcdops replace-member e2"),
    ("panic: freepages: failed to get all reachable pages", "etcdops replace-member e2"),
    ("unexpected fault address 0x7f2b4c000000", "etcdops replace-member e2"),
    (r#"{"level":"panic","msg":"failed to open database","error":"invalid database"}"#, "etcdops replace-member e2"),
    (r#"{"level":"panic","msg":"failed to open database","error":"checksum error"}"#, "etcdops replace-member e2"),
    (r#"{"level":"fatal","msg":"failed to read WAL","error":"walpb: crc mismatch"}"#, "etcdops replace-member e2"),
    (r#"{"level":"fatal","msg":"failed to open WAL","error":"wal: file not found"}"#, "etcdops replace-member e2"),
    ("wal: conflicting metadata found", "etcdops replace-member e2"),
    (
        r#"{"level":"panic","msg":"failed to recover v3 backend","error":"snap: snapshot file doesn't exist"}"#,
        "etcdops replace-member e2",
    ),
    (r#"{"level":"fatal","error":"1a found data inconsistency with peers"}"#, "etcdops replace-member e2"),
    (
        r#"{"level":"panic","msg":"detected disallowed v2 WAL for stage --v2-deprecation=write-only"}"#,
        "Install the previous minor version of etcd on etcd-2",
    ),
    ("detected disallowed custom content in v2store for stage --v2-deprecation=write-only", "etcdops start etcd-2"),
    ("panic: unmarshal should never fail (proto: cannot parse invalid wire-format data)", "etcdops start etcd-2"),
    (
        "cluster cannot be downgraded (current version: 3.4.23 is lower than determined cluster version: 3.5).",
        "Install etcd 3.5 on etcd-2",
    ),
    ("invalid downgrade; server version is lower than determined cluster version", "etcdops start etcd-2"),
    (r#"{"level":"fatal","error":"version \"3.7.0\" is not supported"}"#, "Install etcd 3.7 on etcd-2"),
    (r#"version "3.7.0" is not supported"#, "etcdops start etcd-2"),
    (
        "error validating peerURLs: unmatched member while checking PeerURLs (http://10.0.0.9:2380)",
        "etcdops start etcd-2",
    ),
    ("wal: snapshot not found", "etcdops replace-member e2"),
    ("wal: snapshot mismatch", "etcdops replace-member e2"),
    ("wal: slice bounds out of range", "etcdops replace-member e2"),
    ("wal: max entry size limit exceeded, recBytes: 908", "etcdops replace-member e2"),
    ("panic: 1a state.commit 90 is out of range [0, 8]", "etcdops replace-member e2"),
    ("database file (/d/member/snap/db) of the backend is missing", "etcdops replace-member e2"),
    ("database file (/d/member/snap/db index 4) does not match with snapshot (index 9).", "etcdops replace-member e2"),
    ("discovery failed: incompatible with current running cluster", "Install that version"),
    ("request sent was ignored (cluster ID mismatch: peer[1a]=2b, local=3c)", "--grep mismatch"),
    ("write /d/member/wal/0.tmp: disk quota exceeded", "raise the quota"),
    ("cannot access data directory: open /d/.touch: read-only file system", "Make /var/lib/etcd writable"),
    ("read /d/member/wal/0.wal: input/output error", "dmesg"),
    ("accept tcp [::]:2380: accept4: too many open files", "LimitNOFILE="),
    ("etcd.service: Failed with result 'oom-kill'.", "Free memory"),
    ("etcd.service: A process of this unit has been killed by the OOM killer.", "Free memory"),
    ("fatal error: runtime: out of memory", "Free memory"),
    ("failed to open database: cannot allocate memory", "Free memory"),
    ("open wal error: fileutil: file already locked", "lslocks"),
    ("cannot listen on TLS for 10.0.0.2:2380: KeyFile and CertFile are not presented", "Fix the TLS files"),
    ("tls: private key does not match public key", "Fix the TLS files"),
    ("tls: failed to find any PEM data in certificate input", "Fix the TLS files"),
    ("open /etc/etcd/peer.crt: no such file or directory", "Fix the TLS files"),
    ("open /etc/etcd/peer.key: no such file or directory", "Fix the TLS files"),
    ("open /etc/etcd/peer.pem: no such file or directory", "Fix the TLS files"),
    ("listen tcp 10.0.0.9:2380: bind: cannot assign requested address", "Restore the address"),
    (
        "--initial-cluster has e2=http://a:2380 but missing from --initial-advertise-peer-urls=http://b:2380",
        "Fix ETCD_",
    ),
    (r#"{"level":"warn","msg":"failed to verify flags","error":"open /e.yaml: no such file"}"#, "Fix the setting"),
    ("error verifying flags, --election-timeout[1000ms] should be at least as 5 times", "Fix the setting"),
    (r#"invalid value "x" for flag -quota-backend-bytes: parse error"#, "Fix the setting"),
];

#[test]
fn every_known_log_message_has_a_hint() {
    let mut understood: BTreeSet<&[&str]> = BTreeSet::new();
    for (line, command) in LINES {
        let mut starting = with_log(&["starting", line]);
        starting.unit.active = ActiveState::Activating;
        let found = explain_for_member(&starting, "etcd-2", "e2", false).unwrap();
        assert!(found.hint.to_string().contains(command), "{line}: {}", found.hint);
        let means = |sign: &&Sign| sign.fragments.iter().all(|word| line.contains(word));
        understood.extend(SIGNS.iter().find(means).map(|sign| sign.fragments));
    }
    for sign in SIGNS {
        assert!(understood.contains(sign.fragments), "no line for {:?}", sign.fragments);
    }
}

#[test]
fn systemd_failure_shows_path_and_start_limit() {
    let service = with_log(&[
        "etcd.service: Failed to set up mount namespacing: /run/systemd/unit-root/gone: No such file or directory",
        "etcd.service: Failed at step NAMESPACE spawning /usr/bin/etcd: No such file or directory",
        "etcd.service: Main process exited, code=exited, status=226/NAMESPACE",
        "etcd.service: Start request repeated too quickly.",
        // From etcd's own log file.
        "received signal; shutting down",
    ]);
    let text = describe_exit(&service, "etcd-2");
    for part in ["226/NAMESPACE", "/gone", "start limit"] {
        assert!(text.contains(part), "{text}");
    }
    let removed =
        ServiceState { storage: StorageState { data_dir: Some("/gone".to_owned()), ..service.storage }, ..service };
    assert_eq!(explain(&removed, false).unwrap().reason, Reason::DataLost);
}

/// Nothing else on the host has the port, so a search for another process finds none.
#[test]
fn a_port_that_etcd_itself_needs_twice_is_not_blamed_on_another_process() {
    let flag = |key: &str, value: &str| {
        let (value, from) = (value.to_owned(), SettingFrom::Flag);
        (key.to_owned(), Setting { value, from })
    };
    let settings = [
        flag("listen-peer-urls", "https://10.0.0.2:2380,https://10.0.0.2:2379"),
        flag("listen-client-urls", "https://10.0.0.2:2379"),
    ];
    let config = ConfigState { settings: settings.into(), ..ConfigState::default() };
    let line = "listen tcp 10.0.0.2:2379: bind: address already in use";
    let service = ServiceState { config: config.into(), ..with_log(&[line]) };
    let found = explain_for_member(&service, "etcd-2", "e2", false).unwrap();
    let text = "the configuration has a port conflict (listen-peer-urls and listen-client-urls both need port 2379)";
    assert_eq!(found.text, text);
    assert_eq!(
        found.hint.to_string(),
        "Use a separate port for each setting on etcd-2, then run: etcdops start etcd-2"
    );
    assert_eq!(fill_member_hint(&logged_cause(&service, false).unwrap().hint, "etcd-2", "e2"), found.hint);
    assert_eq!(describe_exit(&service, "etcd-2"), format!(" with status 2: {text}. Log: {line}"));
}

#[test]
fn panic_message_is_preferred_to_its_stack_trace() {
    let stack = ["goroutine 1 [running]:", "go.etcd.io/etcd/server/v3@v3.5.35/etcdserver/backend.go:75 +0x18e"];
    let known = with_log(&["panic: assertion failed: Page expected to be: 45", stack[0], stack[1]]);
    let found = explain_for_member(&known, "etcd-2", "e2", false).unwrap();
    assert!(found.reason.is_lost() && found.text.contains("corrupt"), "{found:?}");
    for line in ["panic: an unknown message", r#"{"level":"fatal","msg":"an unknown message"}"#] {
        let unknown = explain_for_member(&with_log(&[line, stack[0], stack[1]]), "etcd-2", "e2", false).unwrap();
        assert!(unknown.text.ends_with("an unknown message"), "{unknown:?}");
    }
}

#[test]
fn sigkill_is_reported_with_its_cause() {
    let said = |status, line: &str| {
        let mut service = with_log(&[line]);
        service.process.exit_status = Some(status);
        explain_for_member(&service, "etcd-2", "e2", false).unwrap().text
    };
    let text = said(137, "etcd.service: State 'stop-sigterm' timed out. Killing.");
    assert!(text.contains("systemd had to kill etcd"), "{text}");
    assert!(said(137, "etcd.service: start operation timed out. Terminating.").contains("not ready in time"));
    assert!(said(137, "Killed").contains("was killed"));
    assert!(!said(2, "ended").contains("killed"));
}

#[test]
fn peer_errors_do_not_explain_a_stopped_member() {
    let mismatch = r#"{"level":"warn","msg":"request cluster ID mismatch","remote-peer-cluster-id":"1a"}"#;
    let refused =
        r#"{"level":"warn","msg":"rejected connection","error":"x509: certificate has expired or is not yet valid"}"#;
    let denied = r#"{"level":"warn","msg":"failed to apply request","error":"auth: permission denied"}"#;
    let stopped = with_log(&[mismatch, refused, denied]);
    let found = explain_for_member(&stopped, "etcd-1", "e1", false).unwrap();
    assert_eq!(found.hint.to_string(), "etcdops start etcd-1");
    // A member that never finishes its start may be the foreign one; the log does not show which one it is.
    let waiting = ServiceState { unit: UnitState { active: ActiveState::Activating, ..stopped.unit }, ..stopped };
    let found = explain_for_member(&waiting, "etcd-1", "e1", false).unwrap();
    assert!(found.text.contains("cluster ID mismatch") && !found.reason.is_lost(), "{found:?}");
    // If the peers reject this member, its own certificate is at fault.
    let refused_by_others = ServiceState {
        logs: LogExcerpts {
            last: vec![r#"{"msg":"rejected connection","error":"remote error: tls: bad certificate"}"#.to_owned()],
            ..waiting.logs
        },
        ..waiting
    };
    let found = explain_for_member(&refused_by_others, "etcd-1", "e1", false).unwrap();
    assert!(found.text.contains("reject the peer certificate"), "{found:?}");
}

#[test]
fn exit_description_has_the_cause_but_no_stack_trace() {
    let json = r#"{"level":"fatal","msg":"discovery failed","error":"listen tcp 10.0.0.2:2380: bind: address already in use","stacktrace":"a\nb"}"#;
    assert_eq!(
        describe_exit(&with_log(&["older", json]), "etcd-2"),
        " with status 2: another process was using an etcd port. Log: discovery failed: listen tcp 10.0.0.2:2380: bind: \
         address already in use"
    );
    assert_eq!(
        describe_exit(&with_log(&["panic: what"]), "etcd-2"),
        " with status 2. The cause is unknown. Last log line: panic: what"
    );
    assert_eq!(describe_exit(&with_log(&[]), "etcd-2"), " with status 2");
    let closing = "Failed to start etcd.service - etcd - highly-available key value store.";
    let message =
        describe_exit(&with_log(&["panic: what", "etcd.service: Failed with result 'exit-code'.", closing]), "h");
    assert_eq!(message, " with status 2. The cause is unknown. Last log line: panic: what");
}

/// With `Restart=always`, the unit counts as active between restarts.
#[test]
fn crash_loop_quotes_the_log() {
    let mut looping = with_log(&["panic: what", "goroutine 1 [running]:", "main.main()"]);
    looping.unit.active = ActiveState::Activating;
    looping.unit.sub = "auto-restart".to_owned();
    let found = explain_for_member(&looping, "etcd-2", "e2", false).unwrap();
    assert!(
        found.text.ends_with("keeps crashing with status 2. The cause is unknown. Last log line: panic: what"),
        "{found:?}"
    );
    assert!(found.hint.to_string().starts_with("etcdops logs etcd-2"), "{found:?}");
    assert!(looping.is_active() && !looping.is_verified_stopped(), "it comes back");
}

#[test]
fn fence_hint_depends_on_membership() {
    let mut fenced = with_log(&[]);
    fenced.changes.fenced = true;
    let hint = |is_new| explain_for_member(&fenced, "etcd-4", "1a", is_new).unwrap().hint.to_string();
    assert_eq!(hint(true), "etcdops add-member etcd-4");
    assert!(hint(false).ends_with("etcdops recover --start"));
}

#[test]
fn only_a_stopped_unit_is_explained() {
    let found = explain_for_member(&with_log(&["bye"]), "etcd-2", "e2", false).unwrap();
    assert_eq!(found.text, "etcd exited with status 2. The cause is unknown. Last log line: bye");
    assert_eq!(found.hint.to_string(), "etcdops start etcd-2");
    let running = ServiceState {
        unit: UnitState { exists: true, active: ActiveState::Active, ..UnitState::default() },
        ..ServiceState::default()
    };
    assert_eq!(explain_for_member(&running, "etcd-2", "e2", false), None);
    let mut lost = with_log(&[]);
    lost.storage.data_dir = Some("/d".to_owned());
    lost.logs.last = Vec::new();
    let found = explain_for_member(&lost, "etcd-2", "e2", false).unwrap();
    assert_eq!(found.text, "etcd is not running, and the data directory /d holds no data");
    assert!(found.reason.is_lost(), "{found:?}");
}

#[test]
fn removed_id_hint_depends_on_membership() {
    let log = ["data-dir used by this member must be removed", READY, "listener failed: server is stopping"];
    let hint = |is_new| explain_for_member(&with_log(&log), "etcd-3", "e3", is_new).unwrap().hint.to_string();
    assert_eq!(hint(false), "etcdops replace-member e3");
    assert_eq!(hint(true), "etcdops add-member etcd-3");
}

#[test]
fn non_fatal_errors_are_ignored() {
    let sign = "open /d/member/snap/x: permission denied";
    for later in [READY, "received signal; shutting down"] {
        assert_eq!(logged_cause(&with_log(&[sign, later]), false), None, "{later}");
    }
    let mut alive = with_log(&[sign]);
    alive.unit.active = ActiveState::Activating;
    alive.process.main_pid = Some(7);
    assert_eq!(explain(&alive, false), None);
}

#[test]
fn error_text_in_a_key_is_ignored() {
    let line = r#"{"level":"warn","msg":"apply request took too long","request":"put:<key:\"crc mismatch\">"}"#;
    assert_eq!(logged_cause(&with_log(&[line]), false), None);
}

#[test]
fn recent_restart_uses_the_previous_log() {
    let restarted = |age| ServiceState {
        unit: UnitState { active: ActiveState::Activating, ..with_log(&["starting"]).unit },
        process: ProcessState { main_pid: Some(7), age: Some(age), ..with_log(&["starting"]).process },
        logs: LogExcerpts {
            previous: vec!["panic: tocommit(8) is out of range [lastIndex(0)]".to_owned()],
            ..with_log(&["starting"]).logs
        },
        ..with_log(&["starting"])
    };
    assert_eq!(explain(&restarted(0), false).unwrap().reason, Reason::DataLost);
    assert_eq!(explain(&restarted(60), false), None);
}

#[test]
fn a_quoted_line_is_short_and_cannot_add_lines() {
    let line = format!(r#"{{"level":"fatal","msg":"a\nhint: {}"}}"#, "é".repeat(2000));
    let message = describe_exit(&with_log(&[&line]), "etcd-2");
    assert!(!message.contains('\n') && message.chars().count() < 500, "{message}");
}

#[test]
fn denied_mkdir_is_reported_as_data_loss() {
    let mut service = with_log(&["cannot access data directory: mkdir /var/lib/etcd: permission denied"]);
    service.storage.data_dir = Some("/var/lib/etcd".to_owned());
    service.storage.directories.missing.push(NewDirectory { path: "/var/lib/etcd".to_owned(), is_private: true });
    let found = explain_for_member(&service, "etcd-2", "e2", false).unwrap();
    assert_eq!(found.reason, Reason::DataLost);
    assert!(found.hint.to_string().contains("etcdops replace-member e2"), "{}", found.hint);
}

#[test]
fn a_logged_lack_of_space_counts_only_while_it_is_measured() {
    let explain_with = |free: u64, line: &str| {
        let mut service = with_log(&[line]);
        service.storage.data_dir_exists = true;
        service.storage.data_disk = Some(DiskState { free: free << 20, total: 1 << 30, device: None });
        explain_for_member(&service, "etcd-2", "e2", false).unwrap()
    };
    let of_wal = "write /d/member/wal/0.tmp: no space left on device";

    assert_eq!(explain_with(0, "bye").text, "the data disk is full");
    assert_eq!(explain_with(30, of_wal).text, "the data disk is full", "a WAL file needs more");
    let freed = explain_with(500, of_wal);
    assert_eq!(freed.text, "etcd ran out of disk space, but 500 MiB is free now");
    assert_eq!(freed.hint.to_string(), "etcdops start etcd-2");

    let of_log_file = explain_with(500, "write /var/log/etcd.log: no space left on device");
    assert_eq!(of_log_file.reason, Reason::CannotStart, "that disk was not measured");
    assert_eq!(explain_with(0, "panic: invalid page type: 12: 4").reason, Reason::DatabaseCorrupt);
}

#[test]
fn a_port_or_an_address_that_is_available_again_needs_only_a_start() {
    let listen = Setting { value: "http://10.0.0.2:2380".to_owned(), from: SettingFrom::Flag };
    for error in ["address already in use", "cannot assign requested address"] {
        let mut service = with_log(&[&format!("listen tcp 10.0.0.2:2380: bind: {error}")]);
        service.settings.insert("listen-peer-urls".to_owned(), listen.clone());
        service.network.ports_open = vec![2380];
        assert_eq!(explain(&service, false).unwrap().reason, Reason::CannotStart, "{error}");

        service.network.ports_open.clear();
        service.start_environment.addresses = Some(vec![[10, 0, 0, 2].into()]);
        assert_eq!(explain(&service, false).unwrap().reason, Reason::Stopped, "{error}");
    }
}
