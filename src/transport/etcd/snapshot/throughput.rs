//! Decides whether a snapshot would finish sooner if it started over with compression.

use std::time::Duration;

use crate::transport::compression::{CompressionEstimate, GZIP_RATES};

/// TCP needs about this long to reach the rate of a distant link.
const WARM_UP: Duration = Duration::from_millis(500);
const MIN_MEASUREMENT: Duration = Duration::from_millis(500);
const MIN_SAMPLED_BYTES: u64 = 256 << 10;
/// The bytes per millisecond that etcd compresses.
const GZIP_RATE: u128 = GZIP_RATES.compress as u128 / 1000;
/// The time that a restart loses to the data that is still in flight.
const RESTART_MS: u128 = 500;

#[derive(Default)]
pub(super) struct Throughput {
    /// The time spent waiting for the member. A slow local disk does not count.
    waited: Duration,
    /// The bytes that have arrived since the warm-up.
    measured_bytes: u64,
    received_bytes: u64,
    estimate: CompressionEstimate,
}

impl Throughput {
    /// Records a message. Returns whether compression would save a quarter of the remaining time.
    pub(super) fn favors_compression(&mut self, blob: &[u8], remaining_bytes: u64, waited: Duration) -> bool {
        // The first message waits for etcd to commit its pending writes.
        if self.received_bytes > 0 {
            self.waited += waited;
        }
        self.received_bytes += blob.len() as u64;

        let Some(measured) = self.waited.checked_sub(WARM_UP) else { return false };
        self.measured_bytes += blob.len() as u64;

        let transfer_ms = |bytes: u128| bytes * measured.as_millis() / u128::from(self.measured_bytes.max(1));
        let total = u128::from(self.received_bytes) + u128::from(remaining_bytes);
        let limit_ms = (transfer_ms(remaining_bytes.into()) * 3 / 4).saturating_sub(RESTART_MS);
        if measured < MIN_MEASUREMENT || total / GZIP_RATE >= limit_ms {
            return false;
        }

        self.estimate.add(blob);
        self.estimate.sampled_bytes >= MIN_SAMPLED_BYTES
            && transfer_ms(total * u128::from(self.estimate.percent()) / 100) < limit_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::compression::tests::random_bytes;

    const BLOB: usize = 32 << 10;

    /// The megabytes after which a stream starts over.
    fn restart_after(blob: &[u8], megabytes: u64, mbit: u64) -> Option<u64> {
        let (mut throughput, total) = (Throughput::default(), megabytes << 20);
        let waited = Duration::from_micros(BLOB as u64 * 8 / mbit);
        (0..total)
            .step_by(BLOB)
            .find(|done| throughput.favors_compression(blob, total - done, waited))
            .map(|done| done >> 20)
    }

    #[test]
    fn only_a_long_compressible_stream_on_a_slow_link_starts_over() {
        let compressible = random_bytes(BLOB / 4).repeat(4);
        assert_eq!(restart_after(&compressible, 128, 50), Some(6));
        assert_eq!(restart_after(&compressible, 2000, 300), None, "gzip is slower than the link");
        assert_eq!(restart_after(&compressible, 10, 50), None, "most of it has arrived");
        assert_eq!(restart_after(&random_bytes(BLOB), 128, 50), None);
    }
}
