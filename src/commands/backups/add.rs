//! `etcdops backups add`: what other tools made becomes a backup.

use std::fs::File;
use std::path::{Path, PathBuf};

use super::{AddBackupArgs, BackupCommands, NOTHING_ADDED};
use crate::base::files::sanitize_file_name;
use crate::base::quote::quote;
use crate::etcd_files::bolt::Database;
use crate::etcd_files::packing::unpack_hint;
use crate::etcd_files::source::FileSource;
use crate::op::backup_store::Add;
use crate::op::{BackupStoreOp, BackupStoreResponse, CallError, Fault};
use crate::session::{Exit, Failure};
use crate::ui::backups_view;

impl BackupCommands<'_> {
    pub(super) async fn add(&self, args: &AddBackupArgs) -> Result<Exit, Failure> {
        let add = Add {
            name: args.name.clone().unwrap_or_else(|| own_name(&args.file)),
            from: args.file.display().to_string(),
            wal_dir: args.wal_dir.as_ref().map(|dir| dir.display().to_string()),
            v2_backup: args.v2_backup,
            reuse: false,
        };
        let added = self.perform(BackupStoreOp::Add(add)).await.map_err(|error| {
            let hint = import_hint(&args.file, &error, "etcdops backups add");
            Failure::from_error(Exit::Refused, &error).hint(hint.unwrap_or_else(|| NOTHING_ADDED.to_owned()))
        })?;
        if let BackupStoreResponse::Found(Some(kept)) = added {
            let ui = &self.context.ui;
            ui.info(&backups_view::render_verified(&kept));
            if let Some(lacks) = kept.manifest.lacks() {
                ui.warn(&lacks);
            }
            if kept.manifest.is_cold() {
                ui.info(&ui.with_cluster_flags(&format!(
                    "The revision and key count exclude the WAL. A restore also applies committed WAL entries.\nTo restore: etcdops recover --from-backup {}",
                    kept.manifest.name
                )));
            }
        }
        Ok(Exit::Done)
    }
}

/// Suggests a command that makes a rejected file usable, by unpacking or salvaging it.
pub(in crate::commands) fn import_hint(file: &Path, error: &CallError, then: &str) -> Option<String> {
    let is_damaged = || {
        let source = File::open(file).and_then(FileSource::new);
        error.fault == Fault::InvalidResponse
            && (file.is_dir() || source.is_ok_and(|source| Database::has_valid_meta(&source)))
    };
    let salvage =
        || format!("to recover the readable parts: etcdops backups salvage {}", quote(&file.display().to_string()));
    unpack_hint(file, then).or_else(|| is_damaged().then(salvage))
}

/// Endings that concern only the form of a file.
const ENDINGS: &[&str] = &["db", "snapshot", "gz", "gzip", "tgz", "tar", "zip", "zst", "zstd", "tzst", "age"];

/// The name of a file in the backup store. For a `member` directory the data directory counts, and for the file of a
/// backup of etcdops its directory.
pub(in crate::commands) fn own_name(file: &Path) -> String {
    let absolute = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let named = match absolute.file_name() {
        Some(name) if name == "member" && file.is_dir() => absolute.parent().unwrap_or(&absolute),
        _ if file.is_file() && absolute.with_file_name("manifest.json").is_file() => {
            absolute.parent().unwrap_or(&absolute)
        }
        _ => &absolute,
    };
    let mut name = PathBuf::from(named.file_name().unwrap_or_default());
    // A packed file has several endings.
    while let Some(ending) = name.extension().and_then(|ending| ending.to_str())
        && ENDINGS.contains(&ending.to_ascii_lowercase().as_str())
    {
        name.set_extension("");
    }
    sanitize_file_name(&name.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_becomes_a_name() {
        for (file, name) in [
            ("/x/snap-1.db", "snap-1"),
            ("a b.db", "a_b"),
            ("db", "db"),
            (".hidden", "_.hidden"),
            ("etcd-3.5.db.gz", "etcd-3.5"),
            ("nightly.tar.GZ", "nightly"),
            ("2026.12.21", "2026.12.21"),
        ] {
            assert_eq!(own_name(Path::new(file)), name);
        }
    }
}
