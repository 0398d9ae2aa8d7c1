//! Simulates peer connections and leader elections. Replication is instant between members that are in sync. First
//! contact, elections and catching up take time.

use std::cmp::Reverse;

use super::data::{Change, Entry};
use super::state::State;
use etcdops::cluster::model::quorum_size;

/// More rounds than any world needs to reach a stable state.
pub(super) const MAX_ROUNDS: usize = 60;

impl State {
    /// Applies all instant transitions until the state is stable.
    pub(super) fn settle(&mut self) {
        for _ in 0..MAX_ROUNDS {
            let mut changed = self.update_connections();
            changed |= self.exit_removed_members();
            changed |= self.step_down();
            changed |= self.update_followers();
            changed |= self.elect();
            changed |= self.replicate();
            changed |= self.crash_on_invalid_url();
            changed |= self.start_serving();
            if !changed {
                break;
            }
        }

        self.snapshot_logs();
        self.update_cluster_version();
        self.check_single_leader();
    }

    pub(super) fn hosts_reach(&self, one: usize, other: usize) -> bool {
        let pair = (one.min(other), one.max(other));
        let is_isolated = one != other && [Some(one), Some(other)].contains(&self.isolated_host);
        self.hosts[one].up && self.hosts[other].up && !self.cuts.contains(&pair) && !is_isolated
    }

    /// Whether the process on `host` has started to contact its peers.
    fn is_contacting_peers(&self, host: usize) -> bool {
        let up = self.hosts[host].up;
        let process = self.hosts[host].process.as_ref();
        process.is_some_and(|process| up && !process.stuck && process.started + self.timing.contact <= self.now)
    }

    /// Whether the member on `one` lists the member on `other` as a peer, with a URL on which that member listens.
    fn has_as_peer(&self, one: usize, other: usize) -> bool {
        let (Some(own), Some(peer)) = (&self.hosts[one].process, &self.hosts[other].process) else {
            return false;
        };
        let applied = &self.data_dirs[own.data].applied;
        if applied.members.is_empty() {
            return true;
        }
        applied
            .members
            .get(&peer.member)
            .is_some_and(|member| member.peer_urls.iter().any(|url| peer.serves_peers(url)))
    }

    /// A member that has missed the addition of the leader learns its address from its requests, and catches up.
    fn leads_outdated_member(&self, leader: usize, other: usize) -> bool {
        let (Some(leading), Some(outdated)) = (&self.hosts[leader].process, &self.hosts[other].process) else {
            return false;
        };
        let applied = &self.data_dirs[outdated.data].applied;
        let has_heard_of_leader =
            applied.members.contains_key(&leading.member) || applied.removed.contains(&leading.member);
        leading.leads && self.has_as_peer(leader, other) && !has_heard_of_leader
    }

    fn update_connections(&mut self) -> bool {
        let mut changed = false;
        for one in 0..self.hosts.len() {
            for other in one + 1..self.hosts.len() {
                let is_same_cluster = match (&self.hosts[one].process, &self.hosts[other].process) {
                    (Some(own), Some(peer)) => own.cluster == peer.cluster && own.member != peer.member,
                    _ => false,
                };
                let linked = is_same_cluster
                    && self.is_contacting_peers(one)
                    && self.is_contacting_peers(other)
                    && self.hosts_reach(one, other)
                    && self.is_or_can_be_connected(one, other)
                    && (self.has_as_peer(one, other) && self.has_as_peer(other, one)
                        || self.leads_outdated_member(one, other)
                        || self.leads_outdated_member(other, one));

                for (here, there) in [(one, other), (other, one)] {
                    let now = self.now;
                    let Some(process) = &mut self.hosts[here].process else {
                        continue;
                    };
                    if linked && !process.links.contains_key(&there) {
                        process.links.insert(there, now);
                        changed = true;
                    } else if !linked {
                        changed |= process.links.remove(&there).is_some();
                    }
                }
            }
        }
        changed
    }

    /// A member exits once it learns of its removal, from its own log or from a peer.
    fn exit_removed_members(&mut self) -> bool {
        let mut changed = false;
        for host in 0..self.hosts.len() {
            let Some(process) = &self.hosts[host].process else {
                continue;
            };
            let member = process.member;
            let cluster = process.cluster;
            let knows_of_removal = (0..self.hosts.len()).any(|other| {
                let Some(peer) = &self.hosts[other].process else {
                    return false;
                };
                let is_reachable = other == host
                    || (self.is_contacting_peers(host)
                        && self.is_contacting_peers(other)
                        && self.hosts_reach(host, other));
                is_reachable && peer.cluster == cluster && self.data_dirs[peer.data].applied.removed.contains(&member)
            });

            if knows_of_removal {
                self.exit(
                    host,
                    0,
                    "the member has been permanently removed from the cluster; data-dir used by this member must be removed",
                );
                changed = true;
            }
        }
        changed
    }

    /// A member panics when it applies another member's invalid peer URL, and again after each restart.
    fn crash_on_invalid_url(&mut self) -> bool {
        let must_crash = |host: &usize| {
            let process = self.hosts[*host].process.as_ref();
            process.is_some_and(|process| {
                let invalid = self.data_dirs[process.data].applied.member_with_invalid_url;
                invalid.is_some_and(|member| member != process.member)
            })
        };
        let crashing: Vec<usize> = (0..self.hosts.len()).filter(must_crash).collect();
        for host in &crashing {
            self.exit(*host, 2, "panic: failed NewURLs");
        }
        !crashing.is_empty()
    }

    /// The host of `member`, if that is `host` itself or a connected peer.
    pub(super) fn linked_host(&self, host: usize, member: u64) -> Option<usize> {
        let process = self.hosts[host].process.as_ref()?;
        if process.member == member {
            return Some(host);
        }
        self.hosts.iter().enumerate().find_map(|(other, peer)| {
            let is_match = peer.process.as_ref().is_some_and(|peer| peer.member == member);
            (is_match && process.links.contains_key(&other)).then_some(other)
        })
    }

    /// Returns the hosts of the voters that the member on `host` is connected to, including itself, and the number of
    /// voters in its member list.
    pub(super) fn connected_voters(&self, host: usize) -> (Vec<usize>, usize) {
        let Some(process) = &self.hosts[host].process else {
            return (Vec::new(), 0);
        };
        let applied = &self.data_dirs[process.data].applied;
        let connected = applied.voters().filter_map(|voter| self.linked_host(host, voter.id.0)).collect();
        (connected, applied.voter_count())
    }

    pub(super) fn is_voter(&self, host: usize) -> bool {
        self.hosts[host].process.as_ref().is_some_and(|process| {
            self.data_dirs[process.data].applied.members.get(&process.member).is_some_and(|member| !member.learner)
        })
    }

    fn step_down(&mut self) -> bool {
        let mut changed = false;
        for host in 0..self.hosts.len() {
            if !self.hosts[host].process.as_ref().is_some_and(|process| process.leads) {
                continue;
            }

            let (connected, voters) = self.connected_voters(host);
            let has_newer_leader = self.hosts[host].process.as_ref().is_some_and(|own| {
                own.links.keys().any(|other| {
                    self.hosts[*other].process.as_ref().is_some_and(|peer| {
                        peer.leads && self.data_dirs[peer.data].term > self.data_dirs[own.data].term
                    })
                })
            });

            if connected.len() < quorum_size(voters) || !self.is_voter(host) || has_newer_leader {
                self.lose_leader(host);
                changed = true;
            }
        }
        changed
    }

    fn lose_leader(&mut self, host: usize) {
        let now = self.now;
        if let Some(process) = &mut self.hosts[host].process {
            process.leads = false;
            process.leader = None;
            process.leaderless_since = now;
            process.sync = None;
        }
    }

    fn update_followers(&mut self) -> bool {
        let mut changed = false;
        for host in 0..self.hosts.len() {
            let Some(process) = &self.hosts[host].process else {
                continue;
            };
            if process.leads {
                continue;
            }

            let leader = process
                .links
                .keys()
                .copied()
                .filter(|other| self.hosts[*other].process.as_ref().is_some_and(|peer| peer.leads))
                .max_by_key(|other| self.hosts[*other].process.as_ref().map(|peer| self.data_dirs[peer.data].term));
            let id = leader.and_then(|other| self.hosts[other].process.as_ref().map(|peer| peer.member));
            if id == process.leader {
                continue;
            }

            changed = true;
            if let Some(leader) = leader {
                self.start_following(host, leader, id);
            } else {
                self.lose_leader(host);
            }
        }
        changed
    }

    fn start_following(&mut self, host: usize, leader: usize, id: Option<u64>) {
        let (Some(own), Some(peer)) = (&self.hosts[host].process, &self.hosts[leader].process) else {
            return;
        };
        let data = own.data;
        let source = peer.data;
        let member = own.member;
        let was_in_sync = own.in_sync;
        let own_length = self.data_dirs[data].entries.len();
        let leader_length = self.data_dirs[source].entries.len();

        let known = self.data_dirs[source].applied.members.get(&member);
        if own_length == 0 && known.is_some_and(etcdops::cluster::member::Member::has_started) {
            let line = format!(
                "tocommit({}) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?",
                self.data_dirs[source].commit
            );
            self.exit(host, 2, &line);
            return;
        }

        let committed = self.data_dirs[data].commit;
        if self.data_dirs[source].entries.get(..committed) != self.data_dirs[data].entries.get(..committed) {
            self.record_violation(format!("the leader contradicts committed entries of member {member:x}"));
            self.overruled.insert(data);
            self.exit(host, 2, "panic: entry conflict with committed entry");
            return;
        }

        let sync_time = if own_length == 0 {
            self.timing.catch_up
        } else if own_length == leader_length || (was_in_sync && leader_length.abs_diff(own_length) < 5) {
            0
        } else {
            self.timing.resync
        };

        let now = self.now;
        let term = self.data_dirs[source].term;
        self.data_dirs[data].term = term;
        if let Some(process) = &mut self.hosts[host].process {
            process.leader = id;
            process.in_sync = sync_time == 0;
            process.sync = (sync_time > 0).then_some((own_length, now, now + sync_time));
        }
    }

    /// The term and index of the last log entry of the member on `host`.
    fn log_rank(&self, host: usize) -> (u64, usize) {
        self.hosts[host].process.as_ref().map_or((0, 0), |process| {
            let data = &self.data_dirs[process.data];
            (data.last_term(), data.entries.len())
        })
    }

    /// Whether the member on `host` would win an election now, if one were held.
    pub(super) fn could_win(&self, host: usize) -> bool {
        if !self.is_contacting_peers(host) || !self.is_voter(host) {
            return false;
        }
        let (connected, voters) = self.connected_voters(host);
        let rank = self.log_rank(host);
        let granted = connected.iter().filter(|voter| self.log_rank(**voter) <= rank).count();
        granted >= quorum_size(voters)
    }

    /// The time at which the member on `host` would start an election.
    pub(super) fn election_time(&self, host: usize) -> Option<u64> {
        let process = self.hosts[host].process.as_ref()?;
        if process.leader.is_some() || process.stuck || !self.is_voter(host) {
            return None;
        }
        let alone = self.data_dirs[process.data].applied.voter_count() == 1;
        let wait = if alone { 0 } else { self.timing.election };
        Some(process.leaderless_since.max(process.started + self.timing.contact) + wait)
    }

    fn elect(&mut self) -> bool {
        let winner = (0..self.hosts.len())
            .filter(|host| self.election_time(*host).is_some_and(|at| at <= self.now) && self.could_win(*host))
            .filter(|host| {
                // Voters that have a leader do not vote (pre-vote and leader lease).
                let (connected, voters) = self.connected_voters(*host);
                let leaderless = connected
                    .iter()
                    .filter(|voter| self.hosts[**voter].process.as_ref().is_some_and(|peer| peer.leader.is_none()))
                    .count();
                leaderless >= quorum_size(voters)
            })
            .max_by_key(|host| {
                let member = self.hosts[*host].process.as_ref().map_or(0, |process| process.member);
                (self.log_rank(*host), Reverse(member))
            });

        let Some(winner) = winner else { return false };
        self.become_leader(winner);
        true
    }

    /// Makes the member on `host` the leader of the voters that it is connected to.
    pub(super) fn become_leader(&mut self, host: usize) {
        let (connected, _) = self.connected_voters(host);
        let data_dirs: Vec<usize> = connected
            .iter()
            .filter_map(|voter| self.hosts[*voter].process.as_ref().map(|process| process.data))
            .collect();
        let term = 1 + data_dirs.iter().map(|data| self.data_dirs[*data].term).max().unwrap_or(0);
        for data in data_dirs {
            self.data_dirs[data].term = term;
        }

        if let Some(process) = &mut self.hosts[host].process {
            process.leads = true;
            process.leader = Some(process.member);
            process.in_sync = true;
            process.sync = None;
            let data = process.data;
            self.data_dirs[data].entries.push(Entry { term, change: Change::Noop });
        }

        for other in connected {
            if other == host {
                continue;
            }
            if let Some(process) = &mut self.hosts[other].process {
                process.leads = false;
                process.leader = None;
            }
        }
    }

    /// Transfers leadership from `host` to `to`, or else to the in-sync voter with the lowest ID.
    pub(super) fn transfer_leadership(&mut self, host: usize, to: Option<usize>) -> bool {
        if !self.hosts[host].process.as_ref().is_some_and(|process| process.leads) {
            return false;
        }

        let (connected, _) = self.connected_voters(host);
        let successor = to.or_else(|| {
            connected
                .into_iter()
                .filter(|other| *other != host)
                .filter(|other| self.hosts[*other].process.as_ref().is_some_and(|peer| peer.in_sync))
                .min_by_key(|other| self.hosts[*other].process.as_ref().map(|peer| peer.member))
        });
        let Some(successor) = successor else { return false };

        if let Some(process) = &mut self.hosts[host].process {
            process.leads = false;
            process.leader = None;
        }
        self.become_leader(successor);
        self.settle();
        true
    }
}
