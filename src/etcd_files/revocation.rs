//! The Raft requests that revoke leases in recovered data, and that keep Patroni from promoting a stale node.
//!
//! The requests are appended to the WAL while etcd is stopped and fenced, so they need no password and survive a
//! reboot. Patroni's `leader` is revoked because its holder would be promoted without any check.

use std::collections::BTreeMap;

use prost::Message;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::leased::{Leased, Patroni, UNREACHED};
use super::wal::DISARM_ALARM;

/// The changes that etcd applies to recovered data before it serves clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Revocation {
    /// The member and the type of each alarm that is disarmed first, because it would make etcd reject the rest.
    pub alarms: Vec<(u64, u64)>,
    /// The IDs of the leases that are revoked.
    pub leases: Vec<u64>,
    /// The Patroni clusters whose election is reset.
    pub patroni: Vec<Election>,
}

/// The changes to the keys of one Patroni cluster. The first four fields are those of [`Patroni`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    pub prefix: String,
    pub system: u64,
    pub optime: u64,
    pub ttl: u64,
    /// `None` only in runs that version 0.3 started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<Rules>,
}

/// The limits on the nodes that Patroni may promote. Only values that differ from the recovered data are written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rules {
    /// The values of keys such as `sync`.
    pub keys: BTreeMap<String, String>,
    /// Settings in the key `config`. Null removes a setting.
    pub settings: BTreeMap<String, Value>,
    /// Only the operator may promote a node.
    pub manual: bool,
}

impl Patroni {
    /// Its dynamic configuration. `None`: the key is missing or invalid, and each node uses its own last copy.
    pub fn config(&self) -> Option<Map<String, Value>> {
        serde_json::from_str(self.values.get("config")?).ok()
    }
}

impl Rules {
    /// The keys that must be written to the recovered data, with their values.
    pub fn list_writes(&self, recovered: Option<&Patroni>) -> Vec<(&str, String)> {
        let mut writes = Vec::new();
        for (name, value) in &self.keys {
            if recovered.and_then(|cluster| cluster.values.get(name)) != Some(value) {
                writes.push((name.as_str(), value.clone()));
            }
        }

        let Some(old) = recovered.and_then(Patroni::config) else { return writes };
        let mut config = old.clone();
        for (name, value) in &self.settings {
            match value {
                Value::Null => config.shift_remove(name),
                value => config.insert(name.clone(), value.clone()),
            };
        }
        if self.manual {
            config.insert("pause".to_owned(), Value::Bool(true));
        }

        if config != old {
            writes.push(("config", Value::Object(config).to_string()));
        }
        writes
    }
}

impl Revocation {
    pub fn is_empty(&self) -> bool {
        self.leases.is_empty() && self.patroni.is_empty()
    }

    /// The encoded requests. Their IDs are `base + 1`, `base + 2` and so on, and so are those of new leases.
    pub fn encode_requests(&self, base: u64, recovered: &Leased) -> Vec<Vec<u8>> {
        let disarm = self.alarms.iter().map(|&(member, kind)| Request {
            alarm: Some(Numbers { first: DISARM_ALARM, second: member, third: kind }),
            ..Request::default()
        });
        let revoke = self
            .leases
            .iter()
            .map(|&id| Request { revoke: Some(Numbers { first: id, ..Numbers::default() }), ..Request::default() });
        let reset = self.patroni.iter().zip(base + 1..).flat_map(|(cluster, lease)| {
            build_election_reset(cluster, recovered.find_patroni_cluster(&cluster.prefix), lease)
        });

        let all = disarm.chain(revoke).chain(reset).zip(base + 1..);
        // With authentication enabled, etcd checks the user when it applies a request. `root` exists then, and a request
        // is rejected only if its auth revision is older than the store's.
        let as_root = |id| Some(Header { id, user: "root".to_owned(), auth_revision: u64::MAX });
        all.map(|(request, id)| Request { header: as_root(id), ..request }.encode_to_vec()).collect()
    }
}

/// Replaces the keys that would decide an election by outdated facts, and keeps replicas out of it for one TTL.
///
/// `failover` names a candidate, whatever its lag. A replica takes part only if it is
/// close to the position in `status`, but that position is old. It also ignores nodes that do not respond, such as a
/// primary that is restarting because it lost etcd. So `status` gets an unreachable position on a lease. A running
/// primary skips that check, takes the lock and overwrites the key. Otherwise the key expires, Patroni falls back to
/// `optime/leader`, and all nodes have had time to register and to report their positions.
fn build_election_reset(cluster: &Election, recovered: Option<&Patroni>, lease: u64) -> Vec<Request> {
    let entry = |name: &str, value: String, lease| KeyValue { key: format!("{}{name}", cluster.prefix), value, lease };
    let delete = |name: &str| Request { delete: Some(entry(name, String::new(), 0)), ..Request::default() };
    let put = |name: &str, value, lease| Request { put: Some(entry(name, value, lease)), ..Request::default() };

    let mut requests = vec![delete("leader"), delete("failover")];
    match &cluster.rules {
        Some(rules) => {
            requests.extend(rules.list_writes(recovered).into_iter().map(|(name, value)| put(name, value, 0)));
        }
        // Other members may have this entry already, and all WALs must agree.
        None => requests.push(delete("sync")),
    }

    let unreached = format!("{{\"optime\":{UNREACHED}}}");
    if cluster.rules.as_ref().is_some_and(|rules| rules.manual) && recovered.and_then(Patroni::config).is_none() {
        // A `config` with only `pause` would erase all other settings. This blocks replicas until there is a primary.
        requests.push(put("status", unreached, 0));
    } else if cluster.optime > 0 {
        requests.extend([
            put("optime/leader", cluster.optime.to_string(), 0),
            Request { grant: Some(Numbers { first: cluster.ttl, second: lease, third: 0 }), ..Request::default() },
            put("status", unreached, lease),
        ]);
    }
    requests
}

/// `etcdserverpb.InternalRaftRequest`.
#[derive(Clone, PartialEq, Message)]
struct Request {
    #[prost(message, optional, tag = "4")]
    put: Option<KeyValue>,
    #[prost(message, optional, tag = "5")]
    delete: Option<KeyValue>,
    /// The TTL and the ID.
    #[prost(message, optional, tag = "8")]
    grant: Option<Numbers>,
    /// The ID.
    #[prost(message, optional, tag = "9")]
    revoke: Option<Numbers>,
    /// The action, the member and the type.
    #[prost(message, optional, tag = "10")]
    alarm: Option<Numbers>,
    #[prost(message, optional, tag = "100")]
    header: Option<Header>,
}

#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    user: String,
    #[prost(uint64, tag = "3")]
    auth_revision: u64,
}

/// A `PutRequest`. With only a key, it is also a `DeleteRangeRequest`.
#[derive(Clone, PartialEq, Message)]
struct KeyValue {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
    #[prost(uint64, tag = "3")]
    lease: u64,
}

/// A request that consists of numbers.
#[derive(Clone, Copy, PartialEq, Message)]
struct Numbers {
    #[prost(uint64, tag = "1")]
    first: u64,
    #[prost(uint64, tag = "2")]
    second: u64,
    #[prost(uint64, tag = "3")]
    third: u64,
}
