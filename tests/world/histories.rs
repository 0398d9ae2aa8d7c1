//! Manual operations that start a diverging history, and queries for the writes on each host.

use std::collections::BTreeSet;

use super::World;
use super::boot::{bootstrap_member_data, parse_initial_cluster};
use super::build::{DATA_DIR, env_file, format_initial_cluster, peer_url};
use super::data::{Change, Entry};
use super::service::ENV_FILE;
use super::state::FileEntry;

impl World {
    /// Starts a single-member cluster on a spare host.
    pub fn start_own_cluster(&self, host: &str) {
        self.write_file(host, ENV_FILE, &env_file(host, &format_initial_cluster(&[host.to_owned()]), "new"));
        self.enable(host);
        self.start_etcd(host);
    }

    /// Renames the data directory, and restores a snapshot with these writes in its place.
    pub fn restore_by_hand(&self, host: &str, members: &[String], token: &str, writes: &BTreeSet<u64>) {
        self.with_host(host, |state, index| {
            let listed = parse_initial_cluster(&format_initial_cluster(members));
            let mut member_data = bootstrap_member_data(&listed, &[peer_url(host)], token, state.hosts[index].version);
            member_data.entries.extend(writes.iter().map(|number| Entry { term: 1, change: Change::Write(*number) }));
            member_data.commit_to(member_data.entries.len());
            let data_index = state.data_dirs.len();
            state.data_dirs.push(member_data);
            let _may_be_missing = state.hosts[index].rename(DATA_DIR, &format!("{DATA_DIR}.bak{data_index}"));
            state.put_file(index, DATA_DIR, FileEntry { data: Some(data_index), ..FileEntry::dir("etcd:etcd") });
        });
    }

    /// `etcdctl member remove` for the host's own member, if etcd allows it.
    pub fn try_remove_member(&self, host: &str) {
        self.with_host(host, |state, index| {
            if let Some(member) = state.hosts[index].process.as_ref().map(|process| process.member) {
                let _may_be_refused = state.member_remove(index, member);
            }
        });
    }

    pub fn reconnect(&self, host: &str) {
        self.with_host(host, super::state::State::heal);
    }

    /// Writes one key, if the host's member is the leader. Returns the number of the write if it is acknowledged.
    pub fn write_on_leader(&self, host: &str) -> Option<u64> {
        self.with_host(host, |state, index| {
            state.hosts[index].process.as_ref().filter(|process| process.leads && process.joined)?;
            state.next_write += 1;
            let number = state.next_write;
            state.propose(index, Change::Write(number)).then_some(number)
        })
    }

    /// The writes in the data directory. `None`: the host has no data.
    pub fn writes_on(&self, host: &str) -> Option<BTreeSet<u64>> {
        self.with_host(host, |state, index| {
            Some(state.data_dirs[state.current_data(index)?].applied.writes.iter().copied().collect())
        })
    }

    /// Whether a leader has contradicted the host's data. A real etcd then exits as here, or receives the leader's
    /// database, depending on the leader's last Raft snapshot.
    pub fn is_overruled(&self, host: &str) -> bool {
        self.with_host(host, |state, index| {
            state.current_data(index).is_some_and(|data| state.overruled.contains(&data))
        })
    }

    pub fn count_outages(&self) -> usize {
        self.state().outages
    }

    pub fn serves(&self, host: &str) -> bool {
        self.with_host(host, |state, index| {
            let process = state.hosts[index].process.as_ref();
            process.is_some_and(|process| process.joined && process.leader.is_some()) && state.is_voter(index)
        })
    }

    /// The state of the unit, its settings, and the data directories.
    pub fn layout(&self, host: &str) -> String {
        self.with_host(host, |state, index| {
            let host = &state.hosts[index];
            let data: Vec<_> = host.files.iter().filter_map(|(path, entry)| Some((path, entry.data?))).collect();
            let settings = host.files.get(ENV_FILE).map(|entry| &entry.content);
            let process = host.process.as_ref().map(|process| process.pid);
            format!("{:?}\n", (process, host.unit.fenced, host.unit.enabled, settings, data))
        })
    }

    /// Makes the markers and journals on all hosts name a process that no longer exists.
    pub fn orphan_runs(&self, rewrite_journal: impl Fn(&str) -> String) {
        for host in &mut self.state().hosts {
            if let Some(marker) = &mut host.marker {
                marker.pid_started = 0;
            }
            for summary in host.summaries.values_mut() {
                std::sync::Arc::make_mut(summary).operator.pid_started = 0;
            }
            for line in host.journals.values_mut().flat_map(|lines| lines.iter_mut()) {
                *line = rewrite_journal(line).into();
            }
        }
    }
}
