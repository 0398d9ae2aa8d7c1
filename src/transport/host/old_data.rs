//! Moves old data to another host, as an archive. It is deleted only while that archive is intact.

use std::time::{Duration, Instant};

use super::carry::stream;
use super::op::{Folders, Operation, on_old_data};
use super::script::{FILE, OLD_DATA};
use super::shell::Feed;
use super::{Request, Values};
use crate::op::host::{HostAnswer, HostOp};
use crate::op::{CallError, Fault};

/// The time limit for removing an incomplete archive.
const CLEARING: Duration = Duration::from_secs(10);

/// Packs the data on one host and stores it on the other. The archive gets its name when its digest is that of the bytes that were
/// sent.
pub(super) async fn send(
    (from, data): (&Request<'_>, Folders<'_>),
    (to, path): (&Request<'_>, &str),
) -> Result<HostAnswer, CallError> {
    let pack = on_old_data(&from.state.host, "op_pack_data", data);
    // These are queries: until the archive has its name, nothing has changed anywhere.
    let reading = from.query(from.state, "pack what is sent");
    let writing = to.query(to.state, "take in what is sent");
    let (sha256, size) = match stream((&reading, &pack), (&writing, &of_archive("take_in", path))).await {
        Ok(sent) => sent,
        Err(error) => {
            // An incomplete archive only takes up space. If this fails, the next attempt removes it.
            let clearing = Request { deadline: Instant::now() + CLEARING, ..to.query(to.state, "clear what arrived") };
            let script = clearing.scripts().step(&of_archive("let_go", path), Feed::Bytes(Vec::new()));
            let _ = clearing.exchange(script).await;
            return Err(error);
        }
    };
    let keep = of_archive("keep_archive", path).with("sha256", sha256).with("size", size);
    to.run(to.scripts().step(&keep, Feed::Bytes(Vec::new()))).await?;
    Ok(HostAnswer::Done)
}

/// A step that receives an archive: it is next to its destination until it gets its name.
fn of_archive(call: &'static str, path: &str) -> Operation {
    Operation::new(&[FILE, OLD_DATA], call).with("path", path)
}

/// Checks, right before the deletion, that the archive exists and is what was sent.
pub(super) async fn is_whole(there: &Request<'_>, kept: &str, sha256: &str, size: u64) -> Result<(), CallError> {
    let look = HostOp::Stat { path: kept.to_owned() };
    let frame = there.run(there.scripts().direct(&look, &Values::new())).await?;
    let whole = frame.text("kind").as_deref() == Some("file")
        && frame.text("sha256").as_deref() == Some(sha256)
        && frame.number("size") == Some(size);
    if whole {
        return Ok(());
    }
    let why = format!("{kept} is not what was sent any more: nothing was deleted");
    Err(there.error(Fault::Refused, why))
}
