//! Describes another run that has locked a host, and suggests the commands that unlock it.

use super::driver::RunResult;
use super::lock::{self, LockError};
use super::operator;
use super::recorder::Recorder;
use super::store::{Store, StoredRun};
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::id::RunId;
use crate::base::join::join_all;
use crate::cluster::old_data_place::OldDataPlace;
use crate::cluster::runs::summary::{RestoreRevert, RunSummary};
use crate::engine::event::{EventKind, RunOutcome};
use crate::op::host::Marker;
use crate::op::{self};
use crate::transport::{Transport, query_host};

/// The state of another run, according to its journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunProgress {
    /// Its process is running on this machine.
    Running,
    /// It has ended, or was cut off before its first change, and holds nothing.
    Finished,
    /// It has failed, was stopped, or could not clean up, and holds nothing: it blocks no other run, and can be resumed.
    Resumable,
    /// It is unfinished, and blocks other runs for these reasons.
    Unfinished(Vec<String>),
    /// Its process may still be running on another machine.
    Elsewhere,
    /// No reachable host has its journal. It has just started, or was killed before its first change.
    Unrecorded,
}

impl RunProgress {
    /// Whether only its marker remains, which the next run removes.
    pub fn blocks_nothing(&self) -> bool {
        matches!(self, Self::Finished | Self::Resumable)
    }
}

/// A run that has a marker on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherRun {
    pub run: RunId,
    pub progress: RunProgress,
    /// The host to pass to `--from`, or `None` if this machine has the journal.
    pub from: Option<String>,
    pub revert: Option<RestoreRevert>,
}

impl OtherRun {
    pub fn from_stored(stored: &StoredRun) -> Self {
        Self::from_summary(&stored.summary(), None)
    }

    /// `from` is the host that provided the summary, or `None` for a local run.
    pub fn from_summary(summary: &RunSummary, from: Option<String>) -> Self {
        Self { run: summary.run.clone(), progress: classify_progress(summary), from, revert: summary.progress.revert }
    }

    /// Looks up the run of a marker. Uses the local journal `own` if it is current, and otherwise the copies on
    /// `hosts`, which must start with the marker's host.
    pub async fn find(marker: &Marker, own: Option<StoredRun>, hosts: &[&str], transport: &dyn Transport) -> Self {
        // The local journal is outdated if another account or machine has resumed the run.
        if let Some(stored) = &own
            && has_written_marker(stored, marker)
        {
            return Self::from_stored(stored);
        }

        let run = marker.run.clone();
        let copies = fetch_journal_copies(&run, hosts, transport).await;

        // With `--from` the longest copy counts, whichever host is named.
        let longest = copies.iter().max_by_key(|copy| copy.stored.state.last_seq);
        if let (Some(first), Some(longest)) = (copies.first(), longest) {
            let found = Self::from_summary(&longest.stored.summary(), Some(first.host.to_owned()));
            return Self { progress: classify_copy(&longest.stored), ..found };
        }

        if own.is_some() {
            return Self { run, progress: RunProgress::Elsewhere, from: None, revert: None };
        }
        Self { run, progress: RunProgress::Unrecorded, from: hosts.first().copied().map(str::to_owned), revert: None }
    }

    /// Whether the local journal shows that the run's marker is stale.
    pub fn is_known_stale(&self) -> bool {
        self.progress.blocks_nothing() && self.from.is_none()
    }

    fn command(&self, name: &'static str) -> Command {
        let from = self.from.iter().flat_map(|host| ["--from", host]);
        etcdops(name).arg(self.run.to_string()).args(from)
    }

    /// Completes a sentence that starts with the run's name.
    pub fn describe_state(&self) -> String {
        match &self.progress {
            RunProgress::Running => "is running on this machine".to_owned(),
            RunProgress::Finished => "has finished, but its lock remains".to_owned(),
            RunProgress::Resumable => "did not finish and can be resumed".to_owned(),
            RunProgress::Unfinished(holds) => format!("is unfinished ({})", holds.join("; ")),
            RunProgress::Elsewhere => "may be running on another machine".to_owned(),
            RunProgress::Unrecorded => "has just started, or was killed before its first change".to_owned(),
        }
    }

    /// The suggested commands, one per line, in order of preference.
    pub fn hint(&self) -> Hint {
        let resume = self.command("resume");
        let abandon = self.command("runs abandon");

        let has_ended = matches!(self.progress, RunProgress::Resumable | RunProgress::Unfinished(_));
        if has_ended && let Some(revert) = self.revert {
            return suggest_revert(revert, abandon).or(Hint::when("finish the restore", resume));
        }

        match &self.progress {
            // `runs show` would fail, because another account has the journal.
            RunProgress::Running if self.from.is_some() => {
                Hint::text("wait for the run, or interrupt it with Ctrl-C in its terminal")
            }
            RunProgress::Running => etcdops("runs show").arg(self.run.to_string()).arg("--follow").into(),
            RunProgress::Finished => abandon.into(),
            RunProgress::Resumable => Hint::from(resume).or(Hint::when("abandon the run", abandon)),
            RunProgress::Unfinished(_) => Hint::from(resume).otherwise(Hint::when("if it cannot be resumed", abandon)),
            RunProgress::Elsewhere => {
                Hint::when("if it is no longer running", resume).or(Hint::when("abandon the run", abandon))
            }
            RunProgress::Unrecorded => Hint::when("if it is no longer running", abandon),
        }
    }
}

/// `abandon`: the command that abandons the run.
pub fn suggest_revert(revert: RestoreRevert, abandon: Command) -> Hint {
    let start = etcdops("recover").arg("--start");
    let restore = etcdops("recover").arg("--from-backup").placeholder("NAME");
    match revert {
        RestoreRevert::Abandon => Hint::when("to keep the current data", abandon),
        RestoreRevert::Start => Hint::when("to go back to the data from before the restore", start),
        RestoreRevert::PutBack { cluster } => {
            let put_back = etcdops("recover").args(["--put-back", "--of-cluster", &cluster.to_string()]);
            Hint::when("to go back to the data from before the restore", put_back)
                .otherwise(Hint::when("if no directory was renamed yet", start))
        }
        RestoreRevert::SaveOldData => {
            let save = etcdops("clean").args(["--all-hosts", "--old-data-to"]).arg(OldDataPlace::BackupStore);
            Hint::when("to go back, save the data from before the restore", save)
                .line(Hint::after("then restore the newest of those backups", restore))
        }
        RestoreRevert::RestoreOldData => {
            Hint::text("to go back, find the backup or archive of the old data that --old-data-to has made")
                .and_run(restore)
        }
    }
}

/// Whether the journal has a record of the process that wrote the marker.
fn has_written_marker(stored: &StoredRun, marker: &Marker) -> bool {
    stored.events.iter().any(|event| match &event.kind {
        EventKind::Created { operator, .. } | EventKind::Resumed { operator, .. } => {
            operator.attempt() == marker.attempt()
        }
        _ => false,
    })
}

/// A host's copy may lack the last records, so it shows a finished run only if it has the run's end.
fn classify_copy(copy: &StoredRun) -> RunProgress {
    match classify_progress(&copy.summary()) {
        RunProgress::Finished if !copy.state.has_ended() => RunProgress::Elsewhere,
        progress => progress,
    }
}

fn classify_progress(summary: &RunSummary) -> RunProgress {
    let state = &summary.progress;
    let mut holds = state.holds.clone();
    if state.ended.is_none() && !state.abandoned {
        match operator::is_process_alive(&summary.operator) {
            Some(true) => return RunProgress::Running,
            None => return RunProgress::Elsewhere,
            Some(false) if state.changes_began && holds.is_empty() => {
                holds.push("its process was killed".to_owned());
            }
            Some(false) => {}
        }
    }

    if !holds.is_empty() {
        return RunProgress::Unfinished(holds);
    }

    // A reverted stop can be resumed, but that must not be recommended: it would cost the quorum again.
    let is_over = summary.is_closed() || !state.changes_began || state.reverted_stop;
    if is_over { RunProgress::Finished } else { RunProgress::Resumable }
}

/// An earlier run of a saved plan, which prevents running the plan again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierRun {
    pub text: String,
    pub hint: Hint,
}

impl EarlierRun {
    /// Returns `None` for a refused run, which changed nothing. `from` is the host that provided the journal, unless it
    /// is local.
    pub fn from_stored(stored: &StoredRun, from: Option<&str>) -> Option<Self> {
        let run = &stored.id;
        let state = &stored.state;
        let who = state.operator.as_ref().map_or_default(|by| format!(" by {}", by.who));
        let show = match from {
            Some(_) => etcdops("health"),
            None => etcdops("runs show").arg(run),
        };

        let (how, command) = match state.ended {
            _ if state.abandoned => ("was already started and abandoned", show),
            Some(RunOutcome::Refused) => return None,
            Some(RunOutcome::Done) => ("was already applied", show),
            _ => {
                let from = from.into_iter().flat_map(|host| ["--from", host]);
                ("was already started and is unfinished", etcdops("resume").arg(run).args(from))
            }
        };
        Some(Self { text: format!("this plan {how} (run {run}{who})"), hint: command.into() })
    }

    /// Searches the journal copies on these hosts, because another account or machine may have run the plan.
    pub async fn find_on_hosts(run: &RunId, hosts: &[&str], transport: &dyn Transport) -> Option<Self> {
        let copies = fetch_journal_copies(run, hosts, transport).await;
        copies.iter().find_map(|copy| Self::from_stored(&copy.stored, Some(copy.host)))
    }
}

/// A run according to the copy of its journal on a host.
struct JournalCopy<'h> {
    host: &'h str,
    stored: StoredRun,
}

/// Unreachable hosts are skipped.
async fn fetch_journal_copies<'h>(run: &RunId, hosts: &[&'h str], transport: &dyn Transport) -> Vec<JournalCopy<'h>> {
    let copies = join_all(hosts.iter().map(|&host| fetch_journal_copy(run, host, transport))).await;
    copies.into_iter().flatten().collect()
}

async fn fetch_journal_copy<'h>(run: &RunId, host: &'h str, transport: &dyn Transport) -> Option<JournalCopy<'h>> {
    let text = query_host(host, op::ReadJournal { run: run.clone() }, transport, lock::MARKER_TIMEOUT).await.ok()??;
    Some(JournalCopy { host, stored: Store::parse_journal(&text).ok()? })
}

pub(super) async fn find_lock_holder(host: &str, marker: &Marker, recorder: &Recorder<'_>) -> OtherRun {
    let plan = recorder.plan;
    let transport = recorder.transport;

    let mut hosts = vec![host];
    for other in &plan.cluster.hosts {
        let name = &other.name;
        if name != host && !plan.dead.contains(name) && !lock::is_unresponsive(plan, transport, name) {
            hosts.push(name);
        }
    }

    OtherRun::find(marker, recorder.load_other_run(&marker.run), &hosts, transport).await
}

/// Why the hosts could not be locked, with the commands that free them.
pub(super) async fn explain_lock_error(error: &LockError, recorder: &Recorder<'_>) -> RunResult {
    let ending = RunResult::new(RunOutcome::Refused, error.to_string());
    match error {
        LockError::HeldByOtherRun { host, marker } => {
            let other = find_lock_holder(host, marker, recorder).await;
            let ending = ending.causes([format!("That run {}.", other.describe_state())]);
            ending.hint(other.hint())
        }
        LockError::Failed { hint, .. } => ending.hint(hint),
        LockError::Unreadable { .. } => ending,
    }
}
