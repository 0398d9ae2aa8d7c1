//! The action `recovery.full`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::control_plane_inspect::find_api_server_hosts;
use crate::base::hint::etcdops;
use crate::cluster::observed::LastKnownState;
use crate::op::Observations;
use crate::procedures::recovery::assess::text::{dead_args, without_args};
use crate::step::api_server::list_node_replacement_steps;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Completes the roles of the hosts in a full recovery, and words its warnings and next steps. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFull {
    /// The hosts of the voters that serve in the end.
    pub voters: Vec<String>,
    /// The members to remove.
    pub remove: Vec<String>,
    /// The learners to promote.
    pub promote: Vec<String>,
    /// The hosts that get a new member.
    pub join: Vec<String>,
    /// The hosts whose member is replaced last.
    pub replace: Vec<String>,
    /// The abandoned hosts.
    pub without: Vec<String>,
    /// The hosts that lose their member.
    pub departed: Vec<String>,
    /// The hosts that had no member before.
    pub spares: Vec<String>,
    /// Where a host's old data goes before it joins: `backups`, `HOST:PATH`, or empty if it stays.
    pub old_data_to: String,
    /// Warnings for the plan.
    pub warnings: Vec<String>,
    /// What the cluster still lacks for full strength.
    pub advice: String,
    /// The command for that advice.
    pub advice_command: String,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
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
    /// The host to which old data moves, or none.
    old_data_on: Option<String>,
    /// The destination directory on that host, or none.
    old_data_path: Option<String>,
    /// The hosts whose old data moves there.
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
            !self.departed.is_empty() && !find_api_server_hosts(context, observations, hosts, &[]).is_empty();
        let destination = self.old_data_to.split_once(':');

        Ok(FullRecovery {
            command: etcdops("recover")
                .arg("--full")
                .args(dead_args(context.dead_hosts))
                .args(without_args(&self.without))
                .to_string(),
            remaining: self.voters.iter().filter(|host| !self.join.contains(host)).cloned().collect(),
            fenced_first: self.join.iter().filter(|host| self.must_fence_before_join(host)).cloned().collect(),
            old_data_on: destination.map(|(host, _)| host.to_owned()),
            old_data_path: destination.map(|(_, path)| path.to_owned()),
            sent_away: self.list_sent_away(),
            client_urls: self.known.members.iter().flat_map(|member| &member.client_urls).cloned().collect(),
            briefing: self.write_briefing(&context.cluster.name, replaces_nodes),
        })
    }
}

impl RecoveryFull {
    /// A former member that starts between the move of its data and its new configuration would bootstrap a cluster.
    /// A removal has already fenced its host, and a spare host never had a member.
    fn must_fence_before_join(&self, host: &str) -> bool {
        !self.remove.iter().chain(&self.spares).any(|other| other == host)
    }

    /// A removal leaves the data directory of these hosts in place, so that their join can send it away.
    fn list_sent_away(&self) -> Vec<String> {
        if !self.old_data_to.contains(':') {
            return Vec::new();
        }
        self.join.iter().chain(&self.replace).cloned().collect()
    }

    /// `replaces_nodes`: the departed hosts are control plane nodes, which kubeadm adds instead of etcdops.
    fn write_briefing(&self, cluster: &str, replaces_nodes: bool) -> Briefing {
        let mut briefing =
            Briefing { warnings: self.warnings.clone(), result: format!("Recovered {cluster}"), ..Briefing::default() };

        if replaces_nodes {
            briefing.next_steps = list_node_replacement_steps(&self.departed);
        } else if !self.advice.is_empty() {
            briefing.add_next_step(&self.advice, &self.advice_command);
        }

        if !self.departed.is_empty() || !self.spares.is_empty() || !self.promote.is_empty() {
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

    #[test]
    fn former_member_is_fenced_before_its_join_unless_it_was_removed() {
        let full = RecoveryFull { remove: to_names(&["removed"]), spares: to_names(&["spare"]), ..Default::default() };
        assert!(full.must_fence_before_join("former"));
        assert!(!full.must_fence_before_join("removed"));
        assert!(!full.must_fence_before_join("spare"));
    }

    #[test]
    fn data_stays_in_place_only_for_a_move_to_another_host() {
        let mut full = RecoveryFull { join: to_names(&["a"]), replace: to_names(&["b"]), ..Default::default() };
        for (place, hosts) in [("", vec![]), ("backups", vec![]), ("store:/srv", vec!["a", "b"])] {
            full.old_data_to = place.to_owned();
            assert_eq!(full.list_sent_away(), hosts, "{place}");
        }
    }

    #[test]
    fn advice_for_kubeadm_replaces_the_advice_to_grow() {
        let full = RecoveryFull {
            departed: to_names(&["a"]),
            advice: "Grow".to_owned(),
            advice_command: "etcdops converge".to_owned(),
            ..Default::default()
        };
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
