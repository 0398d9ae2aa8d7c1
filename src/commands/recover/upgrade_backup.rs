//! `recover --from-backup HOST:DIRECTORY`: a backup of `kubeadm upgrade` is fetched into the backup store first.

use std::path::Path;

use super::{ADDING, make_backup, shelf_of};
use crate::cluster::host::ClusterConfig;
use crate::etcd_files::{BackupSource, Form};
use crate::op::host::upgrade_backups::NAME;
use crate::op::library::Fetch;
use crate::op::{self, LibraryOp};
use crate::session::{Context, Failure};
use crate::transport::{Transport, ask_host};

/// The host and the directory, if `wanted` names a backup of kubeadm on a host. The path may go on into that directory.
fn place(wanted: &str) -> Option<(&str, &str)> {
    let (host, _) = wanted.split_once(":/").filter(|(host, _)| !host.contains('/'))?;
    let path = &wanted[host.len() + 1..];
    let name = path.find(&format!("/{NAME}"))? + 1;
    let end = path[name..].find('/').map_or(path.len(), |length| name + length);
    Some((host, &path[..end]))
}

/// The name of the backup in the backup store. `None`: `wanted` is not a backup of kubeadm on a host.
pub(super) async fn fetch(
    context: &Context,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    wanted: &str,
) -> Result<Option<String>, Failure> {
    let Some((host, path)) = place(wanted).filter(|_| !Path::new(wanted).exists()) else { return Ok(None) };
    let refused = |why: &str| {
        Failure::refused(format!("cannot restore {wanted}: {why}"))
            .cause("nothing was changed")
            .hint("list the options: etcdops recover --plan")
    };
    if cluster.host(host).is_none() {
        return Err(refused(&format!("{} has no host {host}", cluster.name)));
    }
    let found = ask_host(host, op::UpgradeBackups { prefix: path.to_owned() }, transport, ADDING).await?;
    let Some(backup) = found.into_iter().find(|backup| backup.path == path) else {
        return Err(refused("it contains no etcd data that belongs to root"));
    };
    if !backup.is_usable() {
        return Err(refused(&format!("it is corrupt ({})", backup.copy.damage.join("; "))));
    }
    let name = backup.store_name(host);
    if shelf_of(cluster)?.find(&name).is_none() {
        let stat = ask_host(host, op::Stat { path: backup.database.clone() }, transport, ADDING).await?;
        let fetch = Fetch {
            name: name.clone(),
            host: host.to_owned(),
            sha256: stat.sha256.ok_or_else(|| refused("its database is gone"))?,
            path: backup.database,
            form: Form::Database,
            taken: Some(backup.taken),
            source: BackupSource {
                cluster_id: backup.copy.cluster,
                member_id: backup.copy.member,
                host: Some(host.to_owned()),
                ..BackupSource::default()
            },
            run: None,
            step: None,
        };
        make_backup(context, transport, LibraryOp::Fetch(fetch), &format!("Fetching {wanted}")).await?;
    }
    context.ui.say(&format!("kubeadm's backup is in the backup store as {name}."));
    Ok(Some(name))
}

#[cfg(test)]
mod tests {
    use super::place;

    #[test]
    fn only_a_backup_of_kubeadm_on_a_host_is_fetched() {
        let path = "/etc/kubernetes/tmp/kubeadm-backup-etcd-2026-03-01-10-00-00";
        for rest in ["", "/", "/etcd/member"] {
            assert_eq!(place(&format!("cp-1:{path}{rest}")), Some(("cp-1", path)));
        }
        for other in [path, "nightly", "s3://bucket/prod/nightly", "cp-1:/var/lib/etcd"] {
            assert_eq!(place(other), None, "{other}");
        }
    }
}
