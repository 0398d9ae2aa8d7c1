//! `etcdops history`: saves a snapshot, and lists the deletions and overwrites in its key history with the commands that undo them.

use crate::backup_list::{BackupList, StoredBackup};
use crate::base::printable::escape_key;
use crate::etcd_files::BackupMethod;
use crate::etcd_files::keys::{DatabasePart, Selection};
use crate::procedures::keys::history::{HistoryQuery, Listing, search};
use crate::procedures::keys::lookup::{Among, Found, find};
use crate::session::backups::history_snapshot;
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
    /// Show this many changes
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub rows: u16,
}

pub async fn run(context: &Context, args: &HistoryArgs) -> Result<Exit, Failure> {
    let ui = &context.ui;
    args.key.iter().try_for_each(|key| check_namespace(key, args.keys.namespace.as_deref()))?;

    let (reader, name) = match &args.backup {
        Some(name) => (BackupReader::new(context, &[Some(name)]).await?, name.clone()),
        None => {
            let settings = context.settings().await?;
            let name = history_snapshot::save(context, &settings, &context.connect(&settings).await?).await?;
            (BackupReader::for_cluster(context, settings)?, name)
        }
    };
    let backup = reader.find(Some(&name))?;
    let manifest = &backup.manifest;

    ui.set_status(Some("Reading the history"));
    let source = reader.open(&backup, None)?;
    let damaged = |damage| unreadable_backup_error(&manifest.name, &damage);
    let (selection, similar) = select(ui, args, &source, &manifest.name)?;
    let query = HistoryQuery::for_backup(manifest, &source, &selection).map_err(damaged)?;

    let is_one_key = selection.key.is_some();
    let listing = Listing { limit: usize::from(args.rows), all: args.all || is_one_key, by_revision: is_one_key };
    let taken = (matches!(manifest.how, BackupMethod::Live | BackupMethod::History) && !manifest.is_altered())
        .then_some(manifest.taken);
    let history = search(&source, &query, listing, taken).map_err(damaged)?;
    ui.set_status(None);

    let older = older_backup(&reader.backup_list, &backup, *query.revisions.start());
    let similar = similar.as_deref();
    HistoryView { backup: &manifest.name, query: &query, history: &history, similar, older, now: context.now() }
        .show(ui);
    Ok(Exit::Done)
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
