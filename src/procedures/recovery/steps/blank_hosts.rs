//! Where the members of a restore get their settings, certificates and files, if they have lost their own.

use std::collections::BTreeMap;

use super::briefing::RecoveryBriefing;
use super::remains::Remains;
use crate::backup_list::StoredBackup;
use crate::base::hint::etcdops;
use crate::base::humanize::{and_list, format_count};
use crate::etcd_files::Manifest;
use crate::op::{DataDirState, Observations};
use crate::procedures::certs::inherit::{TlsOrigin, TlsSetup, plan_tls_setup};
use crate::procedures::recovery::assess::text::list;
use crate::step::StepContext;
use crate::step::actions::service_inspect::member::is_configured;
use crate::step::described::Described;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum SettingsOrigin<'a> {
    /// A member that has kept its configuration, which may be newer than the backup.
    Member(&'a str),
    Backup,
    Defaults,
}

impl<'a> SettingsOrigin<'a> {
    pub(super) fn member(&self) -> Option<&'a str> {
        match self {
            Self::Member(host) => Some(host),
            Self::Backup | Self::Defaults => None,
        }
    }
}

pub(super) struct BlankHosts<'a> {
    backup: &'a StoredBackup,
    pub(super) origin: SettingsOrigin<'a>,
    /// The members that get settings.
    pub(super) unconfigured: Vec<&'a str>,
    /// The members that have no settings of their own, and get none.
    with_defaults: Vec<&'a str>,
    /// The members that get TLS settings or files.
    setups: Vec<(&'a str, TlsSetup)>,
}

impl<'a> BlankHosts<'a> {
    /// `newcomers`: the members that the backup does not know, or that are not configured as members.
    pub(super) fn find(
        context: &StepContext<'_>,
        remains: &Remains<'_>,
        backup: &'a StoredBackup,
        members: &[&'a str],
        newcomers: &[&'a str],
        observations: &Observations,
    ) -> Self {
        let name = &backup.manifest.name;
        let configured: Vec<&str> = members.iter().copied().filter(|host| !newcomers.contains(host)).collect();
        let continues = |host: &&str| {
            let data_dir = remains.hosts.iter().find(|own| own.name == *host).and_then(|own| own.data_dir.ok());
            data_dir.is_some_and(|data_dir| continues_backup(data_dir, &backup.manifest))
        };

        // An installer such as kubeadm configures a reinstalled host as a member, but with its own defaults.
        let origin = match configured.iter().copied().find(continues) {
            Some(intact) => SettingsOrigin::Member(intact),
            None if Described::find(observations, name).is_some() => SettingsOrigin::Backup,
            None => configured.first().map_or(SettingsOrigin::Defaults, |host| SettingsOrigin::Member(host)),
        };
        let unconfigured = if origin == SettingsOrigin::Backup { members } else { newcomers }.to_vec();

        let mut with_defaults = Vec::new();
        let mut setups = Vec::new();
        for &host in members {
            let context = StepContext { host: context.cluster.host(host), ..*context };
            let has_own_settings = observations.service(host).is_ok_and(|service| is_configured(service, &context));
            if origin == SettingsOrigin::Defaults && !has_own_settings {
                with_defaults.push(host);
            }

            // The conditions `tls_available` and `ca_key` report the obstacles.
            if let Ok(Some(setup)) =
                plan_tls_setup(&context, TlsOrigin { like: None, backup: Some(name) }, observations)
            {
                setups.push((host, setup));
            }
        }
        Self { backup, origin, unconfigured, with_defaults, setups }
    }

    pub(super) fn gets_files(&self, host: &str) -> bool {
        self.setups.iter().any(|(own, setup)| *own == host && !setup.put_back.is_empty())
    }

    pub(super) fn needs_preparation(&self, host: &str) -> bool {
        self.unconfigured.contains(&host) || self.setups.iter().any(|(own, _)| *own == host)
    }

    pub(super) fn brief(&self, briefing: &mut RecoveryBriefing<'_>) {
        briefing.diff.extend(self.format_files());

        let name = &self.backup.manifest.name;
        if !self.with_defaults.is_empty() {
            briefing.warn(format!(
                "Backup {name} does not describe its hosts. Unless they are set on {}, the quota, the compaction and all \
                 other settings have etcd's defaults.",
                list(&self.with_defaults)
            ));
            briefing.add_next_step("Set the quota and the compaction that the cluster had", etcdops("settings"));
        }

        if let Some(setup) = self.setups.iter().map(|(_, setup)| setup).find(|setup| !setup.replaced_cas.is_empty()) {
            self.brief_on_new_ca(setup, briefing);
        }

        if self.leaves_ca_key_in_backup() {
            let extract = etcdops("backups extract").arg(name).arg("--files").placeholder("DIR");
            briefing.add_next_step("The CA key is only in the backup. Extract it, and set `tls.ca_key`", extract);
        }
    }

    /// One line for each path, so that the short plan can show them all.
    fn format_files(&self) -> Vec<String> {
        let mut hosts_by_file: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (host, setup) in &self.setups {
            for file in &setup.put_back {
                let slash = if file.sha256.is_none() { "/" } else { "" };
                let described = format!("{}{slash} ({} {:o})", file.path, file.owner, file.mode);
                hosts_by_file.entry(described).or_default().push(host);
            }
        }
        if hosts_by_file.is_empty() {
            return Vec::new();
        }

        let mut lines = vec!["Missing files from the backup".to_owned()];
        lines.extend(hosts_by_file.iter().map(|(file, hosts)| format!("+ {file} on {}", hosts.join(", "))));
        lines
    }

    fn brief_on_new_ca(&self, setup: &TlsSetup, briefing: &mut RecoveryBriefing<'_>) {
        let old = and_list(&setup.replaced_cas);
        briefing
            .warn(format!("The members get another CA than {old}. Every client needs its certificate to verify them."));
        briefing.add_next_step("Give every client the new CA certificate, `tls.ca` of the inventory", "");

        if setup.settings.contains_key("trusted-ca-file") {
            let clients = and_list(&list_clients(&self.backup.manifest));
            briefing
                .warn(format!("Client certificates of the old CA stop working. New ones are needed for {clients}."));
            briefing.add_next_step("Issue a certificate for each client", etcdops("certs issue").placeholder("NAME"));
        }
    }

    /// Later backups would lack such a key, and retention would delete its last copy.
    fn leaves_ca_key_in_backup(&self) -> bool {
        let put_back: Vec<_> = self.setups.iter().flat_map(|(_, setup)| &setup.put_back).collect();
        let mut used = self.setups.iter().flat_map(|(_, setup)| setup.list_saved_ca_keys());
        used.any(|entry| !put_back.iter().any(|file| file.entry == entry))
    }
}

/// The clients of which the backup has traces.
fn list_clients(manifest: &Manifest) -> Vec<String> {
    let mut clients = Vec::new();
    if manifest.client_data().kubernetes {
        clients.push("kube-apiserver (--etcd-certfile)".to_owned());
    }
    if manifest.content.users > 0 {
        clients.push(format!("the clients of {}", format_count(manifest.content.users, "etcd user", "etcd users")));
    }

    let others =
        if clients.is_empty() { "every client except this machine" } else { "every other client except this machine" };
    clients.push(others.to_owned());
    clients
}

/// Whether the host has had this data since the backup. A cluster that was set up again may have the same IDs, but its
/// revision, term and index have begun again.
fn continues_backup(data_dir: &DataDirState, manifest: &Manifest) -> bool {
    let content = &manifest.content;
    if !data_dir.has_data || data_dir.revision < content.store_revision() {
        return false;
    }

    if data_dir.cluster == manifest.source.cluster_id {
        return data_dir.last_index >= content.applied_index && data_dir.term >= content.term.unwrap_or_default();
    }
    data_dir.restored || data_dir.cluster.is_some_and(|cluster| manifest.restored_as.contains(&cluster))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::cluster::member::Id;
    use crate::etcd_files::manifest::tests::sample_manifest;

    #[test]
    fn a_cluster_that_was_set_up_again_does_not_continue_the_backup() {
        let mut manifest = sample_manifest("b", Timestamp::UNIX_EPOCH);
        (manifest.content.revision, manifest.content.term, manifest.content.applied_index) = (500, Some(4), 600);
        let cluster = manifest.source.cluster_id;
        let intact = DataDirState {
            has_data: true,
            cluster,
            revision: 500,
            term: 4,
            last_index: 600,
            ..DataDirState::default()
        };
        let continues = |data_dir: DataDirState| continues_backup(&data_dir, &manifest);

        assert!(continues(intact.clone()));
        assert!(!continues(DataDirState { revision: 499, ..intact.clone() }));
        assert!(!continues(DataDirState { revision: 900, last_index: 990, term: 2, ..intact.clone() }));
        assert!(!continues(DataDirState { cluster: Some(Id(7)), ..intact.clone() }));
        assert!(continues(DataDirState { cluster: Some(Id(7)), restored: true, last_index: 9, ..intact }));
    }
}
