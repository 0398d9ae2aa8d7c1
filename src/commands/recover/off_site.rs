//! Backups that are only away from this machine: a recovery finds them, and brings the chosen one into the library first.

use std::path::Path;

use super::super::backups::TransferProgress;
use super::{ADDING, shelf_of};
use crate::etcd_files::off_site::newest_first;
use crate::etcd_files::{Shelf, StoredBackup};
use crate::op::{LibraryAnswer, LibraryOp};
use crate::session::act_options::ActOptions;
use crate::session::calls::{library, watched_library};
use crate::session::remembered::lineage;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;

/// The backup of a recovery if it is only away from this machine, or named by its URL: its name once it is in the library (`Ok`), or what the
/// library would have (`Err`) if the plan is only shown. `wanted`: its name or URL; empty: the newest.
pub(super) async fn fetch(
    context: &Context,
    (settings, transport): (&Settings, &dyn Transport),
    wanted: &str,
    options: &ActOptions,
) -> Result<Option<Result<String, StoredBackup>>, Failure> {
    let (ui, cluster) = (&context.ui, &settings.cluster);
    if cluster.backups.copies.is_empty() && !is_url(wanted) || Path::new(wanted).is_file() {
        return Ok(None);
    }
    let all = with_copies(context, settings, transport, shelf_of(cluster)?).await;
    let kept = match wanted {
        "" => all.newest_of_any_form(&lineage(&all, cluster), context.now()),
        url if is_url(url) => Some(by_url(&all, url)?),
        name => all.find(name),
    };
    let Some(kept) = kept else { return Ok(None) };
    let name = kept.manifest.name.clone();
    if !is_url(&kept.path) {
        // The library has it, but under its name and not under a URL.
        return Ok(is_url(wanted).then_some(Ok(name)));
    }
    if options.manual || options.plan_out.is_some() {
        return Err(Failure::refused(format!("backup {name} is only in {}, and must be fetched first", kept.path))
            .cause("nothing was changed")
            .hint(format!("etcdops backups fetch {name}, then repeat this command")));
    }
    if options.plan {
        ui.say(&format!("Backup {name} is only in {}. Without --plan it is fetched first.", kept.path));
        return Ok(Some(Err(kept.clone())));
    }
    let op = LibraryOp::Bring { name: name.clone() };
    let brought = watched_library(transport, op, ADDING, &TransferProgress::new(ui)).await;
    ui.status(None);
    brought.map_err(|error| {
        Failure::of(Exit::Refused, &error)
            .cause("no host was changed")
            .hint("choose another backup: etcdops backups list")
    })?;
    ui.say(&format!("Fetched backup {name} from {}.", kept.path));
    Ok(Some(Ok(name)))
}

/// The library, and the copies of what it lacks or has damaged. A place that does not answer is reported and left out.
pub(super) async fn with_copies(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    mut all: Shelf,
) -> Shelf {
    if settings.cluster.backups.copies.is_empty() {
        return all;
    }
    let copies = match library(transport, LibraryOp::Copies, settings.look_timeout()).await {
        Ok(LibraryAnswer::Copies(copies)) => copies,
        _ => Vec::new(),
    };
    for place in copies {
        match place.found {
            Ok(found) => {
                for kept in found.backups {
                    let own = all.backups.iter_mut().find(|own| own.manifest.name == kept.manifest.name);
                    match own {
                        None => all.backups.push(kept),
                        Some(own) if own.manifest.damage.is_some() => *own = kept,
                        Some(_) => {}
                    }
                }
            }
            Err(why) => context.ui.warn(&format!("failed to list the off-site backups in {}: {why}", place.to)),
        }
    }
    newest_first(&mut all.backups);
    all
}

fn is_url(text: &str) -> bool {
    text.starts_with("s3://")
}

/// The URL of a backup's folder, or of a file in it.
fn by_url<'s>(shelf: &'s Shelf, url: &str) -> Result<&'s StoredBackup, Failure> {
    // The cluster, whose folder has the backups, may be called like one of them.
    let mut parts = url.trim_end_matches('/').rsplit('/').take(2);
    parts.find_map(|part| shelf.find(part)).ok_or_else(|| {
        Failure::usage(format!("off-site backup {url} was not found"))
            .cause("nothing was changed")
            .hint("check that its location is in `backups.copies` in the inventory, then run: etcdops backups list")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd_files::manifest::tests::sample;

    #[test]
    fn a_url_names_its_own_backup_and_not_one_that_is_called_like_the_cluster() {
        let backups = ["prod", "nightly"].map(|name| sample(name, jiff::Timestamp::UNIX_EPOCH));
        let shelf = Shelf { backups: backups.into(), broken: Vec::new() };
        let folder = "s3://bucket/etcd/prod/nightly";
        for url in [folder.to_owned(), format!("{folder}/"), format!("{folder}/snapshot.db.zst.age")] {
            assert_eq!(by_url(&shelf, &url).unwrap().manifest.name, "nightly", "{url}");
        }
        let unknown = by_url(&shelf, "s3://bucket/etcd/other/b").unwrap_err();
        assert!(unknown.hint.unwrap().contains("`backups.copies`"));
    }
}
