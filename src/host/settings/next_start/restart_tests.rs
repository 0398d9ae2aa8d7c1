//! A running etcd whose files or settings have changed since it started.

use super::needs::{DataFiles, OpenFiles, PathFault, PemFile, Purpose, Sockets, StrayFile, UnitFault, UnusablePath};
use super::tests::{config, running};
use super::*;
use crate::cluster::certificate::generate_ca;

const VERSION: Version = Version::new(3, 5, 35);
const UNIT: &str = "/lib/systemd/system/etcd.service";
const ENV: &str = "/etc/default/etcd";
const DATA_DIR: &str = "/var/lib/etcd/default";
const SERVICE: &str = "[Service]\nUser=etcd\nEnvironment=ETCD_DATA_DIR=/var/lib/etcd/default\n\
                       EnvironmentFile=-/etc/default/etcd\nExecStart=/usr/bin/etcd $ARGS\n";
const URLS: &str = "ETCD_LISTEN_PEER_URLS=http://10.0.0.1:2380\nETCD_LISTEN_CLIENT_URLS=http://10.0.0.1:2379\n\
                    ETCD_ADVERTISE_CLIENT_URLS=http://etcd-1:2379\n";

pub(super) fn unusable(path: &str, purpose: Purpose, fault: PathFault, at: &str) -> UnusablePath {
    let (owner, mode) = ("root".to_owned(), "700".to_owned());
    UnusablePath { path: path.to_owned(), purpose, fault, at: at.to_owned(), owner, mode }
}

fn with_lines(lines: &str) -> ConfigState {
    config(VERSION, &[(UNIT, SERVICE), (ENV, &format!("{URLS}{lines}\n"))])
}

/// Each fault with its remedy.
fn faults(before: &ConfigState, next: &ConfigState, needs: Needs) -> Vec<String> {
    let addresses = Some(["10.0.0.1", "10.0.1.1"].map(|address| address.parse().unwrap()).into());
    let ground = StartEnvironment { addresses, needs, ..running(VERSION) };
    let around = KnownCluster {
        peer_urls: vec!["http://etcd-1:2380".to_owned()],
        endpoint: Some("http://etcd-1:2379".to_owned()),
        ..KnownCluster::default()
    };
    let start = Start {
        config: next,
        environment: &ground,
        cluster: &around,
        running: Some(&before.settings),
        overridden: false,
    };
    predict_next_start(&start).faults.iter().map(|one| format!("{one}. {}", one.remedy)).collect()
}

fn after_adding(lines: &str) -> Vec<String> {
    faults(&with_lines(""), &with_lines(lines), Needs::default())
}

#[track_caller]
fn assert_one(found: &[String], part: &str) {
    assert!(matches!(found, [one] if one.contains(part)), "{part}: {found:#?}");
}

#[test]
fn listeners_must_keep_serving_the_member_list_and_the_endpoint() {
    for urls in ["https://10.0.0.1:2380", "http://10.0.0.1:2390", "http://127.0.0.1:2380", "http://10.0.1.1:2380"] {
        let found = after_adding(&format!("ETCD_PEER_AUTO_TLS=true\nETCD_LISTEN_PEER_URLS={urls}"));
        assert_one(
            &found,
            "the other members connect to http://etcd-1:2380. set ETCD_LISTEN_PEER_URLS=http://10.0.0.1:2380",
        );
    }
    assert_one(&after_adding("ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379"), "clients connect to http://etcd-1:2379");
    for urls in ["http://0.0.0.0:2380", "http://10.0.0.1:2380,http://10.0.0.1:2390"] {
        assert_eq!(after_adding(&format!("ETCD_LISTEN_PEER_URLS={urls}")), [""; 0], "{urls}");
    }
    let no_file = faults(&with_lines(""), &config(VERSION, &[(UNIT, SERVICE)]), Needs::default());
    assert!(no_file[0].ends_with("restore /etc/default/etcd"), "{no_file:?}");
}

#[test]
fn a_port_mapping_is_accepted_while_the_listener_is_unchanged() {
    let mapped = with_lines("ETCD_LISTEN_PEER_URLS=http://0.0.0.0:12380");
    assert_eq!(faults(&mapped, &mapped, Needs::default()), [""; 0]);
    let moved = with_lines("ETCD_LISTEN_PEER_URLS=http://0.0.0.0:12390");
    assert_one(&faults(&mapped, &moved, Needs::default()), "the other members connect to");
    assert_eq!(faults(&mapped, &with_lines(""), Needs::default()), [""; 0]);
}

#[test]
fn a_config_file_is_compared_with_the_member_list_and_must_parse() {
    let found = |text: &str| {
        let text =
            format!("listen-client-urls: http://10.0.0.1:2379\npeer-transport-security:\n  auto-tls: true\n{text}");
        let next = config(VERSION, &[(UNIT, SERVICE), (ENV, "ARGS=--config-file=/e.yaml\n"), ("/e.yaml", &text)]);
        faults(&next, &next, Needs::default())
    };
    assert_eq!(found("listen-peer-urls: http://10.0.0.1:2380\nquota-backend-bytes: 8e9\n"), [""; 0]);
    assert_one(&found("listen-peer-urls: https://10.0.0.1:2380\n"), "the other members connect to");
    assert_one(&found("name: [a\n"), "/e.yaml is not valid YAML");
    assert_eq!(found("name: a\nname: b\n"), [""; 0], "etcd accepts a duplicate key");
}

#[test]
fn invalid_values_are_found_unless_etcd_runs_with_them() {
    for (line, part) in [
        ("ETCD_QUOTA_BACKEND_BYTES=8GB", "expects an integer"),
        ("ETCD_ENABLE_PPROF=yes", "expects true or false"),
        ("ETCD_AUTO_COMPACTION_RETENTION=1d", "a duration such as 24h"),
        ("ETCD_LOG_LEVEL=verbose", "one of debug"),
        ("ETCD_ELECTION_TIMEOUT=400", "5 heartbeat intervals"),
        ("ETCD_ADVERTISE_CLIENT_URLS=http://etcd-1:2379/", "SCHEME://HOST:PORT"),
        ("ETCD_ADVERTISE_CLIENT_URLS=", "advertise-client-urls is not set"),
        ("ETCD_LISTEN_CLIENT_URLS=http://10.0.0.1:2379,https://10.0.0.1:2479", "https needs both cert-file"),
        ("ARGS=--pre-vote true", "write --pre-vote=true"),
    ] {
        assert_one(&after_adding(line), part);
    }
    let valid = "ETCD_QUOTA_BACKEND_BYTES=8_000_000_000\nETCD_AUTO_COMPACTION_RETENTION=1h30m\nETCD_LOG_LEVEL=INFO";
    assert_eq!(after_adding(valid), [""; 0]);
    let ignored = with_lines("ETCD_LOG_LEVEL=verbose");
    assert_eq!(faults(&ignored, &ignored, Needs::default()), [""; 0]);
}

#[test]
fn a_new_listener_needs_a_free_port() {
    let sockets =
        Sockets { own: vec!["10.0.0.1:2379".parse().unwrap()], foreign: vec!["0.0.0.0:9100".parse().unwrap()] };
    let found = |port: u16| {
        let next = with_lines(&format!("ETCD_LISTEN_METRICS_URLS=http://10.0.0.1:{port}"));
        faults(&with_lines(""), &next, Needs { sockets: Some(sockets.clone()), ..Needs::default() })
    };
    assert_one(&found(9100), "another process listens on port 9100");
    assert_eq!(found(2381), [""; 0]);
}

#[test]
fn the_fix_for_permissions_starts_at_the_first_closed_directory() {
    let config = with_lines("");
    for (fault, at, fix) in [
        (PathFault::Closed, "/var/lib/etcd", ". chown -R etcd: /var/lib/etcd"),
        (PathFault::Closed, "/var/lib", ". chmod a+x /var/lib && chown -R etcd: /var/lib/etcd/default"),
        (PathFault::Denied, DATA_DIR, ". chown -R etcd: /var/lib/etcd/default"),
        (PathFault::ReadOnly, "/var", "`mount -o remount,rw /var`"),
    ] {
        let needs = Needs { unusable: vec![unusable(DATA_DIR, Purpose::DataDirectory, fault, at)], ..Needs::default() };
        let found = faults(&config, &config, needs);
        assert!(matches!(&found[..], [one] if one.ends_with(fix)), "{found:?}");
    }
}

#[test]
fn masked_unit_is_the_only_fault() {
    let needs = Needs { unit: Some(UnitFault::Masked("etcd.service".to_owned())), ..Needs::default() };
    assert_one(&faults(&with_lines(""), &ConfigState::default(), needs), "systemctl unmask etcd.service");
}

#[test]
fn a_key_must_belong_to_its_certificate() {
    let certificates = generate_ca("ca", jiff::Timestamp::UNIX_EPOCH).unwrap().certificate;
    let found = |lines: &str, has_key, key_of: Option<&str>| {
        let key = PemFile { has_key, key_of: key_of.map(|path| vec![path.to_owned()]), ..PemFile::default() };
        let certificate = PemFile { certificates: certificates.clone(), ..PemFile::default() };
        let pem = [("/k".to_owned(), key), ("/c".to_owned(), certificate)].into();
        faults(&with_lines(lines), &with_lines(lines), Needs { pem, ..Needs::default() })
    };
    let peer = "ETCD_PEER_CERT_FILE=/c\nETCD_PEER_KEY_FILE=/k";
    assert_eq!(found(peer, true, Some("/c")), [""; 0]);
    assert_one(&found(peer, true, Some("/other")), "is not the key of /c");
    assert_one(&found(peer, false, None), "holds no unencrypted private key");
    assert_eq!(found("ETCD_CERT_FILE=/c\nETCD_KEY_FILE=/k", false, None), [""; 0], "no client listener uses TLS");
}

#[test]
fn missing_or_replaced_data_files_are_reported() {
    let found =
        |files: DataFiles| faults(&with_lines(""), &with_lines(""), Needs { stored: Some(files), ..Needs::default() });
    let wal = |segments: &[(u64, u64)]| -> Vec<String> {
        segments.iter().map(|(sequence, index)| format!("{sequence:016x}-{index:016x}.wal")).collect()
    };
    let open = OpenFiles { db: true, wal: true, ..OpenFiles::default() };
    let sound =
        DataFiles { has_db: true, wal: wal(&[(4, 400), (5, 500)]), snapshot: Some(450), open: Some(open.clone()) };
    let deleted = Some(StrayFile { path: "/old".to_owned(), deleted: true });
    let opened = |open: OpenFiles| DataFiles { open: Some(open), ..sound.clone() };
    assert_eq!(found(sound.clone()), [""; 0]);
    // The previous database stays open while it is sent to another member.
    assert_eq!(found(opened(OpenFiles { stray_db: deleted.clone(), ..open.clone() })), [""; 0]);
    assert_eq!(found(DataFiles::default()), [""; 0], "etcd is still starting");
    for (files, part) in [
        (DataFiles { has_db: false, ..sound.clone() }, "the database is missing"),
        (DataFiles { wal: Vec::new(), ..sound.clone() }, "the WAL is missing"),
        (DataFiles { wal: wal(&[(3, 300), (5, 500)]), ..sound.clone() }, "WAL segment 4 is missing"),
        (DataFiles { snapshot: None, ..sound.clone() }, "raft snapshot is missing"),
        (opened(OpenFiles { stray_wal: deleted.clone(), ..open.clone() }), "a WAL file in use"),
        (opened(OpenFiles { db: false, stray_db: deleted.clone(), ..open.clone() }), "is not the one in use"),
    ] {
        assert_one(&found(files), part);
    }
}

#[test]
fn an_upgrade_must_not_skip_a_minor_version() {
    let outcome = |minor| {
        let around = KnownCluster { oldest_running: Some(VERSION), ..KnownCluster::default() };
        predict_without_process(&with_lines(""), &running(Version::new(3, minor, 1)), &around).outcome
    };
    assert_eq!((outcome(6), outcome(7)), (StartOutcome::Continues, StartOutcome::Fails));
}
