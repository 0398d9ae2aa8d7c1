//! `recover --manual` for a StatefulSet: prints the procedure.

use super::from_backup::Chosen;
use super::{RecoverArgs, Restorer};
use crate::backup_list::{BackupList, Lineage, StoredBackup};
use crate::base::hint::{Command, etcdops};
use crate::base::id::RunId;
use crate::cluster::statefulset::StatefulSet;
use crate::observe::Depth;
use crate::procedures::health::examine::{Request, examine};
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::source::RestoreSource;
use crate::procedures::statefulset::recover::Recovery;
use crate::procedures::statefulset::source::{Choice, Sources};
use crate::session::advice::refusal::check_hosts;
use crate::session::backups::off_site::refuse_if_bucket_may_be_newer;
use crate::session::backups::reader::{BackupReader, require_v3_data, resolve_file_path};
use crate::session::connection::statefulset::{print_procedure, read_template_for_shell, refuse_unless_manual};
use crate::session::last_known::remembered::{load_lineage, read_last_record};
use crate::session::{Exit, Failure, backups};

pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs, set: &StatefulSet) -> Result<Exit, Failure> {
    let Restorer { context, settings, transport, .. } = *restorer;
    let cluster = &settings.cluster;
    let method = args.method()?;
    refuse_unless_manual(set, &args.act, suggest_manual(&method))?;

    if let Some(store) = transport.backup_store() {
        tokio::task::block_in_place(|| store.verify_latest_chain());
    }
    let store = backups::read_backup_list(cluster)?.with_chain_ends(context.now());
    let lineage = load_lineage(&store, cluster);
    if args.flags().next().is_some() {
        return Err(unsupported_error(set));
    }

    if method == Method::Backup(RestoreSource::Newest) {
        refuse_if_bucket_may_be_newer(context, settings, transport).await?;
    }
    let backup = match &method {
        Method::Backup(source) => {
            let found = Box::pin(find_backup(restorer, source, &store, &lineage)).await?;
            Some(found.ok_or_else(|| unsupported_error(set))?)
        }
        _ => None,
    };
    let choice = match &method {
        _ if let Some(backup) = &backup => Choice::Backup(&backup.manifest),
        Method::Guided => Choice::Automatic,
        Method::DataDir(pod) => {
            check_hosts("--from-copy", pod.as_slice(), cluster)?;
            Choice::Volume(pod.as_deref())
        }
        _ => return Err(unsupported_error(set)),
    };

    context.ui.set_status(Some("Checking the cluster"));
    let before = read_last_record(&cluster.name);
    let request = Request { before: before.as_ref(), ..Request::new(settings.query_timeout(), Depth::Thorough) };
    let examined = examine(cluster, transport, request).await;
    context.ui.set_status(None);

    let template = read_template_for_shell(context, set, settings.query_timeout().0).await?;
    let sources = Sources { evidence: &examined.evidence, store: &store, lineage: &lineage, now: context.now() };
    let flags = context.ui.cluster_flags().all;
    let id = RunId::new(context.now());
    let recovery = Recovery::new(cluster, &sources, &template, &flags);
    let procedure =
        recovery.and_then(|recovery| recovery.write_procedure(&choice, examined.health.verdict, id.as_str()));
    print_procedure(context, &format!("recover {}", cluster.name), procedure)
}

/// `None`: the source is not on this machine.
async fn find_backup(
    restorer: &Restorer<'_>,
    source: &RestoreSource,
    store: &BackupList,
    lineage: &Lineage,
) -> Result<Option<StoredBackup>, Failure> {
    let Restorer { context, settings, .. } = *restorer;
    let name = match source {
        RestoreSource::Newest => {
            let newest = store.default_for_restore(lineage, context.now());
            let newest = newest.ok_or_else(|| backups::no_backups_error(&settings.cluster.name))?;
            if newest.chain_base().is_none() {
                return Ok(Some(newest.clone()));
            }
            newest.manifest.name.clone()
        }
        RestoreSource::Named(name) => name.clone(),
        RestoreSource::File(path) => path.display().to_string(),
        RestoreSource::Url(_) | RestoreSource::Kubeadm { .. } => return Ok(None),
    };

    let name = match restorer.locate_in_chain(&name).await? {
        Some(Chosen::Named(saved)) => saved,
        _ => name,
    };

    // The steps may run in another directory.
    let path = resolve_file_path(store, &name).and_then(|path| std::path::absolute(path).ok());
    let name = path.map_or(name, |path| path.display().to_string());
    let backup = BackupReader::for_cluster(context, settings.clone()).find(Some(&name))?;
    require_v3_data(&backup)?;
    Ok(Some(backup))
}

fn suggest_manual(method: &Method) -> Command {
    let source: Vec<&str> = match method {
        Method::Backup(RestoreSource::Newest) => vec!["--from-backup"],
        Method::Backup(RestoreSource::Named(name)) => vec!["--from-backup", name],
        Method::DataDir(Some(pod)) => vec!["--from-copy", pod],
        _ => Vec::new(),
    };
    etcdops("recover").args(source)
}

fn unsupported_error(set: &StatefulSet) -> Failure {
    Failure::refused(format!("cannot recover the StatefulSet {set} with these flags"))
        .cause("Only --from-copy POD and --from-backup apply. Fetch an off-site copy with `backups fetch` first.")
        .hint(etcdops("recover").arg("--manual"))
}
