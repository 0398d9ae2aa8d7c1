//! Unpacks the host files of a backup into a private directory of this machine.

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use memchr::memmem;
use rustix::fs::{Mode, OFlags, mkdirat, openat};
use rustix::io::Errno;
use serde::Serialize;

use crate::base::files::{FileError, create_private_dir};
use crate::etcd_files::host_files::{HostFiles, SavedFile};

const KUBERNETES_PKI: &str = "/etc/kubernetes/pki";
const SERVICE_ACCOUNT_KEY: &str = "/etc/kubernetes/pki/sa.key";

/// The regular files in a directory that [`unpack`] has filled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Unpacked {
    pub directory: String,
    /// The number of files of each host.
    pub hosts: BTreeMap<String, usize>,
    /// The number of files of the machine that took the backup.
    pub local: usize,
    /// For each control-plane node, the paths that must be back before `kubeadm init`, which would generate new keys.
    pub before_kubeadm: BTreeMap<String, Vec<String>>,
}

/// `dir` must be new or empty. Owners, times and attributes are not restored.
pub fn unpack(files: &HostFiles, dir: &Path) -> Result<Unpacked, FileError> {
    // With a trailing slash, a link would be followed.
    let dir: PathBuf = dir.components().collect();
    create_private_dir(&dir)?;
    let root =
        open_destination(&dir).map_err(|source| FileError::Io { action: "unpack into", path: dir.clone(), source })?;

    for file in files.files() {
        create_entry(&root, file).map_err(|source| FileError::Io {
            action: "create",
            path: dir.join(&file.path),
            source,
        })?;
    }
    Ok(summarize(files, &dir))
}

/// Opens the directory and makes it private. One that is refused keeps its mode.
fn open_destination(dir: &Path) -> io::Result<File> {
    if dir.is_symlink() {
        return Err(io::Error::other("it is a symbolic link"));
    }
    let root = File::from(rustix::fs::open(dir, directory_flags(), Mode::empty())?);
    if root.metadata()?.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::other("it belongs to another user"));
    }

    require_empty(dir)?;
    root.set_permissions(Permissions::from_mode(0o700))?;
    // Until now, another user may have been able to add a directory, and to keep it open.
    require_empty(dir)?;
    Ok(root)
}

fn require_empty(dir: &Path) -> io::Result<()> {
    match std::fs::read_dir(dir)?.next() {
        None => Ok(()),
        Some(_) => Err(io::Error::new(io::ErrorKind::DirectoryNotEmpty, "the directory is not empty")),
    }
}

fn directory_flags() -> OFlags {
    OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC
}

fn create_entry(root: &File, file: &SavedFile) -> io::Result<()> {
    let mut names = file.path.split('/');
    let name = names.next_back().unwrap_or_default();
    let mut parent = root.try_clone()?;
    for level in names {
        parent = enter_directory(&parent, level)?;
    }

    let Some(content) = &file.content else {
        return enter_directory(&parent, name)?.set_permissions(Permissions::from_mode(file.mode | 0o700));
    };
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let mut created = File::from(openat(&parent, name, flags, Mode::RUSR | Mode::WUSR)?);
    created.write_all(content.expose())?;
    created.set_permissions(Permissions::from_mode(file.mode))
}

/// Creates the directory if it is missing. It is not private, because a copy of the tree may give its mode to `/etc`.
fn enter_directory(parent: &File, name: &str) -> io::Result<File> {
    match mkdirat(parent, name, Mode::from_raw_mode(0o755)) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(openat(parent, name, directory_flags(), Mode::empty())?.into())
}

fn summarize(files: &HostFiles, dir: &Path) -> Unpacked {
    let mut unpacked = Unpacked { directory: dir.display().to_string(), ..Unpacked::default() };
    let mut encryption_configs = Vec::new();

    for file in files.files() {
        let Some(content) = &file.content else { continue };
        let Some((host, path)) = file.origin() else {
            unpacked.local += 1;
            continue;
        };
        *unpacked.hosts.entry(host.to_owned()).or_default() += 1;

        // On an etcd host outside the control plane, kubeadm fills only the subdirectory `etcd`.
        if path == SERVICE_ACCOUNT_KEY {
            unpacked.before_kubeadm.insert(host.to_owned(), vec![KUBERNETES_PKI.to_owned()]);
        } else if memmem::find(content.expose(), b"EncryptionConfig").is_some() {
            encryption_configs.push((host, path));
        }
    }

    for (host, path) in encryption_configs {
        if let Some(paths) = unpacked.before_kubeadm.get_mut(host)
            && !Path::new(path).starts_with(KUBERNETES_PKI)
        {
            paths.push(path.to_owned());
        }
    }
    unpacked
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::base::files::write_private;
    use crate::base::secret::Secret;
    use crate::etcd_files::host_files::LocalFile;

    /// The files of host `a`. An entry without content is a directory.
    fn build_files(entries: &[(&str, u32, Option<&str>)]) -> HostFiles {
        let mut builder = tar::Builder::new(Vec::new());
        for (path, mode, content) in entries {
            let bytes = content.unwrap_or_default().as_bytes();
            let mut header = tar::Header::new_ustar();
            header.set_entry_type(if content.is_some() { tar::EntryType::Regular } else { tar::EntryType::Directory });
            header.set_mode(*mode);
            header.set_size(bytes.len() as u64);
            builder.append_data(&mut header, path, bytes).unwrap();
        }

        let mut files = HostFiles::default();
        files.add_host("a", HostFiles::parse(&builder.into_inner().unwrap()).unwrap());
        files.add_local(LocalFile::Password, Secret::new(b"secret".to_vec()));
        files
    }

    fn read_mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o777
    }

    #[test]
    fn files_keep_their_modes_in_a_private_directory() {
        let files = build_files(&[
            ("etc/kubernetes/pki", 0o550, None),
            ("etc/kubernetes/pki/sa.key", 0o440, Some("key")),
            ("etc/enc.yaml", 0o600, Some("kind: EncryptionConfiguration")),
        ]);
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();

        let unpacked = unpack(&files, dir.path()).unwrap();
        assert_eq!((unpacked.hosts["a"], unpacked.local), (2, 1));
        assert_eq!(unpacked.before_kubeadm["a"], ["/etc/kubernetes/pki", "/etc/enc.yaml"]);

        let pki = dir.path().join("hosts/a/etc/kubernetes/pki");
        assert_eq!([dir.path(), pki.as_path(), pki.join("sa.key").as_path()].map(read_mode), [0o700, 0o750, 0o440]);
        assert_eq!(fs::read_to_string(pki.join("sa.key")).unwrap(), "key");
        assert_eq!(fs::read_to_string(dir.path().join("local/password")).unwrap(), "secret");
    }

    #[test]
    fn a_used_directory_and_a_link_are_refused_and_unchanged() {
        let root = tempfile::tempdir().unwrap();
        let (used, empty) = (root.path().join("used"), root.path().join("empty"));
        for dir in [&used, &empty] {
            fs::create_dir(dir).unwrap();
            fs::set_permissions(dir, Permissions::from_mode(0o755)).unwrap();
        }
        write_private(&used.join("notes"), b"").unwrap();
        std::os::unix::fs::symlink(&empty, root.path().join("link")).unwrap();

        for (name, reason) in [("used", "not empty"), ("link", "symbolic link"), ("link/", "symbolic link")] {
            let error = unpack(&build_files(&[]), &root.path().join(name)).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
        assert_eq!((read_mode(&used), read_mode(&empty)), (0o755, 0o755));
        assert_eq!(fs::read_dir(&empty).unwrap().count(), 0);
    }

    #[test]
    fn a_file_is_not_replaced_by_a_directory() {
        let files = build_files(&[("etc", 0o600, Some("first")), ("etc/key", 0o600, Some("second"))]);
        let dir = tempfile::tempdir().unwrap();
        assert!(unpack(&files, dir.path()).is_err());
        assert_eq!(fs::read_to_string(dir.path().join("hosts/a/etc")).unwrap(), "first");
    }
}
