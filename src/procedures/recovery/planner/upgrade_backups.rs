//! The option that restores the backup of the last `kubeadm upgrade`.

use futures_util::future::join_all;
use jiff::Timestamp;

use super::{BackupFound, Choices, Findings};
use crate::base::humanize::format_seconds;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::lineage::ClusterFilter as _;
use crate::etcd_files::{BackupList, Lineage};
use crate::observe::READ_DATA_DIR_TIMEOUT;
use crate::op;
use crate::op::host::upgrade_backups::UpgradeBackup;
use crate::procedures::recovery::assess::{BackupRevision, BackupStanding, History};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::source::RestoreSource;
use crate::transport::{Transport, query_host};

impl Findings {
    /// The newest usable backup of kubeadm with its host. Hosts that fail to respond are in the menu's table already.
    pub async fn upgrade_backup(&self, transport: &dyn Transport) -> Option<(String, UpgradeBackup)> {
        let asked = self.pod_hosts.iter().map(async |host| {
            let found = query_host(host, op::UpgradeBackups::all(), transport, READ_DATA_DIR_TIMEOUT).await.ok()?;
            Some((host.clone(), found.into_iter().find(UpgradeBackup::is_usable)?))
        });
        join_all(asked).await.into_iter().flatten().max_by_key(|(_, backup)| backup.taken)
    }

    /// Adds the option for such a backup. It may be months old, so it is never recommended and does not replace a salvage.
    pub fn offer_upgrade_backup(
        &self,
        choices: &mut Choices,
        (host, backup): &(String, UpgradeBackup),
        cluster: &ClusterConfig,
        (known, store): (&LastKnownState, &BackupList),
        now: Timestamp,
    ) {
        let stored = backup.store_name(host);
        if choices.all.iter().any(|choice| choice.method.source() == Some(&stored)) {
            return;
        }
        let data_dir = &backup.data_dir;
        let lineage = Lineage::of(store, cluster, known);
        let foreign = data_dir.cluster.filter(|id| !lineage.includes(*id));
        let found = BackupFound {
            data: backup.data_dir.clone(),
            name: format!("{host}:{}", backup.path),
            taken: backup.taken,
            age: format_seconds(now.duration_since(backup.taken).as_secs().max(0)),
            revision: BackupRevision {
                cluster: data_dir.cluster,
                revision: data_dir.revision,
                standing: BackupStanding::Other,
                base: None,
            },
            v2: false,
            doubt: foreign
                .map(|id| format!("{} belongs to cluster {id}, which is not a known predecessor", backup.path)),
            fell: None,
            lacks: None,
            members: data_dir.members.clone(),
        };
        let assessment = self.assess(cluster, History::with_store(cluster, known, store, now));
        for mut choice in self.backup_choices(&assessment, cluster, &[found], known, &[]) {
            choice.method = Method::Backup(RestoreSource::Kubeadm { host: host.clone(), path: backup.path.clone() });
            choice.label = format!("Restore kubeadm's backup from {}", backup.taken.strftime("%b %d %Y"));
            let taken = backup.taken.strftime("%Y-%m-%d %H:%M UTC");
            choice.what = format!("Restore the backup that `kubeadm upgrade` made on {host} at {taken}");
            let place = choices
                .all
                .iter()
                .position(|other| matches!(other.method, Method::Salvage(_)))
                .unwrap_or(choices.all.len());
            choices.all.insert(place, choice);
        }
        choices.recommend();
    }
}
