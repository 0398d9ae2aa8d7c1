//! Checks a cluster with etcdctl only, independently of etcdops.

use std::collections::BTreeSet;

use super::{Finished, Lab};
use crate::support::wait_until;

impl Lab {
    /// Runs etcdctl against the members on these hosts.
    pub fn etcdctl_at(&self, hosts: &[impl AsRef<str>], arguments: &[&str]) -> Finished {
        let inventory = std::fs::read_to_string(self.dir().join("etcdops.yaml")).unwrap();
        let scheme = if inventory.contains("https://") { "https" } else { "http" };
        let urls: Vec<String> = hosts.iter().map(|host| format!("{scheme}://{}:2379", host.as_ref())).collect();
        self.try_etcdctl(&[&["--endpoints", &urls.join(",")], arguments].concat())
    }

    /// Asserts that exactly these hosts have members, that all are healthy voters, and that their data is equal.
    /// Returns the keys.
    #[track_caller]
    pub fn keys_of_voters(&self, hosts: &[impl AsRef<str>]) -> BTreeSet<String> {
        self.etcdctl_at(hosts, &["endpoint", "health"]).expect_success();
        let members = self.etcdctl_at(hosts, &["member", "list"]).expect_success();
        assert_eq!(members.lines().count(), hosts.len(), "{members}");
        assert!(members.lines().all(|line| line.contains(", started, ") && !line.ends_with(", true")), "{members}");

        wait_until("all members have the same hash", || {
            // A member rejects etcdctl's token until it has applied the login that another member has served.
            let Finished { code, stdout, .. } = self.etcdctl_at(hosts, &["endpoint", "hashkv"]);
            code == Some(0) && stdout.lines().map(|line| line.split(", ").nth(1)).collect::<BTreeSet<_>>().len() == 1
        });

        // A lease may expire between two of these reads.
        let mut keys = BTreeSet::new();
        wait_until("all members have the same keys", || {
            let read = |host| self.etcdctl_at(&[host], &["get", "--prefix", "", "--keys-only"]).expect_success();
            keys = hosts.iter().map(read).collect();
            keys.len() == 1
        });
        keys.iter().flat_map(|keys| keys.split_whitespace()).map(str::to_owned).collect()
    }
}
