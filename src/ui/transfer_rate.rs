//! Describes the progress of transfers in plain output. On a terminal, `bars` shows the same figures.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::text::format_bytes;
use crate::base::duration::Span;

/// The transfers by step and host.
#[derive(Default)]
pub(super) struct TransferRates(BTreeMap<(String, Option<String>), Transfer>);

struct Transfer {
    /// The time of the first event.
    started: Timestamp,
    bytes_at_start: u64,
    latest_bytes: u64,
}

impl TransferRates {
    /// Returns a text such as `34% of 2.1 GiB, 12 MiB/s, 1m58s left`.
    pub(super) fn describe(
        &mut self,
        at: Timestamp,
        step: &str,
        host: Option<&str>,
        done: u64,
        total: Option<u64>,
    ) -> String {
        let key = (step.to_owned(), host.map(str::to_owned));
        let transfer = self.0.entry(key).or_insert(Transfer { started: at, bytes_at_start: done, latest_bytes: done });
        // The transfer has started over.
        if done < transfer.latest_bytes {
            transfer.started = at;
            transfer.bytes_at_start = done;
        }
        transfer.latest_bytes = done;

        let total = total.filter(|total| *total > 0);
        let mut parts = vec![match total {
            Some(total) => format!("{}% of {}", u128::from(done) * 100 / u128::from(total), format_bytes(total)),
            None => format_bytes(done),
        }];

        let elapsed_ms = u64::try_from(at.duration_since(transfer.started).as_millis()).unwrap_or_default();
        let rate = (done - transfer.bytes_at_start).saturating_mul(1000).checked_div(elapsed_ms).unwrap_or(0);
        if rate > 0 {
            parts.push(format!("{}/s", format_bytes(rate)));
            if let Some(total) = total {
                parts.push(format!("{} left", Span::seconds(total.saturating_sub(done).div_ceil(rate))));
            }
        }
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_measured_from_the_latest_start() {
        let mut rates = TransferRates::default();
        let mut describe = |second, mebibytes: u64| {
            let at = Timestamp::from_second(second).unwrap();
            rates.describe(at, "upload", Some("etcd-1"), mebibytes << 20, Some(1000 << 20))
        };
        assert_eq!(describe(0, 10), "1% of 1000 MiB");
        assert_eq!(describe(10, 210), "21% of 1000 MiB, 20 MiB/s, 40s left");
        assert_eq!(describe(60, 20), "2% of 1000 MiB");
        assert_eq!(describe(62, 120), "12% of 1000 MiB, 50 MiB/s, 18s left");
    }
}
