//! Reads parts of a file on a host.

use super::{TYPICAL_PERCENT, choose_codec, with_codec};
use crate::base::frame::Frame;
use crate::op::host::FilePart;
use crate::op::host::script::{EntryPoint, Script};
use crate::op::{CallError, Fault};
use crate::transport::compression::Codec;
use crate::transport::host::HostCall;

/// Shorter reads are not compressed. Most are of certificates or single pages.
const MIN_COMPRESSED_LENGTH: u64 = 2 << 20;

impl HostCall<'_> {
    /// Reads `length` bytes of a file from `offset` on, fewer at its end.
    pub(in super::super) async fn read_range(
        &self,
        path: &str,
        offset: u64,
        length: u64,
    ) -> Result<FilePart, CallError> {
        let script = |codec| {
            let read = Script::new(EntryPoint::ReadRange);
            with_codec(read.with("path", path).with("offset", offset).with("length", length), codec)
        };
        let parse = |frame: Frame, codec: Codec| {
            let bytes = codec.decompress(frame.bytes("bytes")?, length).ok()?;
            let size = frame.number::<u64>("size")?;
            (bytes.len() as u64 == length.min(size.saturating_sub(offset))).then_some(FilePart { bytes, size })
        };

        if length >= MIN_COMPRESSED_LENGTH
            && let codec @ (Codec::Zstd | Codec::Gzip) = choose_codec(&[self], length, TYPICAL_PERCENT).await?
            && let Some(part) = parse(self.run_query(&script(codec)).await?, codec)
        {
            return Ok(part);
        }
        // After an incomplete compressed read, this either succeeds or reports the error of the disk.
        parse(self.run_query(&script(Codec::Identity)).await?, Codec::Identity)
            .ok_or_else(|| self.error(Fault::InvalidResponse, format!("{path}: the host sent no bytes")))
    }
}
