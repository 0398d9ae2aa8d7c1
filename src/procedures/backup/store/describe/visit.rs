//! Inspects one host for a backup, and reads its files.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::paths::{self, PathList};
use crate::cluster::host::ClusterConfig;
use crate::etcd_files::host_files::HostFiles;
use crate::host::service::ServiceState;
use crate::op::{self, CallError, HostQuery, NoProgress};
use crate::transport::host::Hosts;

/// The least time for the login to a host that the backup can do without.
const OPTIONAL_LOGIN_TIME: Duration = Duration::from_secs(2);
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(10);
/// This includes a login through a proxy.
const REQUIRED_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Visit {
    pub(super) hosts: Arc<Hosts>,
    pub(super) cluster: Arc<ClusterConfig>,
    pub(super) host: String,
    pub(super) has_member: bool,
    /// The inventory asks for its files, so its login may prompt and take its time.
    pub(super) is_required: bool,
}

pub(super) struct Findings {
    pub(super) host: String,
    pub(super) service: Option<ServiceState>,
    /// `None`: no files of this host are wanted.
    pub(super) files: Option<Result<HostFiles, CallError>>,
}

impl Visit {
    /// `is_stored` tells when the data of the backup is in the store.
    pub(super) async fn run(self, is_stored: watch::Receiver<bool>) -> Findings {
        if self.is_required {
            self.hosts.require_login(&self.host);
        } else if !self.log_in_quickly(is_stored).await {
            return Findings { host: self.host, service: None, files: None };
        }

        let service = self.query(op::InspectService).await;
        let files = match &service {
            _ if self.cluster.backups.files.is_none() => None,
            Err(error) if self.has_member => Some(Err(error.clone())),
            // A host that only holds the CA key need not look like a host of etcd.
            _ => self.read_files(service.as_ref().ok()).await,
        };
        Findings { host: self.host, service: service.ok(), files }
    }

    /// Returns whether the login has ended in time, with any result.
    async fn log_in_quickly(&self, mut is_stored: watch::Receiver<bool>) -> bool {
        // This is real time, because the clock of timeouts stops while any login waits for the operator.
        let give_up = async {
            tokio::time::sleep(OPTIONAL_LOGIN_TIME).await;
            let _survey_is_gone = is_stored.wait_for(|is_stored| *is_stored).await.is_err();
        };
        tokio::select! {
            biased;
            () = Box::pin(self.hosts.connect(&self.host)) => true,
            () = give_up => false,
        }
    }

    async fn read_files(&self, service: Option<&ServiceState>) -> Option<Result<HostFiles, CallError>> {
        let paths = paths::list_wanted(&self.cluster, &self.host, service, self.has_member);
        if paths.is_empty() {
            return None;
        }
        Some(self.read_with_encryption_config(paths).await)
    }

    /// Only the manifest of the API server, which is among the files, tells where that configuration is.
    async fn read_with_encryption_config(&self, mut paths: PathList) -> Result<HostFiles, CallError> {
        let files = self.query(op::ReadFiles { paths: paths.to_vec() }).await?;
        let mut missing = paths::list_encryption_configs(&files);
        missing.retain(|path| !paths::is_saved(&files, path));
        if missing.is_empty() {
            return Ok(files);
        }

        paths.add_all(missing);
        self.query(op::ReadFiles { paths: paths.to_vec() }).await
    }

    async fn query<Q: HostQuery>(&self, query: Q) -> Result<Q::Response, CallError> {
        let least = if self.is_required { REQUIRED_TIMEOUT } else { OPTIONAL_TIMEOUT };
        self.hosts.query(&self.host, query, self.cluster.call_timeout.0.max(least), &NoProgress).await
    }
}
