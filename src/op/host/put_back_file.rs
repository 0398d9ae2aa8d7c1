//! Creates a file or a directory from the host files of a backup. An existing path stays unchanged.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::frame::encode_base64;
use crate::base::hash::sha256_hex;
use crate::base::secret::Secret;
use crate::cluster::host::Host;
use crate::etcd_files::host_files::HostFiles;

/// The name of the entry in the archive that the host receives.
const PACKED_NAME: &str = "new";

#[derive(Clone, Debug, Default, PartialEq)]
pub struct PutBackFile {
    pub path: String,
    /// The name of a backup in the store.
    pub backup: String,
    /// The path in its host files.
    pub entry: String,
    /// The transport fills this in, so that no step sees a private key.
    pub packed: Option<PackedFile>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct PackedFile {
    tar: Secret<Vec<u8>>,
    /// These are empty if the backup has only the ID.
    user: String,
    group: String,
}

impl PutBackFile {
    /// The same change with its content. `files` are those of its backup.
    pub fn with_content(&self, files: &HostFiles) -> Result<Self, String> {
        let saved = files.files().iter().find(|file| file.path == self.entry);
        let saved = saved.ok_or_else(|| format!("backup {} has no {}", self.backup, self.entry))?;
        // The rules for what may be written have judged the saved path, so the content must not go to another one.
        if saved.origin().is_none_or(|(_, path)| path != self.path) {
            return Err(format!("{} was not saved from {}", self.entry, self.path));
        }

        let (file, tar) = files
            .pack_for_host(&self.entry, PACKED_NAME)
            .ok_or_else(|| format!("{} is neither a certificate nor a key", self.path))?;
        let packed = PackedFile { tar, user: file.user.name, group: file.group.name };
        Ok(Self { packed: Some(packed), ..self.clone() })
    }

    fn require_content(&self) -> Result<&PackedFile, String> {
        self.packed.as_ref().ok_or_else(|| format!("the host files of backup {} were not read", self.backup))
    }
}

impl Op for PutBackFile {
    fn description(&self) -> String {
        format!("restore {}", self.path)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let packed = self.require_content()?;
        Ok(Script::new(EntryPoint::PutBackFile)
            .with("path", &self.path)
            .with("name", PACKED_NAME)
            .with("user", &packed.user)
            .with("group", &packed.group)
            .with("sha256", sha256_hex(packed.tar.expose())))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        Ok(Some(encode_base64(self.require_content()?.tar.expose())))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let Self { path, backup, entry, .. } = self;
        Some(vec![format!("# extract the host files of backup {backup}, and copy {entry} to {path}")])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files_with_key() -> HostFiles {
        let pem = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
        let mut header = tar::Header::new_ustar();
        header.set_size(pem.len() as u64);
        header.set_mode(0o600);

        let mut builder = tar::Builder::new(Vec::new());
        builder.append_data(&mut header, "hosts/a/pki/server.key", pem.as_bytes()).unwrap();
        HostFiles::parse(&builder.into_inner().unwrap()).unwrap()
    }

    #[test]
    fn content_goes_only_to_the_path_that_it_was_saved_from() {
        let pack = |path: &str| {
            let entry = "hosts/a/pki/server.key".to_owned();
            PutBackFile { path: path.to_owned(), entry, ..PutBackFile::default() }.with_content(&files_with_key())
        };
        assert!(pack("/pki/server.key").unwrap().packed.is_some());
        assert!(pack("/etc/cron.d/job").unwrap_err().contains("was not saved from"));
    }
}
