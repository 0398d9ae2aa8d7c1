//! Writes the v2 keys of a backup into a restored cluster.
//!
//! Nodes are only created, never replaced. That protects the newer writes of clients, and lets a repeated call continue.

use std::collections::BTreeMap;

use futures_util::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use serde_json::Value;

use crate::etcd_files::v2_export::{SavedNode, SavedNodes, V2Export};
use crate::etcd_files::wal::{V2Kind, V2Name};
use crate::observe::v2::{PARALLEL_REQUESTS, V2Client};
use crate::op::v2::{RestoredKeys, build_request};
use crate::op::{CallError, Fault, ProgressSink};

/// A node with less time is not written. A directory that expires during the restore would return without its TTL, as
/// the implicit parent of a key.
const MIN_TTL_SECONDS: i64 = 2;

pub(crate) async fn restore_keys(
    mut export: V2Export,
    pauses_patroni: bool,
    client: V2Client<'_>,
    watch: &dyn ProgressSink,
) -> Result<RestoredKeys, CallError> {
    if pauses_patroni {
        pause_patroni(&mut export);
    }
    let nodes = &export.nodes;

    // A directory gets its TTL only if it is created before its children.
    let mut levels: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
    for path in nodes.keys() {
        levels.entry(path.matches('/').count()).or_default().push(path);
    }
    watch.line("writing the v2 keys");
    for paths in levels.into_values() {
        let writes = stream::iter(0..paths.len()).map(|index| create_node(nodes, paths[index], client));
        writes.buffer_unordered(PARALLEL_REQUESTS).try_collect::<()>().await?;
    }

    watch.line("reading the v2 keys back");
    let hidden = nodes.keys().map(|path| V2Name::new(V2Kind::Key, path)).filter(V2Name::is_hidden).collect();
    let current = client.read_nodes(hidden).await?;
    Ok(count_keys(nodes, &current, client.transport.now()))
}

/// The backup may name an earlier primary and earlier synchronous standbys, so Patroni could promote a node that lacks
/// commits. The leader key is left out even if it has not expired yet.
fn pause_patroni(export: &mut V2Export) {
    for scope in export.list_patroni_scopes() {
        export.nodes.remove(&format!("{scope}/leader"));
        export.nodes.remove(&format!("{scope}/failover"));

        if let Some(SavedNode { value: Some(text), .. }) = export.nodes.get_mut(&format!("{scope}/config"))
            && let Ok(Value::Object(mut config)) = serde_json::from_str(text)
        {
            config.insert("pause".to_owned(), true.into());
            *text = Value::Object(config).to_string();
        }
    }
}

/// Whether the node or one of its parents has expired, or is about to.
fn has_expired(nodes: &SavedNodes, path: &str, now: Timestamp) -> bool {
    let parents = path.match_indices('/').map(|(end, _)| &path[..end]);
    let mut expiries = parents.chain([path]).filter_map(|path| nodes.get(path)?.expires);
    expiries.any(|expires| expires.duration_since(now).as_secs() < MIN_TTL_SECONDS)
}

async fn create_node(nodes: &SavedNodes, path: &str, client: V2Client<'_>) -> Result<(), CallError> {
    let now = client.transport.now();
    if has_expired(nodes, path, now) {
        return Ok(());
    }

    let node = &nodes[path];
    let mut request = build_request(client.endpoint, &V2Name::new(V2Kind::Key, path));
    request.body = Some(encode_creation(node, now));
    let Some(body) = client.send("PUT", request).await? else { return Ok(()) };

    let created = client.parse_node(body)?;
    if created.key != path || created.value.unwrap_or_default() != node.value.as_deref().unwrap_or_default() {
        return Err(client.error(Fault::Refused, "etcd has stored another name or value than it was sent"));
    }
    Ok(())
}

fn encode_creation(node: &SavedNode, now: Timestamp) -> String {
    let mut form = url::form_urlencoded::Serializer::new(String::new());
    form.append_pair("prevExist", "false");
    match &node.value {
        Some(value) => form.append_pair("value", value),
        None => form.append_pair("dir", "true"),
    };
    if let Some(expires) = node.expires {
        form.append_pair("ttl", &expires.duration_since(now).as_secs().to_string());
    }
    form.finish()
}

/// etcd has confirmed each write, so a difference can only come from a client.
fn count_keys(saved: &SavedNodes, current: &SavedNodes, now: Timestamp) -> RestoredKeys {
    let mut counts = RestoredKeys::default();
    for (path, node) in saved.iter().filter(|(_, node)| node.value.is_some()) {
        match current.get(path) {
            Some(found) if found.value == node.value => counts.equal += 1,
            _ if has_expired(saved, path, now) => counts.expired += 1,
            _ => counts.changed += 1,
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn build_nodes(nodes: &[(&str, Option<&str>, Option<i64>)]) -> SavedNodes {
        let mut built = SavedNodes::new();
        for (path, value, ttl) in nodes {
            let expires = ttl.map(|ttl| NOW + SignedDuration::from_secs(ttl));
            built.insert((*path).to_owned(), SavedNode { value: value.map(str::to_owned), expires });
        }
        built
    }

    #[test]
    fn a_key_expires_with_its_parents() {
        let saved = build_nodes(&[
            ("/old", None, Some(-5)),
            ("/old/key", Some("1"), Some(900)),
            ("/older", Some("1"), Some(60)),
            ("/overwritten", Some("1"), None),
        ]);
        let current = build_nodes(&[("/older", Some("1"), Some(60)), ("/overwritten", Some("2"), None)]);

        assert!(has_expired(&saved, "/old/key", NOW) && !has_expired(&saved, "/older", NOW));
        assert_eq!(count_keys(&saved, &current, NOW), RestoredKeys { equal: 1, expired: 1, changed: 1 });
    }

    #[test]
    fn only_patroni_loses_its_leader_key() {
        let nodes = build_nodes(&[
            ("/other/config", Some("{}"), None),
            ("/other/leader", Some("a"), Some(30)),
            ("/pg/config", Some(r#"{"ttl":30}"#), None),
            ("/pg/failover", Some("{}"), None),
            ("/pg/initialize", Some("7"), None),
            ("/pg/leader", Some("pg1"), Some(30)),
        ]);
        let mut export = V2Export { nodes, ..V2Export::default() };

        pause_patroni(&mut export);

        let paths: Vec<&String> = export.nodes.keys().collect();
        assert_eq!(paths, ["/other/config", "/other/leader", "/pg/config", "/pg/initialize"]);
        let config: Value = serde_json::from_str(export.nodes["/pg/config"].value.as_ref().unwrap()).unwrap();
        assert_eq!(config, serde_json::json!({"ttl": 30, "pause": true}));
        assert_eq!(export.nodes["/other/config"].value.as_deref(), Some("{}"));
    }
}
