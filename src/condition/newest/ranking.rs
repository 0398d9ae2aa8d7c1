//! Compares the copies of a cluster's data: which is the newest, which could still form a quorum, and which are missing.

use crate::base::quote::{join, quote};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::model;
use crate::op::CallError;
use crate::op::copy::CopySeen;

/// The copy on each host, or the reason why it was not read.
#[derive(Clone, Debug, Default)]
pub struct Copies<'a> {
    pub read: Vec<(&'a str, &'a CopySeen)>,
    pub blind: Vec<(&'a str, &'a CallError)>,
    /// The only cluster whose copies may be chosen, if known.
    pub only: Option<Id>,
}

/// The advice for a unit with another name than in the inventory.
pub const UNIT_HINT: &str = "let the inventory name the unit in which etcd runs there (`service: {unit: …}`)";

/// The advice for a host without etcd.
pub const GONE_HINT: &str = "if etcd is no longer installed there, name its `data_dir:`, and move its contents away";

/// A voter whose copy was not read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Absent {
    pub id: Id,
    /// Its name, if known.
    pub name: String,
    /// The inventory's host, if known.
    pub host: Option<String>,
}

impl Absent {
    /// The host's name, or the member's.
    pub fn word(&self) -> &str {
        self.host.as_deref().unwrap_or(&self.name)
    }
}

impl<'a> Copies<'a> {
    /// The copy on a host.
    pub fn on(&self, host: &str) -> Option<&'a CopySeen> {
        let found = self.read.iter().find(|(name, _)| *name == host);
        found.map(|(_, copy)| *copy)
    }

    /// The newest copy that can be the survivor; the first one if several are equally new.
    pub fn newest(&self) -> Option<(&'a str, &'a CopySeen)> {
        // `max_by_key` takes the last of equal ones.
        self.candidates().rev().max_by_key(|(_, copy)| copy.rank()).copied()
    }

    /// The clusters of all copies that may be chosen, each with its hosts. After an earlier recovery there may be two.
    pub fn clusters(&self) -> Vec<(Id, Vec<&'a str>)> {
        let mut found: Vec<(Id, Vec<&str>)> = Vec::new();
        for (host, copy) in self.candidates() {
            let Some(id) = copy.cluster else { continue };
            match found.iter_mut().find(|(known, _)| *known == id) {
                Some((_, hosts)) => hosts.push(host),
                None => found.push((id, vec![host])),
            }
        }
        found
    }

    /// Limits the choice to copies of this cluster.
    #[must_use]
    pub fn of(self, cluster: Id) -> Self {
        Self { only: Some(cluster), ..self }
    }

    /// Copies that may be chosen.
    fn candidates(&self) -> impl DoubleEndedIterator<Item = &(&'a str, &'a CopySeen)> {
        self.read.iter().filter(|(_, copy)| copy.eligible() && self.may_choose(copy))
    }

    fn may_choose(&self, copy: &CopySeen) -> bool {
        self.only.is_none() || copy.cluster == self.only
    }

    /// Other copies of the same cluster.
    pub fn beside(&self, host: &str, chosen: &CopySeen) -> Vec<(&'a str, &'a CopySeen)> {
        let same =
            |(name, copy): &&(&'a str, &'a CopySeen)| *name != host && copy.cluster == chosen.cluster && copy.there;
        self.read.iter().filter(same).copied().collect()
    }

    /// The hosts of intact voters, if these make a quorum by being started.
    pub fn quorum(&self, chosen: &CopySeen) -> Option<Vec<&'a str>> {
        self.quorum_without(chosen, |_| false)
    }

    /// The hosts of voters whose copies are intact.
    pub fn voters_of(&self, chosen: &CopySeen) -> Vec<&'a str> {
        let counted = self.read.iter().filter(|(_, copy)| counts(copy, chosen));
        counted.map(|(host, _)| *host).collect()
    }

    /// As `quorum`, without some hosts.
    pub fn quorum_without(&self, chosen: &CopySeen, left_out: impl Fn(&&str) -> bool) -> Option<Vec<&'a str>> {
        let hosts = self.voters_of(chosen).into_iter().filter(|host| !left_out(host));
        enough(chosen, hosts.collect()).filter(|_| self.voters_lacking_commits(chosen).is_none())
    }

    /// Hosts whose voters lack committed entries, if they are enough to elect each other: then a start would lose what only the others have.
    /// This happens if two of three have started again without data, or their disks were rolled back. Running members do not count, because
    /// they have continued since their copy was read.
    pub fn voters_lacking_commits(&self, chosen: &CopySeen) -> Option<Vec<&'a str>> {
        let lacks = |(_, copy): &&(&'a str, &'a CopySeen)| {
            !copy.running && counts(copy, chosen) && copy.last_index < chosen.committed()
        };
        enough(chosen, self.read.iter().filter(lacks).map(|(host, _)| *host).collect())
    }

    /// Why a start may lose data, with advice: the cluster was seen at a later revision than all copies that were read. Another copy may have the
    /// rest; without one, this very cluster (`last`) began again without its data. The whole log of a copy counts, because a start also keeps
    /// entries that are not known to be committed.
    pub fn missing_revisions(&self, seen: u64, last: Option<Id>) -> Option<(String, String)> {
        let (_, newest) = self.newest()?;
        let unread: Vec<&str> = self.blind.iter().map(|(host, _)| *host).collect();
        let alike = self.read.iter().filter(|(_, copy)| copy.cluster == newest.cluster);
        let reach = alike.map(|(_, copy)| copy.revision + copy.unapplied).max()?;
        let expected = !unread.is_empty() || last.is_some() && newest.cluster == last;
        // The revision of a database that could not be read whole is not known; a new one has none.
        let is_known = newest.revision > 0 || newest.sound_database;
        if !expected || !is_known || reach >= seen {
            return None;
        }
        if unread.is_empty() {
            let saw = format!(
                "the cluster was seen at revision {seen}, and its data comes to {reach} on all hosts: it began again without its data, or older \
                 data took its place"
            );
            let hint = format!("`etcdops recover` shows what has more\n{}", start_as_it_is(&self.voters_of(newest)));
            return Some((saw, hint));
        }
        let saw = format!(
            "the cluster was seen at revision {seen}, and the copies that can be read come to {reach}: {} may have the rest",
            unread.join(", ")
        );
        Some((saw, self.how_to_read(&unread, "etcdops recover --start ")))
    }

    /// The command that starts etcd without its data, if no host has any.
    pub fn start_blank(&self) -> Option<String> {
        let blank = self.read.iter().filter(|(_, copy)| copy.began_again);
        let hosts: Vec<&str> = blank.map(|(host, _)| *host).collect();
        let none_has_data = self.read.iter().all(|(_, copy)| !copy.there);
        (none_has_data && !hosts.is_empty()).then(|| start_as_it_is(&hosts))
    }

    /// The peer URLs that prevent an intact quorum from forming, because no host has them any more.
    pub fn unreachable_peer_urls(&self, chosen: &CopySeen) -> Option<Vec<&'a str>> {
        let hosts = self.quorum(chosen)?;
        let lost: Vec<&str> = hosts.iter().filter_map(|host| self.on(host)?.lost_address.as_deref()).collect();
        let meet = hosts.len() - lost.len();
        (meet < model::needed(chosen.voters.len())).then_some(lost)
    }

    /// The copy with the newest intact database, even if its log is damaged: it can be restored on all hosts.
    pub fn newest_intact_database(&self) -> Option<(&'a str, &'a CopySeen)> {
        let is_sound = |copy: &CopySeen| copy.there && copy.sound_database && copy.revision > 0;
        let sound = self.read.iter().rev().filter(|(_, copy)| is_sound(copy) && self.may_choose(copy));
        sound.max_by_key(|(_, copy)| copy.consistent_index).copied()
    }

    /// The copy from which all hosts lose least if they are restored: the newest one, unless a copy with a damaged log has more in its database.
    pub fn newest_to_restore(&self) -> Option<(&'a str, &'a CopySeen)> {
        let database = self.newest_intact_database();
        let newest = self.newest().filter(|(_, copy)| copy.sound_database);
        let has_less = |copy: &CopySeen| database.is_some_and(|(_, other)| copy.committed() < other.consistent_index);
        newest.filter(|(_, copy)| !has_less(copy)).or(database)
    }

    /// Why a quorum may exist that cannot be started from here, with advice: hosts of voters lack the unit that the inventory names, and their
    /// data is intact or its place is unknown.
    pub fn without_unit(
        &self,
        chosen: &CopySeen,
        cluster: &ClusterConfig,
        left_out: impl Fn(&&str) -> bool,
    ) -> Option<(String, String)> {
        let bare = self.hosts_without_data(chosen, cluster).into_iter();
        let obscure: Vec<&str> = bare.filter(|(_, copy)| copy.is_unknown()).map(|(host, _)| host).collect();
        let intact = self.read.iter().filter(|(_, copy)| votes(copy, chosen));
        let intact: Vec<&str> = intact.map(|(host, _)| *host).filter(|host| !left_out(host)).collect();
        if obscure.is_empty() {
            enough(chosen, intact.clone())?;
        }
        let unnamed = intact.into_iter().filter(|host| self.on(host).is_some_and(|copy| !copy.unit));
        let unnamed: Vec<&str> = unnamed.chain(obscure).collect();
        let saw = format!(
            "the etcd unit that the inventory names does not exist on {}, and its data may bring the quorum back without loss",
            unnamed.join(" and ")
        );
        (!unnamed.is_empty()).then(|| (saw, format!("{UNIT_HINT}; {GONE_HINT}")))
    }

    /// The fenced hosts whose start loses nothing, after an abandoned recovery: they vote in the newest copy. Empty if a copy was not read,
    /// because it may have newer entries.
    pub fn freed(&self) -> Vec<&'a str> {
        let Some((_, newest)) = self.newest() else {
            return Vec::new();
        };
        if !self.blind.is_empty() || self.clusters().len() > 1 {
            return Vec::new();
        }
        let freed = self.read.iter().filter(|(_, copy)| copy.fenced && counts(copy, newest));
        freed.map(|(host, _)| *host).collect()
    }

    /// The hosts that must stay fenced.
    pub fn held(&self) -> Vec<&'a str> {
        let freed = self.freed();
        let fenced = self.read.iter().filter(|(_, copy)| copy.fenced);
        fenced.map(|(host, _)| *host).filter(|host| !freed.contains(host)).collect()
    }

    /// Why an intact quorum must not be started, with advice: it is fenced, and some copies could not be read.
    pub fn fence_stays(&self) -> Option<(String, String)> {
        let (_, newest) = self.newest()?;
        let held = self.held();
        let short = self.quorum_without(newest, |host| held.contains(host)).is_none();
        if !short || self.blind.is_empty() || self.quorum(newest).is_none() {
            return None;
        }
        let unread: Vec<&str> = self.blind.iter().map(|(host, _)| *host).collect();
        let saw = format!(
            "a recovery has fenced etcd on {}, and what came after that may lie on {}, which cannot be read",
            held.join(", "),
            unread.join(", ")
        );
        Some((saw, self.how_to_read(&unread, "etcdops recover --start ")))
    }

    /// The advice for hosts whose copies were not read. Only silent hosts may be permanently lost; `command`: the command that takes `--dead`.
    pub fn how_to_read(&self, hosts: &[&str], command: &str) -> String {
        let hindrance = |host: &&str| {
            let mut blind = self.blind.iter();
            let (_, error) = blind.find(|(name, error)| name == host && error.is_removable_obstacle())?;
            Some(format!("{host}: {}", error.message))
        };
        let mut ways: Vec<String> = hosts.iter().filter_map(hindrance).collect();
        let silent = hosts.iter().filter(|host| hindrance(host).is_none());
        let dead: Vec<String> = silent.map(|host| format!("--dead {}", quote(host))).collect();
        if !dead.is_empty() {
            ways.push(format!("make it reachable again, or, if it is permanently lost: {command}{}", dead.join(" ")));
        }
        ways.join("; ")
    }

    /// The voters of `chosen` that may have a copy which was not read.
    pub fn absent(&self, chosen: &CopySeen, cluster: &ClusterConfig) -> Vec<Absent> {
        let mut found = Vec::new();
        for id in &chosen.voters {
            let read = |(_, copy): &(&str, &CopySeen)| copy.member == Some(*id) && copy.cluster == chosen.cluster;
            if self.read.iter().any(read) {
                continue;
            }
            let member = chosen.members.iter().find(|member| member.id == *id);
            if member.is_some_and(|member| !member.started()) {
                continue;
            }
            let host = member.and_then(|member| cluster.host_of_member(member));
            // Its host has no copy of it any more.
            if host.is_some_and(|host| self.on(&host.name).is_some()) {
                continue;
            }
            found.push(Absent {
                id: *id,
                name: member
                    .map(|member| member.name.clone())
                    .filter(|name| !name.is_empty())
                    .unwrap_or_else(|| id.to_string()),
                host: host.map(|host| host.name.clone()),
            });
        }
        found
    }

    /// The hosts of voters of `chosen` without any data: it is lost, or its disk is not mounted.
    pub fn hosts_without_data(&self, chosen: &CopySeen, cluster: &ClusterConfig) -> Vec<(&'a str, &'a CopySeen)> {
        let voters = chosen.members.iter().filter(|member| chosen.voters.contains(&member.id) && member.started());
        let hosts: Vec<&str> =
            voters.filter_map(|member| cluster.host_of_member(member)).map(|host| host.name.as_str()).collect();
        let nothing = |(host, copy): &&(&'a str, &'a CopySeen)| !copy.there && hosts.contains(host);
        self.read.iter().filter(nothing).copied().collect()
    }
}

fn start_as_it_is(hosts: &[&str]) -> String {
    format!("to start it as it is: etcdops start {}", join(hosts))
}

/// These hosts, if their voters are a quorum.
fn enough<'a>(chosen: &CopySeen, hosts: Vec<&'a str>) -> Option<Vec<&'a str>> {
    let needed = model::needed(chosen.voters.len());
    (!chosen.voters.is_empty() && hosts.len() >= needed).then_some(hosts)
}

/// A voter of `chosen`, with intact data.
fn votes(copy: &CopySeen, chosen: &CopySeen) -> bool {
    let votes = copy.member.is_some_and(|id| chosen.voters.contains(&id));
    copy.eligible() && copy.cluster == chosen.cluster && votes
}

/// A voter of `chosen` that needs only a start.
fn counts(copy: &CopySeen, chosen: &CopySeen) -> bool {
    copy.unit && votes(copy, chosen)
}

/// Why a start is not enough, with advice; `urls`: see [`Copies::unreachable_peer_urls`].
pub fn peer_urls_gone(urls: &[&str]) -> (String, String) {
    let saw = format!("the members look for each other at {}, which no host has any more", urls.join(", "));
    (saw, "`etcdops recover --from-copy` keeps all data, with the new addresses".to_owned())
}

/// Why a start would lose data, with advice; `hosts`: see [`Copies::voters_lacking_commits`].
pub fn could_elect(hosts: &[&str]) -> (String, String) {
    let hosts = hosts.join(" and ");
    (
        format!(
            "{hosts} lack entries that were committed: they began again without data, or were rolled back, and could elect each other"
        ),
        "`etcdops recover` shows the copy that has all of it".to_owned(),
    )
}

/// `etcd-1 and etcd-2 of cluster 1a, etcd-3 of cluster 2b`.
pub fn several(clusters: &[(Id, Vec<&str>)]) -> String {
    let words: Vec<String> =
        clusters.iter().map(|(id, hosts)| format!("{} of cluster {id}", hosts.join(" and "))).collect();
    words.join(", ")
}
