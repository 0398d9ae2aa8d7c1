//! Reports the etcd settings that an abandoned run changed, and how to revert them.

use crate::base::diff;
use crate::base::hint::etcdops;
use crate::base::quote::join;
use crate::engine::plan::types::CALL_TIMEOUT;
use crate::engine::run::left_behind;
use crate::engine::run::store::StoredRun;
use crate::host::settings::ConfigState;
use crate::host::settings::manifest::runs_etcd;
use crate::op::host::PathState;
use crate::op::{self};
use crate::procedures::health::next_start;
use crate::session::Context;
use crate::transport::{Transport, query_host};

/// Lists each file that the run has changed and not reverted, and where its previous version is kept.
pub(super) async fn report(context: &Context, stored: &StoredRun, transport: &dyn Transport) {
    let ui = &context.ui;
    for ((name, path), change) in left_behind::changed_settings(&stored.plan, &stored.state) {
        let Some(host) = stored.plan.cluster.host(name) else { continue };
        let kept = format!("{}/{}/replaced/{}", host.state_root(), stored.id, path.replace('/', "+"));
        let hosts = [host];
        let (now, before, unit) = tokio::join!(
            file(name, path, transport),
            file(name, &kept, transport),
            next_start::ask(&hosts, transport, CALL_TIMEOUT.0)
        );
        if before.as_ref().is_some_and(|before| before.kind.is_none()) {
            ui.warn(&format!("{name}: the run changed {path}. No previous version was saved."));
            continue;
        }

        let unit = unit.first().map(|(_, unit)| unit);
        let before = before.and_then(|before| before.content);
        let manifest = unit.and_then(|unit| manifest(&unit.config, before.as_deref()?));
        let now = match manifest {
            Some((_, text)) => Some(text.to_owned()),
            None => now.and_then(|now| now.content),
        };
        let since = now.zip(before).map(|(now, before)| diff::diff_lines(&before, &now).join("\n"));
        if since.as_deref() == Some("") {
            continue;
        }

        ui.warn(&format!("{name}: the run changed {path}. The previous version is {kept}"));
        // Another run or an operator may have changed it again.
        if since.is_some_and(|since| change.is_some_and(|change| change.contains(&since))) {
            let then = if unit.is_some_and(|unit| unit.process.main_pid.is_some()) { "restart" } else { "start" };
            let command = manifest.map_or_else(|| put_back(&kept, path), |(place, _)| join(["cp", &kept, place]));
            ui.eprint(&format!("    to revert it, run on {name}: {command}"));
            ui.eprint(&ui.with_cluster_flags(&format!("    then: {}", etcdops(then).arg(name))));
        } else {
            ui.eprint("    The cluster may now depend on the new version. Compare both before you revert it.");
        }
    }
}

/// If the old file is a manifest of etcd: where its successor is written, and the present text. Kubelet restarts etcd as soon as the manifest
/// in use changes, so a changed one waits next to it until it is the newer one at a restart: a copy must not keep the time of the old file.
fn manifest<'a>(config: &'a ConfigState, before: &str) -> Option<(&'a str, &'a str)> {
    let present = config.manifest().filter(|_| runs_etcd(before))?;
    let place = config.pending_manifest.as_ref().map_or(&present.path, |later| &later.path);
    Some((place, present.text.as_deref()?))
}

/// The command for the host that puts a file back, with its mode and owner.
fn put_back(kept: &str, path: &str) -> String {
    let copy = join(["cp", "-p", kept, path]);
    // Of its own files systemd uses those that it has read.
    if path.contains("/systemd/") { format!("{copy} && systemctl daemon-reload") } else { copy }
}

/// `None`: the host does not respond.
async fn file(host: &str, path: &str, transport: &dyn Transport) -> Option<PathState> {
    query_host(host, op::Stat { path: path.to_owned() }, transport, CALL_TIMEOUT).await.ok()
}

#[cfg(test)]
mod tests {
    use super::{manifest, put_back};
    use crate::host::settings::{ConfigKind, ConfigState, ConfigText, PendingManifest};

    #[test]
    fn an_old_manifest_is_put_where_the_next_restart_finds_it() {
        let old = "kind: Pod\nspec:\n  containers:\n  - command:\n    - etcd\n    - --name=cp-1\n";
        let text = format!("{old}    - --snapshot-count=4321\n");
        let dir = "/etc/kubernetes/manifests";
        let of = |path: &str, later: Option<&str>| ConfigState {
            files: vec![ConfigText::new(path, ConfigKind::Manifest, Some(text.clone()))],
            pending_manifest: later.map(|path| PendingManifest { path: path.to_owned(), exists: true }),
            ..ConfigState::default()
        };
        let later = format!("{dir}.etcdops/.etcd.yaml.later");
        let runs = of(&format!("{dir}/etcd.yaml"), Some(&later));
        assert_eq!(manifest(&runs, old), Some((later.as_str(), text.as_str())));
        assert_eq!(manifest(&runs, "snapshot-count: 1\n"), None, "a config file of etcd");
        let moved = format!("{dir}.etcdops/etcd.yaml");
        assert_eq!(manifest(&of(&moved, None), old), Some((moved.as_str(), text.as_str())));
    }

    #[test]
    fn systemd_reads_a_file_of_its_own_again() {
        let kept = "/var/lib/etcdops/r/replaced/+etc+default+etcd";
        assert_eq!(put_back(kept, "/etc/default/etcd"), format!("cp -p {kept} /etc/default/etcd"));
        let unit = "/etc/systemd/system/etcd.service";
        assert_eq!(put_back(kept, unit), format!("cp -p {kept} {unit} && systemctl daemon-reload"));
    }
}
