//! Refusals before any change: refused plans and their reasons.

use std::collections::BTreeSet;

use super::*;
use crate::world::BINARY_DIR;
use etcdops::cluster::host::{Install, Shell};
use etcdops::engine::plan::request::Refusal;

const ENV: &str = "/etc/default/etcd";
const UNIT: &str = "/lib/systemd/system/etcd.service";

fn world() -> (World, ClusterConfig) {
    World::of("3.5.35".parse().unwrap(), 3).spare(1).build()
}

fn with(pairs: &[(&str, &str)]) -> BTreeMap<String, Value> {
    let pairs = pairs.iter().map(|(name, value)| ((*name).to_owned(), json!(value)));
    pairs.collect()
}

fn adding() -> BTreeMap<String, Value> {
    let mut parameters = with(&[("host", "etcd-4")]);
    parameters.insert("take_backup".to_owned(), json!(false));
    parameters
}

/// Refused, with each of these words somewhere, and nothing has changed.
fn refused(world: &World, prepared: PlanResult, words: &[&str]) -> Vec<Refusal> {
    let refusals = prepared.expect_err("a refusal");
    let all: Vec<String> =
        refusals.iter().map(|one| format!("{} {}", one.reason, one.hint.as_deref().unwrap_or_default())).collect();
    for word in words {
        assert!(all.iter().any(|one| one.contains(word)), "{word}: {all:#?}");
    }
    assert_eq!(world.change_count(), 0);
    refusals
}

#[test]
fn too_little_disk_where_the_data_lies_and_a_wrong_clock_are_told_at_once() {
    let (world, cluster) = world();
    world.add_disk("etcd-4", "/var/lib/etcd", 1 << 20);
    world.skew_clock("etcd-4", 120_000);
    let refusals = refused(
        &world,
        planned(&world, &cluster, "add-member", &adding()),
        &["etcd-4 has only 1 MiB free for /var/lib/etcd/default", "etcd-4"],
    );
    assert_eq!(refusals.len(), 2, "the disk and the clock: {refusals:#?}");
}

#[test]
fn a_data_directory_that_the_inventory_does_not_know_is_the_one_that_counts() {
    let (world, cluster) = world();
    world.write_file("etcd-4", ENV, "ETCD_DATA_DIR=/srv/etcd\n");
    world.set_dir_owner("etcd-4", "/srv", "etcd:etcd");
    world.add_disk("etcd-4", "/srv", 1 << 20);
    let prepared = planned(&world, &cluster, "add-member", &adding());
    refused(&world, prepared, &["etcd-4 has only 1 MiB free for /srv/etcd"]);
}

#[test]
fn no_etcd_is_stopped_for_a_copy_for_which_there_is_no_room() {
    let (world, cluster) = world();
    world.add_disk("etcd-3", "/var/lib/etcdops", 4096);
    let copy = planned(&world, &cluster, "backup-offline", &with(&[("host", "etcd-3")]));
    refused(&world, copy, &["etcd-3 has only 4 KiB free for /var/lib/etcdops"]);
    world.set_backup_store_free_space(4096);
    let copy = planned(&world, &cluster, "backup-offline", &with(&[("host", "etcd-2")]));
    refused(&world, copy, &["this machine has only 4 KiB free for backups"]);
    world.allow_quorum_loss();
    for host in ["etcd-1", "etcd-2"] {
        world.destroy_host(host);
    }
    world.stop_etcd("etcd-3");
    let survivor = planned(&world, &cluster, "recover-from-survivor", &with(&[("survivor", "etcd-3")]));
    refused(&world, survivor, &["etcd-3 has only 4 KiB free for /var/lib/etcdops"]);
}

#[test]
fn a_host_that_is_off_is_named_with_the_next_command() {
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

/// The programs that are sent, those that they replace and those that are installed, and two files of etcd's log.
#[test]
fn no_program_is_sent_to_a_disk_that_etcd_needs() {
    let install = Some(Install::Binaries(BINARY_DIR.to_owned()));
    let upgrade = |free: u64| {
        let (world, cluster) = World::of("3.5.16".parse().unwrap(), 3).build();
        let cluster = ClusterConfig { install: install.clone(), ..cluster };
        world.add_disk("etcd-2", "/", free);
        let mut parameters = with(&[("to", "3.5.35")]);
        parameters.insert("take_backup".to_owned(), json!(false));
        let prepared = planned(&world, &cluster, "upgrade", &parameters);
        (world, prepared)
    };
    let needed = (3 * 25 + 2 * 64 + 1) << 20;
    let (world, prepared) = upgrade(needed - 1);
    refused(&world, prepared, &["etcd-2 has only 204 MiB free for ", "etcdops clean"]);
    let (_, prepared) = upgrade(needed);
    let plan = prepared.expect("there is room");
    let sending = plan.steps.iter().filter(|step| step.path.ends_with("/programs"));
    let hosts: Vec<usize> = sending.map(|step| step.calls.len()).collect();
    assert_eq!(hosts, [1, 1, 1], "one host after another");
}

#[test]
fn an_unknown_data_directory_is_not_taken_for_an_empty_one() {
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
fn a_removed_host_is_not_started_and_the_advice_is_to_add_it_again() {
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
fn no_plan_touches_a_host_whose_ssh_leads_to_another_member() {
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
fn only_a_healthy_voter_is_planned_to_lead() {
    let (world, cluster) = world();
    let plan = |to: &str| planned(&world, &cluster, "move-leader", &with(&[("to", to)]));
    assert!(plan("etcd-2").is_ok());
    refused(&world, plan("etcd-4"), &["there is no member `etcd-4`"]);
    world.stop_etcd("etcd-2");
    refused(&world, plan("etcd-2"), &["etcd-2 cannot become leader"]);
}

#[test]
fn a_member_on_an_unknown_host_is_named_and_must_be_accepted() {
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
fn a_peer_url_that_leads_nowhere_or_cannot_be_written_is_refused_before_anything_changes() {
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
fn a_member_that_only_this_machine_cannot_see_is_not_taken_for_dead() {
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
fn etcd_that_runs_again_at_the_end_is_no_loss() {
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
fn a_certificate_that_has_ended_is_found_before_a_recovery_stops_anything() {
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
fn a_peer_url_that_etcd_cannot_read_is_never_sent() {
    let (world, cluster) = world();
    let parameters = with(&[("member", "etcd-3"), ("peer_url", "http://etcd-3:2390/etcd")]);
    let prepared = planned(&world, &cluster, "update-member", &parameters);
    refused(&world, prepared, &["etcd cannot read the peer URL `http://etcd-3:2390/etcd`"]);
}

#[test]
fn what_is_to_be_done_on_a_host_that_the_inventory_lacks_says_what_to_add() {
    let (world, mut cluster) = world();
    cluster.hosts.retain(|host| host.name != "etcd-3");
    let parameters = with(&[("member", "etcd-3"), ("peer_url", "http://etcd-3:2390")]);
    let prepared = planned(&world, &cluster, "update-member", &parameters);
    refused(&world, prepared, &["the inventory has no host for it: add that under `hosts:`"]);
}

#[test]
fn an_etcd_in_another_unit_is_told_while_it_is_still_a_member() {
    let (world, cluster) = world();
    world.remove_unit("etcd-3");
    let removal = planned(&world, &cluster, "remove-member", &with(&[("member", "etcd-3")]));
    refused(&world, removal, &["port 2379 and 2380 of etcd-3, and there is no unit `etcd`"]);
}

#[test]
fn a_host_without_the_unit_is_refused_with_the_line_that_names_another_unit() {
    let (world, cluster) = world();
    world.remove_unit("etcd-3");
    for runbook in ["start", "stop", "restart"] {
        let prepared = planned(&world, &cluster, runbook, &with(&[("hosts", "etcd-3")]));
        refused(&world, prepared, &["there is no unit `etcd`", "service: {unit: …}"]);
    }
}

#[test]
fn a_blank_host_is_refused_once_and_the_advised_removal_works() {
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
        assert_eq!(refusals[0].hint.as_ref().unwrap().contains("kubeadm join --control-plane"), is_kubeadm);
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

/// Members whose names and URLs lead to no host of the inventory, or to two.
fn strangely_called() -> (World, ClusterConfig) {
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
fn a_stop_costs_the_quorum_also_where_only_its_answers_tell_on_which_host_a_member_is() {
    let (world, cluster) = strangely_called();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let ending = carried_out(&world.fork(), &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    world.stop_etcd("etcd-3");
    world.advance(Duration::from_secs(30));
    let prepared = planned(&world, &cluster, "stop", &with(&[("hosts", "etcd-1")]));
    let refusals = refused(&world, prepared, &["quorum would be lost"]);
    assert_eq!(refusals[0].accept.as_deref(), Some("quorum"));
}

/// The other two vote, and do not answer here.
#[test]
fn a_quorum_that_is_out_of_sight_is_neither_taken_for_lost_nor_put_at_stake() {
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
    let hints = refusals.iter().filter_map(|one| one.hint.as_deref());
    assert!(!hints.into_iter().any(|hint| hint.contains("etcdops recover")), "{refusals:#?}");
}

#[test]
fn an_etcd_that_may_be_any_member_is_not_stopped_unasked() {
    let (world, mut cluster) = strangely_called();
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
fn a_host_that_is_off_is_not_to_be_declared_dead_for_a_start() {
    let (world, cluster) = world();
    world.power_off("etcd-3");
    let refusals = planned(&world, &cluster, "start", &with(&[("hosts", "etcd-3")])).unwrap_err();
    let hints: Vec<&str> = refusals.iter().filter_map(|refusal| refusal.hint.as_deref()).collect();
    let told = |part: &str| hints.iter().any(|hint| hint.contains(part));
    assert!(
        told("if etcd-3 is powered off, start it") && told("etcdops replace-member etcd-3") && !told("--dead"),
        "{hints:#?}"
    );
}

#[test]
fn settings_that_are_not_understood_refuse_an_override_and_give_no_advice() {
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
