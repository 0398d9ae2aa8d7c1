//! `etcdops recover`: examines the remaining data, lists the recovery methods with their losses, and runs the chosen
//! one.

mod chain;
mod disable_auth;
mod file;
mod flags;
mod from_backup;
mod from_copy;
mod full;
mod guided;
mod known_backups;
mod kubeadm_backup;
mod lost_members;
mod missing_files;
mod new_ca;
mod off_site;
mod reassess;
mod replay;
mod salvage;
mod statefulset;
mod survey;
mod survivor_then_restore;

use serde_json::json;

use self::survey::Survey;
use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::base::moment::Moment;
use crate::cluster::member::Id;
use crate::cluster::observed::Observed;
use crate::cluster::old_data_place::OldDataPlace;
use crate::connect::RealTransport;
use crate::playground::drill;
use crate::procedures::recovery::method::{Flag, Method};
use crate::session::act::{non_empty_parameters, plan_and_run_on};
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::runs::takeover::FailedRecoveries;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure, runs};
use crate::ui::{Format, can_prompt};

/// The time limit for reading and verifying a backup.
const BACKUP_TIMEOUT: Span = Span::seconds(3600);

/// The arguments that `recover -h` shows. `--help` has all of them.
pub const MAIN_ARGUMENTS: [&str; 6] = ["full", "from_backup", "from_survivor", "plan", "yes", "dead"];

#[derive(Clone, Debug, Default, clap::Args)]
pub struct RecoverArgs {
    /// Regain quorum with the least loss, and repair or replace the other members
    ///
    /// It may use spare hosts, and ends with a backup.
    #[arg(long, group = "method")]
    #[arg(help_heading = "Recovery methods")]
    pub full: bool,
    /// Start the stopped members (no data loss)
    #[arg(long, group = "method")]
    #[arg(help_heading = "Recovery methods")]
    pub start: bool,
    /// Restore all members from a backup or snapshot file
    ///
    /// The default is the newest verified backup, local or off-site, with the changes that `backup --follow` has stored.
    #[arg(long, value_name = "NAME|FILE", num_args = 0..=1, default_missing_value = "", group = "method")]
    #[arg(help_heading = "Recovery methods")]
    pub from_backup: Option<String>,
    /// Restore the keys as of this revision, and raise the revision (default backup: the newest that has it)
    #[arg(long, value_name = "REVISION", value_parser = crate::session::backups::revision::parser())]
    #[arg(help_heading = "Flags for restores")]
    pub revision: Option<u64>,
    /// Restore the keys as of this time, from the changes of `backup --follow`: RFC 3339, a local time, or `10m ago`
    #[arg(long, value_name = "TIME", conflicts_with = "revision", value_parser = Moment::parse)]
    #[arg(help_heading = "Flags for restores")]
    pub at: Option<Moment>,
    /// Copy the keys into a new database, so that an older etcd can restore them. Drops key history
    #[arg(long)]
    #[arg(help_heading = "Flags for restores")]
    pub logical: bool,
    /// Restore only these hosts (comma-separated). Also for --force-new-cluster
    #[arg(long = "hosts", value_name = "HOST", value_delimiter = ',', num_args = 1..)]
    #[arg(help_heading = "Flags for restores")]
    pub members: Vec<String>,
    /// Restore on host NEW instead of OLD (repeatable)
    #[arg(long, value_name = "OLD=NEW", conflicts_with = "members")]
    #[arg(help_heading = "Flags for restores")]
    pub host_map: Vec<String>,
    /// Move the old data to `backups` (the store) or HOST:PATH first, to free disk space. etcd is stopped before the
    /// restore starts. Also for --full and --force-new-cluster
    #[arg(long, value_name = "PLACE")]
    #[arg(help_heading = "Flags for restores")]
    pub old_data_to: Option<OldDataPlace>,
    /// Upload the backup to each member, or once and let the others join it. `auto` uploads once if the cluster is down
    /// and the link is slow. Also for --full
    #[arg(long, value_name = "HOW", value_parser = ["auto", "once", "each"])]
    #[arg(help_heading = "Flags for restores")]
    pub upload: Option<String>,
    /// Raise the revision by N, so that watch clients resync (default: 1000000000, or twice the highest known revision
    /// if greater). Automatic if writes may be lost
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "0")]
    #[arg(help_heading = "Flags for restores")]
    pub bump_revision: Option<u64>,
    /// Do not raise the revision. Watch clients such as kube-apiserver must then be restarted. Also for
    /// --force-new-cluster and --put-back
    #[arg(long, conflicts_with = "bump_revision")]
    #[arg(help_heading = "Flags for restores")]
    pub no_bump_revision: bool,
    /// Rebuild the cluster from a surviving member
    ///
    /// The others then rejoin it. The default is the member with the newest data.
    #[arg(long = "force-new-cluster", value_name = "HOST", group = "method")]
    #[arg(num_args = 0..=1, default_missing_value = "")]
    #[arg(help_heading = "Recovery methods")]
    pub from_survivor: Option<String>,
    /// Restore all members from the database on HOST (default: the newest). Use this if addresses changed or only the
    /// WAL is corrupt
    #[arg(long, value_name = "HOST", num_args = 0..=1, default_missing_value = "", group = "method")]
    #[arg(help_heading = "Recovery methods")]
    pub from_copy: Option<String>,
    /// Restore with authentication disabled, if the root password is lost (with --from-copy or --from-backup)
    #[arg(long)]
    #[arg(help_heading = "Flags for restores")]
    pub disable_auth: bool,
    /// Create a new CA if the key of the old one is lost (with --from-backup or --full)
    #[arg(long)]
    #[arg(help_heading = "Flags for restores")]
    pub new_ca: bool,
    /// Restore the readable parts of corrupt data, as a last resort (comma-separated; default: all hosts with data)
    #[arg(long, value_name = "HOST", value_delimiter = ',', num_args = 0.., group = "method")]
    #[arg(help_heading = "Recovery methods")]
    pub salvage: Option<Vec<String>>,
    /// Move back data directories that an earlier run set aside (comma-separated; default: all that are intact)
    #[arg(long, value_name = "HOST", value_delimiter = ',', num_args = 0.., group = "method")]
    #[arg(help_heading = "Recovery methods")]
    pub put_back: Option<Vec<String>>,
    /// With --put-back, the cluster ID of the old data, if another cluster may have newer data
    #[arg(long, value_name = "ID", requires = "put_back")]
    #[arg(help_heading = "Recovery methods")]
    pub of_cluster: Option<Id>,
    /// Back up the rebuilt survivor, then restore all members from that backup with a new cluster ID
    #[arg(long)]
    #[arg(help_heading = "Flags for --force-new-cluster")]
    pub then_restore: bool,
    /// Revoke all leases before clients connect, which deletes their keys (default: only those of leader keys and locks)
    #[arg(long, conflicts_with = "keep_leases")]
    #[arg(help_heading = "Leases")]
    pub revoke_leases: bool,
    /// Revoke no leases. Old leader keys and locks are then held again
    #[arg(long)]
    #[arg(help_heading = "Leases")]
    pub keep_leases: bool,
    /// Abandon and fence a host that responds but cannot run etcd (repeatable). Its data can still be the source
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    pub without: Vec<String>,
    /// Update the endpoints in the inventory without asking
    #[arg(long)]
    pub write_inventory: bool,
    #[command(flatten)]
    pub act: ActOptions,
}

pub async fn run(context: &Context, args: &RecoverArgs) -> Result<Exit, Failure> {
    let method = args.method()?;
    if matches!(method, Method::Guided | Method::Full) && context.ui.options.format == Format::Nagios {
        return Err(Failure::usage("`recover` has no nagios output").hint(etcdops("health").args(["-o", "nagios"])));
    }

    // `apply` runs a saved plan like any other.
    let takes_over = args.act.plan_out.is_none() && !args.act.manual;
    // The temporary cluster is deleted afterwards, so no result or advice applies to it.
    let is_rehearsal = context.process_env().environment.get(drill::VARIABLE).is_some();
    let options = &ActOptions {
        write_inventory: args.write_inventory,
        takes_over,
        is_followed: is_rehearsal,
        ..args.act.clone()
    };

    let without_password = args.disable_auth.then(|| context.without_password());
    let context = without_password.as_ref().unwrap_or(context);

    let mut created_ca = None;
    loop {
        let mut settings = context.settings().await?;
        if let Some(set) = &settings.cluster.statefulset {
            let transport = &context.connect(&settings).await?;
            let restorer = &Restorer { context, options, settings: &settings, transport, without: &args.without };
            return Box::pin(statefulset::run(restorer, args, set)).await;
        }

        Box::pin(lost_members::add_hosts(context, &mut settings, &method, &options.dead)).await?;
        args.check_named_hosts(&settings.cluster)?;
        if created_ca.is_none() {
            created_ca = Box::pin(missing_files::restore(context, &settings, args, &method)).await?;
        }
        if let Some(ca) = &created_ca {
            ca.apply(&mut settings);
        }

        let settings = &settings;
        let transport = &context.connect(settings).await?;
        let may_create_ca = created_ca.is_none() && new_ca::may_restore_backup(&method);

        let restorer = &Restorer { context, options, settings, transport, without: &args.without };
        match Box::pin(run_method(restorer, args, method.clone(), None)).await {
            Err(failure) if failure.needs_new_plan && can_confirm_new_plan(options) => {
                context.ui.warn(&format!("{}. {}", failure.message, failure.causes.join(" ")));
                context.ui.eprint("\nPlanning again from the present state.\n");
            }
            Err(failure) if may_create_ca && new_ca::is_needed(&failure) => {
                context.ui.set_status(None);
                created_ca = Some(Box::pin(new_ca::replace_lost_key(context, settings, args, failure)).await?);
            }
            Err(failure) if is_rehearsal => return Err(Failure { hint: None, ..failure }),
            Err(failure) => return Err(Box::pin(reassess::advise(restorer, &method, failure)).await),
            ended => return ended,
        }
    }
}

fn can_confirm_new_plan(options: &ActOptions) -> bool {
    !options.yes && !options.is_dry_run() && can_prompt()
}

/// A runbook with its parameters.
struct RunbookCall {
    runbook: &'static str,
    parameters: Parameters,
}

/// What all parts of a recovery share. The one transport remembers the data that it has read, and the hosts that did
/// not respond.
#[derive(Clone, Copy)]
struct Restorer<'a> {
    context: &'a Context,
    options: &'a ActOptions,
    settings: &'a Settings,
    transport: &'a RealTransport,
    without: &'a [String],
}

impl Restorer<'_> {
    async fn act(&self, runbook: &str, parameters: &Parameters) -> Result<Exit, Failure> {
        plan_and_run_on(self.context, self.options, self.settings, self.transport, runbook, parameters).await?;
        Ok(Exit::Done)
    }

    /// The parameter that resumes what unfinished recoveries have paused.
    async fn collect_paused(&self) -> Parameters {
        let Self { context, options, settings, transport, .. } = *self;
        let cluster = &settings.cluster;

        let runs = runs::load_known_runs(context, cluster, &Observed::default(), &options.dead, transport).await;
        let attempts = FailedRecoveries::read(context, cluster, &runs, transport).await;
        non_empty_parameters([("paused", json!(attempts.find_paused(|host| !options.dead.contains(host))))])
    }
}

/// `survey`: the one from which the menu has offered this method.
async fn run_method(
    restorer: &Restorer<'_>,
    args: &RecoverArgs,
    method: Method,
    mut survey: Option<Survey>,
) -> Result<Exit, Failure> {
    let args = &mut args.clone();

    // The hosts that `--without` leaves get the members, unless other flags name the hosts.
    let names_hosts = !args.members.is_empty() || !args.host_map.is_empty();
    if method.accepts(Flag::Members) && !args.without.is_empty() && !names_hosts {
        args.members = Survey::reuse(restorer, survey.take()).await?.planner(restorer).list_voter_hosts();
        if args.members.is_empty() {
            return Err(Failure::usage("--without leaves no host of a member").hint("name the new hosts with --hosts"));
        }
    }

    let mut parameters = args.shared_parameters();
    match method {
        Method::Guided => Box::pin(guided::run(restorer)).await,
        Method::Full => Box::pin(full::run(restorer, args, survey)).await,
        Method::Start => restorer.act("recover-start", &restorer.collect_paused().await).await,
        Method::PutBack { hosts, of_cluster } => {
            let hosts = (!hosts.is_empty()).then(|| hosts.join(","));
            parameters.extend(non_empty_parameters([("hosts", json!(hosts)), ("of_cluster", json!(of_cluster))]));
            parameters.extend(restorer.collect_paused().await);
            restorer.act("recover-put-back", &parameters).await
        }
        Method::Survivor(host) => {
            let onto = args.hosts(&restorer.settings.cluster, &[])?;
            parameters.extend(non_empty_parameters([("survivor", json!(host)), ("onto", json!(onto))]));
            restorer.act("recover-from-survivor", &parameters).await
        }
        Method::SurvivorThenRestore(host) => {
            Box::pin(survivor_then_restore::run(restorer, args, host.as_deref())).await
        }
        Method::Backup(source) => Box::pin(from_backup::run(restorer, args, &source)).await,
        Method::DataDir(host) if args.disable_auth => {
            Box::pin(disable_auth::run(restorer, args, host.as_deref())).await
        }
        Method::DataDir(host) => Box::pin(from_copy::run(restorer, args, host.as_deref())).await,
        Method::Salvage(hosts) => Box::pin(salvage::run(restorer, args, &hosts)).await,
    }
}
