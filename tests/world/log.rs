//! Simulates the Raft log: replication, commits and proposals, and the moment at which a member starts to serve.

use std::cmp::Reverse;

use super::data::{Change, Entry};
use super::raft::MAX_ROUNDS;
use super::state::State;
use etcdops::cluster::model::quorum_size;
use etcdops::cluster::version::Version;

impl State {
    pub(super) fn replicate(&mut self) -> bool {
        let mut changed = false;
        for leader in 0..self.hosts.len() {
            let Some(process) = &self.hosts[leader].process else {
                continue;
            };
            if !process.leads {
                continue;
            }

            let source = process.data;
            let id = process.member;
            let now = self.now;
            for follower in 0..self.hosts.len() {
                if !self.follows(follower, leader, id) {
                    continue;
                }
                let Some(peer) = &mut self.hosts[follower].process else {
                    continue;
                };
                if peer.sync.is_some_and(|(_, _, until)| until <= now) {
                    peer.sync = None;
                    peer.in_sync = true;
                    changed = true;
                }
                if peer.in_sync {
                    let target = peer.data;
                    changed |= self.copy_log(source, target);
                }
            }

            changed |= self.commit(leader, source, id);
        }
        changed
    }

    /// Whether the member on `host` is connected to the one on `leader`, and follows it.
    fn follows(&self, host: usize, leader: usize, id: u64) -> bool {
        let leads = self.hosts[leader].process.as_ref();
        let linked = leads.is_some_and(|process| process.links.contains_key(&host));
        let peer = self.hosts[host].process.as_ref();
        linked && peer.is_some_and(|peer| peer.leader == Some(id))
    }

    /// Makes the log of the data directory `target` equal to that of `source`. Returns whether it has changed.
    fn copy_log(&mut self, source: usize, target: usize) -> bool {
        let Ok([source, data]) = self.data_dirs.get_disjoint_mut([source, target]) else {
            return false;
        };

        if source.sends_snapshot && data.entries.is_empty() {
            data.entries = source.entries.clone();
            data.applied = source.applied.clone();
            (data.commit, data.sends_snapshot) = (source.commit, true);
            data.purged = source.commit;
            return true;
        }

        let leader = &source.entries;
        let own_length = data.entries.len();
        let is_prefix =
            own_length <= leader.len() && (own_length == 0 || data.entries[own_length - 1] == leader[own_length - 1]);
        if is_prefix && own_length == leader.len() {
            return false;
        }

        if is_prefix {
            data.entries.extend_from_slice(&leader[own_length..]);
        } else {
            let common = data.entries.iter().zip(leader.iter()).take_while(|(a, b)| a == b).count();
            if common < data.commit {
                self.violations.push(format!(
                    "the committed entries of member {:x} from index {common} were overwritten",
                    data.member
                ));
            }
            data.entries = leader.clone();
        }
        true
    }

    fn commit(&mut self, leader: usize, source: usize, id: u64) -> bool {
        let (connected, voters) = self.connected_voters(leader);
        let mut matches: Vec<usize> = connected
            .iter()
            .filter_map(|voter| self.hosts[*voter].process.as_ref())
            .filter(|process| process.in_sync)
            .map(|process| self.data_dirs[process.data].entries.len())
            .collect();
        matches.sort_unstable_by_key(|length| Reverse(*length));

        let before = self.data_dirs[source].commit;
        if let Some(index) = matches.get(quorum_size(voters) - 1) {
            let index = *index;
            self.data_dirs[source].commit_to(index);
        }

        let index = self.data_dirs[source].commit;
        let mut changed = index > before;
        for follower in 0..self.hosts.len() {
            if !self.follows(follower, leader, id) {
                continue;
            }
            let peer = self.hosts[follower].process.as_ref();
            if let Some(peer) = peer.filter(|peer| peer.in_sync) {
                let data = peer.data;
                let previous_commit = self.data_dirs[data].commit;
                self.data_dirs[data].commit_to(index);
                changed |= self.data_dirs[data].commit > previous_commit;
            }
        }
        changed
    }

    /// The host of the leader that the member on `host` follows.
    pub(super) fn leader_of(&self, host: usize) -> Option<usize> {
        let process = self.hosts[host].process.as_ref()?;
        self.linked_host(host, process.leader?)
    }

    /// Proposes a change through the member on `host`. Returns whether it was committed.
    pub(super) fn propose(&mut self, host: usize, change: Change) -> bool {
        let Some(leader) = self.leader_of(host) else {
            return false;
        };
        let Some(process) = &self.hosts[leader].process else {
            return false;
        };

        let data = process.data;
        let term = self.data_dirs[data].term;
        self.data_dirs[data].entries.push(Entry { term, change });
        let index = self.data_dirs[data].entries.len();
        self.settle_log();
        self.data_dirs[data].commit >= index
    }

    /// Settles only the log. Everything else follows with the next `settle`.
    fn settle_log(&mut self) {
        for _ in 0..MAX_ROUNDS {
            if !self.replicate() {
                break;
            }
        }
    }

    /// A member that has a leader and is in sync publishes its name, and starts to serve.
    pub(super) fn start_serving(&mut self) -> bool {
        let mut changed = false;
        for host in 0..self.hosts.len() {
            let Some(process) = &self.hosts[host].process else {
                continue;
            };
            if process.joined || process.leader.is_none() || !process.in_sync {
                continue;
            }

            let id = process.member;
            let name = process.setting("name").unwrap_or_default().to_owned();
            let urls: Vec<String> =
                process.setting("advertise-client-urls").unwrap_or_default().split(',').map(str::to_owned).collect();
            let Some(known) = self.data_dirs[process.data].applied.members.get(&id) else {
                continue;
            };
            if (known.name != name || known.client_urls != urls) && !self.propose(host, Change::Publish(id, name, urls))
            {
                continue;
            }

            if let Some(process) = &mut self.hosts[host].process {
                process.joined = true;
                let version = process.version;
                if version < Version::new(3, 6, 0) {
                    // Up to 3.4 each request for /health writes to the log.
                    let request = version < Version::new(3, 5, 0);
                    self.propose(host, Change::V2Entry { request });
                }
            }
            self.log_line(host, "ready to serve client requests");
            changed = true;
        }
        changed
    }
}
