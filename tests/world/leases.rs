//! Leased keys in every database, and the WAL entries that revoke them.

use prost::Message;

use super::World;
use super::data::{Change, Entry, MemberData};
use super::state::State;
use etcdops::etcd_files::leased::{KeyList, Leased, Lock, Patroni};
use etcdops::op::{self, Fault};

#[derive(Clone, PartialEq, Message)]
struct Request {
    #[prost(message, optional, tag = "100")]
    header: Option<Header>,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Header {
    #[prost(uint64, tag = "1")]
    id: u64,
}

impl World {
    /// Adds the keys of a Patroni cluster whose leader is `pg1`.
    pub fn add_patroni_data(&self) {
        self.state().leased = Leased {
            leases: vec![1, 2],
            locks: vec![Lock { key: "/service/demo/leader".to_owned(), lease: 1, holder: "pg1".to_owned() }],
            patroni: vec![Patroni {
                prefix: "/service/demo/".to_owned(),
                system: 7,
                optime: 100,
                ttl: 30,
                ..Patroni::default()
            }],
            with_locks: KeyList { count: 1, names: vec![("/service/demo/members/pg1".to_owned(), 1)] },
            others: KeyList { count: 1, names: vec![("/service/demo/members/pg2".to_owned(), 1)] },
            ..Leased::default()
        };
    }

    /// Whether the member on the host has applied the revocations.
    pub fn has_revoked_leases(&self, host: &str) -> bool {
        let state = self.state();
        let data = state.find(host).and_then(|host| state.current_data(host));
        data.is_some_and(|data| state.data_dirs[data].applied.revoked)
    }
}

impl MemberData {
    pub(super) fn last_request(&self) -> u64 {
        match self.entries.last() {
            Some(Entry { change: Change::Revoke(id), .. }) => *id,
            _ => 0,
        }
    }
}

impl State {
    pub(super) fn append_wal(&mut self, host: usize, append: &op::AppendWal) -> Result<(), (Fault, String)> {
        assert!(self.hosts[host].process.is_none(), "the WAL of a running member was changed");
        if !self.hosts[host].unit.fenced {
            return Err((Fault::Refused, "etcd is not fenced here any more".to_owned()));
        }

        let place = self.current_data(host).ok_or((Fault::Missing, "the WAL segment was not found".to_owned()))?;
        let data = &mut self.data_dirs[place];
        let appendix = &append.appendix;
        let kept = usize::try_from(appendix.first).unwrap() - 1;
        assert!((data.applied.index..=data.entries.len()).contains(&kept), "entry {} does not fit", appendix.first);

        let id = |request: &Vec<u8>| Request::decode(request.as_slice()).unwrap().header.unwrap().id;
        let removals = appendix.removed.iter().map(|id| Change::Remove(*id));
        let changes = removals.chain(appendix.requests.iter().map(id).map(Change::Revoke));

        data.term = appendix.state.term;
        data.entries.truncate(kept);
        data.entries.extend(changes.map(|change| Entry { term: appendix.state.term, change }));
        data.commit_to(usize::try_from(appendix.state.commit).unwrap());
        Ok(())
    }
}
