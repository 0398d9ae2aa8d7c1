//! A timeline of requests, appended to the file that `ETCDOPS_TRACE` names. It has no request or response bodies.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Instant;

use super::target::parse_target;
use crate::base::secret::redact;
use crate::op::CallTarget;

pub const VARIABLE: &str = "ETCDOPS_TRACE";

/// The file, and when it was opened.
static TRACE: OnceLock<(File, Instant)> = OnceLock::new();

pub fn enable(path: &Path) -> io::Result<()> {
    let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    TRACE.get_or_init(|| (file, Instant::now()));
    Ok(())
}

/// A request in progress. It is written when it is dropped, so that canceled requests appear as well.
pub struct TracedRequest {
    started: Instant,
    description: String,
}

impl TracedRequest {
    /// Returns `None` unless tracing is enabled.
    pub fn start(kind: &str, target: &str, operation: &str) -> Option<Self> {
        TRACE.get()?;
        Some(Self { started: Instant::now(), description: format!("{kind} {target} {operation}") })
    }

    /// A call to a host can take several requests, which are traced where they are sent.
    pub fn for_call(call: &CallTarget) -> Option<Self> {
        TRACE.get()?;
        match call {
            CallTarget::Host { .. } => None,
            CallTarget::Etcd { endpoint, op } => Self::start("etcd", endpoint, op.description()),
            // The path of a webhook is a secret.
            CallTarget::Http(request) => Self::start("http", &parse_target(&request.url).ok()?.url(), &request.method),
            CallTarget::BackupStore(op) => Self::start("store", "-", &op.description()),
            CallTarget::V2(op) => Self::start("etcd", &op.endpoint, op.description()),
            CallTarget::Bastion { .. } => Self::start("local", "-", "run a command of the inventory"),
            CallTarget::Local { .. } => Self::start("local", "-", "run a command of a runbook"),
        }
    }
}

impl Drop for TracedRequest {
    fn drop(&mut self) {
        let Some((file, opened)) = TRACE.get() else { return };
        let start = (self.started - *opened).as_secs_f64();
        let duration = self.started.elapsed().as_secs_f64();
        redact(&mut self.description);
        let line = format!("{start:8.3} {duration:7.3} {}\n", self.description.replace('\n', " "));
        // A full disk must not stop a recovery.
        let _ = (&*file).write_all(line.as_bytes());
    }
}
