//! `restore-keys`: runs the runbook of that name, and shows the keys that it would write.

use serde_json::{Value, json};
use tokio::task::block_in_place;

use crate::backup_list::StoredBackup;
use crate::base::hint::{Hint, etcdops};
use crate::base::id::{RunId, RunIdError, resolve};
use crate::base::moment::Moment;
use crate::base::printable::escape_key;
use crate::cluster::host::ClusterConfig;
use crate::connect::RealTransport;
use crate::engine::plan::types::Plan;
use crate::engine::run::begin::begin_run;
use crate::op::CallError;
use crate::procedures::backup::store::{BackupStore, is_path};
use crate::procedures::keys::restore::KeyRestorer;
use crate::session::act::closing::InventoryUpdate;
use crate::session::act::restored_keys::find_restore_action;
use crate::session::act::{ConfirmMode, confirm_and_execute, make_plan, non_empty_parameters, show_plan};
use crate::session::backups::point::{find_revision, warn_of_mismatch};
use crate::session::backups::reader::{
    BackupReader, report_backup_file, require_v3_data, resolve_file_path, unusable_file_error,
};
use crate::session::backups::revision;
use crate::session::backups::selection::{SelectionArgs, key_parser};
use crate::session::backups::{self, history_snapshot};
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::inventory_change::UpdateMode;
use crate::session::runs::run_retention;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::ui::line_buffer::LineBuffer;
use crate::ui::text;

/// Keys that are shown without `-v`.
const FEW: usize = 20;

#[derive(Clone, Debug, clap::Args)]
pub struct RestoreKeysArgs {
    /// Key to restore (or use --prefix or --namespace)
    #[arg(id = "wanted_key", value_name = "KEY", value_parser = key_parser(), conflicts_with_all = ["prefix", "namespace"])]
    pub key: Option<String>,
    /// Restore from this backup or snapshot file
    #[arg(long, value_name = "BACKUP|FILE", required_unless_present_any = ["undo", "revision", "at", "change"])]
    pub from: Option<String>,
    /// Restore the keys as of this revision. Without --from, a snapshot is saved first
    #[arg(long, value_name = "REVISION", conflicts_with = "undo", value_parser = revision::parser())]
    pub revision: Option<u64>,
    /// Restore the keys as of this time, from the changes of `backup --follow`
    #[arg(long, value_name = "TIME", conflicts_with_all = ["undo", "revision"], value_parser = Moment::parse)]
    pub at: Option<Moment>,
    /// Revert only the change that 'history' lists at this revision
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["undo", "revision", "at", "delete_extra"], value_parser = revision::parser())]
    pub change: Option<u64>,
    /// With --change, also revert the keys that were written since
    #[arg(long, requires = "change", conflicts_with_all = ["undo", "revision", "at", "delete_extra"])]
    pub overwrite: bool,
    /// With --change, revert only the transaction at that revision
    #[arg(long, requires = "change", conflicts_with_all = ["undo", "revision", "at", "delete_extra"])]
    pub single: bool,
    /// With --change, allow reverting only some keys of a transaction
    #[arg(long, requires = "change", conflicts_with_all = ["undo", "revision", "at", "delete_extra"])]
    pub partial: bool,
    /// Undo an earlier run of restore-keys
    #[arg(long, value_name = "RUN", conflicts_with_all = ["wanted_key", "from", "prefix", "namespace", "escaped", "delete_extra", "leased"])]
    pub undo: Option<String>,
    #[command(flatten)]
    pub keys: SelectionArgs,
    /// Also delete selected keys that are not in the backup
    #[arg(long)]
    pub delete_extra: bool,
    /// Also restore leased keys, such as events and locks. They will no longer expire
    #[arg(long)]
    pub leased: bool,
    /// Skip the backup before overwriting or deleting keys
    #[arg(long)]
    pub no_backup: bool,
    #[command(flatten)]
    pub act: ActOptions,
}

pub async fn run(context: &Context, args: &RestoreKeysArgs) -> Result<Exit, Failure> {
    let ui = &context.ui;
    let settings = context.settings().await?;
    let Some(backup_store) = BackupStore::for_cluster(&settings.cluster) else {
        return Err(Failure::usage(format!("{} has no backup store", settings.cluster.name))
            .hint(Hint::repair("set one in the inventory: backups: {store: DIR}")));
    };

    let restorer = KeyRestorer(&backup_store);
    let take_backup = ("take_backup", json!(args.no_backup.then_some(false)));
    if args.undo.is_none() {
        check_selection(&settings.cluster, args)?;
    }
    let record = args.undo.as_deref().map(|run| undo_record(&backup_store, run)).transpose()?;

    let transport = context.connect(&settings).await?;
    let (source, runbook, parameters) = match record {
        Some(record) => {
            let parameters = non_empty_parameters([("of", json!(record.manifest.name)), take_backup]);
            (Some(record), "undo-restore-keys", parameters)
        }
        None => {
            let (name, revision) = choose_source(context, &settings, &transport, args).await?;
            let args = &RestoreKeysArgs { revision, ..args.clone() };
            // The transport keeps an unpacked file for the run.
            let (name, source) =
                backup(transport.backup_store().unwrap_or(&backup_store), &settings.cluster, &name, args)?;
            if let Some((backup, wanted)) = source.as_ref().zip(args.revision.or(args.change)) {
                warn_of_mismatch(ui, backup, wanted);
            }
            // The plan warns about a backup of the store.
            if let Some(file) = &source
                && is_path(&name)
            {
                report_backup_file(ui, &file.manifest);
            }
            (source, "restore-keys", parameters(&name, args, take_backup))
        }
    };

    context.ensure_key_for_backup(&settings, &transport, source.as_ref()).await?;
    ui.set_status(Some("Comparing the cluster with the backup"));
    let plan = make_plan(context, &args.act, &settings, &transport, runbook, &parameters).await?;
    ui.set_status(None);
    show_plan(context, &args.act, &plan, &transport).await?;

    let only_shown = args.act.is_dry_run();
    if !ui.is_json() {
        print_differences(context, restorer, &plan, only_shown)
            .map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    }

    if only_shown {
        // A saved plan still needs its key list when it is applied.
        if args.act.plan_out.is_none() {
            restorer.delete_list(&plan.run);
        }
        return Ok(Exit::Done);
    }

    let inventory = InventoryUpdate { settings: &settings, update: UpdateMode::Suggest };
    let ended =
        confirm_and_execute(context, ConfirmMode::from_yes_flag(args.act.yes), &plan, &transport, begin_run, inventory)
            .await;
    run_retention::prune(context, &settings);

    let is_over = |failure: &Failure| matches!(failure.exit, Exit::Declined | Exit::Refused);
    if ended.as_ref().is_err_and(is_over) {
        restorer.delete_list(&plan.run);
    }
    ended.map(|()| Exit::Done)
}

/// The backup to read, and its revision if that is not its last one.
async fn choose_source(
    context: &Context,
    settings: &Settings,
    transport: &RealTransport,
    args: &RestoreKeysArgs,
) -> Result<(String, Option<u64>), Failure> {
    if let Some(at) = &args.at {
        let mut reader = BackupReader::for_cluster(context, settings.clone());
        let base = reader.find_base(args.from.as_deref(), at).await?;
        context.ensure_key_for_backup(settings, transport, Some(&base)).await?;
        let revision = find_revision(&context.ui, &reader.backup_store(&base.manifest.name), &base, at)?;
        return Ok((base.manifest.name, Some(revision)));
    }
    if let Some(name) = &args.from {
        return Ok((name.clone(), args.revision));
    }

    let saved = history_snapshot::save(context, settings, transport).await?;
    let store = backups::read_backup_list(&settings.cluster)?;
    // A change is undone from the revision before it.
    let wanted = args.revision.or(args.change.map(|change| change - 1)).unwrap_or_default();
    let chosen = store.find(&saved).map(|snapshot| revision::choose_backup(&store, snapshot, wanted));

    // The cluster has compacted that revision, but the follower has stored it.
    let followed = chosen.filter(|backup| backup.chain.is_some() && !backup.manifest.may_have_wrong_data());
    Ok((followed.map_or(saved, |backup| backup.manifest.name.clone()), args.revision))
}

/// The name or absolute path of the backup to restore from. The plan reports a backup that is not in the store.
fn backup(
    backup_store: &BackupStore,
    cluster: &ClusterConfig,
    name: &str,
    args: &RestoreKeysArgs,
) -> Result<(String, Option<StoredBackup>), Failure> {
    let backup_list = backups::read_backups_for(cluster, Some(name))?;
    let found = match resolve_file_path(&backup_list, name) {
        Some(path) => {
            let path = std::path::absolute(&path).map_or(path, |absolute| absolute.display().to_string());
            Some(block_in_place(|| backup_store.open_file(&path)).map_err(|error| unusable_file_error(name, &error))?)
        }
        None => backup_list.find(name).cloned(),
    };
    found.as_ref().map_or(Ok(()), require_v3_data)?;
    if let Some((backup, wanted)) = found.as_ref().zip(args.revision)
        && !backup.revisions().contains(&wanted)
    {
        revision::check_available(&backups::read_backup_list(cluster)?, backup, wanted, "--from")?;
    }
    Ok((found.as_ref().map_or(name, |backup| &backup.manifest.name).to_owned(), found))
}

fn check_selection(cluster: &ClusterConfig, args: &RestoreKeysArgs) -> Result<(), Failure> {
    if args.change.is_some() || args.key.is_some() || args.keys.prefix.is_some() || args.keys.namespace.is_some() {
        return Ok(());
    }
    let backup_list = backups::read_backup_list(cluster)?;
    let hint = match &args.from {
        None => Hint::when("list the recent deletions", etcdops("history")),
        Some(name) if backup_list.find(name).is_some() || resolve_file_path(&backup_list, name).is_some() => {
            Hint::when("list the keys in the backup", etcdops("backups keys").arg(name))
        }
        Some(name) => Hint::when(format!("backup {name} was not found"), etcdops("backups list")),
    };
    Err(Failure::usage("no keys selected: give a KEY, --prefix or --namespace").hint(hint))
}

/// `run` may be abbreviated, as for `runs show`.
fn undo_record(backup_store: &BackupStore, run: &str) -> Result<StoredBackup, Failure> {
    let records = backup_store.undoable();
    let runs: Vec<RunId> = records.iter().filter_map(|record| record.manifest.name.parse().ok()).collect();
    let name = match resolve(run, &runs) {
        Err(error @ RunIdError::Ambiguous { .. }) => return Err(Failure::from_error(Exit::Usage, &error)),
        resolved => resolved.ok().map(RunId::as_str),
    };
    records.into_iter().find(|record| Some(record.manifest.name.as_str()) == name).ok_or_else(|| {
        let hint = runs.first().map_or_else(
            || Hint::when("list the runs", etcdops("runs list")),
            |newest| Hint::when("to undo the latest run", etcdops("restore-keys").arg("--undo").arg(newest)),
        );
        Failure::refused(format!("cannot undo run {run}: no undo record found in the backup store"))
            .cause("Each run of restore-keys that writes keys has a record for at least 14 days.")
            .hint(hint)
    })
}

fn parameters(backup: &str, args: &RestoreKeysArgs, take_backup: (&str, Value)) -> Parameters {
    non_empty_parameters([
        (if is_path(backup) { "file" } else { "backup" }, json!(backup)),
        ("revision", json!(args.revision)),
        ("change", json!(args.change)),
        ("overwrite", json!(args.overwrite.then_some(true))),
        ("single", json!(args.single.then_some(true))),
        ("partial", json!(args.partial.then_some(true))),
        ("key", json!(args.key)),
        ("prefix", json!(args.keys.prefix)),
        ("namespace", json!(args.keys.namespace)),
        ("escaped", json!(args.keys.escaped.then_some(true))),
        ("delete_extra", json!(args.delete_extra.then_some(true))),
        ("leased", json!(args.leased.then_some(true))),
        take_backup,
    ])
}

/// Prints the keys that the plan changes: `+` for a new key, `~` for a changed value, `-` for a deleted key.
fn print_differences(
    context: &Context,
    restorer: KeyRestorer<'_>,
    plan: &Plan,
    is_result: bool,
) -> Result<(), CallError> {
    let ui = &context.ui;
    let list = find_restore_action(plan).map(|action| action.list);
    let listed = list.map(|list| restorer.open_list(&plan.run, &list)).transpose()?;
    let Some(mut listed) = listed.flatten() else {
        return Ok(());
    };

    let most = if ui.options.verbose > 0 { usize::MAX } else { FEW };
    let mut lines = LineBuffer::new(|lines| if is_result { ui.data(lines) } else { ui.eprint(lines) });
    let mut count = 0;
    while let Some(difference) = listed.next_difference()? {
        if !difference.is_final() {
            continue;
        }
        count += 1;
        if count == 1 {
            lines.push("\nKeys".to_owned());
        }
        if count <= most {
            lines.push(format!("  {} {}", difference.sign(), escape_key(&difference.key)));
        }
    }

    if count > most {
        lines.push(format!("  … and {}; -v shows all", text::count(count - most, "more key")));
    }
    Ok(())
}
