//! What a cold copy of a data directory needs on its host.

use super::ServiceState;

/// The space in bytes that the copy needs on the host while it is made; 0 if unknown.
pub(crate) fn estimate_copy_space(service: &ServiceState) -> u64 {
    // With v2 data, the output of `etcdctl backup` is first stored next to the archive.
    service.storage.data_size.unwrap_or(0) * if copies_v2_data(service) { 3 } else { 1 }
}

/// Whether the host's own `etcdctl backup` has to copy data of the v2 API, which snapshots lack. Its output must get new IDs.
/// For later versions, a start from the data directory itself restores v2 data, and removes the other members.
pub(crate) fn copies_v2_data(service: &ServiceState) -> bool {
    service.software.version.is_some_and(|version| !version.v2_backup_keeps_ids())
        && service.software.tools.get("etcdctl").is_some_and(|version| !version.v2_backup_keeps_ids())
}
