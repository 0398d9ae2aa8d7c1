//! The calls that need both the backup store and the hosts: describing a new backup, and using its host files.

use std::sync::Arc;

use super::RealTransport;
use crate::base::secret::Secret;
use crate::etcd_files::host_files::{HostFiles, SavedCaKey};
use crate::op::{self, BackupStoreOp, CallError, Fault, HostOp, Op as _, ProgressSink, THIS_MACHINE};
use crate::procedures::backup::store::{BackupStore, Bastion, Survey};

const READ_FILES: &str = "read the host files";

impl RealTransport {
    /// Starts to inspect the hosts, if this operation makes a backup that describes its cluster.
    pub(super) fn start_survey(&self, op: &BackupStoreOp) -> Option<Survey> {
        let hosts = self.hosts.as_ref();
        match op {
            BackupStoreOp::Take(take) => {
                let hosts = hosts.filter(|_| self.knows_hosts);
                Some(Survey::start(&take.name, &self.cluster, hosts, &take.hosts, None))
            }
            BackupStoreOp::SaveHistory(take) => Some(Survey::without_inspection(&take.name, &take.hosts)),
            BackupStoreOp::Fetch(fetch) => {
                let mut members = fetch.hosts.clone()?;
                // The other hosts were only guessed from the endpoints.
                if !self.knows_hosts {
                    members.responding.clear();
                }
                Some(Survey::start(&fetch.name, &self.cluster, hosts, &members, Some(&fetch.host)))
            }
            _ => None,
        }
    }

    pub(super) async fn describe_backup(&self, store: &BackupStore, survey: Survey, watch: &dyn ProgressSink) {
        let bastion = Bastion {
            cluster: &self.cluster,
            preferences: &self.preferences,
            records: self.records.as_deref(),
            own_ca_keys: self.own_ca_keys.as_deref(),
        };
        store.describe(survey, &bastion, watch).await;
    }

    pub(super) async fn add_saved_content(&self, put: &op::PutBackFile) -> Result<op::PutBackFile, CallError> {
        let files = self.load_host_files(&put.backup).await?;
        put.with_content(&files)
            .map_err(|reason| CallError::new(Fault::Refused, put.description(), THIS_MACHINE, reason))
    }

    /// The CA key of an operation that signs with a key in a backup.
    pub(super) async fn read_saved_ca_key(&self, op: &HostOp) -> Result<Option<Secret<Vec<u8>>>, CallError> {
        let HostOp::MakeCertificates(making) = op else { return Ok(None) };
        let Some((backup, entry)) = SavedCaKey::parse_location(&making.ca_key) else { return Ok(None) };

        let files = self.load_host_files(backup).await?;
        let Some(key) = files.read(entry) else {
            let reason = format!("backup {backup} has no {entry}");
            return Err(CallError::new(Fault::Missing, READ_FILES, THIS_MACHINE, reason));
        };
        Ok(Some(key.clone()))
    }

    /// Decrypts the files of each backup only once.
    async fn load_host_files(&self, backup: &str) -> Result<Arc<HostFiles>, CallError> {
        let Some(store) = &self.backup_store else {
            return Err(CallError::new(Fault::Missing, READ_FILES, THIS_MACHINE, "the cluster has no backup store"));
        };

        let mut decrypted = self.host_files.lock().await;
        if let Some(files) = decrypted.get(backup) {
            return Ok(Arc::clone(files));
        }
        let files = Arc::new(Box::pin(store.read_host_files_by_name(backup)).await?);
        decrypted.insert(backup.to_owned(), Arc::clone(&files));
        Ok(files)
    }
}
