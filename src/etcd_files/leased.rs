//! Finds the leased keys of a database, and recognizes the leader keys and locks among them.
//!
//! It needs only the standard library, because the reader that runs on hosts includes it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::bolt::{Bucket, Database};
use super::damage::Damage;
use super::key_value::{KeyValue, Revision, RevisionKey};
use super::proto;
use super::source::ReadAt;

/// The largest number of keys or prefixes that are named.
const MAX_LISTED: usize = 4;
/// Patroni's default `ttl` in seconds.
const DEFAULT_TTL: u64 = 30;
/// A WAL position that no replica has reached. Patroni's own arithmetic needs it to fit a signed 64-bit number.
pub const UNREACHED: u64 = 1 << 62;
/// Patroni's default `namespace`.
const DEFAULT_NAMESPACE: &str = "/service/";

/// Patroni's keys that limit the candidates of an election, apart from its WAL position.
const RULE_KEYS: [&str; 5] = ["config", "failsafe", "history", "initialize", "sync"];

/// The leases of a database and their keys. The only values that it contains are Patroni's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize), serde(default))]
pub struct Leased {
    /// There are leases, but their keys were not read.
    pub unread: bool,
    /// The IDs of all leases.
    pub leases: Vec<u64>,
    pub locks: Vec<Lock>,
    pub patroni: Vec<Patroni>,
    /// The other keys that share a lease with a lock.
    pub with_locks: KeyList,
    /// The remaining leased keys.
    pub others: KeyList,
    /// The member and the type of each alarm. An alarm makes etcd reject requests.
    pub alarms: Vec<(u64, u64)>,
}

/// A short description of many keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct KeyList {
    pub count: u64,
    /// Some of the keys, or their largest prefixes, each with its number of keys.
    pub names: Vec<(String, u64)>,
}

/// A Patroni leader key, or a mutex or election of etcd's concurrency package.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct Lock {
    pub key: String,
    pub lease: u64,
    /// The Patroni node that holds it. Empty for other locks, whose values may be secret.
    pub holder: String,
}

/// A Patroni cluster, or one group of a Citus cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct Patroni {
    /// The prefix of its keys, such as `/service/demo/`.
    pub prefix: String,
    /// The system identifier of PostgreSQL, or 0.
    pub system: u64,
    /// The last WAL position that the primary reported, or 0.
    pub optime: u64,
    /// The TTL of its leases in seconds.
    pub ttl: u64,
    /// The keys that limit the candidates of an election, by name. `config` may contain secrets and is never stored.
    pub values: BTreeMap<String, String>,
    /// The WAL may have later values.
    #[cfg_attr(not(etcdops_reader), serde(skip))]
    pub unsettled: bool,
}

/// The prefix of the cluster, if this can be one of the keys in [`Patroni::values`].
pub(super) fn find_patroni_prefix(key: &[u8]) -> Option<&[u8]> {
    RULE_KEYS.iter().find_map(|name| key.strip_suffix(name.as_bytes())).filter(|prefix| prefix.ends_with(b"/"))
}

impl Leased {
    /// Reads a whole database. The locks are in the order of their keys.
    pub fn read<S: ReadAt + ?Sized>(source: &S) -> Result<Self, Damage> {
        let database = Database::open(source)?;
        let mut visited = database.new_visited_set();
        let mut scan = LeaseScan::default();
        let buckets = database.read_buckets(&mut visited)?;
        for bucket in &buckets {
            database.walk_bucket(bucket, &mut visited, |_, key, value| {
                scan.add(&bucket.name, key, value);
                Ok(())
            })?;
        }
        scan.finish(&database, &buckets)
    }

    pub fn find_patroni_cluster(&self, prefix: &str) -> Option<&Patroni> {
        self.patroni.iter().find(|cluster| cluster.prefix == prefix)
    }

    /// Adds the alarms that only the WAL raises.
    pub fn add_unapplied_alarms(&mut self, alarms: &BTreeSet<(u64, u64)>) {
        for alarm in alarms {
            if !self.alarms.contains(alarm) {
                self.alarms.push(*alarm);
            }
        }
    }

    /// Adds requests that only the WAL has: each put with its lease or 0, and each grant with an empty key.
    pub fn add_unapplied<'a>(&mut self, requests: impl IntoIterator<Item = &'a (String, u64)>) {
        let mut known: BTreeSet<u64> = self.leases.iter().copied().collect();
        for (key, lease) in requests {
            if *lease == 0 {
                for cluster in &mut self.patroni {
                    cluster.unsettled |= find_patroni_prefix(key.as_bytes()) == Some(cluster.prefix.as_bytes());
                }
                continue;
            }
            if known.insert(*lease) {
                self.leases.push(*lease);
            }
            let is_leader_key = self.patroni.iter().any(|cluster| key.strip_prefix(&cluster.prefix) == Some("leader"));
            let is_known = self.locks.iter().any(|lock| lock.lease == *lease && lock.key == *key);
            if (is_leader_key || is_concurrency_key(key, *lease)) && !is_known {
                self.locks.push(Lock { key: key.clone(), lease: *lease, holder: String::new() });
            }
        }
    }
}

pub(super) fn may_be_lock(key: &str, lease: u64) -> bool {
    key.ends_with("/leader") || is_concurrency_key(key, lease)
}

/// The concurrency package names each key of a mutex or an election after its lease.
fn is_concurrency_key(key: &str, lease: u64) -> bool {
    key.rsplit_once('/').is_some_and(|(_, name)| name == format!("{lease:x}"))
}

struct LeasedKey {
    lease: u64,
    /// The value of a key named `leader`.
    leader: Option<String>,
    /// It is the key under which a Patroni node registers.
    is_node: bool,
}

/// Builds a [`Leased`] from the entries of a database. Those of the bucket `key` must come in their order.
#[derive(Default)]
pub struct LeaseScan {
    /// The TTL of each lease.
    ttls: BTreeMap<u64, u64>,
    keys: BTreeMap<Vec<u8>, LeasedKey>,
    /// The numbers in Patroni's keys `initialize`, `status` and `optime/leader`.
    numbers: BTreeMap<Vec<u8>, u64>,
    /// The revisions of keys that are named like [`RULE_KEYS`]. Only Patroni's values are read, at the end.
    rules: BTreeMap<Vec<u8>, Revision>,
    alarms: Vec<(u64, u64)>,
}

impl LeaseScan {
    /// Takes one entry of a bucket. Unreadable entries are ignored.
    pub fn add(&mut self, bucket: &[u8], key: &[u8], value: &[u8]) {
        match bucket {
            b"key" => {
                if let (Some(revision_key), Some(entry)) = (RevisionKey::parse(key), KeyValue::decode(value)) {
                    self.add_key(&entry, revision_key);
                }
            }
            b"lease" => self.ttls.extend(proto::read_numbers::<2>(value).map(|[id, ttl]| (id, ttl))),
            b"alarm" => self.alarms.extend(proto::read_numbers::<2>(key).map(|[member, kind]| (member, kind))),
            _ => {}
        }
    }

    fn add_key(&mut self, entry: &KeyValue<'_>, RevisionKey { revision, deleted }: RevisionKey) {
        let KeyValue { key, value, lease, .. } = *entry;
        self.keys.remove(key);
        self.numbers.remove(key);
        self.rules.remove(key);
        if deleted {
            return;
        }
        if find_patroni_prefix(key).is_some() {
            self.rules.insert(key.to_vec(), revision);
        }
        if lease != 0 {
            let leader = key.ends_with(b"/leader").then(|| String::from_utf8_lossy(value).chars().take(64).collect());
            let is_node =
                find_bytes_after(key, b"/members/").is_some() && find_bytes_after(value, b"\"conn_url\"").is_some();
            self.keys.insert(key.to_vec(), LeasedKey { lease, leader, is_node });
        } else if let Some(number) = parse_patroni_number(key, value) {
            self.numbers.insert(key.to_vec(), number);
        }
    }

    /// `database` and `buckets` are the source of the entries.
    pub fn finish<S: ReadAt + ?Sized>(self, database: &Database<'_, S>, buckets: &[Bucket]) -> Result<Leased, Damage> {
        let mut leased = self.classify_keys();
        let Some(bucket) = buckets.iter().find(|bucket| bucket.name == b"key") else { return Ok(leased) };
        for cluster in &mut leased.patroni {
            for name in RULE_KEYS {
                let Some(revision) = self.rules.get(format!("{}{name}", cluster.prefix).as_bytes()) else { continue };
                let stored = database.get(bucket, &revision.encode())?;
                let entry = stored.as_deref().and_then(KeyValue::decode);
                let entry = entry.ok_or_else(|| Damage::file(format!("revision {} was not found", revision.main)))?;
                cluster.values.insert(name.to_owned(), String::from_utf8_lossy(entry.value).into_owned());
            }
        }
        Ok(leased)
    }

    fn classify_keys(&self) -> Leased {
        // A cluster whose nodes are all down has no leased key.
        let prefixes = self.numbers.keys().filter_map(|key| std::str::from_utf8(key).ok()?.strip_suffix("initialize"));
        let mut clusters: BTreeMap<&str, u64> =
            prefixes.filter(|prefix| self.find_wal_position(prefix).is_some()).map(|prefix| (prefix, 0)).collect();

        let mut locks: Vec<Lock> = Vec::new();
        for (key, leased) in &self.keys {
            let Ok(key) = std::str::from_utf8(key) else { continue };
            let node_of = key.rfind("/members/").filter(|_| leased.is_node).map(|at| &key[..=at]);
            let leader_of = key.strip_suffix("leader").filter(|prefix| self.is_patroni_leader(prefix, leased));
            // More than the leader key changes for a cluster, so its name alone is not enough evidence.
            let initialized = leader_of.filter(|prefix| self.find_number(prefix, "initialize").is_some());
            if let Some(prefix) = node_of.or(initialized) {
                clusters.insert(prefix, leased.lease);
            }
            if leader_of.is_some() || is_concurrency_key(key, leased.lease) {
                let holder = leased.leader.clone().unwrap_or_default();
                locks.push(Lock { key: key.to_owned(), lease: leased.lease, holder });
            }
        }

        let lock_leases: BTreeSet<u64> = locks.iter().map(|lock| lock.lease).collect();
        let is_lock = |key: &[u8]| locks.binary_search_by(|lock| lock.key.as_bytes().cmp(key)).is_ok();
        let rest = self.keys.keys().map(Vec::as_slice).filter(|key| !is_lock(key));
        let (with_locks, others): (Vec<&[u8]>, Vec<&[u8]>) =
            rest.partition(|key| lock_leases.contains(&self.keys[*key].lease));

        Leased {
            unread: false,
            leases: self.ttls.keys().copied().collect(),
            patroni: clusters.into_iter().map(|(prefix, lease)| self.describe_cluster(prefix, lease)).collect(),
            with_locks: summarize_keys(&with_locks),
            locks,
            others: summarize_keys(&others),
            alarms: self.alarms.clone(),
        }
    }

    /// Whether a key named `leader` under this prefix is Patroni's. Other applications use that name too.
    fn is_patroni_leader(&self, prefix: &str, leased: &LeasedKey) -> bool {
        let Some(holder) = &leased.leader else { return false };
        let members = format!("{prefix}members/").into_bytes();
        let mut nodes = self.keys.range(members.clone()..).take_while(|(key, _)| key.starts_with(&members));
        let has_node = nodes.any(|(key, node)| node.is_node || key[members.len()..] == *holder.as_bytes());
        prefix.starts_with(DEFAULT_NAMESPACE) || self.find_number(prefix, "initialize").is_some() || has_node
    }

    fn describe_cluster(&self, prefix: &str, lease: u64) -> Patroni {
        Patroni {
            prefix: prefix.to_owned(),
            system: self.find_number(prefix, "initialize").unwrap_or(0),
            optime: self.find_wal_position(prefix).unwrap_or(0),
            ttl: self.ttls.get(&lease).copied().unwrap_or(DEFAULT_TTL),
            ..Patroni::default()
        }
    }

    fn find_wal_position(&self, prefix: &str) -> Option<u64> {
        self.find_number(prefix, "status")
            .filter(|at| *at != UNREACHED)
            .or_else(|| self.find_number(prefix, "optime/leader"))
    }

    fn find_number(&self, prefix: &str, name: &str) -> Option<u64> {
        self.numbers.get(format!("{prefix}{name}").as_bytes()).copied()
    }
}

fn find_bytes_after<'b>(bytes: &'b [u8], mark: &[u8]) -> Option<&'b [u8]> {
    let at = bytes.windows(mark.len()).position(|window| window == mark)?;
    bytes.get(at + mark.len()..)
}

/// The system identifier or WAL position, if this can be a key in which Patroni stores one.
fn parse_patroni_number(key: &[u8], value: &[u8]) -> Option<u64> {
    let digits = if key.ends_with(b"/status") {
        let rest = find_bytes_after(value, b"\"optime\":")?.trim_ascii_start();
        rest.split(|byte| !byte.is_ascii_digit()).next()?
    } else if key.ends_with(b"/initialize") || key.ends_with(b"/optime/leader") {
        value
    } else {
        return None;
    };
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// The keys if they are few. Otherwise the largest groups by their first two path segments.
fn summarize_keys(keys: &[&[u8]]) -> KeyList {
    struct Group<'k> {
        first_key: &'k [u8],
        count: u64,
    }

    let mut groups: BTreeMap<&[u8], Group<'_>> = BTreeMap::new();
    for &key in keys {
        let slashes = key.iter().enumerate().skip(1).filter(|(_, byte)| **byte == b'/');
        let prefix = match slashes.take(2).last() {
            Some((end, _)) if keys.len() > MAX_LISTED => &key[..=end],
            _ => key,
        };
        groups.entry(prefix).or_insert(Group { first_key: key, count: 0 }).count += 1;
    }

    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, group)| Reverse(group.count));
    let names = groups.into_iter().take(MAX_LISTED).map(|(prefix, Group { first_key, count })| {
        let name = String::from_utf8_lossy(if count == 1 { first_key } else { prefix });
        (name.chars().take(100).collect(), count)
    });
    KeyList { count: keys.len() as u64, names: names.collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: &str = r#"{"conn_url":"postgres://10.0.0.1:5432/postgres","role":"master"}"#;

    /// Each entry is a key, its value and its lease. The value `-` deletes the key.
    fn scan(entries: &[(&str, &str, u64)]) -> Leased {
        let mut scan = LeaseScan::default();
        for (main, &(key, value, lease)) in (2..).zip(entries) {
            let mut revision = Revision::first_of(main).encode();
            revision.extend((value == "-").then_some(b't'));
            let entry = KeyValue { key: key.as_bytes(), value: value.as_bytes(), lease, ..KeyValue::default() };
            scan.add(b"key", &revision, &entry.encode());
        }
        scan.add(b"lease", b"", &[0x08, 1, 0x10, 20]);
        scan.classify_keys()
    }

    fn locks(found: &Leased) -> Vec<(&str, &str)> {
        found.locks.iter().map(|lock| (lock.key.as_str(), lock.holder.as_str())).collect()
    }

    #[test]
    fn patroni_is_recognized_under_any_namespace_and_in_citus_groups() {
        let found = scan(&[
            ("/db/demo/initialize", "77", 0),
            ("/db/demo/leader", "pg1", 1),
            ("/db/demo/members/pg1", NODE, 1),
            ("/db/demo/members/pg2", NODE, 2),
            ("/db/demo/status", r#"{"optime":500,"slots":{"a":9}}"#, 0),
            ("/x/citus/1/leader", "work1", 3),
            ("/x/citus/1/members/work2", NODE, 4),
            ("/x/leaderless/members/pg9", NODE, 5),
            ("/service/other/leader", "a", 6),
            ("/x/stopped/initialize", "78", 0),
            ("/x/stopped/optime/leader", "9", 0),
            ("/app/initialize", "1", 0),
        ]);
        assert_eq!(
            locks(&found),
            [("/db/demo/leader", "pg1"), ("/service/other/leader", "a"), ("/x/citus/1/leader", "work1")]
        );
        let prefixes: Vec<&str> = found.patroni.iter().map(|cluster| cluster.prefix.as_str()).collect();
        assert_eq!(prefixes, ["/db/demo/", "/x/citus/1/", "/x/leaderless/", "/x/stopped/"]);
        assert_eq!((found.patroni[0].system, found.patroni[0].optime), (77, 500));
        assert_eq!((found.with_locks.count, found.others.count, found.leases), (1, 3, vec![1]));
    }

    #[test]
    fn only_current_keys_with_a_known_form_are_locks() {
        let found = scan(&[
            ("/jobs/lock/2a", "secret", 0x2a),
            ("/jobs/lock/2b", "", 0x2c),
            ("/jobs/lock/2d", "", 0x2d),
            ("/jobs/lock/2d", "-", 0),
            ("/app/leader", "secret", 7),
            ("/service/old/leader", "pg1", 8),
            ("/service/old/leader", "pg1", 0),
        ]);
        assert_eq!(locks(&found), [("/jobs/lock/2a", "")]);
        assert_eq!(found.others.names, [("/app/leader".to_owned(), 1), ("/jobs/lock/2b".to_owned(), 1)]);
        assert!(!format!("{found:?}").contains("secret"));
    }

    #[test]
    fn many_keys_are_listed_by_prefix() {
        let events: Vec<String> = (0..9).map(|number| format!("/registry/events/default/{number}")).collect();
        let mut entries: Vec<_> = events.iter().map(|key| (key.as_str(), "v", 99)).collect();
        entries.push(("/registry/masterleases/10.0.0.1", "v", 98));
        let listed = [("/registry/events/".to_owned(), 9), ("/registry/masterleases/10.0.0.1".to_owned(), 1)];
        assert_eq!(scan(&entries).others.names, listed);
    }

    #[test]
    fn locks_that_only_the_wal_has_are_added() {
        let mut found = scan(&[("/db/demo/members/pg1", NODE, 1)]);
        let requests = [("", 9), ("/db/demo/leader", 1), ("/lock/9", 9), ("/other", 9), ("/db/demo/sync", 0)];
        found.add_unapplied(&requests.map(|(key, lease)| (key.to_owned(), lease)));
        assert_eq!(locks(&found), [("/db/demo/leader", ""), ("/lock/9", "")]);
        assert_eq!(found.leases, [1, 9]);
        assert!(found.patroni[0].unsettled);
    }
}
