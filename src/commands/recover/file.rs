//! A backup that is given as a file: found in the library, taken into it, or only looked at.

use std::path::Path;

use super::super::backups::add::{own_name, way_in};
use super::ADDING;
use crate::base::quote::quote;
use crate::cluster::host::ClusterConfig;
use crate::etcd_files::StoredBackup;
use crate::op::library::Add;
use crate::op::{CallError, LibraryAnswer, LibraryOp};
use crate::procedures::backup::store::Library;
use crate::session::act_options::ActOptions;
use crate::session::calls::library;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;

fn add(file: &Path) -> Add {
    Add { name: own_name(file), from: file.display().to_string(), reuse: true, ..Add::default() }
}

fn refused(file: &Path, error: &CallError) -> Failure {
    let hint = "nothing was changed; list the backups with: etcdops backups list";
    let way = way_in(file, error, "etcdops recover --from-backup");
    Failure::of(Exit::Refused, error).hint(way.unwrap_or(hint.to_owned()))
}

/// Adds the file to the library, which reads and verifies it, unless it is already there. Returns its name there.
pub(super) async fn add_to_library(
    context: &Context,
    transport: &dyn Transport,
    file: &Path,
) -> Result<String, Failure> {
    let add = add(file);
    let asked = add.name.clone();
    let added = library(transport, LibraryOp::Add(add), ADDING).await;
    let name = match added.map_err(|error| refused(file, &error))? {
        LibraryAnswer::Found(Some(kept)) => kept.manifest.name,
        _ => asked,
    };
    context.ui.say(&format!("{} is in the backup store as {name}.", file.display()));
    Ok(name)
}

/// The library's backup (`Ok`), or the one that it would have (`Err`). Nothing is written; a saved plan needs the backup in the library.
pub(super) fn preview(
    context: &Context,
    cluster: &ClusterConfig,
    options: &ActOptions,
    file: &Path,
) -> Result<Result<String, StoredBackup>, Failure> {
    let shown = file.display().to_string();
    let Some(library) = Library::of(cluster) else {
        return Err(Failure::usage(format!("{} has no backup store", cluster.name))
            .hint("set one in the inventory: backups: {store: DIR}"));
    };
    let (kept, is_there) = library.preview(&add(file)).map_err(|error| refused(file, &error))?;
    let name = &kept.manifest.name;
    if is_there {
        context.ui.say(&format!("{shown} is in the backup store as {name}."));
        return Ok(Ok(name.clone()));
    }
    if options.plan_out.is_some() {
        return Err(Failure::refused(format!("cannot save the plan: {shown} is not in the backup store"))
            .cause("nothing was changed")
            .hint(format!(
                "etcdops backups add {} --name {name}, then repeat this command with --from-backup {name}",
                quote(&shown)
            )));
    }
    context.ui.say(&format!("{shown} is not in the backup store yet. Without --plan it is added first, as {name}."));
    Ok(Err(kept))
}
