//! Reports the progress and output of a call, and checks its exit status.

use std::sync::PoisonError;

use super::CallExecutor;
use crate::engine::event::EventKind;
use crate::op::host::{HostOp, HostResponse};
use crate::op::local::LocalCommand;
use crate::op::{Call, CallError, CallTarget, Fault, ProgressSink, Reply, THIS_MACHINE};

impl ProgressSink for CallExecutor<'_, '_, '_> {
    fn bytes(&self, done: u64, total: Option<u64>) {
        if !self.is_progress_due(done, total) {
            return;
        }
        let step = self.step.path.clone();
        let host = self.call.host.clone();
        self.driver.recorder.show(EventKind::Progress { step, host, done, total });
    }

    fn line(&self, text: &str) {
        let step = self.step.path.clone();
        let host = self.call.host.clone();
        self.driver.recorder.show(EventKind::Output { step, host, line: text.to_owned() });
    }
}

/// The shortest time between two progress messages. The last one is always shown.
const MIN_PROGRESS_INTERVAL: jiff::SignedDuration = jiff::SignedDuration::from_millis(200);

impl CallExecutor<'_, '_, '_> {
    fn is_progress_due(&self, done: u64, total: Option<u64>) -> bool {
        let now = self.driver.transport.now();
        let mut last = self.last_progress_at.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = total == Some(done) || last.is_none_or(|last| now.duration_since(last) >= MIN_PROGRESS_INTERVAL);
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}

/// Turns a non-zero exit status into an error.
pub(super) fn check_exit_status(
    reply: Result<Reply, CallError>,
    call: &Call,
    what: &str,
    place: &str,
) -> Result<Reply, CallError> {
    match (reply?, &call.to) {
        (Reply::Host(HostResponse::CommandOutput(ran)), CallTarget::Host { op: HostOp::Run(_), .. })
            if ran.code != 0 =>
        {
            Err(CallError::new(Fault::Refused, what, place, ran.failure_message()))
        }
        (Reply::CommandOutput(ran), CallTarget::Bastion { .. }) if ran.code != 0 => {
            Err(CallError::new(Fault::Refused, what, THIS_MACHINE, ran.failure_message()))
        }
        (Reply::CommandOutput(ran), CallTarget::Local { .. }) if ran.code != 0 => {
            Err(LocalCommand::failure(ran.failure_message()))
        }
        (reply, _) => Ok(reply),
    }
}
