//! The condition `newest`.

pub mod dead;
mod ranking;
mod set_aside;
pub mod startable;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use super::{Condition, ConditionKind, Unmet, Verdict, refuse};
use crate::action::Site;
use crate::base::quote::quote;
use crate::cluster::member::Member;
use crate::cluster::model;
use crate::op::copy::{CopySeen, discount_blank};
use crate::op::{self, CallError, Observations};

use dead::Dead;
pub use ranking::{Absent, Copies, GONE_HINT, UNIT_HINT, could_elect, peer_urls_gone, several};

/// No other copy of the data is newer than a survivor's, no quorum can come back without it, and nothing answers on the hosts that were
/// declared dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Newest {
    /// The host whose copy is taken.
    #[schemars(extend("x-host" = true))]
    pub is: String,
    /// The hosts that may hold a copy.
    #[schemars(extend("x-host" = true))]
    pub among: Vec<String>,
    /// Hosts that the operator declared dead: their copies are given up, and nothing of them may answer.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub dead: Vec<String>,
    /// The members from all sources, with the addresses at which the dead would answer.
    #[serde(default)]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub members: Vec<Member>,
    /// Hosts without data when the plan was made. Any data there is new: an etcd that starts in an empty directory founds its cluster
    /// again, under the same IDs and without the entries that the member had acknowledged. It does not count for a quorum.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub empty: Vec<String>,
    /// The highest revision of the cluster that is known from elsewhere: a copy without any key is then no data.
    #[serde(default)]
    pub seen: u64,
    /// The operator named the host: if there are copies of several clusters, only the operator knows which one is meant.
    #[serde(default)]
    pub named: bool,
    /// This guards the forced start, which was planned while others voted: once there are no other voters, it has happened and discards
    /// nothing more.
    #[serde(default)]
    pub forced: bool,
}

pub const KIND: ConditionKind = ConditionKind::of::<Newest>("newest");

impl Newest {
    /// The hosts whose copies are read.
    fn living(&self) -> Vec<String> {
        self.among.iter().filter(|host| !self.dead.contains(host)).cloned().collect()
    }

    /// The check that dead hosts do not answer, also not to the others.
    fn dead(&self) -> Dead {
        Dead { hosts: self.dead.clone(), asked_from: self.living(), quorum: false, members: self.members.clone() }
    }

    /// Compares the survivor's copy with all others.
    fn compare(&self, site: &Site<'_>, copies: &Copies<'_>) -> Verdict {
        let Some(chosen) = copies.on(&self.is) else {
            let why = copies.blind.iter().find(|(host, _)| *host == self.is).map(|(_, error)| error.to_string());
            return Err(Unmet::Unknown(why.unwrap_or_else(|| format!("the copy on {} was not read", self.is))));
        };
        if !chosen.eligible() {
            return refuse(unfit(&self.is, chosen), "`etcdops recover` shows every copy and what can be done");
        }
        let clusters = copies.clusters();
        if !self.named && clusters.len() > 1 {
            let saw = format!("there are copies of several clusters: {}", several(&clusters));
            return refuse(
                saw,
                "name a host that carries the one that you want back: etcdops recover --from-survivor HOST",
            );
        }
        if let Some(urls) = copies.unreachable_peer_urls(chosen) {
            let (saw, hint) = peer_urls_gone(&urls);
            return refuse(saw, hint);
        }
        let had_no_data = |host: &&str| self.empty.iter().any(|empty| empty == host);
        if let Some(hosts) = copies.quorum_without(chosen, had_no_data) {
            let saw = format!(
                "the copies on {} are intact and make a quorum ({} of {} voters): starting them loses nothing",
                hosts.join(", "),
                hosts.len(),
                chosen.voters.len()
            );
            let dead: String = self.dead.iter().map(|host| format!(" --dead {}", quote(host))).collect();
            return refuse(saw, format!("etcdops recover --start{dead}"));
        }
        if let Some((saw, hint)) = copies.without_unit(chosen, site.cluster, had_no_data) {
            return refuse(saw, hint);
        }
        let beside = copies.beside(&self.is, chosen);
        let newer = beside.iter().filter(|(_, copy)| copy.eligible() && copy.rank() > chosen.rank());
        if let Some((host, copy)) = newer.max_by_key(|(_, copy)| copy.rank()) {
            let saw = format!(
                "the copy on {host} is newer: {}, its last entry {} of term {}; {}: {}, its last entry {} of term {}",
                copy.position(),
                copy.last_index,
                copy.last_term,
                self.is,
                chosen.position(),
                chosen.last_index,
                chosen.last_term
            );
            return refuse(saw, format!("etcdops recover --from-survivor {host}"));
        }
        self.missing(site, copies, chosen).unwrap_or_else(|| Ok(self.summary(site, copies, chosen)))
    }

    /// The refusal because of a copy that may be newer: it was not read, and its host was not declared dead.
    fn missing(&self, site: &Site<'_>, copies: &Copies<'_>, chosen: &CopySeen) -> Option<Verdict> {
        let absent = copies.absent(chosen, site.cluster);
        let open: Vec<&Absent> = absent.iter().filter(|voter| !self.given_up(voter)).collect();
        let words: Vec<&str> = open.iter().map(|voter| voter.word()).collect();
        if !words.is_empty() {
            let why = open.iter().filter_map(|voter| {
                let (host, error) = copies.blind.iter().find(|(host, _)| Some(*host) == voter.host.as_deref())?;
                Some(format!("; {host}: {}", error.message))
            });
            let saw =
                format!("the copy on {} cannot be read and may be newer{}", words.join(", "), why.collect::<String>());
            return Some(refuse(saw, advice_for_unread(&open, copies)));
        }
        if chosen.voters.is_empty()
            && let Some((host, error)) = copies.blind.first()
        {
            let saw = format!("{} does not show who votes, and {host} cannot be read: {error}", self.is);
            return Some(refuse(saw, copies.how_to_read(&[host], "")));
        }
        None
    }

    fn given_up(&self, voter: &Absent) -> bool {
        let words = [voter.host.as_deref(), Some(voter.name.as_str())];
        self.dead.iter().any(|dead| words.contains(&Some(dead.as_str())) || dead.parse().ok() == Some(voter.id))
    }

    fn summary(&self, site: &Site<'_>, copies: &Copies<'_>, chosen: &CopySeen) -> String {
        let mut text = format!("{}: {}", self.is, chosen.position());
        if chosen.revision > 0 {
            text.push_str(&format!(", revision {}", chosen.revision));
        }
        for (host, copy) in copies.beside(&self.is, chosen) {
            let what = if copy.eligible() { copy.position() } else { unfit(host, copy) };
            text.push_str(&format!("; {host}: {what}"));
        }
        for (host, copy) in copies.read.iter().filter(|(_, copy)| copy.there && copy.cluster != chosen.cluster) {
            let id = copy.cluster.map_or_else(|| "an unknown".to_owned(), |id| id.to_string());
            text.push_str(&format!("; {host}: data of another cluster ({id}), not counted"));
        }
        for (host, copy) in copies.hosts_without_data(chosen, site.cluster) {
            text.push_str(&format!("; {}", unfit(host, copy)));
        }
        let gone: Vec<Absent> = copies.absent(chosen, site.cluster);
        if !gone.is_empty() {
            let names: Vec<&str> = gone.iter().map(Absent::word).collect();
            text.push_str("; ");
            text.push_str(&given_up(&names, gone.len() >= model::needed(chosen.voters.len())));
        }
        text
    }
}

/// The text about voters that were given up and may return; `quorum`: they are enough to serve on their own.
fn given_up(names: &[&str], quorum: bool) -> String {
    let mut text = format!("given up and NOT fenced: {}", names.join(", "));
    if quorum {
        text.push_str(
            ". If they return together they form the old quorum and serve their own clients: keep their power off, or block them at the firewall, until they are wiped",
        );
    }
    text
}

/// The advice about voters whose copies were not read.
fn advice_for_unread(open: &[&Absent], copies: &Copies<'_>) -> String {
    let (homeless, known): (Vec<&Absent>, Vec<&Absent>) = open.iter().partition(|voter| voter.host.is_none());
    let mut ways = Vec::new();
    if !homeless.is_empty() {
        let names: Vec<&str> = homeless.iter().map(|voter| voter.word()).collect();
        ways.push(format!("add the host of {} under `hosts:` of the inventory", names.join(", ")));
    }
    if !known.is_empty() {
        let hosts: Vec<&str> = known.iter().map(|voter| voter.word()).collect();
        ways.push(copies.how_to_read(&hosts, ""));
    }
    ways.join("; ")
}

/// Why a copy cannot be the survivor.
fn unfit(host: &str, copy: &CopySeen) -> String {
    use crate::op::copy::MemberRole;
    if copy.began_again {
        return format!("etcd on {host} began again without its data, and has no key (is its disk mounted?)");
    }
    if !copy.there {
        let place = copy.data_dir.as_deref().unwrap_or("its data directory");
        return format!("{host} has no data in {place} (is its disk mounted?)");
    }
    if !copy.damage.is_empty() {
        return format!("the copy on {host} is damaged: {}", copy.damage.join("; "));
    }
    match copy.part {
        MemberRole::Learner => format!("the member on {host} is a learner and may lack what was acknowledged"),
        MemberRole::Removed => format!("the member on {host} was removed from the cluster"),
        _ => format!("the copy on {host} does not show that its member votes"),
    }
}

impl Condition for Newest {
    fn text(&self, _site: &Site<'_>) -> String {
        let mut text = format!("no copy is newer than that on {}, and no quorum can come back", self.is);
        if !self.dead.is_empty() {
            text.push_str(&format!("; nothing answers on {}", self.dead.join(", ")));
        }
        text
    }

    fn judge(&self, site: &Site<'_>, seen: &Observations, _earlier: Option<&Observations>) -> Verdict {
        let living = self.living();
        let (observed, counted) = (seen.cluster(), CopiesRead::ask(seen, &living).without_blank(self.seen));
        let (copies, dead) = (counted.copies(), self.dead().judge(site, seen, None));
        if self.forced && copies.on(&self.is).is_some_and(CopySeen::votes_alone) {
            return Ok(format!("{} was forced already: no other member votes", self.is));
        }
        if let Ok(observed) = observed {
            let knows = observed.members.iter().find(|row| row.leader.is_some());
            if let Some(row) = knows.filter(|_| observed.leader.is_some() || observed.quorum_proved) {
                let word = row.host.as_deref().unwrap_or(&row.endpoint);
                let saw = format!("{word} knows a leader: the cluster is not lost");
                return refuse(
                    saw,
                    "etcdops health, then etcdops start HOST for what is stopped, or etcdops replace-member",
                );
            }
        }

        if let Err(Unmet::No { saw, .. }) = dead {
            // A run cannot change the list of dead hosts with which it began.
            let first = if self.forced { format!("etcdops runs abandon {}, then ", site.run) } else { String::new() };
            return refuse(saw, format!("{first}{}", dead::LEAVE_OUT));
        }
        self.compare(site, &copies)
    }
}

/// The copy on each of some hosts, or why it was not read.
pub struct CopiesRead<'a>(Vec<(&'a str, Result<CopySeen, &'a CallError>)>);

impl<'a> CopiesRead<'a> {
    pub fn ask(seen: &'a Observations, hosts: &'a [String]) -> Self {
        Self(seen.ask_each(hosts, &op::ReadCopy).into_iter().map(|(host, copy)| (host, copy.cloned())).collect())
    }

    /// The copies as they count for a recovery: see [`discount_blank`].
    #[must_use]
    pub fn without_blank(mut self, highest: u64) -> Self {
        discount_blank(self.0.iter_mut().filter_map(|(_, copy)| copy.as_mut().ok()), highest);
        self
    }

    pub fn copies(&self) -> Copies<'_> {
        let mut found = Copies::default();
        for (host, copy) in &self.0 {
            match copy {
                Ok(copy) => found.read.push((host, copy)),
                Err(error) => found.blind.push((host, error)),
            }
        }
        found
    }
}
