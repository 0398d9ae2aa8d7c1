//! `enable-tls` finds a key without its certificate on a member.

use super::*;

const CA: &str = "/etc/etcd/pki/ca.crt";
const CERT: &str = "/etc/etcd/pki/server.crt";
const KEY: &str = "/etc/etcd/pki/server.key";

fn plain_cluster() -> (World, ClusterConfig) {
    World::of("3.5.35".parse().unwrap(), 3).build()
}

fn plan_conversion(world: &World, cluster: &ClusterConfig) -> PlanResult {
    let parameters = BTreeMap::from([
        ("ca".to_owned(), json!(World::first_ca())),
        ("ca_key".to_owned(), json!("first.key")),
        ("take_backup".to_owned(), json!(false)),
    ]);
    planned(world, cluster, "enable-tls", &parameters)
}

/// The operator may have put both files there, and be waiting for the certificate.
#[test]
fn a_key_without_its_certificate_is_refused_even_next_to_the_ca() {
    let (world, cluster) = plain_cluster();
    world.write_file("etcd-2", CA, &World::first_ca());
    world.write_file("etcd-2", KEY, "a private key");

    let refusals = plan_conversion(&world, &cluster).unwrap_err();
    let expected = format!("on etcd-2, {KEY} exists without its certificate");
    assert!(refusals.iter().any(|refusal| refusal.reason.contains(&expected)), "{refusals:#?}");
}

#[test]
fn a_run_is_resumed_between_the_key_and_the_certificate() {
    let (world, cluster) = plain_cluster();
    let plan = plan_conversion(&world, &cluster).unwrap_or_else(|refusals| panic!("{refusals:#?}"));
    let is_start =
        |kind: &EventKind| matches!(kind, EventKind::StepStarted { step, .. } if step.contains("/certificates["));
    let journal = killed_behind(&world, &plan, is_start);

    // The simulated host writes both files at once.
    assert_eq!(world.read_file("etcd-1", CERT), None);
    world.write_file("etcd-1", KEY, "the key of the interrupted call");

    let ending = carried_out(&world, &plan, &journal).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert!(world.read_file("etcd-1", CERT).is_some());
    assert!(world.read_file("etcd-1", KEY).unwrap().contains("PRIVATE KEY"));
}
