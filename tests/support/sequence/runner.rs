//! Plays a sequence on a testbed, keeps the ledger of acknowledged writes, and has each command judged.

use std::collections::BTreeSet;
use std::fmt;

use super::judge::{Case, Rule};
use super::repair_pass::RepairLedger;
use super::{Change, Event, Invocation, Outcome, Setup, Store, Testbed, Truth, Writes, host};

pub struct Violation {
    pub rule: Rule,
    /// The command that broke the rule.
    pub line: String,
    pub evidence: String,
    transcript: String,
}

impl Violation {
    /// Keeps a sequence from shrinking to another fault. Advice can fail in many ways, so the start of its evidence
    /// must match too.
    pub fn resembles(&self, other: &Self) -> bool {
        let beginning = |violation: &Self| violation.evidence.chars().take(80).collect::<String>();
        let is_about_advice =
            matches!(self.rule, Rule::AdviceFails | Rule::RecommendationRefused | Rule::RecommendationFailed);
        self.rule == other.rule && (!is_about_advice || beginning(self) == beginning(other))
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}!!! {:?} by `{}`: {}", self.transcript, self.rule, self.line, self.evidence)
    }
}

pub struct Runner<T> {
    pub testbed: T,
    /// The acknowledged writes.
    pub ledger: Writes,
    /// The outcome of the last command.
    pub last: Outcome,
    pub transcript: String,
    pub setup: Setup,
    /// The commands that exited with 0, as their invocations name them.
    pub succeeded: Vec<String>,
    /// The values and revisions that the only leader has served. `None`: a fault or a command may have discarded some.
    acknowledged: Option<Store>,
    /// The writes that a serving cluster has gone without.
    abandoned: Writes,
    pub(super) off: BTreeSet<usize>,
    declared_dead: BTreeSet<usize>,
    pub(super) restored: BTreeSet<usize>,
    /// Some member has lost data.
    has_lost_data: bool,
    /// There is only one history, and no fault that needs a person.
    is_simple: bool,
    /// Some fault shows only in an attempt.
    pub(super) has_hidden_fault: bool,
    pub(super) repairs: RepairLedger,
}

impl<T: Testbed> Runner<T> {
    pub fn new(setup: Setup, mut testbed: T) -> Self {
        Self {
            ledger: testbed.truth().served(),
            testbed,
            last: Outcome::default(),
            transcript: format!("{setup:?}\n"),
            setup,
            succeeded: Vec::new(),
            acknowledged: None,
            abandoned: Writes::new(),
            off: BTreeSet::new(),
            declared_dead: BTreeSet::new(),
            restored: BTreeSet::new(),
            has_lost_data: false,
            is_simple: !setup.lists_neighbor,
            has_hidden_fault: false,
            repairs: RepairLedger::default(),
        }
    }

    pub fn play(&mut self, events: &[Event]) -> Result<(), Violation> {
        for event in events {
            self.transcript += &format!(">>> {event:?}\n");
            match event {
                Event::Write(count) => {
                    self.testbed.settle();
                    let written = self.testbed.write(*count);
                    self.is_simple &= written.is_empty() || !self.has_lost_data;
                    self.transcript += &format!("acknowledged: {written:?}\n");
                    self.ledger.extend(written);
                    self.record_store();
                    let truth = self.testbed.truth();
                    self.note_abandoned_writes(&truth);
                }
                Event::Traffic => {
                    self.testbed.settle();
                    self.testbed.send_traffic();
                    self.is_simple &= !self.has_lost_data;
                    self.record_store();
                }
                Event::On(hosts, change) => self.apply(hosts, *change),
                Event::Mistype(host) => {
                    self.is_simple &= host.is_none();
                    self.testbed.mistype(*host);
                }
                Event::BackupTimer => {
                    self.testbed.settle();
                    self.is_simple &= !self.has_lost_data;
                    self.testbed.run(1, &["backup", "--yes"]);
                }
                Event::RepairPass { account, replaces_unreachable } => {
                    self.run_repair_pass(*account, *replaces_unreachable)?;
                }
                Event::SetRetention => self.testbed.set_retention(),
                Event::RestoreKeys(account) => self.restore_keys(*account)?,
                Event::DropV2Data(account) => self.drop_v2_data(*account)?,
                Event::FollowAdvice(account) => self.follow_advice(*account)?,
                Event::Run(invocation) if invocation.line.starts_with("backups ") => self.delete_backups(invocation)?,
                Event::Run(invocation) => self.run(invocation)?,
            }
        }
        Ok(())
    }

    fn record_store(&mut self) {
        match self.testbed.read_stores().as_slice() {
            [] => {}
            [store] => self.acknowledged = Some(store.clone()),
            _ => self.acknowledged = None,
        }
    }

    fn note_abandoned_writes(&mut self, truth: &Truth) {
        for host in &truth.serving {
            self.abandoned.extend(&self.ledger - &truth.disks[host]);
        }
    }

    /// If another history has taken over since the last write, the next command is not to blame for that.
    fn forget_store_of_other_leader(&mut self) {
        let Some(acknowledged) = &self.acknowledged else { return };
        if self.testbed.read_stores().iter().any(|store| store.check_against(acknowledged).is_err()) {
            self.acknowledged = None;
        }
    }

    pub(super) fn violation(&self, rule: Rule, line: &str, evidence: String) -> Violation {
        Violation { rule, line: line.to_owned(), evidence, transcript: self.transcript.clone() }
    }

    fn apply(&mut self, hosts: &[usize], change: Change) {
        let is_possible =
            |host: &usize| change == Change::Heal || self.off.contains(host) == (change == Change::PowerOn);
        let hosts: Vec<usize> = hosts.iter().copied().filter(is_possible).collect();

        if change == Change::Stop {
            self.repairs.note_stop(&hosts, &self.testbed.truth());
        }
        self.repairs.note_change(&hosts, change);

        for host in hosts.iter().filter(|_| change.needs_stop()) {
            self.testbed.apply(*host, Change::Stop);
            self.restored.remove(host);
        }
        for host in &hosts {
            self.testbed.apply(*host, change);
        }

        if change.may_lose_writes() {
            self.acknowledged = None;
        }
        match change {
            Change::PowerOff => self.off.extend(hosts),
            Change::PowerOn => self.off.retain(|host| !hosts.contains(host)),
            Change::Wipe | Change::RollBack => self.has_lost_data = true,
            Change::Restore | Change::RestoreWithNewToken => self.restored.extend(hosts),
            _ => {}
        }
        self.is_simple &= !change.restores()
            && !change.needs_repair()
            && !matches!(change, Change::Isolate | Change::ForceNewCluster | Change::RemoveMember);
        // After a kill, force-new-cluster drops an entry from the WAL that the database keeps. Only a join reveals that.
        self.has_hidden_fault |= matches!(change, Change::Break | Change::ForceNewCluster);
    }

    /// `None`: there is no run to abandon.
    fn command_line(&mut self, Invocation { account, line, .. }: &Invocation) -> Option<String> {
        let line = self.name_backup(*account, line);
        Some(match line.as_str() {
            "health" | "health --accept-state" => line,
            "runs abandon" => {
                let listed = self.testbed.run(*account, &["runs", "list"]).output;
                let is_id = |word: &&str| word.len() == 20 && word.starts_with("20");
                format!("{line} {} --yes", listed.split_whitespace().find(is_id)?)
            }
            _ if line.starts_with("recover --") => {
                self.declared_dead.extend(&self.off);
                let dead: String = self.off.iter().map(|number| format!(" --dead {}", host(*number))).collect();
                format!("{line} --yes{dead}")
            }
            _ => format!("{line} --yes"),
        })
    }

    fn execute(&mut self, invocation: &Invocation, argv: &[&str]) -> Result<Outcome, Violation> {
        let account = invocation.account;
        let Some(change) = invocation.pause_at else { return Ok(self.testbed.run(account, argv)) };
        // The command may have started or replaced members by the time of a pass during its pause.
        self.repairs = RepairLedger::default();

        let plan = invocation.is_killed.then(|| self.testbed.run(account, &[argv, &["--plan"]].concat()));
        let paused = match self.testbed.run_until(account, argv, change) {
            Ok(paused) => paused,
            Err(outcome) => return Ok(outcome),
        };
        if let Some(plan) = plan {
            self.testbed.kill(paused);
            return Ok(Outcome { code: None, ..plan });
        }
        self.play(&invocation.meanwhile)?;
        Ok(self.testbed.finish(paused))
    }

    pub(super) fn run(&mut self, invocation: &Invocation) -> Result<(), Violation> {
        self.testbed.settle();
        let Some(command) = self.command_line(invocation) else { return Ok(()) };

        let before = self.testbed.truth();
        let ledger = self.ledger.clone();
        self.note_abandoned_writes(&before);
        self.forget_store_of_other_leader();
        let saved = if invocation.line.starts_with("clean") { self.testbed.list_saved_writes() } else { Writes::new() };

        self.last = self.execute(invocation, &command.split(' ').collect::<Vec<_>>())?;
        self.transcript += &format!(
            "disks: {:?}, serving: {:?}\n$ etcdops {command}\n{}exit: {:?}\n",
            before.disks, before.serving, self.last.output, self.last.code
        );

        self.testbed.settle();
        let after = self.testbed.truth();

        let case = Case {
            line: &invocation.line,
            outcome: &self.last,
            before: &before,
            after: &after,
            ledger: &ledger,
            late: &(&self.ledger - &ledger),
            abandoned: &self.abandoned,
            declared_dead: &self.declared_dead,
            is_restored: self.restored.len() == self.setup.members && !self.restored.is_subset(&self.off),
            is_disturbed: invocation.pause_at.is_some(),
        };
        let claims_no_loss = case.claims_no_loss();
        let verdict = case
            .judge()
            .and_then(|()| self.check_store(claims_no_loss, before.layout != after.layout))
            .and_then(|()| self.check_saved_writes(&(&saved & &ledger), &after))
            .and_then(|()| self.check_service(invocation, &before, &after));

        self.note_abandoned_writes(&after);
        if before.layout != after.layout || invocation.pause_at.is_some() {
            self.restored.clear();
            self.is_simple = false;
        }
        if before.layout != after.layout || invocation.line == "resume" {
            self.repairs = RepairLedger::default();
        }
        if self.last.code == Some(0) {
            self.succeeded.push(invocation.line.clone());
        }

        verdict.map_err(|(rule, evidence)| self.violation(rule, &invocation.line, evidence))
    }

    fn check_store(&mut self, claims_no_loss: bool, has_changed_hosts: bool) -> Result<(), (Rule, String)> {
        if !claims_no_loss && (has_changed_hosts || !matches!(self.last.code, Some(2..=4 | 10..))) {
            self.acknowledged = None;
        }
        let Some(acknowledged) = self.acknowledged.as_ref().filter(|_| self.last.output.contains("  Data loss  none"))
        else {
            return Ok(());
        };

        match self.testbed.read_stores().as_slice() {
            [store] if claims_no_loss => store.check_against(acknowledged),
            _ => Ok(()),
        }
    }

    fn check_saved_writes(&mut self, saved: &Writes, after: &Truth) -> Result<(), (Rule, String)> {
        let only_saved = saved - &after.on_disks();
        if only_saved.is_empty() {
            return Ok(());
        }

        let deleted = &only_saved - &self.testbed.list_saved_writes();
        if deleted.is_empty() { Ok(()) } else { Err((Rule::DeletedOnlyCopy, format!("{deleted:?}"))) }
    }

    fn check_service(&mut self, invocation: &Invocation, before: &Truth, after: &Truth) -> Result<(), (Rule, String)> {
        let line = invocation.line.as_str();
        let is_done = self.last.code == Some(0);
        if invocation.pause_at.is_some() {
            return Ok(());
        }

        let possible = self.setup.members.min(self.setup.members + 1 - self.off.len());
        if line == "recover --full" && self.is_simple && !(is_done && after.serving.len() == possible) {
            return Err((Rule::NotAtFullStrength, format!("{:?} serve", after.serving)));
        }

        // The restart of one member cannot always bring back a cluster that was down.
        let is_in_service = !before.serving.is_empty() || self.last.output.contains("is healthy");
        if is_done && (line.starts_with("recover") || line.starts_with("restart") && is_in_service) {
            let written = self.testbed.write(1);
            if written.is_empty() {
                return Err((Rule::WriteFails, String::new()));
            }
            self.is_simple &= !self.has_lost_data;
            self.ledger.extend(written);
        }
        Ok(())
    }
}
