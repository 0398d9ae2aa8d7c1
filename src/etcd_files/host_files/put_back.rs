//! Which saved files may be written to a host, and in what form.
//!
//! A forged backup could name a file that the host executes, such as one in `/etc/cron.d`. So only PEM blocks are written,
//! only under the usual names of such files, and never as an executable.

use rustls::pki_types::CertificateDer;

use super::{Account, HostFiles, SavedFile, archive};
use crate::base::hash::sha256_hex;
use crate::base::secret::Secret;
use crate::cluster::certificate::{decode_pem, encode_pem};

const PEM_ENDINGS: [&str; 7] = [".cer", ".cert", ".crl", ".crt", ".key", ".pem", ".pub"];

/// What a plan may know of the host files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileListing {
    /// The files and directories that may be put back.
    pub files: Vec<ListedFile>,
    pub ca_keys: Vec<SavedCaKey>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListedFile {
    /// Its path in the archive.
    pub entry: String,
    pub host: String,
    /// Its path on that host.
    pub path: String,
    /// Of the saved content. `None` for a directory.
    pub sha256: Option<String>,
    /// The certificates in it, as PEM.
    pub certificates: String,
    pub mode: u32,
    /// `USER:GROUP`.
    pub owner: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedCaKey {
    /// Its path in the archive.
    pub entry: String,
    pub ca: CertificateDer<'static>,
}

impl SavedCaKey {
    /// Names the key where a local file or `HOST:FILE` is expected.
    pub fn locate_in(&self, backup: &str) -> String {
        format!("backup:{backup}/{}", self.entry)
    }

    /// The backup and the entry in a location from [`Self::locate_in`].
    pub fn parse_location(location: &str) -> Option<(&str, &str)> {
        location.strip_prefix("backup:")?.split_once('/').filter(|(backup, _)| !backup.is_empty())
    }
}

impl FileListing {
    pub fn find(&self, host: &str, path: &str) -> Option<&ListedFile> {
        self.files.iter().find(|file| file.host == host && file.path == path)
    }
}

/// Whether a backup may choose this path for a certificate or a key.
pub fn is_pem_path(path: &str) -> bool {
    let is_plain = |letter: char| letter.is_alphanumeric() || " /-_.,:@+=".contains(letter);
    path.starts_with('/') && path.chars().all(is_plain) && PEM_ENDINGS.iter().any(|ending| path.ends_with(ending))
}

impl HostFiles {
    /// `cas`: the CAs whose keys are of interest.
    pub fn list(&self, cas: &[CertificateDer<'static>]) -> FileListing {
        let ca_keys = self.find_ca_keys(cas).into_iter().map(|(file, ca)| SavedCaKey { entry: file.path.clone(), ca });
        FileListing { files: self.files.iter().filter_map(list_file).collect(), ca_keys: ca_keys.collect() }
    }

    /// The entry as it may be written to a host, in an archive of its own. Its name in there is `name`.
    ///
    /// An account that has a name gets the ID 0, because its old ID may belong to someone else on a reinstalled host.
    pub fn pack_for_host(&self, entry: &str, name: &str) -> Option<(SavedFile, Secret<Vec<u8>>)> {
        let by_name = |account: Account| if account.name.is_empty() { account } else { Account { id: 0, ..account } };
        let file = make_harmless(self.find(entry)?)?;
        let file = SavedFile { path: name.to_owned(), user: by_name(file.user), group: by_name(file.group), ..file };

        let tar = archive::write(std::slice::from_ref(&file));
        Some((file, Secret::new(tar)))
    }
}

fn list_file(saved: &SavedFile) -> Option<ListedFile> {
    let (host, path) = saved.origin()?;
    let harmless = make_harmless(saved)?;
    let text = harmless.content.as_ref().map(|content| String::from_utf8_lossy(content.expose()));
    let name = |account: &Account| if account.name.is_empty() { account.id.to_string() } else { account.name.clone() };

    Some(ListedFile {
        entry: saved.path.clone(),
        host: host.to_owned(),
        path: path.to_owned(),
        sha256: saved.content.as_ref().map(|content| sha256_hex(content.expose())),
        certificates: text.map_or_default(|text| encode_pem(&decode_pem(&text))),
        mode: harmless.mode,
        owner: format!("{}:{}", name(&saved.user), name(&saved.group)),
    })
}

/// `None`: the file must not be written to a host.
fn make_harmless(saved: &SavedFile) -> Option<SavedFile> {
    let (_, path) = saved.origin()?;
    let Some(content) = &saved.content else {
        return Some(SavedFile { mode: saved.mode & 0o775, ..saved.clone() });
    };

    let pem = keep_pem_blocks(&String::from_utf8_lossy(content.expose()));
    if pem.is_empty() || !is_pem_path(path) {
        return None;
    }
    Some(SavedFile { content: Some(Secret::new(pem.into_bytes())), mode: saved.mode & 0o666, ..saved.clone() })
}

/// Leaves out the text around the blocks, which etcd ignores.
fn keep_pem_blocks(text: &str) -> String {
    let is_marker = |line: &str, start: &str| {
        let label = line.strip_prefix(start).and_then(|rest| rest.strip_suffix("-----"));
        label.is_some_and(|label| label.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == ' '))
    };
    let is_base64 = |line: &str| line.chars().all(|letter| letter.is_ascii_alphanumeric() || "+/=".contains(letter));

    let mut kept = String::new();
    let mut block = String::new();
    for written in text.split_inclusive('\n') {
        let line = written.trim_end();
        if is_marker(line, "-----BEGIN ") {
            written.clone_into(&mut block);
            continue;
        }
        if block.is_empty() {
            continue;
        }

        if is_marker(line, "-----END ") {
            kept += &std::mem::take(&mut block);
            kept += written;
        } else if is_base64(line) {
            block += written;
        } else {
            block.clear();
        }
    }
    kept
}
