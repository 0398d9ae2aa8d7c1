//! Bookkeeping of runs on a host: marker, copy of the journal, and changes that run detached.

use super::super::frame::Frame;
use super::super::script::{DETACHED, RECORD};
use super::Operation;
use crate::cluster::host::Host;
use crate::op::host::{DetachedState, HostAnswer, Life, Marker, RunOutput};
use crate::service::manager;

pub(super) fn read_marker() -> Operation {
    Operation::new(&[RECORD], "op_read_marker").read(|records| Ok(HostAnswer::Marker(marker(records)?)))
}

pub(super) fn marker(records: &Frame) -> Result<Option<Marker>, String> {
    let text = records.filled("marker");
    text.map(|text| Marker::read(&text)).transpose()
}

/// Which run holds the host, from its marker.
pub(in crate::transport::host) fn held_by(marker: &str) -> String {
    match Marker::read(marker) {
        Ok(marker) => {
            format!("run {} of {} holds this host since {} ({})", marker.run, marker.who, marker.since, marker.doing)
        }
        Err(why) => why,
    }
}

/// The text that only this process's marker contains. Empty: any process may have written the marker.
fn in_marker(life: Option<&Life>) -> Result<String, String> {
    let Some(life) = life else {
        return Ok(String::new());
    };
    let text = serde_json::to_string(life).map_err(|error| error.to_string())?;
    Ok(format!("{},", text.trim_matches(['{', '}'])))
}

pub(super) fn write_marker(marker: &Marker, adopt: bool) -> Result<Operation, String> {
    let only = (!adopt).then(|| marker.life());
    Ok(Operation::new(&[RECORD], "op_write_marker").with("life", in_marker(only.as_ref())?))
}

pub(super) fn clear_marker(host: &Host, life: Option<&Life>) -> Result<Operation, String> {
    let functions = [manager(host).script(), RECORD];
    Ok(Operation::new(&functions, "op_clear_marker").with("life", in_marker(life)?))
}

pub(super) fn read_journal() -> Operation {
    Operation::new(&[RECORD], "op_read_journal").read(|records| Ok(HostAnswer::Journal(records.text("journal"))))
}

pub(super) fn append_journal(from: u64, life: Option<&Life>, held: bool) -> Result<Operation, String> {
    Ok(Operation::new(&[RECORD], "op_append_journal")
        .with("from", from.max(1))
        .with("life", in_marker(life)?)
        .flag("held", held))
}

/// Whether a change still runs. `Scripts::direct` sets its tag.
pub(super) fn detached() -> Operation {
    Operation::new(&[DETACHED], "tell").read(|records| Ok(HostAnswer::Detached(state(records)?)))
}

pub(in crate::transport::host) fn state(records: &Frame) -> Result<DetachedState, String> {
    match records.text("state").as_deref() {
        Some("absent") => Ok(DetachedState::Absent),
        Some("running") => Ok(DetachedState::Running { seconds: records.number("seconds").unwrap_or(0) }),
        Some("vanished") => Ok(DetachedState::Vanished),
        Some("ended") => Ok(DetachedState::Ended(RunOutput {
            code: records.number("code").ok_or("the status of the change cannot be read")?,
            stdout: records.text("stdout").unwrap_or_default(),
            stderr: records.text("stderr").unwrap_or_default(),
        })),
        other => Err(format!("the host does not report the state of the change: {other:?}")),
    }
}
