//! A backup that `kubeadm upgrade` left on a host.

use super::from_backup::Chosen;
use super::{BACKUP_TIMEOUT, Restorer};
use crate::base::hint::{Hint, etcdops};
use crate::etcd_files::{BackupSource, Form};
use crate::op::backup_store::Fetch;
use crate::op::{self, BackupStoreOp};
use crate::session::Failure;
use crate::session::backups::read_backup_list;
use crate::transport::query_host;

/// Fetches the backup in the directory `path`, unless the backup store has it or the plan is only shown.
pub(super) async fn locate(restorer: &Restorer<'_>, host: &str, path: &str) -> Result<Chosen, Failure> {
    let ui = &restorer.context.ui;
    let cluster = &restorer.settings.cluster;
    let transport = restorer.transport;
    let refused = |reason: &str| {
        Failure::refused(format!("cannot restore {host}:{path}: {reason}"))
            .cause("nothing was changed")
            .hint(Hint::when("list the options", etcdops("recover").arg("--plan")))
    };

    if cluster.host(host).is_none() {
        return Err(refused(&format!("{} has no host {host}", cluster.name)));
    }

    let found = query_host(host, op::UpgradeBackups { prefix: path.to_owned() }, transport, BACKUP_TIMEOUT).await?;
    let Some(backup) = found.into_iter().find(|backup| backup.path == path) else {
        return Err(refused("it contains no etcd data that belongs to root"));
    };
    if !backup.is_usable() {
        return Err(refused(&format!("it is corrupt ({})", backup.data_dir.damage.join("; "))));
    }

    let name = backup.store_name(host);
    if read_backup_list(cluster)?.find(&name).is_none() {
        if restorer.only_previews() {
            ui.info(&format!("Without --plan, kubeadm's backup is fetched first, as {name}."));
            let mut kept = restorer.backup_store()?.expected_database(host, &backup.data_dir);
            kept.manifest.name = name;
            kept.manifest.taken = backup.taken;
            return Ok(Chosen::Previewed(Box::new(kept)));
        }

        let stat = query_host(host, op::Stat { path: backup.database.clone() }, transport, BACKUP_TIMEOUT).await?;
        let fetch = Fetch {
            keep_damaged: false,
            name: name.clone(),
            host: host.to_owned(),
            sha256: stat.sha256.ok_or_else(|| refused("its database is gone"))?,
            path: backup.database,
            form: Form::Database,
            taken: Some(backup.taken),
            source: BackupSource {
                cluster_id: backup.data_dir.cluster,
                member_id: backup.data_dir.member,
                host: Some(host.to_owned()),
                ..BackupSource::default()
            },
            hosts: None,
            run: None,
            step: None,
        };
        restorer.store(BackupStoreOp::Fetch(fetch), &format!("Fetching {host}:{path}")).await?;
    }

    ui.info(&format!("kubeadm's backup is in the backup store as {name}."));
    Ok(Chosen::Named(name))
}
