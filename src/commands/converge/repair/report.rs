//! The output and the exit code of a pass.

use std::time::Duration;

use serde_json::{Value, json};

use crate::base::humanize::format_seconds;
use crate::base::id::RunId;
use crate::procedures::repair::decision::{Decision, Policy, Status};
use crate::procedures::repair::remedy::Remedy;
use crate::session::{Exit, Failure};
use crate::ui::Ui;

/// How a pass ends without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Healthy,
    Waiting,
    LeftAlone,
    Planned,
    Repaired,
}

impl Outcome {
    pub(super) fn exit(self) -> Exit {
        match self {
            Self::Healthy | Self::Repaired => Exit::Done,
            Self::Waiting | Self::LeftAlone => Exit::Degraded,
            Self::Planned => Exit::Differs,
        }
    }
}

/// What a pass has found and done so far.
pub(super) struct Report {
    cluster: String,
    policy: Policy,
    pub(super) decisions: Vec<Decision>,
    pub(super) is_stopped: bool,
    /// The host of the broken member, and its remedy.
    pub(super) repair: Option<(String, Remedy)>,
    pub(super) run: Option<RunId>,
}

impl Report {
    pub(super) fn new(cluster: &str, policy: Policy) -> Self {
        Self { cluster: cluster.to_owned(), policy, decisions: Vec::new(), is_stopped: false, repair: None, run: None }
    }

    /// The outcome of a pass that repairs nothing.
    pub(super) fn find_idle_outcome(&self) -> Outcome {
        if self.decisions.is_empty() {
            return Outcome::Healthy;
        }
        let is_waiting = self.decisions.iter().any(|decision| matches!(decision.status, Status::Waiting { .. }));
        if is_waiting { Outcome::Waiting } else { Outcome::LeftAlone }
    }

    pub(super) fn print_decisions(&self, ui: &Ui, is_dry_run: bool) {
        if ui.is_json() {
            return;
        }

        // cron mails any output, so an unattended pass is silent while there is nothing to do.
        if self.decisions.is_empty() {
            let text = format!("All members of {} are up; nothing to repair.", self.cluster);
            if is_dry_run || ui.is_stdout_terminal() { ui.info(&text) } else { ui.detail(&text) }
        }

        for Decision { name, status, .. } in &self.decisions {
            match status {
                Status::LeftAlone(reason) => {
                    ui.warn(&format!("{name} is left alone. {}", reason.text));
                    ui.suggest_next_step(&reason.hint);
                }
                Status::Waiting { broken, broken_for } => ui.warn(&format!(
                    "{} It is known to be down for {}, and is repaired after {}.",
                    broken.kind.describe(name),
                    format_duration(*broken_for),
                    self.policy.after
                )),
                Status::Due { broken, broken_for } => {
                    let down_for = format_duration(*broken_for);
                    ui.info(&format!("{} It has been down for {down_for}.", broken.kind.describe(name)));
                }
            }
        }
    }

    /// After a run, the document is one line, like the events before it.
    pub(super) fn print_json(&self, ui: &Ui, result: &Result<Outcome, Failure>) {
        if !ui.is_json() {
            return;
        }

        let (host, remedy) = self.repair.clone().unzip();
        let action = remedy.as_ref().map(|remedy| if remedy.new_host().is_some() { "replace" } else { "restart" });
        let document = json!({
            "schema": "etcdops/repair/v1",
            "cluster": self.cluster,
            "outcome": self.name_outcome(result),
            "error": result.as_ref().err().map(Failure::one_line),
            "members": self.decisions.iter().map(describe_member).collect::<Vec<_>>(),
            "action": action,
            "host": host,
            "new_host": remedy.as_ref().and_then(Remedy::new_host),
            "run": self.run,
        });
        if self.run.is_some() { ui.json_line(&document) } else { ui.json(&document) }
    }

    fn name_outcome(&self, result: &Result<Outcome, Failure>) -> &'static str {
        match result.as_ref().map_err(|failure| failure.exit) {
            Ok(Outcome::Healthy) => "healthy",
            Ok(Outcome::Waiting) => "waiting",
            Ok(Outcome::LeftAlone) => "left-alone",
            Ok(Outcome::Planned) => "planned",
            Ok(Outcome::Repaired) => "repaired",
            Err(_) if self.is_stopped => "stopped",
            Err(Exit::NoQuorum) => "no-quorum",
            Err(Exit::Unknown) => "unknown",
            Err(Exit::Refused | Exit::Declined | Exit::Usage) => "refused",
            Err(_) => "failed",
        }
    }
}

fn describe_member(Decision { id, name, status }: &Decision) -> Value {
    let (word, reason, broken_for) = match status {
        Status::LeftAlone(reason) => ("left-alone", reason.text.clone(), None),
        Status::Waiting { broken, broken_for } => ("waiting", broken.kind.describe(name), Some(broken_for)),
        Status::Due { broken, broken_for } => ("due", broken.kind.describe(name), Some(broken_for)),
    };
    json!({
        "id": id,
        "host": name,
        "status": word,
        "reason": reason,
        "broken_seconds": broken_for.map(Duration::as_secs),
    })
}

fn format_duration(duration: Duration) -> String {
    format_seconds(i64::try_from(duration.as_secs()).unwrap_or(i64::MAX))
}
