//! Compares the members' data directories: which is newest, which could still form a quorum, and which are missing.

use std::collections::BTreeSet;

use indexmap::IndexMap;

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
    pub failed: Vec<(&'a str, &'a CallError)>,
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
        if data_dir.is_intact_voter() {
            return None;
        }

        let unfit = if data_dir.was_reinitialized {
            Self::Blank
        } else if !data_dir.has_data {
            Self::NoData { data_dir: data_dir.data_dir.clone() }
        } else if !data_dir.damage.is_empty() {
            Self::Damaged(data_dir.damage.clone())
        } else {
            match data_dir.role {
                MemberRole::Learner => Self::Learner,
                MemberRole::Removed => Self::Removed,
                MemberRole::Voter | MemberRole::Unknown => Self::RoleUnknown,
            }
        };
        Some(unfit)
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
                Err(error) => found.failed.push((host, error)),
            }
        }
        found
    }

    /// The data directories that were read, without their hosts.
    pub fn states(&self) -> impl Iterator<Item = &'a DataDirState> {
        self.read.iter().map(|(_, data_dir)| *data_dir)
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
        let mut sightings = Vec::new();
        for &(host, data_dir) in &self.read {
            if data_dir.cluster == chosen.cluster
                && let Some(member) = data_dir.member
            {
                sightings.push(Sighting { host, member, source: IdSource::Disk });
            }
        }

        let members: Vec<&Member> = chosen.members.iter().collect();
        MemberHosts::new(cluster, &members, &sightings)
    }

    /// The hosts of the voters in `chosen`: by their own data directories, or else by the inventory.
    pub fn voter_hosts(&self, chosen: &DataDirState, cluster: &ClusterConfig) -> Vec<String> {
        let mut hosts = BTreeSet::from_iter(self.hosts(|_, data_dir| is_voter_of(data_dir, chosen)));

        for member in chosen.members.iter().filter(|member| member.has_started()) {
            let is_read =
                self.states().any(|data_dir| is_voter_of(data_dir, chosen) && data_dir.member == Some(member.id));
            if !is_read && let Some(host) = cluster.host_of_member(member) {
                hosts.insert(host.name.as_str());
            }
        }

        hosts.into_iter().map(str::to_owned).collect()
    }

    /// The hosts whose data directories were not read, with the reason.
    pub fn unread(&self) -> Vec<Unread> {
        self.failed.iter().map(|(host, error)| Unread { host: (*host).to_owned(), error: (*error).clone() }).collect()
    }

    /// The names of the hosts whose data directories were not read.
    pub fn unread_hosts(&self) -> Vec<&'a str> {
        self.failed.iter().map(|(host, _)| *host).collect()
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
        let mut found: IndexMap<Id, Vec<String>> = IndexMap::new();
        for (host, data_dir) in self.read.iter().filter(|(_, data_dir)| data_dir.is_intact_voter()) {
            let Some(id) = data_dir.cluster else { continue };
            found.entry(id).or_default().push((*host).to_owned());
        }
        found.into_iter().map(|(id, hosts)| ClusterDataDirs { id, hosts }).collect()
    }

    fn may_choose(&self, data_dir: &DataDirState) -> bool {
        self.only.is_none() || data_dir.cluster == self.only
    }

    /// Other data directories of the same cluster.
    pub fn beside(&self, host: &str, chosen: &DataDirState) -> Vec<(&'a str, &'a DataDirState)> {
        let mut others = self.read.clone();
        others.retain(|(name, data_dir)| *name != host && data_dir.cluster == chosen.cluster && data_dir.has_data);
        others
    }

    /// The hosts of intact voters, if starting them restores quorum.
    pub fn quorum(&self, chosen: &DataDirState) -> Option<Vec<&'a str>> {
        self.quorum_without(chosen, |_| false)
    }

    /// The hosts of voters whose data directories are intact.
    pub fn voters_of(&self, chosen: &DataDirState) -> Vec<&'a str> {
        self.hosts(|_, data_dir| is_startable_voter_of(data_dir, chosen))
    }

    /// As `quorum`, without some hosts.
    pub(super) fn quorum_without(
        &self,
        chosen: &DataDirState,
        is_left_out: impl Fn(&str) -> bool,
    ) -> Option<Vec<&'a str>> {
        let mut hosts = self.voters_of(chosen);
        hosts.retain(|host| !is_left_out(host));

        // A copy of a member's data directory adds no vote.
        let members: BTreeSet<Id> = hosts.iter().filter_map(|host| self.on(host)?.member).collect();
        if members.len() < model::quorum_size(chosen.voters.len()) {
            return None;
        }

        if !is_quorum(chosen, hosts.len()) || self.voters_lacking_commits(chosen).is_some() {
            return None;
        }
        Some(hosts)
    }

    /// Hosts whose voters lack committed entries, if they are enough to elect each other: then a start would lose what
    /// only the others have. This happens if two of three have started again without data, or their disks were rolled
    /// back.
    pub(super) fn voters_lacking_commits(&self, chosen: &DataDirState) -> Option<Vec<&'a str>> {
        let hosts = self.list_voters_behind(chosen);
        is_quorum(chosen, hosts.len()).then_some(hosts)
    }

    /// The hosts whose voters lack entries that `chosen` has committed. That includes a running one that has bootstrapped
    /// again.
    pub(super) fn list_voters_behind(&self, chosen: &DataDirState) -> Vec<&'a str> {
        let votes = |data_dir: &DataDirState| {
            is_startable_voter_of(data_dir, chosen) || (data_dir.running && data_dir.is_reinitialized_voter_of(chosen))
        };

        // The members of a running quorum may have continued since their data directories were read.
        let quorum_runs = is_quorum(chosen, self.hosts(|_, data_dir| data_dir.running && votes(data_dir)).len());
        self.hosts(|_, data_dir| {
            let may_have_continued = data_dir.running && quorum_runs;
            votes(data_dir) && !may_have_continued && data_dir.last_index < chosen.committed()
        })
    }

    /// The peer URLs that prevent an intact quorum from forming, because no host has them any more.
    pub(super) fn unreachable_peer_urls(&self, chosen: &DataDirState) -> Option<Vec<&'a str>> {
        let hosts = self.quorum(chosen)?;
        let stale_urls: Vec<&str> = hosts.iter().filter_map(|host| self.on(host)?.stale_peer_url.as_deref()).collect();

        let reachable = hosts.len() - stale_urls.len();
        (reachable < model::quorum_size(chosen.voters.len())).then_some(stale_urls)
    }

    /// The data directory with the newest intact database, even if its log is damaged: it can be restored on all hosts.
    pub(super) fn newest_intact_database(&self) -> Option<(&'a str, &'a DataDirState)> {
        let is_sound = |data_dir: &DataDirState| data_dir.has_data && data_dir.database_intact && data_dir.revision > 0;
        let sound = self.read.iter().rev().filter(|(_, data_dir)| is_sound(data_dir) && self.may_choose(data_dir));
        sound.max_by_key(|(_, data_dir)| data_dir.consistent_index).copied()
    }

    /// Hosts of voters that lack the unit that the inventory names, if a quorum may exist with them: their data is
    /// intact, or its location is unknown.
    pub(super) fn without_unit(
        &self,
        chosen: &DataDirState,
        cluster: &ClusterConfig,
        is_left_out: impl Fn(&str) -> bool,
    ) -> Option<Vec<&'a str>> {
        let mut unlocated = self.hosts_without_data(chosen, cluster);
        unlocated.retain(|host| self.on(host).is_some_and(DataDirState::is_unknown));
        let intact = self.hosts(|host, data_dir| is_intact_voter_of(data_dir, chosen) && !is_left_out(host));
        let may_have_quorum = !unlocated.is_empty() || is_quorum(chosen, intact.len());
        if !may_have_quorum {
            return None;
        }

        let mut hosts = intact;
        hosts.retain(|host| self.on(host).is_some_and(|data_dir| !data_dir.has_unit));
        hosts.extend(unlocated);
        (!hosts.is_empty()).then_some(hosts)
    }

    /// The fenced hosts whose start loses nothing after an abandoned recovery, because they are voters in the newest
    /// data directory.
    pub(super) fn hosts_to_unfence(&self) -> Vec<&'a str> {
        let Some((_, newest)) = self.newest() else {
            return Vec::new();
        };

        // A data directory that was not read, or that belongs to another cluster, may have newer entries.
        let may_be_outdated = !self.failed.is_empty() || self.clusters().len() > 1;
        if may_be_outdated {
            return Vec::new();
        }

        self.hosts(|_, data_dir| data_dir.fenced && is_startable_voter_of(data_dir, newest))
    }

    pub(super) fn hosts_to_keep_fenced(&self) -> Vec<&'a str> {
        let to_unfence = self.hosts_to_unfence();
        self.hosts(|host, data_dir| data_dir.fenced && !to_unfence.contains(&host))
    }

    /// Whether there is an intact quorum that must not be started, because it is fenced and some data directories could
    /// not be read.
    pub fn quorum_stays_fenced(&self) -> bool {
        let Some((_, newest)) = self.newest() else { return false };

        let still_fenced = self.hosts_to_keep_fenced();
        let needs_fenced_hosts = self.quorum_without(newest, |host| still_fenced.contains(&host)).is_none();
        needs_fenced_hosts && !self.failed.is_empty() && self.quorum(newest).is_some()
    }

    /// The voters of `chosen` that may have a data directory which was not read.
    pub(super) fn absent(&self, chosen: &DataDirState, cluster: &ClusterConfig) -> Vec<Absent> {
        let mut found = Vec::new();
        for id in &chosen.voters {
            let is_read =
                self.states().any(|data_dir| data_dir.member == Some(*id) && data_dir.cluster == chosen.cluster);
            if is_read {
                continue;
            }

            // A member that has never started has no data.
            let member = chosen.members.iter().find(|member| member.id == *id);
            if member.is_some_and(|member| !member.has_started()) {
                continue;
            }

            // Its host was read, and no longer has this member's data.
            let host = member.and_then(|member| cluster.host_of_member(member));
            if host.is_some_and(|host| self.on(&host.name).is_some()) {
                continue;
            }

            let name = match member {
                Some(member) if !member.name.is_empty() => member.name.clone(),
                _ => id.to_string(),
            };
            found.push(Absent { id: *id, name, host: host.map(|host| host.name.clone()) });
        }
        found
    }

    /// The hosts of voters of `chosen` without any data: it is lost, or its disk is not mounted.
    pub fn hosts_without_data(&self, chosen: &DataDirState, cluster: &ClusterConfig) -> Vec<&'a str> {
        let located = self.locate_members(chosen, cluster);
        let voters = chosen.voting_members().filter(|member| member.has_started());
        let voter_hosts: Vec<&str> =
            voters.filter_map(|member| located.host_of(member)).map(|host| host.name.as_str()).collect();

        self.hosts(|host, data_dir| !data_dir.has_data && voter_hosts.contains(&host))
    }
}

/// Whether this number of voters is a quorum. It never is if `chosen` does not list its voters.
pub(super) fn is_quorum(chosen: &DataDirState, count: usize) -> bool {
    !chosen.voters.is_empty() && count >= model::quorum_size(chosen.voters.len())
}

/// Whether `chosen` lists the member of this data directory as a voter of the same cluster.
pub(super) fn is_voter_of(data_dir: &DataDirState, chosen: &DataDirState) -> bool {
    data_dir.cluster == chosen.cluster && data_dir.member.is_some_and(|id| chosen.voters.contains(&id))
}

fn is_intact_voter_of(data_dir: &DataDirState, chosen: &DataDirState) -> bool {
    data_dir.is_intact_voter() && is_voter_of(data_dir, chosen)
}

/// Whether this is a voter of `chosen` that needs only a start.
fn is_startable_voter_of(data_dir: &DataDirState, chosen: &DataDirState) -> bool {
    data_dir.has_unit && is_intact_voter_of(data_dir, chosen)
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
