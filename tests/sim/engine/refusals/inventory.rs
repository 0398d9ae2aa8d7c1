//! Hosts that the inventory lacks, confuses, or cannot match to their members.

use super::*;
use etcdops::cluster::host::Shell;

/// The world, as an inventory shows it in which the ssh lines of two hosts are swapped.
struct Swapped<'a> {
    world: &'a World,
    hosts: [&'static str; 2],
}

impl Transport for Swapped<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> transport::FutureReply<'a> {
        Box::pin(async move {
            let mut call = call.clone();
            if let CallTarget::Host { host, .. } = &mut call.to
                && let Some(at) = self.hosts.iter().position(|one| *one == host.as_str())
            {
                self.hosts[1 - at].clone_into(host);
            }
            self.world.perform(&call, watch).await
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(how_long)
    }
}

#[test]
fn swapped_ssh_lines_refuse_every_plan_for_their_hosts() {
    let (world, mut cluster) = world();
    for host in &mut cluster.hosts {
        // Then only the members' names tell which host is meant.
        (host.peer_url, host.client_url) = (None, None);
    }
    let swapped = Swapped { world: &world, hosts: ["etcd-2", "etcd-3"] };
    let plan = |name: &str, parameters: &[(&str, &str)]| {
        through(&world, &swapped, &cluster, (name, &with(parameters)), &["quorum".to_owned()])
    };
    let words = ["ssh to etcd-2 (`ssh etcd-2`) leads to the etcd of etcd-3, which advertises http://etcd-3:2380"];
    for name in ["stop", "restart", "start"] {
        let refusals = refused(&world, plan(name, &[("hosts", "etcd-2")]), &words);
        assert_eq!(refusals.len(), 1, "only the cause: {refusals:#?}");
        assert_eq!(refusals[0].accept, None);
    }
    let replaced = refused(&world, plan("replace-member", &[("member", "etcd-2"), ("host", "etcd-4")]), &words);
    assert!(replaced.iter().all(|refusal| refusal.reason.starts_with("ssh to ")), "only the cause: {replaced:#?}");
    assert!(plan("restart", &[("hosts", "etcd-1")]).is_ok(), "its own line is correct");
    // Also if the member that is meant does not run.
    world.stop_etcd("etcd-2");
    let stop = plan("stop", &[("hosts", "etcd-2")]);
    let _ = stop.expect_err("the etcd that still runs there is that of etcd-3");
}

#[test]
fn join_needs_accept_peers_if_a_member_has_no_host() {
    let (world, mut cluster) = world();
    cluster.hosts.retain(|host| host.name != "etcd-2");
    let prepared = planned(&world, &cluster, "add-member", &adding());
    let refusals = refused(
        &world,
        prepared,
        &["cannot verify that the member at http://etcd-2:2380 reaches etcd-4", "--accept peers"],
    );
    assert_eq!(refusals.len(), 1, "{refusals:#?}");
    let plan = accepting(&world, &cluster, ("add-member", &adding()), &["peers".to_owned()]).unwrap();
    assert_eq!(plan.accepted, ["peers"]);
    // And the new host must reach it all the same.
    cluster.hosts.retain(|host| host.name == "etcd-4");
    let none = planned(&world, &cluster, "add-member", &adding());
    refused(&world, none, &["http://etcd-1:2380 and the one at http://etcd-2:2380"]);
}

#[test]
fn update_of_a_member_without_a_host_names_the_entry_to_add() {
    let (world, mut cluster) = world();
    cluster.hosts.retain(|host| host.name != "etcd-3");
    let parameters = with(&[("member", "etcd-3"), ("peer_url", "http://etcd-3:2390")]);
    let prepared = planned(&world, &cluster, "update-member", &parameters);
    refused(&world, prepared, &["the inventory has no host for it: add that under `hosts:`"]);
}

/// Members whose names and URLs lead to no host of the inventory, or to two.
fn with_unmatched_members() -> (World, ClusterConfig) {
    let (world, mut cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    for number in 1..=3 {
        let host = format!("etcd-{number}");
        let advertises = format!("ADVERTISE_CLIENT_URLS=\"http://{host}:");
        let text = world.read_file(&host, ENV).unwrap();
        let elsewhere = format!("ADVERTISE_CLIENT_URLS=\"http://m{number}.internal:");
        world.write_file(&host, ENV, &text.replace(&advertises, &elsewhere));
        world.rename_member(&host, &format!("m{number}"));
        let place = &mut cluster.hosts[number - 1];
        place.peer_url = None;
        if let Shell::Ssh { destination, .. } = &mut place.shell {
            *destination = format!("etcd-{}", number % 3 + 1);
        }
    }
    (world, cluster)
}

#[test]
fn quorum_guard_covers_members_that_only_their_responses_match_to_hosts() {
    let (world, cluster) = with_unmatched_members();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let ending = carried_out(&world.fork(), &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    world.stop_etcd("etcd-3");
    world.advance(Duration::from_secs(30));
    let prepared = planned(&world, &cluster, "stop", &with(&[("hosts", "etcd-1")]));
    let refusals = refused(&world, prepared, &["quorum would be lost"]);
    assert_eq!(refusals[0].accept.as_deref(), Some("quorum"));
}

#[test]
fn stop_needs_accept_quorum_if_members_cannot_be_matched_to_hosts() {
    let (world, mut cluster) = with_unmatched_members();
    for host in &mut cluster.hosts {
        host.client_url = None;
    }
    let stop = with(&[("hosts", "etcd-1")]);
    let words = ["without a known host: m1, m2, m3", "`client_url`"];
    let refusals = refused(&world, planned(&world, &cluster, "stop", &stop), &words);
    assert_eq!(refusals.len(), 1, "{refusals:#?}");
    let accepted = ["quorum".to_owned()];
    let plan = accepting(&world, &cluster, ("stop", &stop), &accepted).unwrap();
    assert_eq!(plan.accepted, accepted);
    // Nothing is lost by the stop of what does not run.
    world.stop_etcd("etcd-1");
    assert!(planned(&world, &cluster, "stop", &stop).is_ok());
}

#[test]
fn a_mistyped_host_is_refused_with_the_nearest_name() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let parameters = BTreeMap::from([("hosts".to_owned(), json!("etdc-1"))]);
    let refusals = planned(&world, &cluster, "restart", &parameters).unwrap_err();
    assert!(refusals[0].is_usage_error);
    assert!(refusals[0].reason.contains("did you mean `etcd-1`"), "{refusals:?}");
}

#[test]
fn removal_of_a_member_without_a_host_names_the_manual_cleanup() {
    let (world, mut cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let parameters = BTreeMap::from([("member".to_owned(), json!("etcd-3"))]);
    let told = |cluster: &ClusterConfig| {
        let plan =
            planned(&world, cluster, "remove-member", &parameters).unwrap_or_else(|reason| panic!("{reason:#?}"));
        format!("{:?} {:?}", plan.summary.warnings, plan.summary.next_steps)
    };
    assert!(!told(&cluster).contains("systemctl"));
    cluster.hosts.retain(|host| host.name != "etcd-3");
    let text = told(&cluster);
    assert!(text.contains("http://etcd-3:2380") && text.contains("systemctl disable --now etcd"), "{text}");
}
