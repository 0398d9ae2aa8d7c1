//! Measures the throughput of the link to a host.
//!
//! A busy machine, latency, the start of a shell and TCP slow start can only delay a probe, so the fastest probe is the
//! most accurate. The hosts of a parallel upload probe at the same time, so each measures its share of the link.

use std::time::{Duration, Instant};

use crate::op::CallError;
use crate::op::host::script::{EntryPoint, Script};
use crate::transport::host::HostCall;
use crate::transport::host::shell::{Feed, Payload};

/// The limit per host and command.
pub(in super::super) const MAX_PROBES: u32 = 3;
const FIRST_PROBE_BYTES: usize = 1 << 20;
const MIN_PROBE_BYTES: usize = 64 << 10;
const MAX_PROBE_BYTES: usize = 8 << 20;

#[derive(Default)]
pub(in super::super) struct LinkSpeed {
    pub(in super::super) probe_count: u32,
    /// The bytes per second of the fastest probe.
    pub(in super::super) rate: u64,
}

impl LinkSpeed {
    /// Later probes last about half a second, which is long compared to a round trip and cheap on a slow link.
    fn next_probe_bytes(&self, max_speedup: u32) -> usize {
        if self.probe_count == 0 {
            return FIRST_PROBE_BYTES;
        }

        let expected_rate = self.rate.saturating_mul(max_speedup.into());
        usize::try_from(expected_rate / 2).unwrap_or(usize::MAX).clamp(MIN_PROBE_BYTES, MAX_PROBE_BYTES)
    }

    pub(super) fn record(&mut self, bytes: usize, elapsed: Duration) {
        let rate = bytes as u128 * 1_000_000 / elapsed.as_micros().max(1);
        self.rate = self.rate.max(u64::try_from(rate).unwrap_or(u64::MAX));
        self.probe_count += 1;
    }
}

impl HostCall<'_> {
    /// Returns the bytes per second after at least `probe_count` probes, including those of earlier transfers.
    /// `max_speedup` is above 1 if the earlier probes have shared the link with other hosts, and these do not.
    pub(super) async fn measure_link(&self, probe_count: u32, max_speedup: u32) -> Result<u64, CallError> {
        let call = self.subquery(self.state, "measure the link");
        let discard = Script::new(EntryPoint::DiscardInput);

        let mut link = self.state.transfer.link.lock().await;
        while link.probe_count < probe_count {
            let bytes = link.next_probe_bytes(max_speedup);
            let probe = call.scripts().build_step(&discard, Feed::Bytes(vec![0; bytes]));
            // A repeatable script needs one round trip instead of two.
            let probe = probe.map(|probe| Payload { is_repeatable: true, ..probe });

            let started = Instant::now();
            call.run(probe).await?;
            link.record(bytes, started.elapsed());
        }
        Ok(link.rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Probes a link of `rate` bytes per second. Each probe is late by its entry of `delays_ms`.
    fn measure(rate: u64, delays_ms: [u64; MAX_PROBES as usize]) -> u64 {
        let mut link = LinkSpeed::default();
        for delay_ms in delays_ms {
            let bytes = link.next_probe_bytes(1);
            link.record(bytes, Duration::from_micros(bytes as u64 * 1_000_000 / rate + delay_ms * 1000));
        }
        link.rate
    }

    #[test]
    fn one_late_probe_does_not_make_a_fast_link_look_slow() {
        for delays_ms in [[2000, 20, 20], [20, 2000, 20], [20, 20, 2000], [130, 130, 130]] {
            let rate = measure(100_000_000, delays_ms);
            assert!(rate > 30_000_000, "{delays_ms:?}: {rate}");
        }
    }

    #[test]
    fn a_host_that_has_shared_the_link_gets_a_probe_for_the_whole_link() {
        let mut link = LinkSpeed::default();
        link.record(1_000_000, Duration::from_millis(500));
        assert_eq!([1, 3].map(|max_speedup| link.next_probe_bytes(max_speedup)), [1_000_000, 3_000_000]);
    }

    #[test]
    fn latency_and_slow_start_hardly_lower_the_rate() {
        let rate = measure(6_250_000, [600, 80, 80]);
        assert!((4_500_000..=6_250_000).contains(&rate), "{rate}");
    }
}
