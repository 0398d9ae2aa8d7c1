//! Removes secrets from the responses of hosts, etcd and commands, before anything is shown, recorded or copied. No other module does.

use crate::base::secret::redact;
use crate::op::host::{DetachedState, HostResponse, PodState};
use crate::op::{CallError, ProgressSink, Reply};

/// Only messages are changed; files, settings and data are passed on as they are.
pub(crate) fn redact_response(response: &mut Result<Reply, CallError>) {
    match response {
        Err(error) => {
            redact(&mut error.operation);
            redact(&mut error.message);
        }
        Ok(
            Reply::CommandOutput(output)
            | Reply::Host(HostResponse::CommandOutput(output) | HostResponse::Detached(DetachedState::Ended(output))),
        ) => {
            redact(&mut output.stdout);
            redact(&mut output.stderr);
        }
        Ok(Reply::Host(HostResponse::Log(log))) => log.lines.iter_mut().for_each(redact),
        Ok(Reply::Host(HostResponse::Service(service))) => {
            service.logs.last.iter_mut().chain(&mut service.logs.previous).for_each(redact);
        }
        Ok(Reply::Host(HostResponse::RecentLog(log))) => log.lines.iter_mut().for_each(|line| redact(&mut line.text)),
        Ok(Reply::Host(HostResponse::Pod(PodState::Exited(exit)))) => exit.log.iter_mut().for_each(redact),
        Ok(Reply::Http(response)) => redact(&mut response.body),
        Ok(Reply::Host(_) | Reply::Etcd(_) | Reply::BackupStore(_) | Reply::V2(_)) => {}
    }
}

/// Removes secrets from progress messages.
pub(crate) struct RedactingSink<'a>(pub(crate) &'a dyn ProgressSink);

impl ProgressSink for RedactingSink<'_> {
    fn bytes(&self, done: u64, total: Option<u64>) {
        self.0.bytes(done, total);
    }

    fn line(&self, text: &str) {
        let mut text = text.to_owned();
        redact(&mut text);
        self.0.line(&text);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::base::secret::{Secret, register};
    use crate::op::Fault;
    use crate::op::host::{LogState, RunOutput};
    use crate::op::http::HttpResponse;

    #[derive(Default)]
    struct Lines(Mutex<Vec<String>>);

    impl ProgressSink for Lines {
        fn bytes(&self, _done: u64, _total: Option<u64>) {}

        fn line(&self, text: &str) {
            self.0.lock().unwrap().push(text.to_owned());
        }
    }

    #[test]
    fn responses_contain_no_secrets() {
        register(None, &Secret::new("hunter\"2".to_owned()));
        let text = || "as root: hunter\"2, \"hunter\\\"2\"".to_owned();
        let output = || RunOutput { code: 0, stdout: text(), stderr: text() };
        let ended = DetachedState::Ended(output());
        let responses = [
            Ok(Reply::CommandOutput(output())),
            Ok(Reply::Host(HostResponse::CommandOutput(output()))),
            Ok(Reply::Host(HostResponse::Detached(ended))),
            Ok(Reply::Host(HostResponse::Log(LogState { lines: vec![text()], ..LogState::default() }))),
            Ok(Reply::Http(HttpResponse { status: 200, body: text() })),
            Err(CallError::new(Fault::Refused, text(), "h", text())),
        ];
        for mut message in responses {
            redact_response(&mut message);
            let shown = format!("{message:?}");
            assert!(!shown.contains("hunter") && shown.contains("as root: ****"), "{shown}");
        }
        let lines = Lines::default();
        RedactingSink(&lines).line(&text());
        assert_eq!(*lines.0.lock().unwrap(), ["as root: ****, \"****\""]);
    }
}
