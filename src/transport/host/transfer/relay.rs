//! Sends data from one host to another through the bastion, which stores nothing of it, or to the bastion itself.

use std::future::Future;
use std::io::{self, Write};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, FutureExt, select};
use tokio::sync::{Mutex, mpsc, oneshot};

use super::{TYPICAL_PERCENT, choose_codec, with_codec};
use crate::base::hash::{Sha256, hex};
use crate::base::timeouts;
use crate::op::host::script::{EntryPoint, Script};
use crate::op::{CallError, Fault, ProgressSink};
use crate::transport::compression::Codec;
use crate::transport::host::HostCall;
use crate::transport::host::shell::Feed;
use crate::transport::host::wire::{Flow, Portion};

/// The source announces the size only after the codec is chosen. This is etcd's default quota.
const TYPICAL_SIZE: u64 = 2 << 30;
const MAX_BUFFERED_PORTIONS: usize = 16;
/// The longest time without any transfer.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the receiver may take to clean up after the source has failed.
const RECEIVER_EXIT_TIMEOUT: Duration = Duration::from_secs(30);

pub(in super::super) struct StreamSummary {
    pub(in super::super) sha256: String,
    pub(in super::super) size: u64,
}

/// Copies `file` of one host next to `path` on the other. It gets that name once its digest has been checked there.
pub(in super::super) async fn copy_file(
    from: &HostCall<'_>,
    file: &str,
    to: &HostCall<'_>,
    path: &str,
    sha256: &str,
) -> Result<(), CallError> {
    let read = Script::new(EntryPoint::StreamFile).with("path", file);
    let receive = Script::new(EntryPoint::ReceiveFile).with("path", path).with("sha256", sha256);
    let to = to.subquery(to.state, "receive the file");
    pipe_scripts(from, read, &to, receive).await.map(drop)
}

/// Pipes the output of one script into another, which finds the expected length in `$size`.
///
/// The receiver starts when the source delivers data. If the source then fails, this waits for the receiver to exit, because the
/// next attempt writes to the same partial file.
pub(in super::super) async fn pipe_scripts(
    from: &HostCall<'_>,
    read: Script,
    to: &HostCall<'_>,
    receive: Script,
) -> Result<StreamSummary, CallError> {
    let codec = choose_codec(&[from, to], TYPICAL_SIZE, TYPICAL_PERCENT).await?;
    let read = with_codec(read, codec);
    let receive = with_codec(receive, codec);

    let (out, portions) = mpsc::channel(MAX_BUFFERED_PORTIONS);
    let (to_receiver, forwarded) = mpsc::channel(MAX_BUFFERED_PORTIONS);
    let (announce_size, expected_size) = oneshot::channel();

    let reading = async {
        let flow = Flow::Out(out);
        let frame = from.exchange_with(from.scripts().build_step(&read, Feed::Lifeline), &flow).await?;
        from.check_frame(&frame)
    };
    let sending = pin!(async {
        let (read, digest) =
            tokio::try_join!(reading.map(Ok), forward_portions(from, codec, portions, announce_size, to_receiver))?;
        read?;
        if digest.size == 0 {
            return Err(from.error(Fault::InvalidResponse, "the source sent no data"));
        }
        digest.finish(from)
    });

    let receiving = pin!(async {
        let Ok(size) = expected_size.await else {
            return Ok(());
        };
        let flow = Flow::In(Mutex::new(forwarded));
        let script = to.scripts().build_step(&receive.with("size", size), Feed::Bytes(Vec::new()));
        to.check_frame(&to.exchange_with(script, &flow).await?)
    });

    match select(sending, receiving).await {
        Either::Left((Ok(sent), receiving)) => receiving.await.map(|()| sent),
        Either::Left((Err(cause), receiving)) => {
            let _ = tokio::time::timeout(RECEIVER_EXIT_TIMEOUT, receiving).await;
            Err(cause)
        }
        Either::Right((Ok(()), sending)) => sending.await,
        // The source only reads, so it can be abandoned.
        Either::Right((Err(cause), _)) => Err(cause),
    }
}

/// Writes the output of a script to `to`, and returns its digest. An empty output has none.
pub(in super::super) async fn download_output(
    from: &HostCall<'_>,
    read: Script,
    to: impl Write + Send,
) -> Result<Option<String>, CallError> {
    let codec = choose_codec(&[from], TYPICAL_SIZE, TYPICAL_PERCENT).await?;
    let read = with_codec(read, codec);
    let (out, mut portions) = mpsc::channel(MAX_BUFFERED_PORTIONS);

    let reading = async {
        let flow = Flow::Out(out);
        let frame = from.exchange_with(from.scripts().build_step(&read, Feed::Lifeline), &flow).await?;
        from.check_frame(&frame)
    };
    let writing = async {
        let failed = |error: io::Error| {
            from.error(Fault::from_disk_error(&error), format!("failed to store the data on this machine: {error}"))
        };
        let mut digest = StreamDigest::new(to, from.watch);
        let mut next = unless_stalled(from, portions.recv()).await?;
        if let Some(Portion { uncompressed_size: size, .. }) = next {
            digest.expected_size = size;
            let mut decoder = codec.decompress_into(&mut digest).map_err(failed)?;
            while let Some(Portion { bytes, .. }) = next {
                decoder.write_all(&bytes).map_err(failed)?;
                next = unless_stalled(from, portions.recv()).await?;
            }
            decoder.flush().map_err(failed)?;
        }
        Ok::<_, CallError>(digest)
    };

    let (read, digest) = tokio::try_join!(reading.map(Ok), writing)?;
    read?;
    let StreamSummary { sha256, size } = digest.finish(from)?;
    Ok((size > 0).then_some(sha256))
}

/// Hashes and counts the original bytes of a stream, and passes them on.
struct StreamDigest<'a, W> {
    to: W,
    sha256: Sha256,
    size: u64,
    expected_size: u64,
    watch: &'a dyn ProgressSink,
}

impl<'a, W> StreamDigest<'a, W> {
    fn new(to: W, watch: &'a dyn ProgressSink) -> Self {
        Self { to, sha256: Sha256::default(), size: 0, expected_size: 0, watch }
    }

    /// Fails if the stream was shorter than announced.
    fn finish(self, from: &HostCall<'_>) -> Result<StreamSummary, CallError> {
        if self.size != self.expected_size {
            return Err(from.error(Fault::Refused, format!("received {} of {} bytes", self.size, self.expected_size)));
        }
        Ok(StreamSummary { sha256: hex(&self.sha256.finish()), size: self.size })
    }
}

impl<W: Write> Write for StreamDigest<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.size += bytes.len() as u64;
        if self.size > self.expected_size {
            return Err(io::Error::other(format!("it is longer than the announced {} bytes", self.expected_size)));
        }
        self.to.write_all(bytes)?;
        self.sha256.update(bytes);
        self.watch.bytes(self.size, Some(self.expected_size));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Forwards the portions until the source closes. They stay compressed.
async fn forward_portions<'a>(
    request: &HostCall<'a>,
    codec: Codec,
    mut portions: mpsc::Receiver<Portion>,
    announce_size: oneshot::Sender<u64>,
    to: mpsc::Sender<Vec<u8>>,
) -> Result<StreamDigest<'a, io::Sink>, CallError> {
    let invalid = |error: io::Error| request.error(Fault::InvalidResponse, format!("invalid stream: {error}"));
    let mut digest = StreamDigest::new(io::sink(), request.watch);
    let mut next = unless_stalled(request, portions.recv()).await?;
    if let Some(Portion { uncompressed_size: size, .. }) = next {
        digest.expected_size = size;
        let _ = announce_size.send(size);
        let mut decoder = codec.decompress_into(&mut digest).map_err(invalid)?;
        while let Some(Portion { bytes, .. }) = next {
            decoder.write_all(&bytes).map_err(invalid)?;
            // If the receiver stops reading, its own response has the reason.
            let _ = unless_stalled(request, to.send(bytes)).await?;
            next = unless_stalled(request, portions.recv()).await?;
        }
        decoder.flush().map_err(invalid)?;
    }
    Ok(digest)
}

async fn unless_stalled<T>(request: &HostCall<'_>, step: impl Future<Output = T>) -> Result<T, CallError> {
    let stalled = || {
        let reason = format!("nothing has moved for {} s", STALL_TIMEOUT.as_secs());
        request.error(Fault::Timeout, reason)
    };
    timeouts::timeout(STALL_TIMEOUT, step).await.map_err(|_| stalled())
}
