//! `etcdops top`: what fills the database, by prefix; live or in a backup, and how much has come since another backup.

use serde_json::{Value, json};

use crate::base::draft::{self, DirDraft};
use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::base::id::RunId;
use crate::base::printable::escape_key;
use crate::base::sort::StableSort;
use crate::etcd_files::keys::{DatabasePart, Selection, SpaceUsage, Weight, Weights, measure_space_usage};
use crate::op::{Call, CallTarget, EtcdOp, NoProgress};
use crate::procedures::keys::lookup::Among;
use crate::session::backups::reader::{BackupReader, unreadable_backup_error};
use crate::session::backups::selection::SelectionArgs;
use crate::session::connection::statefulset::load_pods_and_secrets;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;
use crate::ui::table::{Column, Table};
use crate::ui::text::{self, escape_invalid_utf8};

const SCHEMA: &str = "etcdops/top/v1";
/// The time limit of each response, not of the stream.
const TIMEOUT: Span = Span::seconds(30);
/// The file of the cluster's data.
const FILE: &str = "snapshot.db";
/// A key that uses this many bytes is listed even in the overview.
const LARGE_KEY: u64 = 1 << 20;

#[derive(Clone, Debug, clap::Args)]
pub struct TopArgs {
    /// Read this backup or snapshot file instead of the live cluster
    #[arg(long, value_name = "BACKUP|FILE")]
    pub backup: Option<String>,
    /// Also show growth since this backup or snapshot file
    #[arg(long = "compare", value_name = "BACKUP|FILE")]
    pub since: Option<String>,
    /// Group keys by this many path segments (default: 2, or one more than --prefix has)
    #[arg(long, value_name = "N")]
    pub depth: Option<usize>,
    /// Show this many prefixes
    #[arg(long, short = 'n', value_name = "N", default_value_t = 20)]
    pub rows: usize,
    #[command(flatten)]
    pub keys: SelectionArgs,
}

pub async fn run(context: &Context, args: &TopArgs) -> Result<Exit, Failure> {
    let names = [Some(args.backup.as_deref()), args.since.as_deref().map(Some)];
    let reader = BackupReader::new(context, &names.into_iter().flatten().collect::<Vec<_>>()).await?;
    let depth = args.depth.unwrap_or_else(|| {
        let own = args.keys.prefix.as_deref().unwrap_or_default().trim_matches('/');
        own.split('/').filter(|part| !part.is_empty()).count().max(1) + 1
    });

    let open = |name: &str| -> Result<(String, DatabasePart), Failure> {
        let backup = reader.find(Some(name))?;
        Ok((backup.manifest.name.clone(), reader.open(&backup, None)?))
    };
    let earlier = args.since.as_deref().map(open).transpose()?;

    let weighed = |name: &str, source: &DatabasePart, selection: &Selection| {
        context.ui.set_status(Some(&format!("Reading {name}")));
        let weights = measure_space_usage(source, selection, depth);
        context.ui.set_status(None);
        weights
    };
    let select_and_weigh = |name: &str, source: &DatabasePart| {
        let sources: Vec<&DatabasePart> = earlier.iter().map(|(_, source)| source).chain([source]).collect();
        let selection = args.keys.resolve(&context.ui, &sources, Among::History)?;
        weighed(name, source, &selection).map(|usage| (selection, usage))
    };

    let (selection, usage) = match args.backup.as_deref().map(open).transpose()? {
        Some((name, source)) => {
            select_and_weigh(&name, &source).map_err(|damage| unreadable_backup_error(&name, &damage))?
        }
        None => {
            let mut settings = reader.settings()?.clone();
            load_pods_and_secrets(&mut settings).await?;
            let dir = snapshot(context, &settings).await?;
            let source = DatabasePart::open(&dir.dir().join(FILE));
            source.and_then(|source| select_and_weigh("the cluster", &source)).map_err(|damage| {
                Failure::refused(format!("cannot read the snapshot of {}: {damage}", settings.cluster.name))
                    .hint(etcdops("health").arg("--deep"))
            })?
        }
    };

    let before = earlier
        .map(|(name, source)| {
            weighed(&name, &source, &selection).map_err(|damage| unreadable_backup_error(&name, &damage))
        })
        .transpose()?;
    show(context, args, &usage, before.as_ref().map(|before| &before.prefixes));
    Ok(Exit::Done)
}

/// A snapshot of the cluster, in a directory that is deleted when it is dropped; after a kill by the next command that
/// uses the backup store.
async fn snapshot(context: &Context, settings: &Settings) -> Result<DirDraft, Failure> {
    let transport = context.connect(settings).await?;
    let near = settings.cluster.backup_store_dir().filter(|dir| dir.is_dir());
    let near = near.unwrap_or_else(std::env::temp_dir);
    draft::remove_stale_drafts(&near);
    let dir = DirDraft::begin(&near, &format!("top-{}", RunId::new(context.now())));
    let dir = dir.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    let path = dir.dir().join(FILE).display().to_string();
    let mut failure =
        Failure::usage(format!("{} has no endpoints", settings.cluster.name)).hint(etcdops("config show"));
    for endpoint in &settings.cluster.endpoints {
        context.ui.set_status(Some(&format!("Downloading a snapshot from {endpoint}")));
        let call = Call {
            to: CallTarget::Etcd { endpoint: endpoint.clone(), op: EtcdOp::Snapshot { path: path.clone() } },
            timeout: TIMEOUT,
        };
        let ended = transport.perform(&call, &NoProgress).await;
        context.ui.set_status(None);
        match ended {
            Ok(_) => return Ok(dir),
            Err(error) => failure = Failure::from(error).hint(etcdops("health")),
        }
    }
    Err(failure)
}

fn show(context: &Context, args: &TopArgs, usage: &SpaceUsage, before: Option<&Weights>) {
    let ui = &context.ui;
    let mut rows: Vec<(&Vec<u8>, Weight)> = usage.prefixes.iter().map(|(prefix, weight)| (prefix, *weight)).collect();
    rows.stable_sort_by_key(|(_, weight)| std::cmp::Reverse(weight.total()));
    let growth = |prefix: &Vec<u8>, weight: Weight| {
        let earlier = before?.get(prefix).copied().unwrap_or_default();
        Some(i128::from(weight.total()) - i128::from(earlier.total()))
    };

    if ui.is_json() {
        let rows: Vec<Value> = rows
            .iter()
            .map(|(prefix, weight)| {
                json!({
                    "prefix": escape_invalid_utf8(prefix),
                    "keys": weight.keys,
                    "bytes": weight.bytes,
                    "old_revisions": weight.old,
                    "old_bytes": weight.old_bytes,
                    "growth_bytes": growth(prefix, *weight).and_then(|bytes| i64::try_from(bytes).ok()),
                })
            })
            .collect();
        ui.json(&json!({ "schema": SCHEMA, "prefixes": rows, "largest_keys": largest_json(usage) }));
        return;
    }

    let mut columns = vec![
        Column::Name("PREFIX"),
        Column::Number("KEYS"),
        Column::Number("SIZE"),
        Column::Number("OLD REVISIONS"),
        Column::Number("OLD SIZE"),
    ];
    if before.is_some() {
        columns.push(Column::Number("GROWTH"));
    }
    let mut table = Table::new(columns);
    for (prefix, weight) in rows.iter().take(args.rows) {
        let name = if prefix.is_empty() { "(others)".to_owned() } else { escape_key(prefix) };
        let mut cells = vec![
            name,
            weight.keys.to_string(),
            text::format_bytes(weight.bytes),
            weight.old.to_string(),
            text::format_bytes(weight.old_bytes),
        ];
        if let Some(growth) = growth(prefix, *weight) {
            cells.push(signed(growth));
        }
        table.row(cells);
    }

    ui.data(&table.render(ui.paint(), ui.screen.stdout_columns));
    let largest = largest_table(args, usage);
    if !largest.is_empty() {
        ui.data(&format!("\n{}", largest.render(ui.paint(), ui.screen.stdout_columns)));
    }

    let mut all = Weight::default();
    for (_, weight) in rows {
        all += weight;
    }
    ui.info(&format!(
        "Total: {}, {}. Old revisions use {}.\nCompaction and defragmentation reclaim the space of old revisions.",
        text::count(usize::try_from(all.keys).unwrap_or(usize::MAX), "key"),
        text::format_bytes(all.bytes),
        text::format_bytes(all.old_bytes)
    ));
}

fn largest_json(usage: &SpaceUsage) -> Vec<Value> {
    let row = |(key, weight): &(Vec<u8>, Weight)| {
        json!({
            "key": escape_invalid_utf8(key),
            "bytes": weight.bytes,
            "old_revisions": weight.old,
            "old_bytes": weight.old_bytes,
        })
    };
    usage.largest_keys.iter().map(row).collect()
}

fn largest_table(args: &TopArgs, usage: &SpaceUsage) -> Table {
    let is_overview = args.depth.is_none() && args.keys.prefix.is_none() && args.keys.namespace.is_none();
    let mut table = Table::new([
        Column::Name("LARGEST KEYS"),
        Column::Number("SIZE"),
        Column::Number("OLD REVISIONS"),
        Column::Number("OLD SIZE"),
    ]);
    let listed = usage.largest_keys.iter().filter(|(_, weight)| !is_overview || weight.total() >= LARGE_KEY);
    for (key, weight) in listed.take(args.rows) {
        table.row([
            escape_key(key),
            text::format_bytes(weight.bytes),
            weight.old.to_string(),
            text::format_bytes(weight.old_bytes),
        ]);
    }
    table
}

fn signed(bytes: i128) -> String {
    let size = text::format_bytes(u64::try_from(bytes.unsigned_abs()).unwrap_or(u64::MAX));
    match bytes {
        0 => "0".to_owned(),
        1.. => format!("+{size}"),
        _ => format!("-{size}"),
    }
}
