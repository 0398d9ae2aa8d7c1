//! Lends the terminal to a login. The command keeps running, and its output is printed afterwards.

use std::sync::Arc;

use tokio::sync::MutexGuard;

use super::{OutputKind, Ui, lock};

pub(super) enum DeferredOutput {
    Stdout { bytes: Vec<u8>, kind: OutputKind },
    Stderr(Vec<u8>),
}

pub struct Suspension<'a> {
    /// Writes to the terminal in the meantime.
    pub ui: Arc<Ui>,
    suspended: &'a Ui,
    _terminal: MutexGuard<'a, ()>,
}

impl Ui {
    /// Waits until no other question is open.
    pub async fn lock_terminal(&self) -> MutexGuard<'_, ()> {
        self.terminal.lock().await
    }

    pub async fn suspend(&self) -> Suspension<'_> {
        let terminal = self.lock_terminal().await;
        self.end_preview();
        self.bars.hide();
        *lock(&self.deferred) = Some(Vec::new());
        Suspension { ui: Self::new(self.options), suspended: self, _terminal: terminal }
    }
}

impl Drop for Suspension<'_> {
    fn drop(&mut self) {
        let ui = self.suspended;
        let deferred = lock(&ui.deferred).take().unwrap_or_default();

        for output in deferred {
            match output {
                DeferredOutput::Stdout { bytes, kind } => ui.write_stdout(&bytes, kind),
                DeferredOutput::Stderr(bytes) => ui.write_stderr(&bytes),
            }
        }
        ui.bars.reveal(ui.screen, &ui.stderr);
    }
}
