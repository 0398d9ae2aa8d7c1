//! `recover --from-backup`: brings the backup into the backup store, converts it if necessary, and restores it.

use std::path::Path;

use serde_json::json;

use super::{BACKUP_TIMEOUT, RecoverArgs, Restorer, file, kubeadm_backup, off_site};
use crate::backup_list::lineage::ClusterFilter;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::hint::{Hint, etcdops};
use crate::op::BackupStoreOp;
use crate::procedures::backup::store::{BackupStore, PreviewTransport};
use crate::procedures::recovery::source::{Conversion, RestoreSource};
use crate::session::act::{non_empty_parameters, plan_and_run_on};
use crate::session::backups::other_stores;
use crate::session::backups::point::{Point, warn_of_mismatch};
use crate::session::backups::{find_named_backup, read_backup_list, revision};
use crate::session::connection::calls::call_backup_store;
use crate::session::input::act_options::Parameters;
use crate::session::last_known::remembered::load_lineage;
use crate::session::settings::Settings;
use crate::session::{Exit, Failure};
use crate::transport::Transport;

/// The backup of a restore.
#[derive(Clone)]
pub(super) enum Chosen {
    /// The runbook chooses the newest.
    Newest,
    Named(String),
    /// A backup that is not stored, because the plan is only shown.
    Previewed(Box<StoredBackup>),
}

pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs, source: &RestoreSource) -> Result<Exit, Failure> {
    let Restorer { settings, .. } = *restorer;
    if matches!(source, RestoreSource::Newest) {
        other_stores::refuse_if_newer_backup_exists(restorer.context, settings).await?;
    } else {
        other_stores::warn_of_newer_backup(restorer.context, settings).await;
    }

    let (chosen, revision) = match (source, Point::from_flags(args.revision, args.at.as_ref())) {
        (_, Some(Point::Time(at))) => {
            let (chosen, revision) = Box::pin(restorer.locate_moment(source, at)).await?;
            (chosen, Some(revision))
        }
        (RestoreSource::Newest, Some(Point::Revision(wanted))) => {
            (Chosen::Named(newest_with_revision(settings, wanted)?), Some(wanted))
        }
        _ => (restorer.locate(source).await?, args.revision),
    };

    let mut conversions = vec![revision.map_or(Conversion::Extract, Conversion::Rewind)];
    if args.logical {
        conversions.push(Conversion::Logical);
    }
    let mut store = read_backup_list(&settings.cluster)?;
    let mut chosen = restorer.convert_in(&mut store, chosen, &conversions).await?;
    restorer.mention_chain(&chosen, &store);

    if let Some(backup) = restorer.select_forced_start(&chosen, &store)? {
        return restorer.restore(backup, "recover-from-v2-backup", args.v2_parameters()?).await;
    }

    let parameters = args.restore_parameters(&args.hosts(&settings.cluster, &[])?);
    if args.disable_auth {
        chosen = restorer.convert(chosen, &[Conversion::DisableAuth]).await?;
    }
    restorer.restore(chosen, "recover-from-backup", parameters).await
}

/// The name of the newest backup of the cluster that has the revision.
fn newest_with_revision(settings: &Settings, wanted: u64) -> Result<String, Failure> {
    let store = read_backup_list(&settings.cluster)?;
    let own = &load_lineage(&store, &settings.cluster);

    let newest = store.backups.iter().find(|StoredBackup { manifest, .. }| {
        let may_be_own = manifest.source.cluster_id.is_none_or(|id| own.includes(id));
        manifest.is_good() && !manifest.is_altered() && may_be_own
    });
    let Some(newest) = newest else {
        return Err(Failure::usage(format!("no verified backup of cluster {} found", settings.cluster.name))
            .hint(Hint::when("to save the current history", etcdops("history"))));
    };

    Ok(revision::choose_backup(&store, newest, wanted).manifest.name.clone())
}

impl Restorer<'_> {
    /// Whether nothing may be stored. A plan that is saved or printed as commands needs the backup's file.
    pub(super) fn only_previews(&self) -> bool {
        self.options.plan && !self.options.manual && self.options.plan_out.is_none()
    }

    pub(super) fn backup_store(&self) -> Result<BackupStore, Failure> {
        BackupStore::for_cluster(&self.settings.cluster).ok_or_else(|| {
            Failure::usage(format!("{} has no backup store", self.settings.cluster.name))
                .hint(Hint::repair("set one in the inventory: backups: {store: DIR}"))
        })
    }

    /// Brings the backup into the backup store.
    pub(super) async fn locate(&self, source: &RestoreSource) -> Result<Chosen, Failure> {
        if let RestoreSource::Named(name) = source
            && let Some(replayed) = Box::pin(self.locate_in_chain(name)).await?
        {
            return Ok(replayed);
        }

        Ok(match source {
            RestoreSource::File(path) => file::locate(self, path).await?,
            RestoreSource::Kubeadm { host, path } => kubeadm_backup::locate(self, host, path).await?,
            RestoreSource::Newest => off_site::locate(self, None).await?.unwrap_or(Chosen::Newest),
            RestoreSource::Named(wanted) | RestoreSource::Url(wanted) => {
                match off_site::locate(self, Some(wanted)).await? {
                    Some(fetched) => fetched,
                    None if self.is_only_a_directory(wanted)? => file::locate(self, Path::new(wanted)).await?,
                    None => Chosen::Named(wanted.clone()),
                }
            }
        })
    }

    /// An imported directory gives its name to the backup, and that backup takes precedence.
    fn is_only_a_directory(&self, name: &str) -> Result<bool, Failure> {
        Ok(Path::new(name).is_dir() && read_backup_list(&self.settings.cluster)?.find(name).is_none())
    }

    fn find<'s>(&self, chosen: &'s Chosen, store: &'s BackupList) -> Option<&'s StoredBackup> {
        match chosen {
            Chosen::Newest => {
                store.default_for_restore(&load_lineage(store, &self.settings.cluster), self.context.now())
            }
            Chosen::Named(name) => store.find(name),
            Chosen::Previewed(kept) => Some(kept),
        }
    }

    /// Applies those of the conversions that are needed, in order.
    pub(super) async fn convert(&self, chosen: Chosen, conversions: &[Conversion]) -> Result<Chosen, Failure> {
        self.convert_in(&mut read_backup_list(&self.settings.cluster)?, chosen, conversions).await
    }

    /// Like [`Self::convert`], with a listing of the store that it keeps up to date.
    async fn convert_in(
        &self,
        store: &mut BackupList,
        mut chosen: Chosen,
        conversions: &[Conversion],
    ) -> Result<Chosen, Failure> {
        let cluster = &self.settings.cluster.name;
        for &conversion in conversions {
            let from = match (self.find(&chosen, store), &chosen) {
                (Some(from), _) => from,
                // The runbook reports the missing backup.
                _ if matches!(conversion, Conversion::Extract | Conversion::DisableAuth) => continue,
                (None, Chosen::Named(name)) => find_named_backup(cluster, store, name)?,
                _ => {
                    return Err(
                        Failure::usage(format!("there is no backup of {cluster}")).hint(etcdops("backups list"))
                    );
                }
            };
            if conversion.is_needed(&from.manifest) {
                chosen = self.apply_conversion(conversion, from, store).await?;
                *store = read_backup_list(&self.settings.cluster)?;
            }
        }
        Ok(chosen)
    }

    async fn apply_conversion(
        &self,
        conversion: Conversion,
        from: &StoredBackup,
        store: &BackupList,
    ) -> Result<Chosen, Failure> {
        let source = &from.manifest.name;
        match conversion {
            Conversion::Rewind(wanted) => {
                revision::check_available(store, from, wanted, "--from-backup")?;
                warn_of_mismatch(&self.context.ui, from, wanted);
            }
            Conversion::Logical if from.manifest.content.keys == 0 => {
                return Err(Failure::usage(format!("backup {source} has no keys of the v3 API"))
                    .cause("nothing was changed")
                    .hint("repeat this command without --logical"));
            }
            _ => {}
        }

        if let Some(known) = conversion.existing(store, &from.manifest) {
            return Ok(Chosen::Named(known.manifest.name.clone()));
        }

        let name = conversion.name(source);
        let content = conversion.describe(source);
        if self.only_previews() {
            self.context.ui.info(&format!("Without --plan, {content} is saved as {name} first."));
            return Ok(Chosen::Previewed(Box::new(conversion.preview(from))));
        }

        if !self.backup_store()?.holds(source) {
            return Err(Failure::refused(format!("cannot save {content}: it is not in the backup store"))
                .cause("nothing was changed")
                .hint(
                    etcdops("backups add").placeholder("FILE") + ", then repeat this command with --from-backup NAME",
                ));
        }

        self.context.ensure_key_for_backup(self.settings, self.transport, Some(from)).await?;
        self.store(conversion.op(source), &format!("Saving {content}")).await?;
        self.context.ui.info(&format!("Saved {content} as {name}."));
        Ok(Chosen::Named(name))
    }

    /// Runs an operation that adds a backup to the backup store, and shows `status` meanwhile.
    pub(super) async fn store(&self, op: BackupStoreOp, status: &str) -> Result<(), Failure> {
        self.context.ui.set_status(Some(status));
        let ended = call_backup_store(self.transport, op, BACKUP_TIMEOUT).await;
        self.context.ui.set_status(None);
        ended.map(drop).map_err(|error| {
            Failure::from_error(Exit::Refused, &error)
                .hint(Hint::when("no host was changed; list the backups with", etcdops("backups list")))
        })
    }

    /// The backup, if one member must start from it with force-new-cluster, as v2 data requires.
    ///
    /// If none is named and only an older backup has v2 data, the operator must choose.
    fn select_forced_start(&self, chosen: &Chosen, store: &BackupList) -> Result<Option<Chosen>, Failure> {
        let Some(StoredBackup { manifest, .. }) = self.find(chosen, store) else { return Ok(None) };

        let needs_forced_start = manifest.forced_ids().is_some() && !manifest.is_cold();
        if !matches!(chosen, Chosen::Newest) {
            return Ok(needs_forced_start.then(|| chosen.clone()));
        }
        if needs_forced_start {
            return Ok(Some(Chosen::Named(manifest.name.clone())));
        }

        if manifest.restores_v2_data() {
            return Ok(None);
        }

        let Some(v2) = store.newest_v2(&load_lineage(store, &self.settings.cluster), self.context.now()) else {
            return Ok(None);
        };
        let restore = |name: &str| etcdops("recover").args(["--from-backup", name]);
        Err(Failure::usage("cannot choose a backup: the cluster had data of the v2 API, which the newest backup lacks")
            .cause(format!("with v2 data: {}", restore(&v2.manifest.name)))
            .cause(format!("without: {}", restore(&manifest.name)))
            .cause("nothing was changed"))
    }

    /// Runs a runbook that has the parameter `backup`.
    pub(super) async fn restore(
        &self,
        chosen: Chosen,
        runbook: &str,
        mut parameters: Parameters,
    ) -> Result<Exit, Failure> {
        let Self { context, options, settings, transport, .. } = *self;
        let stored = read_backup_list(&settings.cluster)?;
        let backup = self.find(&chosen, &stored);
        if !options.is_dry_run() {
            context.ensure_key_for_backup(settings, transport, backup).await?;
        }
        // The host files decide what the plan puts back, so a dry run needs their key too.
        if let (Some(store), Some(backup)) = (transport.backup_store(), backup) {
            Box::pin(context.offer_key_for_host_files(settings, store, backup)).await;
        }

        let mut preview = None;
        let name = match chosen {
            Chosen::Newest => None,
            Chosen::Named(name) => Some(name),
            Chosen::Previewed(backup) => {
                let name = backup.manifest.name.clone();
                preview = Some(PreviewTransport::new(transport, *backup));
                Some(name)
            }
        };
        parameters.extend(non_empty_parameters([("backup", json!(name))]));

        let transport: &dyn Transport = match &preview {
            Some(preview) => preview,
            None => transport,
        };
        plan_and_run_on(context, options, settings, transport, runbook, &parameters).await?;
        Ok(Exit::Done)
    }
}
