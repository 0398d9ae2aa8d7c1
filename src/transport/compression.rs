//! The compression formats of transfers. In both, the concatenation of compressed chunks is a valid stream.

use std::io::{self, Write};

/// Higher levels save another 4% on a database, and take three times as long.
const ZSTD_LEVEL: i32 = 1;
const GZIP_LEVEL: flate2::Compression = flate2::Compression::new(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Codec {
    Zstd,
    Gzip,
    /// No compression.
    Identity,
}

/// In uncompressed bytes per second, on a slow core.
pub(super) struct CodecRates {
    pub(super) compress: u64,
    pub(super) decompress: u64,
}

const ZSTD_RATES: CodecRates = CodecRates { compress: 200_000_000, decompress: 500_000_000 };
pub(super) const GZIP_RATES: CodecRates = CodecRates { compress: 25_000_000, decompress: 80_000_000 };

impl Codec {
    /// The name by which scripts select the tool.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Zstd => "zstd",
            Self::Gzip => "gzip",
            Self::Identity => "identity",
        }
    }

    pub(super) fn rates(self) -> Option<CodecRates> {
        match self {
            Self::Zstd => Some(ZSTD_RATES),
            Self::Gzip => Some(GZIP_RATES),
            Self::Identity => None,
        }
    }

    pub(super) fn compress(self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        match self {
            Self::Zstd => zstd::bulk::compress(bytes, ZSTD_LEVEL),
            Self::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), GZIP_LEVEL);
                encoder.write_all(bytes)?;
                encoder.finish()
            }
            Self::Identity => Ok(bytes.to_vec()),
        }
    }

    /// Returns at most the first `limit` bytes of the original, so that a peer cannot exhaust our memory.
    pub(super) fn decompress(self, bytes: &[u8], limit: u64) -> io::Result<Vec<u8>> {
        let reader: Box<dyn io::Read> = match self {
            Self::Zstd => Box::new(zstd::Decoder::with_buffer(bytes)?),
            Self::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(bytes)),
            Self::Identity => Box::new(bytes),
        };
        let mut original = Vec::new();
        io::Read::read_to_end(&mut io::Read::take(reader, limit), &mut original)?;
        Ok(original)
    }

    /// Returns a writer that decompresses into `output`. It does not detect a truncated stream.
    pub(super) fn decompress_into<'a>(self, output: impl Write + Send + 'a) -> io::Result<Box<dyn Write + Send + 'a>> {
        Ok(match self {
            Self::Zstd => Box::new(zstd::stream::write::Decoder::new(output)?),
            Self::Gzip => Box::new(flate2::write::MultiGzDecoder::new(output)),
            Self::Identity => Box::new(output),
        })
    }
}

/// Estimates from samples how well data compresses.
#[derive(Default)]
pub(super) struct CompressionEstimate {
    pub(super) sampled_bytes: u64,
    compressed_bytes: u64,
}

impl CompressionEstimate {
    pub(super) fn add(&mut self, sample: &[u8]) {
        self.sampled_bytes += sample.len() as u64;
        self.compressed_bytes += Codec::Zstd.compress(sample).map_or(sample.len(), |bytes| bytes.len()) as u64;
    }

    /// The compressed size as a percentage of the original size.
    pub(super) fn percent(&self) -> u64 {
        (self.compressed_bytes * 100).checked_div(self.sampled_bytes).unwrap_or(100)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::transport) fn random_bytes(length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        blake3::Hasher::new().finalize_xof().fill(&mut bytes);
        bytes
    }

    #[test]
    fn decompression_stops_at_the_limit_and_rejects_a_truncated_stream() {
        for codec in [Codec::Zstd, Codec::Gzip] {
            let compressed = codec.compress(&vec![7; 1 << 20]).unwrap();
            assert_eq!(codec.decompress(&compressed, 10).unwrap(), [7; 10]);
            assert!(codec.decompress(&compressed[..compressed.len() - 3], 2 << 20).is_err(), "{codec:?}");
        }
    }
}
