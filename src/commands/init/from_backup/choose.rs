//! Chooses the cluster and the backup at a place.

use crate::backup_list::{BackupList, StoredBackup};
use crate::base::files::sanitize_file_name;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::abbreviate_inline;
use crate::base::printable::escape_line;
use crate::cluster::description::ClusterDescription;
use crate::cluster::member::Id;
use crate::commands::init::FALLBACK_NAME;
use crate::op::Fault;
use crate::procedures::backup::store::place::{ClusterDirectory, Root, find_clusters};
use crate::procedures::discovery::rebuild::is_name;
use crate::session::{Context, Failure};

pub(super) struct Choice {
    pub(super) directory: ClusterDirectory,
    /// The name of the cluster in the new inventory.
    pub(super) cluster: String,
    pub(super) backup: StoredBackup,
    pub(super) description: Option<ClusterDescription>,
    /// The names of the newer backups.
    pub(super) passed_over: Vec<String>,
}

impl Choice {
    /// Returns `None` if later commands would not find the backup there, because its directory has another name.
    pub(super) fn find_root(&self) -> Option<&Root> {
        (sanitize_file_name(&self.cluster) == self.directory.name).then_some(&self.directory.root)
    }
}

struct Described {
    backup: StoredBackup,
    description: ClusterDescription,
}

pub(super) async fn choose_backup(context: &Context, place: &str) -> Result<Choice, Failure> {
    let directory = choose_directory(context, place, Box::pin(find_clusters(place)).await?)?;
    let list = Box::pin(directory.list_backups()).await?;

    let (backup, description) = match Box::pin(find_described(context, &directory, &list)).await? {
        Some(found) => (found.backup, Some(found.description)),
        None => {
            let newest =
                select_newest(context, &directory, &list).ok_or_else(|| no_usable_backup_error(place, &list))?;
            (newest.clone(), None)
        }
    };

    let newer = list.regular().filter(|other| other.manifest.is_newer_than(&backup.manifest));
    let passed_over = newer.map(|other| other.manifest.name.clone()).collect();
    let cluster = choose_name(context, &directory, &backup)?;
    Ok(Choice { directory, cluster, backup, description, passed_over })
}

fn choose_directory(
    context: &Context,
    place: &str,
    mut found: Vec<ClusterDirectory>,
) -> Result<ClusterDirectory, Failure> {
    if found.is_empty() {
        let add = etcdops("init").placeholder("HOST");
        return Err(Failure::refused(format!("cannot find a backup of etcdops in {place}"))
            .cause("Name a backup store, the directory of a cluster in it, or one backup with its manifest.json.")
            .hint(Hint::when("if a host still has its data or settings", add)));
    }
    if found.len() == 1 {
        return Ok(found.remove(0));
    }

    let wanted = context.global.cluster.as_deref().map(sanitize_file_name);
    if let Some(index) = found.iter().position(|directory| Some(&directory.name) == wanted.as_ref()) {
        return Ok(found.remove(index));
    }

    let names: Vec<String> = found.iter().map(|directory| escape_line(&directory.name)).collect();
    let message = match &context.global.cluster {
        Some(name) => format!("cluster `{name}` not found in {place}"),
        None => format!("{place} has backups of several clusters"),
    };
    Err(Failure::usage(message).cause(format!("clusters: {}", names.join(", "))).hint("select one with --cluster NAME"))
}

/// The newest backup whose description can be read.
async fn find_described(
    context: &Context,
    directory: &ClusterDirectory,
    list: &BackupList,
) -> Result<Option<Described>, Failure> {
    let store = directory.open_store(None);
    let mut candidates = list.clone();
    candidates.backups.retain(|backup| backup.manifest.attachments.description.is_some());

    while let Some(backup) = select_newest(context, directory, &candidates).cloned() {
        let name = backup.manifest.name.clone();
        match store.read_description(&backup).await {
            Ok(description) => return Ok(Some(Described { backup, description })),
            Err(error) if matches!(error.fault, Fault::Missing | Fault::InvalidResponse | Fault::Refused) => {
                let reason = escape_line(&error.message);
                context.ui.warn(&format!("cannot read the description in backup {name}: {reason}"));
                candidates.backups.retain(|other| other.manifest.name != name);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(None)
}

/// A backup that the operator has named only has to be intact.
fn select_newest<'l>(
    context: &Context,
    directory: &ClusterDirectory,
    list: &'l BackupList,
) -> Option<&'l StoredBackup> {
    if directory.backup.is_some() {
        return list.backups.iter().find(|backup| backup.manifest.damage.is_none());
    }
    list.default_for_restore(None::<Id>, context.now())
}

fn no_usable_backup_error(place: &str, list: &BackupList) -> Failure {
    let mut reasons = Vec::new();
    for StoredBackup { manifest, .. } in &list.backups {
        let reason = manifest.damage.as_deref().unwrap_or("not a verified, regular backup");
        reasons.push(escape_line(&format!("{} ({reason})", manifest.name)));
    }
    for (name, reason) in &list.broken {
        reasons.push(escape_line(&format!("{name} ({reason})")));
    }

    let failure = Failure::refused(format!("cannot find an intact backup in {place}"));
    if reasons.is_empty() { failure } else { failure.cause(abbreviate_inline(&reasons)) }
}

fn choose_name(context: &Context, directory: &ClusterDirectory, backup: &StoredBackup) -> Result<String, Failure> {
    let given = context.global.cluster.as_ref();
    let recorded = Some(&backup.manifest.cluster).filter(|name| is_name(name));
    let name = given.or(recorded).map_or(FALLBACK_NAME, String::as_str);

    // A copy is only found under the name of its cluster, whereas a local backup can be restored by its path.
    if matches!(directory.root, Root::Store(_)) || sanitize_file_name(name) == directory.name {
        return Ok(name.to_owned());
    }
    if given.is_none() && sanitize_file_name(&directory.name) == directory.name {
        return Ok(directory.name.clone());
    }
    let found = escape_line(&directory.name);
    Err(Failure::usage(format!("cannot name the cluster `{name}`: its copies are in the directory {found}"))
        .hint("use the name of that directory, or omit --cluster"))
}
