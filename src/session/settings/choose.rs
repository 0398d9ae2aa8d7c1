//! Finds the inventory and selects a cluster from it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::inventory_trust::TrustedWriters;
use super::overrides::GivenEndpoints;
use super::{ClusterEntry, GlobalOptions, Inventory, ProcessEnv, control_plane};
use crate::base::hint::{Hint, etcdops};
use crate::base::yaml::{Diagnostic, MAX_DIAGNOSTICS, SourceFile, render};
use crate::cluster::inventory::address;
use crate::host::systemd::write::unescape_name_part;
use crate::playground::layout::CLUSTER as PLAYGROUND;
use crate::session::Failure;
use crate::session::failure::NoCluster;
use crate::ui::text::count;

/// The inventory that was found.
#[derive(Clone, Debug, Default)]
pub struct LoadedInventory {
    pub inventory: Inventory,
    /// The file; none if there is no inventory.
    pub file: Option<PathBuf>,
    pub notes: Vec<String>,
    /// The text of the file, for the errors of invalid entries.
    pub source: Option<Arc<SourceFile>>,
}

pub(super) struct SelectedCluster {
    pub(super) entry: ClusterEntry,
    pub(super) notes: Vec<String>,
}

impl LoadedInventory {
    /// The error that lists the problems of all invalid entries, if there are any.
    pub(crate) fn invalid_entries_error(&self, process_env: &ProcessEnv) -> Option<Failure> {
        let source = self.source.as_ref().filter(|_| !self.inventory.invalid.is_empty())?;
        Some(invalid_inventory_error(
            &format!("the inventory {}", source.name),
            source,
            &self.inventory.list_problems(),
            process_env,
        ))
    }

    fn invalid_entry_error(&self, name: &str, process_env: &ProcessEnv) -> Option<Failure> {
        let (source, problems) = self.source.as_ref().zip(self.inventory.invalid.get(name))?;
        let subject = format!("the entry {} in {}", name.escape_debug(), source.name);
        Some(invalid_inventory_error(&subject, source, problems, process_env))
    }

    /// The warning for a command that uses one of the valid entries.
    pub(super) fn describe_invalid_entries(&self) -> Option<String> {
        let (name, problems) = self.inventory.invalid.first_key_value()?;
        let Diagnostic { file, line, message, .. } = problems.first()?;
        let more = match self.inventory.invalid.len() - 1 {
            0 => String::new(),
            others => format!(", and {others} more"),
        };
        Some(format!("ignoring the invalid entry {} ({file}:{line}: {message}){more}", name.escape_debug()))
    }
}

/// Loads the inventory from `--config`, `$ETCDOPS_CONFIG` or the default paths, and adds the playground cluster if
/// there is one.
pub fn load_inventory(global: &GlobalOptions, process_env: &ProcessEnv) -> Result<LoadedInventory, Failure> {
    let named = global
        .config
        .clone()
        .map(|path| (path, "--config"))
        .or_else(|| Some((PathBuf::from(process_env.environment.get("ETCDOPS_CONFIG")?), "$ETCDOPS_CONFIG")));
    let mut loaded = match named {
        Some((path, origin)) => {
            let bytes = SourceFile::read_bytes(&path)
                .map_err(|error| unreadable_error(&path, &error).hint(format!("check the path in {origin}")))?;
            parse_inventory(&path, &bytes, process_env)?
        }
        None => load_from_default_paths(process_env)?,
    };
    add_playground(&mut loaded, process_env);
    Ok(loaded)
}

fn load_from_default_paths(process_env: &ProcessEnv) -> Result<LoadedInventory, Failure> {
    for path in &process_env.inventory_paths {
        // Only the current directory can belong to another user. The other paths belong to this user or root.
        if path.is_relative()
            && let Some(reason) = TrustedWriters::from_process(&process_env.environment).find_reason_for_distrust(path)
        {
            if fs::symlink_metadata(path).is_ok() {
                return Err(untrusted_error(path, &reason));
            }
            continue;
        }
        if let Some(loaded) = read_inventory_if_present(path, process_env)? {
            return Ok(loaded);
        }
    }
    Ok(LoadedInventory::default())
}

/// The trusted inventories in the default locations, except the one in use.
pub(crate) fn load_other_inventories(
    used: Option<&str>,
    process_env: &ProcessEnv,
) -> Vec<Result<LoadedInventory, Failure>> {
    let used = used.and_then(|file| fs::canonicalize(file).ok());
    let trusted = TrustedWriters::from_process(&process_env.environment);
    let others = process_env.inventory_paths.iter().filter(|path| {
        let is_used = used.is_some() && fs::canonicalize(path).ok() == used;
        !is_used && (path.is_absolute() || trusted.find_reason_for_distrust(path).is_none())
    });
    others.filter_map(|path| read_inventory_if_present(path, process_env).transpose()).collect()
}

fn read_inventory_if_present(path: &Path, process_env: &ProcessEnv) -> Result<Option<LoadedInventory>, Failure> {
    match SourceFile::read_bytes(path) {
        Ok(bytes) => parse_inventory(path, &bytes, process_env).map(Some),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(unreadable_error(path, &error)),
    }
}

fn untrusted_error(path: &Path, reason: &str) -> Failure {
    let name = path.display();
    Failure::usage(format!("cannot trust the inventory {name}: another user could make it run commands as you"))
        .cause(reason)
        .hint(format!("if you trust this file, add --config {name}"))
}

fn unreadable_error(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot read the inventory {}", path.display())).cause(error.to_string())
}

fn parse_inventory(path: &Path, bytes: &[u8], process_env: &ProcessEnv) -> Result<LoadedInventory, Failure> {
    let name = path.to_string_lossy();
    let name = name.strip_prefix("./").unwrap_or(&name);
    let to_failure = |source: &SourceFile, problems: &[Diagnostic]| {
        invalid_inventory_error(&format!("the inventory {name}"), source, problems, process_env)
    };
    let source = SourceFile::from_bytes(name, bytes)
        .map_err(|invalid| to_failure(&invalid.source, std::slice::from_ref(&invalid.problem)))?;
    let inventory = Inventory::load_valid_entries(&source, process_env.home.clone())
        .map_err(|problems| to_failure(&source, &problems))?;
    Ok(LoadedInventory { inventory, file: Some(path.to_owned()), notes: Vec::new(), source: Some(Arc::new(source)) })
}

fn invalid_inventory_error(
    subject: &str,
    source: &SourceFile,
    problems: &[Diagnostic],
    process_env: &ProcessEnv,
) -> Failure {
    let more = if problems.len() > MAX_DIAGNOSTICS { "more than " } else { "" };
    let count = count(problems.len().min(MAX_DIAGNOSTICS), "error");
    let snippet = render(problems, source, process_env.color, process_env.columns);
    Failure::usage(format!("{subject} has {more}{count}")).snippet(snippet)
}

/// A playground is one more cluster. An unreadable one is reported and left out.
fn add_playground(loaded: &mut LoadedInventory, process_env: &ProcessEnv) {
    let Some(path) = &process_env.playground else {
        return;
    };
    if loaded.inventory.names().contains(&PLAYGROUND) {
        return;
    }
    match read_inventory_if_present(path, process_env) {
        Ok(None) => {}
        Ok(Some(playground)) => {
            let clusters = playground.inventory.clusters.into_iter();
            let ours = clusters.filter(|entry| entry.config.name == PLAYGROUND);
            loaded.inventory.clusters.extend(ours);
        }
        Err(failure) => loaded.notes.push(format!("ignoring the playground: {}", failure.message)),
    }
}

/// Selects the cluster by name, or else by the given endpoints. Falls back to the inventory's only cluster, and then to
/// this control-plane node.
pub(super) fn select_cluster(
    global: &GlobalOptions,
    process_env: &ProcessEnv,
    loaded: &LoadedInventory,
    given: Option<&GivenEndpoints>,
) -> Result<SelectedCluster, Failure> {
    let mut notes = loaded.notes.clone();
    let variable = || process_env.environment.get("ETCDOPS_CLUSTER");
    if let Some(name) = global.cluster.as_deref().or_else(variable) {
        // The packaged timer passes its instance name, which systemd may have escaped. No cluster name contains a backslash.
        let name = &unescape_name_part(name);
        if let Some(failure) = loaded.invalid_entry_error(name, process_env) {
            return Err(failure);
        }

        let has_no_inventory = loaded.file.is_none();
        let found = match loaded.inventory.cluster(name) {
            Some(entry) => Some(entry.clone()),
            None if has_no_inventory && given.is_some() => Some(ClusterEntry::empty(name)),
            None if has_no_inventory && name == control_plane::NAME => process_env.find_control_plane()?,
            None => None,
        };
        let entry = found.ok_or_else(|| cluster_not_found_error(name, loaded))?;
        return Ok(SelectedCluster { entry, notes });
    }

    if let Some(entry) = given.and_then(|given| find_cluster_by_endpoints(given, &loaded.inventory)) {
        return Ok(SelectedCluster { entry: entry.clone(), notes });
    }

    // The operator may mean an invalid entry, so no other cluster is selected in its place.
    if let Some(failure) = loaded.invalid_entries_error(process_env) {
        return Err(failure);
    }
    if let Some(given) = given {
        if let Some(file) = &loaded.file
            && !given.is_flag()
        {
            let origin = given.origin();
            let file = file.display();
            notes.push(format!("Ignoring {file}: none of its clusters matches {origin}."));
        }
        return Ok(SelectedCluster { entry: ClusterEntry::empty(&given.name()), notes });
    }

    let clusters = &loaded.inventory.clusters;
    let own: Vec<&ClusterEntry> = clusters.iter().filter(|entry| entry.config.name != PLAYGROUND).collect();
    let entry = match (own.as_slice(), clusters.first()) {
        ([only], _) => (*only).clone(),
        ([], Some(playground)) => playground.clone(),
        ([], None) => process_env.find_control_plane()?.ok_or_else(|| no_cluster_error(process_env))?,
        _ => return Err(ambiguous_cluster_error(loaded)),
    };
    Ok(SelectedCluster { entry, notes })
}

/// The cluster of the inventory that has one of these endpoints, or the same SRV records.
fn find_cluster_by_endpoints<'a>(given: &GivenEndpoints, inventory: &'a Inventory) -> Option<&'a ClusterEntry> {
    inventory.clusters.iter().find(|entry| match given {
        GivenEndpoints::Urls(urls, _) => urls.iter().any(|url| has_endpoint(entry, url)),
        GivenEndpoints::Discovery(discovery, _) => entry.discovery.as_ref() == Some(discovery),
    })
}

/// Whether all given endpoints belong to this cluster.
pub(super) fn matches_cluster(given: &GivenEndpoints, entry: &ClusterEntry) -> bool {
    match given {
        GivenEndpoints::Urls(urls, _) => urls.iter().all(|url| has_endpoint(entry, url)),
        GivenEndpoints::Discovery(discovery, _) => entry.discovery.as_ref() == Some(discovery),
    }
}

fn has_endpoint(entry: &ClusterEntry, given: &str) -> bool {
    let is_same_address = |known: &str| {
        let (Ok(known), Ok(given)) = (address::parse_address(known, true), address::parse_address(given, true)) else {
            return false;
        };
        (known.host, known.port) == (given.host, given.port)
    };
    let clients = entry.config.hosts.iter().filter_map(|host| host.client_url.as_deref());
    let endpoints = entry.config.endpoints.iter().map(String::as_str);
    clients.chain(endpoints).any(is_same_address)
}

fn cluster_not_found_error(name: &str, loaded: &LoadedInventory) -> Failure {
    let failure = Failure::usage(format!("cluster `{}` not found", name.escape_debug()));
    let names = loaded.inventory.names();
    if names.is_empty() {
        return failure
            .cause("no inventory was found")
            .hint(Hint::when("add --config FILE, or create an inventory", etcdops("init")));
    }
    let place = loaded.file.as_ref().map_or_else(String::new, |file| format!(" in {}", file.display()));
    let near = loaded.inventory.closest_name(name);
    failure
        .cause(format!("clusters{place}: {}", names.join(", ")))
        .maybe_hint(near.map(|near| format!("did you mean `--cluster {near}`?")))
}

fn ambiguous_cluster_error(loaded: &LoadedInventory) -> Failure {
    let names = loaded.inventory.names();
    let example = names.first().copied().unwrap_or_default();
    Failure::no_cluster(NoCluster::Ambiguous)
        .cause(format!("clusters: {}", names.join(", ")))
        .hint(format!("select one, for example with --cluster {example}"))
}

fn no_cluster_error(process_env: &ProcessEnv) -> Failure {
    let paths: Vec<String> = process_env.inventory_paths.iter().map(|path| path.display().to_string()).collect();
    Failure::no_cluster(NoCluster::NoneConfigured)
        .cause(format!("no inventory was found in {}", paths.join(", ")))
        .hint(
            Hint::when("create an inventory", etcdops("init"))
                .or("connect without one: add --endpoints https://HOST:2379")
                .or(Hint::when("if the cluster is lost", etcdops("init").arg("--from-backup").placeholder("PLACE")))
                .or(Hint::when("start a local test cluster", etcdops("playground up"))),
        )
}
