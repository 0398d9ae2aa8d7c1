//! What a restore changes in the database: the members, the applied index and the revision.

use std::collections::BTreeMap;

use serde_json::json;

use super::members::NewMember;
use crate::base::sort::CollectMap;
use crate::etcd_files::bolt::{Database, Edit, Entries, Patch};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::key_value::{Revision, parse_main_revision};
use crate::etcd_files::source::ReadAt;
use crate::etcd_files::wal::FIRST_TERM;

const SCHEDULED_COMPACTION: &[u8] = b"scheduledCompactRev";

pub(super) fn build_restore_patch<S: ReadAt + ?Sized>(
    source: &S,
    members: &[NewMember],
    bump: u64,
) -> Result<Patch, Damage> {
    let database = Database::open(source)?;
    let mut visited = database.new_visited_set();
    let buckets = database.read_buckets(&mut visited)?;
    let find = |name: &str| {
        let found = buckets.iter().find(|bucket| bucket.name == name.as_bytes());
        found.ok_or_else(|| Damage::file(format!("the database has no bucket `{name}`")))
    };

    let mut meta = database.read_bucket(b"meta")?;
    reset_raft_state(&mut meta, members);

    let mut edits: BTreeMap<&[u8], Edit> = BTreeMap::new();
    if bump > 0 {
        let last = database.find_last_key(find("key")?)?.map_or(0, |key| parse_main_revision(&key));
        let raised = last.saturating_add(bump);
        if i64::try_from(raised).is_err() {
            return Err(Damage::file(format!("revision {last} raised by {bump} is too large for etcd")));
        }
        // etcd takes its revision from the last entry. No client can read this one, because it has no key.
        edits.insert(b"key", Edit::Append(Entries::from([(Revision::first_of(raised).encode(), Vec::new())])));
        // etcdutl compacts one revision more, but older versions of etcd compute no hash at the compacted revision.
        let scheduled = meta.entry(SCHEDULED_COMPACTION.to_vec()).or_default();
        *scheduled = Revision::first_of(parse_main_revision(scheduled).max(raised - 1)).encode();
    }

    let stored = members.iter().map(|member| (format!("{:x}", member.id).into_bytes(), member.to_json().into_bytes()));
    edits.insert(b"members", Edit::Replace(stored.collect_map()));
    edits.insert(b"members_removed", Edit::Replace(Entries::new()));
    edits.insert(b"meta", Edit::Replace(meta));
    database.patch_buckets(&edits)
}

/// Marks the entries that add the members as applied. `term` and `confState` are not added, because etcd 3.3 and 3.4 would never update them.
fn reset_raft_state(meta: &mut Entries, members: &[NewMember]) {
    meta.insert(b"consistent_index".to_vec(), (members.len() as u64).to_be_bytes().to_vec());
    if let Some(term) = meta.get_mut(b"term".as_slice()) {
        *term = FIRST_TERM.to_be_bytes().to_vec();
    }
    if let Some(conf_state) = meta.get_mut(b"confState".as_slice()) {
        let voters: Vec<u64> = members.iter().map(|member| member.id).collect();
        *conf_state = json!({ "voters": voters, "auto_leave": false }).to_string().into_bytes();
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Seek};

    use super::*;
    use crate::etcd_files::bolt::Writer;
    use crate::etcd_files::content;
    use crate::etcd_files::key_value::KeyValue;

    /// A compaction has removed the entries after revision 7.
    fn snapshot() -> Vec<u8> {
        let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
        writer.put(&Revision::first_of(7).encode(), &KeyValue { key: b"a", ..KeyValue::default() }.encode()).unwrap();
        writer.end_bucket(b"key").unwrap();
        writer.put(SCHEDULED_COMPACTION, &Revision::first_of(9).encode()).unwrap();
        writer.end_bucket(b"meta").unwrap();
        let (mut file, mut bytes) = (writer.finish().unwrap(), Vec::new());
        file.rewind().unwrap();
        file.read_to_end(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn a_bump_raises_the_last_revision_and_never_lowers_the_compacted_one() {
        let file = snapshot();
        for (bump, wanted) in [(0, (7, 9)), (1, (8, 9)), (100, (107, 106))] {
            let patched = build_restore_patch(file.as_slice(), &[], bump).unwrap().apply_to(&file);
            let found =
                content::read_content(&Database::open(patched.as_slice()).unwrap(), content::REQUIRED_BUCKETS).unwrap();
            assert_eq!((found.revision, found.compacted.unwrap()), wanted, "{bump}");
        }
        assert!(build_restore_patch(file.as_slice(), &[], u64::MAX / 2).is_err());
    }
}
