//! Lets ssh ask its questions through etcdops.
//!
//! An ssh without a terminal runs `$SSH_ASKPASS` for each question. That is a link to this binary, which passes the
//! question to the command through a socket next to the link. Both are in a directory that only this user can enter.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::path::{Path, PathBuf};

use rustix::process::{Signal, kill_current_process_group};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};

use crate::base::secret::Secret;

const LINK: &str = "etcdops-askpass";
const SOCKET: &str = "ask";
const MAX_QUESTION_BYTES: u64 = 16 * 1024;

/// Passes on one question if ssh has started this process as its askpass program. Returns `None` otherwise.
pub fn run_as_askpass(argv: &[OsString]) -> Option<io::Result<()>> {
    let link = Path::new(argv.first()?);
    if link.file_name()? != LINK {
        return None;
    }
    Some(relay_question(&link.with_file_name(SOCKET), &argv.get(1)?.to_string_lossy()))
}

fn relay_question(socket: &Path, question: &str) -> io::Result<()> {
    let mut stream = std::os::unix::net::UnixStream::connect(socket)?;

    let answer = request_answer(&mut stream, question).unwrap_or_default();
    if !answer.ends_with(b"\n") {
        // If this process merely failed, ssh would send an empty password, which counts against the account.
        kill_current_process_group(Signal::KILL)?;
    }
    io::stdout().write_all(&answer)
}

fn request_answer(stream: &mut std::os::unix::net::UnixStream, question: &str) -> io::Result<Vec<u8>> {
    let purpose = std::env::var("SSH_ASKPASS_PROMPT").unwrap_or_default();
    write!(stream, "{purpose}\n{question}")?;
    stream.shutdown(Shutdown::Write)?;

    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    Ok(answer)
}

/// Whether the operator has told ssh to use another program even on a terminal.
pub(super) fn has_own_askpass() -> bool {
    let is_forced = std::env::var_os("SSH_ASKPASS_REQUIRE").is_some_and(|value| value == "force");
    is_forced && std::env::var_os("SSH_ASKPASS").is_some()
}

/// Receives the questions of one ssh process, and of those that it starts.
pub(super) struct Askpass {
    link: PathBuf,
    listener: UnixListener,
}

impl Askpass {
    pub(super) fn listen(dir: &Path) -> io::Result<Self> {
        let link = dir.join(LINK);
        std::os::unix::fs::symlink(std::env::current_exe()?.canonicalize()?, &link)?;
        Ok(Self { link, listener: UnixListener::bind(dir.join(SOCKET))? })
    }

    /// `SSH_ASKPASS_REQUIRE=force` would need OpenSSH 8.4, whereas every version uses askpass if `DISPLAY` is set.
    pub(super) fn environment(&self) -> Vec<(&'static str, OsString)> {
        let display = std::env::var_os("DISPLAY").filter(|display| !display.is_empty());
        vec![
            ("SSH_ASKPASS", self.link.clone().into()),
            ("SSH_ASKPASS_REQUIRE", OsString::new()),
            ("DISPLAY", display.unwrap_or_else(|| "none".into())),
        ]
    }

    pub(super) async fn accept(&self) -> io::Result<UnixStream> {
        Ok(self.listener.accept().await?.0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Question,
    Confirmation,
    /// ssh waits for a touch of a hardware key, and expects no answer.
    Notice,
}

/// Dropping it without a reply ends the ssh that asked.
pub(super) struct AskpassRequest {
    pub(super) purpose: Purpose,
    pub(super) text: String,
    stream: UnixStream,
}

impl AskpassRequest {
    pub(super) async fn read(mut stream: UnixStream) -> io::Result<Self> {
        let mut bytes = Vec::new();
        (&mut stream).take(MAX_QUESTION_BYTES).read_to_end(&mut bytes).await?;

        let request = String::from_utf8_lossy(&bytes);
        let (purpose, text) = request.split_once('\n').ok_or(io::ErrorKind::InvalidData)?;
        let purpose = match purpose {
            "none" => Purpose::Notice,
            "confirm" => Purpose::Confirmation,
            _ => Purpose::Question,
        };
        Ok(Self { purpose, text: text.trim().to_owned(), stream })
    }

    pub(super) async fn reply(mut self, answer: &Secret<String>) {
        // If ssh has exited, its own message says why.
        let _ = self.stream.write_all(format!("{}\n", answer.expose()).as_bytes()).await;
    }

    pub(super) async fn reply_with_nothing(self) {
        self.reply(&Secret::new(String::new())).await;
    }
}
