//! One operation on one host: its script, the exchange, and the meaning of the reply.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::SemaphorePermit;

use super::frame::Frame;
use super::inspection::{AGE_BEFORE_CHANGE, AGE_OF_PARALLEL_QUERIES, AGE_WITHIN_PLAN};
use super::shell::{Feed, Payload, Scripts};
use super::wire::encoding::{EncodedScript, NO_GZIP};
use super::wire::{Exchange, ExchangeError, ExchangeOutcome, Flow, explain_missing_shell};
use super::{HostCall, ScriptVariables, local, revert_timer, ssh, sudo};
use crate::base::clock;
use crate::base::timeouts::{self, Instant};
use crate::host::inspection;
use crate::host::settings::ConfigState;
use crate::op::host::script::Script;
use crate::op::host::{
    CertificatesState, ClockState, DetachedState, HostOp, HostResponse, Inspection, RunOutput, Tag, certificates,
    marker,
};
use crate::op::{self, CallError, Fault, HostQuery};
use crate::transport::trace::TracedRequest;

/// Bookkeeping is done in place, and an inspection of the service does not show it.
pub(super) fn is_bookkeeping(op: &HostOp) -> bool {
    matches!(op, HostOp::WriteMarker(_) | HostOp::ClearMarker(_) | HostOp::AppendJournal(_))
}

impl HostCall<'_> {
    pub(super) fn scripts(&self) -> Scripts<'_> {
        Scripts { host: &self.state.host, cluster: &self.cluster.name }
    }

    pub(super) fn error(&self, fault: Fault, message: impl Into<String>) -> CallError {
        CallError::new(fault, &self.description, &self.state.host.name, message)
    }

    /// An error of a request that was never sent to the host.
    pub(super) fn not_sent_error(&self, fault: Fault, reason: impl Into<String>) -> CallError {
        ssh::not_sent_error(fault, &self.description, &self.state.host.name, reason)
    }

    pub(super) fn remaining_time(&self) -> Duration {
        let deadline = self.deadline + Duration::from_millis(self.queued_ms.load(Ordering::Relaxed));
        deadline - Instant::now()
    }

    pub(super) async fn perform(&self, op: &HostOp, tag: Option<&Tag>) -> Result<HostResponse, CallError> {
        let values = self.prepare_variables(op).await?;
        // Counted before and after the change, so that no inspection from during the change is reused.
        let changes = u64::from(self.is_change && !is_bookkeeping(op));
        self.state.change_count.fetch_add(changes, Ordering::Relaxed);
        let response = self.execute(op, tag, &values).await;
        self.state.change_count.fetch_add(changes, Ordering::Relaxed);
        response
    }

    async fn execute(
        &self,
        op: &HostOp,
        tag: Option<&Tag>,
        values: &ScriptVariables,
    ) -> Result<HostResponse, CallError> {
        match tag {
            Some(tag) if self.is_change && !is_bookkeeping(op) => self.run_detached(op, tag, values).await,
            _ => {
                let script = self.scripts().build_direct(op, values);
                let frame = if op.is_brief() { self.run_batched(script).await? } else { self.run(script).await? };
                op.parse_response(&frame).map_err(|reason| self.error(Fault::InvalidResponse, reason))
            }
        }
    }

    /// Shell variables whose values depend on an inspection of the service.
    async fn prepare_variables(&self, op: &HostOp) -> Result<ScriptVariables, CallError> {
        let values = match (op, op.inspection()) {
            (HostOp::ArmRevertTimer(revert_timer), _) => {
                let service = self.inspect_or_reuse(AGE_BEFORE_CHANGE).await?;
                let sent = ("sent", clock::now().as_second().to_string());
                let values = revert_timer::list_variables(self.scripts(), &service, revert_timer);
                values.map(|values| [values, vec![sent]].concat())
            }
            (_, Some(Inspection::Simultaneous)) => {
                op.script_variables(&self.state.host, &self.inspect_or_reuse(AGE_OF_PARALLEL_QUERIES).await?)
            }
            (_, Some(Inspection::Recent)) => {
                op.script_variables(&self.state.host, &self.inspect_or_reuse(AGE_BEFORE_CHANGE).await?)
            }
            (_, Some(Inspection::Earlier)) => {
                op.script_variables(&self.state.host, &self.inspect_or_reuse(AGE_WITHIN_PLAN).await?)
            }
            (_, None) => Ok(ScriptVariables::new()),
        };
        values.map_err(|reason| self.not_sent_error(Fault::Refused, reason))
    }

    /// Whether nothing was started under this tag yet: then the files that the change reads must be sent first.
    pub(super) async fn is_not_started(&self, tag: Option<&Tag>) -> Result<bool, CallError> {
        let Some(tag) = tag else { return Ok(true) };
        let query = op::Detached { tag: tag.clone() };
        let frame = self.exchange(self.scripts().build_direct(&query.into(), &ScriptVariables::new())).await?;
        Ok(frame.text("state").as_deref() == Some("absent"))
    }

    async fn run_detached(&self, op: &HostOp, tag: &Tag, values: &ScriptVariables) -> Result<HostResponse, CallError> {
        // The host reports "still running" shortly before our time limit.
        let wait_seconds = self.remaining_time().saturating_sub(Duration::from_millis(500)).as_secs().max(1);
        let frame = self.run(self.scripts().build_detached(op, tag, values, wait_seconds)).await?;
        match op::Detached::parse_response(&frame).map_err(|reason| self.error(Fault::InvalidResponse, reason))? {
            DetachedState::Ended(ran) => {
                let (response, frame) =
                    parse_detached(op, ran).map_err(|reason| self.error(Fault::InvalidResponse, reason))?;
                self.check_frame(&frame)?;
                Ok(response)
            }
            DetachedState::Running { seconds } => {
                Err(self.error(Fault::Timeout, format!("it still runs on the host, for {seconds} s now")))
            }
            DetachedState::Absent => Err(self.not_sent_error(Fault::Unsupported, "it could not be started")),
            DetachedState::Vanished => Err(self
                .error(Fault::ConnectionLost, "it was started and broke off without a trace; the host was restarted?")),
        }
    }

    pub(super) async fn measure_clock(&self) -> Result<HostResponse, CallError> {
        let script = self.scripts().build_direct(&op::Clock.into(), &ScriptVariables::new());
        // The first exchange may have to connect; only the second is timed.
        self.exchange(script.clone()).await?;
        let before = std::time::Instant::now();
        let began = clock::now();
        let frame = self.exchange(script).await?;
        let round_trip_ms = before.elapsed().as_secs_f64() * 1000.0;
        let host_nanos: Option<i128> = frame.number("nanos");
        let host_nanos =
            host_nanos.ok_or_else(|| self.error(Fault::InvalidResponse, "the host's `date` shows no nanoseconds"))?;
        let offset_ms = to_milliseconds(host_nanos - began.as_nanosecond()) - round_trip_ms / 2.0;
        Ok(HostResponse::Clock(ClockState { round_trip_ms, offset_ms }))
    }

    pub(super) async fn read_certificates(&self) -> Result<HostResponse, CallError> {
        // The first query is a check of the plan, and may share its inspection. Later ones must see changed settings.
        let is_repeated = self.state.has_read_certificates.swap(true, Ordering::Relaxed);
        let service =
            self.inspect_or_reuse(if is_repeated { AGE_OF_PARALLEL_QUERIES } else { AGE_WITHIN_PLAN }).await?;
        let named = certificates::list_certificate_files(&service);
        let script = self.scripts().build_direct(&op::Certificates.into(), &certificates::script_variables(&named));
        let frame = self.run_batched(script).await?;
        let add_service_files = |state: CertificatesState| CertificatesState {
            now: state.now,
            files: [state.files, certificates::list_client_certificates(&service)].concat(),
            unusable: certificates::find_unusable_files(&service),
        };
        certificates::parse_response(&named, &service.config.settings, &frame)
            .map(add_service_files)
            .map(HostResponse::Certificates)
            .ok_or_else(|| self.error(Fault::InvalidResponse, "the host's `date` shows no time"))
    }

    pub(super) async fn read_config(&self) -> Result<ConfigState, CallError> {
        let frame =
            self.run_batched(self.scripts().build_direct(&op::ReadConfig.into(), &ScriptVariables::new())).await?;
        Ok(inspection::parse_config(&self.state.host, &frame))
    }

    /// Fails if the script reported a fault, or exited with an error.
    pub(super) fn check_frame(&self, frame: &Frame) -> Result<(), CallError> {
        if let Some(fault) = frame.text("fault") {
            let fault = serde_json::from_value(serde_json::Value::String(fault)).unwrap_or(Fault::Refused);
            let mut message = frame.text("message").unwrap_or_default();
            if let Some(held) = frame.text("held") {
                message = marker::describe_marker_holder(&held);
            }
            return Err(self.error(fault, message.trim()));
        }
        match frame.status {
            0 => Ok(()),
            124 | 137 | 143 => Err(self.error(Fault::Timeout, "the host did not come to an end in time")),
            status => Err(self.error(Fault::Refused, format!("the host's shell exited with status {status}"))),
        }
    }

    /// Runs a step that changes nothing and reads no input.
    pub(super) async fn run_query(&self, step: &Script) -> Result<Frame, CallError> {
        self.run(self.scripts().build_step(step, Feed::Lifeline)).await
    }

    /// Sends the script and reads the reply. A fault that the script reports is an error.
    pub(super) async fn run(&self, script: Result<Payload, String>) -> Result<Frame, CallError> {
        let frame = self.exchange(script).await?;
        self.check_frame(&frame)?;
        Ok(frame)
    }

    /// Like `run`, but leaves it to the caller to check the reply.
    pub(super) async fn exchange(&self, script: Result<Payload, String>) -> Result<Frame, CallError> {
        self.exchange_with(script, &Flow::Nothing).await
    }

    pub(super) async fn exchange_with(&self, script: Result<Payload, String>, flow: &Flow) -> Result<Frame, CallError> {
        let script = script.map_err(|reason| self.not_sent_error(Fault::Unsupported, reason))?;
        let _slot = self.acquire_slot().await?;
        let _traced = TracedRequest::start("host", &self.state.host.name, &self.description);
        let sent = AtomicBool::new(false);
        match timeouts::timeout(self.remaining_time(), self.exchange_in_slot(&script, flow, &sent)).await {
            Ok(response) => {
                self.state.response_count.fetch_add(u64::from(response.is_ok()), Ordering::Relaxed);
                response
            }
            Err(_) => Err(self.timeout_error(sent.load(Ordering::Relaxed))),
        }
    }

    fn timeout_error(&self, is_sent: bool) -> CallError {
        match self.state.ssh.as_ref().and_then(ssh::Connection::find_obstacle) {
            Some(obstacle) if !is_sent => self.login_error(obstacle),
            _ => CallError { maybe_done: self.is_change && is_sent, ..self.error(Fault::Timeout, "timed out") },
        }
    }

    /// Waits for a free slot of the host. Earlier calls free theirs within their own time limits, so this keeps waiting as long as the host
    /// responds to them: a host under load takes long for many queries.
    async fn acquire_slot(&self) -> Result<SemaphorePermit<'_>, CallError> {
        let begun = Instant::now();
        let timeout = self.remaining_time();
        let mut next = pin!(self.state.slots.acquire());
        let slot = loop {
            let before = self.state.response_count.load(Ordering::Relaxed);
            let slot = timeouts::timeout(timeout, next.as_mut()).await;
            if slot.is_ok() || self.state.response_count.load(Ordering::Relaxed) == before {
                break slot;
            }
        };
        let waited = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.queued_ms.fetch_add(waited, Ordering::Relaxed);
        match slot {
            Ok(Ok(slot)) => Ok(slot),
            Ok(Err(error)) => Err(self.not_sent_error(Fault::Unsupported, error.to_string())),
            Err(_) => Err(self.not_sent_error(Fault::Timeout, "other calls to the host took too long")),
        }
    }

    async fn exchange_in_slot(&self, script: &Payload, flow: &Flow, sent: &AtomicBool) -> Result<Frame, CallError> {
        let state = self.state;
        if local::is_powered_off(&state.host) {
            return Err(self.not_sent_error(Fault::Connect, "the host is powered off"));
        }

        // The data of a flow cannot be sent again if the host turns out to have no gzip.
        let mut may_compress = matches!(flow, Flow::Nothing) && state.compresses_scripts.load(Ordering::Relaxed);
        let mut exchange = Exchange {
            script,
            encoded: EncodedScript::new(&script.text, may_compress),
            flow,
            nonce: generate_nonce(),
            timeout_seconds: self.remaining_time().as_secs().max(1) + 1,
            sent,
        };

        let mut has_retried_sudo = false;
        loop {
            let shell = Box::pin(self.acquire_shell()).await?;
            let was_idle = shell.responded_at.is_some();
            if self.checks.is_some_and(timeouts::Freshness::is_lost) {
                state.shells.keep(shell);
                return Err(CallError::checks_outdated(&self.description, &state.host.name));
            }

            let ExchangeOutcome { response, idle_shell } = exchange.run(shell).await;
            if may_compress && response.as_ref().is_ok_and(|frame| frame.bytes(NO_GZIP).is_some()) {
                may_compress = false;
                state.compresses_scripts.store(false, Ordering::Relaxed);
                exchange.encoded = EncodedScript::new(&script.text, false);
                continue;
            }

            if let Some(shell) = idle_shell {
                state.shells.keep(shell);
            }
            match response {
                // The idle shell had ended, so another one is used.
                Err(ExchangeError::NotStarted(_)) if was_idle => {}
                // sudo's timestamp has expired, or its rules have changed.
                Err(ExchangeError::NotStarted(message))
                    if sudo::needs_authentication(&message) && !has_retried_sudo =>
                {
                    state.shells.forget_sudo_mode();
                    has_retried_sudo = true;
                    if !matches!(flow, Flow::Nothing) {
                        return Err(self.not_sent_error(Fault::Sudo, message));
                    }
                }
                response => return response.map_err(|error| self.call_error(error)),
            }
        }
    }

    fn call_error(&self, error: ExchangeError) -> CallError {
        match error {
            ExchangeError::NotStarted(message) => {
                self.login_error(sudo::explain_refusal(&message).unwrap_or_else(|| explain_missing_shell(message)))
            }
            ExchangeError::Disconnected => CallError {
                maybe_done: self.is_change,
                ..self.error(Fault::ConnectionLost, "the connection ended in the middle")
            },
            ExchangeError::Malformed(reason) => self.error(Fault::InvalidResponse, reason),
            ExchangeError::Incomplete(reason) => {
                CallError { maybe_done: self.is_change, ..self.error(Fault::Refused, reason) }
            }
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "a difference of clocks needs no 53 bits")]
fn to_milliseconds(nanoseconds: i128) -> f64 {
    nanoseconds as f64 / 1_000_000.0
}

/// A random number that marks the reply in the output of the shell.
pub(super) fn generate_nonce() -> String {
    let draw = || RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", draw(), draw())
}

/// The records that a detached change wrote. The command of a runbook writes none, and is a response whatever its status.
fn parse_detached(op: &HostOp, ran: RunOutput) -> Result<(HostResponse, Frame), String> {
    if matches!(op, HostOp::Run(_)) {
        return Ok((HostResponse::CommandOutput(ran), Frame::default()));
    }
    let framed = format!("{}\nend detached {}\n", ran.stdout, ran.code);
    let frame =
        Frame::parse(framed.as_bytes(), "detached").map_err(|error| format!("{error}; {}", ran.stderr.trim()))?;
    Ok((HostResponse::Done, frame))
}
