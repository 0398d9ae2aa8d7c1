//! Single keys from the terminal, without echo, for commands that keep updating the screen.

use std::fs::File;
use std::io::{IsTerminal, Read};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr};

use super::Ui;

const POLL: Duration = Duration::from_millis(50);

/// Resolves when `q` is pressed, and never without a terminal. The terminal is restored when the future ends or is dropped.
pub async fn wait_for_quit(ui: &Ui) {
    let Some(mut keys) = Keys::open() else { return std::future::pending().await };
    loop {
        let terminal = ui.lock_terminal().await;
        if keys.read_pressed().iter().any(|key| key.eq_ignore_ascii_case(&b'q')) {
            return;
        }
        drop(terminal);
        tokio::time::sleep(POLL).await;
    }
}

/// Whether this process can read the terminal without being suspended.
pub fn is_foreground_job() -> bool {
    Keys::open().is_some_and(|keys| keys.is_in_foreground())
}

/// Whether the output goes to a program such as `less`, which reads single keys. It would get part of an answer.
pub fn is_read_by_pager() -> bool {
    if std::io::stdout().is_terminal() {
        return false;
    }
    let modes = Keys::open().and_then(|keys| tcgetattr(&keys.terminal).ok());
    modes.is_some_and(|modes| !modes.local_modes.contains(LocalModes::ICANON))
}

struct Keys {
    terminal: File,
    /// The modes to restore, once they have been changed.
    saved_modes: Option<Termios>,
}

impl Keys {
    fn open() -> Option<Self> {
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let terminal = rustix::fs::open("/dev/tty", flags, Mode::empty()).ok()?;
        Some(Self { terminal: terminal.into(), saved_modes: None })
    }

    /// The kernel stops a background job that reads the terminal or changes its modes.
    fn is_in_foreground(&self) -> bool {
        tcgetpgrp(&self.terminal).is_ok_and(|group| group == rustix::process::getpgrp())
    }

    /// The keys since the last call.
    fn read_pressed(&mut self) -> Vec<u8> {
        if !self.is_in_foreground() {
            return Vec::new();
        }
        // Checked each time, because the shell resets the modes after Ctrl-Z.
        let line_modes = LocalModes::ICANON | LocalModes::ECHO;
        if let Ok(mut modes) = tcgetattr(&self.terminal)
            && modes.local_modes.intersects(line_modes)
        {
            self.saved_modes = Some(modes.clone());
            modes.local_modes.remove(line_modes);
            modes.special_codes[SpecialCodeIndex::VMIN] = 1;
            modes.special_codes[SpecialCodeIndex::VTIME] = 0;
            let _ = tcsetattr(&self.terminal, OptionalActions::Now, &modes);
        }
        let mut keys = [0; 64];
        let count = self.terminal.read(&mut keys).unwrap_or(0);
        keys[..count].to_vec()
    }
}

impl Drop for Keys {
    fn drop(&mut self) {
        if let Some(saved_modes) = self.saved_modes.as_ref().filter(|_| self.is_in_foreground()) {
            let _ = tcsetattr(&self.terminal, OptionalActions::Now, saved_modes);
        }
    }
}
