//! The scenarios that are planned: those of the sweep, and those in `scenarios/*.yaml`.

use std::collections::BTreeMap;
use std::fs;

use etcdops::cluster::host::ClusterConfig;
use etcdops::engine::plan::request::Refusal;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::runbook::Catalogue;
use serde::Deserialize;
use serde_json::Value;

use super::reply_edits::{EditedWorld, ReplyEdits};
use super::runbooks::Runbooks;
use super::setup;
use crate::sim::safety::harness::Job;
use crate::sim::safety::scenarios::{self, Clusters, Scenario};
use crate::support::complete_sequence;
use crate::world::World;

pub struct PlanScenario {
    /// Unique among all scenarios.
    pub title: String,
    pub runbook: String,
    pub world: World,
    cluster: ClusterConfig,
    parameters: BTreeMap<String, Value>,
    dead: Vec<String>,
    replies: ReplyEdits,
}

/// A scenario in a YAML file, which maps the name of a runbook to its scenarios by label.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Description {
    version: String,
    size: usize,
    spares: usize,
    static_pods: bool,
    /// Changes of the world and the inventory, see [`setup::apply_change`].
    setup: Vec<String>,
    /// The parameters of the runbook. The value `NEXT_CA` stands for the certificate of the world's second CA.
    with: BTreeMap<String, Value>,
    dead: Vec<String>,
    replies: ReplyEdits,
}

impl Default for Description {
    fn default() -> Self {
        Self {
            version: "3.5.35".to_owned(),
            size: 3,
            spares: 0,
            static_pods: false,
            setup: Vec::new(),
            with: BTreeMap::new(),
            dead: Vec::new(),
            replies: ReplyEdits::default(),
        }
    }
}

impl PlanScenario {
    pub fn plan(&self, runbooks: &Runbooks) -> Result<Plan, Vec<Refusal>> {
        let job = Job {
            name: &self.runbook,
            runbook: &runbooks.by_name[&self.runbook],
            includes: &|name| runbooks.load(name),
            cluster: &self.cluster,
            parameters: &self.parameters,
            dead: &self.dead,
        };

        let world = self.world.fork();
        let transport = EditedWorld { world: &world, edits: &self.replies };
        job.plan_through(&world, &transport, &job.run_id(&world, 1))
    }
}

/// The scenarios whose plans are recorded in full.
pub fn build_recorded() -> Vec<PlanScenario> {
    let mut all = build_from_sweep(Clusters::Typical);
    all.extend(build_from_files());
    all
}

pub fn build_from_sweep(clusters: Clusters) -> Vec<PlanScenario> {
    let convert = |scenario: Scenario| PlanScenario {
        title: scenario.to_string().replace("  ", " "),
        runbook: scenario.name,
        world: scenario.world,
        cluster: scenario.cluster,
        parameters: scenario.parameters,
        dead: scenario.dead,
        replies: ReplyEdits::default(),
    };
    let found = scenarios::build_matching(&Catalogue::embedded(), clusters, |outline| is_selected(outline.name));
    found.into_iter().map(convert).collect()
}

fn build_from_files() -> Vec<PlanScenario> {
    let files = fs::read_dir(super::data_dir().join("scenarios")).unwrap();
    let mut paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    paths.sort();

    let mut all = Vec::new();
    for path in paths {
        let by_runbook: BTreeMap<String, BTreeMap<String, Description>> =
            serde_yaml::from_str(&fs::read_to_string(&path).unwrap())
                .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        for (runbook, by_label) in by_runbook.into_iter().filter(|(runbook, _)| is_selected(runbook)) {
            all.extend(by_label.into_iter().map(|(label, description)| description.build(&runbook, &label)));
        }
    }
    all
}

impl Description {
    fn build(self, runbook: &str, label: &str) -> PlanScenario {
        let title = format!("{runbook} {label}");
        // Shown if the setup panics.
        println!("Building {title}");

        let builder = World::of(self.version.parse().unwrap(), self.size).spare(self.spares).writer();
        let builder = if self.static_pods { builder.static_pods() } else { builder };
        let (world, mut cluster) = builder.build();

        world.allow_quorum_loss();
        for change in &self.setup {
            setup::apply_change(change, &world, &mut cluster);
        }
        world.skip_idle_time();
        world.declare_dead(&self.dead);

        let mut parameters = self.with;
        parameters.values_mut().for_each(insert_next_ca);
        if let Some(sequence) = parameters.get_mut("sequence") {
            *sequence = complete_sequence(sequence.take());
        }
        let runbook = runbook.to_owned();
        PlanScenario { title, runbook, world, cluster, parameters, dead: self.dead, replies: self.replies }
    }
}

fn insert_next_ca(value: &mut Value) {
    if let Value::Array(items) = value {
        items.iter_mut().for_each(insert_next_ca);
    } else if *value == "NEXT_CA" {
        *value = World::next_ca().into();
    }
}

/// The runbooks that `ETCDOPS_RUNBOOKS` names, if it is set.
pub fn read_selection() -> Option<String> {
    std::env::var("ETCDOPS_RUNBOOKS").ok()
}

fn is_selected(runbook: &str) -> bool {
    read_selection().is_none_or(|names| names.split(',').any(|name| name == runbook))
}
