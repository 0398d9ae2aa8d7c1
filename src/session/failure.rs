//! Command errors, and the exit codes that tell whether the cluster was changed.

use crate::base::hint::Hint;
use crate::base::machine::NeedsLinux;
use crate::op::CallError;
use crate::procedures::recovery::planner::HostFault;
use crate::ui::Ui;
use crate::ui::error_view::{Details, ErrorView};

/// The documented exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Done; healthy.
    Done,
    /// A step failed, changes were made; resumable.
    Failed,
    /// Usage or configuration.
    Usage,
    /// Refused or unreachable; nothing changed by this command.
    Refused,
    /// Declined by the operator; nothing changed.
    Declined,
    /// Stopped after changes began; resumable.
    Stopped,
    /// The outcome of a change is unknown. Check the cluster before continuing.
    InDoubt,
    /// `converge --plan`: the cluster is not as the inventory declares it, or a repair is due.
    Differs,
    Degraded,
    NoQuorum,
    /// The cluster's state could not be determined.
    Unknown,
    /// A bug in etcdops.
    Bug,
    /// A monitoring plugin's code, 0 to 3.
    Nagios(u8),
}

impl Exit {
    pub const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Refused => 3,
            Self::Declined => 4,
            Self::Stopped => 5,
            Self::InDoubt => 6,
            Self::Differs => 7,
            Self::Degraded => 10,
            Self::NoQuorum => 11,
            Self::Unknown => 12,
            Self::Bug => 70,
            Self::Nagios(code) => code,
        }
    }

    #[must_use]
    pub fn most_severe(self, other: Self) -> Self {
        if other.severity() > self.severity() { other } else { self }
    }

    /// Bugs rank highest, then unfinished changes, then refusals, then health results.
    const fn severity(self) -> u8 {
        match self {
            Self::Bug => 100,
            Self::InDoubt => 90,
            Self::Failed => 80,
            Self::Stopped => 70,
            Self::Usage => 62,
            Self::Refused => 61,
            Self::Declined => 60,
            Self::NoQuorum => 32,
            Self::Unknown => 31,
            Self::Degraded | Self::Differs => 30,
            Self::Nagios(code) => 10 + code,
            Self::Done => 0,
        }
    }
}

/// Why no cluster could be selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoCluster {
    NoneConfigured,
    /// The inventory has several clusters, and none was named.
    Ambiguous,
}

/// The message that `main` prints for a failed command: one message, its causes, one hint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub exit: Exit,
    /// What failed and on which host, or which request was refused.
    pub message: String,
    /// The underlying causes, outermost first and without duplicates.
    pub causes: Vec<String>,
    /// The exact next command, or what to do.
    pub hint: Option<Hint>,
    /// An annotated source excerpt, printed verbatim before the message.
    pub snippet: Option<String>,
    /// Set if the command failed because it has no cluster to work on.
    pub no_cluster: Option<NoCluster>,
    /// The data has changed since the confirmation. Nothing was replaced, so a new plan can follow.
    pub needs_new_plan: bool,
    /// The run waits at a manual step, and has not failed.
    pub is_paused: bool,
    /// A run has ended with this failure, after it began its changes.
    pub has_run_record: bool,
    /// Empty unless the failure is the refusal of a plan.
    pub findings: Box<PlanFindings>,
}

/// What the checks of a refused plan have found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanFindings {
    /// The causes without which the message is incomplete: the list of several problems, and the lines to change by hand.
    pub essential_causes: Vec<String>,
    /// A host that `--dead` names has responded.
    pub is_dead_host_alive: bool,
    /// Certificates must be issued, the CA key is nowhere, and nothing else refuses the plan.
    pub lacks_only_ca_key: bool,
    pub unfit_hosts: Vec<HostFault>,
}

impl Failure {
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self {
            exit,
            message: message.into(),
            causes: Vec::new(),
            hint: None,
            snippet: None,
            no_cluster: None,
            needs_new_plan: false,
            is_paused: false,
            has_run_record: false,
            findings: Box::default(),
        }
    }

    /// Wrong usage or configuration (2).
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(Exit::Usage, message)
    }

    /// No cluster could be selected (2).
    pub fn no_cluster(reason: NoCluster) -> Self {
        let message = match reason {
            NoCluster::NoneConfigured => "no cluster is configured",
            NoCluster::Ambiguous => "no cluster selected: the inventory has more than one",
        };
        Self { no_cluster: Some(reason), ..Self::usage(message) }
    }

    /// Refused or unreachable, nothing changed (3).
    pub fn refused(message: impl Into<String>) -> Self {
        Self::new(Exit::Refused, message)
    }

    /// An internal error (70).
    pub fn bug(message: impl Into<String>) -> Self {
        Self::new(Exit::Bug, message)
    }

    #[must_use]
    pub fn cause(mut self, cause: impl Into<String>) -> Self {
        self.causes.push(cause.into());
        self
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<Hint>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    #[must_use]
    pub fn maybe_hint(self, hint: Option<impl Into<Hint>>) -> Self {
        match hint {
            Some(hint) => self.hint(hint),
            None => self,
        }
    }

    #[must_use]
    pub fn snippet(mut self, text: impl Into<String>) -> Self {
        self.snippet = Some(text.into());
        self
    }

    pub fn show(&self, ui: &Ui) {
        if self.exit == Exit::Bug {
            ui.report_bug(&self.message);
            return;
        }

        let view = ErrorView {
            what: &self.message,
            causes: &self.causes,
            hint: self.hint.as_ref(),
            exhibit: self.snippet.as_deref(),
        };
        match self.exit {
            _ if self.is_paused => ui.report_pause(view),
            // Its hint lists the correct forms of a command.
            Exit::Usage => ui.error(view),
            _ if self.has_run_record => ui.error_with_next_step(view, Details::InRunRecord),
            _ => ui.error_with_next_step(view, Details::InVerboseOutput),
        }
    }

    pub fn hint_text(&self) -> Option<String> {
        self.hint.as_ref().map(Hint::to_string)
    }

    /// The message and its causes on one line.
    pub fn one_line(&self) -> String {
        let parts = std::iter::once(&self.message).chain(&self.causes);
        parts.map(String::as_str).collect::<Vec<_>>().join(": ")
    }

    /// The error with its chain of sources.
    pub fn from_error(exit: Exit, error: &dyn std::error::Error) -> Self {
        let mut failure = Self::new(exit, error.to_string());
        let mut source = error.source();
        while let Some(inner) = source {
            let cause = inner.to_string();
            let last = failure.causes.last().unwrap_or(&failure.message);
            if !last.contains(&cause) {
                failure.causes.push(cause);
            }
            source = inner.source();
        }
        failure
    }
}

impl From<NeedsLinux> for Failure {
    fn from(error: NeedsLinux) -> Self {
        Self::refused(format!("cannot run on this machine: {error}")).hint(NeedsLinux::HINT)
    }
}

impl From<CallError> for Failure {
    /// For read-only commands: nothing was changed. Failures of a run's steps are reported by the run itself.
    fn from(error: CallError) -> Self {
        Self::refused(format!("cannot {} on {}", error.operation, error.target))
            .cause(&error.message)
            .maybe_hint(error.next_step())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::Symptom;
    use crate::op::Fault;

    #[test]
    fn the_more_severe_exit_code_wins() {
        let order = [Exit::Bug, Exit::InDoubt, Exit::Failed, Exit::Stopped, Exit::Usage, Exit::NoQuorum, Exit::Done];
        for (index, worse) in order.iter().enumerate() {
            for milder in &order[index..] {
                assert_eq!(worse.most_severe(*milder), *worse);
                assert_eq!(milder.most_severe(*worse), *worse);
            }
        }
    }

    #[test]
    fn no_cause_repeats_the_message() {
        #[derive(Debug, thiserror::Error)]
        #[error("cannot read it: {0}")]
        struct Outer(#[source] std::io::Error);
        let error = Outer(std::io::ErrorKind::PermissionDenied.into());
        let failure = Failure::from_error(Exit::Usage, &error);
        assert_eq!((failure.message.as_str(), failure.causes.len()), ("cannot read it: permission denied", 0));
    }

    #[test]
    fn a_call_error_has_operation_place_cause_and_hint() {
        let error = CallError::new(Fault::Timeout, "read the member list", "etcd-1", "no answer within 5s");
        let failure = Failure::from(error);
        assert_eq!(failure.exit, Exit::Refused);
        assert_eq!(failure.message, "cannot read the member list on etcd-1");
        assert_eq!(failure.causes, ["no answer within 5s"]);
        assert!(failure.hint.is_some());
    }

    #[test]
    fn ssh_denial_gets_no_etcd_password_hint() {
        let denied = CallError::new(Fault::Auth, "look", "etcd-1", "denied");
        assert!(Failure::from(denied.clone()).hint_text().unwrap().contains("--password-file"));
        assert_eq!(Failure::from(denied.with_symptom(Symptom::SshDenied)).hint, None);
    }
}
