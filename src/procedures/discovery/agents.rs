//! Suggests a `freeze` entry for the configuration management agents on the hosts.

use std::collections::BTreeMap;

use super::hosts::FoundHost;
use crate::base::humanize::and_list;
use crate::host::service::Agent;

/// An agent that may undo the changes of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FreezeSuggestion {
    /// The agent and its hosts, as a sentence.
    pub(crate) finding: String,
    /// Where `entry` belongs, as a sentence.
    pub(crate) instruction: &'static str,
    /// The line for the inventory.
    pub(crate) entry: String,
}

pub(crate) fn suggest_freezes(found: &[FoundHost]) -> Vec<FreezeSuggestion> {
    let inspected = || found.iter().filter_map(|one| Some((one.name.as_str(), one.service.as_deref()?)));
    let mut hosts_by_agent: BTreeMap<&Agent, Vec<&str>> = BTreeMap::new();
    for (host, service) in inspected() {
        for agent in &service.traces.agents {
            hosts_by_agent.entry(agent).or_default().push(host);
        }
    }

    let suggest = |(agent, hosts): (&Agent, Vec<&str>)| {
        let name = match agent {
            Agent::Puppet => "Puppet",
            Agent::Unit(unit) => unit,
        };
        // The commands would fail on a host without the agent.
        let instruction = if hosts.len() == inspected().count() {
            "To freeze it during runs, uncomment this line:"
        } else {
            "To freeze it during runs, add this key to each host that has it:"
        };
        let finding = format!("Found {name} on {}. It may restart etcd or revert its settings.", and_list(&hosts));
        FreezeSuggestion { finding, instruction, entry: format_entry(agent) }
    };
    hosts_by_agent.into_iter().map(suggest).collect()
}

fn format_entry(agent: &Agent) -> String {
    match agent {
        Agent::Puppet => r#"freeze: {on: "puppet agent --disable etcdops", off: "puppet agent --enable"}"#.to_owned(),
        Agent::Unit(unit) => format!(
            r#"freeze: {{on: "systemctl stop {unit}", off: "systemctl start {unit}", check: "! systemctl -q is-active {unit}"}}"#
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::yaml::SourceFile;
    use crate::cluster::inventory::Inventory;
    use crate::host::service::ServiceState;
    use crate::procedures::discovery::draft::ClusterDraft;

    fn host(name: &str, agents: &[&str]) -> FoundHost {
        let mut service = ServiceState::default();
        service.traces.agents = agents.iter().filter_map(|name| Agent::parse(name)).collect();
        FoundHost {
            member: None,
            name: name.to_owned(),
            ssh: Ok(name.to_owned()),
            service: Some(Box::new(service)),
            no_sudo: None,
            certificate: None,
            is_unmanaged: false,
        }
    }

    #[test]
    fn a_suggestion_is_valid_once_it_is_uncommented() {
        for agent in ["puppet", "salt-minion.service", "chef-client.timer"] {
            let draft = ClusterDraft {
                name: "prod".to_owned(),
                endpoints: vec!["http://a:2379".to_owned()],
                freezes: suggest_freezes(&[host("a", &[agent])]),
                ..ClusterDraft::default()
            };
            assert!(draft.cluster().unwrap().hosts[0].freeze.is_none());

            let text = format!("clusters:\n{}", draft.text().replace("# freeze:", "freeze:"));
            let inventory = Inventory::load(&SourceFile::new("inventory", text)).unwrap();
            let freeze = inventory.clusters[0].config.hosts[0].freeze.clone().unwrap();
            assert!(freeze.on.contains(agent) && freeze.busy_command().is_some(), "{freeze:?}");
        }
    }

    #[test]
    fn an_agent_on_some_hosts_is_not_suggested_for_the_cluster() {
        let suggestions = suggest_freezes(&[host("a", &["puppet"]), host("b", &["salt-minion.service; reboot"])]);
        let [only] = suggestions.as_slice() else { panic!("{suggestions:?}") };
        assert!(only.finding.starts_with("Found Puppet on a.") && only.instruction.contains("each host"), "{only:?}");
    }
}
