//! Takes the off-site copies into account when etcdops chooses a backup.

use jiff::Timestamp;

use super::read_backup_list;
use crate::backup_list::BackupList;
use crate::backup_list::off_site::is_url;
use crate::base::hint::{Hint, etcdops};
use crate::op::{BackupStoreOp, BackupStoreResponse};
use crate::procedures::backup::off_site_choice::{Gaps, add_copies};
use crate::session::connection::calls::call_backup_store;
use crate::session::last_known::remembered::load_lineage;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};
use crate::transport::Transport;

/// Adds the off-site copies of backups that are missing or damaged locally.
pub(crate) async fn add_off_site_copies(settings: &Settings, transport: &dyn Transport, all: &mut BackupList) -> Gaps {
    if settings.cluster.backups.copies.is_empty() {
        return Gaps::default();
    }

    match call_backup_store(transport, BackupStoreOp::OffSiteCopies, settings.query_timeout()).await {
        Ok(BackupStoreResponse::OffSiteCopies(copies)) => add_copies(all, copies),
        // The cluster has no backup store, to which a copy could be downloaded.
        _ => Gaps::default(),
    }
}

/// For a command that defaults to the newest local backup and fetches none. It would lose the later writes unnoticed.
pub(crate) async fn refuse_if_bucket_may_be_newer(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
) -> Result<(), Failure> {
    let cluster = &settings.cluster;
    if cluster.backups.copies.is_empty() {
        return Ok(());
    }

    let mut all = read_backup_list(cluster)?;
    let gaps = Box::pin(add_off_site_copies(settings, transport, &mut all)).await;
    let all = all.with_chain_ends(Timestamp::MAX);
    let newest = all.default_for_restore(&load_lineage(&all, cluster), context.now());

    let refuse = |reason| Failure::refused(format!("cannot select a backup: {reason}")).cause("nothing was changed");
    if let Some(doubt) = gaps.describe_doubt(newest) {
        return Err(refuse(doubt).hint(Hint::when("name one of these", etcdops("backups list"))));
    }
    if let Some(copy) = newest.filter(|backup| is_url(&backup.path)) {
        let reason = format!("the newest backup is only in {}", copy.path);
        let name = copy.chain_base().unwrap_or(&copy.manifest.name);
        return Err(refuse(reason).hint(etcdops("backups fetch").arg(name)));
    }
    Ok(())
}
