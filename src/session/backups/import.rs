//! Names files that are imported as backups, and suggests what to do with rejected ones.

use crate::base::files::sanitize_file_name;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::printable::escape_line;
use crate::etcd_files::Manifest;
use crate::etcd_files::bolt::Database;
use crate::etcd_files::origin::KOPS_METADATA;
use crate::etcd_files::packing::suggest_unpack_command;
use crate::etcd_files::source::FileSource;
use crate::op::{CallError, Fault};
use crate::procedures::backup::store::list_backups_in;
use crate::ui::Ui;
use std::fs::File;
use std::path::{Path, PathBuf};

/// Suggests a command that makes a rejected file usable, by unpacking or salvaging it, or by naming a backup in it.
pub(crate) fn suggest_import_fix(file: &Path, error: &CallError, retry_command: Command) -> Option<Hint> {
    if error.fault != Fault::InvalidResponse && file.is_dir() {
        return suggest_backup_in(file, retry_command);
    }

    let is_damaged = || {
        let source = File::open(file).and_then(FileSource::new);
        error.fault == Fault::InvalidResponse
            && (file.is_dir() || source.is_ok_and(|source| Database::has_valid_meta(&source)))
    };
    let salvage = || Hint::when("to recover the readable parts", etcdops("backups salvage").arg(file.display()));
    suggest_unpack_command(file, retry_command).or_else(|| is_damaged().then(salvage))
}

/// Says which backup of a directory or archive is used.
pub(crate) fn report_selected_backup(ui: &Ui, manifest: &Manifest) {
    if let Some(choice) = manifest.source.origin.describe_choice() {
        ui.info(&escape_line(&choice));
    }
}

fn suggest_backup_in(dir: &Path, retry_command: Command) -> Option<Hint> {
    let backups = list_backups_in(dir);
    let first = backups.first()?;
    let command = retry_command.clone().arg(first.display());

    if backups.len() > 1 {
        return Some(Hint::when("to use the first of them", command));
    }
    let has_manifest = first.with_file_name("manifest.json").is_file();
    suggest_unpack_command(first, retry_command).or_else(|| has_manifest.then(|| command.into()))
}

/// The extensions that are removed from the name.
const EXTENSIONS: &[&str] =
    &["db", "snapshot", "gz", "gzip", "tgz", "tar", "zip", "zlib", "zst", "zstd", "tzst", "age"];

/// The name of a file in the backup store. For a `member` directory the data directory counts, and for the file of a
/// backup of etcdops or kOps its directory.
pub(crate) fn derive_backup_name(file: &Path) -> String {
    let absolute = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let has_neighbor = |name: &str| absolute.with_file_name(name).is_file();
    let named = match absolute.file_name() {
        Some(name) if name == "member" && file.is_dir() => absolute.parent().unwrap_or(&absolute),
        _ if file.is_file() && (has_neighbor("manifest.json") || has_neighbor(KOPS_METADATA)) => {
            absolute.parent().unwrap_or(&absolute)
        }
        _ => &absolute,
    };
    let mut name = PathBuf::from(named.file_name().unwrap_or_default());
    // A packed file has several extensions.
    while let Some(extension) = name.extension().and_then(|extension| extension.to_str())
        && EXTENSIONS.contains(&extension.to_ascii_lowercase().as_str())
    {
        name.set_extension("");
    }
    sanitize_file_name(&name.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_name_is_the_sanitized_file_name_without_archive_extensions() {
        for (file, name) in [
            ("/x/snap-1.db", "snap-1"),
            ("a b.db", "a_b"),
            ("db", "db"),
            (".hidden", "_.hidden"),
            ("etcd-3.5.db.gz", "etcd-3.5"),
            ("nightly.tar.GZ", "nightly"),
            ("2026.12.21", "2026.12.21"),
        ] {
            assert_eq!(derive_backup_name(Path::new(file)), name);
        }
    }
}
