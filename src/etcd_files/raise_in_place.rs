//! Raises the revision of a stopped member's database without copying it.
//!
//! At its start, etcd continues from the revision of its last compaction if that is above its last write. It cancels
//! every watch from an earlier revision. Keys, their revisions and the applied index do not change.

use super::bolt::{Database, Patch};
use super::damage::Damage;
use super::key_value::Revision;
use super::source::ReadAt;
use super::summary::{self, ReadingDepth};

/// The transaction after which etcd starts at `revision`, unless it already starts there or later.
pub fn build_raise_patch<S: ReadAt + ?Sized>(source: &S, revision: u64) -> Result<Option<Patch>, Damage> {
    if summary::read_summary(source, ReadingDepth::Few)?.revision >= revision {
        return Ok(None);
    }
    let compacted = Revision::first_of(revision).encode();
    let entries = ["finishedCompactRev", "scheduledCompactRev"].map(|key| (key.as_bytes(), compacted.as_slice()));
    Database::open(source)?.patch_keys(b"meta", &entries).map(Some)
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::FileExt;

    use super::*;
    use crate::etcd_files::bolt::Writer;
    use crate::etcd_files::file::read_database_content;
    use crate::etcd_files::key_value::KeyValue;

    /// 300 keys, up to revision 301.
    fn database() -> File {
        let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
        for main in 2..302_u64 {
            let key = main.to_string();
            let stored = KeyValue { key: key.as_bytes(), modified: main, ..KeyValue::default() };
            writer.put(&Revision::first_of(main).encode(), &stored.encode()).unwrap();
        }
        writer.end_bucket(b"key").unwrap();
        writer.put(b"consistent_index", &77_u64.to_be_bytes()).unwrap();
        writer.end_bucket(b"meta").unwrap();
        writer.finish().unwrap()
    }

    #[test]
    fn only_the_meta_page_makes_the_raise_visible() {
        let file = database();
        let mut before = read_database_content(&file).unwrap();
        for revision in [1_000_000_301, 3_000_000_000] {
            let found = build_raise_patch(&file, revision).unwrap().unwrap();
            file.write_all_at(&found.pages, found.first_page * found.page_size).unwrap();
            assert_eq!(read_database_content(&file).unwrap(), before);
            file.write_all_at(&found.meta, found.meta_page * found.page_size).unwrap();
            before = read_database_content(&file).unwrap();
            assert_eq!((before.store_revision(), before.revision), (revision, 301));
            assert_eq!((before.keys, before.applied_index), (300, 77));
            assert_eq!(build_raise_patch(&file, revision).unwrap(), None);
        }
    }

    #[test]
    fn the_revision_is_never_lowered() {
        assert_eq!(build_raise_patch(&database(), 5).unwrap(), None);
    }
}
