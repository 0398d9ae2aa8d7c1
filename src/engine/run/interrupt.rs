//! Ctrl-C handling. The first signal stops the run after the current call, and the second aborts it immediately.

use std::sync::atomic::{AtomicU32, Ordering};

use tokio::sync::Notify;

/// Shared by the signal listener and the driver.
#[derive(Debug, Default)]
pub struct Interrupt {
    count: AtomicU32,
    abort: Notify,
}

impl Interrupt {
    /// Registers a Ctrl-C or SIGTERM, and returns the count so far.
    pub fn press(&self) -> u32 {
        let count = self.count.fetch_add(1, Ordering::SeqCst).saturating_add(1);
        if count >= 2 {
            self.abort.notify_waiters();
        }
        count
    }

    /// For a process that runs several simulated commands.
    pub fn reset(&self) {
        self.count.store(0, Ordering::SeqCst);
    }

    pub fn is_stop_requested(&self) -> bool {
        self.count.load(Ordering::SeqCst) >= 1
    }

    pub fn is_abort_requested(&self) -> bool {
        self.count.load(Ordering::SeqCst) >= 2
    }

    /// Waits for the second signal.
    pub async fn wait_for_abort(&self) {
        let notified = self.abort.notified();
        if !self.is_abort_requested() {
            notified.await;
        }
    }
}
