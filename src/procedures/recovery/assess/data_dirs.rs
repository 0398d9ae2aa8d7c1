//! Compares the members' data directories: which is newest, which could still form a quorum, and which are missing.

use std::collections::BTreeSet;

use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::member_hosts::{IdSource, MemberHosts, Sighting};
use crate::cluster::model;
use crate::op::data_dir::{DataDirState, MemberRole};
use crate::op::{CallError, QueryResult};

/// The data directory on each host, or the reason why it was not read.
#[derive(Clone, Debug, Default)]
pub struct DataDirs<'a> {
    pub read: Vec<(&'a str, &'a DataDirState)>,
    pub blind: Vec<(&'a str, &'a CallError)>,
    /// The only cluster whose data directories may be chosen, if known.
    pub only: Option<Id>,
}

/// The hosts with intact data directories of one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDataDirs {
    pub id: Id,
    pub hosts: Vec<String>,
}

/// A host whose data directory was not read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unread {
    pub host: String,
    pub error: CallError,
}

impl Unread {
    /// Nothing responds there, so the host may be permanently lost.
    pub fn is_silent(&self) -> bool {
        !self.error.is_removable_obstacle()
    }
}

/// Why a data directory cannot be the survivor, and does not count for a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// etcd bootstrapped it without any key, although the cluster had keys.
    Blank,
    NoData {
        data_dir: Option<String>,
    },
    Damaged(Vec<String>),
    Learner,
    Removed,
    RoleUnknown,
}

impl Unfit {
    /// `None`: it is an intact data directory of a voter.
    pub fn of(data_dir: &DataDirState) -> Option<Self> {
        Some(match data_dir.role {
            _ if data_dir.is_intact_voter() => return None,
            _ if data_dir.was_reinitialized => Self::Blank,
            _ if !data_dir.has_data => Self::NoData { data_dir: data_dir.data_dir.clone() },
            _ if !data_dir.damage.is_empty() => Self::Damaged(data_dir.damage.clone()),
            MemberRole::Learner => Self::Learner,
            MemberRole::Removed => Self::Removed,
            MemberRole::Voter | MemberRole::Unknown => Self::RoleUnknown,
        })
    }
}

/// A voter whose data directory was not read.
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

    /// Whether this is its host, its name or its ID.
    pub(super) fn is_called(&self, word: &str) -> bool {
        self.host.as_deref() == Some(word) || self.name == word || word.parse().ok() == Some(self.id)
    }
}

impl<'a> DataDirs<'a> {
    pub(super) fn of(responses: impl Iterator<Item = (&'a str, QueryResult<'a, DataDirState>)>) -> Self {
        let mut found = Self::default();
        for (host, response) in responses {
            match response {
                Ok(data_dir) => found.read.push((host, data_dir)),
                Err(error) => found.blind.push((host, error)),
            }
        }
        found
    }

    /// The hosts whose data directory matches `wanted`.
    pub fn hosts(&self, wanted: impl Fn(&str, &DataDirState) -> bool) -> Vec<&'a str> {
        self.read.iter().filter(|(host, data_dir)| wanted(host, data_dir)).map(|(host, _)| *host).collect()
    }

    /// The hosts of the members in `chosen`, in their order.
    pub fn member_hosts<'c>(&self, chosen: &DataDirState, cluster: &'c ClusterConfig) -> Vec<&'c str> {
        let hosts = self.locate_members(chosen, cluster);
        chosen.members.iter().filter_map(|member| hosts.host_of(member)).map(|host| host.name.as_str()).collect()
    }

    /// Places the members in `chosen` by the IDs in the data directories of their cluster.
    fn locate_members<'c>(&self, chosen: &DataDirState, cluster: &'c ClusterConfig) -> MemberHosts<'c> {
        let of_cluster = self.read.iter().filter(|(_, data_dir)| data_dir.cluster == chosen.cluster);
        let sightings: Vec<Sighting<'_>> = of_cluster
            .filter_map(|&(host, data_dir)| Some(Sighting { host, member: data_dir.member?, source: IdSource::Disk }))
            .collect();

        let members: Vec<&Member> = chosen.members.iter().collect();
        MemberHosts::new(cluster, &members, &sightings)
    }

    /// The hosts of the voters in `chosen`: by their own data directories, or else by the inventory.
    pub fn voter_hosts(&self, chosen: &DataDirState, cluster: &ClusterConfig) -> Vec<String> {
        let votes = |data_dir: &DataDirState| {
            data_dir.cluster == chosen.cluster && data_dir.member.is_some_and(|id| chosen.voters.contains(&id))
        };
        let is_read = |id: Id| self.read.iter().any(|(_, data_dir)| votes(data_dir) && data_dir.member == Some(id));
        let missing = chosen.members.iter().filter(|member| member.started() && !is_read(member.id));
        let homes = missing.filter_map(|member| cluster.host_of_member(member)).map(|host| host.name.as_str());
        let all: BTreeSet<&str> = self.hosts(|_, data_dir| votes(data_dir)).into_iter().chain(homes).collect();
        all.into_iter().map(str::to_owned).collect()
    }

    /// The hosts whose data directories were not read, with the reason.
    pub fn unread(&self) -> Vec<Unread> {
        self.blind.iter().map(|(host, error)| Unread { host: (*host).to_owned(), error: (*error).clone() }).collect()
    }

    /// The names of these hosts.
    pub fn unread_hosts(&self) -> Vec<&'a str> {
        self.blind.iter().map(|(host, _)| *host).collect()
    }

    /// The hosts that do not respond at all.
    pub fn silent_hosts(&self) -> Vec<String> {
        self.unread().into_iter().filter(Unread::is_silent).map(|unread| unread.host).collect()
    }

    /// The data directory on a host.
    pub fn on(&self, host: &str) -> Option<&'a DataDirState> {
        let found = self.read.iter().find(|(name, _)| *name == host);
        found.map(|(_, data_dir)| *data_dir)
    }

    /// The matching data directory with the most recent log. Ties go to the first.
    pub fn most_advanced(&self, wanted: impl Fn(&str, &DataDirState) -> bool) -> Option<(&'a str, &'a DataDirState)> {
        let wanted = self.read.iter().filter(|(host, data_dir)| self.may_choose(data_dir) && wanted(host, data_dir));
        // `max_by_key` takes the last of equal ones.
        wanted.rev().max_by_key(|(_, data_dir)| data_dir.rank()).copied()
    }

    /// The newest intact data directory of a voter.
    pub(super) fn newest(&self) -> Option<(&'a str, &'a DataDirState)> {
        self.most_advanced(|_, data_dir| data_dir.is_intact_voter())
    }

    /// The clusters that have intact data directories of voters. After an earlier recovery there may be two.
    pub(super) fn clusters(&self) -> Vec<ClusterDataDirs> {
        let mut found: Vec<ClusterDataDirs> = Vec::new();
        for (host, data_dir) in self.read.iter().filter(|(_, data_dir)| data_dir.is_intact_voter()) {
            let (Some(id), host) = (data_dir.cluster, (*host).to_owned()) else { continue };
            match found.iter_mut().find(|known| known.id == id) {
                Some(known) => known.hosts.push(host),
                None => found.push(ClusterDataDirs { id, hosts: vec![host] }),
            }
        }
        found
    }

    fn may_choose(&self, data_dir: &DataDirState) -> bool {
        self.only.is_none() || data_dir.cluster == self.only
    }

    /// Other data directories of the same cluster.
    pub fn beside(&self, host: &str, chosen: &DataDirState) -> Vec<(&'a str, &'a DataDirState)> {
        let same = |(name, data_dir): &&(&'a str, &'a DataDirState)| {
            *name != host && data_dir.cluster == chosen.cluster && data_dir.has_data
        };
        self.read.iter().filter(same).copied().collect()
    }

    /// The hosts of intact voters, if these make a quorum by being started.
    pub fn quorum(&self, chosen: &DataDirState) -> Option<Vec<&'a str>> {
        self.quorum_without(chosen, |_| false)
    }

    /// The hosts of voters whose data directories are intact.
    pub fn voters_of(&self, chosen: &DataDirState) -> Vec<&'a str> {
        let counted = self.read.iter().filter(|(_, data_dir)| counts(data_dir, chosen));
        counted.map(|(host, _)| *host).collect()
    }

    /// As `quorum`, without some hosts.
    pub(super) fn quorum_without(
        &self,
        chosen: &DataDirState,
        left_out: impl Fn(&&str) -> bool,
    ) -> Option<Vec<&'a str>> {
        let hosts: Vec<&str> = self.voters_of(chosen).into_iter().filter(|host| !left_out(host)).collect();

        // A copy of a member's data directory adds no vote.
        let members: BTreeSet<Id> = hosts.iter().filter_map(|host| self.on(host)?.member).collect();
        if members.len() < model::quorum_size(chosen.voters.len()) {
            return None;
        }
        enough(chosen, hosts).filter(|_| self.voters_lacking_commits(chosen).is_none())
    }

    /// Hosts whose voters lack committed entries, if they are enough to elect each other: then a start would lose what
    /// only the others have. This happens if two of three have started again without data, or their disks were rolled
    /// back. Running members do not count, because they have continued since their data directory was read.
    pub(super) fn voters_lacking_commits(&self, chosen: &DataDirState) -> Option<Vec<&'a str>> {
        let lacks = |(_, data_dir): &&(&'a str, &'a DataDirState)| {
            !data_dir.running && counts(data_dir, chosen) && data_dir.last_index < chosen.committed()
        };
        enough(chosen, self.read.iter().filter(lacks).map(|(host, _)| *host).collect())
    }

    /// The peer URLs that prevent an intact quorum from forming, because no host has them any more.
    pub(super) fn unreachable_peer_urls(&self, chosen: &DataDirState) -> Option<Vec<&'a str>> {
        let hosts = self.quorum(chosen)?;
        let lost: Vec<&str> = hosts.iter().filter_map(|host| self.on(host)?.stale_peer_url.as_deref()).collect();
        let meet = hosts.len() - lost.len();
        (meet < model::quorum_size(chosen.voters.len())).then_some(lost)
    }

    /// The data directory with the newest intact database, even if its log is damaged: it can be restored on all hosts.
    pub(super) fn newest_intact_database(&self) -> Option<(&'a str, &'a DataDirState)> {
        let is_sound = |data_dir: &DataDirState| data_dir.has_data && data_dir.database_intact && data_dir.revision > 0;
        let sound = self.read.iter().rev().filter(|(_, data_dir)| is_sound(data_dir) && self.may_choose(data_dir));
        sound.max_by_key(|(_, data_dir)| data_dir.consistent_index).copied()
    }

    /// Hosts of voters that lack the unit that the inventory names, if a quorum may exist with them: their data is intact, or its place is
    /// unknown.
    pub(super) fn without_unit(
        &self,
        chosen: &DataDirState,
        cluster: &ClusterConfig,
        left_out: impl Fn(&&str) -> bool,
    ) -> Option<Vec<&'a str>> {
        let mut obscure = self.hosts_without_data(chosen, cluster);
        obscure.retain(|host| self.on(host).is_some_and(DataDirState::is_unknown));
        let intact = self.read.iter().filter(|(_, data_dir)| votes(data_dir, chosen));
        let intact: Vec<&str> = intact.map(|(host, _)| *host).filter(|host| !left_out(host)).collect();
        if obscure.is_empty() {
            enough(chosen, intact.clone())?;
        }
        let unnamed = intact.into_iter().filter(|host| self.on(host).is_some_and(|data_dir| !data_dir.has_unit));
        let unnamed: Vec<&str> = unnamed.chain(obscure).collect();
        (!unnamed.is_empty()).then_some(unnamed)
    }

    /// The fenced hosts whose start loses nothing, after an abandoned recovery: they vote in the newest data directory.
    /// Empty if a data directory was not read, because it may have newer entries.
    pub(super) fn freed(&self) -> Vec<&'a str> {
        let Some((_, newest)) = self.newest() else {
            return Vec::new();
        };
        if !self.blind.is_empty() || self.clusters().len() > 1 {
            return Vec::new();
        }
        let freed = self.read.iter().filter(|(_, data_dir)| data_dir.fenced && counts(data_dir, newest));
        freed.map(|(host, _)| *host).collect()
    }

    /// The hosts that must stay fenced.
    pub(super) fn held(&self) -> Vec<&'a str> {
        let freed = self.freed();
        let fenced = self.read.iter().filter(|(_, data_dir)| data_dir.fenced);
        fenced.map(|(host, _)| *host).filter(|host| !freed.contains(host)).collect()
    }

    /// Whether there is an intact quorum that must not be started, because it is fenced and some data directories could
    /// not be read.
    pub fn quorum_stays_fenced(&self) -> bool {
        let Some((_, newest)) = self.newest() else { return false };
        let held = self.held();
        let is_short = self.quorum_without(newest, |host| held.contains(host)).is_none();
        is_short && !self.blind.is_empty() && self.quorum(newest).is_some()
    }

    /// The voters of `chosen` that may have a data directory which was not read.
    pub(super) fn absent(&self, chosen: &DataDirState, cluster: &ClusterConfig) -> Vec<Absent> {
        let mut found = Vec::new();
        for id in &chosen.voters {
            let read = |(_, data_dir): &(&str, &DataDirState)| {
                data_dir.member == Some(*id) && data_dir.cluster == chosen.cluster
            };
            if self.read.iter().any(read) {
                continue;
            }
            let member = chosen.members.iter().find(|member| member.id == *id);
            if member.is_some_and(|member| !member.started()) {
                continue;
            }
            let host = member.and_then(|member| cluster.host_of_member(member));
            // The host no longer has this member's data.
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
    pub fn hosts_without_data(&self, chosen: &DataDirState, cluster: &ClusterConfig) -> Vec<&'a str> {
        let voters = chosen.members.iter().filter(|member| chosen.voters.contains(&member.id) && member.started());
        let located = self.locate_members(chosen, cluster);
        let hosts: Vec<&str> =
            voters.filter_map(|member| located.host_of(member)).map(|host| host.name.as_str()).collect();
        self.hosts(|host, data_dir| !data_dir.has_data && hosts.contains(&host))
    }
}

/// These hosts, if their voters are a quorum.
fn enough<'a>(chosen: &DataDirState, hosts: Vec<&'a str>) -> Option<Vec<&'a str>> {
    let needed = model::quorum_size(chosen.voters.len());
    (!chosen.voters.is_empty() && hosts.len() >= needed).then_some(hosts)
}

/// A voter of `chosen`, with intact data.
fn votes(data_dir: &DataDirState, chosen: &DataDirState) -> bool {
    let votes = data_dir.member.is_some_and(|id| chosen.voters.contains(&id));
    data_dir.is_intact_voter() && data_dir.cluster == chosen.cluster && votes
}

/// A voter of `chosen` that needs only a start.
fn counts(data_dir: &DataDirState, chosen: &DataDirState) -> bool {
    data_dir.has_unit && votes(data_dir, chosen)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host::Host;

    #[test]
    fn members_with_unknown_names_and_urls_are_found_by_their_disks() {
        let member = |id: u64| Member {
            id: Id(id),
            name: format!("m{id}"),
            peer_urls: vec![format!("http://10.9.0.{id}:2380")],
            client_urls: vec![format!("http://10.9.0.{id}:2379")],
            learner: false,
        };
        let data_dir = |cluster: u64, id: u64| DataDirState {
            cluster: Some(Id(cluster)),
            member: Some(Id(id)),
            members: (1..=3).map(member).collect(),
            ..DataDirState::default()
        };
        let cluster = ClusterConfig { hosts: ["a", "b", "c"].map(Host::named).to_vec(), ..ClusterConfig::default() };
        let disks = [data_dir(9, 2), data_dir(9, 1), data_dir(7, 3)];

        let found = DataDirs::of(["a", "b", "c"].into_iter().zip(disks.iter().map(Ok)));
        assert_eq!(found.member_hosts(&disks[0], &cluster), ["b", "a"]);
    }
}
