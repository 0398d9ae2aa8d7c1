use super::restart_tests::unusable;
use super::*;
use crate::host::settings::reader::{self, Sources};
use crate::host::settings::{ConfigKind, ConfigText};

const UNIT: &str = "/lib/systemd/system/etcd.service";
const ENV: &str = "/etc/default/etcd";
const CONFIG: &str = "/etc/etcd.yaml";
const DATA: &str = "/var/lib/etcd/default";

fn unit(environment: &str, flags: &str) -> String {
    format!(
        "[Service]\nEnvironment=ETCD_DATA_DIR={DATA} {environment}\nEnvironmentFile=-{ENV}\nExecStart=/usr/bin/etcd {flags}\n"
    )
}

/// The settings read from a host with these files.
pub(super) fn config(version: Version, files: &[(&str, &str)]) -> ConfigState {
    let text = |path: &str, kind| {
        let found = files.iter().find(|(name, _)| *name == path);
        ConfigText::new(path, kind, found.map(|(_, text)| (*text).to_owned()))
    };
    reader::read(&Sources {
        inherited: "",
        wildcard: &|_| Vec::new(),
        unit: "etcd",
        machine: "etcd-1",
        version: Some(version),
        parts: vec![text(UNIT, ConfigKind::Unit)],
        resolved: "",
        file: &|path, kind| text(path, kind),
        volume: &|_| None,
    })
}

#[expect(clippy::unnecessary_wraps, reason = "the grounds below have it in this form")]
fn dir(path: &str, filled: bool) -> Option<ResolvedDir> {
    let path = path.to_owned();
    Some(ResolvedDir { path, has_content: filled })
}

/// A member that runs as it is configured.
pub(super) fn running(version: Version) -> StartEnvironment {
    StartEnvironment {
        data_dir: dir(DATA, true),
        running_data_dir: Some(DATA.to_owned()),
        version: Some(version),
        ..StartEnvironment::default()
    }
}

fn known_cluster() -> KnownCluster {
    KnownCluster {
        others: vec!["etcd-2".to_owned(), "etcd-3".to_owned()],
        lowest: Some(Version::new(3, 5, 0)),
        ..KnownCluster::default()
    }
}

fn predict_with_files(version: Version, files: &[(&str, &str)]) -> (StartOutcome, Vec<String>) {
    let around = KnownCluster { lowest: Some(version), ..known_cluster() };
    let next = predict_without_process(&config(version, files), &running(version), &around);
    let texts = next.faults.iter().map(|one| format!("{one}. {}", one.remedy));
    (next.outcome, texts.collect())
}

const NEW: Version = Version::new(3, 5, 35);

#[test]
fn force_new_cluster_is_found_in_every_place_with_file_and_line() {
    let plain = unit("", "");
    let put_out = "the next start puts etcd-2 and etcd-3 out. remove the";
    let in_env = "# mine\n[member]\nETCD_NAME=a\nETCD_FORCE_NEW_CLUSTER=true\n";
    let by_flag = unit("", "\\\n  --name a \\\n  --force-new-cluster");
    let in_unit = unit("ETCD_FORCE_NEW_CLUSTER=1", "");
    let through = "DAEMON_ARGS=\"--force-new-cluster=T\"\n";
    let by_file = unit("", "--config-file /etc/etcd.yaml");
    for (files, place) in [
        (vec![(UNIT, plain.as_str()), (ENV, in_env)], format!("{ENV} line 4 has ETCD_FORCE_NEW_CLUSTER")),
        (vec![(UNIT, by_flag.as_str())], format!("{UNIT} line 6 has --force-new-cluster")),
        (vec![(UNIT, in_unit.as_str())], format!("{UNIT} line 2 has ETCD_FORCE_NEW_CLUSTER")),
        (vec![(UNIT, &unit("", "$DAEMON_ARGS")), (ENV, through)], format!("{ENV} line 1 has --force-new-cluster")),
        (
            vec![(UNIT, by_file.as_str()), (CONFIG, "name: a\nforce-new-cluster: yes\n")],
            format!("{CONFIG} line 2 has `force-new-cluster:`"),
        ),
    ] {
        let (outcome, texts) = predict_with_files(NEW, &files);
        assert_eq!(outcome, StartOutcome::Forces, "{files:?}");
        assert!(texts[0].starts_with(&format!("{place}: {put_out}")), "{texts:?}");
    }
}

#[test]
fn booleans_are_parsed_like_in_etcd() {
    let plain = unit("", "");
    for (value, outcome) in [
        ("1", StartOutcome::Forces),
        ("t", StartOutcome::Forces),
        ("TRUE", StartOutcome::Forces),
        ("\"True\"", StartOutcome::Forces),
        ("false", StartOutcome::Continues),
        ("0", StartOutcome::Continues),
        ("", StartOutcome::Continues),
    ] {
        let env = format!("ETCD_FORCE_NEW_CLUSTER={value}\n");
        assert_eq!(predict_with_files(NEW, &[(UNIT, &plain), (ENV, &env)]).0, outcome, "{value}");
    }
    // With a config file, etcd ignores the variable.
    let by_file = unit("", "--config-file /etc/etcd.yaml");
    let env = "ETCD_FORCE_NEW_CLUSTER=true\n";
    let silent = predict_with_files(NEW, &[(UNIT, &by_file), (ENV, env), (CONFIG, "name: a\n")]);
    assert_eq!(silent, (StartOutcome::Continues, Vec::new()));
}

#[test]
fn a_variable_names_the_config_file_from_3_4_on() {
    let named = unit("ETCD_CONFIG_FILE=/etc/etcd.yaml", "");
    let files = [(UNIT, named.as_str()), (CONFIG, "force-new-cluster: true\n")];
    assert_eq!(predict_with_files(Version::new(3, 4, 0), &files).0, StartOutcome::Forces);
    assert_eq!(predict_with_files(Version::new(3, 3, 27), &files).0, StartOutcome::Continues);
}

#[test]
fn a_changed_data_or_wal_dir_is_reported() {
    let plain = unit("", "");
    let config = config(NEW, &[(UNIT, &plain), (ENV, "ETCD_DATA_DIR=/srv/etcd\n")]);
    let found = |ground: &StartEnvironment| {
        let next = predict_without_process(&config, ground, &known_cluster());
        (next.outcome, next.faults.first().map(StartFault::to_string))
    };
    for (filled, holds) in [(false, "holds nothing"), (true, "holds other data")] {
        let ground = StartEnvironment { data_dir: dir("/srv/etcd", filled), ..running(NEW) };
        let (_, message) = found(&ground);
        let message = message.unwrap();
        assert!(message.starts_with("/etc/default/etcd line 1 has ETCD_DATA_DIR=/srv/etcd: etcd runs on"), "{message}");
        assert!(message.ends_with(holds), "{message}");
    }
    let stopped = StartEnvironment {
        data_dir: dir("/srv/etcd", false),
        running_data_dir: None,
        other_data_dirs: vec![DATA.to_owned()],
        ..running(NEW)
    };
    let (outcome, message) = found(&stopped);
    assert_eq!(outcome, StartOutcome::Founds);
    assert!(message.unwrap().contains(&format!("{DATA} holds a member's data")));
    // The log alone.
    let config = super::tests::config(NEW, &[(UNIT, &plain), (ENV, "ETCD_WAL_DIR=/wal\n")]);
    let ground = StartEnvironment { wal_dir: dir("/wal", false), ..running(NEW) };
    let message = predict_without_process(&config, &ground, &known_cluster()).faults[0].to_string();
    assert!(message.contains(&format!("etcd writes its WAL to {DATA}/member/wal")), "{message}");
}

#[test]
fn a_port_that_etcd_would_have_to_open_twice_is_found() {
    let found = |peers: &str, clients: &str, metrics: &str| {
        let text = format!(
            "ETCD_LISTEN_PEER_URLS={peers}\nETCD_LISTEN_CLIENT_URLS={clients}\nETCD_LISTEN_METRICS_URLS={metrics}\n"
        );
        predict_with_files(NEW, &[(UNIT, &unit("", "")), (ENV, &text)])
    };
    let (peers, clients) = ("http://10.0.0.1:2380", "http://10.0.0.1:2379,http://127.0.0.1:2379");
    assert_eq!(found(peers, clients, "http://127.0.0.1:2381"), (StartOutcome::Continues, Vec::new()));
    // Other addresses of the host have ports of their own.
    assert_eq!(found(peers, clients, "http://127.0.0.1:2380"), (StartOutcome::Continues, Vec::new()));
    let (outcome, message) = found("http://10.0.0.1:2380,http://10.0.0.1:2379", clients, "");
    assert_eq!(outcome, StartOutcome::Fails);
    let place = format!("{ENV} line 1 has ETCD_LISTEN_PEER_URLS=http://10.0.0.1:2380,http://10.0.0.1:2379, but ");
    let reason = "listen-peer-urls and listen-client-urls both need port 2379: etcd does not start.";
    assert!(message[0].starts_with(&format!("{place}{reason}")), "{message:?}");
    assert_eq!(found(peers, clients, "http://0.0.0.0:2379").0, StartOutcome::Fails);
    assert_eq!(found("http://[::]:2379", "http://localhost:2379", "").0, StartOutcome::Fails);
    let set = |text: &str| predict_with_files(NEW, &[(UNIT, &unit("", "")), (ENV, text)]).0;
    let peers = "ETCD_LISTEN_PEER_URLS=http://127.0.0.1:2379\n";
    assert_eq!(set(peers), StartOutcome::Fails, "etcd's default for clients");
    assert_eq!(set(&format!("{peers}ETCD_SOCKET_REUSE_PORT=true\n")), StartOutcome::Continues);
}

#[test]
fn settings_that_keep_etcd_from_starting_are_found() {
    let gone = unit("", "--listen-peer-urls=http://10.0.0.9:2380");
    let names = unit("ETCD_LISTEN_CLIENT_URLS=http://etcd-1:2379", "");
    let twice = unit("ETCD_NAME=a", "--name b");
    let old = unit("", "--enable-v2=true");
    let new = unit("", "--feature-gates=InitialCorruptCheck=true");
    let tls = unit("ETCD_PEER_CERT_FILE=/pki/peer.crt", "");
    let missing = unusable("/pki/peer.crt", needs::Purpose::Tls, needs::PathFault::Missing, "/pki/peer.crt");
    for (version, unit, message) in [
        (NEW, &gone, "the host does not have the address 10.0.0.9"),
        (NEW, &names, "etcd listens on addresses, not on names"),
        (NEW, &twice, "is also given as a flag"),
        (Version::new(3, 6, 0), &old, "--enable-v2, which etcd 3.6.0 does not know"),
        (NEW, &new, "--feature-gates, which etcd"),
        (NEW, &tls, "ETCD_PEER_CERT_FILE=/pki/peer.crt, which is missing"),
        (Version::new(3, 4, 9), &unit("", ""), "but the data needs etcd 3."),
    ] {
        let ground = StartEnvironment {
            addresses: Some(vec!["10.0.0.1".parse().unwrap()]),
            needs: Needs { unusable: vec![missing.clone()], ..Needs::default() },
            ..running(version)
        };
        let next = predict_without_process(&config(version, &[(UNIT, unit)]), &ground, &known_cluster());
        assert_eq!(next.outcome, StartOutcome::Fails, "{message}");
        assert!(next.faults[0].to_string().contains(message), "{:?}", next.faults);
    }
    let old = predict_with_files(Version::new(3, 3, 27), &[(UNIT, &twice)]);
    assert_eq!(old, (StartOutcome::Continues, Vec::new()), "3.3 only warns of that");
}

#[test]
fn a_variable_on_the_command_line_is_not_a_flag() {
    let outcome = |flags: &str| {
        predict_with_files(
            NEW,
            &[(UNIT, &unit("", flags).replace("ExecStart=", "ExecStart=/usr/bin/env ETCD_NAME=a "))],
        )
        .0
    };
    assert_eq!([outcome(""), outcome("--name b")], [StartOutcome::Continues, StartOutcome::Fails]);
}

#[test]
fn an_older_version_starts_only_during_a_downgrade() {
    let next = |installed: Version, downgrade_to: Option<Version>| {
        let around = KnownCluster { lowest: Some(Version::new(3, 6, 16)), downgrade_to, ..known_cluster() };
        predict_without_process(&config(installed, &[(UNIT, &unit("", ""))]), &running(installed), &around).outcome
    };
    let target = Some(Version::new(3, 5, 0));
    assert_eq!(next(NEW, None), StartOutcome::Fails);
    assert_eq!(next(NEW, target), StartOutcome::Continues);
    assert_eq!(next(Version::new(3, 6, 16), target), StartOutcome::Continues);
    assert_eq!(next(Version::new(3, 4, 23), target), StartOutcome::Fails);
}

#[test]
fn a_member_without_data_joins_or_bootstraps_a_cluster() {
    let plain = unit("", "");
    for (state, outcome) in [("existing", StartOutcome::Joins), ("new", StartOutcome::Founds)] {
        let env = format!("ETCD_INITIAL_CLUSTER_STATE={state}\n");
        let ground = StartEnvironment { data_dir: dir(DATA, false), version: Some(NEW), ..StartEnvironment::default() };
        let next = predict_without_process(&config(NEW, &[(UNIT, &plain), (ENV, &env)]), &ground, &known_cluster());
        assert_eq!((next.outcome, next.faults), (outcome, Vec::new()));
    }
}
