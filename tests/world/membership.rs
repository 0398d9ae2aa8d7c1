//! etcd's own refusals of membership changes, by version (`--strict-reconfig-check`, on by default since 3.1).

use super::boot::member_id_of;
use super::data::Change;
use super::state::{START_TIME, State};
use etcdops::cluster::inventory::address::parse_address;
use etcdops::cluster::member::{Id, Member};
use etcdops::cluster::model::quorum_size;
use etcdops::op::EtcdResponse;

/// The time that a peer must have been connected to count as healthy, in milliseconds (etcd's `HealthInterval`).
const HEALTH_INTERVAL: u64 = 5_000;

const UNHEALTHY: &str = "etcdserver: unhealthy cluster";
const NOT_STARTED: &str = "etcdserver: re-configuration failed due to not enough started members";
const NOT_FOUND: &str = "etcdserver: member not found";

impl State {
    /// Returns the number of voters that have been connected to the member on `host` for at least `length`, including
    /// itself, and the number of all voters.
    fn connected_for(&self, host: usize, length: u64) -> (usize, usize) {
        let (connected, voters) = self.connected_voters(host);
        let count = connected
            .iter()
            .filter(|other| {
                let since = self.hosts[host].process.as_ref().and_then(|process| process.links.get(*other));
                **other == host || since.is_some_and(|since| since + length <= self.now)
            })
            .count();
        (count, voters)
    }

    pub(super) fn member_add(
        &mut self,
        host: usize,
        peer_urls: &[String],
        learner: bool,
    ) -> Result<EtcdResponse, String> {
        // etcd validates the URLs when it adds a member, but not when it updates one.
        if peer_urls.iter().any(|url| parse_address(url, false).is_err()) {
            return Err("etcdserver: given member URLs are invalid".to_owned());
        }

        let Some(process) = &self.hosts[host].process else {
            return Err(NOT_FOUND.to_owned());
        };
        let version = process.version;
        // 3.3 does not know the field and adds a voter.
        let learner = learner && version.has_learners();
        let applied = &self.data_dirs[process.data].applied;

        if !learner {
            let started = applied.voters().filter(|member| member.has_started()).count();
            let enlarged = applied.voter_count() + 1;
            let first_growth = started == 1 && enlarged == 2;
            if !first_growth && started < quorum_size(enlarged) {
                return Err(NOT_STARTED.to_owned());
            }
        }

        let (healthy, voters) = self.connected_for(host, HEALTH_INTERVAL);
        let required = if version.add_needs_only_quorum() { quorum_size(voters + 1) } else { voters };
        if voters > 1 && healthy < required {
            return Err(UNHEALTHY.to_owned());
        }
        if process.leader.is_none() {
            return Err("etcdserver: request timed out".to_owned());
        }

        let seconds = START_TIME + i64::try_from(self.now / 1000).unwrap_or(0);
        let id = member_id_of(peer_urls, &seconds.to_string());
        if applied.removed.contains(&id) {
            return Err(NOT_FOUND.to_owned());
        }
        if applied.members.contains_key(&id) {
            return Err("etcdserver: member ID already exist".to_owned());
        }
        if has_url_conflict(applied.members.values(), peer_urls, None) {
            return Err("etcdserver: Peer URLs already exists".to_owned());
        }
        if learner && applied.members.values().any(|member| member.learner) {
            return Err("etcdserver: too many learner members in cluster".to_owned());
        }

        let member =
            Member { id: Id(id), name: String::new(), peer_urls: peer_urls.to_vec(), client_urls: Vec::new(), learner };
        if !self.propose(host, Change::Add(Box::new(member))) {
            return Err("etcdserver: request timed out".to_owned());
        }
        Ok(EtcdResponse::Added { id: Id(id) })
    }

    pub(super) fn member_remove(&mut self, host: usize, id: u64) -> Result<EtcdResponse, String> {
        let Some(process) = &self.hosts[host].process else {
            return Err(NOT_FOUND.to_owned());
        };
        let own = process.member;
        let applied = &self.data_dirs[process.data].applied;
        let Some(member) = applied.members.get(&id) else {
            return Err(NOT_FOUND.to_owned());
        };

        if !member.learner {
            let rest: Vec<&Member> = applied.voters().filter(|member| member.id.0 != id).collect();
            let started = rest.iter().filter(|member| member.has_started()).count();
            if rest.is_empty() || started < quorum_size(rest.len()) {
                return Err(NOT_STARTED.to_owned());
            }
            let voters = rest.len() + 1;
            let (active, _) = self.connected_for(host, 0);
            if (id == own || self.is_connected(host, id)) && active.saturating_sub(1) < quorum_size(voters - 1) {
                return Err(UNHEALTHY.to_owned());
            }
        }

        self.propose_or_time_out(host, Change::Remove(id))
    }

    fn is_connected(&self, host: usize, id: u64) -> bool {
        self.hosts[host].process.as_ref().is_some_and(|process| {
            process.links.keys().any(|other| {
                let peer = self.hosts[*other].process.as_ref();
                peer.is_some_and(|peer| peer.member == id)
            })
        })
    }

    pub(super) fn member_update(&mut self, host: usize, id: u64, peer_urls: &[String]) -> Result<EtcdResponse, String> {
        let Some(process) = &self.hosts[host].process else {
            return Err(NOT_FOUND.to_owned());
        };
        let version = process.version;
        let applied = &self.data_dirs[process.data].applied;
        let Some(member) = applied.members.get(&id) else {
            return Err(NOT_FOUND.to_owned());
        };
        if has_url_conflict(applied.members.values(), peer_urls, Some(id)) {
            return Err("etcdserver: Peer URLs already exists".to_owned());
        }

        let promotes = member.learner
            && match (version.minor, version.patch) {
                (5, patch) => patch < 31,
                (6, patch) => patch < 12,
                (minor, _) => minor < 5,
            };
        let response = self.propose_or_time_out(host, Change::Update(id, peer_urls.to_vec()))?;
        if promotes {
            // These versions have a bug that turns an updated learner into a voter.
            self.propose_or_time_out(host, Change::Promote(id))?;
        }
        Ok(response)
    }

    pub(super) fn member_promote(&mut self, host: usize, id: u64) -> Result<EtcdResponse, String> {
        let Some(leader) = self.leader_of(host) else {
            return Err("etcdserver: no leader".to_owned());
        };
        let Some(process) = &self.hosts[leader].process else {
            return Err("etcdserver: no leader".to_owned());
        };
        let applied = &self.data_dirs[process.data].applied;
        let Some(member) = applied.members.get(&id) else {
            return Err(NOT_FOUND.to_owned());
        };
        if !member.learner {
            return Err("etcdserver: can only promote a learner member".to_owned());
        }

        let in_sync = process.links.keys().any(|other| {
            let peer = self.hosts[*other].process.as_ref();
            peer.is_some_and(|peer| peer.member == id && peer.in_sync)
        });
        if !in_sync {
            return Err("etcdserver: can only promote a learner member which is in sync with leader".to_owned());
        }

        let started = applied.voters().filter(|member| member.has_started()).count() + 1;
        if started < quorum_size(applied.voter_count() + 1) {
            return Err(NOT_STARTED.to_owned());
        }
        self.propose_or_time_out(host, Change::Promote(id))
    }

    fn propose_or_time_out(&mut self, host: usize, change: Change) -> Result<EtcdResponse, String> {
        if self.propose(host, change) {
            Ok(EtcdResponse::Done)
        } else {
            Err("etcdserver: request timed out".to_owned())
        }
    }
}

fn has_url_conflict<'a>(mut members: impl Iterator<Item = &'a Member>, urls: &[String], except: Option<u64>) -> bool {
    members.any(|member| Some(member.id.0) != except && member.peer_urls.iter().any(|url| urls.contains(url)))
}
