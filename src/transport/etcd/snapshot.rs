//! Streams a snapshot to a file of the caller, who gives it its name when it is complete and on the disk.

use std::io::{self, Write};
use std::path::Path;

use super::convert::header;
use super::errors;
use super::link::Link;
use crate::base::directory;
use crate::base::hash::{Sha256, hex};
use crate::op::{CallError, EtcdResponse, Fault, ProgressSink, THIS_MACHINE};

/// Length of the digest that ends each snapshot.
const TRAILER: usize = 32;
const WHAT: &str = "take a snapshot";

/// The digests of a stream: of all bytes, and of all but the last 32, which are the digest of the others.
#[derive(Default)]
struct StreamDigests {
    blake3: blake3::Hasher,
    body: Sha256,
    held_back: Vec<u8>,
    bytes: u64,
}

impl StreamDigests {
    fn take(&mut self, blob: &[u8]) {
        self.bytes += blob.len() as u64;
        self.blake3.update(blob);
        self.held_back.extend_from_slice(blob);
        let sure = self.held_back.len().saturating_sub(TRAILER);
        self.body.update(&self.held_back[..sure]);
        self.held_back.drain(..sure);
    }

    /// SHA-256 and BLAKE3 of the whole file, as hex, if it ends with the digest of the bytes before.
    fn finish(self) -> Result<(String, String), String> {
        if self.bytes % 512 != TRAILER as u64 {
            return Err(format!("{} bytes arrived, which is not a whole snapshot", self.bytes));
        }
        let mut whole = self.body.clone();
        if self.body.finish().as_slice() != self.held_back {
            return Err("the digest at its end does not match its content".to_owned());
        }
        whole.update(&self.held_back);
        Ok((hex(&whole.finish()), hex(self.blake3.finalize().as_bytes())))
    }
}

/// The revision in the response is a lower bound, requested right before: the stream has none.
pub(super) async fn take(link: &Link, path: &Path, watch: &dyn ProgressSink) -> Result<EtcdResponse, CallError> {
    let failed = |error: etcd_client::Error| errors::failure(&error, WHAT, link);
    let on_disk = |error: io::Error| {
        let fault = Fault::from_disk_error(&error);
        CallError::new(fault, WHAT, THIS_MACHINE, format!("{}: {error}", path.display()))
    };
    let mut file = directory::create(path).map_err(on_disk)?;
    let mut client = link.client.clone();
    let (_, _, revision) = header(client.status().await.map_err(failed)?.header());
    let mut blobs = client.snapshot().await.map_err(failed)?;
    let mut digests = StreamDigests::default();
    while let Some(blob) = blobs.message().await.map_err(failed)? {
        file.write_all(blob.blob()).map_err(on_disk)?;
        digests.take(blob.blob());
        watch.bytes(digests.bytes, Some(digests.bytes + blob.remaining_bytes()));
    }
    let bytes = digests.bytes;
    let (sha256, blake3) =
        digests.finish().map_err(|reason| CallError::new(Fault::InvalidResponse, WHAT, &link.endpoint, reason))?;
    Ok(EtcdResponse::Snapshot { bytes, sha256, blake3, revision })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digests(content: &[u8], trailer: &[u8], step: usize) -> Result<(String, String), String> {
        let mut all = content.to_vec();
        all.extend_from_slice(trailer);
        let mut digests = StreamDigests::default();
        for blob in all.chunks(step) {
            digests.take(blob);
        }
        digests.finish()
    }

    #[test]
    fn only_a_complete_snapshot_with_its_digest_is_accepted() {
        let content = vec![7_u8; 1024];
        let trailer = Sha256::digest(&content);
        for step in [1, 31, 33, 512, 5000] {
            let whole = [content.as_slice(), &trailer].concat();
            let expected = (hex(&Sha256::digest(&whole)), blake3::hash(&whole).to_hex().to_string());
            assert_eq!(digests(&content, &trailer, step).unwrap(), expected);
        }
        assert!(digests(&content, &[0; 32], 100).unwrap_err().contains("does not match"));
        assert!(digests(&content, &trailer[..31], 100).unwrap_err().contains("not a whole"));
        assert!(digests(&[], &[], 1).is_err());
    }
}
