//! The conditions for upgrades and downgrades between versions of etcd, checked before the first host changes. The plan includes the
//! necessary changes that etcdops can make.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::cluster::member::Id;
use crate::cluster::upgrade::WantedVersion;
use crate::cluster::version::Version;
use crate::config::next_start::{self, Ground, KnownCluster, StartOutcome, StartTrouble};
use crate::config::writer::{self, Edit};
use crate::config::{ConfigSeen, renamed};
use crate::op::CopySeen;
use crate::service::ServiceSeen;

const V3_4: Version = Version::new(3, 4, 0);
const V3_5: Version = Version::new(3, 5, 0);
const V3_6: Version = Version::new(3, 6, 0);
const V3_7: Version = Version::new(3, 7, 0);

const ENABLE_V2: &str = "enable-v2";

/// A path of versions from the present one to the wanted one.
pub(super) struct VersionPath<'a> {
    pub(super) from: Version,
    pub(super) steps: &'a [WantedVersion],
    pub(super) down: bool,
    /// There are keys of the v2 API.
    pub(super) has_v2_keys: bool,
    /// The version that the member on each host runs now.
    pub(super) running: &'a BTreeMap<String, Version>,
}

/// A host with the settings that it will have when the plan reaches a step.
struct PlannedHost<'a> {
    host: &'a str,
    service: &'a ServiceSeen,
    config: ConfigSeen,
}

impl VersionPath<'_> {
    /// The details of each step, by version: such as whether the log needs a raft snapshot first, and which settings change on which hosts.
    pub(super) fn check(
        &self,
        units: &BTreeMap<&str, &ServiceSeen>,
        copies: &[&CopySeen],
    ) -> Result<BTreeMap<String, Value>, String> {
        self.check_data(copies)?;
        let mut hosts: Vec<PlannedHost<'_>> = units
            .iter()
            .map(|(host, service)| PlannedHost { host, service, config: ConfigSeen::clone(&service.config) })
            .collect();
        let (mut details, mut troubles) = (BTreeMap::new(), Vec::new());
        let mut now = self.from;
        for step in self.steps {
            let next = step.version();
            let is_other_minor = now.series() != next.series();
            let flush = is_other_minor && !self.down && self.has_unreadable_log(next, &hosts);
            let unset = hosts.iter().all(|planned| planned.config.value(ENABLE_V2).is_none());
            let keeps_v2 = now < V3_4 && unset && self.has_v2_keys;
            let (mut changed, mut diffs) = (Vec::new(), Vec::<(String, Vec<&str>)>::new());
            for planned in &mut hosts {
                match planned.adapt(next, keeps_v2) {
                    Err(why) => troubles.push(why),
                    Ok(edits) if edits.is_empty() => {}
                    Ok(edits) => {
                        changed.push(planned.host);
                        let diff = diff_text(&edits);
                        match diffs.iter_mut().find(|(known, _)| *known == diff) {
                            Some((_, hosts)) => hosts.push(planned.host),
                            None => diffs.push((diff, vec![planned.host])),
                        }
                    }
                }
                troubles.extend(planned.troubles(next));
            }
            let diff: Vec<String> = diffs.iter().map(|(diff, hosts)| format!("{}: {diff}", hosts.join(", "))).collect();
            // Members that already run a later version of the path, by hand or by an earlier run, are left as they are.
            let needs_step = |running: &Version| !step.is(*running) && (*running > next) == self.down;
            let hosts = self.running.iter().filter(|(_, running)| needs_step(running));
            let hosts: Vec<&String> = hosts.map(|(host, _)| host).collect();
            details.insert(
                step.to_string(),
                json!({
                    "snapshot_on": if flush { hosts.as_slice() } else { &[] },
                    "hosts": hosts,
                    "settings": if keeps_v2 { json!({ ENABLE_V2: "true" }) } else { json!({}) },
                    "changed": changed,
                    "diff": diff.join("\n"),
                    "announced": is_other_minor && self.down,
                    "series": format!("{}.{}", next.major, next.minor),
                }),
            );
            now = next;
        }
        troubles.dedup();
        if troubles.is_empty() {
            return Ok(details);
        }
        Err(troubles.join("; "))
    }

    /// Checks the data for keys of the v2 API, wrongly removed members and authentication.
    fn check_data(&self, copies: &[&CopySeen]) -> Result<(), String> {
        let goal = self.steps.last().map_or(self.from, WantedVersion::version);
        let reaches = |version: Version| self.from < version && goal >= version;
        if reaches(V3_6) && self.has_v2_keys {
            return Err(
                "the cluster has keys of the v2 API, which etcd 3.6 neither serves nor starts with: move their users to the v3 API and \
                 delete them (with ETCD_ENABLE_V2=true members serve them), or go only as far as 3.5"
                    .to_owned(),
            );
        }
        let wrongly_removed = copies.iter().flat_map(|copy| &copy.wrongly_removed).next();
        if let Some(id) = wrongly_removed.filter(|_| reaches(V3_6)) {
            return Err(why_wrong(*id));
        }
        if reaches(V3_5) && copies.iter().any(|copy| copy.auth) {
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
            let serves_v2 = planned.config.value(ENABLE_V2) == Some("true");
            planned.service.ground.v2_before_upgrade.is_some() || next < V3_7 && serves_v2
        };
        match next {
            next if next < V3_5 => false,
            // Without a raft snapshot, 3.5 applies all changes of members from the beginning, and meanwhile notes the later members as removed:
            // 3.6 would remove them.
            next if next < V3_6 => true,
            // Earlier steps of this plan write such entries.
            next if next < V3_7 => self.from < V3_5 || hosts.iter().any(has_v2_requests),
            _ => self.from < V3_6 || hosts.iter().any(has_v2_requests),
        }
    }
}

impl PlannedHost<'_> {
    /// The edits that this version needs. They are applied to the planned settings.
    fn adapt(&mut self, next: Version, keeps_v2: bool) -> Result<Vec<Edit>, String> {
        let mut wanted = renamed::for_version(&self.config, next);
        if keeps_v2 {
            // The default changes from on to off.
            wanted.set.insert(ENABLE_V2.to_owned(), "true".to_owned());
        }
        let edits = writer::edits("etcd", &self.config, &wanted).map_err(|refused| {
            format!(
                "{}: etcd {next} needs other settings, and {}. Change by hand: {}",
                self.host,
                refused.why,
                refused.lines.join("  ")
            )
        })?;
        self.config = renamed::after(&self.config, &wanted, &edits);
        Ok(edits)
    }

    /// Why this version would not start here.
    fn troubles(&self, next: Version) -> Vec<String> {
        if self.service.version.is_none() {
            let program = self.service.wrapper().unwrap_or("something");
            return vec![format!("{}: its unit starts {program}, which does not report its version", self.host)];
        }
        let ground =
            Ground { version: Some(next), v2_request: None, v2_before_upgrade: None, ..self.service.ground.clone() };
        let start = next_start::judge(&self.config, &ground, &KnownCluster::default());
        let fatal = |trouble: &StartTrouble| matches!(trouble.outcome, StartOutcome::Fails | StartOutcome::Forces);
        let troubles = start.troubles.into_iter().filter(fatal);
        troubles.map(|trouble| format!("{}: {trouble}: {}", self.host, trouble.remedy)).collect()
    }
}

/// The message about a present member that the data lists as removed.
pub fn why_wrong(id: Id) -> String {
    format!(
        "the data notes member {id} as removed although it belongs to the cluster (etcd 3.5.26 and later do that after an upgrade from 3.4), \
         and 3.6 would put it out. A member that is replaced gets another ID, so replace each one first: etcdops replace-member"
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
