//! Gives any bytes to every reader of hosts' responses, for tests.

use crate::base::frame::Frame;
use crate::base::id::RunId;
use crate::cluster::host::{Host, ServiceKind};
use crate::host::inspection::{self, BinaryVersions};
use crate::op;
use crate::op::data_dir::Listing;
use crate::op::host::{Command, HostOp, Tag, certificates};

/// Reads the output as if it were the response to each operation.
pub fn parse_as_every_response(output: &[u8]) {
    let Ok(frame) = Frame::parse(output, "0") else { return };

    let path = || "/x".to_owned();
    let run = RunId::from_parts(jiff::Timestamp::UNIX_EPOCH, 0);
    let queries: [HostOp; _] = [
        op::Stat { path: path() }.into(),
        op::Disk { path: path() }.into(),
        op::ReadMarker.into(),
        op::Log { since: None, lines: 10, contains: None }.into(),
        op::Detached { tag: Tag::new(&run, "x", None, 1) }.into(),
        op::Leftovers { any_freeze: true }.into(),
        op::OldData { data_dir: path(), wal_dir: None }.into(),
        op::ListOldDataDirs { read_contents: false }.into(),
        op::ReadJournal { run }.into(),
        op::RunQuery { command: Command::Argv(Vec::new()), become_root: false }.into(),
    ];
    for query in &queries {
        // An error is a response, too.
        let _ = query.parse_response(&frame);
    }

    let mut host = Host::named("x");
    for (_, kind) in ServiceKind::NAMES {
        host.service.kind = kind;
        let service = inspection::parse_service(&host, &frame);
        let _ = inspection::find_uninspected_paths(&host, &service, &frame, &[]);
        let _ = certificates::parse_response(
            &certificates::list_certificate_files(&service),
            &service.config.settings,
            &frame,
        );
        let _ = inspection::parse_config(&host, &frame);
    }

    let _ = BinaryVersions::parse(&frame);
    let _ = Listing::parse(&frame);
}
