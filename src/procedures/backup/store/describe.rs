//! Attaches the description of the cluster, and the host files, to a backup that has just been stored.

mod files;
mod paths;
mod survey;
mod visit;

use std::collections::BTreeMap;
use std::path::Path;

use tokio::task::block_in_place;

use self::files::CollectedFiles;
pub(crate) use self::survey::Survey;
use self::survey::SurveyResult;
use super::{BackupStore, backup_list};
use crate::base::clock;
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited};
use crate::cluster::certificate::{Certificate, decode_pem, encode_pem};
use crate::cluster::description::{CLUSTER_SCHEMA, ClientIdentity, ClusterDescription, HostDescription, Preferences};
use crate::cluster::host::{ClusterConfig, TlsFiles};
use crate::etcd_files::host_files::HostFiles;
use crate::host::service::ServiceState;
use crate::observe::last_healthy::LastHealthy;
use crate::op::{CallError, Fault, ProgressSink};

/// What this machine knows of the cluster.
pub(crate) struct Bastion<'a> {
    pub(crate) cluster: &'a ClusterConfig,
    pub(crate) preferences: &'a Preferences,
    /// The directory with the last known state of the cluster.
    pub(crate) records: Option<&'a Path>,
    /// The directory with the keys of the CAs that etcdops has created.
    pub(crate) own_ca_keys: Option<&'a Path>,
}

impl BackupStore {
    /// Never fails, because the backup can be restored without its attachments.
    pub(crate) async fn describe(&self, survey: Survey, bastion: &Bastion<'_>, watch: &dyn ProgressSink) {
        let result = survey.finish().await;
        let description = ClusterDescription {
            schema: CLUSTER_SCHEMA.to_owned(),
            inventory: bastion.cluster.clone(),
            preferences: bastion.preferences.clone(),
            client: describe_client(&bastion.cluster.tls),
            hosts: self.describe_member_hosts(&result, bastion).await,
        };

        let SurveyResult { backup, files, .. } = result;
        let attached = block_in_place(|| match files {
            Some(files) => self.attach_with_files(&backup, &description, files, bastion),
            None => self.attach(&backup, &description, None, BTreeMap::new()),
        });
        if let Err(error) = attached {
            watch.line(&format!("the backup has no description of the cluster: {}", error.message));
        }
    }

    pub(crate) async fn read_host_files_by_name(&self, name: &str) -> Result<HostFiles, CallError> {
        let Some(backup) = backup_list::find(&self.dir, name)? else {
            let reason = format!("backup {name} not found");
            return Err(CallError::new(Fault::Missing, "read the host files", self.label(), reason));
        };
        self.read_host_files(&backup).await
    }

    /// If the files cannot be stored, the description still is, together with the reason.
    fn attach_with_files(
        &self,
        name: &str,
        description: &ClusterDescription,
        mut collected: CollectedFiles,
        bastion: &Bastion<'_>,
    ) -> Result<(), CallError> {
        collected.add_local_files(bastion, description);
        if collected.is_empty() {
            return self.attach(name, description, None, collected.unsaved);
        }

        let files = Some((&collected.files, collected.summarize(description)));
        let Err(error) = self.attach(name, description, files, collected.unsaved.clone()) else { return Ok(()) };
        self.attach(name, description, None, collected.give_up(&error.message))
    }

    async fn describe_member_hosts(
        &self,
        result: &SurveyResult,
        bastion: &Bastion<'_>,
    ) -> BTreeMap<String, HostDescription> {
        let mut described = BTreeMap::new();
        let mut incomplete = Vec::new();
        for host in &result.members {
            let service = result.services.get(host);
            if let Some(service) = service {
                described.insert(host.clone(), describe_without_overrides(service));
            }
            if !service.is_some_and(has_lasting_settings) {
                incomplete.push(host);
            }
        }
        if incomplete.is_empty() {
            return described;
        }

        let last_healthy = bastion.records.map_or_default(|records| LastHealthy::read(records, &bastion.cluster.name));
        let in_backup = Box::pin(self.read_newest_host_descriptions()).await;
        for host in incomplete {
            let known = [last_healthy.find_description(host), in_backup.get(host)];
            if let Some(known) = choose_known(known, described.contains_key(host)) {
                described.insert(host.clone(), known.clone());
            }
        }
        described
    }

    /// Errors are ignored, because the new backup then only knows less.
    async fn read_newest_host_descriptions(&self) -> BTreeMap<String, HostDescription> {
        let backups = backup_list::list(&self.dir).unwrap_or_default().backups;
        for backup in &backups {
            let manifest = &backup.manifest;
            if manifest.cluster != self.cluster || manifest.attachments.description.is_none() {
                continue;
            }
            if let Ok(description) = self.read_description(backup).await {
                return description.hosts;
            }
        }
        BTreeMap::new()
    }
}

/// A restore must not make an override permanent, such as `force-new-cluster`.
fn has_lasting_settings(service: &ServiceState) -> bool {
    service.has_known_settings() && service.changes.overrides.is_empty()
}

fn describe_without_overrides(service: &ServiceState) -> HostDescription {
    let mut description = service.describe_host(clock::now());
    if let Some(settings) = &mut description.settings {
        for overridden in service.changes.overrides.values() {
            // An override of a configuration file is a copy of that file.
            settings.retain(|name, _| !overridden.contains_key(name) && name != "config-file");
        }
    }
    description
}

/// The newest description, preferably with settings. Only one with settings is better than an incomplete inspection.
fn choose_known(known: [Option<&HostDescription>; 2], is_inspected: bool) -> Option<&HostDescription> {
    let readable = known.into_iter().flatten().filter(|one| one.has_known_format());
    let best = readable.max_by_key(|one| (one.settings.is_some(), one.at));
    best.filter(|one| one.settings.is_some() || !is_inspected)
}

/// The files may also hold private keys, so their text is never copied.
fn describe_client(tls: &TlsFiles) -> ClientIdentity {
    let own = Certificate::first_from_pem(&read_text(tls.cert.as_deref()));
    ClientIdentity {
        ca: encode_pem(&decode_pem(&read_text(tls.ca.as_deref()))),
        common_name: own.map(|own| own.subject),
    }
}

/// The transport has already reported a file that cannot be read.
fn read_text(path: Option<&Path>) -> String {
    let bytes = path.and_then(|path| read_limited(path, MAX_TEXT_FILE_SIZE).ok()).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn the_newest_description_with_settings_is_chosen() {
        let bare = |second| HostDescription::new(Timestamp::from_second(second).unwrap());
        let with_settings = |second| HostDescription { settings: Some(BTreeMap::new()), ..bare(second) };
        let (old, new, newest) = (with_settings(1), with_settings(2), bare(3));

        assert_eq!(choose_known([Some(&new), Some(&old)], true), Some(&new));
        assert_eq!(choose_known([Some(&old), Some(&newest)], false), Some(&old));
        assert_eq!(choose_known([None, Some(&newest)], false), Some(&newest));
        assert_eq!(choose_known([None, Some(&newest)], true), None);
    }
}
