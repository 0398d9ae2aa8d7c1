//! Simulates queries about data directories.

use super::World;
use super::data::{Change, Entry};
use super::state::State;
use etcdops::cluster::member::Id;
use etcdops::etcd_files::summary::WriteDigest;
use etcdops::op::copy::{CopySeen, MemberRole, SetAsideData};

impl World {
    /// The WAL is damaged on disk. A running etcd continues, but cannot start again.
    pub fn damage_wal(&self, host: &str) {
        let mut state = self.state();
        let copy = state.find(host).and_then(|host| state.copy_in_place(host));
        state.damaged.insert(copy.expect("the host has data"));
    }
}

impl State {
    /// Each kind once, as in the database.
    pub(super) fn alarm_names(&self) -> Vec<String> {
        let kinds: std::collections::BTreeSet<&String> = self.alarms.iter().map(|(_, alarm)| alarm).collect();
        kinds.into_iter().cloned().collect()
    }

    /// Data directories that were put aside under a name that begins with that of the one in use.
    fn beside(&self, host: usize, data: &str) -> Vec<SetAsideData> {
        let files = self.hosts[host].files.iter();
        let others = files.filter(|(path, entry)| entry.dir && path.len() > data.len() && path.starts_with(data));
        let copies = others.filter_map(|(path, entry)| Some((path, &self.copies[entry.copy?])));
        let mut found: Vec<SetAsideData> = copies
            .map(|(path, copy)| SetAsideData {
                path: path.clone(),
                member: Some(Id(copy.member)),
                cluster: Some(Id(copy.cluster)),
                voters: copy.applied.voters().map(|member| member.id).collect(),
                commit: copy.log_commit() as u64,
                last_term: copy.last_term(),
                last_index: copy.entries.len() as u64,
                revision: copy.applied.revision(),
                members: copy.applied.members.values().cloned().collect(),
                kubernetes: self.kubernetes,
                leased: self.leased.clone(),
                recent_writes: digests(&copy.applied.writes),
                ..SetAsideData::default()
            })
            .collect();
        found.sort_by_key(|old| std::cmp::Reverse(old.rank()));
        found
    }

    pub(super) fn read_copy(&self, host: usize) -> CopySeen {
        let service = self.inspect(host);
        let target = &self.hosts[host];
        let mut seen = CopySeen {
            running: target.process.is_some(),
            unit: service.exists,
            wal_dir: service.wal_dir,
            fenced: service.fenced,
            version: service.version,
            ..CopySeen::default()
        };
        let path = service.data_dir.or_else(|| Some(super::build::DATA_DIR.to_owned()));
        let place = path.as_ref().and_then(|path| target.files.get(path)?.copy);
        seen.data_dir = path;
        let Some(place) = place else {
            seen.beside = self.beside(host, seen.data_dir.as_deref().unwrap_or_default());
            return seen;
        };
        let copy = &self.copies[place];
        let applied = &copy.applied;
        let own = applied.members.get(&copy.member);
        seen.there = true;
        seen.member = Some(Id(copy.member));
        seen.cluster = Some(Id(copy.cluster));
        seen.term = copy.term;
        seen.commit = copy.log_commit() as u64;
        seen.consistent_index = applied.index as u64;
        seen.last_term = copy.last_term();
        seen.last_index = copy.entries.len() as u64;
        seen.revision = applied.revision();
        let is_write =
            |entry: &&Entry| matches!(entry.change, Change::Write(_) | Change::Delete(_) | Change::Restore(_));
        seen.unapplied = copy.entries.iter().skip(applied.index).filter(is_write).count() as u64;
        seen.voters = applied.voters().map(|member| member.id).collect();
        seen.members = applied.members.values().cloned().collect();
        seen.db_size = 20 << 10;
        seen.sound_database = true;
        seen.removed = applied.removed.iter().copied().map(Id).collect();
        seen.recent_writes = digests(&applied.writes);
        seen.restored = copy.entries.iter().take_while(|entry| entry.term == 1).any(|entry| is_write(&entry));
        if self.damaged.contains(&place) {
            seen.damage.push("member/wal: crc mismatch".to_owned());
        }
        seen.v2_data = self.v2_data;
        seen.kubernetes = self.kubernetes;
        seen.leased = self.leased.clone();
        seen.wal_end.request = copy.last_request();
        seen.alarms = self.alarm_names();
        seen.wrongly_removed = copy.forgot.then_some(Id(copy.member)).into_iter().collect();
        seen.part = match own {
            Some(member) if member.learner => MemberRole::Learner,
            Some(_) => MemberRole::Voter,
            None if applied.removed.contains(&copy.member) => MemberRole::Removed,
            None => MemberRole::Unknown,
        };
        // As on a real host, old data is also reported next to data that has never served.
        if seen.intact() && !seen.has_served() {
            let mut old = self.beside(host, seen.data_dir.as_deref().unwrap_or_default());
            old.retain(|old| old.cluster != seen.cluster || old.revision > seen.reaches());
            seen.beside = old;
        }
        seen
    }
}

/// The last writes. Unlike in etcd, a raised revision does not shift them.
pub(super) fn digests(writes: &[u64]) -> Vec<WriteDigest> {
    let all = (2..).zip(writes).skip(writes.len().saturating_sub(1024));
    all.map(|(revision, number)| (revision, 0, u32::try_from(*number).unwrap())).collect()
}
