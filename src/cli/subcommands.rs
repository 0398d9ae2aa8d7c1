//! The commands, and the function that runs each of them.
//!
//! A command that only runs a runbook is made from the runbook's header. Any other has its variant and its arm here.

use clap::Subcommand;

use super::{build_command, examples, help};
use crate::commands;
use crate::commands::backups::BackupsCommand;
use crate::session::connection::etcd2;
use crate::session::{Context, Exit, Failure};

#[derive(Debug, Subcommand)]
pub(super) enum CliCommand {
    /// Check the cluster and every member
    ///
    /// Exits with 0 if the cluster is healthy, 10 if it is degraded, 11 if it has no quorum, and 12 if its state is
    /// unknown.
    ///
    /// --timeout DURATION limits the whole check (default: 10s). A slow member gets all of that time, unless it refuses
    /// the connection or its peers have lost it too.
    #[command(after_help = examples::HEALTH, alias = "status")]
    Health(commands::health::HealthArgs),
    /// Find out why the cluster is slow or keeps electing leaders
    ///
    /// Samples metrics, response times and hosts, reads the recent logs, and names the member and the cause. It writes
    /// nothing to etcd.
    #[command(after_help = examples::DIAGNOSE)]
    Diagnose(commands::diagnose::DiagnoseArgs),
    /// List members, even without quorum
    #[command(after_help = examples::MEMBERS)]
    Members,
    /// Discover a cluster and write its inventory
    #[command(after_help = examples::INIT)]
    Init(commands::init::InitArgs),
    /// Show the logs of all members, merged by time
    #[command(after_help = examples::LOGS)]
    Logs(commands::logs::LogsArgs),
    #[command(flatten)]
    Plain(commands::plain::PlainCommand),
    /// Upgrade etcd, one member at a time
    #[command(after_help = examples::UPGRADE)]
    Upgrade(commands::upgrade::UpgradeArgs),
    /// Downgrade etcd, one member at a time
    #[command(after_help = examples::DOWNGRADE)]
    Downgrade(commands::upgrade::UpgradeArgs),
    /// Add a member
    #[command(after_help = examples::ADD_MEMBER)]
    AddMember(commands::membership::AddMemberArgs),
    /// Remove a member and fence its host
    ///
    /// Fencing keeps etcd from starting on that host again.
    #[command(after_help = examples::REMOVE_MEMBER)]
    RemoveMember(commands::membership::RemoveArgs),
    /// Replace a member, on the same host or a new one
    ///
    /// The old member can be running or dead. The cluster must have quorum. If it does not, use 'etcdops recover'.
    #[command(after_help = examples::REPLACE_MEMBER)]
    ReplaceMember(commands::membership::ReplaceMemberArgs),
    /// Promote a learner to voter
    #[command(after_help = examples::PROMOTE_MEMBER)]
    PromoteMember(commands::membership::PromoteArgs),
    /// Change the peer URL of a member
    #[command(after_help = examples::UPDATE_MEMBER)]
    UpdateMember(commands::membership::UpdateArgs),
    /// List and disarm alarms
    #[command(after_help = examples::ALARMS)]
    Alarms(commands::alarms::AlarmsArgs),
    /// Show or change etcd's settings on all members
    ///
    /// Changes restart one member at a time, the leader last. If a member does not come back, its previous
    /// configuration is restored and the run stops.
    #[command(after_help = examples::SETTINGS)]
    Settings(commands::settings::SettingsArgs),
    /// Enable TLS, renew certificates, or replace the CA
    #[command(after_help = examples::CERTS)]
    Certs(commands::certs::CertsArgs),
    /// Match the size and version declared in the inventory
    #[command(after_help = examples::CONVERGE)]
    Converge(commands::converge::ConvergeArgs),
    /// Bootstrap a new cluster on hosts that have etcd installed
    ///
    /// With --discovery-srv DOMAIN, the members find each other through DNS SRV records, which are checked first.
    #[command(after_help = examples::CREATE_CLUSTER)]
    CreateCluster(commands::create_cluster::CreateClusterArgs),
    /// Recover from quorum loss or data loss (force-new-cluster)
    ///
    /// Without a recovery method, this command checks all hosts and backups, shows how much data each option loses,
    /// and asks you to choose.
    #[command(after_help = examples::RECOVER, mut_args(keep_short_help_short))]
    Recover(commands::recover::RecoverArgs),
    /// Take and verify a backup
    ///
    /// The backup is saved in the backup store on this machine. Use 'etcdops backups' to manage it.
    #[command(after_help = examples::BACKUP)]
    Backup(commands::backup::BackupArgs),
    /// Test a restore on a temporary local cluster
    #[command(after_help = examples::REHEARSE)]
    Rehearse(commands::rehearse::RehearseArgs),
    /// List, verify, prune, sync and inspect existing backups
    #[command(subcommand, after_help = examples::BACKUPS)]
    Backups(BackupsCommand),
    /// Show which key prefixes use the most space
    #[command(after_help = examples::TOP)]
    Top(commands::top::TopArgs),
    /// List recent deletions and overwrites, and how to undo them
    ///
    /// A snapshot is saved first, so that compaction cannot remove the old values. The snapshot does not count as a
    /// backup for retention or recovery, unless you name it.
    #[command(after_help = examples::HISTORY)]
    History(commands::history::HistoryArgs),
    /// Restore deleted or overwritten keys into the live cluster
    #[command(after_help = examples::RESTORE_KEYS)]
    RestoreKeys(commands::restore_keys::RestoreKeysArgs),
    /// Delete old data directories that earlier runs left on hosts
    #[command(after_help = examples::CLEAN)]
    Clean(commands::clean::CleanArgs),
    /// Run a built-in or custom runbook
    #[command(after_help = examples::RUN)]
    Run(commands::run::RunArgs),
    /// Show or save the plan of a runbook without running it
    #[command(after_help = examples::PLAN)]
    #[command(mut_args(hide_flags_of_a_run))]
    Plan(commands::run::RunArgs),
    /// Run a saved plan
    ///
    /// The plan runs exactly as saved. It is refused if the cluster has changed since.
    #[command(after_help = examples::APPLY)]
    Apply(commands::run::ApplyArgs),
    /// Resume an interrupted or failed run
    #[command(after_help = examples::RESUME)]
    Resume(commands::resume::ResumeArgs),
    /// List, show, report on or abandon runs
    #[command(subcommand, after_help = examples::RUNS)]
    Runs(commands::runs::RunsCommand),
    /// Show or validate the inventory
    #[command(subcommand, after_help = examples::CONFIG)]
    Config(commands::config::ConfigCommand),
    /// List, show, validate or create runbooks
    #[command(subcommand, after_help = examples::RUNBOOKS)]
    Runbooks(commands::runbooks::RunbooksCommand),
    /// Print a shell completion script
    Completions(commands::completions::CompletionsArgs),
    /// Run a temporary local cluster to try etcdops
    #[command(subcommand, after_help = examples::PLAYGROUND)]
    Playground(commands::playground::PlaygroundCommand),
    /// Show help for a command or topic
    #[command(after_help = examples::HELP)]
    Help(help::HelpArgs),
    /// Generate man pages and completion scripts
    #[command(subcommand, hide = true)]
    Generate(commands::generate::GenerateCommand),
}

/// `plan` has the arguments of `run`; those without an effect there are hidden.
fn hide_flags_of_a_run(argument: clap::Arg) -> clap::Arg {
    let has_no_effect = ["plan", "yes", "write_inventory"].contains(&argument.get_id().as_str());
    if has_no_effect { argument.hide(true) } else { argument }
}

/// `recover -h` must fit on one screen.
fn keep_short_help_short(argument: clap::Arg) -> clap::Arg {
    let is_main = commands::recover::MAIN_ARGUMENTS.contains(&argument.get_id().as_str());
    argument.hide_short_help(!is_main)
}

pub(super) async fn dispatch(context: &Context, command: &CliCommand) -> Result<Exit, Failure> {
    etcd2::run_behind_gate(context, async |context| Box::pin(run_command(context, command)).await).await
}

async fn run_command(context: &Context, command: &CliCommand) -> Result<Exit, Failure> {
    match command {
        CliCommand::Health(args) => commands::health::run(context, args).await,
        CliCommand::Diagnose(args) => commands::diagnose::run(context, args).await,
        CliCommand::Members => commands::members::run(context).await,
        CliCommand::Init(args) => match commands::init::run(context, args).await? {
            Some(context) => commands::health::run(&context, &commands::health::HealthArgs::default()).await,
            None => Ok(Exit::Done),
        },
        CliCommand::Logs(args) => commands::logs::run(context, args).await,
        CliCommand::Plain(typed) => commands::plain::run(context, typed).await,
        CliCommand::Upgrade(args) => commands::upgrade::run(context, args, false).await,
        CliCommand::Downgrade(args) => commands::upgrade::run(context, args, true).await,
        CliCommand::AddMember(args) => commands::membership::add(context, args).await,
        CliCommand::RemoveMember(args) => commands::membership::remove(context, args).await,
        CliCommand::ReplaceMember(args) => commands::membership::replace(context, args).await,
        CliCommand::PromoteMember(args) => commands::membership::promote(context, args).await,
        CliCommand::UpdateMember(args) => commands::membership::update(context, args).await,
        CliCommand::Alarms(args) => commands::alarms::run(context, args).await,
        CliCommand::Settings(args) => commands::settings::run(context, args).await,
        CliCommand::Certs(args) => commands::certs::run(context, args).await,
        CliCommand::Converge(args) => commands::converge::run(context, args).await,
        CliCommand::CreateCluster(args) => commands::create_cluster::run(context, args).await,
        CliCommand::Recover(args) => Box::pin(commands::recover::run(context, args)).await,
        CliCommand::Backup(args) => commands::backup::run(context, args).await,
        CliCommand::Rehearse(args) => commands::rehearse::run(context, args).await,
        CliCommand::Backups(args) => commands::backups::run(context, args).await,
        CliCommand::Top(args) => commands::top::run(context, args).await,
        CliCommand::History(args) => commands::history::run(context, args).await,
        CliCommand::RestoreKeys(args) => commands::restore_keys::run(context, args).await,
        CliCommand::Clean(args) => commands::clean::run(context, args).await,
        CliCommand::Run(args) => commands::run::run(context, args).await,
        CliCommand::Plan(args) => commands::run::plan(context, args).await,
        CliCommand::Apply(args) => commands::run::apply(context, args).await,
        CliCommand::Runs(args) => Box::pin(commands::runs::run(context, args)).await,
        CliCommand::Resume(args) => Box::pin(commands::resume::run(context, args)).await,
        CliCommand::Config(args) => commands::config::run(context, args).await,
        CliCommand::Runbooks(args) => commands::runbooks::run(context, args),
        CliCommand::Completions(args) => commands::completions::run(context, args),
        CliCommand::Playground(args) => commands::playground::run(context, args).await,
        CliCommand::Help(args) => help::run(&context.ui, args, &build_command()),
        CliCommand::Generate(args) => commands::generate::run(args, super::command()),
    }
}
