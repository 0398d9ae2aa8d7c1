//! Sequences whose expected result must not depend on the cluster's past.

use super::Change::{Heal, Isolate, Restore, RollBack, Start, Stop, Wipe};
use super::Event::{BackupTimer, DropV2Data, On, RestoreKeys, Run, Traffic, Write};
use super::{Invocation, Runner, Testbed, Writes, host};

impl<T: Testbed> Runner<T> {
    pub fn a_restore_stops_if_the_network_heals(&mut self, line: &str) {
        self.given(&[Write(2), BackupTimer, On(vec![1, 2], Isolate)]);
        let meanwhile = vec![On(vec![1, 2], Heal), Write(3)];
        let late = self.given(&[Run(Invocation {
            line: line.to_owned(),
            pause_at: Some(1),
            meanwhile,
            ..Invocation::default()
        })]);

        assert_eq!(late.len(), 3, "{}", self.transcript);
        self.assert_last_outcome(5, "would lose more than was confirmed");
        self.assert_serves_all_but(2, &Writes::new());
        self.given(&[On(vec![1, 2, 3], Start)]);
    }

    pub fn a_serving_cluster_is_restored_from_any_member(&mut self) {
        for number in 1..=self.setup.members {
            self.given(&[Write(2), Traffic]);
            self.expect(0, &format!("recover --from-copy {}", host(number)), 0, "is serving");
            self.assert_serves_all_but(self.setup.members, &Writes::new());
        }
    }

    /// Only the first account has accepted the manual restore.
    pub fn an_abandoned_backup_does_not_replace_a_survivor(&mut self) {
        let abandoned = self.given(&[Write(2), Traffic, BackupTimer]);
        self.given(&[On(vec![1, 2, 3], Restore), On(vec![1, 2, 3], Start), Write(3)]);
        self.testbed.run(0, &["health", "--accept-state"]);
        self.given(&[On(vec![2, 3], Wipe)]);

        self.expect(1, "recover --full", 3, "");
        self.expect(0, "recover --full", 0, "Start etcd-1 as a single-member cluster");
        self.assert_serves_all_but(3, &abandoned);
    }

    pub fn writes_that_a_rolled_back_majority_lacks_are_saved(&mut self) {
        let lost = self.given(&[Write(3), On(vec![3], Stop)]);
        self.given(&[On(vec![1, 2], RollBack), On(vec![1, 2], Start), Traffic, Traffic]);

        self.expect(1, "replace-member etcd-3", 0, "writes that only etcd-3 has (saved as a backup)");
        self.expect(1, "clean --all-hosts", 0, "");
        assert!(self.testbed.list_saved_writes().is_superset(&lost), "{}", self.transcript);
    }

    pub fn a_member_that_was_down_for_long_is_replaced_and_its_space_is_freed(&mut self) {
        self.given(&[Write(2), Traffic, On(vec![3], Stop), Traffic, Write(2), Traffic]);

        self.expect(0, "replace-member etcd-3", 0, "Data loss none");
        self.given(&[Traffic]);
        self.expect(0, "clean --all-hosts", 0, "Deleted 1 old copy");
        self.assert_serves_all_but(3, &Writes::new());
    }

    pub fn maintenance_commands_keep_the_other_keys(&mut self) {
        self.given(&[Write(2), Traffic, RestoreKeys(0)]);
        self.assert_last_outcome(0, "");
        self.given(&[DropV2Data(1)]);
        self.assert_last_outcome(0, "Deleted the v2 data");
        self.expect(0, "defrag --compact --min-gain 0", 0, "");

        self.assert_serves_all_but(3, &Writes::new());
    }

    /// The wiped members bootstrap a cluster with the same IDs.
    pub fn the_source_of_a_restore_does_not_rejoin_its_twin(&mut self) {
        self.given(&[Write(20)]);
        self.expect(0, "health", 0, "");
        let twin_writes = self.given(&[On(vec![1], Stop), On(vec![2, 3], Wipe), On(vec![2, 3], Start), Write(2)]);
        self.given(&[On(vec![1], Start)]);

        self.expect(0, "recover --from-copy etcd-1", 0, "");
        self.assert_serves_all_but(3, &twin_writes);
    }
}
