//! The condition `strangers`. Voters without a host in the inventory, or without a unit, cannot be stopped or fenced.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::base::quote::join;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::{check_name, parse_url};
use crate::cluster::member::Member;
use crate::cluster::model::quorum_size;
use crate::cluster::observed::LastKnownState;
use crate::op::data_dir::DataDirState;
use crate::op::{Fault, Observations};
use crate::procedures::recovery::assess::text::{Explanation, GONE_HINT, UNIT_HINT, dead_args};
use crate::procedures::recovery::assess::{Assessment, DataDirs, History};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// No voters outside the inventory could keep serving next to the restored cluster. It can be overridden only if
/// these voters appear in the backup alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NoUnknownVoters {
    /// The hosts whose data directories supply the member list.
    #[schemars(extend("x-host" = true, "x-supplied" = "inventory.alive"))]
    pub on: Vec<String>,
    /// The backup to restore. Its member list is used if there is no other.
    pub backup: String,
    /// The members when the cluster was last seen: `cluster.known_members`.
    #[serde(default)]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub seen: Vec<Member>,
    /// The last seen cluster ID: `cluster.known_id`.
    #[serde(default)]
    pub of_cluster: Option<String>,
    /// The last seen revision. A data directory that reaches it takes precedence over `seen`.
    #[serde(default)]
    pub revision: u64,
    /// The abandoned hosts, which are fenced even if their unit is masked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<NoUnknownVoters>("strangers").overridable();

/// The voters that can be neither stopped nor fenced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnmanagedVoters {
    /// Without a host in the inventory, each with its peer URLs.
    without_host: Vec<String>,
    /// The names by which `--dead` finds those voters.
    names_for_dead: Vec<String>,
    /// Hosts that lack the unit that the inventory names, and may have data.
    without_unit: Vec<String>,
    masked: Vec<MaskedUnit>,
    /// This many of them are a quorum, together with the voters on dead hosts.
    needed_for_quorum: usize,
    /// Hosts of voters on which no data was found: it is gone, or its disk is not mounted.
    pub empty_hosts: Vec<String>,
    /// Only the backup names the voters, and no host has data. The backup may come from another cluster, which keeps
    /// running next to this one.
    pub is_only_in_backup: bool,
}

/// A host on which the unit is masked, so that its data cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
struct MaskedUnit {
    host: String,
    advice: String,
}

/// The members from the newest source. `None`: only the backup contains them.
fn find_latest_members<'a>(data_dirs: &DataDirs<'a>, remembered: &'a LastKnownState) -> Option<&'a [Member]> {
    let is_same_cluster =
        |data_dir: &DataDirState| remembered.cluster_id.is_none() || data_dir.cluster == remembered.cluster_id;
    let newest = data_dirs.most_advanced(|_, data_dir| !data_dir.members.is_empty() && is_same_cluster(data_dir));

    if let Some((_, data_dir)) = newest
        && (remembered.members.is_empty() || data_dir.revision >= remembered.revision)
    {
        return Some(&data_dir.members);
    }
    if remembered.members.is_empty() {
        return None;
    }
    Some(&remembered.members)
}

/// The masked unit that kept the data on this host from being read.
fn find_masked_unit(data_dirs: &DataDirs<'_>, host: &str) -> Option<MaskedUnit> {
    let (_, error) = data_dirs.failed.iter().find(|(unread, error)| *unread == host && error.fault == Fault::Masked)?;
    Some(MaskedUnit { host: host.to_owned(), advice: error.message.clone() })
}

impl UnmanagedVoters {
    /// `remembered` is the last observed state of the cluster, and `backup` has the members recorded in the backup.
    pub fn of(
        cluster: &ClusterConfig,
        dead: &[String],
        data_dirs: &DataDirs<'_>,
        remembered: &LastKnownState,
        backup: &[Member],
    ) -> Self {
        let known = find_latest_members(data_dirs, remembered);
        let voters: Vec<&Member> = known.unwrap_or(backup).iter().filter(|member| !member.learner).collect();

        // An unreadable data directory may contain the members of this cluster.
        let all_hosts_are_empty =
            data_dirs.failed.is_empty() && data_dirs.read.iter().all(|(_, data_dir)| !data_dir.has_data);
        let mut unmanaged = Self { is_only_in_backup: known.is_none() && all_hosts_are_empty, ..Self::default() };

        let mut dead_voters = 0;
        // A member that has never started has no data, and cannot serve.
        for voter in voters.iter().filter(|voter| voter.has_started()) {
            let own_data = data_dirs.read.iter().find(|(_, data_dir)| data_dir.member == Some(voter.id));
            if let Some((host, data_dir)) = own_data {
                if !data_dir.has_unit {
                    unmanaged.without_unit.push((*host).to_owned());
                }
                continue;
            }

            let Some(host) = cluster.host_of_member(voter).map(|host| &host.name) else {
                unmanaged.without_host.push(format!("{} ({})", voter.name, voter.peer_urls.join(", ")));
                unmanaged.names_for_dead.push(choose_name_for_dead(voter, &voters));
                continue;
            };

            if dead.contains(host) {
                dead_voters += 1;
            } else if data_dirs.on(host).is_some_and(DataDirState::is_unknown) {
                unmanaged.without_unit.push(host.clone());
            } else if let Some(masked) = find_masked_unit(data_dirs, host) {
                unmanaged.masked.push(masked);
            } else if data_dirs.on(host).is_some_and(|data_dir| !data_dir.has_data) {
                unmanaged.empty_hosts.push(host.clone());
            }
        }

        // Dead hosts are not fenced either, so their voters may come back and complete a quorum.
        unmanaged.needed_for_quorum = quorum_size(voters.len()).saturating_sub(dead_voters);
        unmanaged
    }

    fn names(&self) -> Vec<&str> {
        let masked = self.masked.iter().map(|unit| &unit.host);
        let all = self.without_host.iter().chain(&self.without_unit).chain(masked);
        all.map(String::as_str).collect()
    }

    /// Whether they could keep serving next to a restored cluster.
    pub fn could_serve(&self) -> bool {
        self.names().len() >= self.needed_for_quorum.max(1)
    }

    /// Why the backup must not be restored, and what to do.
    pub fn refusal(&self) -> Option<Explanation> {
        if !self.could_serve() {
            return None;
        }

        let mut reason = Vec::new();
        let mut hint = Vec::new();
        if !self.without_host.is_empty() {
            reason.push(format!("the inventory has no host for {}", self.without_host.join(" and ")));
            hint.push(advise_on_missing_hosts(&self.names_for_dead));
        }
        if !self.without_unit.is_empty() {
            reason.push(format!(
                "the etcd unit that the inventory names does not exist on {}",
                self.without_unit.join(" and ")
            ));
            hint.push(format!("{UNIT_HINT}; {GONE_HINT}"));
        }
        for MaskedUnit { host, advice } in &self.masked {
            reason.push(format!("etcd is masked on {host}"));
            hint.push(format!("{host}: {advice}"));
        }

        let saw = format!(
            "{}: they would be neither stopped nor fenced, and could keep serving their own clients next to the restored cluster",
            reason.join(", and ")
        );
        Some(Explanation::new(saw, Hint::repair(hint.join("; "))))
    }
}

/// Both repairs are on one line, because only the operator knows whether the hosts still exist.
fn advise_on_missing_hosts(names: &[String]) -> String {
    let flags = join(dead_args(names));
    format!("if their hosts are permanently lost, add {flags}; otherwise add them under `hosts:` of the inventory")
}

/// The member's name, or the machine in its peer URL if that name is ambiguous or cannot be the name of a host.
fn choose_name_for_dead(voter: &Member, voters: &[&Member]) -> String {
    let is_unique = voters.iter().filter(|other| other.name == voter.name).count() == 1;
    if is_unique && check_name("host", &voter.name).is_ok() {
        return voter.name.clone();
    }

    let address = voter.peer_urls.iter().find_map(|url| parse_url(url));
    address.map_or_else(|| voter.name.clone(), |address| address.host)
}

impl NoUnknownVoters {
    fn find_unmanaged_voters(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
    ) -> Result<UnmanagedVoters, String> {
        let backup = observations.backup(&self.backup);
        let history = History::summarized(None, self.revision);
        let assessment = Assessment::from_observations(context.cluster, observations, &self.on, history);
        let in_backup = backup?.map_or_default(|backup| backup.manifest.content.members.as_slice());

        let remembered = LastKnownState {
            cluster_id: self.of_cluster.as_ref().and_then(|id| id.parse().ok()),
            revision: self.revision,
            members: self.seen.clone(),
            ..LastKnownState::default()
        };
        let mut voters =
            UnmanagedVoters::of(context.cluster, context.dead_hosts, &assessment.data_dirs(), &remembered, in_backup);

        voters.without_unit.retain(|host| !self.is_fenced_despite_mask(host, observations));
        voters.masked.retain(|unit| !self.is_fenced_despite_mask(&unit.host, observations));
        Ok(voters)
    }

    /// The recovery fences an abandoned host even if its unit is masked, so its voter cannot serve.
    fn is_fenced_despite_mask(&self, host: &str, observations: &Observations) -> bool {
        self.without.iter().any(|abandoned| abandoned == host)
            && observations.service(host).is_ok_and(|service| service.unit.masked.is_some())
    }
}

impl Condition for NoUnknownVoters {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        "no unmanaged member keeps serving next to the restored cluster".to_owned()
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let unmanaged = self.find_unmanaged_voters(context, observations)?;
        if let Some(Explanation { saw, hint }) = unmanaged.refusal() {
            return refuse(saw, hint);
        }

        Ok(match unmanaged.names().as_slice() {
            [] => "each voter has a host and a unit in the inventory".to_owned(),
            names => format!("NOT fenced: {}; too few to serve", names.join(", ")),
        })
    }

    /// Another cluster may keep running on purpose, but this cluster must never have a second majority.
    fn can_override(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        observations.is_empty()
            || self.find_unmanaged_voters(context, observations).is_ok_and(|voters| voters.is_only_in_backup)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;
    use crate::op::CallError;
    use crate::step::membership::tests::with_context;

    /// The members of these numbers; the inventory has hosts for 1 to 4.
    fn members(numbers: &[u64]) -> Vec<Member> {
        let member = |number: &u64| Member {
            id: Id(*number),
            name: format!("etcd-{number}"),
            peer_urls: vec![format!("http://etcd-{number}:2380")],
            client_urls: Vec::new(),
            learner: false,
        };
        numbers.iter().map(member).collect()
    }

    fn member_data(cluster: u64, revision: u64, numbers: &[u64]) -> DataDirState {
        DataDirState {
            has_data: true,
            has_unit: true,
            member: Some(Id(1)),
            cluster: Some(Id(cluster)),
            commit: revision,
            revision,
            members: members(numbers),
            ..DataDirState::default()
        }
    }

    /// The voters reported without a host, and whether they could serve.
    fn loose(data_dir: Option<&DataDirState>, observed: &[u64], backup: &[u64], dead: &[&str]) -> (usize, bool) {
        let before = LastKnownState {
            cluster_id: (!observed.is_empty()).then_some(Id(9)),
            revision: 50,
            members: members(observed),
            ..LastKnownState::default()
        };
        let data_dirs = DataDirs {
            read: data_dir.map(|data_dir| ("etcd-1", data_dir)).into_iter().collect(),
            ..DataDirs::default()
        };
        let dead: Vec<String> = dead.iter().map(ToString::to_string).collect();
        let mut found = UnmanagedVoters::default();
        with_context(|context| {
            found = UnmanagedVoters::of(context.cluster, &dead, &data_dirs, &before, &members(backup));
        });
        assert_eq!(found.refusal().is_some(), found.could_serve());
        assert_eq!(found.is_only_in_backup, data_dir.is_none() && observed.is_empty());
        (found.names().len(), found.could_serve())
    }

    #[test]
    fn unmanaged_voters_refuse_a_restore_if_they_could_serve() {
        let known = member_data(9, 60, &[1, 2, 3]);
        assert_eq!(loose(Some(&known), &[], &[], &[]), (0, false));
        let strange = member_data(9, 60, &[1, 7, 8]);
        assert_eq!(loose(Some(&strange), &[], &[], &[]), (2, true));
        // A single one has no quorum, unless another voter on a dead host returns.
        let one = member_data(9, 60, &[1, 2, 7]);
        assert_eq!(loose(Some(&one), &[], &[], &[]), (1, false));
        assert_eq!(loose(Some(&one), &[], &[], &["etcd-2"]), (1, true));
        assert_eq!(loose(Some(&one), &[], &[], &["etcd-3"]), (1, false));
    }

    #[test]
    fn voters_without_a_host_can_be_declared_dead_by_name() {
        let mut backup = members(&[7, 8, 9]);
        backup[1].name = "default".to_owned();
        backup[2].name = "default".to_owned();

        let mut found = UnmanagedVoters::default();
        with_context(|context| {
            found =
                UnmanagedVoters::of(context.cluster, &[], &DataDirs::default(), &LastKnownState::default(), &backup);
        });
        let hint = found.refusal().unwrap().hint.to_string();
        assert!(hint.contains("add --dead etcd-7 --dead etcd-8 --dead etcd-9;"), "{hint}");
    }

    #[test]
    fn members_come_from_the_newest_source() {
        // Replaced since the backup was taken: it is harmless.
        assert_eq!(loose(None, &[1, 2, 3], &[7, 8, 9], &[]), (0, false));
        assert_eq!(loose(None, &[], &[7, 8, 9], &[]), (3, true));
        // A later observation overrides a stale data directory, and data of another cluster is ignored.
        assert_eq!(loose(Some(&member_data(9, 40, &[1, 7, 8])), &[1, 2, 3], &[], &[]), (0, false));
        assert_eq!(loose(Some(&member_data(9, 50, &[1, 7, 8])), &[1, 2, 3], &[], &[]), (2, true));
        assert_eq!(loose(Some(&member_data(6, 90, &[1, 7, 8])), &[1, 2, 3], &[], &[]), (0, false));
    }

    #[test]
    fn a_member_belongs_to_the_host_with_its_data() {
        let mut moved = member_data(9, 60, &[7]);
        assert_eq!(loose(Some(&moved), &[], &[], &[]), (1, true));
        moved.member = Some(Id(7));
        assert_eq!(loose(Some(&moved), &[], &[], &[]), (0, false));
    }

    /// It still has its data, and its own unit starts it at the next boot.
    #[test]
    fn a_voter_with_an_unknown_unit_cannot_be_fenced() {
        let known = member_data(9, 60, &[1, 2, 3]);
        let intact = DataDirState { member: Some(Id(2)), has_unit: false, ..known.clone() };
        let obscure = DataDirState::default();
        let masked = CallError::new(Fault::Masked, "read", "etcd-3", "systemctl unmask etcd.service");
        let read = |third| vec![("etcd-1", &known), ("etcd-2", &intact), ("etcd-3", third)];
        let refused = |data_dirs: &DataDirs<'_>| {
            let mut found = None;
            with_context(|context| {
                found = UnmanagedVoters::of(context.cluster, &[], data_dirs, &LastKnownState::default(), &[]).refusal();
            });
            found
        };
        let all = |read, failed| DataDirs { read, failed, only: None };
        let Explanation { saw, hint } = refused(&all(read(&obscure), Vec::new())).unwrap();
        assert!(
            saw.contains("on etcd-2 and etcd-3") && hint.to_string().contains("service: {unit: …}"),
            "{saw}: {hint}"
        );
        let Explanation { hint, .. } = refused(&all(read(&obscure)[..2].to_vec(), vec![("etcd-3", &masked)])).unwrap();
        assert!(hint.to_string().ends_with("systemctl unmask etcd.service"), "{hint}");
        // The host was set up again, and the only other voter has no quorum.
        let wiped = DataDirState { data_dir: Some("/var/lib/etcd".to_owned()), ..DataDirState::default() };
        assert!(refused(&all(read(&wiped), Vec::new())).is_none());
    }
}
