//! `etcdops history`: saves a snapshot, and lists the deletions and overwrites in its key history with the commands that undo them.

use std::cmp::Reverse;

use super::backups::get::{ambiguous, check_namespace};
use super::backups::keys::{SelectionArgs, key_parser, resolve_key};
use super::backups::reader::{BackupReader, unreadable};
use super::backups::revision::described;
use crate::base::hint::etcdops;
use crate::base::id::RunId;
use crate::base::printable::escape_key;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::connect::RealTransport;
use crate::etcd_files::keys::{DatabasePart, Selection};
use crate::etcd_files::{Agreement, BackupList, How, StoredBackup};
use crate::observe::losses::UnexplainedLoss;
use crate::observe::{Depth, observe};
use crate::op::backup_store::TakeSnapshot;
use crate::op::{BackupStoreOp, Fault};
use crate::procedures::keys::history::{HistoryQuery, Listing, search};
use crate::procedures::keys::lookup::{Among, Found, find};
use crate::session::calls::call_backup_store;
use crate::session::remembered::last_record;
use crate::session::settings::Settings;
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
            let name = save(context, &settings, &context.connect(&settings).await?).await?;
            (BackupReader::of(context, settings)?, name)
        }
    };
    let kept = reader.find(Some(&name))?;
    let manifest = &kept.manifest;
    ui.status(Some("Reading the history"));
    let source = reader.open(&kept, None)?;
    let damaged = |damage| unreadable(&manifest.name, &damage);
    let (selection, similar) = select(ui, args, &source, &manifest.name)?;
    let query = HistoryQuery::for_backup(manifest, &source, &selection).map_err(damaged)?;
    let is_one_key = selection.key.is_some();
    let listing = Listing { limit: usize::from(args.rows), all: args.all || is_one_key, by_revision: is_one_key };
    let taken = (matches!(manifest.how, How::Live | How::History) && !manifest.is_altered()).then_some(manifest.taken);
    let history = search(&source, &query, listing, taken).map_err(damaged)?;
    ui.status(None);
    let older = older_backup(&reader.backup_list, &kept, *query.revisions.start());
    let similar = similar.as_deref();
    HistoryView { backup: &manifest.name, query: &query, history: &history, similar, older, now: context.now() }
        .show(ui);
    Ok(Exit::Done)
}

/// The keys that resemble a key which the backup never had.
type Similar = Option<Vec<Vec<u8>>>;

fn select(ui: &Ui, args: &HistoryArgs, source: &DatabasePart, backup: &str) -> Result<(Selection, Similar), Failure> {
    let damaged = |damage| unreadable(backup, &damage);
    let selection = args.keys.resolve(ui, &[source], Among::History).map_err(damaged)?;
    let Some(key) = &args.key else { return Ok((selection, None)) };
    let name = resolve_key(ui, key, args.keys.escaped, source, Among::History).map_err(damaged)?;
    match find(source, &name, args.keys.namespace.as_deref(), Among::History).map_err(damaged)? {
        Found::Key(key) => Ok((Selection { key: Some(escape_key(&key)), ..Selection::default() }, None)),
        Found::Missing(similar) => Ok((Selection { key: Some(name), ..selection }, Some(similar))),
        Found::Ambiguous(keys) => Err(ambiguous(&name, &described(backup, None), &keys)),
    }
}

/// The newest backup of the same cluster whose history begins before `oldest`.
fn older_backup<'s>(backup_list: &'s BackupList, kept: &StoredBackup, oldest: u64) -> Option<&'s str> {
    let mut manifests = backup_list.backups.iter().map(|other| &other.manifest);
    let older = manifests.find(|other| {
        let is_same = other.source.cluster_id == kept.manifest.source.cluster_id && other.name != kept.manifest.name;
        is_same && other.is_good() && !other.is_altered() && *other.revisions().start() < oldest
    });
    older.map(|other| other.name.as_str())
}

/// Saves a history snapshot in the backup store, and returns its name. It needs no quorum, and runs no retention rules.
pub(super) async fn save(context: &Context, settings: &Settings, transport: &RealTransport) -> Result<String, Failure> {
    let (ui, cluster) = (&context.ui, &settings.cluster);
    if cluster.backup_store_dir().is_none() {
        return Err(Failure::usage(format!("{} has no backup store", cluster.name))
            .hint("set one in the inventory: backups: {store: DIR}"));
    }
    ui.status(Some("Saving a snapshot"));
    let observed = observe(cluster, transport, settings.query_timeout(), Depth::Brief).await;
    let name = format!("{}-history", RunId::new(context.now()));
    let mut failure = Failure::refused(format!("cannot save a snapshot: no member of {} responds", cluster.name));
    for member in sources(&observed) {
        let take = TakeSnapshot {
            name: name.clone(),
            endpoint: member.endpoint.clone(),
            host: member.host.clone(),
            agreement: doubt(&cluster.name),
            run: None,
            step: None,
        };
        match call_backup_store(transport, BackupStoreOp::SaveHistory(take), cluster.call_timeout).await {
            Ok(_) => {
                ui.status(None);
                ui.info(&format!("Saved a snapshot, so compaction cannot remove this history.\nBackup: {name}\n\n"));
                if !observed.quorum_verified {
                    let source = member.host.as_deref().unwrap_or(&member.endpoint);
                    ui.warn(&format!(
                        "quorum is not confirmed, so the snapshot of {source} may lack the latest writes. Restoring keys needs quorum."
                    ));
                }
                return Ok(name);
            }
            Err(error) if error.fault == Fault::DiskFull || error.is_local() => {
                return Err(
                    Failure::from_error(Exit::Refused, &error).hint("check the backup store: etcdops config check")
                );
            }
            Err(error) => failure = Failure::from_error(Exit::Refused, &error),
        }
    }
    Err(failure.hint(format!(
        "check the cluster: {}\nor copy a member's data: {}\nthen read that copy: {}",
        etcdops("health"),
        etcdops("backup").arg("--offline").placeholder("HOST"),
        etcdops("history").arg("--backup").placeholder("BACKUP")
    )))
}

/// The voters that respond, the newest data first. The leader has more load, so it comes after its equals.
fn sources(observed: &Observed) -> Vec<&MemberState> {
    let is_source = |state: &&MemberState| {
        let is_foreign = state.cluster_id.zip(observed.cluster_id).is_some_and(|(own, cluster)| own != cluster);
        state.standing != MemberHealth::Unreachable
            && !is_foreign
            && state.member.as_ref().is_none_or(|member| !member.learner)
    };
    let mut found: Vec<&MemberState> = observed.members.iter().filter(is_source).collect();
    found.sort_by_key(|state| {
        (state.standing != MemberHealth::Healthy, Reverse(state.revision), state.role == Some(Role::Leader))
    });
    found
}

/// Marks the snapshot as suspect if `health` has found that the members may have different data.
fn doubt(cluster: &str) -> Option<Agreement> {
    let record = last_record(cluster)?;
    if record.findings.iter().any(UnexplainedLoss::is_revision_drop) {
        return Some(Agreement::Disputed);
    }
    record.hashes.difference.map(|_| Agreement::Unknown)
}
