//! Raises the revision of a database on its host. Only a few pages travel through SSH, whatever its size.

use super::HostCall;
use super::shell::Feed;
use crate::base::hash::sha256_hex;
use crate::etcd_files::bolt::Patch;
use crate::etcd_files::raise_in_place;
use crate::etcd_files::ranges::PartialFile;
use crate::op::host::HostResponse;
use crate::op::{self, CallError, Fault};

impl HostCall<'_> {
    /// Writes the patch, and reads the database again to verify it. Does nothing if the revision is already raised.
    pub(super) async fn raise_revision(&self, raise: &op::RaiseRevision) -> Result<HostResponse, CallError> {
        let Some(patch) = self.compute_missing_patch(raise).await? else { return Ok(HostResponse::Done) };
        let metas = self.read_range(&raise.database(), 0, patch.page_size * 2).await?.bytes;
        let input = [patch.pages.as_slice(), &patch.meta].concat();
        let write = raise.patch_script(&patch);
        let write = write.with("sha256", sha256_hex(&input)).with("metas", sha256_hex(&metas));
        self.run(self.scripts().build_step(&write, Feed::Bytes(input))).await?;
        match self.compute_missing_patch(raise).await? {
            None => Ok(HostResponse::Done),
            Some(_) => Err(self.error(Fault::InvalidResponse, "the database still has its old revision")),
        }
    }

    async fn compute_missing_patch(&self, raise: &op::RaiseRevision) -> Result<Option<Patch>, CallError> {
        let found = self
            .read_pages(&raise.database(), 0, |pages: &PartialFile| raise_in_place::build_raise_patch(pages, raise.to))
            .await?;
        found.map_err(|reason| self.error(Fault::Refused, format!("the database is corrupt: {reason}")))
    }
}
