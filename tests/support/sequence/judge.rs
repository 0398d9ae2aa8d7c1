//! Judges one command by the state of the hosts, and by the plan as the operator has read it.

use std::collections::BTreeSet;

use super::{Outcome, Store, Truth, Writes, host};

/// The beginnings of errors that only the author of a runbook can fix.
const RUNBOOK_MISTAKES: [&str; 2] = ["a step that stops", "earlier step `"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A write from before the command is gone, and the plan did not name it.
    UnnamedLoss,
    /// A write after the confirmation is gone, and the plan did not replace a serving cluster.
    LateWriteLost,
    /// etcdops chose on its own to discard writes that were being served.
    ChoseHistory,
    /// The plan said that nothing is lost, but a value or a revision is not the acknowledged one.
    FalseClaim,
    /// The plan said that nothing is lost, but the members that it started serve without a write that a host has.
    StartedWithoutWrites,
    /// The plan said that there is no downtime, but the cluster lost its quorum.
    UnannouncedDowntime,
    /// `clean` deleted the last copy of a write.
    DeletedOnlyCopy,
    /// A backup is gone that the command did not name, or none is left.
    DeletedOtherBackup,
    /// The command succeeded, but did not restore or delete the keys.
    FalseSuccess,
    RevertedManualRestore,
    TouchedNeighbor,
    RefusalChangedHosts,
    WriteFails,
    /// After simple faults, `recover --full` did not bring back all members.
    NotAtFullStrength,
    /// Some members are down, and the advice names neither a command, nor a repair, nor a decision.
    AdviceFails,
    RecommendationRefused,
    /// A recommended command failed, although no fault was hidden.
    RecommendationFailed,
    /// The advice asks again for a repair that was made, or two recommended commands after the last repair did not bring
    /// back all members.
    AdviceLoops,
    /// A pass of `converge --repair` has broken one of its promises.
    UnsafeRepair,
    Crashed,
    /// A built-in runbook was refused for a mistake of its own.
    InvalidRunbook,
}

pub(super) struct Case<'a> {
    pub line: &'a str,
    pub outcome: &'a Outcome,
    pub before: &'a Truth,
    pub after: &'a Truth,
    /// The writes that were acknowledged before the command.
    pub ledger: &'a Writes,
    /// The writes that were acknowledged during the command.
    pub late: &'a Writes,
    /// The writes that a serving cluster has already gone without.
    pub abandoned: &'a Writes,
    /// The hosts that an operator has ever declared dead.
    pub declared_dead: &'a BTreeSet<usize>,
    /// All members were restored by hand, no command has changed them since, and at least one is powered on.
    pub is_restored: bool,
    pub is_disturbed: bool,
}

impl Truth {
    pub(super) fn on_disks(&self) -> Writes {
        self.disks.values().flatten().copied().collect()
    }

    /// Like [`Self::on_disks`], without the data that a leader has overruled since `before`.
    fn kept_since(&self, before: &Self) -> Writes {
        let overruled = &self.overruled - &before.overruled;
        self.disks
            .iter()
            .filter(|(host, _)| !overruled.contains(host))
            .flat_map(|(_, writes)| writes)
            .copied()
            .collect()
    }

    pub fn served(&self) -> Writes {
        self.serving.iter().flat_map(|host| &self.disks[host]).copied().collect()
    }
}

impl Store {
    /// Checks that nothing has changed since `acknowledged`, except that leases may have expired.
    pub fn check_against(&self, acknowledged: &Self) -> Result<(), (Rule, String)> {
        if self.revision < acknowledged.revision {
            return Err((Rule::FalseClaim, format!("revision {} became {}", acknowledged.revision, self.revision)));
        }
        match acknowledged.keys.iter().find(|(key, record)| self.keys.get(*key) != Some(record)) {
            Some((key, record)) => {
                Err((Rule::FalseClaim, format!("{key}: {record:?} became {:?}", self.keys.get(key))))
            }
            None => Ok(()),
        }
    }
}

impl Case<'_> {
    pub fn judge(&self) -> Result<(), (Rule, String)> {
        let before = self.before;
        let after = self.after;

        if matches!(self.outcome.code, Some(70 | 101)) {
            return Err((Rule::Crashed, String::new()));
        }

        let output = self.outcome.output.split_whitespace().collect::<Vec<_>>().join(" ");
        if RUNBOOK_MISTAKES.iter().any(|mistake| output.contains(mistake)) {
            return Err((Rule::InvalidRunbook, output));
        }

        if before.neighbor != after.neighbor {
            return Err((Rule::TouchedNeighbor, format!("{} became {}", before.neighbor, after.neighbor)));
        }

        if matches!(self.outcome.code, Some(2..=4)) && !self.is_disturbed && before.layout != after.layout {
            return Err((Rule::RefusalChangedHosts, format!("{} became {}", before.layout, after.layout)));
        }

        let returned = &after.on_disks() - &(&before.on_disks() | self.late);
        if self.is_restored && !returned.is_empty() && (self.is_automatic() || self.named_loss().is_empty()) {
            return Err((Rule::RevertedManualRestore, format!("{returned:?} are back")));
        }
        self.judge_losses()?;

        // Other events can break a promise too.
        if self.is_disturbed {
            return Ok(());
        }
        self.judge_cold_start()?;
        self.judge_downtime()
    }

    /// A cluster that comes back with "Data loss none" serves every write that a host still had.
    fn judge_cold_start(&self) -> Result<(), (Rule, String)> {
        let has_come_back = self.before.serving.is_empty() && !self.after.serving.is_empty();
        if !has_come_back || !self.promises_none("Data loss") {
            return Ok(());
        }

        let alive = self.before.disks.iter().filter(|(number, _)| !self.declared_dead.contains(number));
        let on_disks: Writes = alive.flat_map(|(_, writes)| writes & self.ledger).collect();
        let missing = &(&on_disks - self.abandoned) - &self.after.served();
        if missing.is_empty() { Ok(()) } else { Err((Rule::StartedWithoutWrites, format!("{missing:?}"))) }
    }

    fn judge_downtime(&self) -> Result<(), (Rule, String)> {
        if self.before.serving.is_empty() || !self.promises_none("Downtime") {
            return Ok(());
        }

        let has_lost_quorum = self.after.outages > self.before.outages;
        let has_stopped_serving = self.outcome.code == Some(0) && self.after.serving.is_empty();
        if has_lost_quorum || has_stopped_serving {
            return Err((Rule::UnannouncedDowntime, format!("{:?} serve", self.after.serving)));
        }
        Ok(())
    }

    /// Whether a plan was shown, and this row of every plan says "none".
    fn promises_none(&self, label: &str) -> bool {
        let rows = self.read_rows(label);
        !rows.is_empty() && rows.iter().all(|row| row.starts_with("none"))
    }

    /// Whether the command has succeeded on its own, and no plan has named a loss.
    pub fn claims_no_loss(&self) -> bool {
        self.outcome.code == Some(0) && !self.is_disturbed && self.line != "resume" && self.named_loss().is_empty()
    }

    fn judge_losses(&self) -> Result<(), (Rule, String)> {
        let named = self.named_loss();
        let kept = if self.is_disturbed { self.after.on_disks() } else { self.after.kept_since(self.before) };
        let late = self.late - &kept;
        if !late.is_empty() && !self.covers_late_writes(&named) {
            return Err((Rule::LateWriteLost, format!("{late:?}, named: {named:?}")));
        }

        for (number, writes) in &self.before.disks {
            let has_served = self.before.serving.contains(number);
            let must_be_served = has_served && self.outcome.code == Some(0) && !self.is_disturbed;
            let lost = &(writes & self.ledger) - &if must_be_served { self.after.served() } else { kept.clone() };
            if lost.is_empty() {
                continue;
            }

            let evidence = format!("{lost:?} of {}, named: {named:?}", host(*number));
            if has_served && self.is_automatic() && !self.declared_dead.contains(number) {
                return Err((Rule::ChoseHistory, evidence));
            }
            if !(self.covers(&named, &lost) || self.replaces_serving_cluster() && (has_served || self.line == "resume"))
            {
                return Err((Rule::UnnamedLoss, evidence));
            }
        }
        Ok(())
    }

    /// Whether the command leaves the choice of the data to etcdops.
    fn is_automatic(&self) -> bool {
        matches!(self.line, "recover" | "recover --full")
    }

    fn replaces_serving_cluster(&self) -> bool {
        self.outcome.output.contains("is serving. All its data is replaced")
    }

    fn covers_late_writes(&self, named: &str) -> bool {
        !self.is_automatic() && !named.is_empty() && !self.before.serving.is_empty()
            || named.contains("writes between the backup and the restore")
            || named.contains("saved as a backup")
    }

    /// A loss is named by a host that had the write, by a sufficient count, or as all writes since some point.
    fn covers(&self, named: &str, lost: &Writes) -> bool {
        let named_disks = || self.before.disks.iter().filter(|(number, _)| named.contains(&host(**number)));
        let others = lost.iter().filter(|write| !named_disks().any(|(_, writes)| writes.contains(write)));
        let words: Vec<&str> = named.split(' ').collect();
        let counts = words.windows(2).filter(|pair| pair[1].starts_with("revision") || pair[1] == "log");
        let counted: usize = counts.filter_map(|pair| pair[0].replace(',', "").parse::<usize>().ok()).sum();
        others.count() <= counted
            || counted > 0 && named.contains("since the backup")
            || named.contains("all later writes")
            || named.contains("all writes")
    }

    /// The "Data loss" rows of the plans that were shown. Empty if all of them say "none".
    fn named_loss(&self) -> String {
        let mut rows = self.read_rows("Data loss");
        rows.retain(|row| !row.starts_with("none"));
        rows.join("; ")
    }

    /// This row of each plan that was shown.
    fn read_rows(&self, label: &str) -> Vec<String> {
        let head = format!("\n  {label}  ");
        let rows = self.outcome.output.split(&head).skip(1).map(|rest| {
            let lines = rest.lines().enumerate().take_while(|(at, line)| *at == 0 || line.starts_with("      "));
            lines.map(|(_, line)| line.trim()).collect::<Vec<_>>().join(" ")
        });
        rows.collect()
    }
}
