//! The condition `next_start`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, same_command};
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::findings::Check;
use crate::findings::problem::Code;
use crate::host::service::{DirectoryObstacle, Repair, RepairAdvice, ServiceState};
use crate::host::settings::FileLocation;
use crate::host::settings::next_start::needs::PathFault;
use crate::host::settings::next_start::{KnownCluster, StartFault, StartOutcome};
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};
use crate::step::peer_faults::{PeerFault, find_file_faults, uses_peer_tls};

/// The name of the condition, and of the refusal that it gives.
pub const NEXT_START: &str = "next_start";

/// The next start of etcd succeeds, uses the same data directory and does not force a new cluster. Every step that
/// starts etcd checks this automatically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NextStartIsSafe {
    /// The hosts.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// Earlier steps rewrite the settings and data, so check only for settings that would remove other members.
    #[serde(default)]
    pub prepared: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<NextStartIsSafe>("next_start").overridable();

/// The known state of the cluster, as seen from the member on a host.
pub fn known_cluster(observed: Option<&Observed>, host: &str) -> KnownCluster {
    let Some(observed) = observed.filter(|observed| observed.member_list_known) else {
        return KnownCluster::default();
    };

    let members = || observed.members.iter().filter(|state| state.member.is_some());
    let others = members().filter(|state| state.host.as_deref() != Some(host));

    let own = observed.on_host(host);
    let versions = members().map(|state| state.version);
    KnownCluster {
        others: others.map(name_member).collect(),
        // Unknown if any member is unreachable, because it may run an older version.
        lowest: versions.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().min()),
        downgrade_to: observed.downgrade_to,
        oldest_running: members().filter_map(|state| state.version).min(),
        peer_urls: own.and_then(|state| state.member.as_ref()).map_or_default(|member| member.peer_urls.clone()),
        endpoint: own.filter(|state| state.raft_term.is_some()).map(|state| state.endpoint.clone()),
        database_size: own.and_then(|state| state.db_size),
        accepts_writes: observed.quorum_verified
            && members().all(|state| state.alarms.as_ref().is_none_or(Vec::is_empty)),
    }
}

/// The name of the host, or else that of the member if it has started, or else the endpoint.
fn name_member(state: &MemberState) -> String {
    match (&state.host, &state.member) {
        (Some(host), _) => host.clone(),
        (None, Some(member)) if member.has_started() => member.name.clone(),
        (None, _) => state.endpoint.clone(),
    }
}

/// Returns the first fault that forbids starting etcd. `prepared` means that earlier steps rewrite the settings or
/// data.
pub fn find_start_blocker(service: &ServiceState, cluster: &KnownCluster, prepared: bool) -> Option<StartFault> {
    // Lost data files are a separate finding, which already blocks the stop.
    let mut faults = service.next_start(cluster).faults.into_iter().filter(|one| one.code != Code::DataFilesLost);
    // Overrides of etcdops are removed before the start.
    let ours = |fault: &StartFault| {
        let mut names = service.changes.overrides.keys();
        names.any(|name| is_from_override(name, fault.place.as_ref()))
    };
    let is_read_only = service.start_environment.needs.unusable.iter().any(|path| path.fault == PathFault::ReadOnly);
    // A stopped host without data may be a new member, so leave that case to `bootstrap`.
    let counts = |fault: &StartFault| match fault.outcome {
        StartOutcome::Forces => !prepared || !ours(fault),
        StartOutcome::Founds | StartOutcome::Joins => !prepared && service.process.main_pid.is_some(),
        // New data needs a writable disk too.
        _ => !prepared || fault.check == Check::DataFiles && is_read_only,
    };
    faults.find(counts)
}

/// Whether a setting comes from the etcdops override `name`. `place` is `None` for the flags of a process without a
/// unit.
fn is_from_override(name: &str, place: Option<&FileLocation>) -> bool {
    let Some(place) = place else { return true };
    let file = place.path.rsplit('/').next().unwrap_or_default();
    let own =
        [format!("{name}.env"), format!("{name}.yaml"), format!("{name}.wrapper"), format!("zz-etcdops-{name}.conf")];
    own.iter().any(|own| own == file)
}

/// The refusal for a directory that etcdops must not create.
pub(super) fn refuse_directories(host: &str, service: &ServiceState, obstacle: &DirectoryObstacle) -> Verdict {
    let remedy = obstacle.remedy(service.unit.user.as_deref().unwrap_or("root"));
    refuse(format!("{host}: {}", obstacle.text()), Hint::repair(format!("on {host}: {remedy}")))
}

fn refuse_start(host: &str, service: &ServiceState, fault: &StartFault) -> Verdict {
    if let Some(volume) = service.find_full_volume().filter(|_| fault.check == Check::DiskSpace) {
        let text = format!("{host}: {fault} (it has {})", volume.describe());
        return refuse(text, RepairAdvice::for_host(host, Repair::Disk(volume)).hint(None));
    }
    let repair = Hint::repair(format!("on {host}: {}", fault.remedy));
    refuse(format!("{host}: {fault}"), repair.and_run(same_command()))
}

/// Why the healthy members would reject a stopped member for its TLS files. A host that cannot be inspected is skipped,
/// because the wait after the start finds a rejection too.
fn find_rejection_by_peers(host: &str, service: &ServiceState, observations: &Observations) -> Option<PeerFault> {
    if !service.is_down() || !uses_peer_tls(service) || service.read_peer_files(host).server.is_none() {
        return None;
    }

    let observed = observations.cluster().ok()?;
    let healthy = observed.members.iter().filter(|state| state.standing == MemberHealth::Healthy);
    let others = healthy.filter_map(|state| state.host.as_deref()).filter(|other| *other != host);
    let mut hosts: Vec<_> = others.filter_map(|other| Some((other, observations.service(other).ok()?))).collect();
    hosts.push((host, service));
    find_file_faults(observed, &hosts).into_iter().find(|fault| fault.hosts.iter().any(|odd| odd == host))
}

impl Condition for NextStartIsSafe {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("etcd on {} continues with its data when it starts", self.on.join(", "))
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let observed = observations.cluster().ok();
        for (host, service) in observations.query_hosts(&self.on, &op::InspectService) {
            let service = service?;
            // Do not write new data to a mount point whose volume is missing.
            if let Some(obstacle) = service.storage.directories.obstacle.as_ref().filter(|_| self.prepared) {
                return refuse_directories(host, service, obstacle);
            }
            if let Some(fault) = find_start_blocker(service, &known_cluster(observed, host), self.prepared) {
                return refuse_start(host, service, &fault);
            }
            if !self.prepared
                && let Some(fault) = find_rejection_by_peers(host, service, observations)
            {
                return refuse(fault.text, fault.hint);
            }
        }
        Ok("nothing in its settings says otherwise".to_owned())
    }

    /// A start that removes the other members by accident is never allowed.
    fn can_override(&self, _context: &StepContext<'_>, observations: &Observations) -> bool {
        // A step on a host that cannot be inspected is refused in any case.
        let services = self.on.iter().filter_map(|host| observations.service(host).ok());
        let mut faults = services.flat_map(|service| service.next_start(&KnownCluster::default()).faults);
        !faults.any(|fault| fault.outcome == StartOutcome::Forces)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use crate::host::service::ChangesState;
    use crate::host::settings::{ConfigKind, ConfigState, ConfigText, Setting, SettingFrom};

    /// A unit whose next start is forced by a line in this file, in addition to our own override.
    fn service_with_force_flag_in(path: &str) -> ServiceState {
        let setting = Setting { value: "true".to_owned(), from: SettingFrom::EnvFile(path.to_owned()) };
        let file = ConfigText {
            path: path.to_owned(),
            target: path.to_owned(),
            kind: ConfigKind::EnvFile,
            text: Some("ETCD_FORCE_NEW_CLUSTER=true\n".to_owned()),
            exists: true,
        };
        let config = ConfigState {
            settings: BTreeMap::from([("force-new-cluster".to_owned(), setting)]),
            files: vec![file],
            ..ConfigState::default()
        };
        ServiceState {
            config: Arc::new(config),
            changes: ChangesState {
                overrides: BTreeMap::from([("force-new-cluster".to_owned(), BTreeMap::new())]),
                ..ChangesState::default()
            },
            ..ServiceState::default()
        }
    }

    #[test]
    fn only_our_own_override_may_force_a_new_cluster() {
        for (path, refuses) in [
            ("/run/etcdops/etcd/force-new-cluster.env", false),
            ("/run/etcdops/etcd/force-new-cluster.wrapper", false),
            ("/srv/playground/hosts/etcd-1/state/force-new-cluster.env", false),
            ("/etc/default/etcd", true),
        ] {
            let service = service_with_force_flag_in(path);
            let prepared = find_start_blocker(&service, &KnownCluster::default(), true);
            assert_eq!(prepared.is_some(), refuses, "{path}");
            let plain = find_start_blocker(&service, &KnownCluster::default(), false);
            assert!(plain.is_some(), "a plain start: {path}");
        }
    }
}
