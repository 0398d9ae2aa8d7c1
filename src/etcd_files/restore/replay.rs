//! The input and the result of a temporary etcd that applies a WAL to a database.
//!
//! Its data directory is that of a restored member, followed by the requests as committed entries. The only other voter
//! does not exist, so this etcd never has a leader. It therefore serves no client and expires no lease. The last entry
//! removes the member itself, which makes etcd flush its database and exit.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};

use super::members::{self, NewMember};
use super::{database, new_file_header};
use crate::base::sort::CollectMap;
use crate::etcd_files::bolt::{Database, Edit, Entries as BucketEntries, Writer};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::data_dir::DATABASE;
use crate::etcd_files::salvage::read_checks::keep_read_checks;
use crate::etcd_files::salvage::{BUCKETS, append_digest};
use crate::etcd_files::source::FileSource;
use crate::etcd_files::summary::{self, ReadingDepth};
use crate::etcd_files::voters::collect_added_members;
use crate::etcd_files::wal::{Bootstrap, Entries, SegmentWriter, is_store_request};

/// Nothing listens on these sockets.
const PEERS: [(&str, &str); 2] = [("first", "unix://first:0"), ("second", "unix://second:0")];

/// A WAL, and an intact database that it continues.
pub struct WalReplay<'a> {
    wal: &'a Entries<'a, FileSource>,
    base: &'a FileSource,
    applied_index: u64,
    /// The temporary etcd is the first.
    members: Vec<NewMember>,
}

impl<'a> WalReplay<'a> {
    pub fn new(wal: &'a Entries<'a, FileSource>, base: &'a FileSource) -> io::Result<Self> {
        let applied_index = summary::read_summary(base, ReadingDepth::Few).map_err(invalid_data)?.applied_index;
        if wal.find_first_contiguous_index().is_none_or(|first| first.saturating_sub(1) > applied_index) {
            return Err(io::Error::other("the WAL does not reach back to the database"));
        }

        let peers = PEERS.map(|(name, url)| (name.to_owned(), vec![url.to_owned()]));
        Ok(Self {
            wal,
            base,
            applied_index,
            members: members::derive_members(&peers, "replay").map_err(io::Error::other)?,
        })
    }

    pub fn has_requests(&self) -> bool {
        let mut found = false;
        self.for_each_request(|_| found = true);
        found
    }

    fn for_each_request(&self, mut visit: impl FnMut(&[u8])) {
        self.wal.for_each_request(self.applied_index.saturating_add(1), |_, request| {
            if is_store_request(request) {
                visit(request);
            }
        });
    }

    /// Writes the data directory as a tar archive.
    pub fn write_data_dir(&self, to: &File) -> io::Result<()> {
        let voters: Vec<(u64, String)> = self.members.iter().map(|member| (member.id, member.to_json())).collect();
        let raft = Bootstrap {
            cluster: members::derive_cluster_id(&self.members),
            member: self.members[0].id,
            voters: &voters,
        };
        let mut archive = tar::Builder::new(BufWriter::new(to));
        let mut add = |path: &str, write: &dyn Fn(&mut dyn Write) -> io::Result<()>| {
            let mut header = new_file_header();
            let mut entry = archive.append_writer(&mut header, path)?;
            write(&mut entry)?;
            entry.finish()
        };

        let patch = database::build_restore_patch(self.base, &self.members, 0).map_err(invalid_data)?;
        add(DATABASE, &|out| patch.write_patched(self.base, out))?;
        let snapshot = raft.encode_snapshot(members::encode_v2_store(&self.members).as_bytes());
        add(&format!("member/snap/{}", raft.snapshot_name()), &|out| out.write_all(&snapshot))?;
        add(&format!("member/wal/{}", Bootstrap::SEGMENT_NAME), &|out| self.write_segment(&raft, out))?;

        archive.into_inner()?.flush()
    }

    fn write_segment(&self, raft: &Bootstrap<'_>, out: &mut dyn Write) -> io::Result<()> {
        let mut segment = SegmentWriter::begin(raft, out)?;
        let (member, _) = self.wal.identity.unwrap_or_default();
        let mut written = Ok(());
        self.for_each_request(|request| {
            if written.is_ok() {
                written = segment.push_request(&keep_read_checks(request, member));
            }
        });
        written?;
        segment.finish_with_removal(raft.member)
    }

    /// Whether etcd has written this database after its last entry.
    pub fn is_applied_in(&self, result: &FileSource) -> bool {
        summary::read_summary(result, ReadingDepth::Few).is_ok_and(|found| found.removed.contains(&self.members[0].id))
    }

    /// Writes `result` as a snapshot that has the real members and Raft position again.
    pub fn write_snapshot(&self, result: &FileSource, mut to: File) -> io::Result<File> {
        let base = Database::open(self.base).map_err(invalid_data)?;
        let applied = Database::open(result).map_err(invalid_data)?;

        let (term, index) = self.wal.last;
        let mut meta = applied.read_bucket(b"meta").map_err(invalid_data)?;
        meta.insert(b"consistent_index".to_vec(), index.to_be_bytes().to_vec());
        meta.entry(b"term".to_vec()).and_modify(|stored| *stored = term.to_be_bytes().to_vec());
        meta.extend(base.read_bucket(b"meta").map_err(invalid_data)?.remove_entry(b"confState".as_slice()));

        let mut edits = BTreeMap::from([(b"meta".as_slice(), Edit::Replace(meta))]);
        for name in [b"members".as_slice(), b"members_removed"] {
            edits.insert(name, Edit::Replace(base.read_bucket(name).map_err(invalid_data)?));
        }
        applied.patch_buckets(&edits).map_err(invalid_data)?.write_patched(result, &mut to)?;
        append_digest(to)
    }
}

/// The base for a WAL that begins at the bootstrap of its cluster. It has only the members.
pub fn write_empty_database(wal: &Entries<'_, FileSource>, to: File) -> io::Result<FileSource> {
    let members = collect_added_members(&wal.changes).into_iter();
    let members: BucketEntries =
        members.map(|(id, json)| (format!("{id:x}").into_bytes(), json.into_bytes())).collect_map();

    let mut writer = Writer::new(to)?;
    for name in BUCKETS {
        for (id, json) in members.iter().filter(|_| *name == b"members") {
            writer.put(id, json)?;
        }
        writer.end_bucket(name)?;
    }
    FileSource::new(writer.finish()?)
}

fn invalid_data(damage: Damage) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, damage)
}
