//! `recover --manual` for a StatefulSet: prints the procedure.

use super::RecoverArgs;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::id::RunId;
use crate::cluster::statefulset::StatefulSet;
use crate::observe::Depth;
use crate::procedures::health::examine::{Request, examine};
use crate::procedures::health::verdict::ClusterVerdict;
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::source::RestoreSource;
use crate::procedures::statefulset::recover::{Choice, Recovery};
use crate::session::refusal::check_hosts;
use crate::session::remembered::{last_record, lineage};
use crate::session::settings::Settings;
use crate::session::statefulset::{print_procedure, read_template_for_shell, refuse_unless_manual};
use crate::session::{Context, Exit, Failure, backups};
use crate::transport::Transport;

pub(super) async fn run(
    context: &Context,
    args: &RecoverArgs,
    set: &StatefulSet,
    settings: &Settings,
    transport: &dyn Transport,
) -> Result<Exit, Failure> {
    let cluster = &settings.cluster;
    let method = args.method()?;
    refuse_unless_manual(set, &args.act, suggest_manual(&method))?;

    let stored = backups::backup_list_of(cluster)?;
    let newest_backup = stored.default_for_restore(&lineage(&stored, cluster), context.now());
    let newest_backup = newest_backup.map(|backup| &backup.manifest);
    if args.flags().next().is_some() {
        return Err(unsupported_error(set));
    }

    let choice = match &method {
        Method::Guided => Choice::Automatic,
        Method::Backup(RestoreSource::Newest) => {
            Choice::Backup(newest_backup.ok_or_else(|| backups::no_backups_error(&cluster.name))?)
        }
        Method::Backup(RestoreSource::Named(name)) => {
            Choice::Backup(&backups::find(&cluster.name, &stored, name)?.manifest)
        }
        Method::DataDir(pod) => {
            check_hosts("--from-copy", pod.as_slice(), cluster)?;
            Choice::Volume(pod.as_deref())
        }
        _ => return Err(unsupported_error(set)),
    };

    context.ui.status(Some("Checking the cluster"));
    let before = last_record(&cluster.name);
    let request = Request { before: before.as_ref(), ..Request::new(settings.query_timeout(), Depth::Thorough) };
    let examined = examine(cluster, transport, request).await;
    context.ui.status(None);
    require_lost_quorum(&cluster.name, examined.health.verdict, &choice)?;

    let template = read_template_for_shell(context, set, settings.query_timeout().0).await?;
    let id = RunId::new(context.now()).to_string();
    let recovery = Recovery { cluster, evidence: &examined.evidence, newest_backup, id };
    let procedure = recovery.write_procedure(&choice, &template, &context.ui.cluster_flags().all);
    print_procedure(context, &format!("recover {}", cluster.name), procedure)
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
        .cause("Only --from-backup NAME and --from-copy POD apply. Import a file with `backups add` first.")
        .hint(etcdops("recover").arg("--manual"))
}

/// The procedure empties every pod, so it is printed only if the loss of quorum is certain.
fn require_lost_quorum(cluster: &str, verdict: ClusterVerdict, choice: &Choice<'_>) -> Result<(), Failure> {
    match verdict {
        ClusterVerdict::NoQuorum => Ok(()),
        ClusterVerdict::Unknown => {
            Err(Failure::refused(format!("cannot recover {cluster}: it is unknown whether it has quorum"))
                .hint(etcdops("health")))
        }
        ClusterVerdict::Healthy | ClusterVerdict::Degraded => {
            let replace = etcdops("replace-member").placeholder("POD").arg("--manual");
            let restore = etcdops("restore-keys").args(["--prefix", "", "--from"]);
            let restore = match choice {
                Choice::Backup(backup) => restore.arg(&backup.name),
                Choice::Automatic | Choice::Volume(_) => restore.placeholder("BACKUP"),
            };
            Err(Failure::refused(format!("cannot recover {cluster}: it has quorum"))
                .hint(Hint::when("To repair a pod", replace).line(Hint::when("To restore keys", restore))))
        }
    }
}
