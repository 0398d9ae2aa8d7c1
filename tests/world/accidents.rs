//! Faults that need more than one change, and the data that is left afterwards.

use super::World;
use super::service::ENV_FILE;

const FORCE_NEW_CLUSTER: &str = "ETCD_FORCE_NEW_CLUSTER=true\n";

impl World {
    /// Stops etcd, and replaces its data directory with the one that the host has in `earlier`.
    pub fn restore_disk_image(&self, host: &str, earlier: &Self) {
        let image = earlier.touch(host, |state, place| state.data_dirs[state.current_data(place).unwrap()].clone());
        self.stop_etcd(host);
        self.touch(host, |state, place| {
            let data = state.current_data(place).unwrap();
            state.data_dirs[data] = image;
        });
    }

    /// Stops etcd, and replaces its data directory with a copy of that on `from`.
    pub fn clone_data(&self, host: &str, from: &str) {
        let copy = self.touch(from, |state, place| state.data_dirs[state.current_data(place).unwrap()].clone());
        self.stop_etcd(host);
        self.touch(host, |state, place| {
            let data = state.current_data(place).unwrap();
            state.data_dirs[data] = copy;
        });
    }

    /// Drops the packets between the host and all other hosts. The bastion still reaches it.
    pub fn isolate_from_peers(&self, host: &str) {
        self.touch(host, |state, place| {
            let others = (0..state.hosts.len()).filter(|other| *other != place);
            state.cuts.extend(others.map(|other| (place.min(other), place.max(other))));
        });
    }

    /// The bastion does not reach the host for this many seconds.
    pub fn cut_from_bastion_for(&self, host: &str, seconds: u64) {
        self.cut_from_bastion(host);
        self.touch(host, |state, place| state.later(seconds * 1000, super::state::Later::Heal(place)));
    }

    /// Isolates the host from its peers for good.
    pub fn wall_off(&self, host: &str) {
        self.touch(host, |state, place| state.walled = Some(place));
    }

    /// Makes etcd on the host log this line several times a second.
    pub fn keep_logging(&self, host: &str, line: &str) {
        self.touch(host, |state, place| state.hosts[place].repeats.push(line.to_owned()));
    }

    /// Drops the packets between two hosts.
    pub fn sever(&self, one: &str, other: &str) {
        self.touch(one, |state, place| {
            let other = state.find(other).unwrap();
            state.cuts.insert((place.min(other), place.max(other)));
        });
    }

    /// Adds `force-new-cluster` to the host's configuration, or removes it.
    pub fn configure_force_new_cluster(&self, host: &str, on: bool) {
        let text = self.read_file(host, ENV_FILE).unwrap().replace(FORCE_NEW_CLUSTER, "");
        self.write_file(host, ENV_FILE, &(text + if on { FORCE_NEW_CLUSTER } else { "" }));
    }

    /// Pauses configuration management, as an abandoned run leaves it.
    pub fn leave_frozen(&self, host: &str) {
        self.touch(host, |state, place| state.hosts[place].frozen = true);
    }

    /// `systemctl unmask etcd`.
    pub fn unmask_unit(&self, host: &str) {
        self.touch(host, |state, place| {
            let unit = &mut state.hosts[place].unit;
            (unit.exists, unit.masked) = (true, false);
        });
    }

    /// The number of the last write of a client. Writes are numbered in ascending order.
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
