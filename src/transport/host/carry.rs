//! Sends data from one host to another through the bastion, which stores nothing of it.

use std::future::Future;
use std::io::Write;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, FutureExt, select};
use tokio::sync::{Mutex, mpsc, oneshot};

use super::HostCall;
use super::shell::Feed;
use super::wire::{Flow, Portion};
use crate::base::hash::Sha256Writer;
use crate::op::host::read_data_dir;
use crate::op::host::script::{FILE, Script};
use crate::op::{CallError, Fault};

/// How many portions one side may be ahead of the other.
const AHEAD: usize = 16;
/// The longest time without any transfer.
const STALLED: Duration = Duration::from_secs(120);
/// How long the receiver may take to clean up after the source has failed.
const RECEIVER_EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Copies `file` of one host next to `path` on the other. It gets that name once its digest has been checked there.
pub(super) async fn copy(
    (from, file): (&HostCall<'_>, &str),
    (to, path): (&HostCall<'_>, &str),
    sha256: &str,
) -> Result<(), CallError> {
    let read = Script::new(&[read_data_dir::FUNCTIONS], "op_stream").with("path", file);
    let receive = Script::new(&[FILE], "receive").with("path", path).with("sha256", sha256);
    let to = to.subquery(to.state, "receive the file");
    stream((from, &read), (&to, receive)).await.map(drop)
}

/// Pipes the output of one script into another, which finds the expected length in `$size`. Returns the digest and the length.
///
/// The receiver starts when the source delivers data. If the source then fails, this waits for the receiver to exit, because the
/// next attempt writes to the same partial file.
pub(super) async fn stream(
    (from, read): (&HostCall<'_>, &Script),
    (to, receive): (&HostCall<'_>, Script),
) -> Result<(String, u64), CallError> {
    let (out, portions) = mpsc::channel(AHEAD);
    let (hand_on, handed) = mpsc::channel(AHEAD);
    let (announce_size, expected_size) = oneshot::channel();
    let reading = async {
        let flow = Flow::Out(out);
        let frame = from.exchange_with(from.scripts().step(read, Feed::Lifeline), &flow).await?;
        from.check(&frame)
    };
    let sending = pin!(async {
        let (read, (sha256, size)) = tokio::try_join!(reading.map(Ok), relay(from, portions, announce_size, hand_on))?;
        read?;
        if size == 0 {
            return Err(from.error(Fault::InvalidResponse, "the source sent no data"));
        }
        Ok((sha256, size))
    });
    let receiving = pin!(async {
        let Ok(size) = expected_size.await else {
            return Ok(());
        };
        let flow = Flow::In(Mutex::new(handed));
        let script = to.scripts().step(&receive.with("size", size), Feed::Bytes(Vec::new()));
        to.check(&to.exchange_with(script, &flow).await?)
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

/// Forwards the portions until the source closes. Returns their digest and length.
async fn relay(
    request: &HostCall<'_>,
    mut portions: mpsc::Receiver<Portion>,
    announce_size: oneshot::Sender<u64>,
    to: mpsc::Sender<Vec<u8>>,
) -> Result<(String, u64), CallError> {
    let mut announce_size = Some(announce_size);
    let mut digest = Sha256Writer::new(std::io::sink());
    let mut done = 0;
    while let Some((bytes, total)) = unless_stalled(request, portions.recv()).await? {
        if let Some(announce_size) = announce_size.take() {
            let _ = announce_size.send(total);
        }
        digest.write_all(&bytes).map_err(|error| request.not_sent(Fault::Unsupported, error.to_string()))?;
        done += bytes.len() as u64;
        // If the receiver stops reading, its own response has the reason.
        let _ = unless_stalled(request, to.send(bytes)).await?;
        request.watch.bytes(done, Some(total));
    }
    let (_, sha256) = digest.finish();
    Ok((sha256, done))
}

async fn unless_stalled<T>(request: &HostCall<'_>, step: impl Future<Output = T>) -> Result<T, CallError> {
    let stalled = || {
        let reason = format!("nothing has moved for {} s", STALLED.as_secs());
        request.error(Fault::Timeout, reason)
    };
    tokio::time::timeout(STALLED, step).await.map_err(|_| stalled())
}
