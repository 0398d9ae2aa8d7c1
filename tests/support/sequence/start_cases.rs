//! Starts of members after their peers have lost data, for the simulation and the lab.

use super::Change::{RestoreWithNewToken, RollBack, Start, Stop, Wipe};
use super::Event::{On, Write};
use super::{Runner, Testbed, Writes};

impl<T: Testbed> Runner<T> {
    /// etcd-3 is stopped with the only real data. The others bootstrap again, and pass its revision. Returns its writes.
    pub fn bootstrap_two_members_again(&mut self) -> Writes {
        self.given(&[Write(5)]);
        self.expect(0, "health", 0, "");

        let real = self.ledger.clone();
        self.given(&[On(vec![3], Stop), On(vec![1, 2], Wipe), On(vec![1, 2], Start)]);
        assert_eq!(self.given(&[Write(20)]).len(), 20, "{}", self.transcript);
        real
    }

    pub fn no_command_starts_the_only_real_data_beside_a_new_leader(&mut self) {
        let real = self.bootstrap_two_members_again();

        self.expect(0, "health", 10, "The cluster has lost data");
        assert!(!self.last.output.contains("etcdops start"), "{}", self.transcript);
        // The second account has never seen the cluster.
        self.expect(1, "health", 10, "");
        assert!(!self.last.output.contains("etcdops start"), "{}", self.transcript);

        for line in ["start etcd-3", "restart etcd-3", "reboot etcd-3"] {
            self.expect(1, line, 3, "the leader would overwrite writes that exist only on etcd-3");
        }
        assert_eq!(self.testbed.truth().disks[&3], real);

        self.assert_last_outcome(3, "etcdops recover --from-copy etcd-3");
        let later = &self.ledger - &real;
        self.expect(1, "recover --from-copy etcd-3", 0, "");
        self.assert_serves_all_but(3, &later);
    }

    /// etcd-1 lags, etcd-2 returns from an older disk, and only etcd-3 has all writes.
    pub fn a_stale_majority_is_not_started(&mut self) {
        self.given(&[On(vec![1], Stop), Write(7), On(vec![2, 3], Stop), On(vec![2], RollBack)]);

        for line in ["start etcd-1 etcd-2 etcd-3", "start etcd-1 etcd-2"] {
            self.expect(0, line, 3, "etcd-1 and etcd-2 lack entries that were committed");
        }
        assert!(self.testbed.truth().serving.is_empty());

        self.expect(0, "recover --full", 0, "");
        self.assert_serves_all_but(3, &Writes::new());
    }

    /// Only etcd-3 has the writes since a manual restore. The others return from disks of the cluster before it.
    pub fn roll_two_members_back_past_a_restore(&mut self) {
        self.given(&[On(vec![1, 2, 3], RestoreWithNewToken), On(vec![1, 2, 3], Start)]);
        assert_eq!(self.given(&[Write(4)]).len(), 4, "{}", self.transcript);
        self.given(&[On(vec![1, 2, 3], Stop), On(vec![1, 2], RollBack)]);
    }

    pub fn the_cluster_from_before_a_restore_is_not_started(&mut self) {
        self.roll_two_members_back_past_a_restore();

        for account in [0, 1] {
            for line in ["start etcd-1 etcd-2 etcd-3", "start etcd-1 etcd-2"] {
                self.expect(account, line, 3, "without the writes of another cluster on etcd-3");
            }
        }
        assert!(self.testbed.truth().serving.is_empty());

        self.assert_last_outcome(3, "etcdops recover --from-copy etcd-3");
        self.expect(1, "recover --from-copy etcd-3", 0, "");
        self.assert_serves_all_but(3, &Writes::new());
    }
}
