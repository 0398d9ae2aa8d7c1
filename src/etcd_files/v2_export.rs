//! The v2 keys that etcdops stores in a snapshot, between the last page of the database and the final digest.
//!
//! bbolt ignores everything after its last page, so etcd's tools restore such a snapshot like any other. Unlike a bucket,
//! the keys do not become part of the restored database, where later snapshots would inherit them.
//!
//! The block has [`MAGIC`], the database's transaction ID, the length of the JSON and its CRC-32C (each as a big-endian
//! `u64`), the JSON, and zeros up to a whole page.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::bolt::Database;
use super::damage::Damage;
use super::file::TRAILER;
use super::manifest::Manifest;
use super::salvage::append_digest;
use super::source::ReadAt;
use crate::base::humanize::format_count;

const MAGIC: &[u8; 24] = b"etcdops/v2-keys/v1\0\0\0\0\0\0";
const HEADER_BYTES: u64 = 48;

/// A key or a directory. It is secret, and therefore has no `Debug`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedNode {
    /// `None` for a directory.
    pub value: Option<String>,
    /// The end of its own TTL, by the clock of the machine that read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Timestamp>,
}

/// By path, so each directory comes before its children.
pub type SavedNodes = BTreeMap<String, SavedNode>;

/// What the v2 API served when a snapshot was taken.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct V2Export {
    pub nodes: SavedNodes,
    /// The cluster had v2 users or roles. The API does not serve their passwords.
    pub lacks_accounts: bool,
    /// The member's disk was not read. Only the disk shows the names of hidden keys.
    pub may_lack_hidden: bool,
}

/// The part of an export that is not secret.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct V2Summary {
    pub keys: u64,
    pub directories: u64,
    /// The keys with U+FFFD, which the v2 API returns in place of invalid UTF-8.
    pub not_utf8: u64,
    pub patroni_clusters: u64,
    pub lacks_accounts: bool,
    pub may_lack_hidden: bool,
}

impl V2Export {
    /// The directories of Patroni clusters.
    pub fn list_patroni_scopes(&self) -> Vec<String> {
        let scopes = self.nodes.keys().filter_map(|path| path.strip_suffix("/config"));
        scopes.filter(|scope| self.nodes.contains_key(&format!("{scope}/initialize"))).map(str::to_owned).collect()
    }

    pub fn summarize(&self) -> V2Summary {
        let mut summary = V2Summary {
            patroni_clusters: self.list_patroni_scopes().len() as u64,
            lacks_accounts: self.lacks_accounts,
            may_lack_hidden: self.may_lack_hidden,
            ..V2Summary::default()
        };
        for (path, node) in &self.nodes {
            let Some(value) = &node.value else {
                summary.directories += 1;
                continue;
            };
            summary.keys += 1;
            if [path, value].iter().any(|text| text.contains(char::REPLACEMENT_CHARACTER)) {
                summary.not_utf8 += 1;
            }
        }
        summary
    }

    /// Adds the export to a snapshot that has none, and replaces its digest. After a failure, the snapshot is as before.
    pub fn append_to(&self, snapshot: &File) -> io::Result<()> {
        let meta = Database::open(snapshot).map_err(io::Error::other)?.meta;
        let end = meta.size();
        if snapshot.metadata()?.len() != end + TRAILER {
            return Err(io::Error::other("the snapshot's digest does not follow its last page"));
        }
        let mut digest = [0; 32];
        snapshot.read_exact_at(&mut digest, end)?;

        let json = serde_json::to_vec(self)?;
        let length = json.len() as u64;
        let mut block = MAGIC.to_vec();
        for number in [meta.transaction, length, u64::from(crc32c::crc32c(&json))] {
            block.extend(number.to_be_bytes());
        }
        block.extend(json);
        block.resize(block.len().next_multiple_of(meta.page_size as usize), 0);

        let written = snapshot.write_all_at(&block, end).and_then(|()| append_digest(snapshot.try_clone()?));
        if written.is_err() {
            snapshot.set_len(end + TRAILER)?;
            snapshot.write_all_at(&digest, end)?;
        }
        written.map(drop)
    }

    /// Returns `None` if the database has no export.
    pub fn read<S: ReadAt + ?Sized>(source: &S) -> Result<Option<Self>, Damage> {
        let meta = Database::open(source)?.meta;
        let available = source.size() - meta.size();
        if available < HEADER_BYTES {
            return Ok(None);
        }

        let mut magic = [0; MAGIC.len()];
        let mut numbers = [[0; 8]; 3];
        source.read_at(meta.size(), &mut magic)?;
        source.read_at(meta.size() + MAGIC.len() as u64, numbers.as_flattened_mut())?;
        let [transaction, length, checksum] = numbers.map(u64::from_be_bytes);
        // The database of a restored member may still have the outdated block in its unused space.
        if magic != *MAGIC || transaction != meta.transaction {
            return Ok(None);
        }

        let corrupt = || Damage::file("its v2 keys are corrupt");
        if length > available - HEADER_BYTES {
            return Err(corrupt());
        }
        let mut json = vec![0; usize::try_from(length).map_err(|_| corrupt())?];
        source.read_at(meta.size() + HEADER_BYTES, &mut json)?;
        if u64::from(crc32c::crc32c(&json)) != checksum {
            return Err(corrupt());
        }
        // The parser's message may quote a value.
        serde_json::from_slice(&json).map(Some).map_err(|_| corrupt())
    }
}

impl V2Summary {
    pub fn has_nodes(self) -> bool {
        self.keys + self.directories > 0
    }

    /// Such as `3 v2 keys`.
    pub fn format_keys(self) -> String {
        format_count(self.keys, "v2 key", "v2 keys")
    }
}

impl Manifest {
    /// Whether a restore brings v2 data back, from a data directory or through the API.
    pub fn restores_v2_data(&self) -> bool {
        self.is_v2_backup() || self.content.v2_keys.is_some()
    }

    /// Describes the v2 data that a snapshot lacks although the v2 API was enabled.
    pub fn describe_v2_omissions(&self) -> Option<String> {
        if let Some(error) = &self.source.v2_error {
            return Some(format!("it lacks the v2 keys ({error})"));
        }

        let saved = self.content.v2_keys?;
        let mut omissions = Vec::new();
        if saved.lacks_accounts {
            omissions.push("v2 users and roles".to_owned());
        }
        if saved.not_utf8 > 0 {
            omissions
                .push(format!("the bytes of {} that are not UTF-8", format_count(saved.not_utf8, "v2 key", "v2 keys")));
        }
        if saved.may_lack_hidden {
            omissions.push("any hidden v2 keys (the member's disk was not read)".to_owned());
        }
        (!omissions.is_empty()).then(|| format!("it lacks {}", omissions.join(", and ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd_files::bolt::Writer;
    use crate::etcd_files::raise_in_place::build_raise_patch;
    use crate::etcd_files::{BackupContent, WantedDigests, inspect};

    fn build_snapshot() -> File {
        let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
        writer.end_bucket(b"key").unwrap();
        writer.put(b"consistent_index", &7_u64.to_be_bytes()).unwrap();
        writer.end_bucket(b"meta").unwrap();
        append_digest(writer.finish().unwrap()).unwrap()
    }

    fn build_export() -> V2Export {
        let nodes = [("/app", None), ("/app/bytes", Some("\u{fffd}")), ("/app/text", Some("secret"))];
        let nodes =
            nodes.map(|(path, value)| (path.to_owned(), SavedNode { value: value.map(str::to_owned), expires: None }));
        V2Export { nodes: nodes.into(), ..V2Export::default() }
    }

    fn read_content(file: &File) -> Result<BackupContent, Damage> {
        inspect(file.try_clone().unwrap(), WantedDigests::Both).map(|found| found.content)
    }

    #[test]
    fn an_export_leaves_the_database_as_it_is() {
        let file = build_snapshot();
        let before = read_content(&file).unwrap();
        assert_eq!(before.v2_keys, None);

        build_export().append_to(&file).unwrap();

        let summary = V2Summary { keys: 2, directories: 1, not_utf8: 1, ..V2Summary::default() };
        assert_eq!(read_content(&file).unwrap(), BackupContent { v2_keys: Some(summary), ..before });
        assert!(V2Export::read(&file).unwrap() == Some(build_export()));
        assert!(build_export().append_to(&file).is_err(), "a second export");
    }

    #[test]
    fn a_changed_length_or_value_is_damage() {
        for offset in [32, HEADER_BYTES + 12] {
            let file = build_snapshot();
            let end = file.size() - TRAILER;
            build_export().append_to(&file).unwrap();

            file.write_all_at(b"X", end + offset).unwrap();

            assert_eq!(read_content(&file), Err(Damage::file("its v2 keys are corrupt")));
        }
    }

    #[test]
    fn a_block_from_before_the_last_transaction_is_ignored() {
        let file = build_snapshot();
        let end = file.size() - TRAILER;
        let patch = build_raise_patch(&file, 100).unwrap().unwrap();
        build_export().append_to(&file).unwrap();
        let mut block = vec![0; 4096];
        file.read_exact_at(&mut block, end).unwrap();

        let mut changed = Vec::new();
        patch.write_patched(&file, &mut changed).unwrap();
        changed.extend(block);

        assert!(V2Export::read(changed.as_slice()).unwrap().is_none());
    }
}
