//! Members that are down, unreachable, removed or without data.

use std::collections::BTreeSet;

use super::*;

#[test]
fn powered_off_host_is_named_with_the_next_command() {
    let (world, cluster) = World::of("3.5.16".parse().unwrap(), 3).build();
    let cluster = ClusterConfig { install: Some(Install::Binaries(BINARY_DIR.to_owned())), ..cluster };
    let restart = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    let first = |kind: &EventKind| matches!(kind, EventKind::StepEnded { step, .. } if step.ends_with("/back"));
    let off = world.fork();
    off.power_off("etcd-3");
    off.advance(Duration::from_secs(30));
    let upgrade = planned(&off, &cluster, "upgrade", &with(&[("to", "3.5.35")]));
    refused(&off, upgrade, &["all members must be up", "if etcd-3 is permanently lost: etcdops replace-member etcd-3"]);

    let kept = killed_behind(&world, &restart, first);
    world.power_off("etcd-3");
    world.advance(Duration::from_secs(30));
    let ending = carried_out(&world, &restart, &kept).unwrap();
    let abandon = format!("etcdops runs abandon {}", restart.run);
    assert!(ending.text().contains("power on etcd-3") && ending.text().contains(&abandon), "{ending:?}");
}

#[test]
fn a_joined_member_that_lost_its_data_is_not_started_empty() {
    let (world, cluster) = world();
    // One that was only added has nothing yet.
    world.configure_joiner("etcd-4");
    world.add_unstarted_member("etcd-4");
    assert!(planned(&world, &cluster, "start", &with(&[("hosts", "etcd-4")])).is_ok());
    let text = world.read_file("etcd-3", ENV).unwrap();
    let joined = text.replace("CLUSTER_STATE=\"new\"", "CLUSTER_STATE=\"existing\"");
    assert_ne!(joined, text);
    world.write_file("etcd-3", ENV, &joined);
    world.stop_etcd("etcd-3");
    assert!(planned(&world, &cluster, "start", &with(&[("hosts", "etcd-3")])).is_ok());
    world.wipe_data("etcd-3");
    let prepared = planned(&world, &cluster, "start", &with(&[("hosts", "etcd-3")]));
    refused(&world, prepared, &["etcd there would vote without any data", "etcdops replace-member"]);
}

#[test]
fn start_of_a_fenced_host_is_refused_with_a_hint_to_add_it() {
    let (world, cluster) = world();
    world.configure_joiner("etcd-4");
    world.fence("etcd-4");
    let prepared = planned(&world, &cluster, "start", &with(&[("hosts", "etcd-4")]));
    refused(
        &world,
        prepared,
        &["etcd-4 is not a member of the cluster, and etcd is fenced there", "etcdops add-member etcd-4"],
    );
}

#[test]
fn a_removed_member_is_not_started_again() {
    let (world, cluster) = world();
    world.remove_by_hand("etcd-3");
    world.advance(Duration::from_secs(10));
    for name in ["start", "restart"] {
        let prepared = planned(&world, &cluster, name, &with(&[("hosts", "etcd-3")]));
        let words = ["the member on etcd-3 was removed from the cluster", "etcdops add-member etcd-3"];
        assert_eq!(refused(&world, prepared, &words).len(), 1, "{name}");
    }
}

#[test]
fn move_leader_needs_a_healthy_voter() {
    let (world, cluster) = world();
    let plan = |to: &str| planned(&world, &cluster, "move-leader", &with(&[("to", to)]));
    assert!(plan("etcd-2").is_ok());
    refused(&world, plan("etcd-4"), &["there is no member `etcd-4`"]);
    world.stop_etcd("etcd-2");
    refused(&world, plan("etcd-2"), &["etcd-2 cannot become leader"]);
}

#[test]
fn replacement_warns_that_an_unreachable_member_may_be_alive() {
    let (world, cluster) = world();
    let replacing = |world: &World| {
        let mut parameters = with(&[("member", "etcd-3"), ("host", "etcd-4")]);
        parameters.insert("take_backup".to_owned(), json!(false));
        let plan =
            planned(world, &cluster, "replace-member", &parameters).unwrap_or_else(|reason| panic!("{reason:#?}"));
        plan.summary.warnings.join("\n")
    };
    assert!(replacing(&world.fork()).contains("etcd-3 is healthy"));
    // Its client port leads elsewhere; it votes all the same.
    let moved = world.fork();
    let text = moved.read_file("etcd-3", ENV).unwrap().replace("http://etcd-3:2379", "http://10.0.0.3:2379");
    moved.write_file("etcd-3", ENV, &text);
    moved.kill_etcd("etcd-3");
    moved.advance(Duration::from_secs(30));
    let asked = replacing(&moved);
    assert!(asked.contains("etcd-3 may still be alive"), "{asked}");
    world.stop_etcd("etcd-3");
    world.advance(Duration::from_secs(30));
    let told = replacing(&world);
    assert!(told.contains("etcdops start etcd-3") && !told.contains("alive"), "{told}");
}

#[test]
fn stop_counts_as_a_loss_only_if_etcd_stays_stopped() {
    let (world, cluster) = world();
    world.take_backup("2026-11-20-1200-k3f9-take");
    let plan = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new())
        .unwrap_or_else(|reason| panic!("{reason:#?}"));
    let losses: Vec<&String> = plan.calls().filter_map(|(_, call)| call.loses.as_ref()).collect();
    assert!(losses.iter().all(|loss| !loss.contains("no longer serves")), "{losses:#?}");
    let plan =
        planned(&world, &cluster, "stop", &with(&[("hosts", "etcd-3")])).unwrap_or_else(|reason| panic!("{reason:#?}"));
    assert!(plan.calls().any(|(_, call)| call.loses.as_ref().is_some_and(|loss| loss.contains("no longer serves"))));
}

#[test]
fn replacement_on_a_blank_host_is_refused_and_the_hinted_removal_works() {
    for is_kubeadm in [true, false] {
        let builder = World::of("3.5.35".parse().unwrap(), 3);
        let (world, cluster) = if is_kubeadm { builder.static_pods().build() } else { builder.build() };
        for change in [World::stop_etcd, World::wipe_data, World::remove_unit] {
            change(&world, "etcd-3");
        }
        world.advance(Duration::from_secs(5));
        let member = with(&[("member", "etcd-3")]);
        let refusals =
            refused(&world, planned(&world, &cluster, "replace-member", &member), &["etcdops remove-member etcd-3"]);
        assert_eq!(refusals.len(), 1, "{refusals:#?}");
        assert_eq!(refusals[0].hint.as_ref().unwrap().to_string().contains("kubeadm join --control-plane"), is_kubeadm);
        let plan = planned(&world, &cluster, "remove-member", &member).unwrap_or_else(|reason| panic!("{reason:#?}"));
        let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
        assert_eq!((ending.outcome, world.members().len()), (RunOutcome::Done, 2));
    }
}

#[test]
fn a_member_whose_host_was_reinstalled_without_etcd_is_replaced_by_another() {
    let (world, cluster) = world();
    world.stop_etcd("etcd-3");
    world.remove_unit("etcd-3");
    let parameters = with(&[("member", "etcd-3"), ("host", "etcd-4")]);
    let plan = planned(&world, &cluster, "replace-member", &parameters).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let kept = KeptJournal::until(usize::MAX);
    let ending = carried_out(&world, &plan, &kept).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    let names: BTreeSet<String> = world.members().into_iter().map(|member| member.name).collect();
    assert_eq!(names, BTreeSet::from(["etcd-1", "etcd-2", "etcd-4"].map(str::to_owned)));
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

/// The other two vote, and do not answer here.
#[test]
fn unreachable_quorum_refuses_stops_and_is_not_reported_as_lost() {
    let (world, cluster) = world();
    for host in ["etcd-2", "etcd-3"] {
        let text = world.read_file(host, ENV).unwrap();
        let here = format!("http://{host}:2379");
        world.write_file(host, ENV, &text.replace(&here, "http://10.0.0.9:2379"));
        world.kill_etcd(host);
        world.advance(Duration::from_secs(30));
    }
    for name in ["restart", "stop"] {
        let prepared = planned(&world, &cluster, name, &with(&[("hosts", "etcd-1")]));
        let refusals = refused(&world, prepared, &["voters are reachable from this machine", "api: ssh"]);
        assert_eq!(refusals[0].accept.as_deref(), Some("quorum"));
    }
    let mut leaving = with(&[("member", "etcd-3")]);
    leaving.insert("take_backup".to_owned(), json!(false));
    let refusals = refused(
        &world,
        planned(&world, &cluster, "remove-member", &leaving),
        &["some of its members are unreachable from here"],
    );
    let hints = refusals.iter().filter_map(|one| one.hint.as_ref().map(ToString::to_string));
    assert!(!hints.into_iter().any(|hint| hint.contains("etcdops recover")), "{refusals:#?}");
}

#[test]
fn start_of_a_powered_off_host_does_not_suggest_dead() {
    let (world, cluster) = world();
    world.power_off("etcd-3");
    let refusals = planned(&world, &cluster, "start", &with(&[("hosts", "etcd-3")])).unwrap_err();
    let hints: Vec<String> =
        refusals.iter().filter_map(|refusal| refusal.hint.as_ref().map(ToString::to_string)).collect();
    let told = |part: &str| hints.iter().any(|hint| hint.contains(part));
    assert!(
        told("if etcd-3 is powered off, start it") && told("etcdops replace-member etcd-3") && !told("--dead"),
        "{hints:#?}"
    );
}
