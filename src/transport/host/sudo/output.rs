//! Reads the output of sudo until it asks a question, starts the shell or exits.

use std::time::Duration;

use tokio::io::AsyncReadExt;

use crate::transport::host::wire::{Pipes, Tty, hello_line, last_line};

/// Replaces sudo's own prompt, which a site can change.
pub(super) const PASSWORD_PROMPT: &str = "etcdops-password:";

/// Any other incomplete line is a prompt if nothing follows it for this long.
const PROMPT_PAUSE: Duration = Duration::from_millis(400);
const MAX_BYTES: usize = 64 * 1024;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Event {
    Started,
    Exited,
    Prompt(String),
    Silence,
}

#[derive(Default)]
struct Stream {
    bytes: Vec<u8>,
    has_ended: bool,
}

impl Stream {
    fn append(&mut self, bytes: &[u8]) {
        self.has_ended = bytes.is_empty();
        self.bytes.extend_from_slice(bytes);
        self.bytes.drain(..self.bytes.len().saturating_sub(MAX_BYTES));
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).replace('\r', "")
    }
}

pub(super) struct SudoOutput {
    hello: String,
    pid_label: String,
    tty: Tty,
    stdout: Stream,
    stderr: Stream,
    pub(super) pid: Option<u32>,
}

impl SudoOutput {
    pub(super) fn new(nonce: &str, tty: Tty) -> Self {
        let pid_label = format!("pid-{nonce} ");
        Self {
            hello: hello_line(nonce),
            pid_label,
            tty,
            stdout: Stream::default(),
            stderr: Stream::default(),
            pid: None,
        }
    }

    pub(super) async fn next_event(&mut self, pipes: &mut Pipes) -> Event {
        let mut from_stdout = vec![0; 4096];
        let mut from_stderr = vec![0; 4096];

        loop {
            let mut is_silent = false;
            tokio::select! {
                biased;
                count = pipes.stdout.read(&mut from_stdout), if !self.stdout.has_ended => {
                    self.stdout.append(&from_stdout[..count.unwrap_or(0)]);
                }
                count = pipes.stderr.read(&mut from_stderr), if !self.stderr.has_ended => {
                    self.stderr.append(&from_stderr[..count.unwrap_or(0)]);
                }
                () = tokio::time::sleep(PROMPT_PAUSE) => is_silent = true,
            }

            if self.stdout.text().contains(&self.hello) {
                return Event::Started;
            }
            self.read_pid();
            if self.stdout.has_ended && (self.stderr.has_ended || is_silent) {
                return Event::Exited;
            }

            match self.incomplete_line() {
                Some(line) if is_silent || line == PASSWORD_PROMPT || line.ends_with("] Password:") => {
                    return Event::Prompt(line);
                }
                _ if is_silent => return Event::Silence,
                _ => {}
            }
        }
    }

    /// Also drops what the user's profile has printed.
    fn read_pid(&mut self) {
        let text = self.prompt_stream().text();
        let Some((pid, rest)) = text.split_once(&self.pid_label).and_then(|(_, rest)| rest.split_once('\n')) else {
            return;
        };

        self.pid = pid.parse().ok();
        let prompts = if self.tty == Tty::Yes { &mut self.stdout } else { &mut self.stderr };
        prompts.bytes = rest.into();
    }

    fn prompt_stream(&self) -> &Stream {
        if self.tty == Tty::Yes { &self.stdout } else { &self.stderr }
    }

    fn incomplete_line(&self) -> Option<String> {
        let text = self.prompt_stream().text();
        let line = text.rsplit('\n').next()?.trim();

        // sudo writes each of its warnings in several parts.
        (self.pid.is_some() && !line.is_empty() && !line.starts_with("sudo")).then(|| line.to_owned())
    }

    /// The complete lines of sudo and PAM since the last question.
    pub(super) fn lines(&self) -> Vec<String> {
        if self.pid.is_none() {
            return Vec::new();
        }

        let text = self.prompt_stream().text();
        let complete = text.rsplit_once('\n').map_or("", |(complete, _)| complete);
        complete.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }

    pub(super) fn clear(&mut self) {
        self.stdout.bytes.clear();
        self.stderr.bytes.clear();
    }

    pub(super) fn error_text(&self) -> String {
        self.prompt_stream().text().trim().to_owned()
    }

    pub(super) fn last_printed_line(&self) -> String {
        last_line(&self.stdout.bytes)
    }
}
