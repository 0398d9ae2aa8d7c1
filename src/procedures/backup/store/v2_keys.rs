//! Saves the keys of the v2 API in a snapshot, and reads them back.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;

use super::{BackupStore, backup_list, disk_error, refused, unreadable};
use crate::base::directory;
use crate::etcd_files::archive::is_archive;
use crate::etcd_files::source::FileSource;
use crate::etcd_files::v2_export::V2Export;
use crate::etcd_files::wal::{V2Kind, V2Name};
use crate::observe::v2::{V2Client, find_content, send_request};
use crate::op::backup_store::TakeSnapshot;
use crate::op::v2::{READ_TIMEOUT, V2Api, V2Member, WARNING_TIMEOUT, build_request};
use crate::op::{CallError, EtcdOp, Fault, NoProgress};
use crate::transport::Transport;
use crate::transport::etcd::Etcd;

const READ: &str = "read the v2 keys";

impl BackupStore {
    /// Returns `None` if the v2 API is disabled or serves nothing.
    pub(super) async fn export_v2_keys(
        &self,
        take: &TakeSnapshot,
        etcd: &Etcd,
        transport: &dyn Transport,
        timeout: Duration,
    ) -> Result<Option<V2Export>, CallError> {
        let member = match find_v2_member(&take.v2_members, transport).await {
            Ok(Some(member)) => member,
            Err(error) if self.has_seen_v2_keys() => return Err(error),
            // A client port may serve only gRPC, as with `listen-client-http-urls` or behind a proxy.
            Ok(None) | Err(_) => return Ok(None),
        };

        // v2 reads are local. The snapshot's member has already caught up.
        if member.endpoint != take.endpoint && !take.without_quorum {
            etcd.perform(&member.endpoint, &EtcdOp::LinearizableRead, timeout, &NoProgress).await?;
        }
        read_export(member, transport).await
    }

    /// Whether the last backup has v2 keys, or should have had them.
    fn has_seen_v2_keys(&self) -> bool {
        // An unreadable store must not cost the snapshot.
        let all = backup_list::list(&self.dir).unwrap_or_default();
        all.last_taken()
            .is_some_and(|last| last.manifest.content.v2_keys.is_some() || last.manifest.source.v2_error.is_some())
    }

    /// The v2 keys in a backup.
    pub(crate) fn read_v2_keys(&self, name: &str) -> Result<V2Export, CallError> {
        let what = format!("read the v2 keys of backup {name}");
        let plain = self.plain(&self.named(name, &what)?)?;
        read_from_file(plain.path(), &what)?.ok_or_else(|| refused(&what, "it has none"))
    }
}

/// Gives a snapshot the v2 keys of the file that it was made from.
pub(super) fn carry_over(from: &Path, to: &File, what: &str) -> Result<(), CallError> {
    match read_from_file(from, what)? {
        Some(export) => export.append_to(to).map_err(|error| disk_error(what, from, &error)),
        None => Ok(()),
    }
}

fn read_from_file(path: &Path, what: &str) -> Result<Option<V2Export>, CallError> {
    let file = directory::open(path).and_then(FileSource::new).map_err(|error| disk_error(what, path, &error))?;
    if is_archive(&file) {
        return Ok(None);
    }
    V2Export::read(&file).map_err(|damage| unreadable(path, damage))
}

/// The first member that serves the v2 API. It is an error if none does and one has not responded.
async fn find_v2_member<'m>(
    members: &'m [V2Member],
    transport: &dyn Transport,
) -> Result<Option<&'m V2Member>, CallError> {
    let root = V2Name::new(V2Kind::Key, "");
    let requests =
        members.iter().map(|member| send_request(build_request(&member.endpoint, &root), transport, WARNING_TIMEOUT));

    let mut failure = None;
    for (member, response) in members.iter().zip(join_all(requests).await) {
        let reason = match response {
            Ok(response) => match V2Api::from_listing(&response) {
                V2Api::Readable | V2Api::Denied => return Ok(Some(member)),
                V2Api::Disabled => continue,
                V2Api::Unreachable => format!("the v2 API responded with HTTP {}", response.status),
            },
            Err(error) => error.message,
        };
        failure = Some(CallError::new(Fault::NoResponse, READ, member.label(), reason));
    }
    failure.map_or(Ok(None), Err)
}

/// A backup needs no SSH, so a disk that cannot be read costs only the hidden keys.
async fn read_export(member: &V2Member, transport: &dyn Transport) -> Result<Option<V2Export>, CallError> {
    let content = find_content(&member.to_sources(WARNING_TIMEOUT), transport).await;
    let has_unknown_names = content.disk.names.contains(&V2Name::new(V2Kind::Key, ""));
    let may_lack_hidden = member.host.is_none() || content.disk_error.is_some() || has_unknown_names;
    let lacks_accounts = content.api == V2Api::Denied || content.served.iter().any(|name| name.kind != V2Kind::Key);

    let client = V2Client {
        transport,
        endpoint: &member.endpoint,
        timeout: READ_TIMEOUT,
        operation: READ,
        member: member.label(),
    };
    let nodes = client.read_nodes(content.disk.hidden).await?;

    if nodes.is_empty() && !lacks_accounts {
        return Ok(None);
    }
    Ok(Some(V2Export { nodes, lacks_accounts, may_lack_hidden }))
}
