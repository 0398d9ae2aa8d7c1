//! Finding an etcd to run.

use std::env;
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{PlaygroundError, map_io_error};
use crate::cluster::version::ALLOW_ARM64;
use crate::cluster::version::Version;
use crate::cluster::version::table::V3_3;
use crate::transport::process;

/// The oldest etcd that supports every command of the playground.
pub const OLDEST: Version = V3_3;

/// The time limit of a binary that is asked for its version.
const TIMEOUT: Duration = Duration::from_secs(20);

/// An etcd to run, and its version: `given` (a file, or a directory that holds `etcd`), else the first `etcd` on `$PATH`.
pub async fn find(given: Option<&Path>) -> Result<(PathBuf, Version), PlaygroundError> {
    let binary = locate(given)?;
    let printed = match process::run(&[&binary.display().to_string(), "--version"], &[ALLOW_ARM64], TIMEOUT).await {
        Ok(ended) => ended.stdout + &ended.stderr,
        Err(error) => error.to_string(),
    };
    let version = version_in(&printed, &binary)?;
    Ok((binary, version))
}

pub(super) fn locate(given: Option<&Path>) -> Result<PathBuf, PlaygroundError> {
    let Some(given) = given else {
        return on_path(env::var_os("PATH").as_deref()).ok_or(PlaygroundError::NoEtcd);
    };
    let binary = if given.is_dir() { given.join("etcd") } else { given.to_owned() };
    if !is_executable(&binary) {
        return Err(PlaygroundError::NotExecutable { path: binary });
    }
    std::path::absolute(&binary).map_err(map_io_error("find the absolute path of", &binary))
}

fn on_path(path: Option<&OsStr>) -> Option<PathBuf> {
    env::split_paths(path?)
        .filter(|dir| dir.is_absolute())
        .map(|dir| dir.join("etcd"))
        .find(|binary| is_executable(binary))
}

fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
}

/// The version in what `etcd --version` printed: `etcd Version: 3.4.23` on a line of its own.
fn version_in(printed: &str, path: &Path) -> Result<Version, PlaygroundError> {
    let version = printed
        .lines()
        .find_map(|line| line.strip_prefix("etcd Version:"))
        .and_then(|text| text.trim().parse::<Version>().ok())
        .ok_or_else(|| PlaygroundError::NotEtcd {
            path: path.to_owned(),
            printed: printed.lines().next().unwrap_or_default().chars().take(120).collect(),
        })?;
    if version < OLDEST {
        return Err(PlaygroundError::TooOld { path: path.to_owned(), version });
    }
    Ok(version)
}

#[cfg(test)]
mod tests {
    use std::fs::{File, Permissions, set_permissions};

    use super::*;

    #[test]
    fn a_file_a_dir_and_the_path_are_searched() {
        let root = tempfile::tempdir().unwrap();
        let binary = root.path().join("etcd");
        File::create(&binary).unwrap();
        let missing = locate(Some(root.path())).unwrap_err().to_string();
        assert!(missing.contains("/etcd"), "not executable yet: {missing}");
        set_permissions(&binary, Permissions::from_mode(0o755)).unwrap();
        assert_eq!(locate(Some(root.path())).unwrap(), binary);
        assert_eq!(locate(Some(&binary)).unwrap(), binary);
        let path = env::join_paths([Path::new("/nowhere"), Path::new("."), root.path()]).unwrap();
        assert_eq!(on_path(Some(&path)), Some(binary));
        assert_eq!(on_path(Some(OsStr::new("/nowhere"))), None);
        assert_eq!(on_path(None), None);
    }

    #[test]
    fn the_version_is_read_and_checked() {
        let path = Path::new("/x/etcd");
        let printed = "etcd Version: 3.4.23\nGit SHA: Not provided (use ./build instead of go build)\n";
        assert_eq!(version_in(printed, path).unwrap(), Version::new(3, 4, 23));
        let old = version_in("etcd Version: 2.3.8\n", path).unwrap_err().to_string();
        assert!(old.contains("2.3.8") && old.contains("3.3"), "{old}");
        let other = version_in("hello\n", path).unwrap_err().to_string();
        assert!(other.contains("hello"), "{other}");
    }
}
