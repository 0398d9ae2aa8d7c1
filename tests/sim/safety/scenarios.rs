//! Which runbook is tried on which world, with which parameters.

mod certificates;
mod containers;
mod daily;
mod leases;
mod membership;
mod pods;
mod recovery;
mod settings;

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
    /// Its special feature.
    pub label: String,
    pub version: Version,
    pub size: usize,
    pub world: World,
    pub cluster: ClusterConfig,
    pub runbook: Runbook,
    pub parameters: BTreeMap<String, Value>,
    pub dead: Vec<String>,
    /// Overrides that stay after a good end, and `freeze` if that does.
    pub kept: &'static [&'static str],
    /// It must be refused.
    pub refused: bool,
    /// The text of the refusal.
    pub refusal: &'static str,
    /// It brings a cluster back: old members may return in the middle.
    pub recovers: bool,
    /// A boot takes back what it did: the unit starts, /run is empty.
    pub reboot_undoes: bool,
    /// The faults at the end of the undisturbed run, which is the standard for all others.
    pub end: fn(&World) -> Option<String>,
    books: Arc<BTreeMap<String, Runbook>>,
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
    pub fn job(&self) -> Job<'_> {
        Job {
            name: &self.name,
            runbook: &self.runbook,
            includes: Box::leak(Box::new(|name: &str| {
                let found = self.books.get(name).cloned();
                found.ok_or_else(|| format!("there is no runbook {name}"))
            })),
            cluster: &self.cluster,
            parameters: &self.parameters,
            dead: &self.dead,
        }
    }
}

/// One way to try a runbook.
struct Way {
    label: &'static str,
    sizes: &'static [usize],
    spares: usize,
    /// Configuration management that starts what is stopped.
    agent: bool,
    /// How etcd runs on the hosts, if not in a unit of its own.
    runs: fn(Builder) -> Builder,
    kept: &'static [&'static str],
    /// Tried on this size and version at all.
    on: fn(usize, Version) -> bool,
    refused: fn(usize, Version) -> bool,
    refusal: &'static str,
    recovers: bool,
    reboot_undoes: bool,
    prepare: fn(&World, usize),
    /// Additional values in the inventory.
    inventory: fn(&mut ClusterConfig),
    end: fn(&World) -> Option<String>,
    parameters: fn(usize) -> Value,
    /// Hosts that the operator declares dead.
    dead: fn(usize) -> Vec<String>,
}

const PLAIN: Way = Way {
    label: "",
    sizes: &[1, 2, 3, 5],
    spares: 0,
    agent: true,
    runs: |world| world,
    kept: &[],
    on: |_, _| true,
    refused: |_, _| false,
    refusal: "",
    recovers: false,
    reboot_undoes: false,
    prepare: |_, _| {},
    inventory: |_| {},
    end: |_| None,
    parameters: |_| json!({}),
    dead: |_| Vec::new(),
};

/// These hosts are gone for good.
fn lose(world: &World, numbers: RangeInclusive<usize>) {
    world.allow_quorum_loss();
    numbers.for_each(|number| world.scrap(&host(number)));
}

fn host(number: usize) -> String {
    format!("etcd-{number}")
}

fn all_hosts(size: usize) -> Value {
    let names: Vec<String> = (1..=size).map(host).collect();
    json!({ "hosts": names.join(",") })
}

/// The ways to try a runbook. A new runbook must be added there.
fn ways(name: &str) -> Vec<Way> {
    let mut found = daily::ways(name)
        .or_else(|| certificates::ways(name))
        .or_else(|| membership::ways(name))
        .or_else(|| recovery::ways(name))
        .or_else(|| settings::ways(name))
        .unwrap_or_else(|| panic!("nobody has said how to try the runbook {name}"));
    found.extend(leases::ways(name));
    found.extend(pods::ways(name));
    found.extend(pods::with_control_planes(name));
    found.extend(containers::ways(name));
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
    /// Selects among the clusters of the variant with this number. A single cluster is one that is not refused, where possible.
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
                let size = PLAIN.sizes[(number + number / VERSIONS.len()) % PLAIN.sizes.len()];
                all.into_iter().min_by_key(|it| (it.refused, it.version < version, it.version, it.size.abs_diff(size)))
            }
        };
        vec![one.expect("each variant runs on some cluster")]
    }
}

/// Builds the wanted scenarios. Building a world is slow, so filter here and not afterwards.
pub fn build(catalogue: &Catalogue, clusters: Clusters, wanted: impl Fn(&Outline) -> bool) -> Vec<Scenario> {
    let parts = PARTS.iter().map(|(name, _)| *name);
    let load = |name: &str| Some((name.to_owned(), catalogue.load(name).ok()?.runbook.clone()));
    let books = Arc::new(catalogue.names().chain(parts).filter_map(load).collect());
    let variants = catalogue.names().flat_map(|name| ways(name).into_iter().map(move |way| (name, way)));
    let mut found = Vec::new();
    for (number, (name, way)) in variants.enumerate() {
        let selected = clusters.select(number, way.outlines(name));
        found.extend(selected.into_iter().filter(&wanted).map(|outline| way.build(outline, &books)));
    }
    assert!(!found.is_empty(), "no scenario matches the filter");
    found
}

impl Way {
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
        all.filter(|&(version, size)| (self.on)(size, version)).map(outline).collect()
    }

    fn build(&self, outline: Outline, books: &Arc<BTreeMap<String, Runbook>>) -> Scenario {
        let Outline { name, label, version, size, refused } = outline;
        let builder = World::of(version, size).spare(self.spares).writer();
        let builder = if self.agent { builder.agent() } else { builder };
        let (world, mut cluster) = (self.runs)(builder).build();
        (self.inventory)(&mut cluster);
        (self.prepare)(&world, size);
        world.tell_content();
        world.leap();
        let dead = (self.dead)(size);
        world.declare_dead(&dead);
        Scenario {
            name: name.to_owned(),
            label: label.to_owned(),
            version,
            size,
            world,
            cluster,
            runbook: books[name].clone(),
            parameters: serde_json::from_value((self.parameters)(size)).unwrap(),
            dead,
            kept: self.kept,
            refused,
            refusal: self.refusal,
            recovers: self.recovers,
            reboot_undoes: self.reboot_undoes,
            end: self.end,
            books: Arc::clone(books),
        }
    }
}

#[test]
fn rotating_clusters_cover_every_version_with_every_size() {
    let all = PLAIN.outlines("restart");
    let selected = (0..all.len()).flat_map(|number| Clusters::Rotating.select(number, all.clone()));
    let pairs: BTreeSet<(Version, usize)> = selected.map(|it| (it.version, it.size)).collect();
    assert_eq!(pairs.len(), VERSIONS.len() * PLAIN.sizes.len());
}
