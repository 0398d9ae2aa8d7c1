//! Estimates the size of a database without its key history. etcd reports that size only after a compaction.

use etcd_client::{Client, Error, KeyValue};

use super::keys::page_options;
use crate::base::key_pages::{KeyPages, KeyRange};
use crate::op::EtcdResponse;

const PAGE_BYTES: u64 = 4096;
/// A defragmentation fills pages to 90%.
const FILLED_PAGE_BYTES: u64 = PAGE_BYTES * 9 / 10;
/// The bytes that a key takes besides its name and value: its revisions, its lease, and bbolt's header.
const ENTRY_OVERHEAD: u64 = 64;

/// The number of keys in a request adapts to their size, so that a response has about this many bytes.
const RESPONSE_BYTES: u64 = 8 << 20;
const MIN_KEYS: u64 = 8;
const MAX_KEYS: u64 = 2048;

/// Distributes entries over leaves as bbolt does.
#[derive(Default)]
struct Leaves {
    finished_bytes: u64,
    last_bytes: u64,
    last_entries: u64,
}

impl Leaves {
    fn add(&mut self, bytes: u64) {
        // A leaf has at least two entries, and takes several pages if they are large.
        if self.last_entries >= 2 && self.last_bytes + bytes > FILLED_PAGE_BYTES {
            *self = Self { finished_bytes: self.total_bytes(), ..Self::default() };
        }
        self.last_bytes += bytes;
        self.last_entries += 1;
    }

    fn total_bytes(&self) -> u64 {
        self.finished_bytes + self.last_bytes.next_multiple_of(PAGE_BYTES)
    }
}

/// Each request reads the latest revision, so that a compaction cannot interrupt the measurement.
pub(super) async fn measure(client: &Client) -> Result<EtcdResponse, Error> {
    let mut client = client.kv_client().max_decoding_message_size(usize::MAX);
    let mut leaves = Leaves::default();
    let mut pages = KeyPages::new(KeyRange::all());
    let mut limit = MIN_KEYS;

    while let Some(range) = pages.next_range() {
        let options = page_options(&range, limit).with_serializable();
        let response = client.get(range.from, Some(options)).await?;
        pages.advance(response.kvs().iter().map(KeyValue::key), response.more());

        let mut largest = ENTRY_OVERHEAD;
        for key in response.kvs() {
            let bytes = (key.key().len() + key.value().len()) as u64 + ENTRY_OVERHEAD;
            leaves.add(bytes);
            largest = largest.max(bytes);
        }

        // A short page says little about the size of the keys.
        if response.more() {
            limit = (RESPONSE_BYTES / largest).min(limit * 2).clamp(MIN_KEYS, MAX_KEYS);
        }
    }
    Ok(EtcdResponse::Measured(leaves.total_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_waste_the_rest_of_their_last_page() {
        for (entry, pages) in [(100, 28), (1900, 500), (2100, 1000), (100_000, 24_500)] {
            let mut leaves = Leaves::default();
            for _ in 0..1000 {
                leaves.add(entry);
            }
            assert_eq!(leaves.total_bytes() / PAGE_BYTES, pages, "{entry}");
        }
    }
}
