//! Watches all keys for a moment, to learn which of them are written.

use std::time::Duration;

use etcd_client::{Client, Error, WatchOptions};

use crate::op::EtcdResponse;

/// The watch ends early after this many bytes or writes, because it costs etcd a copy of every write.
const MAX_BYTES: usize = 32 << 20;
const MAX_WRITES: usize = 10_000;

/// Values are dropped as they arrive.
pub(super) async fn sample(client: &Client, length: Duration) -> Result<EtcdResponse, Error> {
    let mut watcher = client.watch_client().max_decoding_message_size(4 * MAX_BYTES);
    let mut stream = watcher.watch("", Some(WatchOptions::new().with_all_keys())).await?;
    let deadline = tokio::time::Instant::now() + length;
    let mut writes = Vec::new();
    let mut bytes = 0;
    while bytes < MAX_BYTES && writes.len() < MAX_WRITES {
        let Ok(message) = tokio::time::timeout_at(deadline, stream.message()).await else { break };
        // etcd cancels the watch of a user who may not read all keys.
        let Some(response) = message?.filter(|response| !response.canceled()) else { break };
        for written in response.events().iter().filter_map(etcd_client::Event::kv) {
            let size = written.key().len() + written.value().len();
            bytes += size;
            writes.push((written.key().to_vec(), size as u64));
        }
    }
    Ok(EtcdResponse::Writes(writes))
}
