//! Requests to the temporary etcd, over its sockets. They need no credentials, even if the backup has authentication on.

use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use crate::procedures::backup::store::local_etcd::{CLIENT, PEER};
use crate::transport::tls::{config_for_plain_http, install_provider};

/// The time limit of a request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Hashing reads the whole store.
const HASH_TIMEOUT: Duration = Duration::from_secs(600);

/// What etcd serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ServedContent {
    pub(super) revision: u64,
    pub(super) keys: u64,
}

/// etcd's hash of the store at one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hashed {
    /// The latest revision of the store.
    revision: u64,
    pub(super) hash: u32,
    pub(super) compacted: Option<u64>,
}

/// What etcd serves; `None`: it is not ready yet.
pub(super) async fn served(dir: &Path) -> Option<ServedContent> {
    let (_, text) = get(dir, CLIENT, "/metrics", "", RESPONSE_TIMEOUT).await?;
    parse(&text)
}

/// The number of keys in the v2 API; `None`: etcd does not report it.
pub(super) async fn v2_keys(dir: &Path) -> Option<u64> {
    fn count(node: &Value) -> u64 {
        let inner = node["nodes"].as_array().into_iter().flatten();
        u64::from(node["dir"].as_bool() != Some(true)) + inner.map(count).sum::<u64>()
    }
    let (status, text) = get(dir, CLIENT, "/v2/keys?recursive=true", "", HASH_TIMEOUT).await?;
    let response: Value = serde_json::from_str(&text).ok().filter(|_| status == 200)?;
    response.get("node").map(count)
}

/// etcd's hash at this revision. `None`: versions before 3.4 have none, and entries that only the log has may have compacted the
/// revision.
pub(super) async fn hashed(dir: &Path, revision: u64) -> Result<Option<Hashed>, String> {
    let reason = match hashed_at(dir, revision).await {
        Err(reason) => reason,
        response => return response,
    };
    // 3.4 does not say that a revision is compacted, but its hash of the latest revision shows it.
    match hashed_at(dir, 0).await {
        Ok(Some(latest)) if latest.compacted >= Some(revision) => {
            Ok(Some(latest).filter(|latest| latest.revision == revision))
        }
        _ => Err(reason),
    }
}

/// Asks for the hash like another member, which needs no user. Revision 0 is the latest one.
async fn hashed_at(dir: &Path, revision: u64) -> Result<Option<Hashed>, String> {
    #[derive(Deserialize)]
    struct Header {
        #[serde(default)]
        revision: u64,
    }
    #[derive(Deserialize)]
    struct GatewayResponse {
        header: Header,
        #[serde(default)]
        hash: u32,
        #[serde(default)]
        compact_revision: i64,
    }

    let body = format!("{{\"revision\":{revision}}}");
    let response = get(dir, PEER, "/members/hashkv", &body, HASH_TIMEOUT).await;
    let (status, text) = response.ok_or("no response")?;
    if status == 404 {
        return Ok(None);
    }
    if status != 200 {
        return Err(text.trim().to_owned());
    }

    let response: GatewayResponse = serde_json::from_str(&text).map_err(|error| format!("no hash: {error}"))?;
    Ok(Some(Hashed {
        revision: response.header.revision,
        hash: response.hash,
        compacted: u64::try_from(response.compact_revision).ok().filter(|at| *at > 0),
    }))
}

/// Sends a GET request to a socket in this directory, and returns the status and body.
async fn get(dir: &Path, socket: &str, path: &str, body: &str, timeout: Duration) -> Option<(u16, String)> {
    // The path may be too long for a socket.
    let links = tempfile::Builder::new().prefix("etcdops-boot").tempdir_in("/tmp").ok()?;
    let short = links.path().join("socket");
    std::os::unix::fs::symlink(std::path::absolute(dir.join(socket)).ok()?, &short).ok()?;

    install_provider();
    let client = reqwest::Client::builder()
        .unix_socket(short)
        .tls_backend_preconfigured(config_for_plain_http())
        .timeout(timeout);
    let request = client.build().ok()?.get(format!("http://etcd{path}")).body(body.to_owned());
    let response = request.send().await.ok()?;
    Some((response.status().as_u16(), response.text().await.ok()?))
}

fn parse(text: &str) -> Option<ServedContent> {
    let leads = number(text, "etcd_server_has_leader ")?;
    let served = ServedContent {
        revision: number(text, "etcd_debugging_mvcc_current_revision ")?,
        keys: number(text, "etcd_debugging_mvcc_keys_total ")?,
    };
    (leads == 1).then_some(served)
}

/// Prometheus writes large numbers as `1.234e+06`.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "counts, exact as far as a metric can tell them"
)]
fn number(text: &str, name: &str) -> Option<u64> {
    let value: f64 = text.lines().find_map(|line| line.strip_prefix(name))?.trim().parse().ok()?;
    (value >= 0.0).then_some(value as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_is_read_once_etcd_is_the_leader() {
        let text = |leader: u8| {
            format!(
                "# HELP x\netcd_debugging_mvcc_current_revision 1.234567e+06\n\
                 etcd_debugging_mvcc_keys_total 42\netcd_server_has_leader {leader}\n"
            )
        };
        let served = ServedContent { revision: 1_234_567, keys: 42 };
        assert_eq!(parse(&text(1)), Some(served));
        assert_eq!(parse(&text(0)), None);
        assert_eq!(parse("404 page not found\n"), None);
    }
}
