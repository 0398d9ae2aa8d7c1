//! Finds backups that exist only off-site, and downloads the chosen one before the recovery.

use std::path::Path;

use jiff::Timestamp;

use super::from_backup::Chosen;
use super::{BACKUP_TIMEOUT, Restorer};
use crate::backup_list::StoredBackup;
use crate::backup_list::off_site::is_url;
use crate::base::hint::{Hint, etcdops};
use crate::op::BackupStoreOp;
use crate::procedures::backup::off_site_choice::Gaps;
use crate::session::backups::read_backup_list;
use crate::session::connection::calls::call_backup_store_with_progress;
use crate::session::last_known::remembered::load_lineage;
use crate::session::{Exit, Failure};
use crate::ui::transfer_progress::TransferProgress;

/// Fetches the backup with this name or URL, or else the newest. `None`: neither an off-site copy nor a chain is involved.
pub(super) async fn locate(restorer: &Restorer<'_>, wanted: Option<&str>) -> Result<Option<Chosen>, Failure> {
    let is_by_url = wanted.is_some_and(is_url);
    let backup = match wanted {
        None => Box::pin(find_default(restorer)).await?,
        Some(url) if is_by_url => Some(Box::pin(find_by_url(restorer, url)).await?),
        Some(_) if restorer.settings.cluster.backups.copies.is_empty() => None,
        Some(name) => Box::pin(find_by_name(restorer, name)).await?,
    };
    let Some(backup) = backup else { return Ok(None) };

    if backup.chain_base().is_some() {
        return Box::pin(restorer.replay(&backup)).await.map(Some);
    }

    let name = backup.manifest.name.clone();
    if !is_url(&backup.path) {
        // The backup store has it, but under its name and not under a URL.
        return Ok(is_by_url.then_some(Chosen::Named(name)));
    }

    let is_fetched = Box::pin(fetch(restorer, &name, &backup.path)).await?;
    Ok(Some(if is_fetched { Chosen::Named(name) } else { Chosen::Previewed(Box::new(backup)) }))
}

/// Downloads the backup at `url` with its chain, unless the plan is only shown. Returns whether it did.
pub(super) async fn fetch(restorer: &Restorer<'_>, name: &str, url: &str) -> Result<bool, Failure> {
    let Restorer { context, options, transport, .. } = *restorer;
    let ui = &context.ui;

    if options.manual || options.plan_out.is_some() {
        return Err(Failure::refused(format!("backup {name} is only in {url}, and must be fetched first"))
            .cause("nothing was changed")
            .hint(etcdops("backups fetch").arg(name) + ", then repeat this command"));
    }
    if options.plan {
        ui.info(&format!("Backup {name} is only in {url}. Without --plan it is fetched first."));
        return Ok(false);
    }

    let op = BackupStoreOp::Download { name: name.to_owned() };
    let downloaded = call_backup_store_with_progress(transport, op, BACKUP_TIMEOUT, &TransferProgress::new(ui)).await;
    ui.set_status(None);
    downloaded.map_err(|error| {
        Failure::from_error(Exit::Refused, &error)
            .cause("no host was changed")
            .hint(Hint::when("choose another backup", etcdops("backups list")))
    })?;

    ui.info(&format!("Fetched backup {name} from {url}."));
    Ok(true)
}

async fn find_default(restorer: &Restorer<'_>) -> Result<Option<StoredBackup>, Failure> {
    let cluster = &restorer.settings.cluster;
    let (all, gaps) = restorer.list_all_backups().await?;
    let all = all.with_chain_ends(Timestamp::MAX);

    let backup = all.default_for_restore(&load_lineage(&all, cluster), restorer.context.now());
    refuse_doubtful_choice(restorer, &gaps, backup)?;
    Ok(backup.cloned())
}

/// Sends no request if the backup store has an intact backup with this name, so a restore works during an outage of S3.
async fn find_by_name(restorer: &Restorer<'_>, name: &str) -> Result<Option<StoredBackup>, Failure> {
    let local = read_backup_list(&restorer.settings.cluster)?;
    if let Some(backup) = local.find(name).filter(|backup| backup.manifest.damage.is_none()) {
        return Ok(Some(backup.clone()));
    }

    let store = restorer.backup_store()?;
    let error = match store.find_copy(name, restorer.settings.query_timeout().0).await {
        Ok(copy) => return Ok(copy.or_else(|| local.find(name).cloned())),
        Err(error) => error,
    };

    let may_be_local =
        Path::new(name).exists() || local.backups.iter().any(|backup| backup.manifest.name.starts_with(name));
    if may_be_local {
        restorer.context.ui.warn(&error.to_string());
        return Ok(local.find(name).cloned());
    }
    Err(Failure::from_error(Exit::Refused, &error)
        .cause("nothing was changed")
        .hint(Hint::when("choose another backup", etcdops("backups list"))))
}

async fn find_by_url(restorer: &Restorer<'_>, url: &str) -> Result<StoredBackup, Failure> {
    find_by_name(restorer, parse_backup_name(url)).await?.ok_or_else(|| {
        Failure::usage(format!("off-site backup {url} was not found")).cause("nothing was changed").hint(
            Hint::text("check that its location is in `backups.copies` in the inventory")
                .and_run(etcdops("backups list")),
        )
    })
}

/// The name of the backup in the URL of its directory, or of a file in it.
pub(super) fn parse_backup_name(url: &str) -> &str {
    let mut parts = url.trim_end_matches('/').rsplit('/');
    let last = parts.next().unwrap_or_default();
    let is_file = ["manifest.json", "snapshot.db", "data.tar"].iter().any(|file| last.starts_with(file));
    if is_file { parts.next().unwrap_or_default() } else { last }
}

/// Refuses a backup that etcdops has chosen, if a bucket may have a newer one. Its writes would be lost unnoticed.
pub(super) fn refuse_doubtful_choice(
    restorer: &Restorer<'_>,
    gaps: &Gaps,
    chosen: Option<&StoredBackup>,
) -> Result<(), Failure> {
    let Some(doubt) = gaps.describe_doubt(chosen) else { return Ok(()) };
    let failure = Failure::refused(format!("cannot select a backup: {doubt}"));
    let Some(chosen) = chosen else {
        return Err(failure.cause("nothing was changed").hint(etcdops("config check")));
    };

    let mut command = etcdops("recover").args(["--from-backup", &chosen.manifest.name]);
    for (flag, hosts) in [("--dead", restorer.options.dead.as_slice()), ("--without", restorer.without)] {
        for host in hosts {
            command = command.args([flag, host]);
        }
    }
    let condition = Hint::text("to restore the newest backup that is available");
    Err(failure.cause("nothing was changed").hint(Hint::when(condition, command)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_its_own_backup_and_not_one_that_is_called_like_the_cluster() {
        for rest in ["", "/", "/snapshot.db.zst.age", "/manifest.json"] {
            assert_eq!(parse_backup_name(&format!("s3://bucket/etcd/prod/nightly{rest}")), "nightly", "{rest}");
        }
    }
}
