//! The descriptions of the hosts from the last time that the cluster was healthy, and what has changed since.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::known_runs::KnownRuns;
use super::record::file_name;
use crate::base::files::{FileError, create_private_dir, write_private};
use crate::base::ownership::{self, Kind};
use crate::cluster::description::{Difference, HostDescription, Topic, compare_with_earlier, compare_with_hosts};
use crate::host::service::ServiceState;

pub const SCHEMA: &str = "etcdops/last-healthy/v1";

/// A description that is older than this is written again, even without a change.
const REWRITE_INTERVAL: SignedDuration = SignedDuration::from_mins(1);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastHealthy {
    schema: String,
    hosts: BTreeMap<String, Remembered>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Remembered {
    /// Identifies the start of etcd that was running then.
    invocation: Option<String>,
    description: HostDescription,
}

/// The host of a member, as it is now.
#[derive(Clone, Copy)]
pub struct InspectedHost<'a> {
    pub name: &'a str,
    pub service: &'a ServiceState,
    /// Its member serves.
    pub is_healthy: bool,
    /// A problem concerns it.
    pub is_affected: bool,
}

impl Default for LastHealthy {
    fn default() -> Self {
        Self { schema: SCHEMA.to_owned(), hosts: BTreeMap::new() }
    }
}

impl LastHealthy {
    /// A file that is missing, damaged or of a newer format has no descriptions. Hosts are then compared with each other.
    pub fn read(records: &Path, cluster: &str) -> Self {
        std::fs::read(locate(records, cluster)).ok().and_then(|text| Self::parse(&text)).unwrap_or_default()
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let mut stored = serde_json::from_slice::<Self>(text).ok().filter(|stored| stored.schema == SCHEMA)?;
        stored.hosts.retain(|_, host| host.description.has_known_format());
        Some(stored)
    }

    pub fn write(&self, records: &Path, cluster: &str) -> Result<(), FileError> {
        create_private_dir(&records.join("hosts"))?;
        let text = serde_json::to_vec_pretty(self).expect("a description has text keys");
        write_private(&locate(records, cluster), &text)
    }

    /// An error is ignored, because the first check of the next cluster with this name replaces the descriptions.
    pub fn remove(records: &Path, cluster: &str) {
        let _ = ownership::delete(&locate(records, cluster), Kind::ClusterRecord);
    }

    /// Takes the descriptions of the hosts of a healthy cluster. Returns whether the file needs to be written.
    pub fn update(&mut self, hosts: &[InspectedHost<'_>], now: Timestamp) -> bool {
        let mut has_changed = false;
        for host in hosts.iter().filter(|host| host.is_sound() && host.service.changes.overrides.is_empty()) {
            let invocation = host.service.unit.invocation.clone();
            let current = Remembered { invocation, description: host.service.describe_host(now) };

            let earlier = self.hosts.get(host.name);
            if earlier.is_none_or(|earlier| current.replaces(earlier, host)) {
                self.hosts.insert(host.name.to_owned(), current);
                has_changed = true;
            }
        }
        has_changed
    }

    /// How each affected host differs from its earlier description, or else from the healthy hosts. Suspects come first.
    pub fn find_differences(&self, hosts: &[InspectedHost<'_>], runs: &KnownRuns, now: Timestamp) -> Vec<Difference> {
        if !hosts.iter().any(|host| host.is_affected) {
            return Vec::new();
        }
        let described: Vec<(InspectedHost<'_>, HostDescription)> =
            hosts.iter().map(|host| (*host, host.service.describe_host(now))).collect();

        let mut all = Vec::new();
        for (host, description) in described.iter().filter(|(host, _)| host.is_affected) {
            let healthy = described.iter().filter(|(other, _)| other.is_healthy && other.name != host.name);
            let healthy: Vec<(&str, &HostDescription)> = healthy.map(|(other, theirs)| (other.name, theirs)).collect();
            let from_others = compare_with_hosts(host.name, description, &healthy);

            let mut differences = match self.hosts.get(host.name) {
                Some(earlier) => earlier.compare(host, description, from_others, runs),
                None => from_others,
            };
            differences.retain(|difference| !is_from_override(difference, host.service));
            all.extend(differences);
        }

        // A change that a sound host has too was rolled out, and does no harm there.
        for (host, description) in described.iter().filter(|(host, _)| host.is_sound()) {
            let Some(earlier) = self.hosts.get(host.name) else { continue };
            for harmless in earlier.compare(host, description, Vec::new(), runs) {
                let is_same = |other: &&mut Difference| {
                    (other.topic, &other.name, &other.new) == (harmless.topic, &harmless.name, &harmless.new)
                };
                for difference in all.iter_mut().filter(is_same).filter(|_| harmless.is_in_effect) {
                    difference.is_suspect = false;
                }
            }
        }

        all.sort_by_key(|difference| (!difference.is_suspect, !difference.is_in_effect, difference.topic));
        all
    }
}

impl InspectedHost<'_> {
    fn is_sound(&self) -> bool {
        self.is_healthy && !self.is_affected
    }
}

impl Remembered {
    fn is_still_running(&self, service: &ServiceState) -> bool {
        self.invocation.is_some() && self.invocation == service.unit.invocation && service.process.main_pid.is_some()
    }

    /// An edit proves to be harmless only once etcd has started with it. Monitoring would otherwise record a broken
    /// unit as healthy, long before the restart that fails.
    fn replaces(&self, earlier: &Self, host: &InspectedHost<'_>) -> bool {
        let differences = compare_with_earlier(host.name, &self.description, &earlier.description);
        let has_untried_files = earlier.is_still_running(host.service)
            && differences.iter().any(|difference| difference.topic.is_read_at_start());
        let has_untried_settings = host.service.has_known_settings() && !host.service.at_next_start.is_empty();
        if has_untried_files || has_untried_settings {
            return false;
        }

        let age = self.description.at.duration_since(earlier.description.at).abs();
        !differences.is_empty() || self.invocation != earlier.invocation || age >= REWRITE_INTERVAL
    }

    /// Where a run has changed the host since, this description is outdated, and `from_others` counts instead.
    fn compare(
        &self,
        host: &InspectedHost<'_>,
        now: &HostDescription,
        from_others: Vec<Difference>,
        runs: &KnownRuns,
    ) -> Vec<Difference> {
        let mut later_runs = runs.summaries().filter(|run| run.last >= self.description.at);
        let was_changed = later_runs.any(|run| run.locks_hosts && run.hosts.iter().any(|own| own == host.name));
        let is_outdated = |difference: &Difference| was_changed && difference.topic.aspect().is_some();

        let mut differences = compare_with_earlier(host.name, now, &self.description);
        differences.retain(|difference| !is_outdated(difference));
        for difference in &mut differences {
            difference.is_in_effect = !(difference.topic.is_read_at_start() && self.is_still_running(host.service));
        }

        // A run that has not finished has reached only some of the hosts.
        if runs.unfinished().next().is_none() {
            differences.extend(from_others.into_iter().filter(is_outdated));
        }
        differences
    }
}

/// An override of a configuration file is a copy of that file.
fn is_from_override(difference: &Difference, service: &ServiceState) -> bool {
    let mut overrides = service.changes.overrides.values();
    difference.topic == Topic::Setting
        && overrides.any(|settings| settings.contains_key(&difference.name) || difference.name == "config-file")
}

fn locate(records: &Path, cluster: &str) -> PathBuf {
    records.join("hosts").join(file_name(cluster))
}
