//! Settings, units, URLs and certificates with which etcd would not work.

use super::*;

#[test]
fn relative_data_directory_refuses_a_join() {
    let (world, cluster) = world();
    world.write_file("etcd-4", ENV, "ETCD_DATA_DIR=default.etcd\n");
    let prepared = planned(&world, &cluster, "add-member", &adding());
    refused(&world, prepared, &["the data directory default.etcd is relative", "an absolute data-dir"]);
}

#[test]
fn an_unreachable_listener_is_refused_with_the_line_to_change() {
    let (world, cluster) = world();
    world.write_file("etcd-4", ENV, "ETCD_LISTEN_PEER_URLS=http://localhost:2380\n");
    let prepared = planned(&world, &cluster, "add-member", &adding());
    refused(
        &world,
        prepared,
        &[
            "listen-peer-urls is http://localhost:2380: a call to http://etcd-4:2380",
            "ETCD_LISTEN_PEER_URLS=\"http://0.0.0.0:2380\"",
        ],
    );
    // As a package's sample has it: it would join, and never answer as healthy.
    let sample = "ETCD_LISTEN_CLIENT_URLS=http://localhost:2379\nETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379\n";
    world.write_file("etcd-4", ENV, sample);
    let prepared = planned(&world, &cluster, "add-member", &adding());
    let words = ["listen-client-urls is http://localhost:2379: a call to http://etcd-4:2379"];
    assert_eq!(refused(&world, prepared, &words).len(), 1);
}

#[test]
fn unreachable_conflicting_or_uneditable_peer_url_is_refused() {
    let (world, cluster) = world();
    let to = |url: &str| {
        let mut parameters = with(&[("member", "etcd-3"), ("peer_url", url)]);
        parameters.insert("take_backup".to_owned(), json!(false));
        planned(&world, &cluster, "update-member", &parameters)
    };
    refused(
        &world,
        to("http://nowhere:2390"),
        &["etcd-1 does not reach etcd-3 on nowhere:2390: the name does not resolve"],
    );
    refused(
        &world,
        to("http://etcd-1.example.org:2380"),
        &["etcd-1 does not reach etcd-3 on etcd-1.example.org:2380: the peer URL leads to another member"],
    );
    // A slip of the finger.
    refused(
        &world,
        to("http://etcd-3:2379"),
        &["etcd itself has port 2379 for something else: listen-client-urls has "],
    );
    assert!(to("http://etcd-3:2390").is_ok());
    let wrapped = "[Service]\nEnvironmentFile=-/etc/default/etcd\nExecStart=/bin/sh -c 'exec /usr/bin/etcd --listen-peer-urls=http://etcd-3:2380'\n";
    world.write_file("etcd-3", UNIT, wrapped);
    refused(
        &world,
        to("http://etcd-3:2390"),
        &[
            "/lib/systemd/system/etcd.service line 3: ExecStart= starts etcd through a shell, with --listen-peer-urls",
            "Change by hand on etcd-3: --listen-peer-urls=",
        ],
    );
}

#[test]
fn peer_url_with_a_path_is_refused() {
    let (world, cluster) = world();
    let parameters = with(&[("member", "etcd-3"), ("peer_url", "http://etcd-3:2390/etcd")]);
    let prepared = planned(&world, &cluster, "update-member", &parameters);
    refused(&world, prepared, &["etcd cannot read the peer URL `http://etcd-3:2390/etcd`"]);
}

#[test]
fn expired_or_not_yet_valid_certificate_refuses_a_recovery() {
    const DAY: u32 = 86_400;
    let (world, cluster) = world();
    world.take_backup("2026-11-20-1200-k3f9-take");
    let none = BTreeMap::new();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.set_peer_certificate(host, "/etc/etcd/peer.pem", 0, DAY);
    }
    assert!(planned(&world, &cluster, "recover-from-backup", &none).is_ok());
    world.set_peer_certificate("etcd-2", "/etc/etcd/peer.pem", -i64::from(DAY), DAY / 2);
    let prepared = planned(&world, &cluster, "recover-from-backup", &none);
    let words = ["etcd-2: /etc/etcd/peer.pem, its peer-cert-file, was valid until "];
    let refusals = refused(&world, prepared, &words);
    assert_eq!(refusals.len(), 1, "{refusals:#?}");
    let accepted = ["certificates".to_owned()];
    let plan = accepting(&world, &cluster, ("recover-from-backup", &none), &accepted).unwrap();
    assert_eq!(plan.accepted, accepted);

    // By the host's own clock, not by ours: that one is a minute slow, and the certificate is new.
    world.set_peer_certificate("etcd-2", "/etc/etcd/peer.pem", 0, DAY);
    world.skew_clock("etcd-2", -50_000 - i64::try_from(world.time().as_millis()).unwrap());
    let prepared = planned(&world, &cluster, "recover-from-backup", &none);
    refused(&world, prepared, &["is valid only from 2026-11-20T"]);
}

#[test]
fn removal_is_refused_if_etcd_runs_outside_its_unit() {
    let (world, cluster) = world();
    world.remove_unit("etcd-3");
    let removal = planned(&world, &cluster, "remove-member", &with(&[("member", "etcd-3")]));
    refused(&world, removal, &["port 2379 and 2380 of etcd-3, and there is no unit `etcd`"]);
}

#[test]
fn missing_unit_is_refused_with_the_inventory_line_to_add() {
    let (world, cluster) = world();
    world.remove_unit("etcd-3");
    for runbook in ["start", "stop", "restart"] {
        let prepared = planned(&world, &cluster, runbook, &with(&[("hosts", "etcd-3")]));
        refused(&world, prepared, &["there is no unit `etcd`", "service: {unit: …}"]);
    }
}

#[test]
fn unparsable_unit_refuses_edits_without_guessing_at_its_settings() {
    let (world, cluster) = world();
    for host in ["etcd-3", "etcd-4"] {
        world.write_file(
            host,
            UNIT,
            "[Service]\nEnvironmentFile=-/etc/default/etcd\nExecStart=/bin/sh -c 'eval x; exec /usr/bin/etcd'\n",
        );
    }
    let hosts = BTreeMap::from([("hosts".to_owned(), json!(["etcd-3"]))]);
    refused(&world, planned(&world, &cluster, "debug-log-on", &hosts), &["an `eval` may set anything"]);
    let refusals =
        refused(&world, planned(&world, &cluster, "add-member", &adding()), &["\ninitial-cluster-state=existing"]);
    assert!(
        refusals.iter().all(|one| !one.reason.contains("ETCD_") && !one.reason.contains("listen-")),
        "{refusals:#?}"
    );
}
