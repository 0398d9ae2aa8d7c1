//! The time limit of streams: they may take any time, as long as data keeps coming, from the first request to the last byte.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Notify;

use crate::base::duration::format_elapsed;
use crate::base::timeouts::timeout;
use crate::op::{Fault, ProgressSink};
use crate::transport::dial::{SharedNotes, timeout_error};
use crate::transport::target::DialError;

/// No data has arrived within the time limit.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Stalled;

/// Notices incoming data, and passes the progress on.
pub(super) struct StallDetector<'a> {
    watch: &'a dyn ProgressSink,
    data_arrived: Notify,
    has_started: AtomicBool,
}

impl ProgressSink for StallDetector<'_> {
    fn bytes(&self, done: u64, total: Option<u64>) {
        self.has_started.store(true, Ordering::Relaxed);
        self.data_arrived.notify_one();
        self.watch.bytes(done, total);
    }

    fn line(&self, text: &str) {
        self.watch.line(text);
    }
}

impl<'a> StallDetector<'a> {
    pub(super) fn new(watch: &'a dyn ProgressSink) -> Self {
        Self { watch, data_arrived: Notify::new(), has_started: AtomicBool::new(false) }
    }

    pub(super) async fn run_until_stalled<T>(
        &self,
        limit: Duration,
        call: impl Future<Output = T>,
    ) -> Result<T, Stalled> {
        let mut call = pin!(call);
        loop {
            tokio::select! {
                biased;
                output = &mut call => return Ok(output),
                arrival = timeout(limit, self.data_arrived.notified()) => arrival.map_err(|_| Stalled)?,
            }
        }
    }

    pub(super) fn stall_error(&self, notes: &SharedNotes, limit: Duration) -> DialError {
        if self.has_started.load(Ordering::Relaxed) {
            let text = format!("the stream stalled: nothing came for {}", format_elapsed(limit));
            return DialError::new(Fault::Timeout, text);
        }
        timeout_error(notes, limit)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::net::TcpListener;
    use std::sync::Arc;

    use super::*;
    use crate::cluster::host::{Route, TlsFiles};
    use crate::op::{EtcdOp, NoProgress};
    use crate::transport::dial::Dialer;
    use crate::transport::etcd::Etcd;
    use crate::transport::tls::Tls;

    /// Long enough for everything that must happen within it on a busy machine.
    const LIMIT: Duration = Duration::from_secs(2);

    #[tokio::test]
    async fn a_snapshot_that_never_begins_times_out() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", silent.local_addr().unwrap());
        let dialer = Dialer::new(Tls::load(&TlsFiles::default()).unwrap(), Route::Direct, None);
        let etcd = Etcd { stall_timeout: LIMIT, ..Etcd::new(Arc::new(dialer), None) };
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("snapshot.db");
        let op = EtcdOp::Snapshot { path: file.display().to_string() };
        let error = etcd.perform(&endpoint, &op, LIMIT, &NoProgress).await.unwrap_err();
        assert_eq!(error.fault, Fault::NoResponse, "{error:?}");
        assert_eq!(file.metadata().unwrap().len(), 0, "the caller's file is empty");
    }

    #[tokio::test]
    async fn a_stream_may_continue_as_long_as_data_comes() {
        let detector = StallDetector::new(&NoProgress);
        let steady = async {
            // Longer than the limit in all.
            for done in 0..12 {
                detector.bytes(done, None);
                tokio::time::sleep(LIMIT / 10).await;
            }
        };
        assert_eq!(detector.run_until_stalled(LIMIT, steady).await, Ok(()));
        let stalled = async {
            detector.bytes(12, None);
            pending::<()>().await;
        };
        assert_eq!(detector.run_until_stalled(LIMIT, stalled).await, Err(Stalled));
        let reason = detector.stall_error(&SharedNotes::default(), LIMIT);
        assert!(reason.message.starts_with("the stream stalled"), "{reason:?}");
    }
}
