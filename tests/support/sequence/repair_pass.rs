//! Plays a pass of `converge --repair`, and checks its promises against what the runner has done to the hosts.

use std::collections::BTreeSet;

use super::judge::Rule;
use super::{Change, Invocation, Runner, Testbed, Truth, Violation};

/// Precedes the broken member's host in the title of a plan.
const TITLE: &str = "the broken member on etcd-";

/// What the earlier events mean for a pass.
#[derive(Default)]
pub(super) struct RepairLedger {
    /// The hosts whose serving member was stopped on purpose.
    stopped: BTreeSet<usize>,
    repaired: Vec<usize>,
    /// A repair has failed, or was the second one of its host.
    must_stop: bool,
}

impl RepairLedger {
    pub(super) fn note_stop(&mut self, hosts: &[usize], before: &Truth) {
        self.stopped.extend(hosts.iter().filter(|host| before.serving.contains(host)));
    }

    pub(super) fn note_change(&mut self, hosts: &[usize], change: Change) {
        // An unreachable host does not show that it was stopped.
        if matches!(change, Change::Start | Change::PowerOff | Change::ForceNewCluster) {
            self.stopped.retain(|host| !hosts.contains(host));
        }
    }
}

impl<T: Testbed> Runner<T> {
    pub(super) fn run_repair_pass(&mut self, account: usize, replaces_unreachable: bool) -> Result<(), Violation> {
        let policy = if replaces_unreachable { " --replace-unreachable" } else { "" };
        let line = format!("converge --repair --after 0s{policy}");
        self.testbed.settle();
        let before = self.testbed.truth();

        // `run` forgets the ledger if a command changes the hosts.
        let mut ledger = std::mem::take(&mut self.repairs);
        self.run(&Invocation { account, line: line.clone(), ..Invocation::default() })?;
        let after = self.testbed.truth();

        let Some(host) = self.find_repaired_host() else {
            self.repairs = ledger;
            self.succeeded.pop_if(|succeeded| *succeeded == line && self.last.code == Some(0));
            if before.layout != after.layout {
                return Err(self.violation(Rule::UnsafeRepair, &line, "hosts changed without a repair".to_owned()));
            }
            return Ok(());
        };

        let is_unreachable = self.off.contains(&host) && !replaces_unreachable;
        let output = &self.last.output;
        let promises = [
            (!before.serving.is_empty(), "the cluster had no quorum"),
            (!before.serving.contains(&host), "the member was serving"),
            (before.serving.is_subset(&after.serving), "another member no longer serves"),
            (after.serving.len() <= before.serving.len() + 1, "several members were repaired"),
            (!ledger.stopped.contains(&host), "the member was stopped on purpose"),
            (ledger.stopped.is_disjoint(&after.serving), "a stopped member was started"),
            (!is_unreachable, "the policy does not allow an unreachable host to be removed"),
            (!ledger.must_stop, "automatic repair should have stopped"),
            (output.contains("  Data loss  none"), "the plan names a loss"),
            (before.layout == after.layout || output.contains("Backed up the cluster"), "no backup was taken"),
            (self.last.code != Some(0) || after.serving.len() > before.serving.len(), "no member came back"),
        ];
        if let Some((_, broken)) = promises.iter().find(|(is_kept, _)| !is_kept) {
            return Err(self.violation(Rule::UnsafeRepair, &line, (*broken).to_owned()));
        }

        if output.contains("No member was changed") && before.layout == after.layout {
            self.repairs = ledger;
            return Ok(());
        }

        ledger.must_stop = self.last.code != Some(0) || ledger.repaired.contains(&host);
        ledger.repaired.push(host);
        let is_unreported = ledger.must_stop
            && !self.testbed.run(1 - account, &["health", "-o", "json"]).output.contains("repair-stopped");
        self.repairs = ledger;
        if is_unreported {
            return Err(self.violation(Rule::UnsafeRepair, &line, "`health` does not report the stop".to_owned()));
        }
        Ok(())
    }

    /// `None`: the last pass has not begun a repair.
    fn find_repaired_host(&self) -> Option<usize> {
        if matches!(self.last.code, Some(2..=4)) {
            return None;
        }
        let (_, rest) = self.last.output.split_once(TITLE)?;
        rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
    }
}
