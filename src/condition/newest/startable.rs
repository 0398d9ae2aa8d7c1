//! The condition `startable`. Some members may be fenced by an abandoned recovery.

use serde::{Deserialize, Serialize};

use super::{CopiesRead, could_elect, peer_urls_gone, several, unfit};
use crate::action::Site;
use crate::cluster::model;
use crate::condition::{Condition, ConditionKind, Verdict, refuse};
use crate::op::Observations;

/// Enough voters have intact data on these hosts to make a quorum by being started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Startable {
    /// The hosts whose copies count.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// The latest revision at which the cluster was seen.
    #[serde(default)]
    pub seen: u64,
    /// The cluster ID then, in hex.
    #[serde(default)]
    pub of_cluster: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::of::<Startable>("startable");

impl Condition for Startable {
    fn text(&self, _site: &Site<'_>) -> String {
        "enough voters have intact data to make a quorum".to_owned()
    }

    fn judge(&self, site: &Site<'_>, seen: &Observations, _earlier: Option<&Observations>) -> Verdict {
        let counted = CopiesRead::ask(seen, &self.hosts).without_blank(self.seen);
        let copies = counted.copies();
        let clusters = copies.clusters();
        if clusters.len() > 1 {
            return refuse(
                format!("there are copies of several clusters: {}", several(&clusters)),
                "start those that you want back: etcdops run recover-start --set hosts=HOST,…",
            );
        }
        let newest = copies.newest().map(|(_, copy)| copy);
        if let Some(newest) = newest {
            if let Some(urls) = copies.unreachable_peer_urls(newest) {
                let (saw, hint) = peer_urls_gone(&urls);
                return refuse(saw, hint);
            }
            if let Some(hosts) = copies.voters_lacking_commits(newest) {
                let (saw, hint) = could_elect(&hosts);
                return refuse(saw, hint);
            }
            let held = copies.held();
            if let Some(hosts) = copies.quorum_without(newest, |host| held.contains(host)) {
                let last = self.of_cluster.as_deref().and_then(|id| id.parse().ok());
                return match copies.missing_revisions(self.seen, last) {
                    Some((saw, hint)) => refuse(saw, hint),
                    None => Ok(format!("{} of {} voters: {}", hosts.len(), newest.voters.len(), hosts.join(", "))),
                };
            }
            let unnamed = || copies.without_unit(newest, site.cluster, |host| held.contains(host));
            if let Some((saw, hint)) = copies.fence_stays().or_else(unnamed) {
                return refuse(saw, hint);
            }
        }
        let mut found: Vec<String> =
            copies.read.iter().filter(|(_, copy)| !copy.eligible()).map(|(host, copy)| unfit(host, copy)).collect();
        found.extend(copies.blind.iter().map(|(host, error)| format!("{host} cannot be read: {}", error.message)));
        let counted = newest.map(|newest| {
            let whole = copies.read.iter().filter(|(_, copy)| copy.eligible() && copy.cluster == newest.cluster);
            format!(
                "{} of {} voters, {} are needed",
                whole.count(),
                newest.voters.len(),
                model::needed(newest.voters.len())
            )
        });
        found.insert(0, counted.unwrap_or_else(|| "no copy is intact and votes".to_owned()));
        let mut hint = "`etcdops recover` shows every copy and what can be done".to_owned();
        if let Some(start) = copies.start_blank() {
            hint.push_str(&format!("\n{start}"));
        }
        refuse(found.join("; "), hint)
    }
}
