//! `etcdops backups list|show|verify|prune|remove|copy|sync|fetch|add|extract|salvage`: the backup store. It is on this
//! machine; no member is asked for anything.

mod add;
mod changes;
mod derived;
mod get;
mod host_files;
mod keys;
mod off_site;
mod removal;
mod verify;

use std::path::{Path, PathBuf};

use crate::backup_list::{BackupList, StoredBackup};
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::moment::Moment;
use crate::cluster::host::TlsFiles;
use crate::connect::RealTransport;
use crate::op::{BackupStoreOp, BackupStoreResponse, CallError};
use crate::session::backups::other_stores;
use crate::session::backups::point::Point;
use crate::session::backups::reader::BackupReader;
use crate::session::backups::selection::SelectionArgs;
use crate::session::backups::{revision, select_backup};
use crate::session::connection::calls::{self, call_backup_store};
use crate::session::fleet::Fleet;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::ui::backups_view;

pub use get::GetArgs;

/// The time limit for operations on this machine.
const TIMEOUT: Span = Span::seconds(60);
/// The advice if a backup was not made.
fn nothing_added_hint() -> Hint {
    Hint::when("nothing was added. List existing backups", etcdops("backups list"))
}

#[derive(Clone, Debug, clap::Subcommand)]
pub enum BackupsCommand {
    /// List backups, newest first
    List {
        /// List the backups of every cluster in the inventory
        #[arg(long)]
        all: bool,
    },
    /// Show the details of a backup
    Show {
        /// Backup or snapshot file to show (default: the newest backup)
        #[arg(value_name = "BACKUP|FILE")]
        backup: Option<String>,
    },
    /// Check backups for corruption and record the result
    Verify {
        /// Backups or snapshot files to verify (default: the newest backup)
        #[arg(value_name = "BACKUP|FILE")]
        backups: Vec<String>,
        /// Verify all backups
        #[arg(long, conflicts_with = "backups")]
        all: bool,
        /// Also start a temporary etcd from each backup
        #[arg(long)]
        boot: bool,
    },
    /// Delete backups according to the retention policy
    Prune {
        /// Show what would be deleted and why, then exit
        #[arg(long)]
        plan: bool,
        /// Skip confirmation
        #[arg(long, short = 'y')]
        yes: bool,
    },
    /// Delete backups by name, ignoring the retention policy
    Remove {
        /// Full names of the backups to delete
        #[arg(value_name = "BACKUP", required = true)]
        backups: Vec<String>,
        /// Skip confirmation
        #[arg(long, short = 'y')]
        yes: bool,
    },
    /// Copy a backup and its manifest to a directory
    Copy {
        /// Backup to copy
        #[arg(value_name = "BACKUP")]
        backup: String,
        /// Destination directory
        #[arg(value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
        folder: PathBuf,
    },
    /// Sync backups to off-site storage
    Sync {
        /// Show what would be uploaded and deleted, then exit
        #[arg(long)]
        plan: bool,
        /// Skip confirmation
        #[arg(long, short = 'y')]
        yes: bool,
    },
    /// Download a backup from off-site storage
    Fetch {
        /// Backup to download (default: the newest)
        #[arg(value_name = "BACKUP")]
        backup: Option<String>,
    },
    /// Import a snapshot, database file or data directory
    Add(AddBackupArgs),
    /// Convert a data directory backup to a snapshot, or unpack host files
    Extract {
        /// Offline backup, or a data directory or its archive. With --files, any backup (default: the newest that has host files)
        #[arg(value_name = "BACKUP|FILE", required_unless_present = "files")]
        backup: Option<String>,
        /// Unpack the backup's host files into DIR, which must be new or empty
        #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath, conflicts_with = "name")]
        files: Option<PathBuf>,
        /// Name the new backup (default: BACKUP-db)
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
    },
    /// List the keys in a backup
    Keys {
        /// Backup or snapshot file to read (default: the newest backup)
        #[arg(value_name = "BACKUP|FILE")]
        backup: Option<String>,
        /// Read the keys as of this revision (default backup: the newest that has it)
        #[arg(long, value_name = "REVISION", value_parser = revision::parser())]
        revision: Option<u64>,
        /// Read the keys as of this time, from the changes of `backup --follow`
        #[arg(long, value_name = "TIME", conflicts_with = "revision", value_parser = Moment::parse)]
        at: Option<Moment>,
        #[command(flatten)]
        keys: SelectionArgs,
    },
    /// Print the value of a key in a backup
    Get(GetArgs),
    /// List the keys that differ between two backups
    Diff {
        /// Older backup or snapshot file
        #[arg(value_name = "BACKUP|FILE")]
        old: String,
        /// Newer backup or snapshot file (default with --revision or --at: the same, with all its changes)
        #[arg(value_name = "BACKUP|FILE", required_unless_present_any = ["revision", "at"])]
        new: Option<String>,
        /// Read the older backup as of this revision
        #[arg(long, value_name = "REVISION", value_parser = revision::parser())]
        revision: Option<u64>,
        /// Read the older backup as of this time, from the changes of `backup --follow`
        #[arg(long, value_name = "TIME", conflicts_with = "revision", value_parser = Moment::parse)]
        at: Option<Moment>,
        #[command(flatten)]
        keys: SelectionArgs,
    },
    /// Make a backup from the readable parts of a corrupt database
    Salvage {
        /// Data directory, db file, an archive of either, or a backup name
        #[arg(value_name = "FILE|DIR", value_hint = clap::ValueHint::AnyPath)]
        path: PathBuf,
        /// Read the WAL from DIR if it is outside the data directory
        #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
        wal_dir: Option<PathBuf>,
        /// Name the backup (default: the file or directory name plus -salvaged)
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
    },
}

#[derive(Clone, Debug, clap::Args)]
pub struct AddBackupArgs {
    /// A snapshot, db file, data directory or 'etcdctl backup' output, or an archive of one
    #[arg(value_name = "FILE|DIR", value_hint = clap::ValueHint::AnyPath)]
    pub file: PathBuf,
    /// Name the backup (default: the file or directory name)
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Read the WAL from DIR if it is outside the data directory
    #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
    pub wal_dir: Option<PathBuf>,
    /// Import it as the output of 'etcdctl backup' (default: detect this)
    #[arg(long)]
    pub v2_backup: bool,
}

/// The subcommands of `backups` that need the backup store of a cluster.
struct BackupCommands<'a> {
    context: &'a Context,
    settings: Settings,
    transport: RealTransport,
}

pub async fn run(context: &Context, what: &BackupsCommand) -> Result<Exit, Failure> {
    let store = async || BackupCommands::new(context, context.local_settings().await?);
    match what {
        BackupsCommand::List { all: false } => list(context).await,
        BackupsCommand::List { all: true } => Fleet::load(context)?.run(list).await,
        BackupsCommand::Show { backup } => show(context, backup.as_deref()).await,
        BackupsCommand::Verify { backups, all, boot } => verify::run(context, backups, *all, *boot).await,
        BackupsCommand::Prune { plan, yes } => store().await?.prune(*plan, *yes).await,
        BackupsCommand::Remove { backups, yes } => store().await?.remove(backups, *yes).await,
        BackupsCommand::Copy { backup, folder: dir } => store().await?.copy(backup, dir).await,
        BackupsCommand::Sync { plan, yes } => store().await?.sync(*plan, *yes).await,
        BackupsCommand::Fetch { backup } => store().await?.fetch(backup.as_deref()).await,
        BackupsCommand::Add(args) => store().await?.add(args).await,
        BackupsCommand::Keys { backup, revision, at, keys } => {
            keys::list(context, backup.as_deref(), Point::from_flags(*revision, at.as_ref()), keys).await
        }
        BackupsCommand::Get(args) => get::run(context, args).await,
        BackupsCommand::Diff { old, new, revision, at, keys } => {
            keys::diff(context, old, new.as_deref(), Point::from_flags(*revision, at.as_ref()), keys).await
        }
        BackupsCommand::Salvage { path, wal_dir, name } => {
            let store = BackupCommands::new(context, context.settings_or_standalone().await?)?;
            store.salvage(path, wal_dir.as_deref(), name.as_deref()).await
        }
        BackupsCommand::Extract { backup, files: Some(dir), .. } => {
            Box::pin(host_files::extract(context, backup.as_deref(), dir)).await
        }
        BackupsCommand::Extract { backup, files: None, name } => {
            store().await?.extract(backup.as_deref().unwrap_or_default(), name.as_deref()).await
        }
    }
}

async fn list(context: &Context) -> Result<Exit, Failure> {
    BackupCommands::new(context, context.local_settings().await?)?.list().await
}

async fn show(context: &Context, name: Option<&str>) -> Result<Exit, Failure> {
    let reader = BackupReader::new(context, &[name]).await?;
    let backup = reader.find(name)?;
    if context.ui.is_json() {
        context.ui.json(&backup);
        return Ok(Exit::Done);
    }

    let mut description = None;
    if backup.manifest.attachments.description.is_some() {
        let store = reader.backup_store(&backup.manifest.name);
        match Box::pin(store.read_description(&backup)).await {
            Ok(found) => description = Some(found),
            Err(error) => context.ui.warn(&error.to_string()),
        }
    }
    context.ui.data(&backups_view::render_details(&backup, description.as_ref()));
    Ok(Exit::Done)
}

impl<'a> BackupCommands<'a> {
    fn new(context: &'a Context, mut settings: Settings) -> Result<Self, Failure> {
        // No member is asked: the files of the certificates may be missing.
        settings.cluster.tls = TlsFiles::default();
        settings.cluster.hosts.iter_mut().for_each(|host| host.tls = None);
        let transport = RealTransport::of_cluster(&settings.cluster, None, &context.logins)
            .map_err(|error| Failure::from_error(Exit::Usage, &error))?;
        Ok(Self { context, settings, transport })
    }

    async fn perform(&self, op: BackupStoreOp) -> Result<BackupStoreResponse, CallError> {
        call_backup_store(&self.transport, op, TIMEOUT).await
    }

    async fn list_backups(&self) -> Result<BackupList, Failure> {
        calls::fetch_backup_list(&self.transport, TIMEOUT)
            .await
            .map_err(|error| Failure::from_error(Exit::Refused, &error))
    }

    /// The named backup; the newest if none is named.
    fn find<'s>(&self, backup_list: &'s BackupList, name: Option<&str>) -> Result<&'s StoredBackup, Failure> {
        select_backup(&self.context.ui, &self.settings.cluster.name, backup_list, name)
    }

    async fn list(&self) -> Result<Exit, Failure> {
        other_stores::warn_of_newer_backup(self.context, &self.settings).await;
        let found = self.list_backups().await?;
        let copies = self.copies().await?;

        let ui = &self.context.ui;
        let cluster = &self.settings.cluster;
        if ui.is_json() {
            ui.json(&backups_view::build_list_document(cluster, &found, &copies));
            return Ok(Exit::Done);
        }

        if found.backups.is_empty() {
            ui.info(&format!("No backups found for cluster {}.", cluster.name));
            ui.hint(Hint::when("take a backup", etcdops("backup")));
        } else if !self.settings.knows_hosts
            && let Some(tables) = backups_view::render_tables_by_cluster_id(ui, &found.backups, self.context.now())
        {
            ui.data(&tables);
            ui.warn(&format!("the backups of {} come from several clusters", cluster.name));
            ui.hint(Hint::when("to keep them apart, give each cluster a name in the inventory", etcdops("init")));
        } else {
            ui.data(&backups_view::render_table(ui, &found.backups, self.context.now()));
        }

        for (name, reason) in &found.broken {
            ui.warn(&format!("cannot use backup {name}: {reason}"));
        }
        self.show_copies(&found, &copies);
        Ok(Exit::Done)
    }

    async fn copy(&self, name: &str, dir: &Path) -> Result<Exit, Failure> {
        // Only a prefix or a typo needs the other backups.
        let found = match self.perform(BackupStoreOp::Find { name: name.to_owned() }).await {
            Ok(BackupStoreResponse::Found(Some(backup))) => BackupList { backups: vec![*backup], broken: Vec::new() },
            _ => self.list_backups().await?,
        };
        let backup = self.find(&found, Some(name))?;
        let op = BackupStoreOp::Copy { name: backup.manifest.name.clone(), to: dir.display().to_string() };
        self.perform(op).await.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
        let copy = dir.join(&backup.manifest.name);
        self.context.ui.info(&format!("Copied to {} (SHA-256 verified).", copy.display()));
        Ok(Exit::Done)
    }
}
