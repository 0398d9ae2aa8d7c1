//! Reads the content of etcd's database: revision, keys, members, alarms, users, and the hash that etcd's own tools print.

use std::hash::{BuildHasher, RandomState};

use super::bolt::Database;
use super::client_data::ClientDataReader;
use super::damage::Damage;
use super::key_value::{KeyValue, RevisionKey};
use super::live_keys::LiveKeys;
use super::manifest::BackupContent;
use super::proto;
use super::source::ReadAt;
use super::summary::{parse_alarm_key, parse_u64_be};
use crate::base::sort::StableSort;
use crate::cluster::member::Member;

/// The buckets that every database of etcd has.
pub const REQUIRED_BUCKETS: &[&str] = &["key", "meta"];
/// The buckets that `etcdctl backup` keeps without `--with-v3`.
pub const V2_BACKUP_BUCKETS: &[&str] = &["meta"];
/// The name under which `etcdctl backup` of 3.5 records a member that never existed.
pub(super) const PLACEHOLDER_MEMBER: &str = "etcdctl-v2-backup";

/// Reads and checks the whole database.
pub fn read_content<S: ReadAt + ?Sized>(
    database: &Database<'_, S>,
    required_buckets: &[&str],
) -> Result<BackupContent, Damage> {
    let mut visited = database.new_visited_set();
    let buckets = database.read_buckets(&mut visited)?;
    let mut reader = ContentReader::default();
    for bucket in &buckets {
        reader.update_crc(&bucket.name);
        database.walk_bucket(bucket, &mut visited, |page, key, value| {
            reader.update_crc(key);
            reader.update_crc(value);
            reader.content.entries += 1;
            reader.add_entry(&bucket.name, key, value).map_err(|reason| {
                let name = String::from_utf8_lossy(&bucket.name);
                Damage::page(page, format!("bucket {name}: {reason}"))
            })
        })?;
    }

    let is_missing = |name: &&&str| !buckets.iter().any(|bucket| bucket.name == name.as_bytes());
    if let Some(missing) = required_buckets.iter().find(is_missing) {
        return Err(Damage::file(format!("not an etcd database: it has no bucket `{missing}`")));
    }
    database.check_freelist(&mut visited)?;
    reader.finish(database.meta.size())
}

#[derive(Default)]
struct ContentReader {
    content: BackupContent,
    crc: u32,
    live: LiveKeys,
    hasher: RandomState,
    clients: ClientDataReader,
}

impl ContentReader {
    fn update_crc(&mut self, bytes: &[u8]) {
        self.crc = crc32c::crc32c_append(self.crc, bytes);
    }

    fn add_entry(&mut self, bucket: &[u8], key: &[u8], value: &[u8]) -> Result<(), String> {
        match bucket {
            b"key" => self.add_key_entry(key, value)?,
            b"meta" => self.add_meta_entry(key, value),
            b"members" => self.content.members.push(parse_member(key, value)?),
            b"alarm" => self.content.alarms.extend(parse_alarm_key(key)?),
            b"authUsers" => self.content.users += 1,
            b"auth" if key == b"authEnabled" => self.content.auth = value == [1],
            b"cluster" if key == b"clusterVersion" => self.content.cluster_version = parse_utf8(value),
            _ => {}
        }
        Ok(())
    }

    fn add_key_entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), String> {
        let RevisionKey { revision, deleted } =
            RevisionKey::parse(key).ok_or_else(|| format!("a key of {} bytes is not a revision", key.len()))?;
        self.content.revision = revision.main;
        let user_key = proto::read_bytes(value, 1).ok_or("a value that is not a client's key")?;
        self.content.nameless |= user_key.is_empty() && !deleted;
        let hash = self.hasher.hash_one(user_key);
        if let Some(entry) = KeyValue::decode(value) {
            self.clients.add(hash, &entry);
        }
        self.live.add(hash, revision, deleted);
        Ok(())
    }

    fn add_meta_entry(&mut self, key: &[u8], value: &[u8]) {
        match key {
            b"consistent_index" => self.content.applied_index = parse_u64_be(value).unwrap_or(0),
            b"term" => self.content.term = parse_u64_be(value),
            b"storageVersion" => self.content.storage_version = parse_utf8(value),
            // A compaction makes revisions unreadable as soon as it is scheduled, and etcd finishes it at its next start.
            b"scheduledCompactRev" | b"finishedCompactRev" => {
                let compacted = value.get(..8).and_then(parse_u64_be);
                self.content.compacted = self.content.compacted.max(compacted);
            }
            _ => {}
        }
    }

    fn finish(mut self, database_size: u64) -> Result<BackupContent, Damage> {
        self.content.members.retain(|member| member.name != PLACEHOLDER_MEMBER);
        self.content.members.stable_sort_by_key(|member| member.id);
        self.content.alarms.sort();
        self.content.alarms.dedup();
        self.content.clients = Some(self.clients.finish());
        Ok(BackupContent { keys: self.live.count()?, hash: format!("{:x}", self.crc), database_size, ..self.content })
    }
}

fn parse_utf8(value: &[u8]) -> Option<String> {
    String::from_utf8(value.to_vec()).ok()
}

fn parse_member(key: &[u8], value: &[u8]) -> Result<Member, String> {
    Member::from_json(value).map_err(|error| format!("`{}` is not a member: {error}", String::from_utf8_lossy(key)))
}
