//! The effect of settings on the next start, in the simulated world: a harmful start is refused, and unusual files are edited correctly.

use super::*;
use etcdops::engine::plan::request::Refusal;
use etcdops::op;
use etcdops::op::host::upgrade::SNAPSHOT_OVERRIDE;

const ENV: &str = "/etc/default/etcd";
const UNIT: &str = "/lib/systemd/system/etcd.service";

fn world() -> (World, ClusterConfig) {
    World::of("3.5.35".parse().unwrap(), 3).spare(1).build()
}

fn with(pairs: &[(&str, Value)]) -> BTreeMap<String, Value> {
    let pairs = pairs.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
    pairs.collect()
}

/// The environment file with one more line; its number.
fn add_line(world: &World, host: &str, line: &str) -> usize {
    let text = world.read_file(host, ENV).unwrap() + line + "\n";
    world.write_file(host, ENV, &text);
    text.lines().count()
}

fn refusals(world: &World, cluster: &ClusterConfig, name: &str, parameters: &BTreeMap<String, Value>) -> Vec<Refusal> {
    let prepared = planned(world, cluster, name, parameters);
    let refusals = prepared.err().unwrap_or_else(|| panic!("{name} is planned"));
    assert_eq!(world.change_count(), 0, "{name}");
    refusals
}

fn ends_well(world: &World, cluster: &ClusterConfig, name: &str, parameters: &BTreeMap<String, Value>) {
    let plan = planned(world, cluster, name, parameters).unwrap_or_else(|reason| panic!("{name}: {reason:#?}"));
    let kept = KeptJournal::until(usize::MAX);
    let ending = carried_out(world, &plan, &kept).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{name}: {ending:?}\n{:#?}", kept.events.lock().unwrap());
    assert_eq!(world.check_invariants(), Vec::<String>::new(), "{name}");
}

#[test]
fn force_new_cluster_setting_refuses_every_start() {
    let (world, cluster) = world();
    world.take_backup("early");
    let line = add_line(&world, "etcd-1", "ETCD_FORCE_NEW_CLUSTER=true");
    let message = format!("{ENV} line {line} has ETCD_FORCE_NEW_CLUSTER: the next start puts etcd-2 and etcd-3 out");
    let host = || with(&[("host", json!("etcd-1"))]);
    for (name, parameters) in [
        ("restart", restart_all()),
        ("debug-log-on", with(&[("hosts", json!("etcd-1"))])),
        ("backup-offline", host()),
        ("recover-from-backup", BTreeMap::new()),
    ] {
        let refusals = refusals(&world, &cluster, name, &parameters);
        let told = refusals.iter().find(|one| one.reason.contains(&message));
        let told = told.unwrap_or_else(|| panic!("{name}: {refusals:#?}"));
        assert!(told.hint.as_ref().unwrap().to_string().contains("remove the line"), "{told:?}");
        assert_eq!(told.accept, None, "{name}: it cannot be accepted");
    }
    world.stop_etcd("etcd-1");
    let start = refusals(&world, &cluster, "start", &with(&[("hosts", json!("etcd-1"))]));
    assert!(start.iter().any(|one| one.reason.contains(&message)), "{start:#?}");
}

#[test]
fn force_new_cluster_added_after_the_plan_refuses_the_run() {
    let (world, cluster) = world();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    add_line(&world, "etcd-2", "ETCD_FORCE_NEW_CLUSTER=1");
    let kept = KeptJournal::until(usize::MAX);
    let ending = carried_out(&world, &plan, &kept).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Refused, "{ending:?}");
    let told = format!("{:?}", kept.events.lock().unwrap());
    assert!(told.contains("has ETCD_FORCE_NEW_CLUSTER: the next start"), "{told}");
    assert_eq!(world.members().len(), 3);
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

#[test]
fn changed_data_dir_refuses_a_restart() {
    let (world, cluster) = world();
    let line = add_line(&world, "etcd-3", "ETCD_DATA_DIR=/srv/etcd");
    let refusals = refusals(&world, &cluster, "restart", &restart_all());
    let message = format!("{ENV} line {line} has ETCD_DATA_DIR=/srv/etcd: etcd runs on /var/lib/etcd/default");
    assert!(refusals.iter().any(|one| one.reason.contains(&message)), "{refusals:#?}");
}

#[test]
fn restart_removes_the_override_of_an_abandoned_upgrade() {
    let (world, cluster) = world();
    let settings = [("snapshot-count".to_owned(), "10".to_owned())].into();
    let op = op::SetOverride { name: SNAPSHOT_OVERRIDE.to_owned(), settings, no_restart: false };
    let call = Call {
        to: CallTarget::Host { host: "etcd-2".to_owned(), op: op.into(), tag: None },
        timeout: Span::seconds(10),
    };
    world.drive(world.perform(&call, &NoProgress)).unwrap().unwrap();
    assert!(world.state_summary().contains("snapshot-count"));
    ends_well(&world, &cluster, "restart", &restart_all());
    assert!(!world.state_summary().contains("snapshot-count"), "{}", world.state_summary());
}

#[test]
fn a_unit_that_starts_etcd_through_a_shell_is_configured_in_its_environment_file() {
    let (world, cluster) = world();
    let unit = "[Service]\nType=notify\nUser=etcd\nEnvironment=ETCD_DATA_DIR=/var/lib/etcd/default\nEnvironmentFile=-/etc/default/etcd\nExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /usr/bin/etcd\"\n";
    for host in ["etcd-1", "etcd-2", "etcd-3", "etcd-4"] {
        world.write_file(host, UNIT, unit);
    }
    world.stop_etcd("etcd-3");
    world.wipe_data("etcd-3");
    world.advance(Duration::from_secs(30));
    let parameters = with(&[("member", json!("etcd-3")), ("take_backup", json!(false))]);
    ends_well(&world, &cluster, "replace-member", &parameters);
    let parameters = with(&[("host", json!("etcd-4")), ("take_backup", json!(false))]);
    ends_well(&world, &cluster, "add-member", &parameters);
}

#[test]
fn ineffective_lines_in_the_environment_file_do_not_refuse_a_join() {
    let (world, cluster) = world();
    let parameters = with(&[("host", json!("etcd-4")), ("take_backup", json!(false))]);
    let odd = "[member]\nexport GOMAXPROCS=2\nloose\n";
    world.write_file("etcd-4", ENV, &format!("{odd}export ETCD_INITIAL_CLUSTER=x=http://x:2380\n"));
    let refusals = refusals(&world, &cluster, "add-member", &parameters);
    let message = "/etc/default/etcd line 4: `export ETCD_INITIAL_CLUSTER`";
    assert!(refusals[0].reason.contains(message), "{refusals:#?}");
    world.write_file("etcd-4", ENV, odd);
    ends_well(&world, &cluster, "add-member", &parameters);
    assert!(world.read_file("etcd-4", ENV).unwrap().starts_with(odd));
}

#[test]
fn initial_cluster_gets_unique_names_if_members_share_one() {
    let (world, cluster) = world();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.rename_member(host, "default");
    }
    world.stop_etcd("etcd-3");
    world.advance(Duration::from_secs(30));
    let parameters = with(&[("member", json!("etcd-3")), ("host", json!("etcd-4")), ("take_backup", json!(false))]);
    ends_well(&world, &cluster, "replace-member", &parameters);
    let listed = world.read_file("etcd-4", ENV).unwrap();
    assert!(
        listed.contains("etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-4=http://etcd-4:2380"),
        "{listed}"
    );
}

/// `endpoints` and `ssh` are enough: the rest is known from the members.
#[test]
fn a_member_is_replaced_with_the_smallest_inventory() {
    let (world, mut cluster) = world();
    for host in &mut cluster.hosts {
        (host.peer_url, host.client_url, host.data_dir) = (None, None, None);
    }
    world.stop_etcd("etcd-3");
    world.wipe_data("etcd-3");
    world.advance(Duration::from_secs(30));
    let parameters = with(&[("member", json!("etcd-3")), ("take_backup", json!(false))]);
    ends_well(&world, &cluster, "replace-member", &parameters);
    assert_eq!(world.members().iter().filter(|member| member.has_started()).count(), 3);
}
