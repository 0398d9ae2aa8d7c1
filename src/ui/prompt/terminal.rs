//! The terminal during a question. dialoguer waits for keys without a time limit, so it runs in a thread of its own.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use console::Term;
use rustix::termios::{OptionalActions, QueueSelector, Termios, tcflush, tcgetattr, tcsetattr};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{MutexGuard, oneshot};

use super::{NoTerminal, Reply};

/// The terminal itself, even if stdin is a pipe: a pipe cannot answer.
pub(super) struct Terminal<'a> {
    file: File,
    /// It cannot move its cursor.
    dumb: bool,
    _lock: MutexGuard<'a, ()>,
}

impl<'a> Terminal<'a> {
    /// Questions are drawn on stderr: if that is not a terminal, they cannot be seen.
    pub(super) fn open(dumb: bool, lock: MutexGuard<'a, ()>) -> Result<Self, NoTerminal> {
        if !crate::ui::can_prompt() {
            return Err(NoTerminal);
        }
        let file = File::open("/dev/tty").map_err(|_| NoTerminal)?;
        Ok(Self { file, dumb, _lock: lock })
    }

    /// Asks with dialoguer. Ctrl-C ends the question, not the program.
    pub(super) async fn ask<T: Send + 'static>(
        &self,
        timeout: Duration,
        question: impl FnOnce(&Term) -> dialoguer::Result<T> + Send + 'static,
    ) -> Reply<T> {
        // The handler is installed before the question is shown: Ctrl-C may come at any time after that.
        let (Ok(open), Ok(mut interrupts)) = (OpenQuestion::new(self), signal(SignalKind::interrupt())) else {
            return Reply::Canceled;
        };
        let Ok(input) = self.file.try_clone() else {
            return Reply::Canceled;
        };

        let writer = QuestionWriter { closed: Arc::clone(&open.closed), dumb: self.dumb };
        let saved_modes = Arc::clone(&open.saved_modes);
        let (answer, answered) = oneshot::channel();
        std::thread::spawn(move || {
            let answered = question(&Term::read_write_pair(input, writer));
            if answer.send(answered).is_err() {
                // The answer came too late. dialoguer has set the terminal back to the modes during the question.
                saved_modes.restore();
            }
        });

        tokio::select! {
            reply = wait_for_reply(timeout, answered) => reply,
            _ = interrupts.recv() => Reply::Canceled,
        }
    }
}

pub(super) async fn wait_for_reply<T>(
    timeout: Duration,
    answered: oneshot::Receiver<dialoguer::Result<T>>,
) -> Reply<T> {
    match tokio::time::timeout(timeout, answered).await {
        Ok(Ok(Ok(answer))) => Reply::Answer(answer),
        Ok(_) => Reply::Canceled,
        Err(_) => Reply::TimedOut,
    }
}

/// An open question. Input that was typed before it is discarded, and keys are not shown before dialoguer has read them.
struct OpenQuestion {
    saved_modes: Arc<SavedModes>,
    closed: Arc<AtomicBool>,
    dumb: bool,
}

impl OpenQuestion {
    fn new(terminal: &Terminal<'_>) -> io::Result<Self> {
        let file = terminal.file.try_clone()?;
        let before = tcgetattr(&file)?;
        let mut raw_modes = before.clone();
        raw_modes.make_raw();
        raw_modes.output_modes = before.output_modes;
        tcflush(&file, QueueSelector::IFlush)?;
        tcsetattr(&file, OptionalActions::Now, &raw_modes)?;
        Ok(Self {
            saved_modes: Arc::new(SavedModes { file, modes: before }),
            closed: Arc::default(),
            dumb: terminal.dumb,
        })
    }
}

impl Drop for OpenQuestion {
    fn drop(&mut self) {
        self.closed.store(true, Ordering::Relaxed);
        self.saved_modes.restore();
        if !self.dumb {
            let _ = Term::stderr().show_cursor();
        }
    }
}

/// The terminal's modes before the question.
struct SavedModes {
    file: File,
    modes: Termios,
}

impl SavedModes {
    fn restore(&self) {
        let _ = tcsetattr(&self.file, OptionalActions::Now, &self.modes);
    }
}

/// Draws the question on stderr, until it is closed.
#[derive(Debug)]
struct QuestionWriter {
    closed: Arc<AtomicBool>,
    dumb: bool,
}

impl Write for QuestionWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.closed.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if self.dumb {
            let text = String::from_utf8_lossy(bytes);
            io::stderr().write_all(console::strip_ansi_codes(&text).as_bytes())?;
        } else {
            io::stderr().write_all(bytes)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

impl AsRawFd for QuestionWriter {
    fn as_raw_fd(&self) -> RawFd {
        io::stderr().as_raw_fd()
    }
}
