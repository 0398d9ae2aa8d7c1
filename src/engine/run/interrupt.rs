//! Ctrl-C handling. The first signal stops the run after the current call, and the second aborts it immediately.

use std::sync::atomic::{AtomicU32, Ordering};

use tokio::sync::Notify;

/// Shared by the signal listener and the driver.
#[derive(Debug, Default)]
pub struct Interrupt {
    count: AtomicU32,
    now: Notify,
}

impl Interrupt {
    /// Registers a Ctrl-C or SIGTERM, and returns the count so far.
    pub fn press(&self) -> u32 {
        let count = self.count.fetch_add(1, Ordering::SeqCst).saturating_add(1);
        if count >= 2 {
            self.now.notify_waiters();
        }
        count
    }

    pub fn stop_after_this(&self) -> bool {
        self.count.load(Ordering::SeqCst) >= 1
    }

    pub fn stop_now(&self) -> bool {
        self.count.load(Ordering::SeqCst) >= 2
    }

    /// Waits for the second signal.
    pub async fn twice(&self) {
        let notified = self.now.notified();
        if !self.stop_now() {
            notified.await;
        }
    }
}
