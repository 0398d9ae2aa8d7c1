//! Uploads a file in chunks. Parallel uploads of one file compress each chunk once, and never wait for each other.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};

use futures_util::future::{BoxFuture, Either, Shared, select};
use futures_util::{FutureExt, StreamExt, stream};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use super::estimate::Transfer;
use super::{TYPICAL_PERCENT, choose_codec, with_codec};
use crate::base::directory;
use crate::op::host::UploadEstimate;
use crate::op::host::script::{EntryPoint, Script};
use crate::op::{self, CallError, Fault, ProgressSink, Tag};
use crate::transport::compression::{Codec, CompressionEstimate};
use crate::transport::host::HostCall;
use crate::transport::host::shell::Feed;
use crate::transport::host::wire::Flow;
use crate::transport::lock;

const CHUNK_BYTES: usize = 1 << 20;
/// The number of chunks that are compressed in parallel.
const READ_AHEAD: usize = 3;
/// A host that falls further behind than this gets chunks that are compressed again.
const MAX_CACHED_BYTES: usize = 32 << 20;
const SAMPLES: u64 = 32;
const SAMPLE_BYTES: usize = 32 << 10;

/// The files that are being uploaded, by path and codec.
#[derive(Default)]
pub(in super::super) struct Uploads(Mutex<HashMap<(String, Codec), Weak<ChunkedFile>>>);

impl Uploads {
    /// Returns the file of a running upload, or registers this one.
    fn share(&self, path: &str, file: ChunkedFile) -> Arc<ChunkedFile> {
        let mut running = lock(&self.0);
        let entry = running.entry((path.to_owned(), file.codec)).or_default();
        let shared = entry.upgrade().unwrap_or_else(|| Arc::new(file));
        *entry = Arc::downgrade(&shared);
        shared
    }
}

/// The bytes to send, or why they cannot be read.
type Chunk = BoxFuture<'static, Result<Vec<u8>, String>>;

pub(in super::super) struct ChunkedFile {
    file: Arc<File>,
    pub(in super::super) size: u64,
    pub(in super::super) codec: Codec,
    /// The compressed chunks by offset.
    cache: Mutex<BTreeMap<u64, Shared<Chunk>>>,
}

impl ChunkedFile {
    /// Chooses the codec for this file and host.
    pub(in super::super) async fn for_host(
        file: File,
        host: &HostCall<'_>,
        read_error: impl Fn(io::Error) -> CallError,
    ) -> Result<Self, CallError> {
        let size = file.metadata().map_err(&read_error)?.len();
        let estimate = estimate_compression(&file, size).map_err(read_error)?;
        let codec = choose_codec(&[host], size, estimate.percent()).await?;
        Ok(Self { file: Arc::new(file), size, codec, cache: Mutex::default() })
    }

    fn read_chunk(&self, offset: u64) -> Chunk {
        let file = Arc::clone(&self.file);
        let codec = self.codec;
        let read = move || read_at(&file, offset, CHUNK_BYTES);
        if codec == Codec::Identity {
            return spawn_chunk(read);
        }
        let mut cache = lock(&self.cache);
        let size = |chunk: &Shared<Chunk>| Some(chunk.peek()?.as_ref().ok()?.len());
        while cache.values().filter_map(size).sum::<usize>() > MAX_CACHED_BYTES {
            cache.pop_first();
        }
        // The copy has no spare capacity, so the size of the cache is accurate.
        let compress = move || Ok(codec.compress(&read()?)?.as_slice().to_vec());
        cache.entry(offset).or_insert_with(|| spawn_chunk(compress).shared()).clone().boxed()
    }

    /// Stops early if the receiver does. Its response has the reason.
    pub(in super::super) async fn send(&self, to: mpsc::Sender<Vec<u8>>, watch: &dyn ProgressSink) -> io::Result<()> {
        let offsets = (0..self.size).step_by(CHUNK_BYTES);
        let mut chunks = stream::iter(offsets).map(|offset| self.read_chunk(offset)).buffered(READ_AHEAD);
        let mut done = 0;
        while let Some(chunk) = chunks.next().await {
            if to.send(chunk.map_err(io::Error::other)?).await.is_err() {
                break;
            }
            done = self.size.min(done + CHUNK_BYTES as u64);
            watch.bytes(done, Some(self.size));
        }
        Ok(())
    }
}

fn spawn_chunk(read: impl FnOnce() -> io::Result<Vec<u8>> + Send + 'static) -> Chunk {
    let task = spawn_blocking(read);
    Box::pin(async { task.await.unwrap_or_else(|error| Err(error.into())).map_err(|error| error.to_string()) })
}

/// Returns fewer bytes at the end of the file.
fn read_at(file: &File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let mut filled = 0;
    while filled < bytes.len() {
        match file.read_at(&mut bytes[filled..], offset + filled as u64)? {
            0 => bytes.truncate(filled),
            count => filled += count,
        }
    }
    Ok(bytes)
}

/// Samples the whole file, because free pages are not spread evenly. A small file counts as incompressible.
fn estimate_compression(file: &File, size: u64) -> io::Result<CompressionEstimate> {
    let mut estimate = CompressionEstimate::default();
    if size >= CHUNK_BYTES as u64 {
        for index in 0..SAMPLES {
            estimate.add(&read_at(file, size / SAMPLES * index, SAMPLE_BYTES)?);
        }
    }
    Ok(estimate)
}

impl HostCall<'_> {
    /// The upload reuses the probes of the link.
    pub(in super::super) async fn estimate_upload(&self, op: &op::EstimateUpload) -> Result<UploadEstimate, CallError> {
        let percent = match &op.sampled_file {
            Some(path) => {
                let sampled = directory::open(path).and_then(|file| estimate_compression(&file, op.size));
                sampled
                    .map_err(|error| self.not_sent_error(Fault::Missing, format!("cannot read {path}: {error}")))?
                    .percent()
            }
            None => TYPICAL_PERCENT,
        };
        let transfer = Transfer { size: op.size, percent, codecs: self.list_codecs().await?.clone() };

        let link_rates = [self.measure_link(op.probe_count, op.max_speedup).await?];
        let codec = transfer.find_fastest_codec(&link_rates);
        Ok(UploadEstimate { duration: transfer.estimate_time(codec, &link_rates) })
    }

    /// Sends the file next to its destination, unless the change with this tag has already started. That change
    /// verifies the digest and renames the file.
    pub(in super::super) async fn upload(
        &self,
        put: &op::PutFile,
        tag: Option<&Tag>,
        uploads: &Uploads,
    ) -> Result<(), CallError> {
        if !self.is_not_started(tag).await? {
            return Ok(());
        }

        let unreadable =
            |fault, error: io::Error| self.not_sent_error(fault, format!("cannot read {}: {error}", put.local));
        std::fs::metadata(&put.local).map_err(|error| unreadable(Fault::Unsupported, error))?;
        let file = directory::open(&put.local).map_err(|error| unreadable(Fault::Missing, error))?;
        let file = ChunkedFile::for_host(file, self, |error| unreadable(Fault::Missing, error)).await?;
        let file = uploads.share(&put.local, file);

        let receive = Script::new(EntryPoint::ReceiveFile).with("path", &put.path).with("sha256", &put.sha256);
        let receive = with_codec(receive.with("size", file.size), file.codec);
        let (sender, receiver) = mpsc::channel(1);
        let flow = Flow::In(receiver.into());

        let receiving = pin!(self.exchange_with(self.scripts().build_step(&receive, Feed::Bytes(Vec::new())), &flow));
        let (sent, response) = match select(pin!(file.send(sender, self.watch)), receiving).await {
            // After a read error, the host removes the partial file.
            Either::Left((sent, receiving)) => (sent, receiving.await),
            Either::Right((response, _)) => (Ok(()), response),
        };
        sent.map_err(|error| unreadable(Fault::Missing, error))?;
        self.check_frame(&response?)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::op::NoProgress;
    use crate::transport::compression::tests::random_bytes;

    fn create_file(content: &[u8]) -> ChunkedFile {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(content, 0).unwrap();
        ChunkedFile { file: Arc::new(file), size: content.len() as u64, codec: Codec::Zstd, cache: Mutex::default() }
    }

    async fn receive(file: &ChunkedFile) -> Vec<u8> {
        let (sender, mut receiver) = mpsc::channel(1);
        let (sent, bytes) =
            tokio::join!(file.send(sender, &NoProgress), stream::poll_fn(|cx| receiver.poll_recv(cx)).concat());
        sent.unwrap();
        Codec::Zstd.decompress(&bytes, u64::MAX).unwrap()
    }

    #[tokio::test]
    async fn a_second_host_gets_the_chunks_that_were_compressed_for_the_first() {
        let (uploads, content) = (Uploads::default(), b"value".repeat(700_001));
        let first = uploads.share("backup", create_file(&content));
        assert!(receive(&first).await == content);
        first.file.set_len(0).unwrap();
        assert!(receive(&uploads.share("backup", create_file(b""))).await == content);
    }

    #[tokio::test]
    async fn a_stalled_host_neither_blocks_the_others_nor_grows_the_cache() {
        let content = random_bytes(MAX_CACHED_BYTES + 8 * CHUNK_BYTES);
        let file = create_file(&content);
        let (stalled, _unread) = mpsc::channel(1);
        tokio::select! {
            biased;
            _ = file.send(stalled, &NoProgress) => panic!("nothing reads the chunks"),
            bytes = tokio::time::timeout(Duration::from_mins(1), receive(&file)) => assert!(bytes.unwrap() == content),
        }
        assert!(lock(&file.cache).len() <= MAX_CACHED_BYTES / CHUNK_BYTES + READ_AHEAD);
        assert!(receive(&file).await == content, "evicted chunks are compressed again");
    }
}
