//! The menu of `recover`, the plan and its guards must agree on the survivor, on the loss, and on what is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use etcdops::backup_list::BackupList;
use etcdops::base::duration::Span;
use etcdops::base::id::RunId;
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::observed::LastKnownState;
use etcdops::engine::plan::request::{Refusal, Request};
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::prepare::prepare_plan;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::observe::record::LastKnown;
use etcdops::procedures::recovery::method::Method;
use etcdops::procedures::recovery::planner::{self, BackupFound, Choice, Findings, Goal, Planner};
use serde_json::{Value, json};

use super::scenarios::{self, Clusters};
use crate::world::World;

fn catalogue() -> Catalogue {
    Catalogue::open(Path::new("/nonexistent/etcdops/runbooks")).unwrap()
}

fn run_id() -> RunId {
    RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 1)
}

/// A cluster, and its last known state.
struct Case<'a> {
    name: String,
    catalogue: &'a Catalogue,
    world: &'a World,
    cluster: &'a ClusterConfig,
    record: Option<LastKnown>,
}

impl Case<'_> {
    fn find(&self) -> Findings {
        let world = self.world.fork();
        world.drive(planner::find(self.cluster, &world, Span::seconds(10))).unwrap()
    }

    fn last_known_state(&self) -> LastKnownState {
        self.record.as_ref().map_or_default(LastKnown::to_remembered)
    }

    fn menu(&self, findings: &Findings) -> Vec<Choice> {
        let mut store = BackupList::default();
        self.world.change_backups(|all| store.backups = all.clone());
        let known = findings.evidence.observed.merge_with_last_known(&self.last_known_state());
        let mut backups = BackupFound::of(&store, self.cluster, &known, run_id().reference_time());
        let world = self.world.fork();

        world.drive(findings.read_backups(&store, &mut backups, &world)).unwrap();
        let cluster = self.cluster;
        let record = self.record.as_ref();
        Planner { cluster, findings, backups: &backups, record, goal: &Goal::default() }.list_choices().all
    }

    /// Plans an option with the flags that the menu shows for it.
    fn plan(&self, choice: &Choice, runbook: &str, parameters: Value) -> Result<Plan, Vec<Refusal>> {
        let load = |name: &str| {
            self.catalogue.load(name).map(|found| found.runbook.clone()).map_err(|error| error.to_string())
        };

        let parameters: BTreeMap<String, Value> = serde_json::from_value(parameters).unwrap();
        let request = Request {
            name: runbook,
            runbook: &load(runbook).unwrap(),
            includes: &load,
            cluster: self.cluster,
            parameters: &parameters,
            run: &run_id(),
            dead: &choice.dead,
            remembered: &self.last_known_state(),
            is_urgent: false,
            accept: &choice.accept,
        };

        let world = self.world.fork();
        world.drive(prepare_plan(&request, &world)).unwrap().map(|plan| *plan)
    }

    /// Compares each option of the menu with its plan. Returns the options that were planned.
    fn compare(&self) -> Vec<Choice> {
        let found = self.find();
        let mut planned = Vec::new();
        for choice in self.menu(&found) {
            let from = describe_source(&choice);
            let (runbook, parameters, guard) = match choice.method.name() {
                "start" => ("recover-start", json!({}), "startable"),
                // Without a name the plan chooses the survivor itself.
                "from-survivor" => ("recover-from-survivor", json!({}), "newest"),
                "put-back" => ("recover-put-back", json!({ "hosts": from }), "old_copies"),
                "from-backup" if choice.v2 => ("recover-from-v2-backup", json!({ "backup": from }), "strangers"),
                "from-backup" => ("recover-from-backup", json!({ "backup": from }), "strangers"),
                // These take a backup first, and then continue as `FromBackup`.
                "from-copy" | "salvage" => continue,
                _ => unreachable!("unexpected method: the menu lists only single methods"),
            };

            let plan = self.plan(&choice, runbook, parameters);
            let refusals = plan.as_ref().err().map_or_default(Vec::as_slice);
            let context = format!("{}\n{choice:#?}\n{refusals:#?}", self.name);
            // The menu does not offer a start that would do nothing, but the guard allows it.
            let does_nothing = choice.method.name() == "start" && from.is_empty() && plan.is_ok();
            let guard_refuses = refusals.iter().any(|refusal| refusal.location.ends_with(&format!("requires {guard}")));

            if choice.method.name() == "from-backup" && choice.refused.is_some() {
                assert!(plan.is_err(), "{context}");
            } else if !does_nothing {
                assert_eq!(guard_refuses, choice.refused.is_some(), "{context}");
            }

            if let Ok(plan) = plan {
                assert_same_result(&choice, &plan, &found, &context);
                planned.push(choice);
            }
        }
        planned
    }
}

fn describe_source(choice: &Choice) -> String {
    match &choice.method {
        Method::Start => choice.starts.join(","),
        Method::PutBack { hosts, .. } => hosts.join(","),
        other => other.source().unwrap_or_default().to_owned(),
    }
}

fn assert_same_result(choice: &Choice, plan: &Plan, found: &Findings, context: &str) {
    let from = &describe_source(choice);
    assert_eq!(plan.summary.data_loss.clone().unwrap_or_default(), choice.loss.summary(), "{context}");
    match choice.method.name() {
        "start" => {
            let runs = |host: &&str| {
                found
                    .data_dirs
                    .iter()
                    .any(|(name, data_dir)| name == host && data_dir.as_ref().is_ok_and(|data_dir| data_dir.running))
            };
            let started: BTreeSet<&str> = hosts_of(plan, "service.start").filter(|host| !runs(host)).collect();
            assert_eq!(started, from.split_terminator(',').collect(), "{context}");
        }
        "from-survivor" => {
            assert_eq!(hosts_of(plan, "etcd.force_new_cluster").collect::<Vec<_>>(), [from], "{context}");
        }
        _ => {}
    }
}

fn hosts_of<'a>(plan: &'a Plan, action: &'a str) -> impl Iterator<Item = &'a str> {
    plan.calls().filter(move |(_, call)| call.action.name == action).filter_map(|(_, call)| call.host.as_deref())
}

/// Compares without a record, with an exact record, and with a record that is ahead of all data. Returns the options
/// that were planned.
fn compare_with_each_record(name: &str, catalogue: &Catalogue, world: &World, cluster: &ClusterConfig) -> Vec<Choice> {
    let case =
        |record: Option<LastKnown>| Case { name: format!("{name}; {record:?}"), catalogue, world, cluster, record };
    let found = case(None).find();
    let data_dirs = found.data_dirs.iter().filter_map(|(_, data_dir)| data_dir.as_ref().ok());
    let newest = data_dirs.max_by_key(|data_dir| data_dir.revision).cloned().unwrap_or_default();
    let record = |ahead: u64| LastKnown {
        cluster_id: newest.cluster,
        revision: Some(newest.revision + ahead),
        members: newest.members.clone(),
        ..LastKnown::default()
    };
    [None, Some(record(0)), Some(record(7))].into_iter().flat_map(|record| case(record).compare()).collect()
}

#[test]
fn menu_plan_and_guards_agree_in_every_recovery_scenario() {
    let catalogue = catalogue();
    // The assessment does not depend on the version of etcd, so a sample takes only the newest one.
    let clusters = if crate::support::soak() { Clusters::All } else { Clusters::Newest };
    let mut planned = Vec::new();
    for scenario in scenarios::build(&catalogue, clusters, |it| it.name.starts_with("recover-")) {
        let name = scenario.to_string();
        planned.extend(compare_with_each_record(&name, &catalogue, &scenario.world, &scenario.cluster));
    }

    for method in ["start", "from-survivor", "from-backup", "put-back"] {
        assert!(planned.iter().any(|choice| choice.method.name() == method), "{method:?} was never planned");
    }
    assert!(planned.iter().any(|choice| choice.loss.revisions > 0));
}

fn stop_all(world: &World, cluster: &ClusterConfig) {
    world.allow_quorum_loss();
    for host in &cluster.hosts {
        world.stop_etcd(&host.name);
    }
}

#[test]
fn menu_and_plan_choose_the_same_of_two_equal_survivors() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 5).build();
    assert!(world.write());
    stop_all(&world, &cluster);
    for host in ["etcd-3", "etcd-4", "etcd-5"] {
        world.wipe_data(host);
    }
    let planned = compare_with_each_record("two equal survivors", &catalogue(), &world, &cluster);
    let survivors: Vec<_> = planned.iter().map(|choice| (choice.method.name(), choice.method.source())).collect();
    assert_eq!(survivors, [("from-survivor", Some("etcd-1")); 3]);
}

#[test]
fn menu_and_guard_refuse_to_start_data_that_is_older_than_the_backup() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    assert!(world.write());
    world.take_backup("later");
    world.change_backups(|all| all[0].manifest.content.revision += 20);
    stop_all(&world, &cluster);
    let planned = compare_with_each_record("rolled back", &catalogue(), &world, &cluster);
    // A start is refused only for the cluster that was seen last, so it is planned in the case without a record.
    assert_eq!(planned.iter().filter(|choice| choice.method.name() == "start").count(), 1);
}
