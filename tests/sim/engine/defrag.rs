//! Defragmentations that do not fit on the disk, or that free too little space.

use super::fault_injection::{At, Told, is_done, told};
use super::*;

/// Of the data directories.
const DATA: &str = "/var/lib/etcd/default";
const USED: u64 = 1 << 30;

/// Three members of which `etcd-2` has so many bytes free.
fn world(free: u64) -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    world.grow_history(USED);
    world.add_disk("etcd-2", DATA, free);
    (world, cluster)
}

fn all(compact: bool) -> BTreeMap<String, Value> {
    BTreeMap::from([("min_gain".to_owned(), json!(0)), ("compact".to_owned(), json!(compact))])
}

fn run(world: &World, cluster: &ClusterConfig, compact: bool, accept: &[String]) -> Told {
    let plan = accepting(world, cluster, ("defrag", &all(compact)), accept);
    told(world, &plan.unwrap_or_else(|reason| panic!("{reason:#?}")), At::Begins("none"), |_| {})
}

#[test]
fn defrag_is_refused_without_space_for_a_second_database() {
    let (world, cluster) = world(USED);
    let refusals = planned(&world, &cluster, "defrag", &all(false)).expect_err("a refusal");
    assert_eq!(refusals.len(), 1, "{refusals:#?}");
    assert!(refusals[0].reason.contains("etcd-2 has only 1 GiB free for /var/lib/etcd/default"), "{refusals:#?}");
    assert_eq!(world.change_count(), 0);
    // A compaction makes it small enough.
    is_done(&run(&world, &cluster, true, &[]));
}

#[test]
fn the_history_is_kept_if_a_compaction_would_free_too_little() {
    let (world, cluster) = world(1 << 20);
    let refusals = planned(&world, &cluster, "defrag", &all(true)).expect_err("a refusal");
    assert!(refusals[0].reason.contains("etcd-2 has only 1 MiB free"), "{refusals:#?}");

    // The disk fills up after the plan is made.
    world.add_disk("etcd-2", DATA, USED);
    let plan = planned(&world, &cluster, "defrag", &all(true)).unwrap_or_else(|reason| panic!("{reason:#?}"));
    world.add_disk("etcd-2", DATA, 1 << 20);
    let told = told(&world, &plan, At::Begins("none"), |_| {});
    assert_ne!(told.ending.outcome, RunOutcome::Done);
    assert!(world.largest_database() > USED, "{:?}", told.ending);
}

#[test]
fn defrag_that_fills_the_disk_names_the_file_to_delete() {
    let (world, cluster) = world(22 << 20);
    let told = run(&world, &cluster, false, &["defrag_room".to_owned()]);
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    let (reason, hint) = told.failed.unwrap();
    assert!(reason.contains("no space left on device"), "{reason}");
    let hint = hint.unwrap();
    assert!(hint.contains("has left 22 MiB") && hint.contains("on etcd-2, while no defragmentation runs"), "{hint}");
    assert!(hint.ends_with(&format!(": rm {DATA}/member/snap/db.tmp.473421858")), "{hint}");
}

#[test]
fn the_plan_names_the_members_that_are_skipped() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let noted = |least: u32| {
        let parameters = BTreeMap::from([("min_gain".to_owned(), json!(least))]);
        let plan = planned(&world, &cluster, "defrag", &parameters).unwrap_or_else(|reason| panic!("{reason:#?}"));
        plan.summary.warnings.into_iter().find(|warning| warning.contains("skipped"))
    };
    assert_eq!(noted(10), None);
    let text = noted(50).expect("a warning");
    assert!(text.contains("50% reclaimable space are skipped: etcd-1, etcd-2, etcd-3."), "{text}");
}

#[test]
fn a_learner_that_cannot_be_stopped_makes_the_run_incomplete() {
    let (world, mut cluster) = World::of("3.5.30".parse().unwrap(), 3).spare(1).build();
    world.join("etcd-4", true);
    let left_out = |cluster: &ClusterConfig, min_gain: u32| {
        let parameters = BTreeMap::from([("min_gain".to_owned(), json!(min_gain))]);
        let plan = planned(&world, cluster, "defrag", &parameters).unwrap_or_else(|reason| panic!("{reason:#?}"));
        plan.summary.left_out.concat()
    };
    assert_eq!(left_out(&cluster, 0), "");

    cluster.hosts.clear();
    assert!(left_out(&cluster, 0).ends_with("cannot defragment a running learner: etcd-4."));
    assert_eq!(left_out(&cluster, 50), "");
}

#[test]
fn the_history_is_compacted_although_a_learner_rejects_that_request() {
    let (world, mut cluster) = World::of("3.5.30".parse().unwrap(), 3).spare(1).build();
    world.join("etcd-4", true);
    // Without its host the learner is not stopped, so the compaction is all that concerns it.
    cluster.hosts.clear();

    let told = run(&world, &cluster, true, &[]);
    assert!(told.failed.is_none(), "{:?}", told.failed);
    assert!(world.change_count() > 0);
}

#[test]
fn plan_warns_if_disk_space_cannot_be_checked() {
    let (world, mut cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let noted = |cluster: &ClusterConfig| {
        let plan = planned(&world, cluster, "defrag", &all(false)).unwrap_or_else(|reason| panic!("{reason:#?}"));
        plan.summary.warnings.iter().any(|warning| warning.contains("could not be checked"))
    };
    assert!(!noted(&cluster));
    cluster.hosts.clear();
    assert!(noted(&cluster));
}

/// Three members whose databases have more than their quota allows, whatever is done.
fn full() -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        let text = world.read_file(host, "/etc/default/etcd").unwrap();
        world.write_file(host, "/etc/default/etcd", &format!("{text}ETCD_QUOTA_BACKEND_BYTES=10000\n"));
        world.stop_etcd(host);
        world.start_etcd(host);
        world.advance(Duration::from_secs(30));
    }
    world.raise_alarm("etcd-1", "NOSPACE");
    (world, cluster)
}

#[test]
fn disarm_is_refused_over_quota_even_without_host_access() {
    let (world, mut cluster) = full();
    cluster.hosts.clear();
    let refusals = planned(&world, &cluster, "disarm-alarms", &BTreeMap::new()).expect_err("a refusal");
    let message = "its quota is 9.8 KiB: etcd would raise the alarm again";
    assert!(refusals.iter().any(|refusal| refusal.reason.contains(message)), "{refusals:#?}");
}

#[test]
fn a_database_that_stays_above_its_quota_keeps_the_alarm() {
    let (world, cluster) = full();
    let told = run(&world, &cluster, true, &[]);
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    let (reason, hint) = told.failed.unwrap();
    assert!(reason.contains("its quota is 9.8 KiB: etcd would raise the alarm again at the next write"), "{reason}");
    let hint = hint.unwrap();
    assert!(hint.starts_with("delete keys (etcdops top") && hint.contains("raise quota-backend-bytes"), "{hint}");
    assert!(!world.write(), "the alarm stays");
}
