//! Restores from the chain of a backup: fetches and verifies it, and saves the wanted state as an ordinary backup.

use tokio::task::block_in_place;

use super::from_backup::Chosen;
use super::{Restorer, off_site};
use crate::backup_list::chain::split_revision;
use crate::backup_list::off_site::is_url;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::hint::etcdops;
use crate::base::moment::Moment;
use crate::procedures::backup::off_site_choice::Gaps;
use crate::procedures::recovery::source::{Conversion, RestoreSource};
use crate::session::backups::off_site::add_off_site_copies;
use crate::session::backups::point::{choose_base, find_revision, wait_for_follower};
use crate::session::backups::{find_named_backup, read_backup_list};
use crate::session::{Exit, Failure};

impl Restorer<'_> {
    /// The local and the off-site backups. The chain that would be used by default has been verified.
    pub(super) async fn list_all_backups(&self) -> Result<(BackupList, Gaps), Failure> {
        if let Some(store) = self.transport.backup_store() {
            block_in_place(|| store.verify_latest_chain());
        }

        let mut all = read_backup_list(&self.settings.cluster)?;
        self.context.ui.set_status(Some("Listing the backups"));
        let gaps = add_off_site_copies(self.settings, self.transport, &mut all).await;
        self.context.ui.set_status(None);
        Ok((all, gaps))
    }

    /// If the name is that of a copy which a chain can give, and which does not exist yet, makes that copy.
    pub(super) async fn locate_in_chain(&self, name: &str) -> Result<Option<Chosen>, Failure> {
        let Some((base, revision)) = split_revision(name) else { return Ok(None) };
        let local = read_backup_list(&self.settings.cluster)?;
        if local.find(name).is_some() {
            return Ok(None);
        }

        let has_revision =
            |backup: &&StoredBackup| backup.needs_chain_for(revision) && revision <= backup.last_revision();
        // An outage of S3 must not delay a restore that needs nothing from there.
        let all =
            if local.find(base).as_ref().is_some_and(has_revision) { local } else { self.list_all_backups().await?.0 };
        match all.find(base).filter(has_revision) {
            Some(base) => self.replay(&base.replayed_to(revision)).await.map(Some),
            None => Ok(None),
        }
    }

    /// Saves a result of `replayed_to`. If a change file turns out to be corrupt, the result ends before that file.
    pub(super) async fn replay(&self, wanted: &StoredBackup) -> Result<Chosen, Failure> {
        let name = wanted.chain_base().unwrap_or_default();
        if is_url(&wanted.path) && !Box::pin(off_site::fetch(self, name, &wanted.path)).await? {
            return Ok(Chosen::Previewed(Box::new(wanted.clone())));
        }

        let store = self.backup_store()?;
        let base = block_in_place(|| store.verify_chain(name));
        let base = base.map_err(|error| Failure::from_error(Exit::Refused, &error).cause("no host was changed"))?;

        let wanted_revision = wanted.manifest.content.revision;
        let revision = wanted_revision.min(base.last_revision());
        let ends_early = base.chain.as_ref().and_then(|chain| chain.ends_early.as_ref());
        if revision < wanted_revision && ends_early.is_none() {
            return Err(Failure::refused(format!("backup {name} has its changes only up to revision {revision}"))
                .cause(format!("Those up to revision {wanted_revision} could not be fetched. No host was changed."))
                .hint(etcdops("backups fetch").arg(name)));
        }

        let chosen = Chosen::Named(name.to_owned());
        if base.needs_chain_for(revision) {
            self.convert(chosen, &[Conversion::Rewind(revision)]).await
        } else {
            Ok(chosen)
        }
    }

    /// The backup that has the keys as of this time, and their revision.
    pub(super) async fn locate_moment(&self, source: &RestoreSource, at: &Moment) -> Result<(Chosen, u64), Failure> {
        let Self { context, settings, transport, .. } = *self;
        let cluster = &settings.cluster;

        let follower = wait_for_follower(cluster, at.timestamp()).await;
        let (all, gaps) = self.list_all_backups().await?;
        for error in &gaps.listing_errors {
            context.ui.warn_once(error);
        }

        let named = match source {
            RestoreSource::Newest => None,
            RestoreSource::Named(name) => Some(find_named_backup(&cluster.name, &all, name)?),
            RestoreSource::Url(url) => Some(find_named_backup(&cluster.name, &all, off_site::parse_backup_name(url))?),
            RestoreSource::File(_) | RestoreSource::Kubeadm { .. } => {
                return Err(Failure::usage("--at needs a backup with stored changes, and a file has none")
                    .hint(etcdops("recover").args(["--from-backup", "--at"]).arg(at.timestamp())));
            }
        };
        let base = choose_base(&all, follower.as_ref(), named, at)?;
        let name = &base.manifest.name;

        if is_url(&base.path) && !Box::pin(off_site::fetch(self, name, &base.path)).await? {
            return Err(Failure::refused(format!("cannot plan --at: the changes of backup {name} are only off-site"))
                .hint(etcdops("backups fetch").arg(name) + ", then repeat this command"));
        }

        let store = self.backup_store()?;
        let verified = block_in_place(|| store.verify_chain(name));
        let verified = verified.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
        // The verification may have shortened the chain.
        let base = choose_base(&all, follower.as_ref(), Some(&verified), at)?;

        context.ensure_key_for_backup(settings, transport, Some(base)).await?;
        Ok((Chosen::Named(name.clone()), find_revision(&context.ui, &store, base, at)?))
    }

    /// A named backup is restored as it was taken. This tells the operator if its chain has more.
    pub(super) fn mention_chain(&self, chosen: &Chosen, store: &BackupList) {
        let Chosen::Named(name) = chosen else { return };
        let Some(end) = store.find(name).and_then(StoredBackup::at_chain_end) else { return };

        let ui = &self.context.ui;
        let command = etcdops("recover").arg("--from-backup").arg(&end.manifest.name);
        ui.info(&ui.with_cluster_flags(&format!(
            "The changes that were stored after this backup are left out. To include them:\n  {command}\n"
        )));
    }
}
