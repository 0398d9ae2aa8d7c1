//! Streams a snapshot to a file of the caller, who gives it its name when it is complete and on the disk.

mod throughput;
mod writer;

use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use etcd_client::{SnapshotResponse, SnapshotStreaming};

use self::throughput::Throughput;
use self::writer::{FileDigests, SnapshotWriter};
use super::convert::parse_header;
use super::errors;
use super::link::Link;
use crate::op::{CallError, EtcdResponse, Fault, ProgressSink, THIS_MACHINE};

const OPERATION: &str = "take a snapshot";
/// The time limit for the first message of a compressed stream. It queues behind the data of the uncompressed one.
const RESTART_TIMEOUT: Duration = Duration::from_secs(20);

/// The revision in the response is a lower bound, requested right before: the stream has none.
pub(super) async fn take(link: &Link, path: &Path, watch: &dyn ProgressSink) -> Result<EtcdResponse, CallError> {
    let etcd_error = |error: etcd_client::Error| errors::to_call_error(&error, OPERATION, link);
    let disk_error = |error: io::Error| {
        let fault = Fault::from_disk_error(&error);
        CallError::new(fault, OPERATION, THIS_MACHINE, format!("{}: {error}", path.display()))
    };

    let mut writer = SnapshotWriter::create(path).map_err(disk_error)?;
    let mut client = link.client.clone();
    let revision = parse_header(client.status().await.map_err(etcd_error)?.header()).revision;
    let mut blobs = client.snapshot().await.map_err(etcd_error)?;

    let mut throughput = Some(Throughput::default());
    let mut waiting_since = Instant::now();
    while let Some(mut blob) = blobs.message().await.map_err(etcd_error)? {
        let waited = waiting_since.elapsed();
        let is_link_slow = throughput
            .take_if(|measured| measured.favors_compression(blob.blob(), blob.remaining_bytes(), waited))
            .is_some();
        if is_link_slow
            && let Ok(Some(compressed)) = tokio::time::timeout(RESTART_TIMEOUT, Box::pin(open_compressed(link))).await
        {
            watch.line("the link is slow: restarting the snapshot with compression");
            (blob, blobs) = compressed;
            writer.wait_for_sync().await.map_err(disk_error)?;
            writer = SnapshotWriter::create(path).map_err(disk_error)?;
        }

        writer.write(blob.blob()).await.map_err(disk_error)?;
        watch.bytes(writer.digests.bytes, Some(writer.digests.bytes + blob.remaining_bytes()));
        waiting_since = Instant::now();
    }

    writer.wait_for_sync().await.map_err(disk_error)?;
    let bytes = writer.digests.bytes;
    let FileDigests { sha256, blake3 } = writer
        .digests
        .finish()
        .map_err(|reason| CallError::new(Fault::InvalidResponse, OPERATION, &link.endpoint, reason))?;
    Ok(EtcdResponse::Snapshot { bytes, sha256, blake3, revision })
}

/// Requests a new snapshot with compression, and returns its first message with the stream. Returns `None` if etcd
/// refuses, as versions before 3.5 do.
async fn open_compressed(link: &Link) -> Option<(SnapshotResponse, SnapshotStreaming)> {
    link.compresses_snapshot.store(true, Ordering::Relaxed);
    let mut blobs = link.client.clone().snapshot().await.ok()?;
    Some((blobs.message().await.ok()??, blobs))
}
