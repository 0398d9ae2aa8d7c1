//! The screens of `settings` and `settings set`.

use std::collections::BTreeMap;
use std::time::Duration;

use etcdops::base::duration::Span;
use etcdops::cluster::host::ClusterConfig;
use etcdops::engine::plan::request::Refusal;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::op::InspectService;
use etcdops::procedures::settings::effective::{self, Inspected};
use etcdops::session::advice::refusal::failure_from_refusals;
use etcdops::transport::query_host;
use etcdops::ui::paint::Paint;
use etcdops::ui::plan_view::{QuestionText, View, short};
use etcdops::ui::settings_view;
use serde_json::json;

use crate::sim::safety::harness::Job;
use crate::world::World;

const ENV_FILE: &str = "/etc/default/etcd";
const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn append(world: &World, host: &str, lines: &str) {
    world.write_file(host, ENV_FILE, &(world.read_file(host, ENV_FILE).unwrap() + lines));
}

/// etcd-3 has a larger quota, and etcd-2 has an edit that is not in effect yet.
fn prod() -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    append(&world, "etcd-3", "ETCD_QUOTA_BACKEND_BYTES=4294967296\n");
    for host in HOSTS {
        append(&world, host, "ETCD_SNAPSHOT_COUNT=10000\nETCD_ROOT_PASSWORD=hunter2\n");
        world.stop_etcd(host);
        world.start_etcd(host);
        world.advance(Duration::from_secs(30));
    }
    append(&world, "etcd-2", "ETCD_MAX_TXN_OPS=256\n");
    (world, ClusterConfig { name: "prod".to_owned(), ..cluster })
}

fn planned(set: &[&str]) -> Result<Plan, Vec<Refusal>> {
    let (world, cluster) = prod();
    let catalogue = Catalogue::embedded();
    let includes =
        |name: &str| catalogue.load(name).map(|found| found.runbook.clone()).map_err(|reason| reason.to_string());
    let (name, parameters) = ("change-settings", &BTreeMap::from([("set".to_owned(), json!(set))]));
    let runbook = &includes(name).unwrap();
    Job { name, runbook, includes: &includes, cluster: &cluster, parameters, dead: &[] }.plan(&world, 1)
}

#[test]
fn list() {
    let (world, _) = prod();
    let inspect =
        |host: &str| world.drive(query_host(host, InspectService, &world, Span::seconds(10))).unwrap().unwrap();
    let services = HOSTS.map(inspect);
    let members = HOSTS.iter().zip(&services).map(|(host, service)| Inspected {
        host,
        service,
        version: service.software.version,
    });
    let mut settings = effective::of(&members.collect::<Vec<_>>());
    assert!(!settings_view::build_document("prod", &settings, &[]).to_string().contains("hunter2"));
    settings.retain(effective::Effective::is_notable);
    let table = settings_view::build_table(&settings).render(Paint::PLAIN, Some(80));
    let warnings: Vec<String> =
        settings_view::list_warnings(&settings).iter().map(|text| format!("warning: {text}")).collect();
    insta::assert_snapshot!(format!("{table}\n\n{}", warnings.join("\n")));
}

#[test]
fn set() {
    let plan = planned(&["quota-backend-bytes=8GiB", "auto-compaction-retention=1h"]).unwrap();
    insta::assert_snapshot!(short::render(&plan, &View::new(80, Paint::PLAIN), QuestionText::FirstSentence));
}

#[test]
fn renamed() {
    let failure = failure_from_refusals("change-settings", &planned(&["corrupt-check-time=1h"]).unwrap_err());
    insta::assert_snapshot!(format!(
        "{}\n{}\n{}",
        failure.message,
        failure.causes.join("\n"),
        failure.hint_text().unwrap()
    ));
}
