//! Finds out what the v2 store contains.
//!
//! Neither source is enough alone. The API omits hidden names, and may be disabled or deny access. The disk shows every
//! name, but also names that are gone. A name on disk therefore counts until the API rules it out.

mod client;

use futures_util::future::{join, join_all};

pub use self::client::V2Client;
use crate::base::duration::Span;
use crate::etcd_files::wal::{V2Kind, V2Name};
use crate::op::v2::{V2Content, V2Sources, build_request, is_not_found};
use crate::op::{self, Call, CallError, CallTarget, HttpRequest, HttpResponse, NoProgress, Reply, extract_response};
use crate::transport::{Transport, query_host};

/// The number of v2 requests in flight. Each has its own connection.
pub const PARALLEL_REQUESTS: usize = 8;

pub async fn send_request(
    request: HttpRequest,
    transport: &dyn Transport,
    timeout: Span,
) -> Result<HttpResponse, CallError> {
    match transport.perform(&Call { to: CallTarget::Http(request), timeout }, &NoProgress).await {
        // The body can be too large to copy.
        Ok(Reply::Http(response)) => Ok(response),
        other => extract_response(other),
    }
}

pub async fn find_content(sources: &V2Sources, transport: &dyn Transport) -> V2Content {
    let get = |endpoint: &str, name: &V2Name| send_request(build_request(endpoint, name), transport, sources.timeout);
    let kinds = [V2Kind::Key, V2Kind::User, V2Kind::Role];
    let wanted: Vec<_> = sources.endpoints.iter().flat_map(|endpoint| kinds.map(|kind| (endpoint, kind))).collect();
    let listings = join_all(wanted.iter().map(|(endpoint, kind)| get(endpoint, &V2Name::new(*kind, ""))));
    let disks =
        join_all(sources.hosts.iter().map(|host| query_host(host, op::ReadV2Names, transport, sources.timeout)));
    let (listings, disks) = join(listings, disks).await;

    let mut content = V2Content::default();
    // The v2 store is replicated, so a host that is down is missed only if no other disk was read.
    let is_any_read = disks.iter().any(Result::is_ok);
    let mut errors = disks.iter().filter_map(|disk| disk.as_ref().err());
    content.disk_error = errors.find(|error| !is_any_read || !error.is_unreachable()).cloned();
    for disk in disks.into_iter().flatten() {
        content.disk.names.extend(disk.names);
        content.disk.hidden.extend(disk.hidden);
        content.disk.has_traces |= disk.has_traces;
    }

    let mut readable = None;
    let mut has_all_visible_keys = false;
    for ((endpoint, kind), listing) in wanted.into_iter().zip(listings) {
        let Ok(listing) = listing else { continue };
        content.add_listing(kind, &listing);
        if listing.status == 200 && kind == V2Kind::Key {
            readable = Some(endpoint);
            has_all_visible_keys |= serde_json::from_str::<serde::de::IgnoredAny>(&listing.body).is_ok();
        }
    }

    let is_ruled_out = |name: &V2Name| has_all_visible_keys && name.kind == V2Kind::Key && !name.is_hidden();
    let unlisted: Vec<V2Name> =
        content.disk.names.difference(&content.served).filter(|name| !is_ruled_out(name)).cloned().collect();
    content.unconfirmed = unlisted.iter().cloned().collect();

    let Some(endpoint) = readable else { return content };
    for names in unlisted.chunks(PARALLEL_REQUESTS) {
        let responses = join_all(names.iter().map(|name| get(endpoint, name))).await;
        for (name, response) in names.iter().zip(&responses) {
            match response {
                Ok(response) if response.status == 200 => content.served.extend(content.unconfirmed.take(name)),
                Ok(response) if is_not_found(response) => drop(content.unconfirmed.take(name)),
                _ => {}
            }
        }
        // Once a name remains, more requests cannot show that the store is empty.
        if !content.served.is_empty() || names.iter().any(|name| content.unconfirmed.contains(name)) {
            break;
        }
    }
    content
}
