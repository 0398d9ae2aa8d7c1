//! The action `recovery.full`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::control_plane_inspect::find_api_server_hosts;
use super::options::RecoveryOptions;
use crate::base::hint::etcdops;
use crate::cluster::observed::LastKnownState;
use crate::cluster::old_data_place::OldDataOutputs;
use crate::op::{self, Observations};
use crate::procedures::membership::steps::member_joining::Recovery;
use crate::procedures::recovery::assess::text::{dead_args, without_args};
use crate::step::api_server::list_node_replacement_steps;
use crate::step::briefing::{Briefing, NextStep};
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Completes the roles of the hosts in a full recovery, and words its warnings and next steps. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFull {
    /// The work for each host. `quorum` is how the cluster gets its quorum: `kept`, `start`, `survivor` or `backup`.
    /// `source` is the host with the newest data, and `voters` serve in the end. The other lists are in the order of
    /// the steps: `unforce`, `save`, `overwritten`, `overrule`, `restart`, `start`, `remove`, `promote`, `join`,
    /// `retire` and `replace`.
    #[schemars(with = "serde_json::Map<String, Value>")]
    pub sequence: FullSequence,
    /// The abandoned hosts.
    pub without: Vec<String>,
    /// The operator's choices: `bump`, `raise`, `leases` and `old_data_to`.
    #[serde(default)]
    pub options: RecoveryOptions,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

/// How the cluster gets its quorum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QuorumSource {
    #[default]
    Kept,
    Start,
    Survivor,
    Backup,
}

/// The planner's `Sequence` as the runbook `recover-full` reads it. The fields of the same name are described there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FullSequence {
    pub quorum: QuorumSource,
    /// The host with the newest data, for a start or a survivor.
    pub source: Option<String>,
    pub voters: Vec<String>,
    pub unforce: Vec<String>,
    pub save: Vec<String>,
    pub overwritten: Vec<String>,
    pub overrule: Vec<String>,
    pub restart: Vec<String>,
    pub start: Vec<String>,
    pub remove: Vec<String>,
    pub defragment: bool,
    pub promote: Vec<String>,
    pub join: Vec<String>,
    pub retire: Vec<String>,
    pub replace: Vec<String>,
    pub departed: Vec<String>,
    pub spares: Vec<String>,
    pub warnings: Vec<String>,
    /// What the cluster still lacks for full strength.
    pub advice: Option<NextStep>,
}

pub const KIND: ActionKind = ActionKind::fact::<RecoveryFull>("recovery.full");

#[derive(Serialize, schemars::JsonSchema)]
pub struct FullRecovery {
    /// The command of this recovery, for hints.
    command: String,
    /// The hosts of the voters that do not have to join.
    remaining: Vec<String>,
    /// The joining hosts that must be fenced before their data is moved.
    fenced_first: Vec<String>,
    /// The parameter `recovery` of the joins, or none if the cluster has kept its quorum.
    #[schemars(with = "Value")]
    recovery: Option<Recovery>,
    #[serde(flatten)]
    old_data: OldDataOutputs,
    /// The hosts whose old data moves to another host.
    sent_away: Vec<String>,
    /// The client URLs of the last known members.
    client_urls: Vec<String>,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Fact for RecoveryFull {
    type Output = FullRecovery;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "complete the roles of the hosts in a full recovery".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<FullRecovery, NotDone> {
        let hosts = context.cluster.hosts.iter().map(|host| &host.name);
        let replaces_nodes =
            !self.sequence.departed.is_empty() && !find_api_server_hosts(context, observations, hosts, &[]).is_empty();

        Ok(FullRecovery {
            command: etcdops("recover")
                .arg("--full")
                .args(dead_args(context.dead_hosts))
                .args(without_args(&self.without))
                .to_string(),
            remaining: self.list_remaining(),
            fenced_first: self.sequence.join.iter().filter(|host| self.must_fence_before_join(host)).cloned().collect(),
            recovery: self.describe_for_joins(observations),
            old_data: self.options.old_data_to.to_outputs(),
            sent_away: self.list_sent_away(),
            client_urls: self.known.members.iter().flat_map(|member| &member.client_urls).cloned().collect(),
            briefing: self.write_briefing(&context.cluster.name, replaces_nodes),
        })
    }
}

impl RecoveryFull {
    fn list_remaining(&self) -> Vec<String> {
        let FullSequence { voters, join, .. } = &self.sequence;
        voters.iter().filter(|host| !join.contains(host)).cloned().collect()
    }

    /// What the joins cannot ask the cluster, because it regains its quorum only during the run.
    fn describe_for_joins(&self, observations: &Observations) -> Option<Recovery> {
        let source = self.sequence.source.as_ref().filter(|_| self.sequence.quorum == QuorumSource::Start)?;

        // The checks of the start refuse a source whose data cannot be read.
        let size = observations.query_host(source, op::ReadDataDir).map_or(0, |data_dir| data_dir.db_size);
        Some(Recovery { like: source.clone(), size, voters: self.list_remaining(), ..Recovery::default() })
    }

    /// A former member that starts between the move of its data and its new configuration would bootstrap a cluster.
    /// A removal has already fenced its host, and a spare host never had a member.
    fn must_fence_before_join(&self, host: &str) -> bool {
        !self.sequence.remove.iter().chain(&self.sequence.spares).any(|other| other == host)
    }

    /// A removal leaves the data directory of these hosts in place, so that their join can send it away.
    fn list_sent_away(&self) -> Vec<String> {
        if self.options.old_data_to.host().is_none() {
            return Vec::new();
        }
        self.sequence.join.iter().chain(&self.sequence.replace).cloned().collect()
    }

    /// `replaces_nodes`: the departed hosts are control plane nodes, which kubeadm adds instead of etcdops.
    fn write_briefing(&self, cluster: &str, replaces_nodes: bool) -> Briefing {
        let mut briefing = Briefing {
            warnings: self.sequence.warnings.clone(),
            result: format!("Recovered {cluster}"),
            ..Briefing::default()
        };

        if replaces_nodes {
            briefing.next_steps = list_node_replacement_steps(&self.sequence.departed);
        } else if let Some(advice) = &self.sequence.advice {
            briefing.next_steps.push(advice.clone());
        }

        if !self.sequence.departed.is_empty() || !self.sequence.spares.is_empty() || !self.sequence.promote.is_empty() {
            briefing.add_next_step(
                "Update the list of members in clients, load balancers and configuration management",
                etcdops("members"),
            );
        }
        briefing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to_names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn plan(sequence: FullSequence) -> RecoveryFull {
        RecoveryFull { sequence, ..Default::default() }
    }

    #[test]
    fn former_member_is_fenced_before_its_join_unless_it_was_removed() {
        let full =
            plan(FullSequence { remove: to_names(&["removed"]), spares: to_names(&["spare"]), ..Default::default() });
        assert!(full.must_fence_before_join("former"));
        assert!(!full.must_fence_before_join("removed"));
        assert!(!full.must_fence_before_join("spare"));
    }

    #[test]
    fn data_stays_in_place_only_for_a_move_to_another_host() {
        let mut full = plan(FullSequence { join: to_names(&["a"]), replace: to_names(&["b"]), ..Default::default() });
        for (place, hosts) in [("", vec![]), ("backups", vec![]), ("store:/srv", vec!["a", "b"])] {
            full.options.old_data_to = place.to_owned().try_into().unwrap();
            assert_eq!(full.list_sent_away(), hosts, "{place}");
        }
    }

    #[test]
    fn advice_for_kubeadm_replaces_the_advice_to_grow() {
        let full = plan(FullSequence {
            departed: to_names(&["a"]),
            advice: Some(NextStep::new("Grow", "etcdops converge")),
            ..Default::default()
        });
        let list_commands = |replaces_nodes| -> Vec<String> {
            full.write_briefing("prod", replaces_nodes).next_steps.into_iter().map(|step| step.command).collect()
        };
        assert_eq!(list_commands(false), ["etcdops converge", "etcdops members"]);
        assert_eq!(
            list_commands(true),
            ["kubectl delete node a", "kubeadm join --control-plane ...", "etcdops members"]
        );
    }
}
