//! Reads the names in the v2 store. The database is not needed for that.

use super::HostCall;
use crate::etcd_files::wal::{self, V2OnDisk};
use crate::host::service::ServiceState;
use crate::op::data_dir::{MemberDir, MemberPaths};
use crate::op::{CallError, Fault};

impl HostCall<'_> {
    /// Fails unless the Raft snapshot and the WAL after it were read completely.
    pub(in super::super) async fn read_v2_names(&self, service: &ServiceState) -> Result<V2OnDisk, CallError> {
        if let Some((fault, reason)) = service.unknown_data_reason() {
            return Err(self.error(fault, reason));
        }
        let data =
            service.storage.data_dir.as_ref().ok_or_else(|| self.error(Fault::Missing, "data directory not found"))?;

        let paths = MemberPaths::new(data, service.storage.wal_dir.as_deref());
        let listing = self.list_files(&paths).await?.without_database();
        let snap = self.read_newest_snap(&paths, &listing, u64::MAX).await?.snap;
        let dir = MemberDir { paths, is_live: true, listing, snap };

        let mut segments = dir.list_segments();
        wal::retain_needed_segments(&mut segments, dir.snapshot_index())
            .map_err(|reason| self.error(Fault::Refused, reason))?;
        let judged = self.check_files(&dir, &segments, u64::MAX).await?.judged;
        match judged.log_damage {
            Some(reason) => Err(self.error(Fault::Refused, format!("the WAL is corrupt: {reason}"))),
            None => Ok(dir.list_v2_names(&judged.log)),
        }
    }
}
