//! Calls to the backup store, as commands to type on this machine.

use super::format_etcdctl_line;
use crate::base::quote::{join, quote};
use crate::cluster::host::ClusterConfig;
use crate::op::BackupStoreOp;

pub(super) fn format_store_call(cluster: &ClusterConfig, op: &BackupStoreOp) -> String {
    let dir = cluster.backup_store_dir().map_or_else(String::new, |path| path.display().to_string());
    let BackupStoreOp::Take(take) = op else {
        return format!("# {} in {}", op.description(), quote(&dir));
    };
    let backup_dir = format!("{dir}/{}", take.name);
    let file = format!("{backup_dir}/snapshot.db");
    let save = ["snapshot".to_owned(), "save".to_owned(), file.clone()];
    [
        join(["mkdir", "-p", "-m", "0700", &backup_dir]),
        format_etcdctl_line(cluster, &take.endpoint, &save),
        join(["sha256sum", &file]),
        format!("{}  # etcdctl up to 3.4", join(["etcdutl", "snapshot", "status", &file])),
    ]
    .join("\n")
}
