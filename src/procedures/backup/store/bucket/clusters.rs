//! Finds the backups below a URL whose level in the bucket is not known.

use futures_util::TryStreamExt;
use object_store::ObjectStore;

use super::{IDLE_TIMEOUT, ObjectBucket};
use crate::cluster::host::OffSite;
use crate::op::CallError;
use crate::procedures::backup::store::backup_list::MANIFEST;

const LIST: &str = "list the backups";

impl ObjectBucket {
    /// The keys of all manifests below `place.to`, relative to it.
    pub(in crate::procedures::backup::store) async fn list_manifests(
        place: &OffSite,
    ) -> Result<Vec<String>, CallError> {
        // Without a cluster, `dir` is empty or ends with a slash.
        let bucket = Box::pin(Self::open(place, "")).await?;
        let mut objects = bucket.store.list(Some(&bucket.path(&[])?));

        let mut keys = Vec::new();
        loop {
            let next = async { objects.try_next().await.map_err(|error| bucket.failed(LIST, &error)) };
            let Some(object) = bucket.limit_time(LIST, IDLE_TIMEOUT, next).await? else { break };
            if let Some(key) = object.location.as_ref().strip_prefix(&bucket.dir)
                && object.location.filename() == Some(MANIFEST)
            {
                keys.push(key.to_owned());
            }
        }
        Ok(keys)
    }
}
