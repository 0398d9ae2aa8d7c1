//! The condition `old_copies`.

use serde::{Deserialize, Serialize};

use super::newest::CopiesRead;
use super::{Condition, ConditionKind, Verdict, refuse};
use crate::action::Site;
use crate::base::quote::quote;
use crate::cluster::member::Id;
use crate::op::Observations;
use crate::op::copy::SetAsideData;

/// Data directories that were put aside on these hosts are intact, and make a quorum once they are back in their places.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OldCopiesUsable {
    /// The hosts whose old data returns.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
    /// All hosts that may have a copy (default: those of `on`). The others must have what is missing for a quorum, and none may serve new data.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub among: Vec<String>,
    /// The cluster whose old data returns, by its ID in hex (default: the newest one, if that is certain).
    #[serde(default)]
    pub of_cluster: Option<String>,
    /// The ID of the cluster that was seen last, in hex.
    #[serde(default)]
    pub last_cluster: Option<String>,
}

pub const KIND: ConditionKind = ConditionKind::of::<OldCopiesUsable>("old_copies");

impl OldCopiesUsable {
    fn all(&self) -> &[String] {
        if self.among.is_empty() { &self.on } else { &self.among }
    }
}

impl Condition for OldCopiesUsable {
    fn text(&self, _site: &Site<'_>) -> String {
        "data directories that were put aside make a quorum".to_owned()
    }

    fn judge(&self, _site: &Site<'_>, seen: &Observations, _earlier: Option<&Observations>) -> Verdict {
        let id = |text: Option<&str>| text.and_then(|text| text.parse::<Id>().ok());
        let read = CopiesRead::ask(seen, self.all());
        let last = read.copies().last_with_keys(id(self.last_cluster.as_deref()));
        let counted = read.without_blank(0);
        let copies = counted.copies();
        let named = id(self.of_cluster.as_deref());
        if let Some(text) = self.of_cluster.as_ref().filter(|_| named.is_none()) {
            return refuse(
                format!("`{text}` is not the ID of a cluster"),
                "`etcdops recover` shows every copy and its cluster",
            );
        }
        let clusters = named.map_or_else(|| copies.clusters_put_aside(), |named| vec![named]);
        let may_return = |host: &str| self.on.iter().any(|on| on == host);
        let whole = clusters.into_iter().filter_map(|of| Some((of, copies.put_aside(of, may_return)?)));
        let whole: Vec<(Id, OldDataByHost<'_>)> = whole.collect();
        if whole.is_empty() {
            return refuse(
                "there are not enough of them, or the data in use is intact",
                "`etcdops recover` shows every copy and what can be done\nto go back to older data although the present one is intact, copy an \
                 old data directory to this machine, then: etcdops backups add DIRECTORY",
            );
        }
        let rival = |of: Id| copies.rival(of, last).filter(|_| named.is_none());
        let Some((_, found)) = whole.iter().find(|(of, _)| rival(*of).is_none()) else {
            return ask_which(&whole, rival);
        };
        if found.len() < self.on.len() {
            let fitting: Vec<&str> = found.iter().map(|(host, _)| *host).collect();
            return refuse(
                format!("only those on {} belong together", fitting.join(", ")),
                put_back_command(named, &fitting),
            );
        }
        let places: Vec<String> = found.iter().map(|(host, old)| format!("{} on {host}", old.path)).collect();
        Ok(places.join(", "))
    }
}

/// Old data of one cluster, each with its host.
type OldDataByHost<'a> = Vec<(&'a str, &'a SetAsideData)>;

/// The refusal if other data may be newer; `rival`: the cluster that may have it.
fn ask_which(whole: &[(Id, OldDataByHost<'_>)], rival: impl Fn(Id) -> Option<Id>) -> Verdict {
    let (mut saw, mut commands) = (Vec::new(), Vec::new());
    for (of, found) in whole {
        let hosts: Vec<&str> = found.iter().map(|(host, _)| *host).collect();
        if let (Some((_, old)), Some(other)) = (found.first(), rival(*of)) {
            saw.push(format!("{} on {}, but cluster {other} may have newer data", old.origin(), hosts.join(", ")));
            commands.push(put_back_command(Some(*of), &hosts));
        }
    }
    refuse(
        format!("it is not certain which data is the newest: {}", saw.join("; ")),
        format!("to put old data back all the same, name its cluster:\n{}", commands.join("\n")),
    )
}

/// The command that puts old data back on these hosts. `of`: its cluster, if it has to be named.
pub fn put_back_command(of: Option<Id>, hosts: &[&str]) -> String {
    let hosts = quote(&hosts.join(","));
    match of {
        Some(of) => format!("etcdops run recover-put-back --set of_cluster={of} --set hosts={hosts}"),
        None => format!("etcdops recover --put-back {hosts}"),
    }
}
