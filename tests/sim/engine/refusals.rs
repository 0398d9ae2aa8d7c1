//! Plans that are refused before any change, with their reasons and hints.

mod disk_space;
mod inventory;
mod members;
mod settings;

use super::*;
use crate::world::BINARY_DIR;
use etcdops::cluster::host::Install;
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
        refusals.iter().map(|one| format!("{} {}", one.reason, one.hint.clone().unwrap_or_default())).collect();
    for word in words {
        assert!(all.iter().any(|one| one.contains(word)), "{word}: {all:#?}");
    }
    assert_eq!(world.change_count(), 0);
    refusals
}
