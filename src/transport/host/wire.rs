//! One exchange with a shell, over ssh or on this machine: sends the script and reads the reply.

pub(super) mod encoding;
mod outflow;

use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use memchr::memmem;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Mutex, mpsc, watch};

use self::encoding::EncodedScript;
use self::outflow::Outflow;
use super::frame::{Frame, FrameError};
use super::script::BOOTSTRAP;
use super::shell::{Feed, Payload};
use super::sudo;
use crate::base::quote::{join, quote};
use crate::base::secret::Secret;

/// The longest reply of a script, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 * 1024 * 1024;
const LONGEST_ERROR: usize = 64 * 1024;

/// Decodes its first argument, which `portable` has encoded, and runs it with the other arguments.
const DECODE: &str = r#"b=$1; shift; eval "$(printf %b "$b")""#;

/// The three streams of a shell, and its process.
pub(super) struct Pipes {
    /// The nonce of its first exchange, if it has responded and waits for another script.
    pub(super) first: Option<String>,
    pub(super) stdin: Box<Input>,
    pub(super) stdout: Box<dyn AsyncRead + Send + Unpin>,
    pub(super) stderr: Box<dyn AsyncRead + Send + Unpin>,
    /// Owns the process, and waits for its exit code. A lost connection has none.
    pub(super) exit_code: BoxFuture<'static, Option<i32>>,
}

/// The input of a shell.
pub(super) type Input = dyn AsyncWrite + Send + Unpin;

/// Data besides the script and its reply, in portions.
pub(super) enum Flow {
    Nothing,
    /// The script reads it from its input, which ends with the last portion.
    In(Mutex<mpsc::Receiver<Vec<u8>>>),
    /// The script writes it, and first says how many bytes there are.
    Out(mpsc::Sender<Portion>),
    Both(Mutex<mpsc::Receiver<Vec<u8>>>, mpsc::Sender<Portion>),
}

/// Bytes of a flow, and the uncompressed length of the whole flow.
pub(super) type Portion = (Vec<u8>, u64);

/// How the shell becomes root.
#[derive(Clone, Copy)]
pub(super) enum Sudo<'a> {
    No,
    /// With `sudo -n`, which asks for no password.
    Silent,
    Password(&'a Secret<String>),
}

/// One script to send.
pub(super) struct Exchange<'a> {
    pub(super) script: &'a Payload,
    pub(super) encoded: EncodedScript,
    pub(super) flow: &'a Flow,
    pub(super) sudo: Sudo<'a>,
    /// Marks the reply in the output of the shell.
    pub(super) nonce: String,
    /// The host ends a query itself after this many seconds.
    pub(super) limit: u64,
    /// Set when the script may have started.
    pub(super) sent: &'a AtomicBool,
}

/// Why there is no reply.
#[derive(Debug)]
pub(super) enum ExchangeError {
    /// sudo refused, with this message.
    Sudo(String),
    /// The shell did not start; its output.
    NotStarted(String),
    Disconnected,
    Malformed(String),
    /// Fewer bytes came than the script had announced.
    Incomplete(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WireStage {
    Quiet,
    /// sudo has asked for the password this many times.
    Asked(usize),
    Begun,
}

/// Encodes what login shells treat differently inside quotes: csh allows no line break there and replaces `!`, fish halves backslashes.
fn portable(script: &str) -> String {
    let letter = |c: char| match c {
        '\n' | '!' | '\'' | '\\' => format!("\\0{:03o}", u32::from(c)),
        c => c.to_string(),
    };
    script.chars().map(letter).collect()
}

impl Exchange<'_> {
    /// No other script can follow one that reads its input to the end. Nor one that writes a flow: if it writes too little, only the end of
    /// the shell shows that.
    fn is_last(&self) -> bool {
        !matches!(self.flow, Flow::Nothing)
    }

    /// The arguments of the bootstrap script: nonce, lengths of the script's parts, what follows it, time limit.
    fn head(&self) -> [String; 4] {
        let follows = match &self.script.feed {
            _ if self.is_last() => "rest".to_owned(),
            Feed::Bytes(bytes) => bytes.len().to_string(),
            Feed::Lifeline => "look".to_owned(),
        };
        [self.nonce.clone(), self.encoded.lengths.clone(), follows, self.limit.to_string()]
    }

    /// The command line for the host's login shell.
    pub(super) fn command_line(&self) -> String {
        let head = self.head();
        let bootstrap = portable(BOOTSTRAP);
        let argv = ["sh", "-c", DECODE, "etcdops", &bootstrap];
        let shell = join(argv.into_iter().chain(head.iter().map(String::as_str)));
        match self.sudo {
            Sudo::No => shell,
            // ssh passes on the language of this machine, and etcdops has to recognise sudo's messages.
            Sudo::Silent => format!("env LC_ALL=C sudo -n -- {shell}"),
            Sudo::Password(_) => format!("env LC_ALL=C sudo -S -p {} -- {shell}", quote(&self.prompt())),
        }
    }

    fn prompt(&self) -> String {
        format!("password-{}", self.nonce)
    }

    /// Sends the script and reads the reply. Also returns the streams if the shell waits for another script.
    pub(super) async fn run(&self, mut pipes: Pipes) -> (Result<Frame, ExchangeError>, Option<Pipes>) {
        let (stages, stage) = watch::channel(WireStage::Quiet);
        let mut message = Vec::new();
        let mut stdin = Some(pipes.stdin);
        let first = pipes.first.take();

        let result = {
            let send = self.send(&mut stdin, first.as_deref(), stage);
            let errors = self.read_errors(&mut pipes.stderr, &mut message, &stages);
            // An error of these ends the exchange at once: sudo would wait for another password.
            let writing = async { tokio::try_join!(send, errors.map(Ok)).map(|_| ()) };
            tokio::pin!(writing);
            let response = self.read_response(&mut pipes.stdout, &stages);
            tokio::pin!(response);

            let mut writing_done = false;
            loop {
                tokio::select! {
                    response = &mut response => {
                        // Another shell replaces an idle one that had ended.
                        let is_replaced = first.is_some() && matches!(response, Err(ExchangeError::NotStarted(_)));
                        if response.is_err() && !writing_done && !is_replaced {
                            // The last error output explains why there is no reply.
                            let _ = tokio::time::timeout(std::time::Duration::from_millis(500), &mut writing).await;
                        }
                        break response;
                    }
                    written = &mut writing, if !writing_done => {
                        writing_done = true;
                        if let Err(error) = written {
                            break Err(error);
                        }
                    }
                }
            }
        };

        match (result, stdin) {
            (Ok((frame, true)), Some(stdin)) if !self.is_last() => {
                let pipes = Pipes { first: first.or_else(|| Some(self.nonce.clone())), stdin, ..pipes };
                (Ok(frame), Some(pipes))
            }
            (Ok((frame, _)), _) => (Ok(frame), None),
            (Err(error @ ExchangeError::NotStarted(_)), _) if first.is_some() => (Err(error), None),
            (Err(ExchangeError::NotStarted(printed)), _) if printed.is_empty() && message.is_empty() => {
                let code = tokio::time::timeout(std::time::Duration::from_millis(500), pipes.exit_code).await;
                let reason = code.ok().flatten().map(|code| format!("the login shell exited with status {code}"));
                (Err(ExchangeError::NotStarted(reason.unwrap_or_default())), None)
            }
            (Err(error), _) => (Err(self.explain(error, &String::from_utf8_lossy(&message))), None),
        }
    }

    fn explain(&self, error: ExchangeError, message: &str) -> ExchangeError {
        let message = message.replace(&self.prompt(), "").trim().to_owned();
        match error {
            ExchangeError::NotStarted(_) if !message.is_empty() => {
                sudo::refusal(&message).map_or(ExchangeError::NotStarted(message), ExchangeError::Sudo)
            }
            ExchangeError::Incomplete(_) if message.is_empty() => ExchangeError::Disconnected,
            ExchangeError::Incomplete(reason) => ExchangeError::Incomplete(format!("{reason}: {message}")),
            other => other,
        }
    }

    /// `first`: the first nonce of a shell that is used again. Unless the script is repeatable, the shell must first
    /// confirm that it still runs, which costs a round trip.
    async fn send(
        &self,
        open: &mut Option<Box<Input>>,
        first: Option<&str>,
        mut stage: watch::Receiver<WireStage>,
    ) -> Result<(), ExchangeError> {
        let Some(stdin) = open.as_mut() else {
            return Ok(());
        };

        let mut request = match first {
            Some(first) => format!("{first} {}\n", self.head().join(" ")).into_bytes(),
            None => format!("{}\n", self.nonce).into_bytes(),
        };
        if first.is_some() && !self.script.is_repeatable {
            if stdin.write_all(&std::mem::take(&mut request)).await.is_err() || stdin.flush().await.is_err() {
                return Ok(());
            }
            if stage.wait_for(|stage| *stage == WireStage::Begun).await.is_err() {
                return Ok(());
            }
        } else if let (None, Sudo::Password(password)) = (first, self.sudo) {
            send_password(stdin.as_mut(), password, &mut stage).await?;
        }

        self.sent.store(true, Ordering::Relaxed);
        // One write, because ssh may delay a second small packet until the first is acknowledged.
        request.extend_from_slice(&self.encoded.bytes);
        if let Feed::Bytes(bytes) = &self.script.feed {
            request.extend_from_slice(bytes);
        }
        // If the shell is gone, `read_response` notices it.
        let is_gone = stdin.write_all(&request).await.is_err() || stdin.flush().await.is_err();
        if is_gone || self.script.feed == Feed::Lifeline || !self.is_last() {
            return Ok(());
        }

        if let Flow::In(portions) | Flow::Both(portions, _) = self.flow {
            let mut portions = portions.lock().await;
            while let Some(portion) = portions.recv().await {
                // A shell that stops reading says why in its reply, so the exchange must continue.
                if stdin.write_all(&portion).await.is_err() {
                    break;
                }
            }
        }

        let _ = stdin.flush().await;
        // The pipe is closed only when it is dropped.
        *open = None;
        Ok(())
    }

    async fn read_errors(
        &self,
        stderr: &mut (dyn AsyncRead + Send + Unpin),
        message: &mut Vec<u8>,
        stages: &watch::Sender<WireStage>,
    ) {
        let prompt = self.prompt();
        let mut buffer = vec![0; 4096];
        while let Ok(count) = stderr.read(&mut buffer).await {
            if count == 0 {
                return;
            }
            let to_keep = LONGEST_ERROR.saturating_sub(message.len()).min(count);
            message.extend_from_slice(&buffer[..to_keep]);
            let asked = String::from_utf8_lossy(message).matches(&prompt).count();
            stages.send_if_modified(|stage| {
                let news = *stage != WireStage::Begun && asked > 0 && *stage != WireStage::Asked(asked);
                if news {
                    *stage = WireStage::Asked(asked);
                }
                news
            });
        }
    }

    /// Reads the reply; the second value: whether the shell is ready for another script.
    async fn read_response(
        &self,
        stdout: &mut (dyn AsyncRead + Send + Unpin),
        stages: &watch::Sender<WireStage>,
    ) -> Result<(Frame, bool), ExchangeError> {
        let hello = format!("\nhello {}\n", self.nonce);
        let ready = format!("\nready {}\n", self.nonce);
        let end = format!("\nend {} ", self.nonce);

        let mut output: Vec<u8> = b"\n".to_vec();
        let mut begun = false;
        let mut start = None;
        let mut stream = Outflow::BeforeHeader;
        let mut buffer = vec![0; 64 * 1024];

        loop {
            let count = stdout.read(&mut buffer).await.unwrap_or(0);
            output.extend_from_slice(&buffer[..count]);

            if start.is_none() {
                start = memmem::find(&output, ready.as_bytes()).map(|place| place + ready.len());
            }
            if !begun && (start.is_some() || memmem::find(&output, hello.as_bytes()).is_some()) {
                begun = true;
                stages.send_replace(WireStage::Begun);
            }

            if let (Flow::Out(to) | Flow::Both(_, to), Some(start)) = (self.flow, start) {
                stream.extract(&mut output, start, to).await?;
            }
            if matches!(stream, Outflow::Open { .. }) {
                if count == 0 {
                    return Err(ExchangeError::Incomplete("the stream ended early".to_owned()));
                }
                continue;
            }

            if let Some(start) = start {
                let from = output.len().saturating_sub(count + end.len() + 8).max(start.saturating_sub(1));
                let last =
                    memmem::find(&output[from..], end.as_bytes()).map(|place| &output[from + place + end.len()..]);
                let ended = last.and_then(|last| Some((last, memchr::memchr(b'\n', last)?)));
                if ended.is_some() || count == 0 {
                    let waits = ended.is_some_and(|(last, end)| end + 1 == last.len());
                    return match Frame::parse(&output[start..], &self.nonce) {
                        Ok(frame) => Ok((frame, waits)),
                        // The script has ended, so the connection did not break.
                        Err(FrameError::Truncated) if ended.is_some() => {
                            Err(ExchangeError::Incomplete("not all of it could be read".to_owned()))
                        }
                        Err(FrameError::Truncated) => Err(ExchangeError::Disconnected),
                        Err(error) => Err(ExchangeError::Malformed(error.to_string())),
                    };
                }
            }

            if count == 0 {
                let printed = String::from_utf8_lossy(&output);
                let last_line = printed.trim().lines().last().unwrap_or_default().chars().take(200).collect();
                return Err(if begun { ExchangeError::Disconnected } else { ExchangeError::NotStarted(last_line) });
            }
            if output.len() > MAX_RESPONSE_BYTES {
                return Err(ExchangeError::Malformed("the response is too long".to_owned()));
            }
        }
    }
}

/// Sends the password when sudo asks for it, and returns when the shell has started.
async fn send_password(
    stdin: &mut Input,
    password: &Secret<String>,
    stage: &mut watch::Receiver<WireStage>,
) -> Result<(), ExchangeError> {
    let mut answered = 0;
    loop {
        let now = *stage.borrow_and_update();
        match now {
            WireStage::Begun => return Ok(()),
            // Never sent twice: each wrong attempt counts against the account.
            WireStage::Asked(times) if times > answered && answered > 0 => {
                return Err(ExchangeError::Sudo("sudo does not accept the password".to_owned()));
            }
            WireStage::Asked(times) if times > answered => {
                answered = times;
                let _ = stdin.write_all(format!("{}\n", password.expose()).as_bytes()).await;
                let _ = stdin.flush().await;
            }
            _ => {}
        }
        if stage.changed().await.is_err() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// csh, tcsh and fish do not read quotes as `sh` does.
    #[test]
    fn every_login_shell_passes_the_bootstrap_on_unchanged() {
        for script in [DECODE, &portable(BOOTSTRAP)] {
            assert!(!script.contains(['\n', '!', '\'']) && !script.contains(r"\\"), "{script}");
        }
        assert_eq!(portable("a\n! '\\n"), r"a\0012\0041 \0047\0134n");
    }
}
