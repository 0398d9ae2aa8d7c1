//! What a rebuild from a backup would lack after the loss of all hosts and of this machine. Pure.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::description::ClusterDescription;
use crate::cluster::host::{ClusterConfig, ServiceKind};
use crate::etcd_files::Manifest;
use crate::etcd_files::host_files::{HostFiles, LocalFile};
use crate::etcd_files::manifest::attachments::SavedFiles;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GapKind {
    OffSiteCopy,
    Description,
    CaKey,
    ClientCertificate,
    Password,
    KubernetesKeys,
    EncryptionConfig,
    HostFiles,
    PrivateKey,
}

/// Something that is missing, and its repair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub kind: GapKind,
    pub text: String,
    pub hint: String,
}

impl Gap {
    fn new(kind: GapKind, text: impl Into<String>, hint: &Hint) -> Self {
        Self { kind, text: text.into(), hint: hint.to_string() }
    }
}

/// A backup, and what could be read of its attachments.
#[derive(Clone, Copy)]
pub struct Rebuild<'a> {
    pub cluster: &'a ClusterConfig,
    pub manifest: &'a Manifest,
    pub description: Option<&'a ClusterDescription>,
    /// The host files, or why this machine cannot read them. `None`: the backup has none.
    pub files: Option<Result<&'a HostFiles, &'a str>>,
    pub has_off_site_copy: bool,
}

/// How the next backup gets host files.
pub fn suggest_saving_files(cluster: &ClusterConfig) -> Hint {
    let backup = etcdops("backup");
    if cluster.hosts.is_empty() {
        return Hint::repair("Set `hosts` and `backups.files` in the inventory").and_run(backup);
    }
    if cluster.backups.files.is_some() {
        return backup.into();
    }

    let value = if cluster.backups.encrypt.to.is_empty() { "{to: age1…}" } else { "true" };
    Hint::repair(format!("Set `backups.files: {value}` in the inventory")).and_run(backup)
}

impl Rebuild<'_> {
    /// An empty list means that everything was found.
    pub fn list_gaps(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        gaps.extend(self.check_off_site_copy());

        // The members of a StatefulSet have no hosts that a backup could describe.
        if self.cluster.statefulset.is_some() {
            let hint = Hint::repair("Keep them outside the Kubernetes cluster");
            gaps.push(Gap::new(GapKind::Description, "the StatefulSet and its Secrets", &hint));
            return gaps;
        }

        gaps.extend(self.check_description());
        gaps.extend(self.check_ca_key());
        gaps.extend(self.check_client_certificate());
        gaps.extend(self.check_password());
        gaps.extend(self.check_kubernetes());
        gaps.extend(self.check_host_files());
        gaps
    }

    fn check_off_site_copy(&self) -> Option<Gap> {
        if self.has_off_site_copy {
            return None;
        }

        let sync = etcdops("backups sync");
        let backups = &self.cluster.backups;
        let hint = if !backups.copies.is_empty() {
            sync.into()
        } else if backups.encrypt.to.is_empty() {
            Hint::repair("Set `backups.encrypt` and `backups.copies` in the inventory").and_run(sync)
        } else {
            Hint::repair("Set `backups.copies` in the inventory").and_run(sync)
        };
        Some(Gap::new(GapKind::OffSiteCopy, "an off-site copy of this backup", &hint))
    }

    fn check_description(&self) -> Option<Gap> {
        let described: Vec<&str> =
            self.description.iter().flat_map(|found| found.list_hosts_with_settings()).map(|(host, _)| host).collect();
        let members = &self.manifest.content.members;
        // Members are counted, because the inventory alone does not always tell which host runs one.
        if described.len() >= members.len().max(1) {
            return None;
        }

        let mut missing = Vec::new();
        for member in members {
            let host = self.cluster.host_of_member(member).map_or(&member.name, |host| &host.name);
            if !described.contains(&host.as_str()) {
                missing.push(host);
            }
        }
        let hosts =
            if described.is_empty() || missing.is_empty() { "the members".to_owned() } else { and_list(&missing) };

        let hint = if self.cluster.hosts.is_empty() {
            Hint::repair("Set `hosts` in the inventory").and_run(etcdops("backup"))
        } else {
            Hint::when("With SSH access to the hosts", etcdops("backup"))
        };
        Some(Gap::new(GapKind::Description, format!("the settings and certificate names of {hosts}"), &hint))
    }

    fn check_ca_key(&self) -> Option<Gap> {
        if !self.uses_tls() || self.is_saved(|files| files.has_ca_key) || self.has_k3s_token() {
            return None;
        }
        let hint = self.suggest_repair("Set `tls.ca_key` in the inventory");
        Some(Gap::new(GapKind::CaKey, "the CA key, so all clients would need new certificates", &hint))
    }

    fn check_client_certificate(&self) -> Option<Gap> {
        if self.cluster.tls.cert.is_none() || !self.lacks_local_file(LocalFile::ClientKey) {
            return None;
        }
        let hint = self.suggest_repair("Set `tls.cert` and `tls.key` in the inventory");
        Some(Gap::new(GapKind::ClientCertificate, "the client certificate of etcdops", &hint))
    }

    fn check_password(&self) -> Option<Gap> {
        let user = self.cluster.auth.user.as_ref()?;
        if !self.lacks_local_file(LocalFile::Password) {
            return None;
        }
        let hint = self.suggest_repair("Set `auth.password_file` in the inventory");
        Some(Gap::new(GapKind::Password, format!("the password of the etcd user {user}"), &hint))
    }

    fn check_kubernetes(&self) -> Vec<Gap> {
        let data = self.manifest.client_data();
        let mut gaps = Vec::new();
        if self.has_k3s_token() {
            return gaps;
        }

        // If host files were saved without these, the control plane runs on other hosts than etcd.
        let suggest = |what: &str| match self.manifest.attachments.files {
            Some(_) => Hint::repair(format!("Copy {what} from a control-plane node to a safe place")),
            None => suggest_saving_files(self.cluster),
        };
        if data.kubernetes && !self.is_saved(|files| files.has_kubernetes_keys) {
            let text = "the CA and service account keys of Kubernetes";
            gaps.push(Gap::new(GapKind::KubernetesKeys, text, &suggest("/etc/kubernetes/pki")));
        }
        if !data.encryption_keys.is_empty() && !self.is_saved(|files| files.has_encryption_config) {
            let text = "the encryption configuration of Kubernetes, so encrypted Secrets would be lost";
            gaps.push(Gap::new(GapKind::EncryptionConfig, text, &suggest("the EncryptionConfiguration")));
        }
        gaps
    }

    fn check_host_files(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        for (host, reason) in &self.manifest.attachments.unsaved {
            gaps.push(Gap::new(
                GapKind::HostFiles,
                format!("the files of {host} ({reason})"),
                &etcdops("backup").into(),
            ));
        }

        if let Some(Err(reason)) = self.files {
            let extract = etcdops("backups extract").arg(&self.manifest.name).arg("--files").placeholder("DIR");
            let hint = Hint::when("To test the key", extract.arg("--identity").placeholder("FILE"));
            gaps.push(Gap::new(GapKind::PrivateKey, format!("a key that decrypts the host files ({reason})"), &hint));
        }
        gaps
    }

    fn uses_tls(&self) -> bool {
        let mut hosts = self.description.iter().flat_map(|description| description.hosts.values());
        hosts.any(|host| !host.certificates.is_empty())
            || self.cluster.tls.is_used()
            || self.manifest.content.peer_urls().any(|url| url.starts_with("https://"))
    }

    /// k3s keeps its CAs and its encryption configuration in etcd, encrypted with the token.
    fn has_k3s_token(&self) -> bool {
        self.cluster.hosts.iter().any(|host| host.service.kind == ServiceKind::K3s)
            && self.is_saved(|files| files.has_kubernetes_keys)
    }

    fn is_saved(&self, test: fn(&SavedFiles) -> bool) -> bool {
        self.manifest.attachments.files.as_ref().is_some_and(test)
    }

    fn lacks_local_file(&self, file: LocalFile) -> bool {
        match self.files {
            None => true,
            Some(Ok(files)) => files.read_local(file).is_none(),
            // That is a gap of its own.
            Some(Err(_)) => false,
        }
    }

    /// `change` is what helps if the backup has host files, but not the one in question.
    fn suggest_repair(&self, change: &str) -> Hint {
        match self.manifest.attachments.files {
            Some(_) => Hint::repair(change).and_run(etcdops("backup")),
            None => suggest_saving_files(self.cluster),
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::base::secret::Secret;
    use crate::base::yaml::SourceFile;
    use crate::cluster::description::{HostDescription, Values};
    use crate::cluster::inventory::Inventory;
    use crate::cluster::member::{Id, Member};
    use crate::etcd_files::ClientData;
    use crate::etcd_files::kubernetes::Encryption;
    use crate::etcd_files::manifest::tests::sample_manifest;

    fn build_cluster() -> ClusterConfig {
        let text =
            "clusters: {c: {endpoints: ['https://a:2379'], auth: {user: root}, hosts: {a: {ssh: a}, b: {ssh: b}}}}";
        let inventory = Inventory::load_with_home(&SourceFile::new("etcdops.yaml", text), None).unwrap();
        let mut cluster = inventory.clusters.into_iter().next().unwrap().config;
        cluster.tls.cert = Some("client.crt".into());
        cluster
    }

    /// A backup of Kubernetes with encrypted Secrets.
    fn build_manifest() -> Manifest {
        let mut manifest = sample_manifest("nightly", Timestamp::UNIX_EPOCH);
        for (id, name) in [(1, "a"), (2, "b")] {
            let name = name.to_owned();
            let member = Member { id: Id(id), name, peer_urls: Vec::new(), client_urls: Vec::new(), learner: false };
            manifest.content.members.push(member);
        }
        let encryption_keys = vec![Encryption::of(b"k8s:enc:aescbc:v1:key1:data").unwrap()];
        manifest.content.clients = Some(ClientData { kubernetes: true, encryption_keys, ..ClientData::default() });
        manifest
    }

    fn describe(hosts: &[&str]) -> ClusterDescription {
        let host = HostDescription { settings: Some(Values::new()), ..HostDescription::default() };
        let hosts = hosts.iter().map(|name| ((*name).to_owned(), host.clone())).collect();
        ClusterDescription { hosts, ..ClusterDescription::default() }
    }

    fn list_kinds(rebuild: &Rebuild<'_>) -> Vec<GapKind> {
        rebuild.list_gaps().iter().map(|gap| gap.kind).collect()
    }

    #[test]
    fn a_bare_snapshot_lacks_everything_that_its_cluster_uses() {
        let (cluster, manifest) = (build_cluster(), build_manifest());
        let bare = Rebuild {
            cluster: &cluster,
            manifest: &manifest,
            description: None,
            files: None,
            has_off_site_copy: false,
        };
        let expected = [
            GapKind::OffSiteCopy,
            GapKind::Description,
            GapKind::CaKey,
            GapKind::ClientCertificate,
            GapKind::Password,
            GapKind::KubernetesKeys,
            GapKind::EncryptionConfig,
        ];
        assert_eq!(list_kinds(&bare), expected);
        assert!(bare.list_gaps()[2].hint.contains("`backups.files: {to: age1…}`"));

        let (plain, empty) = (ClusterConfig::default(), sample_manifest("nightly", Timestamp::UNIX_EPOCH));
        assert_eq!(list_kinds(&Rebuild { cluster: &plain, manifest: &empty, ..bare }), expected[..2]);
    }

    #[test]
    fn nothing_is_missing_only_if_everything_was_found() {
        let (cluster, mut manifest) = (build_cluster(), build_manifest());
        manifest.attachments.files = Some(SavedFiles {
            has_ca_key: true,
            has_encryption_config: true,
            has_kubernetes_keys: true,
            ..SavedFiles::default()
        });
        let mut files = HostFiles::default();
        for file in [LocalFile::ClientKey, LocalFile::Password] {
            files.add_local(file, Secret::new(Vec::new()));
        }
        let description = describe(&["a", "b"]);
        let complete = Rebuild {
            cluster: &cluster,
            manifest: &manifest,
            description: Some(&description),
            files: Some(Ok(&files)),
            has_off_site_copy: true,
        };
        assert!(complete.list_gaps().is_empty());

        assert_eq!(list_kinds(&Rebuild { files: Some(Err("no key")), ..complete }), [GapKind::PrivateKey]);
        let only_hosts = HostFiles::default();
        let without_login = Rebuild { files: Some(Ok(&only_hosts)), ..complete };
        assert_eq!(list_kinds(&without_login), [GapKind::ClientCertificate, GapKind::Password]);

        let mut partial = manifest.clone();
        partial.attachments.unsaved.insert("b".to_owned(), "timed out".to_owned());
        let gaps = Rebuild { manifest: &partial, description: Some(&describe(&["a"])), ..complete }.list_gaps();
        let texts: Vec<&str> = gaps.iter().map(|gap| gap.text.as_str()).collect();
        assert_eq!(texts, ["the settings and certificate names of b", "the files of b (timed out)"]);
    }
}
