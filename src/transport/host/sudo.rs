//! Starts a root shell through sudo, and answers its questions.
//!
//! The times here are real, because this login may itself have stopped the clock of timeouts.

mod messages;
mod output;

use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt;

pub(super) use self::messages::{explain_refusal, needs_authentication};
use self::output::{Event, PASSWORD_PROMPT, SudoOutput};
use super::launcher::{Launcher, StartError};
use super::login::{Conversation, Credential, LoginError, PERSON_TIMEOUT, Question, QuestionKind, Retry, Unanswered};
use super::request::generate_nonce;
use super::ssh::is_instruction;
use super::wire::{Pipes, RunningShell, Tty, bootstrap_command, describe_exit, explain_missing_shell};
use crate::cluster::observed::Symptom;
use crate::op::Fault;

/// sudo can hang for a while if DNS or a directory service is down.
const SILENT_TIMEOUT: Duration = Duration::from_mins(2);
/// Shorter, because a login with questions holds up those to all other hosts.
const ASKING_TIMEOUT: Duration = Duration::from_secs(45);
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);

/// What is known about sudo on a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum SudoMode {
    #[default]
    Unknown,
    /// `sudo -n` works, so a script can be sent before the shell has started.
    Silent,
    Asking(Tty),
}

pub(super) enum Elevation {
    Started {
        shell: RunningShell,
        mode: SudoMode,
    },
    /// sudo has exited, and may work if it is started again in this mode.
    Needs(SudoMode),
}

/// ssh passes on the language of this machine, and etcdops has to recognize sudo's messages.
pub(super) fn silent_command(nonce: &str) -> String {
    format!("env LC_ALL=C sudo -n -- {}", bootstrap_command(nonce))
}

/// Reports the process ID first, which also separates the output of sudo from that of the user's profile. Unlike
/// `-p`, `SUDO_PROMPT` replaces only the prompt for a password.
fn dialog_command(nonce: &str, mode: SudoMode) -> String {
    let setup = match mode {
        // Early versions of sudo-rs run PAM for `-n`, which `pam_faillock` then counts as a wrong password.
        SudoMode::Unknown | SudoMode::Silent => {
            r#"f=-n; command -v sudo-rs >/dev/null && case $(sudo -V 2>&1) in "sudo-rs 0.2."?) f=-S; esac"#
        }
        SudoMode::Asking(Tty::No) => "f=-S",
        SudoMode::Asking(Tty::Yes) => "f=-S; stty raw -echo -iexten || exit",
    };

    // Not through `env`, because that of uutils starts a new process and takes `-S` for its own option.
    let sudo = format!(r#"export LC_ALL=C SUDO_PROMPT={PASSWORD_PROMPT}; exec sudo $f -- "$@""#);
    format!("sh -c '{setup}; echo pid-{nonce} $$ >&2; {sudo}' sh {}", bootstrap_command(nonce))
}

pub(super) async fn elevate(
    launcher: &Launcher,
    mode: SudoMode,
    conversation: &mut Conversation<'_>,
) -> Result<Elevation, StartError> {
    let nonce = generate_nonce();
    let (tty, timeout) = match mode {
        SudoMode::Unknown | SudoMode::Silent => (Tty::No, SILENT_TIMEOUT),
        SudoMode::Asking(tty) => (tty, ASKING_TIMEOUT),
    };

    let credential = conversation.sudo_credential.clone();
    // PAM may accept a forwarded agent instead of a password, but `sudo -n` does not run it.
    if mode == SudoMode::Asking(Tty::No)
        && !conversation.prepare_answer(&credential).await
        && !launcher.forwards_agent()
    {
        let question = password_question(&credential);
        let reason = conversation.check_may_ask(&question).err().unwrap_or(Unanswered::Skipped);
        return Err(messages::explain_unanswered(&question, reason).into());
    }

    let started = tokio::time::timeout(timeout, launcher.start(&dialog_command(&nonce, mode), tty)).await;
    let pipes = started.map_err(|_| LoginError::new(Fault::Timeout, "timed out"))??;
    let output = SudoOutput::new(&nonce, tty);
    Ok(Dialog { launcher, conversation, mode, timeout, nonce, pipes, output, last_question: None }.run().await?)
}

fn password_question(credential: &Credential) -> Question {
    Question { kind: QuestionKind::Reusable(credential.clone()), text: "sudo password:".to_owned() }
}

struct Dialog<'a, 'c> {
    launcher: &'a Launcher,
    conversation: &'a mut Conversation<'c>,
    mode: SudoMode,
    timeout: Duration,
    nonce: String,
    pipes: Pipes,
    output: SudoOutput,
    last_question: Option<Question>,
}

impl Dialog<'_, '_> {
    async fn run(mut self) -> Result<Elevation, LoginError> {
        let mut last_answer = Instant::now();
        loop {
            match self.output.next_event(&mut self.pipes).await {
                Event::Started => {
                    self.conversation.accept_answers();
                    let mode = if self.mode == SudoMode::Unknown { SudoMode::Silent } else { self.mode };
                    let responded_at = Some(Instant::now());
                    let shell = RunningShell { pipes: self.pipes, nonce: self.nonce, responded_at };
                    return Ok(Elevation::Started { shell, mode });
                }
                Event::Exited => return self.handle_exit().await,
                Event::Prompt(prompt) => {
                    self.answer(&prompt).await?;
                    last_answer = Instant::now();
                }
                Event::Silence if last_answer.elapsed() < self.timeout => self.extend_timeout_if_instructed(),
                Event::Silence => {
                    self.cancel().await;
                    return Err(self.explain_timeout());
                }
            }
        }
    }

    /// Another attempt could send another push.
    fn explain_timeout(&self) -> LoginError {
        let error = LoginError::new(Fault::Sudo, "sudo: the login timed out");
        match self.mode {
            SudoMode::Asking(_) => error.with_symptom(Symptom::SudoDenied).with_retry(Retry::WhileWatching),
            SudoMode::Unknown | SudoMode::Silent => error,
        }
    }

    /// A PAM module may send a push instead of asking.
    fn extend_timeout_if_instructed(&mut self) {
        let lines = self.output.lines();
        let is_authenticating = matches!(self.mode, SudoMode::Asking(_));
        if is_authenticating && self.conversation.is_attended() && lines.iter().any(|line| is_instruction(line)) {
            self.conversation.show_output(&lines);
            self.conversation.wait_for_person();
            self.conversation.note_approval();
            self.timeout = PERSON_TIMEOUT;
        }
    }

    async fn answer(&mut self, prompt: &str) -> Result<(), LoginError> {
        let mut context = self.output.lines();
        let credential = &self.conversation.sudo_credential;
        let follows_password = context.is_empty() && self.last_question == Some(password_question(credential));
        let question = messages::parse_prompt(prompt, follows_password, credential);
        context.retain(|line| !line.ends_with("try again."));
        self.output.clear();
        self.last_question = Some(question.clone());
        if self.mode == SudoMode::Unknown {
            self.mode = SudoMode::Asking(Tty::No);
        }

        match self.conversation.answer(&question, &context).await {
            Ok(answer) => {
                // If sudo has exited, its own message says why.
                let _ = self.pipes.stdin.write_all(format!("{}\n", answer.expose()).as_bytes()).await;
                let _ = self.pipes.stdin.flush().await;
                Ok(())
            }
            Err(reason) => {
                self.cancel().await;
                Err(messages::explain_unanswered(&question, reason))
            }
        }
    }

    /// Ends a sudo that waits at its prompt. `pam_faillock` would count the end of input as a wrong password, so three
    /// skipped logins would lock the account.
    async fn cancel(&mut self) {
        let Some(pid) = self.output.pid else { return };

        // The process ID may have been reused since sudo's own timeout.
        let command_line = format!("grep -q {} /proc/{pid}/cmdline && kill -KILL {pid}", self.nonce);
        let launcher = self.launcher;
        let kill = async { launcher.start(&command_line, Tty::No).await.ok()?.exit_code.await };
        let _best_effort = tokio::time::timeout(CANCEL_TIMEOUT, kill).await;
    }

    async fn handle_exit(self) -> Result<Elevation, LoginError> {
        let message = self.output.error_text();
        let has_answered = self.last_question.is_some();

        if messages::needs_tty(&message) && self.launcher.can_provide_tty() && self.mode != SudoMode::Asking(Tty::Yes) {
            return Ok(Elevation::Needs(SudoMode::Asking(Tty::Yes)));
        }
        if needs_authentication(&message) && !matches!(self.mode, SudoMode::Asking(_)) {
            return Ok(Elevation::Needs(SudoMode::Asking(Tty::No)));
        }
        if messages::has_prompt_expired(&message) && has_answered {
            self.conversation.discard_answers();
            self.conversation.show("The prompt of sudo has timed out. Starting sudo again.");
            return Ok(Elevation::Needs(self.mode));
        }
        // The conversation counts the rejection when the next sudo repeats the question.
        if messages::is_wrong_answer(&message) && has_answered {
            return Ok(Elevation::Needs(self.mode));
        }

        // sudo checks its rules only after the password.
        if messages::is_not_allowed(&message) {
            self.conversation.accept_answers();
        }
        if let Some(refusal) = explain_refusal(&message) {
            // Even without a question, PAM may have tried the forwarded agent.
            let is_rejection = matches!(self.mode, SudoMode::Asking(_)) || messages::is_wrong_answer(&message);
            return Err(refusal.with_retry(if is_rejection { Retry::Never } else { Retry::Allowed }));
        }

        let cause = if message.is_empty() { self.output.last_printed_line() } else { message };
        let cause = if cause.is_empty() { describe_exit(self.pipes.exit_code).await } else { cause };
        Err(explain_missing_shell(cause))
    }
}
