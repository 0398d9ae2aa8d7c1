//! Members whose database has diverged from that of the others.

use super::World;
use super::state::State;

impl State {
    /// The corruption in the database of the host's running member. 0 means none.
    pub(super) fn damage(&self, host: usize) -> Option<u64> {
        Some(self.data_dirs[self.hosts[host].process.as_ref()?.data].applied.damage)
    }
}

impl World {
    /// Changes a value in the member's database. All logs are compacted, so that a new member receives the leader's
    /// database.
    pub fn corrupt(&self, host: &str) {
        let mut state = self.state();
        let index = state.find(host).unwrap();
        let own = state.hosts[index].process.as_ref().unwrap().data;
        state.data_dirs[own].applied.damage = index as u64 + 1;
        for data in 0..state.data_dirs.len() {
            state.data_dirs[data].sends_snapshot = true;
        }
    }

    /// Transfers leadership to the member on the host.
    pub fn make_leader(&self, host: &str) {
        let leader = self.leader().unwrap();
        let to = self.member_id(host).unwrap();
        let op = etcdops::op::EtcdOp::MoveLeader { to };
        self.state().rpc(&format!("http://{leader}:2379"), &op).unwrap();
        assert_eq!(self.leader().as_deref(), Some(host));
    }

    /// The hosts on which a member runs with a damaged database.
    pub fn corrupt_hosts(&self) -> Vec<String> {
        let state = self.state();
        let damaged = (0..state.hosts.len()).filter(|host| state.damage(*host).is_some_and(|damage| damage != 0));
        damaged.map(|host| state.hosts[host].name.clone()).collect()
    }
}
