//! Sends data from one host to another through the bastion, which stores nothing of it.

use std::future::Future;
use std::io::Write;
use std::time::Duration;

use tokio::sync::{Mutex, mpsc};

use super::HostCall;
use super::shell::Feed;
use super::wire::{Flow, Portion};
use crate::base::hash::Sha256Writer;
use crate::op::host::read_copy;
use crate::op::host::script::{FILE, Script};
use crate::op::{CallError, Fault};

/// How many portions one side may be ahead of the other.
const AHEAD: usize = 16;
/// The longest time without any transfer.
const STALLED: Duration = Duration::from_secs(120);

/// Copies `file` of one host next to `path` on the other. It gets that name once its digest has been checked there.
pub(super) async fn copy(
    (from, file): (&HostCall<'_>, &str),
    (to, path): (&HostCall<'_>, &str),
    sha256: &str,
) -> Result<(), CallError> {
    let read = Script::new(&[read_copy::FUNCTIONS], "op_stream").with("path", file);
    let receive = Script::new(&[FILE], "receive").with("path", path).with("sha256", sha256).with("size", "");
    let to = to.query(to.state, "receive the file");
    stream((from, &read), (&to, &receive)).await.map(drop)
}

/// Passes on what one script writes to another one that reads it. Returns the digest and the number of the bytes.
pub(super) async fn stream(
    (from, read): (&HostCall<'_>, &Script),
    (to, receive): (&HostCall<'_>, &Script),
) -> Result<(String, u64), CallError> {
    let (out, portions) = mpsc::channel(AHEAD);
    let (hand_on, handed) = mpsc::channel(AHEAD);
    let reading = async {
        let flow = Flow::Out(out);
        let frame = from.exchange_with(from.scripts().step(read, Feed::Lifeline), &flow).await?;
        from.check(&frame)
    };
    let receiving = async {
        let flow = Flow::In(Mutex::new(handed));
        let frame = to.exchange_with(to.scripts().step(receive, Feed::Bytes(Vec::new())), &flow).await?;
        to.check(&frame)
    };
    let ((), sent, ()) = tokio::try_join!(reading, relay(from, portions, hand_on), receiving)?;
    Ok(sent)
}

/// Passes the bytes on. Returns their digest and number; if there are none, that is an error.
async fn relay(
    request: &HostCall<'_>,
    mut portions: mpsc::Receiver<Portion>,
    to: mpsc::Sender<Vec<u8>>,
) -> Result<(String, u64), CallError> {
    let mut digest = Sha256Writer::new(std::io::sink());
    let mut done = 0;
    while let Some((bytes, total)) = unless_stalled(request, portions.recv()).await? {
        digest.write_all(&bytes).map_err(|error| request.not_sent(Fault::Unsupported, error.to_string()))?;
        done += bytes.len() as u64;
        // If the receiver stops reading, its own answer has the reason.
        let _ = unless_stalled(request, to.send(bytes)).await?;
        request.watch.bytes(done, Some(total));
    }
    let (_, sha256) = digest.finish();
    if done == 0 {
        return Err(request.error(Fault::Garbage, "nothing came"));
    }
    Ok((sha256, done))
}

async fn unless_stalled<T>(request: &HostCall<'_>, step: impl Future<Output = T>) -> Result<T, CallError> {
    let stalled = || {
        let why = format!("nothing has moved for {} s", STALLED.as_secs());
        request.error(Fault::Timeout, why)
    };
    tokio::time::timeout(STALLED, step).await.map_err(|_| stalled())
}
