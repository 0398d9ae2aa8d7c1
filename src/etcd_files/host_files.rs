//! The host files of a backup: a tar archive with `hosts/HOST/PATH` for each host, and `local/NAME` for the machine that
//! took the backup. It holds private keys, so it exists only in memory or encrypted.

mod archive;
mod put_back;
#[cfg(test)]
mod tests;

use rustls::pki_types::CertificateDer;

pub use self::put_back::{FileListing, ListedFile, SavedCaKey, is_pem_path};
use crate::base::secret::Secret;
use crate::cluster::certificate::CertificateAuthority;

/// The largest archive of one host, in bytes.
pub const MAX_HOST_SIZE: u64 = 16 << 20;
/// The largest archive of a backup, in bytes.
pub const MAX_SIZE: u64 = 256 << 20;

/// The files of the machine that took the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalFile {
    ClientCertificate,
    ClientKey,
    Password,
    /// A cluster may have several CAs.
    CaKey(usize),
}

impl LocalFile {
    fn path(self) -> String {
        match self {
            Self::ClientCertificate => "local/client.crt".to_owned(),
            Self::ClientKey => "local/client.key".to_owned(),
            Self::Password => "local/password".to_owned(),
            Self::CaKey(0) => "local/ca.key".to_owned(),
            Self::CaKey(number) => format!("local/ca-{}.key", number + 1),
        }
    }
}

/// A regular file or a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedFile {
    /// The path in the archive. It is relative, and has only plain components.
    pub path: String,
    /// `None` for a directory.
    pub content: Option<Secret<Vec<u8>>>,
    /// Only the permission bits.
    pub mode: u32,
    pub user: Account,
    pub group: Account,
    /// In seconds since the epoch.
    pub modified: u64,
    /// The ACL, the SELinux label and the extended attributes, as the PAX records of GNU tar.
    pub attributes: Vec<(String, Vec<u8>)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    pub id: u64,
    /// Empty if the host had no name for the ID, as for the user of a container.
    pub name: String,
}

/// Files in the order of their archive, in which a directory precedes its content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostFiles {
    files: Vec<SavedFile>,
}

impl HostFiles {
    /// Reads a tar archive. Refuses a link, a device, and a path that could lead out of a destination.
    pub fn parse(tar: &[u8]) -> Result<Self, String> {
        archive::read(tar).map(|files| Self { files })
    }

    pub fn to_tar(&self) -> Secret<Vec<u8>> {
        Secret::new(archive::write(&self.files))
    }

    pub fn files(&self) -> &[SavedFile] {
        &self.files
    }

    /// Adds the archive of a host, whose paths are relative to its root directory.
    pub fn add_host(&mut self, host: &str, of_host: Self) {
        for file in of_host.files {
            self.files.push(SavedFile { path: format!("hosts/{host}/{}", file.path), ..file });
        }
    }

    pub fn add_local(&mut self, file: LocalFile, content: Secret<Vec<u8>>) {
        self.files.push(SavedFile { path: file.path(), content: Some(content), mode: 0o600, ..SavedFile::default() });
    }

    pub fn read_local(&self, file: LocalFile) -> Option<&Secret<Vec<u8>>> {
        self.read(&file.path())
    }

    /// The content of the file with this path in the archive.
    pub fn read(&self, path: &str) -> Option<&Secret<Vec<u8>>> {
        self.find(path)?.content.as_ref()
    }

    fn find(&self, path: &str) -> Option<&SavedFile> {
        self.files.iter().find(|file| file.path == path)
    }

    /// The files that hold the private key of one of these CAs, each with that CA.
    pub fn find_ca_keys(&self, cas: &[CertificateDer<'static>]) -> Vec<(&SavedFile, CertificateDer<'static>)> {
        let mut found = Vec::new();
        for file in &self.files {
            let Some(content) = &file.content else { continue };
            if let Ok(ca) = CertificateAuthority::from_key(content.expose(), cas) {
                found.push((file, ca.certificate));
            }
        }
        found
    }
}

impl SavedFile {
    /// The host that it is from, and its absolute path there. `None` for a file of the machine that took the backup.
    pub fn origin(&self) -> Option<(&str, &str)> {
        let on_host = self.path.strip_prefix("hosts/")?;
        Some(on_host.split_at(on_host.find('/')?))
    }
}
