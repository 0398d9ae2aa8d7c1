//! Sequences with one expected result, for the simulation and the lab.

use super::Change::{Disable, ForceNewCluster, Heal, Isolate, PowerOff, PowerOn, Restore, Start, Stop};
use super::Event::{BackupTimer, Mistype, On, Run, Write};
use super::{Event, Hosts, Invocation, Runner, Testbed, Writes};

impl<T: Testbed> Runner<T> {
    /// Plays the events, and returns the writes that they added.
    #[track_caller]
    pub fn given(&mut self, events: &[Event]) -> Writes {
        let before = self.ledger.clone();
        if let Err(violation) = self.play(events) {
            panic!("{violation}");
        }
        &self.ledger - &before
    }

    #[track_caller]
    pub fn expect(&mut self, account: usize, line: &str, code: i32, text: &str) {
        self.given(&[Run(Invocation { account, line: line.to_owned(), ..Invocation::default() })]);
        self.assert_last_outcome(code, text);
    }

    #[track_caller]
    pub fn assert_last_outcome(&self, code: i32, text: &str) {
        let output = self.last.output.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(
            self.last.code == Some(code) && output.contains(text),
            "{}\nexpected {code} and: {text}",
            self.transcript
        );
    }

    /// Asserts that at least this many members serve, each with all acknowledged writes but the lost ones.
    #[track_caller]
    pub fn assert_serves_all_but(&mut self, members: usize, lost: &Writes) {
        let truth = self.testbed.truth();
        let kept = &self.ledger - lost;
        let is_expected = truth.serving.len() >= members && truth.serving.iter().all(|host| truth.disks[host] == kept);
        assert!(is_expected, "{}\nexpected {kept:?} in {truth:?}", self.transcript);
    }

    /// A majority accepts writes alone and loses power. Returns its hosts and those writes.
    pub fn lose_majority(&mut self, starts_at_boot: bool) -> (Hosts, Writes) {
        let (majority, rest): (Hosts, Hosts) =
            (1..=self.setup.members).partition(|host| *host <= self.setup.members / 2 + 1);
        self.given(&[
            Write(2),
            On(rest, Stop),
            On(if starts_at_boot { Vec::new() } else { majority.clone() }, Disable),
        ]);
        (majority.clone(), self.given(&[Write(12), On(majority, PowerOff)]))
    }

    pub fn dead_hosts_rejoin_the_serving_history(&mut self, starts_at_boot: bool) {
        let (majority, old) = self.lose_majority(starts_at_boot);
        self.expect(0, "recover --full", 0, "");
        self.given(&[Write(3), On(majority, PowerOn)]);
        self.expect(1, "recover --full", 0, "saved as a backup");
        self.assert_serves_all_but(self.setup.members, &old);
        assert!(self.testbed.run(0, &["backups", "list"]).output.contains("old-history"));
    }

    pub fn the_operator_chooses_between_unrecorded_histories(&mut self) {
        let (majority, old) = self.lose_majority(false);
        self.given(&[On(vec![3], ForceNewCluster), Write(3), On(vec![3], Stop), On(majority, PowerOn)]);
        self.expect(0, "recover", 3, "");
        self.expect(0, "recover --from-copy", 3, "several histories");
        self.expect(0, "recover --full", 3, "etcdops recover --from-copy etcd-3");
        self.expect(0, "recover --from-copy etcd-3", 0, "another history on etcd-1 and etcd-2");
        assert!(!self.last.output.contains("etcdops clean"), "{}", self.last.output);
        self.assert_serves_all_but(1, &old);
    }

    pub fn a_recovery_stops_if_quorum_returns(&mut self, line: &str) {
        self.given(&[Write(2), On(vec![1, 2], Stop)]);
        let meanwhile = vec![On(vec![1, 2], Start), Write(10)];
        let late = self.given(&[Run(Invocation {
            line: line.to_owned(),
            pause_at: Some(1),
            meanwhile,
            ..Invocation::default()
        })]);
        assert_eq!(late.len(), 10, "{}", self.transcript);
        self.assert_last_outcome(5, "would lose more than was confirmed");
        if line.contains("--from-copy") {
            self.assert_last_outcome(5, "was not started again");
            self.expect(0, "start etcd-3", 0, "");
        }
        self.assert_serves_all_but(3, &Writes::new());
        self.expect(1, "restart etcd-1", 0, "");
    }

    pub fn a_manual_restore_stays(&mut self) {
        let unwanted = self.given(&[Write(5)]);
        self.expect(0, "health", 0, "");
        self.given(&[On(vec![1, 2, 3], Restore)]);
        self.expect(0, "recover --full", 3, "several histories");
        self.expect(0, "recover", 3, "");
        self.expect(0, "recover --start", 0, "5 revisions");
        self.assert_serves_all_but(3, &unwanted);
    }

    pub fn a_manual_restore_stays_if_its_other_hosts_are_dead(&mut self) {
        let unwanted = self.given(&[Write(5), BackupTimer]);
        self.given(&[On(vec![1, 2, 3], Restore), On(vec![2, 3], PowerOff)]);

        self.expect(1, "recover --full", 3, "several histories");
        self.expect(1, "recover --from-copy etcd-1", 0, "5 revisions");
        self.assert_serves_all_but(1, &unwanted);
    }

    /// The inventory must list the neighbor. It is the only cluster with a leader, so `health` reports on it.
    pub fn a_neighbor_is_neither_accepted_nor_recovered(&mut self) {
        for (fault, repair) in [(Isolate, Heal), (Stop, Start)] {
            self.given(&[On(vec![1, 2, 3], fault), Write(0)]);
            let output = self.testbed.run(0, &["health", "--accept-state"]).output;
            assert!(output.contains("cannot accept the state") && !output.contains("Accepted"), "{output}");

            for line in ["recover --from-backup", "recover --full"] {
                self.expect(0, line, 3, "cannot confirm that the cluster on etcd-5");
            }
            self.given(&[On(vec![1, 2, 3], repair), Write(1)]);
        }

        self.expect(0, "recover --from-backup", 0, "Stop and fence etcd on etcd-1, etcd-2, etcd-3 3.");
    }

    pub fn a_mistyped_ssh_line_changes_nothing(&mut self) {
        self.given(&[Write(2), Mistype(Some(3))]);
        for stopped in [Vec::new(), vec![3]] {
            self.given(&[On(stopped, Stop)]);
            for line in ["remove-member etcd-3", "replace-member etcd-3", "restart etcd-3", "recover --from-backup"] {
                self.expect(0, line, 3, "ssh");
            }
        }
        self.assert_serves_all_but(2, &Writes::new());
    }
}
