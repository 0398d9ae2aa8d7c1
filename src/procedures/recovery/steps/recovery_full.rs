//! The action `recovery.full`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::control_plane_inspect::find_api_server_hosts;
use crate::base::hint::etcdops;
use crate::cluster::observed::LastKnownState;
use crate::op::Observations;
use crate::procedures::recovery::assess::text::{dead_args, without_args};
use crate::step::api_server::list_node_replacement_steps;
use crate::step::briefing::{Briefing, NEXT_STEPS, RESULT, WARNINGS};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, StepContext};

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

pub const KIND: ActionKind = ActionKind::new::<RecoveryFull>("recovery.full").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("command", "The command of this recovery, for hints."),
    Output::list("remaining", "The hosts of the voters that do not have to join."),
    Output::list("fenced_first", "The joining hosts that must be fenced before their data is moved."),
    Output::text("old_data_on", "The host to which old data moves, or none."),
    Output::text("old_data_path", "The destination directory on that host, or none."),
    Output::list("sent_away", "The hosts whose old data moves there."),
    Output::list("client_urls", "The client URLs of the last known members."),
    WARNINGS,
    RESULT,
    NEXT_STEPS,
];

#[derive(Serialize)]
struct FullRecovery<'a> {
    command: String,
    remaining: Vec<&'a String>,
    fenced_first: Vec<&'a String>,
    old_data_on: Option<&'a str>,
    old_data_path: Option<&'a str>,
    sent_away: Vec<&'a String>,
    client_urls: Vec<&'a String>,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Action for RecoveryFull {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "complete the roles of the hosts in a full recovery".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let hosts = context.cluster.hosts.iter().map(|host| &host.name);
        let replaces_nodes =
            !self.departed.is_empty() && !find_api_server_hosts(context, observations, hosts, &[]).is_empty();
        let destination = self.old_data_to.split_once(':');

        Ok(json!(FullRecovery {
            command: etcdops("recover")
                .arg("--full")
                .args(dead_args(context.dead_hosts))
                .args(without_args(&self.without))
                .to_string(),
            remaining: self.voters.iter().filter(|host| !self.join.contains(host)).collect(),
            fenced_first: self.join.iter().filter(|host| self.must_fence_before_join(host)).collect(),
            old_data_on: destination.map(|(host, _)| host),
            old_data_path: destination.map(|(_, path)| path),
            sent_away: self.list_sent_away(),
            client_urls: self.known.members.iter().flat_map(|member| &member.client_urls).collect(),
            briefing: self.write_briefing(&context.cluster.name, replaces_nodes),
        }))
    }
}

impl RecoveryFull {
    /// A former member that starts between the move of its data and its new configuration would bootstrap a cluster.
    /// A removal has already fenced its host, and a spare host never had a member.
    fn must_fence_before_join(&self, host: &str) -> bool {
        !self.remove.iter().chain(&self.spares).any(|other| other == host)
    }

    /// A removal leaves the data directory of these hosts in place, so that their join can send it away.
    fn list_sent_away(&self) -> Vec<&String> {
        if !self.old_data_to.contains(':') {
            return Vec::new();
        }
        self.join.iter().chain(&self.replace).collect()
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
