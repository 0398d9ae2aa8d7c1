//! A lasting watch of all keys, and the requests that go with it.

use std::sync::Arc;
use std::time::Duration;

use etcd_client::{EventType, WatchOptions, WatchResponse, WatchStream};

use super::convert::{to_signed, to_unsigned};
use super::link::Link;
use super::{Etcd, errors};
use crate::base::timeouts;
use crate::etcd_files::changes::{Change, Event};
use crate::etcd_files::key_value::KeyValue;
use crate::op::{CallError, Fault};
use crate::transport::dial::timeout_error;

const WHAT: &str = "watch the keys";

/// The watch asks for no fragments, so that each response has only whole revisions. A catch-up sends 1,000 at once.
const MAX_RESPONSE_BYTES: usize = 512 << 20;

pub struct KeyWatch {
    link: Arc<Link>,
    stream: WatchStream,
}

pub enum Watched {
    /// Whole revisions in order, without times.
    Changes(Vec<Change>),
    /// The watch has ended, because the member has compacted its history up to this revision.
    Compacted(u64),
    /// The watch has ended, because a response exceeds the limit.
    TooLarge,
}

impl Etcd {
    /// A client with connections of its own. A snapshot on the same connection would delay a watch.
    #[must_use]
    pub fn with_own_connections(&self) -> Self {
        Self::new(Arc::clone(&self.dialer), self.credentials.clone())
    }

    /// Uses the login of the last call to this endpoint. The member accepts any start, even one in the future.
    pub async fn watch_all(&self, endpoint: &str, start: u64, timeout: Duration) -> Result<KeyWatch, CallError> {
        let link = self.find_or_open_link(endpoint).await.map_err(|error| error.in_call(WHAT, endpoint))?;
        let mut client = link.client.watch_client().max_decoding_message_size(MAX_RESPONSE_BYTES);
        let options = WatchOptions::new().with_all_keys().with_start_revision(to_signed(start));

        let opened = timeouts::timeout(timeout, client.watch("", Some(options))).await;
        let opened = opened.map_err(|_| timeout_error(&link.notes, timeout).in_call(WHAT, endpoint))?;
        let stream = opened.map_err(|error| errors::to_call_error(&error, WHAT, &link))?;
        Ok(KeyWatch { link, stream })
    }
}

impl KeyWatch {
    /// Nothing is lost if this call is cancelled.
    pub async fn next(&mut self) -> Result<Watched, CallError> {
        let ended = |reason: &str| CallError::new(Fault::ConnectionLost, WHAT, &self.link.endpoint, reason);
        match self.stream.message().await {
            Ok(Some(response)) if response.compact_revision() > 0 => {
                Ok(Watched::Compacted(to_unsigned(response.compact_revision())))
            }
            Ok(Some(response)) if response.canceled() => {
                Err(ended(&format!("the member has cancelled the watch: {}", response.cancel_reason())))
            }
            Ok(Some(response)) => Ok(Watched::Changes(group_by_revision(&response))),
            Ok(None) => Err(ended("the member has closed the watch")),
            Err(etcd_client::Error::GRpcStatus(status)) if status.code() == tonic::Code::OutOfRange => {
                Ok(Watched::TooLarge)
            }
            Err(error) => Err(errors::to_call_error(&error, WHAT, &self.link)),
        }
    }

    /// The TTL with which a lease was granted. `None`: the lease has expired.
    pub fn query_granted_ttl(&self, id: u64) -> impl Future<Output = Result<Option<u64>, CallError>> + use<> {
        let link = Arc::clone(&self.link);
        async move {
            let response = link.client.lease_client().time_to_live(id.cast_signed(), None).await;
            let response = response.map_err(|error| errors::to_call_error(&error, "read a lease", &link))?;
            Ok(Some(to_unsigned(response.granted_ttl())).filter(|ttl| *ttl > 0))
        }
    }
}

/// The header of a response has the member's current revision, which says nothing about its events.
fn group_by_revision(response: &WatchResponse) -> Vec<Change> {
    let mut changes: Vec<Change> = Vec::new();
    for watched in response.events() {
        let Some(written) = watched.kv() else { continue };
        let revision = to_unsigned(written.mod_revision());
        let event = match watched.event_type() {
            EventType::Delete => Event::deletion(written.key()),
            EventType::Put => Event::put(&KeyValue {
                key: written.key(),
                created: to_unsigned(written.create_revision()),
                modified: revision,
                version: to_unsigned(written.version()),
                value: written.value(),
                lease: written.lease().cast_unsigned(),
            }),
        };

        match changes.last_mut() {
            Some(change) if change.revision == revision => change.events.push(event),
            _ => changes.push(Change { revision, events: vec![event], ..Change::default() }),
        }
    }
    changes
}
