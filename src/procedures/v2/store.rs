//! The keys of the v2 store, as the API returns them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::base::printable::escape_key;
use crate::etcd_files::wal::{V2Kind, V2Name};
use crate::op::v2::{ListedNode, V2Content, V2Mark, V2Report};

/// A key that is this close to its expiry is not copied. etcd grants no shorter lease.
const MIN_TTL: Duration = Duration::from_secs(2);
/// The longest lease that etcd grants.
const MAX_TTL_SECONDS: u64 = 9_000_000_000;
/// The leader's clock expires keys, and may be ahead of the member that reported the TTL.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// When a key disappears. Keys with the same expiry share a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Expiry {
    pub at: Instant,
    /// Identifies the key or directory that has the TTL.
    origin: usize,
}

pub(super) struct V2Node {
    /// `None` for a directory.
    pub value: Option<String>,
    /// The earliest expiry of the node and its parents.
    pub expiry: Option<Expiry>,
    index: u64,
}

impl V2Node {
    fn expires_within(&self, time: Duration) -> bool {
        self.expiry.is_some_and(|expiry| expiry.at <= Instant::now() + time)
    }

    pub(super) fn is_live_key(&self) -> bool {
        self.value.is_some() && !self.expires_within(MIN_TTL)
    }

    pub(super) fn bytes(&self) -> &[u8] {
        self.value.as_deref().unwrap_or_default().as_bytes()
    }
}

#[derive(Default)]
pub(super) struct V2Store {
    /// Keys and directories by path.
    pub nodes: BTreeMap<String, V2Node>,
    pub content: V2Content,
}

impl V2Store {
    /// Adds a recursive listing that was requested at `now`. Its parent directory must have been added before.
    pub(super) fn add_listing(&mut self, listing: ListedNode, now: Instant) {
        let parent = listing.key.rsplit_once('/').and_then(|(parent, _)| self.nodes.get(parent));
        self.add_node(listing, parent.and_then(|parent| parent.expiry), now);
    }

    fn add_node(&mut self, node: ListedNode, inherited: Option<Expiry>, now: Instant) {
        let ttl = Duration::from_secs(u64::try_from(node.ttl).unwrap_or(0).min(MAX_TTL_SECONDS - 1));
        let own = node.expiration.map(|_| Expiry { at: now + ttl, origin: self.nodes.len() });
        let expiry = own.into_iter().chain(inherited).min();
        if node.key.len() > 1 {
            let value = (!node.dir).then(|| node.value.unwrap_or_default());
            self.nodes.insert(node.key, V2Node { value, expiry, index: node.modified_index });
        }
        for child in node.nodes {
            self.add_node(child, expiry, now);
        }
    }

    pub(super) fn accounts(&self) -> impl Iterator<Item = &V2Name> {
        self.content.names().filter(|name| name.kind != V2Kind::Key)
    }

    pub(super) fn mark(&self) -> V2Mark {
        let permanent = self.nodes.values().filter(|node| node.value.is_some() && node.expiry.is_none());
        V2Mark {
            index: self.nodes.values().map(|node| node.index).max().unwrap_or(0),
            permanent: permanent.count() as u64,
            accounts: self.accounts().map(ToString::to_string).collect(),
        }
    }

    pub(super) fn find_writes_since(&self, mark: &V2Mark) -> impl Iterator<Item = &String> {
        self.nodes.iter().filter(|(_, node)| node.index > mark.index).map(|(path, _)| path)
    }

    /// Whether a client has written or deleted a key since it was read as `earlier`.
    pub(super) fn has_changed(&self, path: &str, earlier: &V2Node) -> bool {
        self.nodes.get(path).map_or_else(|| !earlier.expires_within(CLOCK_SKEW), |node| node.index != earlier.index)
    }

    /// The parts of a report that do not depend on v3.
    pub(super) fn summarize(&self) -> V2Report {
        let mut report = V2Report { content: self.content.clone(), mark: self.mark(), ..V2Report::default() };
        for (path, node) in &self.nodes {
            let counts = report.by_top_level.entry(V2Name::new(V2Kind::Key, path).top_level()).or_default();
            let Some(value) = &node.value else {
                // `0` is the character after `/`.
                if self.nodes.range(format!("{path}/")..format!("{path}0")).next().is_none() {
                    report.empty_directories.add(&escape_key(path.as_bytes()));
                }
                continue;
            };

            counts.keys += 1;
            counts.hidden += u64::from(path.contains("/_"));
            counts.expiring += u64::from(node.expiry.is_some());
            if [path, value].iter().any(|text| text.contains(char::REPLACEMENT_CHARACTER)) {
                report.not_utf8.add(&escape_key(path.as_bytes()));
            }

            if let Some(scope) = path.strip_suffix("/config")
                && self.nodes.contains_key(&format!("{scope}/initialize"))
            {
                let config: serde_json::Value = serde_json::from_str(value).unwrap_or_default();
                report.patroni.insert(escape_key(scope.as_bytes()), config["pause"] == true);
            }
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_expires_with_the_shortest_ttl_on_its_path() {
        let expiring = |key: &str, ttl: i64| json!({"key": key, "value": "x", "expiration": "", "ttl": ttl});
        let children = json!([expiring("/d/long", 900), expiring("/d/short", 50), {"key": "/d/empty", "dir": true}]);
        let root = json!({"dir": true, "nodes": [
            {"key": "/d", "dir": true, "expiration": "", "ttl": 100, "nodes": children},
            {"key": "/d-permanent", "value": ""},
            {"key": "/overdue", "value": "x", "expiration": ""},
        ]});
        let (mut store, now) = (V2Store::default(), Instant::now());
        for node in [root, json!({"key": "/d/_hidden", "value": "x"})] {
            store.add_listing(serde_json::from_value(node).unwrap(), now);
        }
        let keys = store.nodes.iter().filter(|(_, node)| node.is_live_key());
        let ttls: Vec<_> =
            keys.map(|(path, node)| (path.as_str(), node.expiry.map(|expiry| (expiry.at - now).as_secs()))).collect();
        assert_eq!(
            ttls,
            [("/d-permanent", None), ("/d/_hidden", Some(100)), ("/d/long", Some(100)), ("/d/short", Some(50))]
        );
        assert_eq!(store.summarize().empty_directories.to_string(), "/d/empty");

        let empty = V2Store::default();
        assert!(empty.has_changed("/d-permanent", &store.nodes["/d-permanent"]));
        assert!(!empty.has_changed("/overdue", &store.nodes["/overdue"]));
    }
}
