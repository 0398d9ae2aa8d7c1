//! Moves old data to another host, as an archive. It is deleted only while that archive is intact.

use std::time::Duration;

use super::shell::Feed;
use super::transfer::relay::{StreamSummary, pipe_scripts};
use super::{HostCall, ScriptVariables};
use crate::base::timeouts::Instant;
use crate::op::host::HostResponse;
use crate::op::host::script::EntryPoint;
use crate::op::{self, CallError, Fault};

/// For removing an incomplete archive.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Packs the data on one host and stores it on the other. The archive gets its name when its digest is that of the bytes that were
/// sent.
pub(super) async fn send_archive(
    data: &op::SendData,
    from: &HostCall<'_>,
    to: &HostCall<'_>,
) -> Result<HostResponse, CallError> {
    let pack = data.pack_script();
    // These are queries: until the archive has its name, nothing has changed anywhere.
    let reading = from.subquery(from.state, "pack what is sent");
    let writing = to.subquery(to.state, "take in what is sent");
    let receive = data.receive_script(EntryPoint::ReceiveArchive);
    let StreamSummary { sha256, size } = match pipe_scripts(&reading, pack, &writing, receive).await {
        Ok(sent) => sent,
        Err(error) => {
            // An incomplete archive only takes up space. If this fails, the next attempt removes it.
            let cleanup =
                HostCall { deadline: Instant::now() + CLEANUP_TIMEOUT, ..to.subquery(to.state, "clear what arrived") };
            let script =
                cleanup.scripts().build_step(&data.receive_script(EntryPoint::DiscardArchive), Feed::Bytes(Vec::new()));
            let _ = cleanup.exchange(script).await;
            return Err(error);
        }
    };
    let keep = data.receive_script(EntryPoint::KeepArchive).with("sha256", sha256).with("size", size);
    to.run(to.scripts().build_step(&keep, Feed::Bytes(Vec::new()))).await?;
    Ok(HostResponse::Done)
}

/// Checks, right before the deletion, that the archive exists and is what was sent.
pub(super) async fn verify_archive(host: &HostCall<'_>, path: &str, sha256: &str, size: u64) -> Result<(), CallError> {
    let query = op::Stat { path: path.to_owned() };
    let frame = host.run(host.scripts().build_direct(&query.into(), &ScriptVariables::new())).await?;
    let is_intact = frame.text("kind").as_deref() == Some("file")
        && frame.text("sha256").as_deref() == Some(sha256)
        && frame.number("size") == Some(size);
    if is_intact {
        return Ok(());
    }
    let reason = format!("{path} is not what was sent any more: nothing was deleted");
    Err(host.error(Fault::Refused, reason))
}
