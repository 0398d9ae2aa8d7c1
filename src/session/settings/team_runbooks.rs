//! Finds the directory with the team's runbooks, and checks who can write to it.

use std::fs;
use std::path::{Path, PathBuf};

use super::choose::{load_inventory, select_cluster};
use super::inventory_trust::TrustedWriters;
use super::{ClusterEntry, Environment, GlobalOptions, ProcessEnv};
use crate::base::hint::Hint;
use crate::cluster::inventory::Origin;
use crate::engine::runbook::catalogue::list_runbook_files;
use crate::playground::layout::CLUSTER as PLAYGROUND;
use crate::session::Failure;
use crate::session::failure::NoCluster;

/// The directory that `runbooks:` names. It comes from the local inventory, and is never stored in a plan.
#[derive(Clone, Debug)]
pub struct TeamDirectory {
    pub path: PathBuf,
    origin: Origin,
    writers: TrustedWriters,
}

impl TeamDirectory {
    pub(super) fn of_cluster(entry: &ClusterEntry, environment: &Environment) -> Option<Self> {
        let path = entry.runbooks.clone()?;
        let writers = TrustedWriters::from_process(environment).with_owner_of(Path::new(&entry.file));
        Some(Self { path, origin: entry.origins.of("runbooks"), writers })
    }

    /// Returns the path if the directory is readable, and if only trusted users can change it and its runbooks.
    pub fn verify(&self) -> Result<&Path, Failure> {
        let dir = self.path.display();
        let files = list_runbook_files(&self.path).map_err(|error| {
            Failure::usage(format!("cannot read the runbook directory {dir}"))
                .cause(error.to_string())
                .hint(Hint::repair(format!("make the directory readable, or correct `runbooks:` at {}", self.origin)))
        })?;

        let Some(reason) = self.find_reason_for_distrust(&files) else { return Ok(&self.path) };
        Err(Failure::usage(format!("cannot trust the runbook directory {dir}"))
            .cause(reason)
            .hint("review the runbooks, then let only root, you or the owner of the inventory write to them"))
    }

    fn find_reason_for_distrust(&self, files: &[PathBuf]) -> Option<String> {
        if let Some(reason) = self.writers.describe_untrusted_writer(&self.path) {
            return Some(reason);
        }
        // A link can lead to a directory with other permissions. A dangling link becomes an invalid runbook.
        let mut targets = files.iter().filter_map(|file| fs::canonicalize(file).ok());
        targets.find_map(|target| self.writers.find_reason_for_distrust(&target))
    }
}

/// The directory for a command that needs no cluster. If none is selected, all clusters must name the same directory.
pub fn find_team_directory(global: &GlobalOptions, process_env: &ProcessEnv) -> Result<Option<TeamDirectory>, Failure> {
    let loaded = load_inventory(global, process_env)?;
    let own = loaded.inventory.clusters.iter().filter(|entry| entry.config.name != PLAYGROUND);
    let own: Vec<&ClusterEntry> = own.collect();
    if loaded.inventory.clusters.iter().all(|entry| entry.runbooks.is_none()) {
        return Ok(None);
    }

    let environment = &process_env.environment;
    match (select_cluster(global, process_env, &loaded, None), own.as_slice()) {
        (Ok(selected), _) => Ok(TeamDirectory::of_cluster(&selected.entry, environment)),
        (Err(failure), [first, others @ ..]) if failure.no_cluster == Some(NoCluster::Ambiguous) => {
            if others.iter().all(|other| other.runbooks == first.runbooks) {
                return Ok(TeamDirectory::of_cluster(first, environment));
            }
            Err(Failure::usage("the clusters have different `runbooks:` directories, so select one with --cluster"))
        }
        (Err(failure), _) => Err(failure),
    }
}
