//! One exchange with a shell, over ssh or on this machine: sends the script and reads the reply.

pub(super) mod encoding;
mod outflow;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use memchr::memmem;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Mutex, mpsc, watch};

use self::encoding::EncodedScript;
use self::outflow::Outflow;
use super::frame::{Frame, FrameError};
use super::login::LoginError;
use super::script::BOOTSTRAP;
use super::shell::{Feed, Payload};
use crate::base::quote::join;
use crate::cluster::observed::Symptom;
use crate::op::Fault;

/// The longest reply of a script, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 * 1024 * 1024;
const MAX_STDERR_BYTES: usize = 64 * 1024;
/// How long the last error output and the exit code may follow the end of the output.
const EXIT_TIMEOUT: Duration = Duration::from_millis(500);
/// A response of this age shows that a shell runs about as well as a confirmation would. Most changes follow the copy
/// of the journal within this time.
const RECENT_RESPONSE: Duration = Duration::from_millis(200);

/// Decodes its first argument, which `encode_for_login_shell` has encoded, and runs it with the other arguments.
const DECODE_SCRIPT: &str = r#"b=$1; shift; eval "$(printf %b "$b")""#;

/// The three streams of a shell, and its process.
pub(super) struct Pipes {
    pub(super) stdin: Box<Input>,
    pub(super) stdout: Box<dyn AsyncRead + Send + Unpin>,
    pub(super) stderr: Box<dyn AsyncRead + Send + Unpin>,
    /// Owns the process, and waits for its exit code. A lost connection has none.
    pub(super) exit_code: BoxFuture<'static, Option<i32>>,
}

/// Whether a session has a terminal on the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tty {
    No,
    Yes,
}

/// A shell that runs the bootstrap, or is about to.
pub(super) struct RunningShell {
    pub(super) pipes: Pipes,
    /// Each request begins with it.
    pub(super) nonce: String,
    /// `None` for a shell that has just been started.
    pub(super) responded_at: Option<Instant>,
}

impl RunningShell {
    /// The request for a short script that reads all further input itself.
    pub(super) fn request_last_script(&self, script: &str) -> String {
        format!("{0} {0} {1} rest 0\n{script}", self.nonce, script.len())
    }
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

pub(super) struct Portion {
    pub(super) bytes: Vec<u8>,
    /// The size of the whole flow.
    pub(super) uncompressed_size: u64,
}

/// One script to send.
pub(super) struct Exchange<'a> {
    pub(super) script: &'a Payload,
    pub(super) encoded: EncodedScript,
    pub(super) flow: &'a Flow,
    /// Marks the reply in the output of the shell.
    pub(super) nonce: String,
    /// The host itself ends a query after this time.
    pub(super) timeout_seconds: u64,
    /// Set when the script may have started.
    pub(super) sent: &'a AtomicBool,
}

pub(super) struct ExchangeOutcome {
    pub(super) response: Result<Frame, ExchangeError>,
    /// The shell, if it waits for another script.
    pub(super) idle_shell: Option<RunningShell>,
}

/// Why there is no reply.
#[derive(Debug)]
pub(super) enum ExchangeError {
    /// The shell did not start; its output.
    NotStarted(String),
    Disconnected,
    Malformed(String),
    /// Fewer bytes came than the script had announced.
    Incomplete(String),
}

struct Response {
    frame: Frame,
    /// Nothing has followed the end of the reply, so the shell waits for another script.
    is_shell_idle: bool,
}

/// The command line for the host's login shell.
pub(super) fn bootstrap_command(nonce: &str) -> String {
    join(["sh", "-c", DECODE_SCRIPT, "etcdops", &encode_for_login_shell(BOOTSTRAP), nonce])
}

/// What the bootstrap prints first.
pub(super) fn hello_line(nonce: &str) -> String {
    format!("\nhello {nonce}\n")
}

/// The end of the output of a shell that did not start.
pub(super) fn last_line(output: &[u8]) -> String {
    String::from_utf8_lossy(output).trim().lines().last().unwrap_or_default().chars().take(200).collect()
}

/// Returns an empty text if the connection was lost.
pub(super) async fn describe_exit(exit_code: BoxFuture<'static, Option<i32>>) -> String {
    let code = tokio::time::timeout(EXIT_TIMEOUT, exit_code).await.ok().flatten();
    code.map_or_default(|code| format!("the login shell exited with status {code}"))
}

pub(super) fn explain_missing_shell(output: String) -> LoginError {
    if output.is_empty() {
        return LoginError::new(Fault::Connect, "the host's shell produced no output");
    }
    // Whatever the text says, the host has sent it after the login.
    LoginError::new(Fault::Connect, output).with_symptom(Symptom::SshRestricted)
}

/// Encodes what login shells treat differently inside quotes: csh allows no line break there and replaces `!`, fish halves backslashes.
fn encode_for_login_shell(script: &str) -> String {
    let encode = |c: char| match c {
        '\n' | '!' | '\'' | '\\' => format!("\\0{:03o}", u32::from(c)),
        c => c.to_string(),
    };
    script.chars().map(encode).collect()
}

impl Exchange<'_> {
    /// No other script can follow one that reads its input to the end. Nor one that writes a flow: if it writes too little, only the end of
    /// the shell shows that.
    fn is_last_script(&self) -> bool {
        !matches!(self.flow, Flow::Nothing)
    }

    /// The first line of the request, as `bootstrap.sh` reads it.
    fn format_header(&self, shell_nonce: &str) -> String {
        let input = match &self.script.feed {
            _ if self.is_last_script() => "rest".to_owned(),
            Feed::Bytes(bytes) => bytes.len().to_string(),
            Feed::Lifeline => "look".to_owned(),
        };
        format!("{shell_nonce} {} {} {input} {}\n", self.nonce, self.encoded.lengths, self.timeout_seconds)
    }

    /// Sends the script and reads the reply.
    pub(super) async fn run(&self, shell: RunningShell) -> ExchangeOutcome {
        let RunningShell { mut pipes, nonce, responded_at } = shell;
        let has_responded = responded_at.is_some();
        let has_just_responded = responded_at.is_some_and(|at| at.elapsed() < RECENT_RESPONSE);
        let must_run_once = has_responded && !self.script.is_repeatable;

        let (started_sender, has_started) = watch::channel(false);
        let mut error_output = Vec::new();
        let mut stdin = Some(pipes.stdin);

        let result = {
            let confirmation = (must_run_once && !has_just_responded).then_some(has_started);
            let send = self.send(&mut stdin, &nonce, confirmation);
            let writing = async { tokio::join!(send, read_errors(&mut pipes.stderr, &mut error_output)) };
            tokio::pin!(writing);
            let response = self.read_response(&mut pipes.stdout, &nonce, &started_sender);
            tokio::pin!(response);

            tokio::select! {
                response = &mut response => {
                    // Another shell replaces an idle one that had ended.
                    let is_replaced = has_responded && matches!(response, Err(ExchangeError::NotStarted(_)));
                    if response.is_err() && !is_replaced {
                        // The last error output explains why there is no reply.
                        let _ = tokio::time::timeout(EXIT_TIMEOUT, &mut writing).await;
                    }
                    response
                }
                _ = &mut writing => response.await,
            }
        };

        let mut idle_shell = None;
        let response = match (result, stdin) {
            (Ok(Response { frame, is_shell_idle: true }), Some(stdin)) if !self.is_last_script() => {
                let responded_at = Some(Instant::now());
                idle_shell = Some(RunningShell { pipes: Pipes { stdin, ..pipes }, nonce, responded_at });
                Ok(frame)
            }
            (Ok(Response { frame, .. }), _) => Ok(frame),
            // The script was sent without a confirmation and may have run, so it must not be sent to another shell.
            (Err(ExchangeError::NotStarted(_)), _) if must_run_once && has_just_responded => {
                Err(ExchangeError::Disconnected)
            }
            (Err(error @ ExchangeError::NotStarted(_)), _) if has_responded => Err(error),
            (Err(ExchangeError::NotStarted(printed)), _) if printed.is_empty() && error_output.is_empty() => {
                Err(ExchangeError::NotStarted(describe_exit(pipes.exit_code).await))
            }
            (Err(error), _) => Err(add_error_output(error, String::from_utf8_lossy(&error_output).trim())),
        };
        ExchangeOutcome { response, idle_shell }
    }

    /// With `confirmation`, the shell must first show that it still runs, which costs a round trip.
    async fn send(
        &self,
        open_stdin: &mut Option<Box<Input>>,
        shell_nonce: &str,
        confirmation: Option<watch::Receiver<bool>>,
    ) {
        let Some(stdin) = open_stdin.as_mut() else { return };

        let mut request = self.format_header(shell_nonce).into_bytes();
        if let Some(mut has_started) = confirmation {
            if stdin.write_all(&std::mem::take(&mut request)).await.is_err() || stdin.flush().await.is_err() {
                return;
            }
            if has_started.wait_for(|has_started| *has_started).await.is_err() {
                return;
            }
        }

        self.sent.store(true, Ordering::Relaxed);
        // One write, because ssh may delay a second small packet until the first is acknowledged.
        request.extend_from_slice(&self.encoded.bytes);
        if let Feed::Bytes(bytes) = &self.script.feed {
            request.extend_from_slice(bytes);
        }
        // If the shell is gone, `read_response` notices it.
        let is_gone = stdin.write_all(&request).await.is_err() || stdin.flush().await.is_err();
        if is_gone || self.script.feed == Feed::Lifeline || !self.is_last_script() {
            return;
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
        *open_stdin = None;
    }

    async fn read_response(
        &self,
        stdout: &mut (dyn AsyncRead + Send + Unpin),
        shell_nonce: &str,
        started_sender: &watch::Sender<bool>,
    ) -> Result<Response, ExchangeError> {
        let hello = hello_line(shell_nonce);
        let ready = format!("\nready {}\n", self.nonce);
        let end_marker = format!("\nend {} ", self.nonce);

        let mut output: Vec<u8> = b"\n".to_vec();
        let mut has_shell_started = false;
        let mut reply_start = None;
        let mut outflow = Outflow::BeforeHeader;
        let mut buffer = vec![0; 64 * 1024];

        loop {
            let count = stdout.read(&mut buffer).await.unwrap_or(0);
            let is_eof = count == 0;
            output.extend_from_slice(&buffer[..count]);

            if reply_start.is_none() {
                reply_start = memmem::find(&output, ready.as_bytes()).map(|offset| offset + ready.len());
            }
            if !has_shell_started && (reply_start.is_some() || memmem::find(&output, hello.as_bytes()).is_some()) {
                has_shell_started = true;
                started_sender.send_replace(true);
            }

            if let (Flow::Out(sender) | Flow::Both(_, sender), Some(start)) = (self.flow, reply_start) {
                outflow.extract(&mut output, start, sender).await?;
            }
            if matches!(outflow, Outflow::Open { .. }) {
                if is_eof {
                    return Err(ExchangeError::Incomplete("the stream ended early".to_owned()));
                }
                continue;
            }

            if let Some(start) = reply_start {
                // Only the new bytes can complete the last line, which may begin shortly before them.
                let search_from =
                    output.len().saturating_sub(count + end_marker.len() + 8).max(start.saturating_sub(1));
                let trailing = find_bytes_after_line(&output[search_from..], &end_marker);
                if trailing.is_some() || is_eof {
                    return match Frame::parse(&output[start..], &self.nonce) {
                        Ok(frame) => Ok(Response { frame, is_shell_idle: trailing.is_some_and(<[u8]>::is_empty) }),
                        // The script has ended, so the connection did not break.
                        Err(FrameError::Truncated) if trailing.is_some() => {
                            Err(ExchangeError::Incomplete("not all of it could be read".to_owned()))
                        }
                        Err(FrameError::Truncated) => Err(ExchangeError::Disconnected),
                        Err(error) => Err(ExchangeError::Malformed(error.to_string())),
                    };
                }
            }

            if is_eof && has_shell_started {
                return Err(ExchangeError::Disconnected);
            }
            if is_eof {
                return Err(ExchangeError::NotStarted(last_line(&output)));
            }
            if output.len() > MAX_RESPONSE_BYTES {
                return Err(ExchangeError::Malformed("the response is too long".to_owned()));
            }
        }
    }
}

/// Returns what follows the first line with this marker, once that line is complete.
fn find_bytes_after_line<'a>(output: &'a [u8], marker: &str) -> Option<&'a [u8]> {
    let after_marker = &output[memmem::find(output, marker.as_bytes())? + marker.len()..];
    let line_end = memchr::memchr(b'\n', after_marker)?;
    Some(&after_marker[line_end + 1..])
}

async fn read_errors(stderr: &mut (dyn AsyncRead + Send + Unpin), error_output: &mut Vec<u8>) {
    let mut buffer = vec![0; 4096];
    while let Ok(count @ 1..) = stderr.read(&mut buffer).await {
        let to_keep = MAX_STDERR_BYTES.saturating_sub(error_output.len()).min(count);
        error_output.extend_from_slice(&buffer[..to_keep]);
    }
}

fn add_error_output(error: ExchangeError, message: &str) -> ExchangeError {
    match error {
        ExchangeError::NotStarted(_) if !message.is_empty() => ExchangeError::NotStarted(message.to_owned()),
        ExchangeError::Incomplete(_) if message.is_empty() => ExchangeError::Disconnected,
        ExchangeError::Incomplete(reason) => ExchangeError::Incomplete(format!("{reason}: {message}")),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHANGE: &str = "make the change";

    /// Sends a change to a shell that ends as soon as it receives anything. Returns whether the shell received the
    /// script, and the error.
    async fn send_to_dying_shell(responded_at: Option<Instant>) -> (bool, ExchangeError) {
        let (stdin, mut received) = tokio::io::duplex(4096);
        let (output, stdout) = tokio::io::duplex(4096);
        let pipes = Pipes {
            stdin: Box::new(stdin),
            stdout: Box::new(stdout),
            stderr: Box::new(tokio::io::empty()),
            exit_code: Box::pin(async { None }),
        };
        let die = async move {
            let mut request = vec![0; 4096];
            let count = received.read(&mut request).await.unwrap();
            drop(output);
            request[..count].ends_with(CHANGE.as_bytes())
        };

        let exchange = Exchange {
            script: &Payload { text: CHANGE.to_owned(), feed: Feed::Lifeline, is_repeatable: false },
            encoded: EncodedScript::new(CHANGE, false),
            flow: &Flow::Nothing,
            nonce: "2".to_owned(),
            timeout_seconds: 9,
            sent: &AtomicBool::new(false),
        };
        let shell = RunningShell { pipes, nonce: "1".to_owned(), responded_at };

        let (outcome, has_script) = tokio::join!(exchange.run(shell), die);
        (has_script, outcome.response.unwrap_err())
    }

    #[tokio::test]
    async fn a_shell_that_has_just_responded_gets_a_change_at_once_and_only_once() {
        // A time in the future stays recent on a machine of any speed.
        let (has_script, error) = send_to_dying_shell(Instant::now().checked_add(Duration::from_hours(1))).await;
        assert!(has_script);
        assert!(matches!(error, ExchangeError::Disconnected), "{error:?}");
    }

    #[tokio::test]
    async fn an_idle_shell_gets_a_change_only_after_it_has_confirmed_that_it_runs() {
        let (has_script, error) = send_to_dying_shell(Instant::now().checked_sub(RECENT_RESPONSE)).await;
        assert!(!has_script);
        assert!(matches!(error, ExchangeError::NotStarted(_)), "{error:?}");
    }

    /// csh, tcsh and fish do not read quotes as `sh` does.
    #[test]
    fn every_login_shell_passes_the_bootstrap_on_unchanged() {
        for script in [DECODE_SCRIPT, &encode_for_login_shell(BOOTSTRAP)] {
            assert!(!script.contains(['\n', '!', '\'']) && !script.contains(r"\\"), "{script}");
        }
        assert_eq!(encode_for_login_shell("a\n! '\\n"), r"a\0012\0041 \0047\0134n");
    }
}
