//! Encodes a script for `bootstrap.sh`.

use crate::transport::compression::Codec;

/// The bootstrap passes each part in an environment variable, which holds at most 128 KiB.
const MAX_PART_BYTES: usize = 120_000;
/// TCP sends this much without waiting for an acknowledgment, even after an idle period.
const MAX_UNCOMPRESSED_BYTES: usize = 14_000;

/// The only record in the reply of a host that could not decompress the script. Nothing has run in that case.
pub(in super::super) const NO_GZIP: &str = "no_gzip";

pub(in super::super) struct EncodedScript {
    /// The lengths of the parts, separated by commas. That of a compressed part has the prefix `z`.
    pub(super) lengths: String,
    pub(super) bytes: Vec<u8>,
}

impl EncodedScript {
    pub(in super::super) fn new(text: &str, may_compress: bool) -> Self {
        let mut lengths = Vec::new();
        let mut bytes = Vec::new();
        for part in text.as_bytes().chunks(MAX_PART_BYTES) {
            let compressed = (may_compress && part.len() > MAX_UNCOMPRESSED_BYTES).then(|| Codec::Gzip.compress(part));
            let (prefix, part) = match &compressed {
                Some(Ok(compressed)) => ("z", compressed.as_slice()),
                _ => ("", part),
            };
            lengths.push(format!("{prefix}{}", part.len()));
            bytes.extend_from_slice(part);
        }
        Self { lengths: lengths.join(","), bytes }
    }
}
