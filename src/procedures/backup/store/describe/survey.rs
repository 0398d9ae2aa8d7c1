//! Decides which hosts a backup inspects, and visits them while its data is transferred.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::files::CollectedFiles;
use super::paths::find_ca_key_on;
use super::visit::{Findings, Visit};
use crate::cluster::host::{ClusterConfig, Host, Shell};
use crate::host::service::ServiceState;
use crate::op::backup_store::MemberHosts;
use crate::transport::host::Hosts;

const DEAD: &str = "the host is declared dead";
const UNREACHABLE: &str = "its member is unreachable";
const NO_SSH: &str = "this command does not use SSH";

/// The visits in progress. Each has its own task, because storing a backup blocks. They end when this is dropped.
pub(crate) struct Survey {
    visits: JoinSet<Findings>,
    is_stored: watch::Sender<bool>,
    result: SurveyResult,
}

pub(super) struct SurveyResult {
    /// The name of the backup.
    pub(super) backup: String,
    /// The hosts of the members.
    pub(super) members: Vec<String>,
    pub(super) services: BTreeMap<String, ServiceState>,
    /// `None`: the backup has no host files.
    pub(super) files: Option<CollectedFiles>,
}

impl Survey {
    /// For a backup that gets only the last known descriptions.
    pub(crate) fn without_inspection(backup: &str, members: &MemberHosts) -> Self {
        let result = SurveyResult {
            backup: backup.to_owned(),
            members: members.all.clone(),
            services: BTreeMap::new(),
            files: None,
        };
        Self { visits: JoinSet::new(), is_stored: watch::Sender::new(false), result }
    }

    /// `source`: the host whose data directory is copied. It is inspected even if its member is stopped.
    pub(crate) fn start(
        backup: &str,
        cluster: &ClusterConfig,
        hosts: Option<&Arc<Hosts>>,
        members: &MemberHosts,
        source: Option<&str>,
    ) -> Self {
        let mut survey = Self::without_inspection(backup, members);
        survey.result.files = cluster.backups.files.as_ref().map(|files| CollectedFiles::new(files.paths.clone()));
        if let Some(source) = source.filter(|source| !members.all.iter().any(|host| host == source)) {
            survey.result.members.push(source.to_owned());
        }

        let Some(hosts) = hosts else {
            for host in &members.all {
                survey.note_unsaved(host, NO_SSH);
            }
            return survey;
        };

        let quiet_hosts = Arc::new(hosts.without_prompts());
        let shared_cluster = Arc::new(cluster.clone());
        let wants_files = survey.result.files.is_some();
        for host in &cluster.hosts {
            let name = &host.name;
            let is_source = source == Some(name.as_str());
            let has_member = survey.result.members.contains(name);
            let is_required = wants_files && (has_member || find_ca_key_on(cluster, name).is_some());

            if let Some(reason) = find_reason_to_skip(members, name).filter(|_| !is_source) {
                if is_required {
                    survey.note_unsaved(name, reason);
                }
                continue;
            }
            // A host without a member may be a control-plane node, which has only files to offer.
            let is_worth_trying = (has_member || wants_files) && !may_be_tunnel(host);
            if !is_required && !is_source && !is_worth_trying {
                continue;
            }

            let visit = Visit {
                hosts: Arc::clone(if is_required { hosts } else { &quiet_hosts }),
                cluster: Arc::clone(&shared_cluster),
                host: name.clone(),
                has_member,
                is_required,
            };
            survey.visits.spawn(visit.run(survey.is_stored.subscribe()));
        }
        survey
    }

    fn note_unsaved(&mut self, host: &str, reason: &str) {
        if let Some(files) = &mut self.result.files {
            files.unsaved.insert(host.to_owned(), reason.to_owned());
        }
    }

    /// Waits for the visits. The data must have been stored.
    pub(super) async fn finish(mut self) -> SurveyResult {
        self.is_stored.send_replace(true);

        let mut all = Vec::new();
        while let Some(joined) = self.visits.join_next().await {
            // A panic has been printed, and must not fail a backup that is stored.
            all.extend(joined.ok());
        }
        all.sort_unstable_by(|one, other| one.host.cmp(&other.host));

        for Findings { host, service, files } in all {
            if let Some((collected, files)) = self.result.files.as_mut().zip(files) {
                collected.add_host(&host, files);
            }
            if let Some(service) = service {
                self.result.services.insert(host, service);
            }
        }
        self.result
    }
}

/// A backup must not wait for a host that is probably down.
fn find_reason_to_skip(members: &MemberHosts, host: &String) -> Option<&'static str> {
    if members.dead.contains(host) {
        return Some(DEAD);
    }
    (members.all.contains(host) && !members.responding.contains(host)).then_some(UNREACHABLE)
}

/// An endpoint on loopback is often a forwarded port. The sshd of this machine then says nothing about the member.
fn may_be_tunnel(host: &Host) -> bool {
    let Shell::Ssh { destination, port: None, config: None, .. } = &host.shell else { return false };
    let address = destination.trim_matches(['[', ']']).parse::<IpAddr>();
    destination == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_hosts_and_those_of_unreachable_members_are_skipped() {
        let list = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        let members = MemberHosts { all: list(&["a", "b", "c"]), responding: list(&["a", "b"]), dead: list(&["b"]) };

        let reasons = ["a", "b", "c", "spare"].map(|host| find_reason_to_skip(&members, &host.to_owned()));
        assert_eq!(reasons, [None, Some(DEAD), Some(UNREACHABLE), None]);
    }

    #[test]
    fn a_loopback_address_is_no_host() {
        let tunnels = ["127.0.0.1", "::1", "localhost", "10.0.0.1", "etcd-1"].map(Host::named);
        assert_eq!(tunnels.each_ref().map(may_be_tunnel), [true, true, true, false, false]);
    }
}
