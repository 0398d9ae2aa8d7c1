//! The action `etcd.upgrade_path`.

mod disk_space;
pub mod gates;
mod validation;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::hint::etcdops;
use crate::base::sort::CollectMap;
use crate::cluster::host::Install;
use crate::cluster::observed::{MemberState, Observed};
use crate::cluster::upgrade::{Available, WantedVersion, find_downgrade_path, find_upgrade_path};
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::op::host::{Command, RunOutput};
use crate::op::{self, DataDirState, Observations, QueryResult};
use crate::procedures::v2::steps::gate;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext, membership, observation};

/// Computes the intermediate versions of an upgrade, and checks that etcd can start with each. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UpgradePath {
    /// The version: `3.6.16`, or `3.6` for the newest available 3.6.
    pub to: String,
    /// The hosts of all members.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// The installation method. Default: `install` in the inventory.
    #[serde(default)]
    pub from: Option<Install>,
    /// Plan a downgrade.
    #[serde(default)]
    pub down: bool,
    /// A member runs a version before 3.6, so its member list and authentication must be checked.
    #[serde(default)]
    pub old: bool,
}

pub const KIND: ActionKind = ActionKind::fact::<UpgradePath>("etcd.upgrade_path");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct PlannedPath {
    /// A summary for the operator.
    says: String,
    /// The versions to install, in order.
    versions: Vec<String>,
    /// The preparation that each version needs.
    #[schemars(with = "Value")]
    steps: BTreeMap<String, gates::Stage>,
    /// The final version.
    to: String,
    /// The binaries are uploaded from this machine.
    sent: bool,
    /// An unfinished downgrade must be cancelled first.
    cancels: bool,
    /// The bytes that each host needs: `own`, `programs` and `etcd`.
    #[schemars(with = "Value")]
    room: disk_space::NeededSpace,
    /// The directories that need this space, by host.
    #[schemars(with = "Vec<Value>")]
    found: Vec<disk_space::HostDirectories>,
    /// At least one version is installed.
    changes: bool,
    #[serde(flatten)]
    briefing: Briefing,
}

/// The installation method, from the step or else from the inventory.
pub(super) fn install<'a>(given: Option<&'a Install>, context: &StepContext<'a>) -> Result<&'a Install, String> {
    given.or(context.cluster.install.as_ref()).ok_or_else(|| {
        "no source for the new version is configured. Give --binaries DIR, --package NAME or --command COMMAND (to `etcdops run`: --set \
         binaries=DIR, …), or write `install: {binaries: DIR}` under the cluster in the inventory"
            .to_owned()
    })
}

/// The versions that apt offers: `etcd-server | 3.5.16-4 | …`.
fn versions_of_apt(offered: &str) -> Vec<Version> {
    let version = |line: &str| line.split('|').nth(1)?.trim().parse().ok();
    offered.lines().filter_map(version).collect()
}

/// The binaries of etcd in a directory of this machine.
fn list_local_binaries(dir: &str, observations: &Observations) -> Result<Vec<disk_space::LocalBinary>, String> {
    Ok(disk_space::parse_binaries(&observations.bastion(disk_space::list_command(dir), false)?.stdout))
}

impl UpgradePath {
    /// Queries the installable versions, either on this machine or on the hosts.
    fn offers<'s>(&self, context: &StepContext<'_>, observations: &'s Observations) -> Vec<QueryResult<'s, RunOutput>> {
        match install(self.from.as_ref(), context) {
            Ok(Install::Binaries(dir)) => vec![observations.bastion(disk_space::list_command(dir), false)],
            Ok(Install::Package(name)) => {
                let command = Command::Argv(["apt-cache", "madison", name].map(str::to_owned).to_vec());
                let each = observations.query_hosts(&self.hosts, &op::RunQuery { command, become_root: true });
                each.into_iter().map(|(_, offer)| offer).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The versions that can be installed on every host; `None`: unknown, because the operator's command installs them.
    fn available_versions(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        to: WantedVersion,
    ) -> Result<Option<Vec<Version>>, String> {
        match install(self.from.as_ref(), context)? {
            Install::Command(_) => Ok(None),
            Install::Binaries(dir) => {
                let binaries = list_local_binaries(dir, observations)?;
                let mut found = disk_space::versions(&binaries);
                if found.is_empty() && disk_space::is_bare(&binaries, dir) {
                    if to.patch.is_none() {
                        return Err(format!(
                            "cannot tell which version is in {dir}. Give the full version, such as --to {}",
                            to.version()
                        ));
                    }
                    found.push(to.version());
                }

                if found.is_empty() {
                    return Err(format!(
                        "{dir} has no `etcd` binary and no subdirectory named after a version, such as {}",
                        to.version()
                    ));
                }
                Ok(Some(found))
            }
            Install::Package(name) => {
                let mut common: Option<Vec<Version>> = None;
                for (host, offer) in self.hosts.iter().zip(self.offers(context, observations)) {
                    let offered = versions_of_apt(&offer?.stdout);
                    if offered.is_empty() {
                        return Err(format!(
                            "apt does not offer a package {name} on {host}. To refresh the package lists, run there: apt-get update"
                        ));
                    }

                    common = Some(match common {
                        None => offered,
                        Some(common) => common.into_iter().filter(|version| offered.contains(version)).collect(),
                    });
                }
                Ok(common)
            }
        }
    }

    fn plan_path(&self, context: &StepContext<'_>, observations: &Observations) -> Result<PlannedPath, NotDone> {
        let to: WantedVersion =
            self.to.parse().map_err(|error: crate::cluster::version::InvalidVersion| error.to_string())?;

        let units = observations.query_hosts(&self.hosts, &op::InspectForUpgrade);
        let observed = observations.cluster();
        let _asked = self.offers(context, observations);
        let data_dirs = observations.query_hosts(self.hosts.iter().filter(|_| self.old), &op::ReadDataDir);

        let observed = observed?;
        // First, because the host of a member that is down often does not respond either.
        let running = member_versions(observed)?;
        let units = units.into_iter().map(|(host, unit)| Ok((host, unit?)));
        let units = units.collect::<Result<BTreeMap<&str, &ServiceState>, String>>()?;

        // If all members run this version already, nothing is installed, and no source of binaries is needed.
        let is_there = running.iter().all(|version| to == WantedVersion::exactly(*version));
        let available = if is_there { None } else { self.available_versions(context, observations, to)? };

        let (Some(&lowest), Some(&highest)) = (running.iter().min(), running.iter().max()) else {
            return Err(NotDone::Conflict("no member reports its version".to_owned()));
        };
        let installable = available.as_deref().map_or(Available::Any, Available::Only);
        let steps = if self.down {
            find_downgrade_path(highest, to, installable)?
        } else {
            find_upgrade_path(lowest, to, installable)?
        };

        let goal = steps.last().map_or(lowest, WantedVersion::version);
        let changes_minor = !self.down && goal.series() > lowest.series();
        let v2 = if changes_minor { gate::query_content(observed, observations)? } else { None };
        if let Some((reason, hint)) = v2.filter(|_| !goal.has_v2_api()).and_then(gate::refuse_upgrade) {
            return Err(NotDone::Refused { reason, hint });
        }

        let by_host = |state: &MemberState| Some((state.host.clone()?, state.version?));
        let running: BTreeMap<String, Version> = observed.members.iter().filter_map(by_host).collect_map();
        let path = gates::VersionPath {
            from: if self.down { highest } else { lowest },
            steps: &steps,
            running: &running,
            down: self.down,
            v2,
        };
        let data_dirs = data_dirs.into_iter().map(|(_, data_dir)| data_dir).filter(|_| !steps.is_empty());
        let checked = path.check(&units, &data_dirs.collect::<Result<Vec<&DataDirState>, _>>()?)?;
        let validator =
            validation::Validator { source: install(self.from.as_ref(), context).ok(), units: &units, observations };
        let notes = [checked.notes, validator.validate(&checked.settings)?].concat();

        let versions: Vec<String> = steps.iter().map(WantedVersion::to_string).collect();
        let last = versions.last().cloned().unwrap_or_else(|| lowest.to_string());
        let sent = match install(self.from.as_ref(), context) {
            Ok(Install::Binaries(dir)) if !is_there => Some(list_local_binaries(dir, observations)?),
            _ => None,
        };
        // A downgrade in progress keeps the members from agreeing on a newer version.
        let cancels = observed.downgrade_to.is_some_and(|target| !self.down && to.version().series() > target.series());
        let note = notes.join(" ");
        let changes = !versions.is_empty();

        Ok(PlannedPath {
            says: format!("etcd {lowest} → {}", if changes { versions.join(" → ") } else { last.clone() }),
            briefing: self.write_briefing(context, &note, changes.then_some(last.as_str())),
            versions,
            steps: checked.details,
            to: last,
            sent: sent.is_some(),
            cancels,
            room: disk_space::needed(&units, &steps, sent.as_deref()),
            found: disk_space::places(&units),
            changes,
        })
    }

    /// `installed`: the final version, unless all members already run it.
    fn write_briefing(&self, context: &StepContext<'_>, note: &str, installed: Option<&str>) -> Briefing {
        let mut briefing = Briefing::default();
        if !note.is_empty() {
            briefing.warn(note);
        }
        let Some(version) = installed else { return briefing };

        let spares = context.cluster.hosts.iter().filter(|host| !self.hosts.contains(&host.name));
        let spares: Vec<&str> = spares.map(|host| host.name.as_str()).collect();
        if !spares.is_empty() {
            briefing.warn(format!(
                "Spare hosts keep their etcd version ({}). Install etcd {version} there before you add them to the \
                 cluster.",
                spares.join(", ")
            ));
        }

        let verb = if self.down { "Downgraded" } else { "Upgraded" };
        briefing.result = format!("{verb} {} to etcd {version}", context.cluster.name);
        briefing
    }
}

/// The version of each member.
fn member_versions(observed: &Observed) -> Result<Vec<Version>, String> {
    let mut found = Vec::new();
    for state in &observed.members {
        let Some(member) = &state.member else { continue };
        if !member.has_started() {
            let (saw, next) = membership::describe_unstarted_member(member.id, state.host.as_deref());
            return Err(format!("{saw}: it has no version yet; {next}"));
        }
        let Some(host) = &state.host else {
            return Err(format!(
                "the inventory has no host for the member at {}: all members get the new version, so add it under `hosts:`",
                state.endpoint
            ));
        };

        let silent = || {
            format!(
                "{} does not report its version, and all members must be up: `etcdops health` says how to start it; if {host} is permanently \
                 lost: {}",
                observation::describe_member(state),
                etcdops("replace-member").arg(host)
            )
        };
        found.push(state.version.ok_or_else(silent)?);
    }
    Ok(found)
}

impl Fact for UpgradePath {
    type Output = PlannedPath;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("find the upgrade path to etcd {}", self.to)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<PlannedPath, NotDone> {
        self.plan_path(context, observations).map_err(|failure| match failure {
            NotDone::Unknown(reason) => NotDone::Conflict(reason),
            other => other,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{Briefing, UpgradePath, member_versions, versions_of_apt};
    use crate::step::membership::tests::{member, observed, with_context};

    #[test]
    fn spare_hosts_are_named_only_if_a_version_is_installed() {
        let hosts = ["etcd-1", "etcd-2", "etcd-3"].map(str::to_owned).to_vec();
        let request = UpgradePath { to: "3.5".to_owned(), hosts, from: None, down: true, old: false };

        with_context(|context| {
            assert_eq!(request.write_briefing(context, "", None), Briefing::default());

            let briefing = request.write_briefing(context, "A note.", Some("3.5.16"));
            assert_eq!(briefing.warnings[0], "A note.");
            assert!(briefing.warnings[1].contains("(etcd-4). Install etcd 3.5.16 there"), "{briefing:?}");
            assert_eq!(briefing.result, "Downgraded c to etcd 3.5.16");
        });
    }

    #[test]
    fn a_member_without_a_version_is_named_with_the_next_command() {
        let with = |name: &str| {
            let mut learner = member(0xd4, name, true);
            (learner.host, learner.version) = (Some("etcd-4".to_owned()), None);
            member_versions(&observed(vec![learner])).unwrap_err()
        };
        let reason = with("");
        assert!(reason.contains("d4 on etcd-4 is a member that has never started"), "{reason}");
        assert!(
            reason.contains("etcdops add-member etcd-4") && reason.contains("etcdops remove-member d4"),
            "{reason}"
        );
        let reason = with("etcd-4");
        assert!(
            reason.starts_with("etcd-4 does not report its version") && reason.contains("etcdops health"),
            "{reason}"
        );
        assert!(reason.ends_with("if etcd-4 is permanently lost: etcdops replace-member etcd-4"), "{reason}");
    }

    #[test]
    fn versions_are_read_from_what_apt_offers() {
        let offered = "etcd-server | 3.5.16-4+b5 | http://mirror.example trixie/main amd64 Packages\n";
        let found: Vec<String> = versions_of_apt(offered).iter().map(ToString::to_string).collect();
        assert_eq!(found, ["3.5.16"]);
    }
}
