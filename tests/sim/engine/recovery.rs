//! Recoveries from a backup and from a survivor, from the plan to the end.

use super::*;
use etcdops::cluster::member::Id;
use etcdops::cluster::runs::summary::Effect;
use etcdops::engine::plan::types::PlannedStep;
use etcdops::engine::run::{left_behind, summary};
use etcdops::op::host::Restore;
use etcdops::op::{CallError, Fault, HostResponse, Reply};

const ENV: &str = "/etc/default/etcd";

/// Three members, of which there is a backup, and a spare host.
fn backed_up() -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).spare(1).build();
    world.allow_quorum_loss();
    world.take_backup("own");
    (world, cluster)
}

#[track_caller]
fn recovered(world: &World, cluster: &ClusterConfig, runbook: &str, parameters: &[(&str, &str)]) -> Plan {
    let parameters = parameters.iter().map(|(name, value)| ((*name).to_owned(), json!(value)));
    let plan = planned(world, cluster, runbook, &parameters.collect()).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let kept = KeptJournal::until(usize::MAX);
    let ending = carried_out(world, &plan, &kept).unwrap();
    let events = kept.events.lock().unwrap();
    let last = &events[events.len().saturating_sub(9)..];
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}\n{last:#?}");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
    *plan
}

/// The hosts on which a step does something.
fn hosts_of(plan: &Plan, path: &str) -> Vec<String> {
    let step = plan.steps.iter().find(|step| step.path == path).unwrap();
    step.calls.iter().filter_map(|call| call.host.clone()).collect()
}

/// The data loss and the warnings.
fn warnings(plan: &Plan) -> String {
    let summary = &plan.summary;
    summary.data_loss.iter().chain(&summary.warnings).cloned().collect::<Vec<_>>().join("\n")
}

#[test]
fn a_restore_explains_a_loss_only_once_every_host_has_the_new_data() {
    let (world, cluster) = backed_up();
    let plan = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new()).unwrap();
    let kept = KeptJournal::until(usize::MAX);
    carried_out(&world, &plan, &kept).unwrap();
    let swap = plan.steps.iter().find(|step| step.path.ends_with("/swap")).unwrap();
    let mut state = State::default();
    for event in kept.events.lock().unwrap().iter() {
        state.apply(&plan, event);
        let effects = summary::summarize_run(&plan, &state).changes.effects;
        assert_eq!(effects.contains(&Effect::ReplacesData), state.is_done(&swap.path), "{:?}", event.kind);
    }
    assert!(state.is_done(&swap.path));
}

#[test]
fn wal_dir_inside_the_data_directory_is_restored_with_it() {
    let (world, cluster) = backed_up();
    world.stop_etcd("etcd-2");
    let text = world.read_file("etcd-2", ENV).unwrap();
    world.write_file("etcd-2", ENV, &format!("{text}ETCD_WAL_DIR=/var/lib/etcd/default/wal\n"));
    world.start_etcd("etcd-2");
    let plan = recovered(&world, &cluster, "recover-from-backup", &[]);
    let restore = plan.steps.iter().find(|step| step.path == "prepared/restore").unwrap();
    let made = &restore.calls[1].action.with;
    let into = made["into"].as_str().unwrap();
    assert_eq!(made["wal_into"], format!("{into}/wal"));
    assert!(restore.calls[0].action.with["wal_into"].is_null());
}

#[test]
fn restored_members_start_in_parallel_unless_one_checks_for_corruption() {
    let starts = |world: &World, cluster: &ClusterConfig| {
        let plan = recovered(world, cluster, "recover-from-backup", &[]);
        let starts = plan.steps.iter().filter(|step| step.calls.iter().any(|call| call.action.name == "service.start"));
        starts.map(|step| (step.calls.len(), step.at_once)).collect::<Vec<_>>()
    };
    for (version, setting, at_once) in [
        ("3.5.35", "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=false", None),
        ("3.5.35", "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true", Some(1)),
        ("3.6.16", "ETCD_FEATURE_GATES=CompactHashCheck=true,InitialCorruptCheck=false", None),
        ("3.6.16", "ETCD_FEATURE_GATES=CompactHashCheck=false,InitialCorruptCheck=true", Some(1)),
    ] {
        let (world, cluster) = World::of(version.parse().unwrap(), 3).build();
        world.allow_quorum_loss();
        world.take_backup("own");
        world.write_file("etcd-2", ENV, &format!("{}{setting}\n", world.read_file("etcd-2", ENV).unwrap()));
        assert_eq!(starts(&world, &cluster), [(3, at_once)], "{setting}");
    }
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).static_pods().build();
    world.allow_quorum_loss();
    world.take_backup("own");
    assert_eq!(starts(&world, &cluster), [(3, Some(1))], "static pods");
}

#[test]
fn host_without_etcd_is_skipped_unless_such_hosts_form_a_quorum() {
    let (world, cluster) = backed_up();
    // A machine that only has the tools.
    world.remove_unit("etcd-4");
    let lost = world.fork();
    for host in ["etcd-2", "etcd-3"] {
        lost.stop_etcd(host);
        lost.wipe_data(host);
    }
    let plan = recovered(&lost, &cluster, "recover-from-survivor", &[]);
    assert_eq!(hosts_of(&plan, "frozen/clients/old/stop"), ["etcd-1", "etcd-2", "etcd-3"]);
    assert!(warnings(&plan).contains("missing or masked on etcd-4, so nothing is fenced"));

    // etcd was taken from it, its data was not.
    world.stop_etcd("etcd-3");
    world.remove_unit("etcd-3");
    // Two such hosts would be the old quorum at their next boot.
    let both = world.fork();
    both.stop_etcd("etcd-2");
    both.remove_unit("etcd-2");
    let alone = BTreeMap::from([("members".to_owned(), json!("etcd-1"))]);
    let refusals = planned(&both, &cluster, "recover-from-backup", &alone).unwrap_err();
    let words = "unit that the inventory names does not exist on etcd-2 and etcd-3";
    assert!(refusals.len() == 1 && refusals[0].reason.contains(words), "{refusals:#?}");
    let plan = recovered(&world, &cluster, "recover-from-backup", &[("members", "etcd-1,etcd-2")]);
    assert_eq!(hosts_of(&plan, "frozen/clients/old/stop"), ["etcd-1", "etcd-2"]);
    assert!(warnings(&plan).contains("masked on etcd-3 and etcd-4"));
}

#[test]
fn an_empty_spare_host_is_left_alone_by_a_recovery_from_a_survivor() {
    let (world, cluster) = backed_up();
    for host in ["etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    let plan = recovered(&world, &cluster, "recover-from-survivor", &[]);
    assert!(plan.calls().all(|(_, call)| call.host.as_deref() != Some("etcd-4")), "{:?}", plan.hosts());
    assert_eq!(hosts_of(&plan, "frozen/clients/old/stop"), ["etcd-1", "etcd-2", "etcd-3"]);
}

#[test]
fn v2_restore_leaves_out_a_host_without_etcd() {
    let (world, cluster) = World::of("3.4.23".parse().unwrap(), 3).build();
    world.allow_quorum_loss();
    world.take_offline_backup("v2", "etcd-1");
    world.stop_etcd("etcd-3");
    world.remove_unit("etcd-3");
    recovered(&world, &cluster, "recover-from-v2-backup", &[("backup", "v2"), ("host", "etcd-1")]);
    assert_eq!(world.members().len(), 2);
}

/// The world, in which the bastion reaches only the client port of etcd-1, and the databases lag one write behind.
struct PartlyReachable<'a>(&'a World);

impl Transport for PartlyReachable<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> transport::FutureReply<'a> {
        Box::pin(async move {
            if let CallTarget::Etcd { endpoint, .. } = &call.to
                && !endpoint.contains("etcd-1")
            {
                return Err(CallError::new(Fault::Connect, "connect", endpoint.as_str(), "no route to host"));
            }

            let mut reply = self.0.perform(call, watch).await?;
            if let Reply::Host(HostResponse::DataDir(data_dir)) = &mut reply {
                data_dir.revision -= 1;
            }
            Ok(reply)
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.0.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.0.pause(how_long)
    }
}

#[test]
fn a_v2_restore_keeps_the_failover_of_patroni_if_only_a_read_shows_the_quorum() {
    let (world, cluster) = World::of("3.4.23".parse().unwrap(), 3).build();
    world.add_patroni_data();
    world.take_offline_backup("v2", "etcd-1");
    for _ in 0..3 {
        assert!(world.write());
    }
    world.advance(Duration::from_secs(60));

    let parameters = BTreeMap::from([("backup".to_owned(), json!("v2")), ("host".to_owned(), json!("etcd-1"))]);
    let plan = through(&world, &PartlyReachable(&world), &cluster, ("recover-from-v2-backup", &parameters), &[])
        .unwrap_or_else(|reason| panic!("{reason:#?}"));

    assert!(!plan.baseline.model.has_quorum());
    let warnings = warnings(&plan);
    assert!(warnings.contains("has quorum and is serving"), "{warnings}");
    assert!(warnings.contains("keeps its failover settings"), "{warnings}");
}

/// The world, with databases of this size.
struct Filled<'a>(&'a World, u64);

impl Transport for Filled<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> transport::FutureReply<'a> {
        Box::pin(async move {
            let mut reply = self.0.perform(call, watch).await?;
            if let Reply::Host(HostResponse::DataDir(data_dir)) = &mut reply {
                data_dir.db_size = self.1;
            }
            Ok(reply)
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.0.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.0.pause(how_long)
    }
}

/// The plan to grow again from a database of this size on etcd-1.
fn from_survivor(size: u64) -> Plan {
    let (world, cluster) = backed_up();
    for host in ["etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    world.stop_etcd("etcd-1");
    let asked = ("recover-from-survivor", &BTreeMap::new());
    *through(&world, &Filled(&world, size), &cluster, asked, &[]).unwrap_or_else(|reason| panic!("{reason:#?}"))
}

#[test]
fn joining_hosts_need_disk_space_for_the_database_of_the_survivor() {
    let plan = from_survivor(20_480);
    let room = |host: &str| {
        let mut wanted = plan.requires.iter().map(|check| &check.condition);
        let disk = wanted.find(|condition| condition.name == "disk" && condition.with["of"] == json!([host]));
        let room = &disk.unwrap().with;
        (room["free"].as_u64().unwrap(), room["log"].as_u64().unwrap())
    };
    let (database, wal) = (20_480, 134_217_728);
    assert_eq!([room("etcd-2"), room("etcd-3")], [(database * 2, wal); 2]);
}

#[test]
fn large_offline_backup_is_fetched_after_the_joins() {
    for (size, path) in [(8 << 20, "frozen/grow[etcd-2]/next/fetch"), (32 << 20, "fetch_late")] {
        let plan = from_survivor(size);
        let is_fetch = |step: &&PlannedStep| step.calls.iter().any(|call| call.action.name == "backup.fetch");
        let found: Vec<&str> = plan.steps.iter().filter(is_fetch).map(|step| step.path.as_str()).collect();
        assert_eq!(found, [path]);
    }
}

#[test]
fn debug_logging_on_the_survivor_does_not_block_a_recovery() {
    let (world, cluster) = backed_up();
    world.enable_debug_log("etcd-1", Duration::from_hours(24));
    for host in ["etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    recovered(&world, &cluster, "recover-from-survivor", &[]);
    assert!(world.is_debug_logging("etcd-1"), "it lasts as long as was asked for");
}

#[test]
fn plan_warns_of_unmounted_disks_if_a_member_has_no_data() {
    let (world, cluster) = backed_up();
    let question = || {
        let plan = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new()).unwrap();
        warnings(&plan)
    };
    assert!(!question().contains("No data was found"), "the spare host never had any");
    world.stop_etcd("etcd-2");
    world.wipe_data("etcd-2");
    assert!(question().contains("No data was found on etcd-2. Check for unmounted disks"), "{}", question());
}

/// An operator had masked etcd there.
#[test]
fn masked_unit_refuses_only_plans_that_start_it() {
    let (world, cluster) = backed_up();
    world.mask_unit("etcd-4");
    let plan = recovered(&world.fork(), &cluster, "recover-from-backup", &[]);
    assert_eq!(hosts_of(&plan, "frozen/clients/old/stop"), ["etcd-1", "etcd-2", "etcd-3"]);

    world.stop_etcd("etcd-3");
    world.mask_unit("etcd-3");
    let refusals = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new()).unwrap_err();
    assert!(refusals.iter().any(|refusal| refusal.reason.contains("etcd-3: its unit is masked")), "{refusals:#?}");
    recovered(&world, &cluster, "remove-member", &[("member", "etcd-3")]);
    assert_eq!(world.members().len(), 2);
}

/// A recovery was given up, and the spare host, which never was a member, is masked.
#[test]
fn masked_spare_host_does_not_block_lifting_the_fences() {
    let (world, cluster) = backed_up();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.fence(host);
    }
    world.mask_unit("etcd-4");
    recovered(&world, &cluster, "recover-start", &[]);
}

/// Up to 3.5.24 the forced start leaves a learner in the list.
#[test]
fn learner_left_by_force_new_cluster_is_removed() {
    let (world, cluster) = World::of("3.5.16".parse().unwrap(), 3).spare(1).build();
    world.allow_quorum_loss();
    world.join("etcd-4", true);
    for host in ["etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    recovered(&world, &cluster, "recover-from-survivor", &[]);
    let members = world.members();
    assert!(members.len() == 4 && members.iter().all(|member| !member.learner), "{members:?}");
}

#[test]
fn revision_is_raised_above_the_backups_of_every_cluster_id() {
    let (world, cluster) = backed_up();
    world.change_backups(|all| {
        let mut later = all[0].clone();
        later.manifest.name = "after-a-restore".to_owned();
        later.manifest.source.cluster_id = Some(Id(0xf00d));
        later.manifest.content.revision = 1_000_000_007;
        all.push(later);
    });
    let bump = |options: Value| {
        let parameters = BTreeMap::from([("backup".to_owned(), json!("own")), ("options".to_owned(), options)]);
        let plan = planned(&world, &cluster, "recover-from-backup", &parameters).unwrap();
        let question = warnings(&plan);
        let restore = plan.steps.iter().find(|step| step.path == "prepared/restore").unwrap();
        (restore.calls[0].action.with["bump"].clone(), question)
    };
    assert_eq!(bump(json!({"raise": true})).0, 2_000_000_014_u64);
    let (_, told) = bump(json!({"bump": 1000}));
    assert!(told.contains("below the highest known revision"), "{told}");
    // The loss is counted in this cluster's own revisions.
    assert!(told.contains("(none known)"), "{told}");
}

/// It was removed from the cluster, say, and started by hand since.
#[test]
fn an_etcd_with_unknown_data_is_stopped_with_the_others() {
    let (world, cluster) = backed_up();
    world.write_file("etcd-4", ENV, "ETCD_DATA_DIR=default.etcd\n");
    let plan = recovered(&world, &cluster, "recover-from-backup", &[]);
    assert_eq!(hosts_of(&plan, "frozen/clients/old/stop").len(), 4);
}

/// `member update` moved a peer to another URL, and etcd minds no more what its unit advertised at the beginning.
#[test]
fn restore_needs_the_peer_url_on_which_a_member_listens() {
    let (world, mut cluster) = backed_up();
    world.stop_etcd("etcd-3");
    let text = world.read_file("etcd-3", ENV).unwrap();
    let moved = text.replace("LISTEN_PEER_URLS=\"http://etcd-3:2380\"", "LISTEN_PEER_URLS=\"http://etcd-3:2390\"");
    world.write_file("etcd-3", ENV, &moved);
    let members = BTreeMap::from([("members".to_owned(), json!("etcd-1,etcd-2,etcd-3"))]);
    let refusals = planned(&world, &cluster, "recover-from-backup", &members).unwrap_err();
    let [refusal] = refusals.as_slice() else {
        panic!("{refusals:#?}");
    };
    assert!(refusal.reason.contains("a call to http://etcd-3:2380 would not reach it"), "{}", refusal.reason);
    assert!(refusal.hint.as_ref().unwrap().to_string().contains("`peer_url:` of etcd-3"));

    let host = cluster.hosts.iter_mut().find(|host| host.name == "etcd-3").unwrap();
    host.peer_url = Some("http://etcd-3:2390".to_owned());
    let plan = recovered(&world, &cluster, "recover-from-backup", &[("members", "etcd-1,etcd-2,etcd-3")]);
    let restore = plan.steps.iter().find(|step| step.path == "prepared/restore").unwrap();
    let members = restore.calls[0].action.with["initial_cluster"].as_str().unwrap();
    assert!(members.ends_with("etcd-3=http://etcd-3:2390"), "{members}");
}

/// The state that an older etcdops left, killed before the swap: its proof was in a folder that etcd's account could write to.
#[test]
fn directory_with_only_a_legacy_stamp_is_moved_aside_and_restored_again() {
    let (world, cluster) = backed_up();
    let plan = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new()).unwrap();
    let fenced = |kind: &EventKind| matches!(kind, EventKind::StepEnded { step, .. } if step.ends_with("fenced"));
    let kept = killed_behind(&world, &plan, fenced);
    let step = plan.steps.iter().find(|step| step.path == "prepared/restore").unwrap();
    let into = step.calls[0].action.with["into"].as_str().unwrap();
    let proof = Restore::stamp_path("/var/lib/etcdops", into);
    let stamp = world.read_file("etcd-1", &proof).unwrap();
    world.write_file("etcd-1", &Restore::legacy_stamp_path(into), &stamp);
    world.write_file("etcd-1", &proof, "");
    let ending = carried_out(&world, &plan, &kept).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
    assert!(world.read_file("etcd-1", &Restore::unverified_path(into)).is_some());
    assert!(world.read_file("etcd-2", &Restore::unverified_path(into)).is_none());
}

/// Until then nobody may serve: `resume` looks whether the old members are back before it asks.
#[test]
fn recovery_expects_the_cluster_to_stay_down_until_it_is_replaced() {
    let (lost, cluster) = backed_up();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        lost.stop_etcd(host);
    }
    for host in ["etcd-1", "etcd-2"] {
        lost.wipe_data(host);
    }
    let survivor = [("survivor", "etcd-3")];
    for (runbook, parameters, replaces) in
        [("recover-from-survivor", &survivor[..], "/forced/start"), ("recover-from-backup", &survivor[..0], "/swap")]
    {
        let plan = recovered(&lost.fork(), &cluster, runbook, parameters);
        for (step, silent) in [("clients/old/stop", true), (replaces, false)] {
            let ends =
                |kind: &EventKind| matches!(kind, EventKind::StepEnded { step: path, .. } if path.ends_with(step));
            let kept = killed_behind(&lost.fork(), &plan, ends);
            let events = kept.events.lock().unwrap();
            let state = State::from_events(&plan, events.iter().map(|record| &**record));
            assert_eq!(left_behind::expects_cluster_down(&plan, &state), silent, "{runbook} after {step}");
            assert!(!left_behind::list_blockers(&plan, &state).is_empty(), "{runbook} after {step}");
        }
    }
}

#[test]
fn restore_deletes_the_uploaded_backup_from_the_hosts() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.take_backup("early");
    let plan = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new()).unwrap();
    let sent = format!("/var/lib/etcdops/{}/files/early.db", plan.run);
    world.start_trace();
    let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    let trace = world.trace();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        let upload = format!("upload {sent} on {host}: Host(Done)");
        assert!(trace.iter().any(|line| line.contains(&upload)), "{trace:#?}");
        assert_eq!(world.read_file(host, &sent), None, "{host}");
    }
}

/// etcd 3.4.23 reports the hash of such a store only for its latest revision.
#[test]
fn fully_compacted_backup_is_restored() {
    for version in ["3.4.23", "3.5.35"] {
        let (world, cluster) = World::of(version.parse().unwrap(), 3).build();
        world.write();
        world.compact();
        world.take_backup("early");
        let plan = planned(&world, &cluster, "recover-from-backup", &BTreeMap::new()).unwrap();
        let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
        assert_eq!(ending.outcome, RunOutcome::Done, "{version}: {ending:?}");
    }
}
