//! The conditions for upgrades and downgrades between versions of etcd, checked before the first host changes. The plan includes the
//! necessary changes that etcdops can make.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use serde::Serialize;

use crate::base::hint::etcdops;
use crate::base::sort::CollectMap;
use crate::cluster::member::Id;
use crate::cluster::upgrade::WantedVersion;
use crate::cluster::version::Version;
use crate::cluster::version::table::{V3_4, V3_5, V3_6, V3_7};
use crate::host::service::ServiceState;
use crate::host::settings::next_start::{self, KnownCluster, StartEnvironment, StartFault, StartOutcome};
use crate::host::settings::writer::{self, Edit, WantedSettings};
use crate::host::settings::{self, ConfigState, renamed};
use crate::op::DataDirState;
use crate::op::v2::V2Content;

const ENABLE_V2: &str = "enable-v2";

/// A path of versions from the present one to the wanted one.
pub(super) struct VersionPath<'a> {
    pub(super) from: Version,
    pub(super) steps: &'a [WantedVersion],
    pub(super) down: bool,
    /// `None` if the v2 store does not matter on this path.
    pub(super) v2: Option<&'a V2Content>,
    /// The version that the member on each host runs now.
    pub(super) running: &'a BTreeMap<String, Version>,
}

/// A host with the settings that it will have when the plan reaches a step.
struct PlannedHost<'a> {
    host: &'a str,
    service: &'a ServiceState,
    config: ConfigState,
}

/// A path that etcd's known requirements allow.
#[derive(Default)]
pub(super) struct CheckedPath<'a> {
    /// The details of each step, by version: such as whether the log needs a raft snapshot first, and which settings change on which hosts.
    pub(super) details: BTreeMap<String, Stage>,
    pub(super) notes: Vec<String>,
    pub(super) settings: Vec<PlannedSettings<'a>>,
}

/// The work for one version of the path.
#[derive(Debug, Serialize)]
pub(super) struct Stage {
    /// The hosts that need a raft snapshot first.
    snapshot_on: Vec<String>,
    /// The hosts that get this version.
    hosts: Vec<String>,
    /// The settings for `v2_hosts`.
    settings: BTreeMap<&'static str, String>,
    /// The hosts whose configuration is edited.
    changed: Vec<String>,
    v2_hosts: Vec<String>,
    outdated: Vec<String>,
    diff: String,
    /// The cluster must be told about the downgrade first.
    announced: bool,
    series: String,
    checks_v2_store: bool,
    /// Points to the diff. Empty if no configuration is edited.
    warning: String,
}

/// The settings with which hosts will start a version.
pub(super) struct PlannedSettings<'a> {
    pub(super) version: WantedVersion,
    pub(super) hosts: BTreeMap<&'a str, ConfigState>,
}

/// The changes of the settings for one step.
#[derive(Default)]
struct StepEdits<'a> {
    /// The hosts on which `enable-v2` is set before the first member is upgraded.
    v2_hosts: Vec<&'a str>,
    /// The hosts that already run the version, with settings of an older one.
    outdated: Vec<&'a str>,
    /// The settings that are renamed or removed.
    replaced: BTreeSet<String>,
    /// Each diff with the hosts that have it.
    diffs: IndexMap<String, Vec<&'a str>>,
}

impl<'a> StepEdits<'a> {
    fn add_diff(&mut self, host: &'a str, edits: &[Edit]) {
        if edits.is_empty() {
            return;
        }
        self.diffs.entry(diff_text(edits)).or_default().push(host);
    }

    fn diff(&self) -> String {
        let each: Vec<String> =
            self.diffs.iter().map(|(diff, hosts)| format!("{}: {diff}", hosts.join(", "))).collect();
        each.join("\n")
    }
}

impl VersionPath<'_> {
    pub(super) fn check<'a>(
        &self,
        units: &BTreeMap<&'a str, &'a ServiceState>,
        data_dirs: &[&DataDirState],
    ) -> Result<CheckedPath<'a>, String> {
        self.check_data(data_dirs)?;

        let mut hosts: Vec<PlannedHost<'a>> = units
            .iter()
            .map(|(host, service)| PlannedHost { host, service, config: ConfigState::clone(&service.config) })
            .collect();
        let mut checked = CheckedPath::default();
        let mut faults = Vec::new();
        let mut now = self.from;
        for step in self.steps {
            let next = step.version();
            let is_other_minor = now.series() != next.series();
            let flush = is_other_minor && !self.down && self.has_unreadable_log(next, &hosts);
            let enable_v2 = self.enable_v2(now, next, &hosts);
            // Members that already run a later version of the path, by hand or by an earlier run, are left as they are.
            let needs_step = |running: &Version| !step.is_satisfied_by(*running) && (*running > next) == self.down;

            let mut edits = StepEdits::default();
            let mut settings = PlannedSettings { version: *step, hosts: BTreeMap::new() };
            for planned in &mut hosts {
                let running = self.running.get(planned.host);
                if running.is_some_and(needs_step) {
                    if let Err(reason) = planned.adapt(next, enable_v2, &mut edits) {
                        faults.push(reason);
                    }
                    faults.extend(planned.faults(next));
                    settings.hosts.insert(planned.host, planned.config.clone());
                } else if running.is_some_and(|running| step.is_satisfied_by(*running)) {
                    match planned.adapt(next, enable_v2.filter(|_| next < V3_6), &mut edits) {
                        Ok(true) => edits.outdated.push(planned.host),
                        Ok(false) => {}
                        Err(reason) => faults.push(reason),
                    }
                    faults.extend(planned.faults(next));
                }
            }

            if !edits.replaced.is_empty() {
                let replaced: Vec<&str> = edits.replaced.iter().map(String::as_str).collect();
                checked.notes.push(format!("Settings renamed or removed for etcd {step}: {}.", replaced.join(", ")));
            }

            let hosts = self.running.iter().filter(|(_, running)| needs_step(running));
            let hosts: Vec<String> = hosts.map(|(host, _)| host.clone()).collect();
            let changed: BTreeSet<&str> = edits.diffs.values().flatten().copied().collect();
            let stage = Stage {
                snapshot_on: if flush { hosts.clone() } else { Vec::new() },
                hosts,
                settings: enable_v2.map(|on| (ENABLE_V2, on.to_string())).into_iter().collect_map(),
                warning: describe_edits(&changed, *step),
                changed: changed.into_iter().map(str::to_owned).collect(),
                diff: edits.diff(),
                v2_hosts: edits.v2_hosts.into_iter().map(str::to_owned).collect(),
                outdated: edits.outdated.into_iter().map(str::to_owned).collect(),
                announced: is_other_minor && self.down,
                series: format!("{}.{}", next.major, next.minor),
                checks_v2_store: needs_v2_store_check(next, self.down),
            };
            checked.details.insert(step.to_string(), stage);
            checked.settings.push(settings);
            now = next;
        }

        faults.dedup();
        if faults.is_empty() {
            return Ok(checked);
        }
        Err(faults.join("; "))
    }

    /// The value that `enable-v2` needs before the first member is upgraded. The previous version works with it too.
    fn enable_v2(&self, now: Version, next: Version, hosts: &[PlannedHost<'_>]) -> Option<bool> {
        let unset = hosts.iter().all(|planned| planned.config.value(ENABLE_V2).is_none());
        if now < V3_4 && unset && self.v2.and_then(V2Content::describe).is_some() {
            // The default changes from on to off.
            return Some(true);
        }
        // A health check on any member with the v2 API adds a log entry that 3.6 cannot read. A rollback must not enable the API again.
        (now < V3_6 && next >= V3_6 && hosts.iter().any(PlannedHost::serves_v2)).then_some(false)
    }

    /// Checks the data for wrongly removed members and authentication.
    fn check_data(&self, data_dirs: &[&DataDirState]) -> Result<(), String> {
        let goal = self.steps.last().map_or(self.from, WantedVersion::version);
        let reaches = |version: Version| self.from < version && goal >= version;

        let wrongly_removed = data_dirs.iter().flat_map(|data_dir| &data_dir.wrongly_removed).next();
        if let Some(id) = wrongly_removed
            && reaches(V3_6)
        {
            return Err(why_wrong(*id));
        }

        if reaches(V3_5) && data_dirs.iter().any(|data_dir| data_dir.auth_enabled) {
            return Err(
                "authentication is on, and members of 3.4 and 3.5 cannot work together with it. Turn it off for the upgrade, while only trusted \
                 clients reach etcd: etcdctl auth disable; afterwards: etcdctl auth enable"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Whether the log has entries after the last raft snapshot that this version cannot read.
    fn has_unreadable_log(&self, next: Version, hosts: &[PlannedHost<'_>]) -> bool {
        let has_v2_requests = |planned: &PlannedHost<'_>| {
            planned.service.start_environment.v2_before_upgrade.is_some() || next < V3_7 && planned.serves_v2()
        };
        match next {
            next if next < V3_5 => false,
            // Without a raft snapshot, 3.5 applies all changes of members from the beginning, and meanwhile notes the later members as removed:
            // 3.6 would remove them.
            next if next < V3_6 => true,
            // Earlier steps of this plan write such entries.
            next if next < V3_7 => {
                self.from < V3_5 || self.v2.is_some_and(|v2| v2.disk.has_traces) || hosts.iter().any(has_v2_requests)
            }
            _ => self.from < V3_6 || hosts.iter().any(has_v2_requests),
        }
    }
}

impl<'a> PlannedHost<'a> {
    fn serves_v2(&self) -> bool {
        self.config.settings.get(ENABLE_V2).is_some_and(|setting| settings::is_true(&setting.value, &setting.from))
    }

    /// Applies the edits that this version needs to the planned settings, and records them. Returns whether a setting is replaced.
    fn adapt(&mut self, next: Version, enable_v2: Option<bool>, step: &mut StepEdits<'a>) -> Result<bool, String> {
        if let Some(on) = enable_v2.filter(|on| *on != self.serves_v2()) {
            let set = [(ENABLE_V2.to_owned(), on.to_string())].into();
            let edits = self.apply(&WantedSettings { set, ..WantedSettings::default() }, next)?;
            step.v2_hosts.push(self.host);
            step.add_diff(self.host, &edits);
        }
        let wanted =
            renamed::plan_for_version(&self.config, next).map_err(|reason| format!("{}: {reason}", self.host))?;
        let edits = self.apply(&wanted, next)?;
        step.add_diff(self.host, &edits);
        step.replaced.extend(wanted.without);
        Ok(!edits.is_empty())
    }

    fn apply(&mut self, wanted: &WantedSettings, next: Version) -> Result<Vec<Edit>, String> {
        let edits = writer::plan_edits("etcd", &self.config, wanted).map_err(|refused| {
            format!(
                "{}: etcd {next} needs other settings, and {}. Change by hand: {}",
                self.host,
                refused.reason,
                refused.lines.join("  ")
            )
        })?;
        self.config = renamed::predict_config(&self.config, wanted, &edits);
        Ok(edits)
    }

    /// Why this version would not start here.
    fn faults(&self, next: Version) -> Vec<String> {
        if self.service.software.version.is_none() {
            let program = self.service.wrapper().unwrap_or("something");
            return vec![format!("{}: its unit starts {program}, which does not report its version", self.host)];
        }
        let ground = StartEnvironment {
            version: Some(next),
            v2_request: None,
            v2_before_upgrade: None,
            ..self.service.start_environment.clone()
        };
        let start = next_start::predict_without_process(&self.config, &ground, &KnownCluster::default());
        let fatal = |fault: &StartFault| matches!(fault.outcome, StartOutcome::Fails | StartOutcome::Forces);
        let faults = start.faults.into_iter().filter(fatal);
        faults.map(|fault| format!("{}: {fault}: {}", self.host, fault.remedy)).collect()
    }
}

/// etcd 3.6 has no v2 store. A v2 client may write between the plan and the upgrade, so the run checks the store again.
fn needs_v2_store_check(next: Version, is_downgrade: bool) -> bool {
    !is_downgrade && next.series() == V3_6.series()
}

fn describe_edits(hosts: &BTreeSet<&str>, version: WantedVersion) -> String {
    if hosts.is_empty() {
        return String::new();
    }
    let hosts: Vec<&str> = hosts.iter().copied().collect();
    format!("The configuration of {} is edited for etcd {version}. The full plan shows the diff.", hosts.join(", "))
}

/// The message about a present member that the data lists as removed.
pub fn why_wrong(id: Id) -> String {
    format!(
        "member {id} is marked as removed in the data although it belongs to the cluster (etcd 3.5.26 and later do that after an upgrade from 3.4), \
         and 3.6 would expel it. A member that is replaced gets another ID, so replace each one first: {}",
        etcdops("replace-member")
    )
}

/// The files with their changed lines.
fn diff_text(edits: &[Edit]) -> String {
    let each = edits.iter().map(|edit| {
        let lines: Vec<String> = edit.diff().iter().map(|line| format!("  {line}")).collect();
        format!("{}\n{}", edit.path, lines.join("\n"))
    });
    each.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_upgrade_to_3_6_checks_the_v2_store() {
        assert!(needs_v2_store_check(Version::new(3, 6, 16), false));
        assert!(!needs_v2_store_check(Version::new(3, 6, 16), true));
        assert!(!needs_v2_store_check(V3_5, false));
        assert!(!needs_v2_store_check(V3_7, false));
    }

    #[test]
    fn edits_are_announced_with_their_hosts() {
        let version = WantedVersion::exactly(Version::new(3, 6, 16));

        assert_eq!(describe_edits(&BTreeSet::new(), version), "");
        let warning = describe_edits(&["b", "a"].into(), version);
        assert!(warning.starts_with("The configuration of a, b is edited for etcd 3.6.16."), "{warning}");
    }
}
