//! The settings during an upgrade: validation, the time of each edit, and rollback.

use super::*;
use crate::world::BINARY_DIR;

const ENV_FILE: &str = "/etc/default/etcd";
const UNIT: &str = "/lib/systemd/system/etcd.service";
const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn cluster_with(version: &str, lines: &str) -> (World, ClusterConfig) {
    let (world, cluster) = World::of(version.parse().unwrap(), 3).build();
    for host in HOSTS {
        world.write_file(host, ENV_FILE, &(world.read_file(host, ENV_FILE).unwrap() + lines));
    }
    (world, cluster)
}

fn settings(world: &World) -> [String; 3] {
    HOSTS.map(|host| world.read_file(host, ENV_FILE).unwrap())
}

/// `source`: `binaries` or `command`.
fn parameters(to: &str, source: &str) -> BTreeMap<String, Value> {
    let parameters = [("to", json!(to)), (source, json!(BINARY_DIR)), ("take_backup", json!(false))];
    parameters.map(|(name, value)| (name.to_owned(), value)).into()
}

fn run(world: &World, plan: &Plan) -> RunResult {
    carried_out(world, plan, &KeptJournal::until(usize::MAX)).unwrap()
}

#[test]
fn a_setting_that_the_new_binary_rejects_refuses_the_plan() {
    let (world, cluster) = cluster_with("3.5.35", "ETCD_IMAGE_TAG=v3\nETCD_VENDOR_ACL_FILE=/acl\n");
    let line = settings(&world)[1].lines().count();
    let refusals = planned(&world, &cluster, "upgrade", &parameters("3.6", "binaries")).unwrap_err();
    let reason = &refusals[0].reason;
    assert!(reason.contains(&format!("etcd-2: --vendor-acl-file ({ENV_FILE} line {line})")), "{reason}");
    assert!(!reason.contains("image-tag"), "{reason}");
    assert_eq!(world.change_count(), 0);
}

#[test]
fn hosts_validate_the_settings_if_the_plan_cannot() {
    let (world, cluster) = cluster_with("3.5.35", "ETCD_VENDOR_ACL_FILE=/acl\nETCD_PROXY=off\n");
    let before = settings(&world);
    let plan = planned(&world, &cluster, "upgrade", &parameters("3.6.16", "command")).unwrap();
    let warnings = plan.summary.warnings.join(" ");
    assert!(warnings.contains("The settings are not validated yet"), "{warnings}");
    let journal = KeptJournal::until(usize::MAX);
    assert_eq!(carried_out(&world, &plan, &journal).unwrap().outcome, RunOutcome::Failed);
    let events = format!("{:?}", journal.events.lock().unwrap());
    assert!(events.contains("does not support these settings: --vendor-acl-file"), "{events}");
    assert_eq!(settings(&world), before, "no host keeps an edit for a version that it does not run");
}

#[test]
fn an_upgrade_from_3_3_keeps_requiring_client_certificates() {
    let (world, cluster) = cluster_with("3.3.25", "ETCD_CA_FILE=/ca.crt\n");
    let plan = planned(&world, &cluster, "upgrade", &parameters("3.4", "binaries")).unwrap();
    assert_eq!(run(&world, &plan).outcome, RunOutcome::Done);
    for text in settings(&world) {
        let text = text.replace('"', "");
        assert!(
            text.contains("\nETCD_TRUSTED_CA_FILE=/ca.crt\n") && text.contains("\nETCD_CLIENT_CERT_AUTH=true\n"),
            "{text}"
        );
    }
}

#[test]
fn the_v2_api_is_disabled_on_all_members_before_the_first_one_runs_3_6() {
    let (world, cluster) = cluster_with("3.5.35", "DAEMON_ARGS=\"--enable-v2 --snapshot-count=500\"\n");
    for host in HOSTS {
        let unit = world.read_file(host, UNIT).unwrap();
        world.write_file(host, UNIT, &unit.replace("/usr/bin/etcd", "/usr/bin/etcd $DAEMON_ARGS"));
    }
    let plan = planned(&world, &cluster, "upgrade", &parameters("3.6", "binaries")).unwrap();
    let position = |id: &str| plan.steps.iter().position(|step| step.path.ends_with(id)).unwrap();
    assert!(position("/v2_api") < position("/raft_snapshot"));
    assert_eq!(plan.steps[position("/v2_api")].calls.len(), 3);
    let ending = run(&world, &plan);
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    for text in settings(&world) {
        let arguments = text.lines().find(|line| line.starts_with("DAEMON_ARGS")).unwrap();
        assert!(arguments.contains("--snapshot-count=500") && !arguments.contains("enable-v2"), "{text}");
    }
}
