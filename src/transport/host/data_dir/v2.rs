//! Reads the names in the v2 store. The database is not needed for that.

use super::{HostCall, Listing, MemberDir};
use crate::etcd_files::wal::{self, V2OnDisk};
use crate::host::service::ServiceState;
use crate::op::{CallError, Fault};

impl HostCall<'_> {
    /// Fails unless the Raft snapshot and the WAL after it were read completely.
    pub(in super::super) async fn read_v2_names(&self, service: &ServiceState) -> Result<V2OnDisk, CallError> {
        if let Some((fault, reason)) = service.unknown_data_reason() {
            return Err(self.error(fault, reason));
        }
        let data =
            service.storage.data_dir.as_ref().ok_or_else(|| self.error(Fault::Missing, "data directory not found"))?;
        let member = format!("{data}/member");
        let log = service.storage.wal_dir.clone().unwrap_or_else(|| format!("{member}/wal"));
        let listing =
            Listing { database: None, database_state: String::new(), ..self.list_files(&member, &log).await? };
        let (snap, _) = self.newest_snap(&format!("{member}/snap"), &listing, u64::MAX).await?;
        let dir = MemberDir { member: &member, log: &log, live: true, listing, snap };
        let mut segments: Vec<_> = dir.listing.segments.keys().copied().collect();
        wal::needed(&mut segments, dir.snapshot_index()).map_err(|reason| self.error(Fault::Refused, reason))?;
        let judged = match self.on_host(&dir, &segments).await? {
            Some(judged) => judged,
            None => self.through_ssh(&dir, &segments, u64::MAX).await?.0,
        };
        match judged.log_damage {
            Some(reason) => Err(self.error(Fault::Refused, format!("the WAL is corrupt: {reason}"))),
            None => Ok(dir.list_v2_names(&judged.log)),
        }
    }
}
