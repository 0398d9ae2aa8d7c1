//! Operations on files and folders.

use super::super::frame::Frame;
use super::super::script::FILE;
use super::Operation;
use crate::base::quote::{join, quote};
use crate::cluster::host::Host;
use crate::op::host::{DiskSeen, FileState, HostAnswer, Restore, StatSeen};
use crate::service::static_pod;

/// The mode and the owner that a file gets.
type Dress<'a> = (Option<&'a String>, Option<&'a String>);

/// The mode of files with the keys of a cluster.
const PRIVATE: &str = "600";

pub(super) fn stat(path: &str) -> Operation {
    Operation::new(&[FILE], "op_stat")
        .with("path", path)
        .read(|records| Ok(HostAnswer::Stat(seen(records))))
        .typed(vec![join(["stat", path])])
}

fn seen(records: &Frame) -> StatSeen {
    let content = records.bytes("content").map(<[u8]>::to_vec);
    StatSeen {
        kind: records.text("kind"),
        size: records.number("size").unwrap_or(0),
        mode: records.text("mode").unwrap_or_default(),
        owner: records.text("owner").unwrap_or_default(),
        is_mount: records.yes("mount"),
        empty: records.yes("empty"),
        modified: records.text("modified").and_then(|at| at.trim().parse().ok()),
        sha256: records.filled("sha256"),
        // Of content that is not text only the digest is reported.
        content: content.and_then(|bytes| String::from_utf8(bytes).ok()),
    }
}

pub(super) fn disk(path: &str) -> Operation {
    Operation::new(&[FILE], "op_disk").with("path", path).read(space).typed(vec![join(["df", "-h", path])])
}

fn space(records: &Frame) -> Result<HostAnswer, String> {
    let text = records.text("disk").unwrap_or_default();
    let last = text.lines().last().unwrap_or_default();
    let fields: Vec<&str> = last.split_ascii_whitespace().collect();
    let number = |from_end: usize| -> Option<u64> { fields.get(fields.len().checked_sub(from_end)?)?.parse().ok() };
    // Device, total, used, available, share, mount point.
    let (Some(free), Some(total)) = (number(3), number(5)) else {
        return Err(format!("`df` said: {text}"));
    };
    let device = records.text("device").map(|device| device.trim().to_owned());
    Ok(HostAnswer::Disk(DiskSeen { free, total, device: device.filter(|device| !device.is_empty()) }))
}

fn with_owner(call: &'static str, path: &str, (mode, owner): Dress<'_>) -> Operation {
    Operation::new(&[FILE], call).with("path", path).maybe("mode", mode).maybe("owner", owner)
}

pub(super) fn write(path: &str, content: &str, dress: Dress<'_>, was: Option<&FileState>) -> Operation {
    let (mode, owner) = dress;
    let mut lines = vec![format!("printf %s {} >{}", quote(content), quote(path))];
    lines.extend(mode.map(|mode| join(["chmod", mode, path])));
    lines.extend(owner.map(|owner| join(["chown", owner, path])));
    let was = match was {
        None => "",
        Some(FileState::Nothing) => "-",
        Some(FileState::File(sha256)) => sha256,
    };
    let replaces = static_pod::replaced_by(path);
    with_owner("op_write", path, dress).with("was", was).maybe("replaces", replaces).typed(lines)
}

/// The new content was uploaded before.
pub(super) fn put(path: &str, sha256: &str, dress: Dress<'_>) -> Operation {
    with_owner("op_put", path, dress).with("sha256", sha256)
}

pub(super) fn carry(path: &str, sha256: &str) -> Operation {
    put(path, sha256, (Some(&PRIVATE.to_owned()), None))
}

/// `call`: copies the files to the folder of the run, or back.
pub(super) fn keep(paths: &[String], call: &'static str) -> Operation {
    Operation::new(&[FILE], call).with("files", paths.join("\n"))
}

pub(super) fn discard(host: &Host, path: &str) -> Operation {
    Operation::new(&[FILE], "op_discard")
        .with("path", path)
        .with("proof", Restore::proof(&host.state_root(), path))
        .typed(vec![join(["rm", path])])
}

pub(super) fn rename(from: &str, to: &str) -> Operation {
    Operation::new(&[FILE], "op_rename")
        .with("from", from)
        .with("to", to)
        .typed(vec![join(["mv", "-n", "-T", from, to])])
}

pub(super) fn move_aside(path: &str, to: &str) -> Operation {
    Operation::new(&[FILE], "op_move_aside").with("path", path).with("to", to).typed(vec![
        join(["mv", "-n", "-T", path, to]),
        "# of a folder that etcd needs an empty one stays:".to_owned(),
        join(["mkdir", path]),
        join(["chown", "--reference", to, path]),
        join(["chmod", "--reference", to, path]),
    ])
}

pub(super) fn own(path: &str, owner: &String, mode: Option<&String>) -> Operation {
    let mut lines = vec![join(["chown", "-R", owner, path])];
    lines.extend(mode.map(|mode| join(["chmod", mode, path])));
    with_owner("op_own", path, (mode, Some(owner))).typed(lines)
}
