//! Simulates the description and the host files of a backup, and hosts that have been reinstalled.

use std::collections::BTreeMap;

use etcdops::cluster::certificate::identity::CaName;
use etcdops::cluster::certificate::{Certificate, decode_pem, encode_pem};
use etcdops::cluster::description::{ClusterDescription, HostDescription, OwnCertificate, TrustedCas};
use etcdops::etcd_files::host_files::{FileListing, ListedFile};
use etcdops::etcd_files::manifest::attachments::{Attachment, Attachments, SavedFiles};
use etcdops::op::{self, Fault};

use super::World;
use super::disk::HostError;
use super::state::{FileEntry, State};

const ENV_FILE: &str = "/etc/default/etcd";
/// The files in this directory are saved, and are lost in a reinstallation.
const SAVED_DIR: &str = "/etc/etcd";

/// What all described backups have.
#[derive(Clone, Debug, Default)]
pub(super) struct Attached {
    pub(super) description: ClusterDescription,
    pub(super) listing: FileListing,
    /// By their path in the archive.
    files: BTreeMap<String, FileEntry>,
}

impl World {
    /// Attaches the present state of the running hosts to the existing backups.
    pub fn describe_backups(&self, with_files: bool) {
        let mut state = self.state();
        let mut attached = Attached::default();
        for host in (0..state.hosts.len()).filter(|host| state.hosts[*host].process.is_some()) {
            attached.description.hosts.insert(state.hosts[host].name.clone(), state.describe(host));
            state.save_files(host, &mut attached);
        }
        state.attached = attached.into();

        let files = with_files.then(SavedFiles::default);
        for backup in state.backups.iter_mut() {
            let description = Some(Attachment::default());
            backup.manifest.attachments = Attachments { description, files: files.clone(), ..Attachments::default() };
        }
    }

    pub fn edit_description(&self, edit: impl FnOnce(&mut ClusterDescription)) {
        edit(&mut std::sync::Arc::make_mut(&mut self.state().attached).description);
    }

    /// Leaves the host as the etcd package does: without data, settings and certificates.
    pub fn reinstall(&self, host: &str) {
        self.allow_quorum_loss();
        self.stop_etcd(host);
        self.wipe_data(host);
        self.remove_certificates(host);
        self.write_file(host, ENV_FILE, "## etcd(1) daemon options\n");
        self.with_host(host, |state, index| state.hosts[index].files.retain(|path, _| !path.starts_with(SAVED_DIR)));
    }
}

impl State {
    /// The simulated inspection reads no certificates, so they are added from the files.
    fn describe(&self, host: usize) -> HostDescription {
        let mut description = self.inspect(host).describe_host(self.bastion_time());
        let read = |flag: &str| {
            let path = description.setting(flag)?;
            Some((path.to_owned(), self.hosts[host].files.get(path)?.content.clone()))
        };
        let own = read("peer-cert-file");
        let trusted = read("peer-trusted-ca-file");

        if let Some((path, pem)) = own {
            let Certificate { subject, names, .. } = Certificate::first_from_pem(&pem).unwrap();
            let issuer = CaName::of_issuer(&decode_pem(&pem)[0]).unwrap();
            let own =
                OwnCertificate { path, subject, issuer, names: names.into_iter().collect(), usages: [].into(), pem };
            description.certificates.insert("peer-cert-file".to_owned(), own);
        }
        if let Some((path, pem)) = trusted {
            description.trusted.insert("peer-trusted-ca-file".to_owned(), TrustedCas { path, cas: [].into(), pem });
        }
        description
    }

    fn save_files(&self, host: usize, attached: &mut Attached) {
        let name = &self.hosts[host].name;
        let directory = (&SAVED_DIR.to_owned(), &FileEntry::dir("etcd:etcd"));
        let inside = self.hosts[host].files.iter().filter(|(path, _)| path.starts_with(&format!("{SAVED_DIR}/")));

        for (path, file) in std::iter::once(directory).chain(inside) {
            let entry = format!("hosts/{name}{path}");
            attached.listing.files.push(ListedFile {
                entry: entry.clone(),
                host: name.clone(),
                path: path.clone(),
                sha256: (!file.dir).then(|| etcdops::base::hash::sha256_hex(file.content.as_bytes())),
                certificates: encode_pem(&decode_pem(&file.content)),
                mode: u32::from_str_radix(&file.mode, 8).unwrap(),
                owner: file.owner.clone(),
            });
            attached.files.insert(entry, file.clone());
        }
    }

    pub(super) fn put_back_file(&mut self, host: usize, put_back: &op::PutBackFile) -> Result<(), HostError> {
        let saved = self.attached.files.get(&put_back.entry).cloned();
        let saved = saved.ok_or_else(|| (Fault::Missing, format!("the backup has no {}", put_back.entry)))?;

        let target = &mut self.hosts[host];
        target.check_disk_space(&put_back.path)?;
        target.files.entry(put_back.path.clone()).or_insert(saved);
        Ok(())
    }
}
