//! `etcdops history`: saves a snapshot, and lists the deletions and overwrites in its key history with the commands that undo them.

use crate::backup_list::chain::Chain;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::moment::Moment;
use crate::base::printable::escape_key;
use crate::etcd_files::BackupMethod;
use crate::etcd_files::keys::{DatabasePart, Selection};
use crate::procedures::keys::history::{HistoryQuery, Listing, search};
use crate::procedures::keys::lookup::{Among, Found, find};
use crate::session::backups::history_snapshot;
use crate::session::backups::point::{wait_for_follower, warn_of_mismatch};
use crate::session::backups::reader::{BackupReader, unreadable_backup_error};
use crate::session::backups::revision::describe_backup;
use crate::session::backups::selection::{SelectionArgs, key_parser, resolve_key};
use crate::session::backups::selection::{ambiguous_name_error, check_namespace};
use crate::session::{Context, Exit, Failure};
use crate::ui::Ui;
use crate::ui::history_view::HistoryView;

#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("namespace", |namespace| namespace.short('n')))]
pub struct HistoryArgs {
    /// List every change of this key, or of the Kubernetes object TYPE/NAME
    #[arg(id = "wanted_key", value_name = "KEY", value_parser = key_parser(), conflicts_with = "prefix")]
    pub key: Option<String>,
    #[command(flatten)]
    pub keys: SelectionArgs,
    /// Also list routine traffic and changes that were undone
    #[arg(long)]
    pub all: bool,
    /// Read this backup or snapshot file instead of taking a snapshot
    #[arg(long, value_name = "BACKUP|FILE")]
    pub backup: Option<String>,
    /// Read the changes that `backup --follow` has stored around this time, from one base to the next
    #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
    pub at: Option<Moment>,
    /// Show this many changes
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub rows: u16,
}

pub async fn run(context: &Context, args: &HistoryArgs) -> Result<Exit, Failure> {
    let ui = &context.ui;
    args.key.iter().try_for_each(|key| check_namespace(key, args.keys.namespace.as_deref()))?;

    let (reader, backup) = choose_backup(context, args).await?;
    let manifest = &backup.manifest;
    warn_of_mismatch(ui, &backup, backup.last_revision());

    ui.set_status(Some("Reading the history"));
    let source = reader.open(&backup, backup.chain.as_ref().map(|chain| chain.revision))?;
    let damaged = |damage| unreadable_backup_error(&manifest.name, &damage);
    let (selection, similar) = select(ui, args, &source, &manifest.name)?;
    let query = HistoryQuery::for_backup(manifest, &source, &selection).map_err(damaged)?;

    let is_one_key = selection.key.is_some();
    let listing = Listing { limit: usize::from(args.rows), all: args.all || is_one_key, by_revision: is_one_key };
    let taken = (matches!(manifest.how, BackupMethod::Live | BackupMethod::History) && !manifest.is_altered())
        .then(|| backup.chain.as_ref().map_or(manifest.taken, |chain| chain.last_write));
    let mut history = search(&source, &query, listing, taken).map_err(damaged)?;

    let revisions: Vec<u64> = history.rows.iter().map(|row| row.first).collect();
    history.set_exact_times(&reader.backup_store(&manifest.name).find_times(&backup, &revisions).map_err(damaged)?);
    ui.set_status(None);

    if let Some(Chain { revision, ends_early: Some(reason), .. }) = &backup.chain {
        ui.warn(&format!("the stored changes end at revision {revision}, because {reason}"));
    }

    let older = older_backup(reader.backup_list()?, &backup, *query.revisions.start());
    let similar = similar.as_deref();
    HistoryView { backup: &manifest.name, query: &query, history: &history, similar, older, now: context.now() }
        .show(ui);
    Ok(Exit::Done)
}

/// Without flags, this is the chain of a running follower, or else a new snapshot.
async fn choose_backup<'c>(
    context: &'c Context,
    args: &HistoryArgs,
) -> Result<(BackupReader<'c>, StoredBackup), Failure> {
    let named = args.backup.as_deref();
    if named.is_some() || args.at.is_some() {
        let mut reader = BackupReader::new(context, &[named]).await?;
        let backup = match &args.at {
            Some(at) => reader.find_base(named, at).await?,
            None => reader.find(named)?,
        };
        return Ok((reader, backup));
    }

    let settings = context.settings().await?;
    let now = context.now();
    if let Some(follower) = wait_for_follower(&settings.cluster, now).await {
        let reader = BackupReader::for_cluster(context, settings.clone());
        let base = follower.find_base(reader.backup_list()?);
        if let Some(base) = base.filter(|base| follower.confirmed_for(base).is_some_and(|until| until >= now)).cloned()
        {
            context.ui.info(&format!("The follower has stored this history.\nBackup: {}\n\n", base.manifest.name));
            return Ok((reader, base));
        }
    }

    let name = history_snapshot::save(context, &settings, &context.connect(&settings).await?).await?;
    let reader = BackupReader::for_cluster(context, settings);
    let backup = reader.find(Some(&name))?;
    Ok((reader, backup))
}

/// The keys that resemble a key which the backup never had.
type Similar = Option<Vec<Vec<u8>>>;

fn select(ui: &Ui, args: &HistoryArgs, source: &DatabasePart, backup: &str) -> Result<(Selection, Similar), Failure> {
    let damaged = |damage| unreadable_backup_error(backup, &damage);
    let selection = args.keys.resolve(ui, &[source], Among::History).map_err(damaged)?;
    let Some(key) = &args.key else { return Ok((selection, None)) };
    let name = resolve_key(ui, key, args.keys.escaped, source, Among::History).map_err(damaged)?;
    match find(source, &name, args.keys.namespace.as_deref(), Among::History).map_err(damaged)? {
        Found::Key(key) => Ok((Selection { key: Some(escape_key(&key)), ..Selection::default() }, None)),
        Found::Missing(similar) => Ok((Selection { key: Some(name), ..selection }, Some(similar))),
        Found::Ambiguous(keys) => Err(ambiguous_name_error(&name, &describe_backup(backup, None), &keys)),
    }
}

/// The newest backup of the same cluster whose history begins before `oldest`.
fn older_backup<'s>(backup_list: &'s BackupList, backup: &StoredBackup, oldest: u64) -> Option<&'s str> {
    let mut manifests = backup_list.backups.iter().map(|other| &other.manifest);
    let older = manifests.find(|other| {
        let is_same =
            other.source.cluster_id == backup.manifest.source.cluster_id && other.name != backup.manifest.name;
        is_same && other.is_good() && !other.is_altered() && *other.revisions().start() < oldest
    });
    older.map(|other| other.name.as_str())
}
