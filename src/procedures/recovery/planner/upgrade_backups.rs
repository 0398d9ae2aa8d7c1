//! The option that restores the backup of the last `kubeadm upgrade`.

use jiff::Timestamp;

use super::{BackupFound, Choices, Findings};
use crate::backup_list::lineage::ClusterFilter as _;
use crate::backup_list::{BackupList, Lineage};
use crate::base::humanize::format_seconds;
use crate::base::join::join_all;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::LastKnownState;
use crate::observe::READ_DATA_DIR_TIMEOUT;
use crate::op;
use crate::op::host::upgrade_backups::UpgradeBackup;
use crate::procedures::recovery::assess::{BackupRevision, BackupStanding, History, LaterWrites};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::source::RestoreSource;
use crate::transport::{Transport, query_host};

/// A backup of kubeadm, and the host that has it.
#[derive(Clone, Debug)]
pub struct HostUpgradeBackup {
    pub host: String,
    pub backup: UpgradeBackup,
}

impl HostUpgradeBackup {
    /// The backup as if the backup store had it. `lineage`: the IDs that this cluster has had.
    fn to_backup_found(&self, lineage: &Lineage, now: Timestamp) -> BackupFound {
        let Self { host, backup } = self;
        let data_dir = &backup.data_dir;
        let foreign_id = data_dir.cluster.filter(|id| !lineage.includes(*id));
        let doubt =
            foreign_id.map(|id| format!("{} belongs to cluster {id}, which is not a known predecessor", backup.path));

        BackupFound {
            replayed: None,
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
            v2_keys: None,
            misses_v2_keys: false,
            doubt,
            passed_over: None,
            later: LaterWrites::default(),
            fell: None,
            lacks: None,
            members: data_dir.members.clone(),
            data: data_dir.clone(),
        }
    }
}

impl Findings {
    /// The newest usable backup of kubeadm. Hosts that fail to respond are in the menu's table already.
    pub async fn find_upgrade_backup(&self, transport: &dyn Transport) -> Option<HostUpgradeBackup> {
        let queries = self.pod_hosts.iter().map(async |host| {
            let all = query_host(host, op::UpgradeBackups::all(), transport, READ_DATA_DIR_TIMEOUT).await.ok()?;
            let backup = all.into_iter().find(UpgradeBackup::is_usable)?;
            Some(HostUpgradeBackup { host: host.clone(), backup })
        });
        join_all(queries).await.into_iter().flatten().max_by_key(|found| found.backup.taken)
    }

    /// Adds the option for such a backup. It may be months old, so it is never recommended and does not replace a
    /// salvage.
    pub fn offer_upgrade_backup(
        &self,
        choices: &mut Choices,
        found: &HostUpgradeBackup,
        cluster: &ClusterConfig,
        known: &LastKnownState,
        store: &BackupList,
        now: Timestamp,
    ) {
        let HostUpgradeBackup { host, backup } = found;
        let name_in_store = backup.store_name(host);
        let is_offered = choices.all.iter().any(|choice| choice.method.source() == Some(&name_in_store));
        if is_offered {
            return;
        }

        let found = found.to_backup_found(&Lineage::of(store, cluster, known), now);
        let assessment = self.assess(cluster, History::with_store(cluster, known, store, now));
        for mut choice in self.backup_choices(&assessment, cluster, &[found], known, &[]) {
            let taken = backup.taken.strftime("%Y-%m-%d %H:%M UTC");
            choice.method = Method::Backup(RestoreSource::Kubeadm { host: host.clone(), path: backup.path.clone() });
            choice.label = format!("Restore kubeadm's backup from {}", backup.taken.strftime("%b %d %Y"));
            choice.what = format!("Restore the backup that `kubeadm upgrade` made on {host} at {taken}");

            let salvage = choices.all.iter().position(|other| matches!(other.method, Method::Salvage(_)));
            choices.all.insert(salvage.unwrap_or(choices.all.len()), choice);
        }

        choices.recommend();
    }
}
