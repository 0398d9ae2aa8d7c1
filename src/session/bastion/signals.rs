//! Signal handling. During a run, the first Ctrl-C or a hangup stops after the current call, and a second Ctrl-C stops
//! immediately. Polling commands exit on the first signal.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::engine::run::interrupt::Interrupt;
use crate::ui::Ui;

static SHARED: OnceLock<Arc<Interrupt>> = OnceLock::new();

/// The command is a service that goes on between its runs, and reports its own end.
static IS_SERVICE: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shutdown {
    /// Ctrl-C.
    ByOperator,
    Other,
}

/// For a service: listens from now on, in the background.
pub(crate) fn watch_for_shutdown() -> watch::Receiver<Option<Shutdown>> {
    IS_SERVICE.store(true, Ordering::Relaxed);
    let (sender, receiver) = watch::channel(None);
    tokio::spawn(async move { sender.send_replace(Some(wait_for_signal().await)) });
    receiver
}

/// Resolves on SIGINT, SIGTERM or SIGHUP.
pub(crate) async fn wait_for_shutdown() {
    wait_for_signal().await;
}

async fn wait_for_signal() -> Shutdown {
    let wait = |kind: SignalKind| async move {
        match signal(kind) {
            Ok(mut signals) => {
                signals.recv().await;
            }
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        () = wait(SignalKind::interrupt()) => Shutdown::ByOperator,
        () = wait(SignalKind::terminate()) => Shutdown::Other,
        () = wait(SignalKind::hangup()) => Shutdown::Other,
    }
}

/// Resolves on the next Ctrl-C, or at once if the operator has asked to stop now. Until a run starts, Ctrl-C ends the
/// process instead.
pub(in crate::session) async fn wait_for_further_signal() {
    match SHARED.get() {
        Some(interrupt) if interrupt.is_abort_requested() => {}
        Some(_) => wait_for_shutdown().await,
        None => std::future::pending().await,
    }
}

/// Listens from now on, in the background. All runs of a command share the result: a Ctrl-C between two of them stops the second one.
pub(crate) fn listen(ui: &Arc<Ui>) -> Arc<Interrupt> {
    Arc::clone(SHARED.get_or_init(|| install_handlers(ui)))
}

/// The Ctrl-C of this process, once a run has started.
pub(crate) fn find_interrupt() -> Option<&'static Interrupt> {
    SHARED.get().map(Arc::as_ref)
}

pub(in crate::session) fn has_run_started() -> bool {
    SHARED.get().is_some()
}

fn install_handlers(ui: &Arc<Ui>) -> Arc<Interrupt> {
    let interrupt = Arc::new(Interrupt::default());
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()] {
        let Ok(mut signals) = signal(kind) else { continue };
        let interrupt = Arc::clone(&interrupt);
        let ui = Arc::clone(ui);
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                if kind == SignalKind::hangup() {
                    // The terminal is gone; a change under way is completed.
                    if !interrupt.is_stop_requested() {
                        interrupt.press();
                    }
                    continue;
                }
                if interrupt.press() == 1 && !IS_SERVICE.load(Ordering::Relaxed) {
                    ui.warn("stopping after the current step. Press Ctrl-C again to stop now, which leaves its outcome unknown.");
                }
            }
        });
    }
    interrupt
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::OutputOptions;

    #[tokio::test]
    async fn a_ctrl_c_between_two_runs_stops_the_second_one() {
        let ui = Ui::new(OutputOptions::default());
        listen(&ui).press();
        assert!(listen(&ui).is_stop_requested());
    }
}
