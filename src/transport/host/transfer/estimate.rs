//! Estimates how long a transfer takes with each codec. All rates are in bytes per second.

use std::time::Duration;

use crate::transport::compression::Codec;

/// The range of rates that an unmeasured link may have. Encryption limits ssh to about the upper one, on a core as slow
/// as the one that `Codec::rates` assumes.
const SLOWEST_LINK_RATE: u64 = 1_000_000;
const FASTEST_LINK_RATE: u64 = 125_000_000;

pub(super) struct Transfer {
    pub(super) size: u64,
    /// The compressed size as a percentage of `size`.
    pub(super) percent: u64,
    /// The codecs that all hosts of the transfer have, besides `Identity`.
    pub(super) codecs: Vec<Codec>,
}

/// The choice for links that have not been measured.
pub(super) struct Guess {
    /// The fastest codec if the links are slow.
    pub(super) codec: Codec,
    /// The time that this codec wastes if they are fast.
    pub(super) max_loss: Duration,
}

impl Transfer {
    /// `link_rates` has one entry for an upload or a download, and two for a relay.
    ///
    /// A rate is the host's share of the bastion's link. Parallel uploads divide the link among them but compress only
    /// once, so the number of hosts affects nothing else.
    ///
    /// zstd pays off below about 290 to 860 Mbit/s per host, and gzip below 40 to 110 Mbit/s. The higher limits are for
    /// data that compresses to a quarter. gRPC's gzip for a snapshot pays off below about 150 Mbit/s.
    pub(super) fn find_fastest_codec(&self, link_rates: &[u64]) -> Codec {
        let mut fastest = Codec::Identity;
        for &codec in &self.codecs {
            if self.estimate_time(codec, link_rates) < self.estimate_time(fastest, link_rates) {
                fastest = codec;
            }
        }
        fastest
    }

    pub(super) fn guess_codec(&self, link_count: usize) -> Guess {
        let codec = self.find_fastest_codec(&vec![SLOWEST_LINK_RATE; link_count]);

        let fast_links = vec![FASTEST_LINK_RATE; link_count];
        let uncompressed = self.estimate_time(Codec::Identity, &fast_links);
        let max_loss = self.estimate_time(codec, &fast_links).saturating_sub(uncompressed);
        Guess { codec, max_loss }
    }

    /// Adds up the stages. They overlap only on idle cores, and a codec competes with ssh and etcd for those.
    pub(super) fn estimate_time(&self, codec: Codec, link_rates: &[u64]) -> Duration {
        let Some(rates) = codec.rates() else {
            return link_rates.iter().map(|&link_rate| time_at_rate(self.size, link_rate)).sum();
        };

        let compressed_size = self.size.saturating_mul(self.percent) / 100;
        let mut time = time_at_rate(self.size, rates.compress);
        for &link_rate in link_rates {
            // Every link ends in a decompressor. In a relay, the bastion needs one to compute the digest.
            time += time_at_rate(compressed_size, link_rate) + time_at_rate(self.size, rates.decompress);
        }
        time
    }
}

fn time_at_rate(bytes: u64, rate: u64) -> Duration {
    Duration::from_micros(bytes.saturating_mul(1_000_000) / rate.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::compression::Codec::{Gzip, Identity, Zstd};
    use crate::transport::host::transfer::MAX_UNMEASURED_LOSS;
    use crate::transport::host::transfer::link::LinkSpeed;

    const MB: u64 = 1_000_000;
    const RATE_OF_50_MBIT: u64 = 6_250_000;
    /// The compressed sizes of random bytes in base64, and of JSON.
    const BASE64: u64 = 75;
    const JSON: u64 = 17;

    fn transfer(megabytes: u64, percent: u64, codecs: &[Codec]) -> Transfer {
        Transfer { size: megabytes * MB, percent, codecs: codecs.to_vec() }
    }

    fn rate_of_probe(milliseconds: u64) -> u64 {
        let mut link = LinkSpeed::default();
        link.record(2 << 20, Duration::from_millis(milliseconds));
        link.rate
    }

    #[test]
    fn a_late_probe_of_a_fast_link_does_not_select_gzip() {
        for milliseconds in [142, 183, 250, 400] {
            let codec = transfer(480, BASE64, &[Gzip]).find_fastest_codec(&[rate_of_probe(milliseconds)]);
            assert_eq!(codec, Identity, "{milliseconds} ms");
        }
    }

    #[test]
    fn compressible_data_is_compressed_on_a_slow_link() {
        // At 50 Mbit/s, 2 MiB take 336 ms and a round trip of 80 ms.
        for rate in [rate_of_probe(336 + 80), RATE_OF_50_MBIT] {
            assert_eq!(transfer(128, JSON, &[Gzip]).find_fastest_codec(&[rate]), Gzip);
            assert_eq!(transfer(128, JSON, &[Gzip, Zstd]).find_fastest_codec(&[rate]), Zstd);
            assert_eq!(transfer(128, JSON, &[]).find_fastest_codec(&[rate]), Identity);
        }
    }

    #[test]
    fn a_small_saving_is_worth_gzip_if_hosts_share_a_slow_link() {
        let upload = transfer(480, BASE64, &[Gzip]);
        assert_eq!(upload.find_fastest_codec(&[RATE_OF_50_MBIT]), Identity);
        assert_eq!(upload.find_fastest_codec(&[RATE_OF_50_MBIT / 3]), Gzip);
    }

    #[test]
    fn one_slow_link_makes_a_relay_compress() {
        let relay = transfer(480, JSON, &[Gzip]);
        assert_eq!(relay.find_fastest_codec(&[FASTEST_LINK_RATE, FASTEST_LINK_RATE]), Identity);
        assert_eq!(relay.find_fastest_codec(&[FASTEST_LINK_RATE, RATE_OF_50_MBIT]), Gzip);
    }

    #[test]
    fn a_guess_is_enough_unless_it_can_waste_much_time() {
        let guess = |transfer: Transfer, link_count| {
            let guess = transfer.guess_codec(link_count);
            (guess.max_loss <= MAX_UNMEASURED_LOSS).then_some(guess.codec)
        };
        assert_eq!(guess(transfer(10, JSON, &[Gzip]), 1), Some(Gzip));
        assert_eq!(guess(transfer(2000, JSON, &[Zstd, Gzip]), 1), Some(Zstd));
        assert_eq!(guess(transfer(8000, 25, &[Zstd, Gzip]), 2), Some(Zstd));
        assert_eq!(guess(transfer(8000, 100, &[Zstd, Gzip]), 1), Some(Identity));

        assert_eq!(guess(transfer(128, JSON, &[Gzip]), 1), None);
        assert_eq!(guess(transfer(480, BASE64, &[Zstd, Gzip]), 1), None);
    }
}
