//! A host without TLS settings joins a cluster that has them.

use etcdops::cluster::certificate::{Certificate, decode_pem, is_issued_by};
use etcdops::cluster::host::Discovery;

use super::*;

const ENV_FILE: &str = "/etc/default/etcd";
const CA: &str = "/etc/etcd/ca.crt";
const CERT: &str = "/etc/etcd/peer-etcd-4.crt";
const KEY: &str = "/etc/etcd/peer-etcd-4.key";
const MEMBERS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// Three members whose certificate files are named after their hosts, and the fresh host etcd-4.
fn secure_cluster(more_settings: &str) -> (World, ClusterConfig) {
    let (world, mut cluster) = World::of("3.5.35".parse().unwrap(), 3).spare(1).build();
    world.enable_tls(100);
    for host in MEMBERS {
        let stem = format!("/etc/etcd/peer-{host}");
        world.write_file(host, &format!("{stem}.crt"), &world.read_file(host, "/etc/etcd/server.crt").unwrap());
        let files =
            format!("ETCD_PEER_CERT_FILE={stem}.crt\nETCD_PEER_KEY_FILE={stem}.key\nETCD_PEER_TRUSTED_CA_FILE={CA}\n");
        let settings = world.read_file(host, ENV_FILE).unwrap() + &files + more_settings;
        world.write_file(host, ENV_FILE, &settings);
    }
    world.remove_certificates("etcd-4");
    cluster.hosts[3].peer_url = Some("https://etcd-4:2380".to_owned());
    (world, cluster)
}

fn plan_join(world: &World, cluster: &ClusterConfig) -> PlanResult {
    let parameters = BTreeMap::from([("host".to_owned(), json!("etcd-4")), ("take_backup".to_owned(), json!(false))]);
    planned(world, cluster, "add-member", &parameters)
}

#[track_caller]
fn join(world: &World, cluster: &ClusterConfig) {
    let plan = plan_join(world, cluster).unwrap_or_else(|refusals| panic!("{refusals:#?}"));
    let ending = carried_out(world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert_eq!(world.members().iter().filter(|member| !member.learner).count(), 4);
}

/// The reason and the hint.
#[track_caller]
fn read_refusal(world: &World, cluster: &ClusterConfig) -> String {
    let changes = world.change_count();
    let refusals = plan_join(world, cluster).unwrap_err();
    let [refusal] = refusals.as_slice() else { panic!("{refusals:#?}") };
    assert_eq!(world.change_count(), changes);
    format!("{}\n{}", refusal.reason, refusal.hint.clone().unwrap_or_default())
}

#[test]
fn the_new_member_gets_the_settings_the_ca_and_a_certificate() {
    let (world, cluster) = secure_cluster("ETCD_PEER_CLIENT_CERT_AUTH=1\nETCD_PEER_CERT_ALLOWED_CN=peers\n");
    join(&world, &cluster);

    let settings = world.read_file("etcd-4", ENV_FILE).unwrap().replace('"', "");
    for line in [&format!("PEER_CERT_FILE={CERT}"), "PEER_CLIENT_CERT_AUTH=true", "PEER_CERT_ALLOWED_CN=peers"] {
        assert!(settings.contains(line), "{line}: {settings}");
    }
    let ca = decode_pem(&World::first_ca());
    assert_eq!(decode_pem(&world.read_file("etcd-4", CA).unwrap()), ca);

    let pem = world.read_file("etcd-4", CERT).unwrap();
    let certificate = Certificate::first_from_pem(&pem).unwrap();
    assert!(is_issued_by(&pem, &ca[0]) && certificate.names.contains(&"etcd-4".to_owned()), "{certificate:?}");
    assert_eq!(certificate.subject, "peers");
}

#[test]
fn the_certificate_has_the_srv_domain_and_the_plan_shows_it() {
    let (world, mut cluster) = secure_cluster("");
    cluster.discovery = Some(Discovery { domain: "example.test.".to_owned(), name: None });
    let diff = plan_join(&world, &cluster).unwrap().summary.diff;
    assert!(diff.contains(&format!("+ {CERT} for 127.0.0.1, etcd-4, example.test, localhost")), "{diff:#?}");

    join(&world, &cluster);
    let certificate = Certificate::first_from_pem(&world.read_file("etcd-4", CERT).unwrap()).unwrap();
    assert!(certificate.names.contains(&"example.test".to_owned()), "{certificate:?}");
}

#[test]
fn a_join_is_resumed_after_a_kill_at_each_step_of_the_setup() {
    for step in ["/ca[", "/certificates[", "/settings"] {
        let (world, cluster) = secure_cluster("");
        let plan = plan_join(&world, &cluster).unwrap_or_else(|refusals| panic!("{refusals:#?}"));
        let is_start =
            |kind: &EventKind| matches!(kind, EventKind::CallStarted { step: path, .. } if path.contains(step));
        let journal = killed_behind(&world, &plan, is_start);

        let ending = carried_out(&world, &plan, &journal).unwrap();
        assert_eq!(ending.outcome, RunOutcome::Done, "{step}: {ending:?}");
        assert_eq!(world.members().len(), 4);
    }
}

#[test]
fn a_join_is_resumed_between_the_key_and_the_certificate() {
    let (world, cluster) = secure_cluster("");
    let plan = plan_join(&world, &cluster).unwrap_or_else(|refusals| panic!("{refusals:#?}"));
    let is_start =
        |kind: &EventKind| matches!(kind, EventKind::StepStarted { step, .. } if step.contains("/certificates["));
    let journal = killed_behind(&world, &plan, is_start);

    // The simulated host writes both files at once.
    assert_eq!(world.read_file("etcd-4", CERT), None);
    world.write_file("etcd-4", KEY, "the key of the interrupted call");

    let ending = carried_out(&world, &plan, &journal).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert!(world.read_file("etcd-4", KEY).unwrap().contains("PRIVATE KEY"));
}

#[test]
fn existing_files_are_used_or_refused_but_never_overwritten() {
    let (world, cluster) = secure_cluster("");
    world.write_file("etcd-4", KEY, "a private key");
    assert!(read_refusal(&world, &cluster).contains("exists without its certificate"));

    world.write_file("etcd-4", CERT, &world.read_file("etcd-1", "/etc/etcd/server.crt").unwrap());
    assert!(read_refusal(&world, &cluster).contains("is not valid for etcd-4"));

    world.write_file("etcd-4", CERT, &rcgen::generate_simple_self_signed(["etcd-4".to_owned()]).unwrap().cert.pem());
    assert!(read_refusal(&world, &cluster).contains("the members do not trust"));

    let (other, other_cluster) = secure_cluster("");
    join(&other, &other_cluster);
    let own = other.read_file("etcd-4", CERT).unwrap();
    world.write_file("etcd-4", CERT, &own);
    world.write_file("etcd-4", CA, &World::next_ca());
    assert!(read_refusal(&world, &cluster).contains("lacks a CA"));

    world.write_file("etcd-4", CA, &World::first_ca());
    join(&world, &cluster);
    assert_eq!(world.read_file("etcd-4", CERT), Some(own));
    assert_eq!(world.read_file("etcd-4", KEY).as_deref(), Some("a private key"));
}

#[test]
fn a_certificate_that_appears_after_the_plan_stops_the_run() {
    let (world, cluster) = secure_cluster("");
    let plan = plan_join(&world, &cluster).unwrap_or_else(|refusals| panic!("{refusals:#?}"));
    world.write_file("etcd-4", CERT, &World::next_ca());

    let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_ne!(ending.outcome, RunOutcome::Done);
    assert_eq!(world.read_file("etcd-4", CERT), Some(World::next_ca()));
    assert_eq!(world.members().len(), 3);
}

#[test]
fn without_the_ca_key_the_refusal_lists_the_files_and_names() {
    let (world, cluster) = secure_cluster("ETCD_PEER_CRL_FILE=/etc/etcd/revoked.crl\n");
    for host in MEMBERS {
        let foreign = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap().cert.pem();
        world.write_file(host, &format!("/etc/etcd/peer-{host}.crt"), &foreign);
    }

    let refusal = read_refusal(&world, &cluster);
    for part in ["tls.ca_key", &format!("{CERT}: a server and client certificate for etcd-4"), KEY, "revoked.crl"] {
        assert!(refusal.contains(part), "{part}: {refusal}");
    }
}
