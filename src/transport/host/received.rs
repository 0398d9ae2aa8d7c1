//! Gives any bytes to every reader of hosts' answers, for tests.

use super::copy::Listing;
use super::frame::Frame;
use super::programs::Programs;
use super::{certificates, inspect, op};
use crate::base::id::RunId;
use crate::cluster::host::{Host, ServiceKind};
use crate::op::host::{Command, HostOp, Tag};

/// Reads the output as if it were the answer to each operation.
pub fn read_all(output: &[u8]) {
    let Ok(frame) = Frame::parse(output, "0") else { return };
    let path = || "/x".to_owned();
    let run = RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 0);
    let looks = [
        HostOp::Stat { path: path() },
        HostOp::Disk { path: path() },
        HostOp::ReadMarker,
        HostOp::Log { since: None, lines: 10, contains: None },
        HostOp::Detached { tag: Tag::of(&run, "x", None, 1) },
        HostOp::Leftovers,
        HostOp::OldData { data_dir: path(), wal_dir: None },
        HostOp::OldCopies { whole: false },
        HostOp::ReadJournal { run },
        HostOp::Run { command: Command::Argv(Vec::new()), become_root: false, look: true },
    ];
    let mut host = Host::named("x");
    for (_, kind) in ServiceKind::NAMES {
        host.service.kind = kind;
        for look in &looks {
            // An error is an answer, too.
            let _ = op::of(look, &host).map(|operation| (operation.read)(&frame));
        }
        let seen = inspect::read(&host, &frame);
        let _ = inspect::folders_not_seen(&seen, &frame, &[]);
        let _ = certificates::read(&certificates::of(&seen), &seen.config.settings, &frame);
        let _ = inspect::read_config(&host, &frame);
    }
    let _ = Programs::read(&frame);
    let _ = Listing::read(&frame);
}
