//! The action `backup.copy`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::backup_take::name;
use super::{Action, ActionKind, Output, Probe, SAYS, Site, conflict, not_yet, observation};
use crate::base::size::bytes;
use crate::cluster::version::Version;
use crate::op::{self, Call, Observations};
use crate::service::ServiceSeen;

/// Copies the data directory of a stopped member, with its log, into an archive on its host; `backup.fetch` brings it into the library.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupCopy {}

pub const KIND: ActionKind = ActionKind::on_hosts::<BackupCopy>("backup.copy").gives(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("path", "The archive's path on the host."),
    Output::number("size", "Its size in bytes."),
    Output::text("sha256", "Its digest."),
];

/// From this version on, the output of `etcdctl backup` keeps the IDs of member and cluster, but not the other members: if these return, they
/// take over the restored cluster (seen with 3.5.16 and 3.5.35). A start from the data directory itself also restores v2 data, and removes the
/// other members.
const KEEPS_IDS: Version = Version::new(3, 5, 0);

fn archive(site: &Site<'_>) -> String {
    site.own_file(&format!("{}.tar", name(site))).unwrap_or_default()
}

impl Action for BackupCopy {
    fn describe(&self, site: &Site<'_>) -> String {
        format!("copy the data directory, with its log, to {}", archive(site))
    }

    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        let path = archive(site);
        let (service, stat) = (seen.service(site.host_name()), seen.stat(site.host_name(), &path)?);
        if stat.kind.as_deref() == Some("file") {
            let says = format!("{} in {path}", bytes(stat.size));
            return Ok(json!({ "path": path, "size": stat.size, "sha256": stat.sha256, SAYS: says }));
        }
        let service = service?;
        if let Some(why) = service.why_not_stopped() {
            return conflict(format!("a copy of the data could be torn: {why}"));
        }
        if service.data_dir.is_none() {
            return conflict("etcd's data directory is unknown: name it with `data_dir` in the inventory");
        }
        not_yet("not copied yet")
    }

    fn call(&self, site: &Site<'_>, seen: &Observations) -> Option<Call> {
        let service = seen.service(site.host_name()).ok()?;
        let data_dir = service.data_dir.clone()?;
        Some(copy(site, data_dir, service.wal_dir.clone(), copies_v2_data(service)))
    }

    fn by_hand(&self, site: &Site<'_>) -> Vec<Call> {
        let host = site.host;
        let data_dir = host.and_then(|host| host.data_dir.clone());
        let wal_dir = host.and_then(|host| host.wal_dir.clone());
        vec![copy(site, data_dir.unwrap_or_else(|| "/var/lib/etcd".to_owned()), wal_dir, false)]
    }
}

fn copy(site: &Site<'_>, data_dir: String, wal_dir: Option<String>, v2: bool) -> Call {
    let op = op::ColdCopy { data_dir, wal_dir, to: archive(site), v2 };
    observation::on_host(site, op)
}

/// The space in bytes that the copy needs on the host while it is made; 0 if unknown.
pub(super) fn needed_space(service: &ServiceSeen) -> u64 {
    // With v2 data, the output of `etcdctl backup` is first stored next to the archive.
    service.data_size.unwrap_or(0) * if copies_v2_data(service) { 3 } else { 1 }
}

/// Whether the host's own `etcdctl backup` has to copy data of the v2 API, which snapshots lack. Its output must get new IDs.
fn copies_v2_data(service: &ServiceSeen) -> bool {
    service.version.is_some_and(|version| version < KEEPS_IDS)
        && service.tools.get("etcdctl").is_some_and(|version| *version < KEEPS_IDS)
}
