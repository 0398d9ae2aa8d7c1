//! Kubernetes data, and revision bumps that change a database but not its WAL.

use etcdops::op::Fault;

use super::World;
use super::state::State;

impl World {
    /// Makes every database hold Kubernetes objects.
    pub fn add_kubernetes_data(&self) {
        self.state().kubernetes = true;
    }

    /// The revision of the data directory on the host.
    pub fn revision_on(&self, host: &str) -> u64 {
        let state = self.state();
        let data = state.find(host).and_then(|host| state.current_data(host));
        state.data_dirs[data.expect("the host has data")].applied.revision()
    }
}

impl State {
    pub(super) fn raise_revision(&mut self, host: usize, to: u64) -> Result<(), (Fault, String)> {
        if self.hosts[host].process.is_some() || !self.hosts[host].unit.fenced {
            return Err((Fault::Refused, "etcd runs or is not fenced: nothing was changed".to_owned()));
        }
        let data = self.current_data(host).ok_or_else(|| (Fault::Missing, "the database does not exist".to_owned()))?;
        let applied = &mut self.data_dirs[data].applied;
        applied.add_span(to.saturating_sub(applied.revision()), None);
        Ok(())
    }
}
