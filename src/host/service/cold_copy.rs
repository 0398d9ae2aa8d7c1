//! What a cold copy of a data directory needs on its host.

use super::ServiceState;
use crate::cluster::version::Version;

/// From this version on, the output of `etcdctl backup` keeps the IDs of member and cluster, but not the other members: if these return, they
/// take over the restored cluster (seen with 3.5.16 and 3.5.35). A start from the data directory itself also restores v2 data, and removes the
/// other members.
const KEEPS_IDS: Version = Version::new(3, 5, 0);

/// The space in bytes that the copy needs on the host while it is made; 0 if unknown.
pub(crate) fn needed_space(service: &ServiceState) -> u64 {
    // With v2 data, the output of `etcdctl backup` is first stored next to the archive.
    service.storage.data_size.unwrap_or(0) * if copies_v2_data(service) { 3 } else { 1 }
}

/// Whether the host's own `etcdctl backup` has to copy data of the v2 API, which snapshots lack. Its output must get new IDs.
pub(crate) fn copies_v2_data(service: &ServiceState) -> bool {
    service.software.version.is_some_and(|version| version < KEEPS_IDS)
        && service.software.tools.get("etcdctl").is_some_and(|version| *version < KEEPS_IDS)
}
