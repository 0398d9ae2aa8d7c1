//! `etcdops backups list|show|verify|prune|remove|copy|sync|fetch|add|extract|salvage`: the library. It is on this machine; no member is asked for anything.

pub(super) mod add;
mod derived;
pub(super) mod keys;
mod off_site;
mod removal;
mod verify;

use std::path::{Path, PathBuf};

use crate::base::duration::Span;
use crate::base::nearest::nearest;
use crate::cluster::host::{ClusterConfig, TlsFiles};
use crate::connect::RealTransport;
use crate::etcd_files::{Shelf, StoredBackup};
use crate::op::{CallError, LibraryAnswer, LibraryOp};
use crate::procedures::backup::store::list;
use crate::session::calls::{self, library};
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::ui::backups_view;

pub(super) use off_site::TransferProgress;

/// The time limit for operations on this machine.
const BOUND: Span = Span::seconds(60);
/// The advice if a backup was not made.
const NOTHING_ADDED: &str = "nothing was added; `etcdops backups list` shows what there is";

#[derive(Clone, Debug, clap::Subcommand)]
pub enum BackupsCommand {
    /// List the backups, newest first
    List,
    /// Show all details of a backup
    Show {
        /// The backup (default: the newest)
        #[arg(value_name = "BACKUP")]
        backup: Option<String>,
    },
    /// Read every page of backups again, and record the proof
    Verify {
        /// The backups (default: the newest)
        #[arg(value_name = "BACKUP")]
        backups: Vec<String>,
        /// All of them
        #[arg(long, conflicts_with = "backups")]
        all: bool,
        /// Also start a temporary etcd from each, as a proof
        #[arg(long)]
        boot: bool,
    },
    /// Remove the backups that the inventory's rules no longer keep
    Prune {
        /// Show what would be removed and what kept, and why; remove nothing
        #[arg(long)]
        plan: bool,
        /// Agree without being asked
        #[arg(long, short = 'y')]
        yes: bool,
    },
    /// Remove backups by name, regardless of the inventory's rules
    Remove {
        /// The backups, by their whole names
        #[arg(value_name = "BACKUP", required = true)]
        backups: Vec<String>,
        /// Agree without being asked
        #[arg(long, short = 'y')]
        yes: bool,
    },
    /// Copy a backup with its manifest to a folder
    Copy {
        /// The backup
        #[arg(value_name = "BACKUP")]
        backup: String,
        /// The folder
        #[arg(value_name = "FOLDER", value_hint = clap::ValueHint::DirPath)]
        folder: PathBuf,
    },
    /// Bring the copies away from this machine up to date, by the inventory's rules
    Sync {
        /// Show what would be copied and removed there; change nothing
        #[arg(long)]
        plan: bool,
        /// Agree without being asked
        #[arg(long, short = 'y')]
        yes: bool,
    },
    /// Bring a backup back into the library from a copy away from this machine
    Fetch {
        /// The backup (default: the newest)
        #[arg(value_name = "BACKUP")]
        backup: Option<String>,
    },
    /// Add a file made elsewhere: an etcdctl snapshot, or the `db` file or whole data directory of a stopped member, also packed
    Add(AddBackupArgs),
    /// Make a normal backup from a cold copy (`backup --offline`) or an added data directory
    Extract {
        /// The backup
        #[arg(value_name = "BACKUP")]
        backup: String,
        /// What the new one is called (default: the backup's name with `-db`)
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
    },
    /// List the keys of a backup
    Keys {
        /// The backup (default: the newest)
        #[arg(value_name = "BACKUP")]
        backup: Option<String>,
        #[command(flatten)]
        keys: keys::SelectionArgs,
    },
    /// Print the value of one key of a backup
    Get {
        /// The key
        #[arg(id = "wanted_key", value_name = "KEY", value_parser = keys::key_parser())]
        key: String,
        /// The backup (default: the newest)
        #[arg(long, value_name = "BACKUP")]
        from: Option<String>,
        /// Print the bytes as they are, also on a terminal
        #[arg(long)]
        raw: bool,
    },
    /// Show which keys were added, changed and removed between two backups
    Diff {
        /// The older backup
        #[arg(value_name = "BACKUP")]
        old: String,
        /// The newer backup
        #[arg(value_name = "BACKUP")]
        new: String,
        #[command(flatten)]
        keys: keys::SelectionArgs,
    },
    /// Make a backup of what can still be read of a damaged database; says what is missing
    Salvage {
        /// The data directory, or its `member/snap/db`; nothing is written there
        #[arg(value_name = "FILE|FOLDER", value_hint = clap::ValueHint::AnyPath)]
        path: PathBuf,
        /// The folder of its log, if that is not in the data directory
        #[arg(long, value_name = "FOLDER", value_hint = clap::ValueHint::DirPath)]
        wal_dir: Option<PathBuf>,
        /// What the backup is called (default: the path's own name with `-salvaged`)
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
    },
}

#[derive(Clone, Debug, clap::Args)]
pub struct AddBackupArgs {
    /// The file, or the data directory (or its `member`); it is copied
    #[arg(value_name = "FILE|FOLDER", value_hint = clap::ValueHint::AnyPath)]
    pub file: PathBuf,
    /// What it is called in the library (default: its own name)
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// For a data directory: its log directory, if that is separate
    #[arg(long, value_name = "FOLDER", value_hint = clap::ValueHint::DirPath)]
    pub wal_dir: Option<PathBuf>,
    /// The folder was made by `etcdctl backup`, for v2 data
    #[arg(long)]
    pub v2_backup: bool,
}

/// All backups in the library of a cluster; none if it has no library.
pub(super) fn shelf_of(cluster: &ClusterConfig) -> Result<Shelf, Failure> {
    let found = cluster.library().map_or_else(|| Ok(Shelf::default()), |folder| list(&folder));
    found.map_err(|error| Failure::of(Exit::Refused, &error))
}

/// The backup with this name, or with this unique beginning.
pub(super) fn find<'s>(cluster: &str, library: &'s Shelf, name: &str) -> Result<&'s StoredBackup, Failure> {
    let mut begin = library.backups.iter().filter(|kept| kept.manifest.name.starts_with(name));
    let only = begin.next().filter(|_| begin.next().is_none());
    library.find(name).or(only).ok_or_else(|| no_such_backup(cluster, library, name))
}

fn no_such_backup(cluster: &str, library: &Shelf, name: &str) -> Failure {
    let failure = Failure::usage(format!("there is no backup `{name}` of {cluster}"));
    match nearest(name, library.backups.iter().map(|kept| kept.manifest.name.as_str())) {
        Some(close) => failure.hint(format!("did you mean `{close}`?")),
        None => failure.hint("`etcdops backups list` shows what there is"),
    }
}

/// The subcommands of `backups`, for one cluster.
struct BackupCommands<'a> {
    context: &'a Context,
    settings: Settings,
    transport: RealTransport,
}

pub async fn run(context: &Context, what: &BackupsCommand) -> Result<Exit, Failure> {
    let mut settings = context.settings().await?;
    // No member is asked: the files of the certificates may be missing.
    settings.cluster.tls = TlsFiles::default();
    settings.cluster.hosts.iter_mut().for_each(|host| host.tls = None);
    let transport =
        RealTransport::of_cluster(&settings.cluster, None, None).map_err(|error| Failure::of(Exit::Usage, &error))?;
    let commands = BackupCommands { context, settings, transport };
    match what {
        BackupsCommand::List => commands.list().await,
        BackupsCommand::Show { backup } => commands.show(backup.as_deref()).await,
        BackupsCommand::Verify { backups, all, boot } => commands.verify(backups, *all, *boot).await,
        BackupsCommand::Prune { plan, yes } => commands.prune(*plan, *yes).await,
        BackupsCommand::Remove { backups, yes } => commands.remove(backups, *yes).await,
        BackupsCommand::Copy { backup, folder } => commands.copy(backup, folder).await,
        BackupsCommand::Sync { plan, yes } => commands.sync(*plan, *yes).await,
        BackupsCommand::Fetch { backup } => commands.fetch(backup.as_deref()).await,
        BackupsCommand::Add(args) => commands.add(args).await,
        BackupsCommand::Keys { backup, keys } => commands.keys(backup.as_deref(), keys).await,
        BackupsCommand::Get { key, from, raw } => commands.get(key, from.as_deref(), *raw).await,
        BackupsCommand::Diff { old, new, keys } => commands.diff([old, new], keys).await,
        BackupsCommand::Salvage { path, wal_dir, name } => {
            commands.salvage(path, wal_dir.as_deref(), name.as_deref()).await
        }
        BackupsCommand::Extract { backup, name } => commands.extract(backup, name.as_deref()).await,
    }
}

impl BackupCommands<'_> {
    async fn perform(&self, op: LibraryOp) -> Result<LibraryAnswer, CallError> {
        library(&self.transport, op, BOUND).await
    }

    async fn shelf(&self) -> Result<Shelf, Failure> {
        calls::shelf(&self.transport, BOUND).await.map_err(|error| Failure::of(Exit::Refused, &error))
    }

    /// The named backup; the newest if none is named.
    fn find<'s>(&self, library: &'s Shelf, name: Option<&str>) -> Result<&'s StoredBackup, Failure> {
        let kept = match name {
            Some(name) => find(&self.settings.cluster.name, library, name)?,
            None => library.backups.first().ok_or_else(|| self.no_backups())?,
        };
        if let Some(warning) = kept.manifest.suspicion() {
            self.context.ui.warn(&warning);
        }
        Ok(kept)
    }

    fn no_backups(&self) -> Failure {
        Failure::usage(format!("the library has no backup of {}", self.settings.cluster.name))
            .hint("`etcdops backup` takes one, `etcdops backups add FILE` takes in what others made")
    }

    async fn list(&self) -> Result<Exit, Failure> {
        let (found, copies) = (self.shelf().await?, self.copies().await?);
        let ui = &self.context.ui;
        let cluster = &self.settings.cluster;
        if ui.is_json() {
            ui.json(&backups_view::list_json(cluster, &found, &copies));
            return Ok(Exit::Done);
        } else if found.backups.is_empty() {
            ui.say(&format!("The library has no backup of {}.", cluster.name));
            ui.hint("`etcdops backup` takes one");
        } else {
            ui.data(&backups_view::table(ui, &found.backups, self.context.now()));
        }
        for (name, why) in &found.broken {
            ui.warn(&format!("backup {name} cannot be used: {why}"));
        }
        self.show_copies(&found, &copies);
        Ok(Exit::Done)
    }

    async fn show(&self, name: Option<&str>) -> Result<Exit, Failure> {
        let found = self.shelf().await?;
        let kept = self.find(&found, name)?;
        let ui = &self.context.ui;
        if ui.is_json() {
            ui.json(kept);
        } else {
            ui.data(&backups_view::one(kept));
        }
        Ok(Exit::Done)
    }

    async fn copy(&self, name: &str, folder: &Path) -> Result<Exit, Failure> {
        let found = self.shelf().await?;
        let kept = self.find(&found, Some(name))?;
        let op = LibraryOp::Copy { name: kept.manifest.name.clone(), to: folder.display().to_string() };
        self.perform(op).await.map_err(|error| Failure::of(Exit::Refused, &error))?;
        let copy = folder.join(&kept.manifest.name);
        self.context.ui.say(&format!("Copied to {}, its SHA-256 is right.", copy.display()));
        Ok(Exit::Done)
    }
}
