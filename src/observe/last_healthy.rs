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

/// Some faults, such as failing peer connections, show only after etcd has run for a while.
const PROBATION_SECONDS: u64 = 60;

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
    /// The description before a change with which etcd had only just started. It stays the reference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    before_change: Option<HostDescription>,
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

    pub fn find_description(&self, host: &str) -> Option<&HostDescription> {
        self.hosts.get(host).map(|remembered| &remembered.description)
    }

    /// Takes the descriptions of the hosts of a healthy cluster. Returns whether the file needs to be written.
    pub fn update(&mut self, hosts: &[InspectedHost<'_>], now: Timestamp) -> bool {
        let mut proven = Vec::new();
        let mut needs_write = false;
        for host in hosts.iter().filter(|host| host.is_sound() && host.service.changes.overrides.is_empty()) {
            let earlier = self.hosts.get(host.name);
            let current = Remembered::new(host, earlier, now);
            if earlier.is_none_or(|earlier| !current.has_untried_edits(earlier, host)) {
                needs_write |= earlier.is_none_or(|earlier| current.outdates(earlier, host));
                proven.push((host.name.to_owned(), current));
            }
        }

        // With one time for all hosts, a change on several of them is reported once.
        if needs_write {
            self.hosts.extend(proven);
        }
        needs_write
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
            let healthy = described.iter().filter(|(other, _)| other.is_better_off_than(host));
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
                for difference in all.iter_mut().filter(|other| harmless.is_in_effect && is_alike(other, &harmless)) {
                    difference.is_suspect = false;
                }
            }
        }
        if hosts.iter().all(|host| host.is_healthy) {
            clear_rollouts(&mut all, hosts.len());
        }

        all.sort_by_key(|difference| (!difference.is_suspect, !difference.is_in_effect, difference.topic));
        all
    }
}

impl InspectedHost<'_> {
    fn is_sound(&self) -> bool {
        self.is_healthy && !self.is_affected
    }

    /// Among members that all serve and all have a problem, the majority may be the side with the wrong value.
    fn is_better_off_than(&self, affected: &Self) -> bool {
        self.is_sound() || self.is_healthy && !affected.is_healthy
    }
}

impl Remembered {
    fn new(host: &InspectedHost<'_>, earlier: Option<&Self>, now: Timestamp) -> Self {
        let description = host.service.describe_host(now);
        let is_on_probation = host.service.process.age.is_some_and(|age| age < PROBATION_SECONDS);
        let reference = earlier.map(Self::reference).filter(|_| is_on_probation);
        let before_change =
            reference.filter(|old| !compare_with_earlier(host.name, &description, old).is_empty()).cloned();

        Self { invocation: host.service.unit.invocation.clone(), description, before_change }
    }

    fn reference(&self) -> &HostDescription {
        self.before_change.as_ref().unwrap_or(&self.description)
    }

    fn is_still_running(&self, service: &ServiceState) -> bool {
        self.invocation.is_some() && self.invocation == service.unit.invocation && service.process.main_pid.is_some()
    }

    /// An edit proves to be harmless only once etcd has started with it. Monitoring would otherwise record a broken
    /// unit as healthy, long before the restart that fails.
    fn has_untried_edits(&self, earlier: &Self, host: &InspectedHost<'_>) -> bool {
        let differences = compare_with_earlier(host.name, &self.description, &earlier.description);
        let has_untried_files = earlier.is_still_running(host.service)
            && differences.iter().any(|difference| difference.topic.is_read_at_start());
        let has_untried_settings = host.service.has_known_settings() && !host.service.at_next_start.is_empty();
        has_untried_files || has_untried_settings
    }

    fn outdates(&self, earlier: &Self, host: &InspectedHost<'_>) -> bool {
        let differences = compare_with_earlier(host.name, &self.description, &earlier.description);
        let age = self.description.at.duration_since(earlier.description.at).abs();
        let is_same_state = self.invocation == earlier.invocation && self.before_change == earlier.before_change;
        !differences.is_empty() || !is_same_state || age >= REWRITE_INTERVAL
    }

    /// In the parts that a run has changed since, this description is outdated, and `from_others` counts instead.
    fn compare(
        &self,
        host: &InspectedHost<'_>,
        now: &HostDescription,
        from_others: Vec<Difference>,
        runs: &KnownRuns,
    ) -> Vec<Difference> {
        let later_runs: Vec<_> = runs.summaries().filter(|run| run.last >= self.reference().at).collect();
        let is_outdated = |difference: &Difference| {
            let Some(aspect) = difference.topic.aspect() else { return false };
            later_runs.iter().any(|run| run.may_have_changed(host.name, aspect))
        };

        let mut differences = compare_with_earlier(host.name, now, self.reference());
        differences.retain(|difference| !is_outdated(difference));
        if self.is_still_running(host.service) {
            let since_start = compare_with_earlier(host.name, now, &self.description);
            for difference in differences.iter_mut().filter(|difference| difference.topic.is_read_at_start()) {
                difference.is_in_effect = !since_start.iter().any(|later| is_alike(later, difference));
            }
        }

        // A run that has not finished has reached only some of the hosts.
        if runs.unfinished().next().is_none() {
            differences.extend(from_others.into_iter().filter(is_outdated));
        }
        differences
    }
}

fn is_alike(one: &Difference, other: &Difference) -> bool {
    (one.topic, &one.name, &one.new) == (other.topic, &other.name, &other.new)
}

/// A broken link affects both its ends, so no host may be sound. Changes on some hosts then outrank those on all.
fn clear_rollouts(differences: &mut [Difference], host_count: usize) {
    let is_on_all = |one: &Difference| differences.iter().filter(|other| is_alike(one, other)).count() >= host_count;
    let is_rollout: Vec<bool> = differences.iter().map(is_on_all).collect();
    if !differences.iter().zip(&is_rollout).any(|(difference, is_rollout)| difference.is_suspect && !is_rollout) {
        return;
    }

    for (difference, is_rollout) in differences.iter_mut().zip(is_rollout) {
        difference.is_suspect &= !is_rollout;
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
