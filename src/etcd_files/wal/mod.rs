//! Reads the write-ahead log of a member and its raft snapshots: last and committed entries, and changes of membership.
//!
//! A segment is a sequence of frames: eight bytes of length (little endian; if the top bit is set, the top byte's low three bits count the
//! bytes of padding), then a record. Each record has the CRC-32C over the data of all records so far, across segments. The last segment is
//! preallocated with zeros, so a length of zero marks its end.

mod alarms;
#[cfg(not(etcdops_reader))]
mod append;
#[cfg(not(etcdops_reader))]
mod bootstrap;
#[cfg(not(etcdops_reader))]
mod entries;
mod entry_ids;
mod leases;
mod message;
mod name;
mod reader;
mod replay;
#[cfg(not(etcdops_reader))]
mod snap;
mod snapshot_record;
mod span;
mod v2_keys;
#[cfg(not(etcdops_reader))]
mod v2_names;

#[cfg(test)]
pub(super) mod tests;

#[cfg(not(etcdops_reader))]
pub use alarms::{DISARM_ALARM, RAISE_ALARM};
#[cfg(not(etcdops_reader))]
pub use append::{Appendix, SegmentWriter};
#[cfg(not(etcdops_reader))]
pub use bootstrap::{Bootstrap, FIRST_TERM};
#[cfg(not(etcdops_reader))]
pub use entries::{Entries, check_segment_size};
pub use entry_ids::{EntryId, WalSample};
pub use message::{HardState, MemberChange};
pub use name::{SegmentName, SnapName, retain_needed_segments, retain_segments_without_snap};
pub use reader::{CorruptWal, Demand, SegmentReader};
#[cfg(not(etcdops_reader))]
pub use replay::{AUTH_READS, is_store_request};
pub use replay::{Position, ReplayedLog, Unapplied};
#[cfg(not(etcdops_reader))]
pub use snap::{Snap, read_snap};
pub use snapshot_record::SnapshotRecord;
pub use span::WalSpan;
pub use v2_keys::V2Change;
#[cfg(not(etcdops_reader))]
pub use v2_names::{V2Kind, V2Name, V2OnDisk, V2Paths, find_json_strings};
