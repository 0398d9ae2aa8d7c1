//! The kills and faults that the sweep applies to a run, and the outcomes that it requires.

mod host_faults;
mod ignored;
mod leftover_lock;
mod live_adoption;
mod repeated;

use std::time::Duration;

use crate::world::{InjectedFault, RunStatus, When, World};
use etcdops::base::diff::diff_lines;
use etcdops::engine::event::RunOutcome;
use etcdops::engine::run::confirmation::{QuestionKind, list_questions};
use etcdops::engine::run::driver::RunResult;
use etcdops::engine::run::state::State;

use self::leftover_lock::LeftoverLock;
use etcdops::ui::paint::Paint;
use etcdops::ui::plan_view::{QuestionText, View, short};

use super::harness::{
    Checkpoint, Interruption, MemoryJournal, auto_confirm, continue_run, is_auto_abandoned, is_done,
    restore_checkpoint, run_and_decline, run_or_resume,
};
use super::{SETTLE_TIME, Sweep};

/// The faults to inject at each change. Those without a duration last until the test heals them.
pub(super) const CHANGE_FAULTS: [(When, InjectedFault); 18] = [
    (When::Before, InjectedFault::Refused),
    (When::Before, InjectedFault::NoResponse),
    (When::After, InjectedFault::NoResponse),
    (When::Before, InjectedFault::HostDies(None)),
    (When::After, InjectedFault::HostDies(None)),
    (When::After, InjectedFault::HostDies(Some(Duration::from_secs(20)))),
    (When::Before, InjectedFault::OtherVoterDies(None)),
    (When::After, InjectedFault::OtherVoterDies(None)),
    (When::Before, InjectedFault::CutFromBastion(None)),
    (When::After, InjectedFault::CutFromBastion(None)),
    (When::Before, InjectedFault::CutFromBastion(Some(Duration::from_secs(20)))),
    (When::Before, InjectedFault::Unplugged(None)),
    (When::After, InjectedFault::Unplugged(Some(Duration::from_secs(20)))),
    (When::Before, InjectedFault::DiskFull(None)),
    (When::Before, InjectedFault::SudoRefused(None)),
    (When::Before, InjectedFault::OtherOperator(None)),
    (When::Before, InjectedFault::Killed),
    (When::After, InjectedFault::Killed),
];

const SLOW_CHANGE_DURATION: Duration = Duration::from_secs(3);

impl Sweep<'_> {
    /// Advances to the next case, and returns whether it is in the sample.
    fn sample_next_case(&self) -> bool {
        let number = self.sample_counter.get();
        self.sample_counter.set(number + 1);
        number.is_multiple_of(self.sample_interval)
    }

    /// A run that continues from a checkpoint must end like an uninterrupted run. The other cases rely on this.
    pub(super) fn check_checkpoint_replay(&self) {
        let last = self.checkpoints.len();
        let (world, journal) = self.restore_checkpoint(|number, _| number * 2 < last);
        let result = continue_run(&world, self.confirmation, &journal, Interruption::None);

        let case = "continued from the middle checkpoint";
        if !is_done(result.as_ref()) || world.change_count() + 1 != self.changes.end {
            let text = format!("{result:?} after {} changes, expected {}", world.change_count(), self.changes.end - 1);
            return self.tally.fail(self.scenario, case, &text, Some(&journal));
        }

        self.check_success(&world, &journal, case);
    }

    fn restore_checkpoint(&self, is_early_enough: impl Fn(usize, &Checkpoint) -> bool) -> (World, MemoryJournal) {
        restore_checkpoint(&self.checkpoints, &self.scenario.world, &self.journal, is_early_enough)
    }

    /// Kills a run at one record, and resumes it.
    pub(super) fn check_single_kills(&self) {
        for (position, checkpoint) in self.checkpoints.iter().enumerate().skip(1).filter(|_| self.sample_next_case()) {
            let world = checkpoint.world.fork();
            // Resume half of the runs immediately, and the others after a delay.
            if position % 2 == 0 {
                world.advance(SETTLE_TIME);
            }
            self.check_resume(&world, &self.journal.prefix(position), &format!("killed at record {position}"));
        }
    }

    /// After one Ctrl-C, the run finishes its current call, releases its holds and stops. After two, it stops
    /// immediately, even while it releases a hold.
    ///
    /// `backup-offline` stops etcd temporarily, so it is interrupted at every record instead of a sample.
    pub(super) fn check_ctrl_c(&self) {
        let runs_all_cases = self.scenario.to_string().starts_with("backup-offline");
        for times in [1, 2] {
            for number in (1..self.checkpoints.len()).filter(|_| self.sample_next_case() || runs_all_cases) {
                let (world, journal) = self.restore_checkpoint(|at, _| at <= number);
                let result = continue_run(&world, self.confirmation, &journal, Interruption::CtrlC(number, times));
                let case = format!("Ctrl-C {times} times at record {number}");

                let outcome = result.as_ref().map(|result| result.outcome);
                let mentions_lock = |text: String| text.contains("etcdops runs abandon") && text.contains("lock");
                let is_reported = result.as_ref().is_some_and(|result| mentions_lock(result.text()));
                if !is_reported && !world.hosts_locked_by(&self.plan.run).is_empty() {
                    let text = format!("the result does not say that the hosts stay locked: {result:?}");
                    self.tally.fail(self.scenario, &case, &text, Some(&journal));
                }

                match (outcome, times) {
                    // The interrupt came too late to stop anything.
                    (Some(RunOutcome::Done), _) => self.check_success(&world, &journal, &case),
                    (Some(RunOutcome::Refused), _) => self.check_retry(&world, &case, &LeftoverLock::unjustified()),
                    (Some(RunOutcome::Stopped), _) | (Some(RunOutcome::InDoubt), 2) => {
                        self.check_resume(&world, &journal, &case);
                    }
                    _ => self.tally.fail(self.scenario, &case, &format!("{result:?}"), Some(&journal)),
                }
            }
        }
    }

    /// Declining any prompt must leave the world unchanged.
    pub(super) fn check_declined_prompts(&self) {
        let questions = list_questions(self.plan, &State::default()).len();
        for number in 0..questions {
            self.tally.count_case();
            let world = self.scenario.world.fork();
            let before = world.state_summary();
            let changes = world.change_count();
            let journal = MemoryJournal::default();

            let result = run_and_decline(&world, self.plan, &journal, number);
            let has_started = result.is_some() || !journal.events().is_empty();

            if has_started || world.state_summary() != before || world.change_count() != changes {
                let case = format!("declined at question {number}");
                self.tally.fail(self.scenario, &case, "the run started or changed the world", Some(&journal));
            }
        }
    }

    /// A slow change continues on its host after etcdops is killed. The resumed run must wait for it.
    pub(super) fn check_kills_during_changes(&self) {
        for change in self.changes.clone().filter(|_| self.sample_next_case()) {
            let (world, journal) = self.restore_checkpoint(|_, checkpoint| checkpoint.changes < change);
            world.slow_changes(Some(SLOW_CHANGE_DURATION));
            world.inject(change, When::Before, InjectedFault::Killed);
            let result = continue_run(&world, self.confirmation, &journal, Interruption::None);

            let case = format!("killed in the middle of change {change}, which takes {SLOW_CHANGE_DURATION:?}");
            if is_done(result.as_ref()) {
                self.check_success(&world, &journal, &case);
            } else {
                self.check_resume(&world, &journal, &case);
            }
        }
    }

    /// The bastion is lost with the process. Another bastion adopts the run from a host's copy of the journal.
    pub(super) fn check_adoptions(&self) {
        for (position, checkpoint) in self.checkpoints.iter().enumerate().skip(1).filter(|_| self.sample_next_case()) {
            let world = checkpoint.world.fork();
            let case = format!("killed at record {position}, adopted by another bastion");
            match world.journal_copy(&self.plan.run) {
                Some(copy) => {
                    let journal = MemoryJournal::parse(copy.as_bytes());
                    self.check_resume(&world, &journal, &case);
                }
                // The run has changed only the backup store, which is lost with the bastion.
                None if !self.plan.locks_hosts() => {}
                // No step has started on any host. At most a marker is left, and its journal is lost.
                None => self.check_retry(&world, &case, &LeftoverLock::after_journal_loss(&world, &self.plan.run)),
            }
        }
    }

    /// Injects one fault at one change.
    pub(super) fn check_single_faults(&self) {
        for change in self.changes.clone() {
            for (when, fault) in CHANGE_FAULTS.into_iter().filter(|_| self.sample_next_case()) {
                let (world, journal) = self.restore_checkpoint(|_, checkpoint| checkpoint.changes < change);
                world.inject(change, when, fault);
                let result = continue_run(&world, self.confirmation, &journal, Interruption::None);
                let case = format!("{fault:?} {when:?} change {change}");
                self.heal_and_check(&world, &journal, result.as_ref(), &case, causes_reboot(fault));
            }
        }
    }

    /// Heals the fault. Then resumes the run, or retries the command if the run has changed nothing.
    fn heal_and_check(
        &self,
        world: &World,
        journal: &MemoryJournal,
        result: Option<&RunResult>,
        case: &str,
        rebooted: bool,
    ) {
        let leftover = LeftoverLock::on_unreachable_hosts(world, &self.plan.run, result);
        world.heal_all();
        world.advance(Duration::from_secs(30));

        if rebooted && self.scenario.undone_by_reboot {
            self.check_invariants_only(world, case);
        } else if rebooted && self.is_stranded(world) {
            self.check_stranded(world, journal, case);
        } else if is_done(result) {
            self.check_success(world, journal, case);
        } else if result.is_some_and(|result| result.outcome == RunOutcome::Refused) {
            self.check_retry(world, case, &leftover);
        } else {
            self.check_resume(world, journal, case);
        }
    }

    /// Whether the cluster is stuck between one voter and two.
    ///
    /// Without learners, a single-member cluster has no quorum from the addition of a second voter until that voter
    /// starts. If the first member restarts in between, no member may be able to report the member list. Then no run
    /// can continue, and only `recover` helps.
    fn is_stranded(&self, world: &World) -> bool {
        let members = world.members();
        !self.scenario.version.has_learners()
            && world.leader().is_none()
            && members.len() == 2
            && members.iter().any(|member| !member.has_started())
    }

    /// The resumed run must succeed, or refer the operator to `recover`.
    fn check_stranded(&self, world: &World, journal: &MemoryJournal, case: &str) {
        world.clear_kill();
        let result = run_or_resume(world, self.confirmation, journal, Interruption::None);
        if is_done(result.as_ref()) {
            return self.check_success(world, journal, case);
        }

        self.check_invariants_only(world, case);
        if !journal.text().contains("etcdops recover") {
            let text = format!("the journal does not suggest `recover`: {result:?}");
            self.tally.fail(self.scenario, case, &text, Some(journal));
        }
    }

    /// For cases in which a reboot has undone or blocked the runbook's work, so that the final state cannot be
    /// compared.
    fn check_invariants_only(&self, world: &World, case: &str) {
        self.tally.count_case();
        let violations = world.check_final_state(RunStatus::Unfinished, self.scenario.kept_overrides);
        if !violations.is_empty() {
            self.tally.fail(self.scenario, case, &violations.join("; "), None);
        }
    }

    /// Resumes the run in a new process. It must succeed.
    fn check_resume(&self, world: &World, journal: &MemoryJournal, case: &str) {
        world.clear_kill();
        let result = run_or_resume(world, self.confirmation, journal, Interruption::None);
        if is_done(result.as_ref()) {
            return self.check_success(world, journal, case);
        }

        self.tally.count_case();
        let result = result.expect("the resumed run is not killed");
        let text = format!("resumed: {:?}: {}", result.outcome, result.text());
        self.tally.fail(self.scenario, case, &text, Some(journal));
    }

    /// Retries a command whose first run has changed nothing.
    ///
    /// The first run's marker may block the retry only if `leftover` justifies it. In that case, the error must suggest
    /// the command `runs abandon`.
    fn check_retry(&self, world: &World, case: &str, leftover: &LeftoverLock) {
        world.clear_kill();

        let plan_and_run = |attempt| match self.scenario.job().plan(world, attempt) {
            Ok(plan) => {
                let journal = MemoryJournal::default();
                let result = run_or_resume(world, &auto_confirm(&plan), &journal, Interruption::None);
                Ok((result, journal))
            }
            Err(refusals) => Err(format!("the retry was refused: {refusals:?}")),
        };
        let fail = |text: &str| self.tally.fail(self.scenario, case, text, None);

        let (result, journal) = match plan_and_run(2) {
            Ok(finished) => finished,
            Err(text) => return fail(&text),
        };

        if is_done(result.as_ref()) {
            // A reboot has already done the work. The retry changes nothing, so the old marker does not block it.
            if let Ok(reason) = leftover.reason
                && !world.hosts_locked_by(&self.plan.run).is_empty()
            {
                *self.tally.abandoned.lock().unwrap().entry(reason).or_default() += 1;
                world.abandon(&self.plan.run);
            }
            return self.check_success(world, &journal, case);
        }

        self.tally.count_case();
        let abandon = format!("etcdops runs abandon {}", self.plan.run);
        if !result.as_ref().is_some_and(|result| result.text().contains(&abandon)) {
            return fail(&format!("the retry failed without suggesting `runs abandon`: {result:?}"));
        }
        match leftover.reason {
            Ok(reason) => *self.tally.abandoned.lock().unwrap().entry(reason).or_default() += 1,
            Err(ref reason) => return fail(&format!("the retry is blocked, but {reason}: {result:?}")),
        }

        world.abandon(&self.plan.run);
        match plan_and_run(3) {
            Ok((result, journal)) if is_done(result.as_ref()) => self.compare_final_state(world, &journal, case),
            Ok((result, _)) => fail(&format!("the retry after `runs abandon` failed: {result:?}")),
            Err(text) => fail(&text),
        }
    }

    /// Old members return with their data at one change of a recovery, and the run is resumed.
    ///
    /// It must succeed, or name the host that blocks it. Two clusters may accept writes only if the plan has warned
    /// about those hosts.
    pub(super) fn check_returning_members(&self) {
        if !self.scenario.recovers {
            return;
        }
        for change in self.changes.clone() {
            for fault in [InjectedFault::OldMemberReturns, InjectedFault::OldMembersReturn] {
                if !self.sample_next_case() {
                    continue;
                }

                let (world, journal) = self.restore_checkpoint(|_, checkpoint| checkpoint.changes < change);
                world.inject(change, When::Before, fault);
                let case = format!("{fault:?} before change {change}");
                let mut result = continue_run(&world, self.confirmation, &journal, Interruption::None);

                world.advance(SETTLE_TIME);
                for _ in 0..2 {
                    if !is_done(result.as_ref()) && !is_auto_abandoned(result.as_ref()) {
                        world.clear_kill();
                        result = run_or_resume(&world, self.confirmation, &journal, Interruption::None);
                    }
                }
                world.advance(SETTLE_TIME);

                self.check_outcome_with_returned_members(&world, &journal, result, &case);
            }
        }
    }

    fn check_outcome_with_returned_members(
        &self,
        world: &World,
        journal: &MemoryJournal,
        result: Option<RunResult>,
        case: &str,
    ) {
        self.tally.count_case();
        let mut violations = world.check_final_state(RunStatus::Unfinished, self.scenario.kept_overrides);
        let result = result.expect("the run is not killed");

        let dead = &self.plan.dead;
        let outcome = match (is_done(Some(&result)), world.have_dead_hosts_served()) {
            (true, false) => "done",
            (true, true) => "done while declared-dead hosts served",
            (false, false) => "stopped",
            (false, true) => "stopped while declared-dead hosts served",
        };
        *self.tally.returned.lock().unwrap().entry(outcome).or_default() += 1;

        if world.have_dead_hosts_served() {
            let questions = list_questions(self.plan, &State::default());
            let needs_typed_name = questions.iter().any(|question| matches!(question.kind, QuestionKind::TypedPlan(_)));
            let text = short::render(self.plan, &View::new(1000, Paint::PLAIN), QuestionText::FirstSentence);
            let is_declared =
                |host: &String| text.lines().any(|line| line.contains("You declare") && line.contains(host.as_str()));
            if dead.is_empty() || !needs_typed_name || !dead.iter().all(is_declared) {
                violations
                    .push("two clusters accept writes, but the operator did not confirm the dead hosts".to_owned());
            }

            let warns_of_second_cluster = |checked: &etcdops::engine::plan::types::CheckedCondition| {
                checked.saw.contains("they form a second cluster")
            };
            if !self.plan.requires.iter().any(warns_of_second_cluster) {
                violations.push("declared-dead hosts have served, but the plan did not warn about it".to_owned());
            }
        }

        if is_done(Some(&result)) || result.is_auto_abandoned {
            if world.leader().is_none() {
                violations.push("the run has finished, but there is no leader".to_owned());
            }
        } else {
            let text = journal.text();
            let mut hosts = self.scenario.cluster.hosts.iter().map(|host| host.name.as_str());
            if !hosts.any(|host| text.contains(host)) {
                violations.push("the run has stopped without naming a host".to_owned());
            }
        }

        if !violations.is_empty() {
            let text = format!("{}; {result:?}", violations.join("; "));
            self.tally.fail(self.scenario, case, &text, Some(journal));
        }
    }

    /// Counts a case whose run has succeeded, and checks its final state.
    fn check_success(&self, world: &World, journal: &MemoryJournal, case: &str) {
        self.tally.count_case();
        self.compare_final_state(world, journal, case);
    }

    fn compare_final_state(&self, world: &World, journal: &MemoryJournal, case: &str) {
        world.advance(SETTLE_TIME);
        let mut violations = world.check_final_state(RunStatus::Done, self.scenario.kept_overrides);
        violations.extend(super::hooks::find_violations(journal));

        let actual_state = world.state_summary();
        if actual_state != self.expected_state {
            let difference = diff_lines(&self.expected_state, &actual_state).join("\n");
            violations.push(format!("the final state differs:\n{difference}"));
        }

        if !violations.is_empty() {
            self.tally.fail(self.scenario, case, &violations.join("; "), Some(journal));
        }
    }
}

/// Whether healing the fault reboots a host.
fn causes_reboot(fault: InjectedFault) -> bool {
    matches!(fault, InjectedFault::HostDies(_) | InjectedFault::OtherVoterDies(_))
}
