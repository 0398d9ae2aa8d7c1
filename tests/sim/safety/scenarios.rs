//! The scenarios of the sweep. Each combines a runbook and its parameters with a prepared world.

mod certificates;
mod containers;
mod daily;
mod enable_tls;
mod leases;
mod membership;
mod pods;
mod recovery;
mod repair;
mod settings;
mod single_upload;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::world::{Builder, World};
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::version::Version;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::engine::runbook::embedded::PARTS;
use etcdops::engine::runbook::types::Runbook;
use serde_json::{Value, json};

use super::harness::Job;

pub use pods::KUBEADM;

pub const VERSIONS: [Version; 6] = [
    Version::new(3, 3, 25),
    Version::new(3, 4, 23),
    Version::new(3, 5, 16),
    Version::new(3, 5, 35),
    Version::new(3, 6, 16),
    Version::new(3, 7, 3),
];

pub struct Scenario {
    pub name: String,
    /// Distinguishes the variants of a runbook. It is part of the scenario's name, which seeds the sampling of cases.
    pub label: String,
    pub version: Version,
    pub size: usize,
    pub world: World,
    pub cluster: ClusterConfig,
    pub runbook: Runbook,
    pub parameters: BTreeMap<String, Value>,
    pub dead: Vec<String>,
    /// The overrides that remain after a successful run. Includes `freeze` if configuration management stays frozen.
    pub kept_overrides: &'static [&'static str],
    /// The plan must be refused.
    pub refused: bool,
    /// Text that the refusal must contain.
    pub refusal: &'static str,
    /// The runbook recovers a cluster, so old members may return during the run.
    pub recovers: bool,
    /// A reboot undoes the runbook's work, because it starts the unit and clears /run.
    pub undone_by_reboot: bool,
    /// Returns an error if the undisturbed run leaves the wrong state. All other cases are compared with that state.
    pub check_end: fn(&World) -> Option<String>,
    runbooks: Arc<BTreeMap<String, Runbook>>,
}

/// What is known of a scenario before its world is built.
#[derive(Clone, Copy)]
pub struct Outline<'a> {
    pub name: &'a str,
    pub label: &'a str,
    pub version: Version,
    pub size: usize,
    pub refused: bool,
}

impl fmt::Display for Outline<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {} on {} members of {}", self.name, self.label, self.size, self.version)
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { ref name, ref label, version, size, refused, .. } = *self;
        Outline { name, label, version, size, refused }.fmt(out)
    }
}

impl Scenario {
    /// Makes a runbook available to includes and hooks.
    pub fn add_runbook(&mut self, name: &str, runbook: Runbook) {
        Arc::make_mut(&mut self.runbooks).insert(name.to_owned(), runbook);
    }

    pub fn job(&self) -> Job<'_> {
        Job {
            name: &self.name,
            runbook: &self.runbook,
            includes: Box::leak(Box::new(|name: &str| {
                let found = self.runbooks.get(name).cloned();
                found.ok_or_else(|| format!("there is no runbook {name}"))
            })),
            cluster: &self.cluster,
            parameters: &self.parameters,
            dead: &self.dead,
        }
    }
}

/// One way to test a runbook. [`Scenario`] documents the fields that both have.
struct Variant {
    label: &'static str,
    sizes: &'static [usize],
    spares: usize,
    /// The hosts have configuration management, which starts a stopped etcd.
    agent: bool,
    /// Selects containers or static pods instead of a systemd unit.
    deployment: fn(Builder) -> Builder,
    kept_overrides: &'static [&'static str],
    /// Whether the variant runs on this size and version.
    applies_to: fn(usize, Version) -> bool,
    refused: fn(usize, Version) -> bool,
    refusal: &'static str,
    recovers: bool,
    undone_by_reboot: bool,
    prepare: fn(&World, usize),
    /// Changes the inventory.
    inventory: fn(&mut ClusterConfig),
    check_end: fn(&World) -> Option<String>,
    parameters: fn(usize) -> Value,
    /// Hosts that the operator declares dead.
    dead: fn(usize) -> Vec<String>,
}

const DEFAULT: Variant = Variant {
    label: "",
    sizes: &[1, 2, 3, 5],
    spares: 0,
    agent: true,
    deployment: |world| world,
    kept_overrides: &[],
    applies_to: |_, _| true,
    refused: |_, _| false,
    refusal: "",
    recovers: false,
    undone_by_reboot: false,
    prepare: |_, _| {},
    inventory: |_| {},
    check_end: |_| None,
    parameters: |_| json!({}),
    dead: |_| Vec::new(),
};

/// Destroys these hosts permanently, even if that loses quorum.
fn destroy_hosts(world: &World, numbers: RangeInclusive<usize>) {
    world.allow_quorum_loss();
    numbers.for_each(|number| world.destroy_host(&host(number)));
}

fn host(number: usize) -> String {
    format!("etcd-{number}")
}

fn all_hosts(size: usize) -> Value {
    let names: Vec<String> = (1..=size).map(host).collect();
    json!({ "hosts": names.join(",") })
}

/// The variants of a runbook. Every runbook needs an entry in one of these modules.
fn variants(name: &str) -> Vec<Variant> {
    let mut found = daily::variants(name)
        .or_else(|| certificates::variants(name))
        .or_else(|| enable_tls::variants(name))
        .or_else(|| membership::variants(name))
        .or_else(|| recovery::variants(name))
        .or_else(|| repair::variants(name))
        .or_else(|| settings::variants(name))
        .unwrap_or_else(|| panic!("the runbook {name} has no scenarios"));
    found.extend(leases::variants(name));
    found.extend(pods::variants(name));
    found.extend(pods::with_control_planes(name));
    found.extend(containers::variants(name));
    found.extend(single_upload::variants(name));
    found
}

/// The clusters on which each variant of a runbook runs.
#[derive(Clone, Copy)]
pub enum Clusters {
    /// Every version and size that the variant supports.
    All,
    /// The newest version of each size.
    Newest,
    /// One cluster, with three members of etcd 3.5 where possible.
    Typical,
    /// One cluster. Version and size rotate from one variant to the next.
    Rotating,
}

impl Clusters {
    /// Selects among the clusters of the variant with this number. A single cluster is one that is not refused, where
    /// possible.
    fn select(self, number: usize, all: Vec<Outline<'_>>) -> Vec<Outline<'_>> {
        let one = match self {
            Self::All => return all,
            Self::Newest => {
                let by_size: BTreeMap<usize, Outline> = all.into_iter().map(|it| (it.size, it)).collect();
                return by_size.into_values().collect();
            }
            Self::Typical => {
                all.into_iter().min_by_key(|it| (it.refused, it.size != 3, it.version != Version::new(3, 5, 35)))
            }
            Self::Rotating => {
                let version = VERSIONS[number % VERSIONS.len()];
                // The size advances once more after each round of versions, so that all pairs occur.
                let size = DEFAULT.sizes[(number + number / VERSIONS.len()) % DEFAULT.sizes.len()];
                all.into_iter().min_by_key(|it| (it.refused, it.version < version, it.version, it.size.abs_diff(size)))
            }
        };
        vec![one.expect("each variant runs on some cluster")]
    }
}

/// Builds the wanted scenarios. Building a world is slow, so filter here and not afterwards.
pub fn build(catalogue: &Catalogue, clusters: Clusters, wanted: impl Fn(&Outline) -> bool) -> Vec<Scenario> {
    let found = build_matching(catalogue, clusters, wanted);
    assert!(!found.is_empty(), "no scenario matches the filter");
    found
}

/// Like [`build`], but the filter may match nothing.
pub fn build_matching(catalogue: &Catalogue, clusters: Clusters, wanted: impl Fn(&Outline) -> bool) -> Vec<Scenario> {
    let parts = PARTS.iter().map(|(name, _)| *name);
    let load = |name: &str| Some((name.to_owned(), catalogue.load(name).ok()?.runbook.clone()));
    let runbooks = Arc::new(catalogue.names().chain(parts).filter_map(load).collect());

    let all_variants =
        catalogue.names().flat_map(|name| variants(name).into_iter().map(move |variant| (name, variant)));
    let mut found = Vec::new();
    for (number, (name, variant)) in all_variants.enumerate() {
        let selected = clusters.select(number, variant.outlines(name));
        found.extend(selected.into_iter().filter(&wanted).map(|outline| variant.build(outline, &runbooks)));
    }
    found
}

impl Variant {
    /// Oldest version first.
    fn outlines<'a>(&self, name: &'a str) -> Vec<Outline<'a>> {
        let all = VERSIONS.into_iter().flat_map(|version| self.sizes.iter().map(move |&size| (version, size)));
        let outline = |(version, size)| Outline {
            name,
            label: self.label,
            version,
            size,
            refused: (self.refused)(size, version),
        };
        all.filter(|&(version, size)| (self.applies_to)(size, version)).map(outline).collect()
    }

    fn build(&self, outline: Outline, runbooks: &Arc<BTreeMap<String, Runbook>>) -> Scenario {
        let Outline { name, label, version, size, refused } = outline;
        let builder = World::of(version, size).spare(self.spares).writer();
        let builder = if self.agent { builder.agent() } else { builder };
        let (world, mut cluster) = (self.deployment)(builder).build();
        (self.inventory)(&mut cluster);
        (self.prepare)(&world, size);

        world.track_existing_writes();
        world.skip_idle_time();
        let dead = (self.dead)(size);
        world.declare_dead(&dead);

        Scenario {
            name: name.to_owned(),
            label: label.to_owned(),
            version,
            size,
            world,
            cluster,
            runbook: runbooks[name].clone(),
            parameters: serde_json::from_value((self.parameters)(size)).unwrap(),
            dead,
            kept_overrides: self.kept_overrides,
            refused,
            refusal: self.refusal,
            recovers: self.recovers,
            undone_by_reboot: self.undone_by_reboot,
            check_end: self.check_end,
            runbooks: Arc::clone(runbooks),
        }
    }
}

#[test]
fn rotating_clusters_cover_every_version_with_every_size() {
    let all = DEFAULT.outlines("restart");
    let selected = (0..all.len()).flat_map(|number| Clusters::Rotating.select(number, all.clone()));
    let pairs: BTreeSet<(Version, usize)> = selected.map(|it| (it.version, it.size)).collect();
    assert_eq!(pairs.len(), VERSIONS.len() * DEFAULT.sizes.len());
}
