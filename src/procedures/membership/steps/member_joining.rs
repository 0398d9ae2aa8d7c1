//! The action `member.joining`.

use serde::{Deserialize, Serialize};

use super::service_unused::runs_unused_etcd;
use crate::cluster::old_data_place::{OldDataOutputs, OldDataPlace};
use crate::op::Observations;
use crate::step::actions::service_inspect::{is_data_dir_empty, max_learners, member_name, read_startup_limit};
use crate::step::majority::Majority;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Decides how a host joins the cluster, and what happens to its old data. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberJoining {
    /// The names of the members on other hosts.
    pub names_in_use: Vec<String>,
    /// The size of the database.
    #[schemars(extend("x-bytes" = true))]
    pub size: u64,
    /// Where the old data goes: `backups` or `HOST:PATH`. By default it is renamed.
    #[serde(default)]
    #[schemars(with = "String")]
    pub old_data_to: OldDataPlace,
    /// All hosts that join in this plan, if there may be several.
    #[serde(default)]
    pub among: Vec<String>,
    /// The host of the member that the new one replaces.
    #[serde(default)]
    pub former_host: Option<String>,
    /// What is known of the cluster, if earlier steps of this plan restore its quorum: `like`, `size`, and optionally
    /// `voters`, `explains_old_data`, `backup` and `settings_backup`.
    #[serde(default)]
    #[schemars(with = "Option<serde_json::Map<String, serde_json::Value>>")]
    pub recovery: Option<Recovery>,
    /// The version of the cluster supports learners.
    #[schemars(extend("x-supplied" = "cluster.has_learners"))]
    pub has_learners: bool,
    /// The voters.
    #[schemars(extend("x-supplied" = "cluster.voters"))]
    pub voters: Vec<String>,
    /// The learners.
    #[schemars(extend("x-supplied" = "cluster.learners"))]
    pub learners: Vec<String>,
    /// The hosts of all members.
    #[schemars(extend("x-supplied" = "cluster.hosts"))]
    pub member_hosts: Vec<String>,
    /// The hosts of the voters.
    #[schemars(extend("x-supplied" = "cluster.voters | map(attribute='host') | select | list"))]
    pub voter_hosts: Vec<String>,
    /// The hosts whose members are up.
    #[schemars(extend("x-supplied" = "cluster.hosts | selectattr('up') | list"))]
    pub running: Vec<String>,
    /// The hosts of the members that are up, in the order of the member list.
    #[schemars(extend("x-supplied" = "cluster.members | selectattr('up') | selectattr('host') | map(attribute='host') | list"))]
    pub peer_hosts: Vec<String>,
    /// The peer URLs of those members.
    #[schemars(extend("x-supplied" = "cluster.members | selectattr('up') | selectattr('host') | map(attribute='peer_urls') | list"))]
    pub peer_urls: Vec<Vec<String>>,
}

/// What a recovery tells a join, because no member can be asked while the plan is made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recovery {
    /// The host whose settings the new member copies.
    pub like: String,
    /// The size of the database in bytes.
    pub size: u64,
    /// The hosts of the voters that serve before the join. If it is empty, `like` is the only one.
    #[serde(default)]
    pub voters: Vec<String>,
    /// The plan of the recovery already says what happens to the old data of the hosts that join.
    #[serde(default)]
    pub explains_old_data: bool,
    /// The backup that the plan restores.
    #[serde(default)]
    pub backup: Option<String>,
    /// That backup again if `like` is blank too, so that the settings come from its description.
    #[serde(default)]
    pub settings_backup: Option<String>,
}

impl Recovery {
    fn list_voters(&self) -> Vec<String> {
        if self.voters.is_empty() { vec![self.like.clone()] } else { self.voters.clone() }
    }
}

pub const KIND: ActionKind = ActionKind::fact_on_hosts::<MemberJoining>("member.joining");

/// The name that etcd takes if none is set.
const DEFAULT_NAME: &str = "default";
/// The bytes per second at which a new member receives the database, allowing for a slow network.
const TRANSFER_RATE: u64 = 4 << 20;
/// The seconds that a static pod gets to receive a large database.
const EXTENDED_STARTUP_LIMIT: u64 = 3600;

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct Joining {
    /// The name of the new member.
    name: String,
    /// `learner` or `voter`.
    role: &'static str,
    /// The member joins as a learner.
    needs_promotion: bool,
    /// How many learners the cluster accepts at a time.
    max_learners: u64,
    /// Earlier steps of the plan restore the quorum.
    is_recovery: bool,
    /// The host whose settings to copy, or none if the members can be asked.
    like: Option<String>,
    /// The backup that the plan restores, or none.
    backup: Option<String>,
    /// That backup if the settings come from its description, or else none.
    settings_backup: Option<String>,
    /// The size of the database in bytes.
    size: u64,
    /// The hosts of the voters that serve when the member joins.
    voter_hosts: Vec<String>,
    /// The hosts that may send the new member its data.
    senders: Vec<String>,
    /// The hosts of the members whose connections to the new host are tested.
    peer_hosts: Vec<String>,
    /// The peer URLs of those members.
    peer_urls: Vec<Vec<String>>,
    /// Some of those members start only during the run, so a refused connection counts as reachable.
    peers_may_be_down: bool,
    /// Members may already connect to the host's peer port.
    is_dialled: bool,
    /// The host runs the etcd that its package has started.
    runs_unused_etcd: bool,
    /// etcd must be stopped and fenced first.
    stops_etcd: bool,
    #[serde(flatten)]
    old_data: OldData,
    /// The IDs of the voters that must not lead while the member receives its data.
    diverged: Vec<String>,
    /// The voters' data is in doubt, so the new member is compared with the majority.
    verifies_data: bool,
    /// The seconds that a static pod needs for its first start, or none if it has enough.
    ready_within: Option<u64>,
}

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
struct OldData {
    /// The data directory is renamed, if it exists.
    renames_data_dir: bool,
    /// The old data moves to another host.
    sends_data: bool,
    /// The old data moves to the backup store.
    stores_data: bool,
    /// The host if its old data moves away, for the condition `disk`.
    leaving: Vec<String>,
    #[serde(flatten)]
    place: OldDataOutputs,
    /// What happens to the old data, for `plan.warn`.
    #[serde(rename = "old_data_warnings")]
    warnings: Vec<String>,
}

/// The joining host before the first step.
#[derive(Clone, Copy)]
struct Joiner<'a> {
    host: &'a str,
    has_data: bool,
    runs_unused_etcd: bool,
}

impl Fact for MemberJoining {
    type Output = Joining;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "decide how the host joins".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Joining, NotDone> {
        let host = context.host_name();
        let majority = Majority::from_observations(observations);
        let max_learners = self.read_learner_limit(context, observations);
        let runs_unused_etcd = runs_unused_etcd(host, observations);
        let service = observations.service(host)?;

        let joiner = Joiner { host, has_data: !is_data_dir_empty(service), runs_unused_etcd };
        let old_data = self.place_old_data(joiner);
        let needs_promotion = self.needs_promotion(host);
        let outsiders: Vec<String> = majority.iter().flat_map(Majority::outsiders).map(|id| id.to_string()).collect();
        let recovered_voters = self.recovery.as_ref().map(Recovery::list_voters);

        Ok(Joining {
            name: self.choose_name(host, &member_name(service, context)),
            role: if needs_promotion { "learner" } else { "voter" },
            needs_promotion,
            max_learners,
            is_recovery: self.is_recovery(),
            like: self.recovery.as_ref().map(|recovery| recovery.like.clone()),
            backup: self.recovery.as_ref().and_then(|recovery| recovery.backup.clone()),
            settings_backup: self.recovery.as_ref().and_then(|recovery| recovery.settings_backup.clone()),
            size: self.size,
            voter_hosts: recovered_voters.clone().unwrap_or_else(|| self.voter_hosts.clone()),
            senders: recovered_voters.unwrap_or_else(|| self.peer_hosts.clone()),
            peer_hosts: self.peer_hosts.clone(),
            peer_urls: self.peer_urls.clone(),
            peers_may_be_down: self.starts_other_members(),
            is_dialled: self.is_dialled(joiner),
            runs_unused_etcd,
            stops_etcd: must_stop_etcd(joiner, &old_data),
            old_data,
            diverged: self.list_diverged_voters(&outsiders),
            verifies_data: majority.is_some(),
            ready_within: self.extend_startup_limit(read_startup_limit(service)),
        })
    }
}

impl MemberJoining {
    fn is_recovery(&self) -> bool {
        self.recovery.is_some()
    }

    /// Whether other steps of the plan start members, which do not run yet while the plan is checked.
    fn starts_other_members(&self) -> bool {
        self.is_recovery() || !self.among.is_empty()
    }

    /// The name in the host's own settings, unless it would make two members indistinguishable.
    fn choose_name(&self, host: &str, configured: &str) -> String {
        let is_taken = configured == DEFAULT_NAME || self.names_in_use.iter().any(|name| name == configured);
        if is_taken { host.to_owned() } else { configured.to_owned() }
    }

    /// Somebody else may already have listed the member as a voter, and etcd refuses to promote that.
    fn needs_promotion(&self, host: &str) -> bool {
        self.has_learners && !self.voter_hosts.iter().any(|voter| voter == host)
    }

    /// The lowest limit of the members. It is read only if another learner may be in the way. A member that cannot be
    /// inspected is skipped, because etcd enforces its limit anyway.
    fn read_learner_limit(&self, context: &StepContext<'_>, observations: &Observations) -> u64 {
        if self.learners.is_empty() {
            return 1;
        }

        let hosts = self.running.iter().filter(|host| !context.dead_hosts.contains(host));
        hosts.filter_map(|host| observations.service(host).ok()).map(max_learners).min().unwrap_or(1)
    }

    /// Whether others may connect to the peer port while it is tested. The checks of other joins in the plan do. Members
    /// dial a listed host, whether it has started or not. Those of an earlier cluster still dial a host that has its data.
    fn is_dialled(&self, joiner: Joiner<'_>) -> bool {
        let is_listed = self.member_hosts.iter().chain(&self.former_host).any(|host| host == joiner.host);
        self.starts_other_members() || is_listed || (joiner.has_data && !joiner.runs_unused_etcd)
    }

    /// Old data would bring the old member back. A recovery also includes hosts without data, because a boot before the
    /// fence may bootstrap a cluster there.
    fn renames_data_dir(&self, joiner: Joiner<'_>) -> bool {
        joiner.has_data || self.is_recovery()
    }

    fn place_old_data(&self, joiner: Joiner<'_>) -> OldData {
        let place = &self.old_data_to;
        let leaves = joiner.has_data && place.takes_data_from(joiner.host);

        OldData {
            renames_data_dir: self.renames_data_dir(joiner),
            sends_data: leaves && place.host().is_some(),
            stores_data: leaves && place.host().is_none(),
            leaving: if leaves { vec![joiner.host.to_owned()] } else { Vec::new() },
            place: place.to_outputs(),
            warnings: self.explain_old_data(joiner, leaves),
        }
    }

    /// The warnings about the old data of the host. `leaves`: that data is copied elsewhere and then deleted.
    fn explain_old_data(&self, joiner: Joiner<'_>, leaves: bool) -> Vec<String> {
        let Joiner { host, has_data, runs_unused_etcd } = joiner;
        let mut warnings = Vec::new();
        if self.recovery.as_ref().is_some_and(|recovery| recovery.explains_old_data) {
            return warnings;
        }

        if leaves {
            let destination = self.old_data_to.describe();
            warnings.push(format!("The old data of {host} is copied to {destination} and then deleted from its host."));
        } else if has_data && !runs_unused_etcd && !self.is_recovery() {
            warnings.push(format!("The old data directory on {host} is renamed, not deleted."));
        }
        if runs_unused_etcd {
            warnings.push(format!(
                "etcd on {host} is running but has no client data. It is stopped, and its data directory is renamed."
            ));
        }
        warnings
    }

    /// The new member receives the leader's data, so a voter outside the majority must not lead. After a recovery, the
    /// comparison of the old members no longer applies.
    fn list_diverged_voters(&self, outsiders: &[String]) -> Vec<String> {
        if self.is_recovery() {
            return Vec::new();
        }
        self.voters.iter().filter(|voter| outsiders.contains(voter)).cloned().collect()
    }

    /// The kubelet kills a pod that is not ready in time, and a member that is still receiving its data is not ready.
    fn extend_startup_limit(&self, present_limit: Option<u64>) -> Option<u64> {
        let is_too_short = self.size > present_limit?.saturating_mul(TRANSFER_RATE);
        is_too_short.then_some(EXTENDED_STARTUP_LIMIT)
    }
}

/// A running etcd keeps writing to a renamed directory. Sent data is deleted afterwards, so nothing may start etcd and
/// change that data during the transfer.
fn must_stop_etcd(joiner: Joiner<'_>, old_data: &OldData) -> bool {
    joiner.runs_unused_etcd || old_data.sends_data
}

#[cfg(test)]
mod tests {
    use super::*;

    const EMPTY: Joiner<'_> = Joiner { host: "etcd-4", has_data: false, runs_unused_etcd: false };
    const WITH_DATA: Joiner<'_> = Joiner { has_data: true, ..EMPTY };
    const WITH_UNUSED_ETCD: Joiner<'_> = Joiner { runs_unused_etcd: true, ..WITH_DATA };

    fn strings(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    fn place(old_data_to: &str, joiner: Joiner<'_>) -> OldData {
        MemberJoining { old_data_to: old_data_to.to_owned().try_into().unwrap(), ..MemberJoining::default() }
            .place_old_data(joiner)
    }

    #[test]
    fn the_configured_name_is_kept_unless_it_is_taken_or_the_default() {
        let joining = MemberJoining { names_in_use: strings(&["first"]), ..MemberJoining::default() };
        assert_eq!(joining.choose_name("etcd-4", "fourth"), "fourth");
        assert_eq!(joining.choose_name("etcd-4", "first"), "etcd-4");
        assert_eq!(joining.choose_name("etcd-4", "default"), "etcd-4");
    }

    #[test]
    fn only_a_learner_is_promoted() {
        let joining =
            MemberJoining { has_learners: true, voter_hosts: strings(&["etcd-3"]), ..MemberJoining::default() };
        assert!(joining.needs_promotion("etcd-4"));
        assert!(!joining.needs_promotion("etcd-3"));
        assert!(!MemberJoining { has_learners: false, ..joining }.needs_promotion("etcd-4"));
    }

    #[test]
    fn a_host_is_dialled_if_it_is_listed_or_has_the_data_of_a_cluster() {
        let joining = MemberJoining::default();
        assert!(!joining.is_dialled(EMPTY) && !joining.is_dialled(WITH_UNUSED_ETCD));
        assert!(joining.is_dialled(WITH_DATA));
        assert!(MemberJoining { former_host: Some("etcd-4".to_owned()), ..joining.clone() }.is_dialled(EMPTY));
        assert!(MemberJoining { among: strings(&["etcd-4", "etcd-5"]), ..joining.clone() }.is_dialled(EMPTY));
        assert!(MemberJoining { member_hosts: strings(&["etcd-4"]), ..joining }.is_dialled(EMPTY));
    }

    #[test]
    fn a_recovery_renames_the_data_directory_even_if_it_is_empty_now() {
        assert!(place("", WITH_DATA).renames_data_dir && !place("", EMPTY).renames_data_dir);
        assert!(
            MemberJoining { recovery: Some(Recovery::default()), ..MemberJoining::default() }.renames_data_dir(EMPTY)
        );
    }

    #[test]
    fn old_data_leaves_only_if_it_exists_and_has_another_place() {
        let sent = place("etcd-1:/srv/old", WITH_DATA);
        assert!(sent.sends_data && !sent.stores_data && sent.leaving == ["etcd-4"], "{sent:?}");

        let stored = place("backups", WITH_DATA);
        assert!(stored.stores_data && !stored.sends_data && stored.leaving == ["etcd-4"], "{stored:?}");

        for (to, joiner) in
            [("", WITH_DATA), ("etcd-4:/srv/old", WITH_DATA), ("etcd-1:/srv", EMPTY), ("backups", EMPTY)]
        {
            let kept = place(to, joiner);
            assert!(!kept.sends_data && !kept.stores_data && kept.leaving.is_empty(), "{to}: {kept:?}");
        }
    }

    #[test]
    fn etcd_is_stopped_if_it_runs_or_its_data_is_sent_away() {
        assert!(must_stop_etcd(WITH_UNUSED_ETCD, &place("", WITH_UNUSED_ETCD)));
        assert!(must_stop_etcd(WITH_DATA, &place("etcd-1:/srv/old", WITH_DATA)));
        assert!(!must_stop_etcd(WITH_DATA, &place("", WITH_DATA)));
    }

    #[test]
    fn only_a_diverged_member_that_still_votes_gives_up_leadership() {
        let joining = MemberJoining { voters: strings(&["a1", "a2"]), ..MemberJoining::default() };
        let outsiders = strings(&["a2", "a3"]);
        assert_eq!(joining.list_diverged_voters(&outsiders), ["a2"]);
        assert!(
            MemberJoining { recovery: Some(Recovery::default()), ..joining }
                .list_diverged_voters(&outsiders)
                .is_empty()
        );
    }

    #[test]
    fn a_pod_gets_more_time_only_if_the_transfer_would_exceed_its_limit() {
        let joining = MemberJoining { size: 240 * TRANSFER_RATE, ..MemberJoining::default() };
        assert_eq!(joining.extend_startup_limit(Some(239)), Some(3600));
        assert_eq!(joining.extend_startup_limit(Some(240)), None);
        assert_eq!(joining.extend_startup_limit(None), None);
    }
}
