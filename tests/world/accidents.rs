//! Faults that need more than one change, and the data that is left afterwards.

use super::World;
use super::service::ENV_FILE;

const FORCE_NEW_CLUSTER: &str = "ETCD_FORCE_NEW_CLUSTER=true\n";

impl World {
    /// Stops etcd, and replaces its data directory with the one that the host has in `earlier`.
    pub fn restore_disk_image(&self, host: &str, earlier: &Self) {
        let image = earlier.with_host(host, |state, index| state.data_dirs[state.current_data(index).unwrap()].clone());
        self.stop_etcd(host);
        self.with_host(host, |state, index| {
            let data = state.current_data(index).unwrap();
            state.data_dirs[data] = image;
        });
    }

    /// Stops etcd, and replaces its data directory with a copy of the one on `from`.
    pub fn clone_data(&self, host: &str, from: &str) {
        let copy = self.with_host(from, |state, index| state.data_dirs[state.current_data(index).unwrap()].clone());
        self.stop_etcd(host);
        self.with_host(host, |state, index| {
            let data = state.current_data(index).unwrap();
            state.data_dirs[data] = copy;
        });
    }

    /// Drops the packets between the host and all other hosts. The bastion still reaches it.
    pub fn isolate_from_peers(&self, host: &str) {
        self.with_host(host, |state, index| {
            let others = (0..state.hosts.len()).filter(|other| *other != index);
            state.cuts.extend(others.map(|other| (index.min(other), index.max(other))));
        });
    }

    /// Makes the host unreachable from the bastion for this many seconds.
    pub fn cut_from_bastion_for(&self, host: &str, seconds: u64) {
        self.cut_from_bastion(host);
        self.with_host(host, |state, index| {
            state.schedule_after(seconds * 1000, super::state::ScheduledEvent::Heal(index));
        });
    }

    /// Isolates the host from its peers. `heal_all` does not undo this.
    pub fn isolate_permanently(&self, host: &str) {
        self.with_host(host, |state, index| state.isolated_host = Some(index));
    }

    /// Makes etcd on the host log this line several times a second.
    pub fn keep_logging(&self, host: &str, line: &str) {
        self.with_host(host, |state, index| state.hosts[index].repeated_log_lines.push(line.to_owned()));
    }

    /// Drops the packets between two hosts.
    pub fn partition_hosts(&self, one: &str, other: &str) {
        self.with_host(one, |state, index| {
            let other = state.find(other).unwrap();
            state.cuts.insert((index.min(other), index.max(other)));
        });
    }

    /// Adds `force-new-cluster` to the host's configuration, or removes it.
    pub fn configure_force_new_cluster(&self, host: &str, on: bool) {
        let text = self.read_file(host, ENV_FILE).unwrap().replace(FORCE_NEW_CLUSTER, "");
        self.write_file(host, ENV_FILE, &(text + if on { FORCE_NEW_CLUSTER } else { "" }));
    }

    /// Pauses configuration management, as an abandoned run leaves it.
    pub fn leave_frozen(&self, host: &str) {
        self.with_host(host, |state, index| state.hosts[index].frozen = true);
    }

    /// `systemctl unmask etcd`.
    pub fn unmask_unit(&self, host: &str) {
        self.with_host(host, |state, index| {
            let unit = &mut state.hosts[index].unit;
            (unit.exists, unit.masked) = (true, false);
        });
    }

    /// The number of the last acknowledged write. Writes are numbered in ascending order.
    pub fn last_write(&self) -> u64 {
        self.state().acknowledged.last().map_or(0, |(number, _)| *number)
    }

    /// The hosts whose running member lacks acknowledged writes up to this number.
    pub fn hosts_without_writes(&self, until: u64) -> Vec<String> {
        let state = self.state();
        let wanted = || state.acknowledged.iter().map(|(number, _)| number).filter(|number| **number <= until);
        let lacks = |data: usize| wanted().any(|number| !state.data_dirs[data].applied.writes.contains(number));
        let hosts = state.hosts.iter().filter(|host| host.process.as_ref().is_some_and(|process| lacks(process.data)));
        hosts.map(|host| host.name.clone()).collect()
    }
}
