//! A member as a parameter of a fact.

use serde::{Deserialize, Serialize};

/// The fields of a runbook's `member`. A fact observes the cluster before the first step, so only the runbook can tell
/// it how earlier steps of the plan leave the member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PlannedMember {
    /// False if it was already removed.
    pub is_member: bool,
    /// The hex ID.
    pub id: Option<String>,
    /// Empty if it has never started.
    pub name: String,
    /// Its host, if the inventory has it.
    pub host: Option<String>,
    /// It runs and takes part in the cluster.
    pub up: bool,
    /// It does not vote.
    pub learner: bool,
    /// Its peer URLs.
    pub peer_urls: Vec<String>,
    /// Its client URLs.
    pub client_urls: Vec<String>,
}

impl PlannedMember {
    /// Its name, or else its host or its ID.
    pub(super) fn label(&self) -> &str {
        if !self.name.is_empty() {
            return &self.name;
        }
        self.host.as_deref().or(self.id.as_deref()).unwrap_or_default()
    }

    /// The addresses that clients may have in their endpoints. A learner serves no clients.
    pub(super) fn format_client_addresses(&self) -> Option<String> {
        if self.learner || self.client_urls.is_empty() {
            return None;
        }
        let addresses: Vec<&str> = self.client_urls.iter().map(|url| strip_scheme(url)).collect();
        Some(addresses.join(", "))
    }

    /// A healthy voter on the host of the same name.
    #[cfg(test)]
    pub(super) fn voter(name: &str) -> Self {
        Self {
            is_member: true,
            id: Some("a3".to_owned()),
            name: name.to_owned(),
            host: Some(name.to_owned()),
            up: true,
            learner: false,
            peer_urls: vec![format!("https://{name}:2380")],
            client_urls: vec![format!("https://{name}:2379")],
        }
    }
}

pub(super) fn strip_scheme(url: &str) -> &str {
    url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).unwrap_or(url)
}
