//! Simulates queries about data directories.

use super::World;
use super::data::{Change, Entry, MemberData};
use super::disk::HostError;
use super::state::State;
use etcdops::cluster::member::Id;
use etcdops::etcd_files::key_sample::KeySample;
use etcdops::etcd_files::wal::Position;
use etcdops::op::data_dir::{DataDirState, MemberRole, SetAsideData};
use etcdops::op::{Fault, SampleKeys};

impl World {
    /// Corrupts the WAL on disk. A running etcd continues, but cannot start again.
    pub fn damage_wal(&self, host: &str) {
        let mut state = self.state();
        let member_data = state.find(host).and_then(|host| state.current_data(host));
        state.damaged.insert(member_data.expect("the host has data"));
    }
}

impl State {
    /// Each kind once, as in the database.
    pub(super) fn alarm_names(&self) -> Vec<String> {
        let kinds: std::collections::BTreeSet<&String> = self.alarms.iter().map(|(_, alarm)| alarm).collect();
        kinds.into_iter().cloned().collect()
    }

    /// The data directories that were moved aside, under a name that starts with the path `data`.
    fn list_set_aside(&self, host: usize, data: &str) -> Vec<SetAsideData> {
        let files = self.hosts[host].files.iter();
        let others = files.filter(|(path, entry)| entry.dir && path.len() > data.len() && path.starts_with(data));
        let data_dirs = others.filter_map(|(path, entry)| Some((path, &self.data_dirs[entry.data?])));
        let mut found: Vec<SetAsideData> = data_dirs
            .map(|(path, member_data)| SetAsideData {
                path: path.clone(),
                member: Some(Id(member_data.member)),
                cluster: Some(Id(member_data.cluster)),
                voters: member_data.applied.voters().map(|member| member.id).collect(),
                commit: member_data.log_commit() as u64,
                last_term: member_data.last_term(),
                last_index: member_data.entries.len() as u64,
                revision: member_data.applied.revision(),
                members: member_data.applied.members.values().cloned().collect(),
                kubernetes: self.kubernetes,
                needed_version: Some(member_data.version),
                leased: self.leased.clone(),
                samples: member_data.applied.key_history().sample(&[member_data.applied.revision()]),
                ..SetAsideData::default()
            })
            .collect();
        found.sort_by_key(|old| std::cmp::Reverse(old.rank()));
        found
    }

    pub(super) fn read_data_dir(&self, host: usize) -> DataDirState {
        let service = self.inspect(host);
        let target = &self.hosts[host];
        let mut state = DataDirState {
            running: target.process.is_some(),
            has_unit: service.unit.exists,
            wal_dir: service.storage.wal_dir,
            fenced: service.changes.fenced,
            version: service.software.version,
            has_etcd_binary: true,
            scratch_space: u64::MAX,
            ..DataDirState::default()
        };

        let path = service.storage.data_dir.or_else(|| Some(super::build::DATA_DIR.to_owned()));
        let index = path.as_ref().and_then(|path| target.files.get(path)?.data);
        state.data_dir = path;
        let Some(index) = index else {
            state.set_aside = self.list_set_aside(host, state.data_dir.as_deref().unwrap_or_default());
            return state;
        };

        state = self.describe_data(index, state);
        // As on a real host, old data is also reported next to data that has never served.
        if state.is_intact() && !state.has_served() {
            let mut old = self.list_set_aside(host, state.data_dir.as_deref().unwrap_or_default());
            old.retain(|old| old.cluster != state.cluster || old.revision > state.revision_after_replay());
            state.set_aside = old;
        }
        state
    }

    pub(super) fn sample_keys(&self, host: usize, op: &SampleKeys) -> Result<Vec<KeySample>, HostError> {
        let data = self.hosts[host].files.get(&op.data_dir).and_then(|entry| entry.data);
        let data = data.ok_or_else(|| (Fault::Missing, format!("{} does not exist", op.data_dir)))?;
        Ok(self.data_dirs[data].applied.key_history().sample(&op.revisions))
    }

    /// Adds the content of a data directory to `state`.
    pub(super) fn describe_data(&self, index: usize, mut state: DataDirState) -> DataDirState {
        let member_data = &self.data_dirs[index];
        let applied = &member_data.applied;
        let own = applied.members.get(&member_data.member);

        state.has_data = true;
        state.member = Some(Id(member_data.member));
        state.cluster = Some(Id(member_data.cluster));
        state.term = member_data.term;
        state.commit = member_data.log_commit() as u64;
        state.consistent_index = applied.index as u64;
        state.last_term = member_data.last_term();
        state.last_index = member_data.entries.len() as u64;
        state.revision = applied.revision();

        let is_write =
            |entry: &&Entry| matches!(entry.change, Change::Write(_) | Change::Delete(_) | Change::Restore(_));
        state.unapplied = member_data.entries.iter().skip(applied.index).filter(is_write).count() as u64;
        state.voters = applied.voters().map(|member| member.id).collect();
        state.members = applied.members.values().cloned().collect();
        state.db_size = 20 << 10;
        state.database_intact = true;
        state.removed = applied.removed.iter().copied().map(Id).collect();

        state.samples = applied.key_history().sample(&[applied.revision()]);
        state.term_starts = member_data.list_term_starts();
        state.wal_sample = member_data.sample_wal();
        state.auth_enabled = self.latent.has_auth;
        state.restored = member_data.entries.iter().take_while(|entry| entry.term == 1).any(|entry| is_write(&entry));
        if self.damaged.contains(&index) {
            state.damage.push("member/wal: crc mismatch".to_owned());
        }

        state.v2_data = self.v2_data;
        state.kubernetes = self.kubernetes;
        state.leased = self.leased.clone();
        state.wal_end.request = member_data.last_request();
        state.alarms = self.alarm_names();
        state.wrongly_removed =
            member_data.has_wrongly_removed_members.then_some(Id(member_data.member)).into_iter().collect();
        state.role = match own {
            Some(member) if member.learner => MemberRole::Learner,
            Some(_) => MemberRole::Voter,
            None if applied.removed.contains(&member_data.member) => MemberRole::Removed,
            None => MemberRole::Unknown,
        };
        state
    }
}

impl MemberData {
    /// The WAL is read from the last Raft snapshot on.
    fn list_term_starts(&self) -> Vec<Position> {
        let mut starts = Vec::new();
        let mut at = self.raft_snapshot.saturating_sub(1);
        while let Some(&Entry { term, .. }) = self.entries.get(at) {
            starts.push(Position { term, index: at as u64 + 1 });
            at += self.entries[at..].partition_point(|entry| entry.term <= term).max(1);
        }
        starts
    }
}
