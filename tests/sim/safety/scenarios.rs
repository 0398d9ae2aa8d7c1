//! Which runbook is tried on which world, with which parameters.

mod certificates;
mod containers;
mod daily;
mod leases;
mod membership;
mod pods;
mod recovery;
mod settings;

use std::collections::BTreeMap;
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

const VERSIONS: [Version; 6] = [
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

impl fmt::Display for Scenario {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {} on {} members of {}", self.name, self.label, self.size, self.version)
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

/// All scenarios.
pub fn of(catalogue: &Catalogue) -> Vec<Scenario> {
    of_runbooks(catalogue, "")
}

/// The scenarios of the runbooks whose names start with `prefix`.
pub fn of_runbooks(catalogue: &Catalogue, prefix: &str) -> Vec<Scenario> {
    build(catalogue, prefix, every_cluster)
}

/// One scenario for each way to try a runbook, with three members of etcd 3.5 where possible.
pub fn typical(catalogue: &Catalogue) -> Vec<Scenario> {
    build(catalogue, "", |way| {
        let unusual = |&(version, size): &(Version, usize)| {
            ((way.refused)(size, version), size != 3, version != Version::new(3, 5, 35))
        };
        every_cluster(way).into_iter().min_by_key(unusual).into_iter().collect()
    })
}

/// Selects the versions and sizes on which a runbook is tried.
type Clusters = fn(&Way) -> Vec<(Version, usize)>;

fn every_cluster(way: &Way) -> Vec<(Version, usize)> {
    let all = VERSIONS.into_iter().flat_map(|version| way.sizes.iter().map(move |&size| (version, size)));
    all.filter(|&(version, size)| (way.on)(size, version)).collect()
}

fn build(catalogue: &Catalogue, prefix: &str, clusters: Clusters) -> Vec<Scenario> {
    let names: Vec<String> = catalogue.names().map(str::to_owned).collect();
    let books: BTreeMap<String, Runbook> = names
        .iter()
        .map(String::as_str)
        .chain(PARTS.iter().map(|(name, _)| *name))
        .filter_map(|name| Some((name.to_owned(), catalogue.load(name).ok()?.runbook.clone())))
        .collect();
    let books = Arc::new(books);
    std::thread::scope(|scope| {
        let wanted = names.iter().filter(|name| name.starts_with(prefix));
        let of_each = wanted.map(|name| scope.spawn(|| of_runbook(name, &books, clusters)));
        let of_each: Vec<_> = of_each.collect();
        of_each.into_iter().flat_map(|made| made.join().unwrap()).collect()
    })
}

fn of_runbook(name: &str, books: &Arc<BTreeMap<String, Runbook>>, clusters: Clusters) -> Vec<Scenario> {
    let mut found = Vec::new();
    for way in ways(name) {
        for (version, size) in clusters(&way) {
            let builder = World::of(version, size).spare(way.spares).writer();
            let builder = if way.agent { builder.agent() } else { builder };
            let (world, mut cluster) = (way.runs)(builder).build();
            (way.inventory)(&mut cluster);
            (way.prepare)(&world, size);
            world.tell_content();
            world.leap();
            let dead = (way.dead)(size);
            world.declare_dead(&dead);
            let parameters = serde_json::from_value((way.parameters)(size)).unwrap();
            found.push(Scenario {
                name: name.to_owned(),
                label: way.label.to_owned(),
                version,
                size,
                world,
                cluster,
                runbook: books[name].clone(),
                parameters,
                dead,
                kept: way.kept,
                refused: (way.refused)(size, version),
                refusal: way.refusal,
                recovers: way.recovers,
                reboot_undoes: way.reboot_undoes,
                end: way.end,
                books: Arc::clone(books),
            });
        }
    }
    found
}
