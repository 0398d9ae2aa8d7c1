//! `etcdops backup`: runs the runbooks `backup` and `backup-offline`, and sets up scheduled backups.

mod follow;

use serde_json::json;

use crate::backup_list::StoredBackup;
use crate::base::duration::Span;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::sort::StableSort;
use crate::cluster::observed::MemberHealth;
use crate::connect::RealTransport;
use crate::etcd_files::Manifest;
use crate::observe::{Depth, observe_with_evidence};
use crate::procedures::backup::steps::backup_take::rank_survivors;
use crate::procedures::jobs::Task;
use crate::procedures::jobs::record::Job;
use crate::session::act::{non_empty_parameters, plan_and_run_on};
use crate::session::backups;
use crate::session::bastion::timer::job::{self, JobArgs};
use crate::session::bastion::{signals, timer};
use crate::session::fleet::Fleet;
use crate::session::input::act_options::ActOptions;
use crate::session::input::choose;
use crate::session::input::confirm::confirm_yes_no;
use crate::session::last_known::remembered::save_observed;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::ui::can_prompt;
use crate::ui::text::{count, wrap};

#[derive(Clone, Debug, clap::Args)]
pub struct BackupArgs {
    /// Also verify the backup by starting a temporary etcd from it
    #[arg(long)]
    pub boot: bool,
    /// Stop etcd on HOST and copy its whole data directory
    #[arg(long, value_name = "HOST", num_args = 0..=1, default_missing_value = "")]
    pub offline: Option<String>,
    /// Keep running, and store every write next to the backup, for a restore to any time
    ///
    /// With --install-timer, it runs as a service, and the timer takes its base backups.
    #[arg(long, conflicts_with_all = ["offline", "all", "plan_out", "manual"])]
    pub follow: bool,
    /// Install a systemd timer on this machine that takes a backup every INTERVAL (6h, 1d)
    #[arg(long, value_name = "INTERVAL", conflicts_with = "offline")]
    pub install_timer: Option<Span>,
    /// Remove the backup timer and the follower (with --follow: only the follower)
    #[arg(long, conflicts_with_all = ["offline", "install_timer", "boot"])]
    pub remove_timer: bool,
    /// Back up every cluster in the inventory
    #[arg(long, conflicts_with_all = ["offline", "install_timer", "remove_timer", "plan_out", "dead"])]
    pub all: bool,
    #[command(flatten)]
    pub job: JobArgs,
    #[command(flatten)]
    pub act: ActOptions,
}

pub async fn run(context: &Context, args: &BackupArgs) -> Result<Exit, Failure> {
    if let Some(every) = args.install_timer {
        let command_line = ["backup", "--yes"].into_iter().chain(args.boot.then_some("--boot"));
        let command_line = command_line.map(str::to_owned).collect();
        return timer::install_backup(context, every, command_line, args.follow, &args.act).await;
    }
    if args.remove_timer && args.follow {
        return timer::remove_follower(context, &args.act).await;
    }
    if args.remove_timer {
        return timer::remove(context, Task::Backup, &args.act).await;
    }
    if args.follow {
        return Box::pin(follow::run(context, args)).await;
    }

    let job = args.job.identify(Task::Backup).await.filter(|_| !args.act.is_dry_run());
    if args.all { back_up_fleet(context, args, job).await } else { back_up_and_record(context, args, job).await }
}

/// A backup does not change the cluster, so the trial of a timer is an ordinary one.
async fn back_up_and_record(context: &Context, args: &BackupArgs, job: Option<Job>) -> Result<Exit, Failure> {
    job::run(context, job, async |_| Box::pin(back_up_cluster(context, args)).await).await
}

/// One confirmation covers all clusters. As for one cluster, it is needed only because old backups may be deleted.
async fn back_up_fleet(context: &Context, args: &BackupArgs, job: Option<Job>) -> Result<Exit, Failure> {
    let fleet = Fleet::load(context)?;
    let mut args = args.clone();
    if args.act.is_dry_run() {
        return fleet.run(async move |context| back_up_cluster(context, &args).await).await;
    }

    let entries = fleet.names.iter().filter_map(|name| fleet.inventory().cluster(name));
    let pruned: Vec<&str> = entries
        .filter(|entry| entry.config.backups.has_any_retention())
        .map(|entry| entry.config.name.as_str())
        .collect();
    if !pruned.is_empty() {
        let question = format!("Back up {}?", count(fleet.names.len(), "cluster"));
        let detail =
            format!("Retention rules may delete old backups of {}. To see which, add --plan.", pruned.join(", "));
        confirm_yes_no(context, question, vec![detail], args.act.yes, "nothing was changed").await?;
    }

    args.act.is_confirmed = true;
    args.act.is_previewed = true;
    let interrupt = signals::listen(&context.ui);
    fleet
        .run(async move |context| {
            if interrupt.is_stop_requested() {
                return Err(Failure::refused("interrupted before the backup started"));
            }
            back_up_and_record(context, &args, job.clone()).await
        })
        .await
}

async fn back_up_cluster(context: &Context, args: &BackupArgs) -> Result<Exit, Failure> {
    let runbook = if args.offline.is_some() { "backup-offline" } else { "backup" };
    let (settings, transport) = context.load_and_connect().await?;
    let host = match args.offline.as_deref() {
        Some("") => Some(choose_host(context, &args.act, &settings, &transport).await?),
        named => named.map(str::to_owned),
    };
    let mut parameters = non_empty_parameters([("host", json!(host)), ("boot", json!(args.boot.then_some(true)))]);

    let plan = match plan_and_run_on(context, &args.act, &settings, &transport, runbook, &parameters).await {
        // The first run has waited for an election. Only this command then falls back, because a backup before a change
        // must have every acknowledged write.
        Err(refusal)
            if refusal.exit == Exit::Refused && host.is_none() && has_survivor(&settings, &transport).await =>
        {
            context.ui.warn("no voter is healthy, so the backup is taken from a surviving member");
            parameters.insert("without_quorum".to_owned(), json!(true));
            plan_and_run_on(context, &args.act, &settings, &transport, runbook, &parameters).await?
        }
        ended => ended?,
    };
    if args.act.is_dry_run() {
        return Ok(Exit::Done);
    }

    let stored = backups::read_backup_list(&settings.cluster).unwrap_or_default().backups;
    warn_without_key(context, &stored, &transport);
    if let [only] = stored.as_slice()
        && let Some(reminder) = describe_missing_kubernetes_keys(&only.manifest)
    {
        context.ui.info(&wrap("", &reminder, context.ui.screen.stderr_width()));
    }

    // A later recovery computes its losses from this state.
    let evidence = observe_with_evidence(&settings.cluster, &transport, settings.query_timeout(), Depth::Brief).await;
    save_observed(context, &settings, &evidence.observed);

    // Quorum may have returned before the snapshot. Otherwise a timer must fail, although the data was saved.
    let taken = stored.iter().find(|backup| backup.manifest.run.as_ref() == Some(&plan.run));
    if parameters.contains_key("without_quorum") && taken.is_none_or(|backup| backup.manifest.source.possibly_behind) {
        let outcome = match taken {
            Some(_) => "The backup was saved and marked as possibly behind.",
            None => "No backup was added, because the last one has the same data.",
        };
        return Err(Failure::new(Exit::NoQuorum, format!("{} has no quorum", settings.cluster.name))
            .cause(format!("{outcome} It may lack the latest writes."))
            .hint(etcdops("health")));
    }
    if let Some(source) = taken.map(|backup| &backup.manifest.source)
        && let Some(error) = &source.v2_error
    {
        return Err(Failure::new(Exit::Degraded, "the backup has only the v3 data")
            .cause(error)
            .hint(offline_command(source.host.as_deref())));
    }
    Ok(Exit::Done)
}

/// `None`: the backup is not of Kubernetes, or has its keys.
fn describe_missing_kubernetes_keys(manifest: &Manifest) -> Option<String> {
    let data = manifest.client_data();
    let files = manifest.attachments.files.as_ref();

    let mut missing = Vec::new();
    if data.kubernetes && !files.is_some_and(|files| files.has_kubernetes_keys) {
        missing.extend(["CA", "keys"]);
    }
    if !data.encryption_keys.is_empty() && !files.is_some_and(|files| files.has_encryption_config) {
        missing.push("encryption configuration");
    }
    if missing.is_empty() {
        return None;
    }

    let advice = match files {
        Some(_) => "`backups.files` did not find them on the etcd hosts, so save them separately.",
        None => "To include them, set `backups.files` in the inventory.",
    };
    Some(format!("Backups lack the {} of Kubernetes. {advice}", and_list(&missing)))
}

async fn has_survivor(settings: &Settings, transport: &RealTransport) -> bool {
    !rank_survivors(&choose::observe_members(settings, transport).await).is_empty()
}

/// Asks for the host that `--offline` stops. Followers come first, because stopping one causes no election.
async fn choose_host(
    context: &Context,
    options: &ActOptions,
    settings: &Settings,
    transport: &RealTransport,
) -> Result<String, Failure> {
    let names: Vec<&str> = settings.cluster.hosts.iter().map(|host| host.name.as_str()).collect();

    let missing =
        Failure::usage("--offline needs the host to stop and back up").hint(offline_command(names.first().copied()));
    if names.is_empty() || options.yes || options.is_dry_run() || !can_prompt() {
        return Err(missing);
    }

    let observed = choose::observe_members(settings, transport).await;
    let state = |name: &str| match observed.on_host(name) {
        None => (4, "not a member"),
        Some(state) => match state.standing {
            MemberHealth::Healthy if state.member.as_ref().map(|member| member.id) == observed.leader => {
                (1, "healthy, leader")
            }
            MemberHealth::Healthy => (0, "healthy"),
            MemberHealth::Unhealthy => (2, "unhealthy"),
            MemberHealth::Unreachable => (3, state.status_label_from_port()),
        },
    };

    let mut rows: Vec<(String, String)> =
        names.iter().map(|name| ((*name).to_owned(), state(name).1.to_owned())).collect();
    rows.stable_sort_by_key(|(name, _)| state(name).0);
    let chosen = choose::select_one(context, options, "Host to stop and back up", &rows, missing).await?;
    Ok(rows.swap_remove(chosen).0)
}

fn offline_command(host: Option<&str>) -> Command {
    let command = etcdops("backup").arg("--offline");
    match host {
        Some(host) => command.arg(host),
        None => command.placeholder("HOST"),
    }
}

/// Only after the first backup to these keys: a machine that takes backups need not have the private key.
fn warn_without_key(context: &Context, stored: &[StoredBackup], transport: &RealTransport) {
    let Some(backup_store) = transport.backup_store() else { return };
    let to = |backup: &StoredBackup| backup.manifest.encrypted.as_ref().map(|encrypted| encrypted.to.clone());
    let Some((newest, older)) = stored.split_first() else {
        return;
    };
    if to(newest).is_none() || older.iter().any(|backup| to(backup) == to(newest)) {
        return;
    }
    if let Err(error) = backup_store.can_decrypt(newest) {
        let ui = &context.ui;
        ui.warn(&format!("this machine cannot decrypt the backup: {}", error.message));
        ui.hint(Hint::when(
            "test the private key before a recovery needs it",
            etcdops("backups verify").arg("--identity").placeholder("FILE"),
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd_files::ClientData;
    use crate::etcd_files::kubernetes::Encryption;
    use crate::etcd_files::manifest::attachments::SavedFiles;
    use crate::etcd_files::manifest::tests::sample_manifest;

    #[test]
    fn the_reminder_names_only_what_is_missing() {
        let mut manifest = sample_manifest("b", jiff::Timestamp::UNIX_EPOCH);
        assert_eq!(describe_missing_kubernetes_keys(&manifest), None);

        let encryption_keys = vec![Encryption::of(b"k8s:enc:aescbc:v1:key1:data").unwrap()];
        manifest.content.clients = Some(ClientData { kubernetes: true, encryption_keys, ..ClientData::default() });
        let reminder = describe_missing_kubernetes_keys(&manifest).unwrap();
        assert!(reminder.contains("CA, keys and encryption configuration") && reminder.contains("`backups.files`"));

        let files = SavedFiles { has_kubernetes_keys: true, has_encryption_config: true, ..SavedFiles::default() };
        manifest.attachments.files = Some(files);
        assert_eq!(describe_missing_kubernetes_keys(&manifest), None);
    }
}
