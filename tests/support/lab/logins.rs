//! Answers the questions of logins on a terminal, and counts what the hosts have seen.

use std::process::Stdio;

use serde::Deserialize;

use super::{Bastion, ETCDOPS, Lab};
use crate::support::terminal::{Terminal, keys};

/// For both sshd and sudo.
pub const PASSWORD: &str = "lab-sudo-password";
pub const PASSPHRASE: &str = "lab-key-passphrase";

/// A question for a secret, with the cursor behind it.
const QUESTION: &str = r"(etcd-\d|jump): [^\r\n]*(password|factor|'): $";

/// The counts in a host's journal.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct LoginCounts {
    pub ssh_accepted: u32,
    pub ssh_failed: u32,
    pub sudo_accepted: u32,
    pub sudo_failed: u32,
}

impl Lab {
    pub fn login_counts(&self, host: &str) -> LoginCounts {
        serde_json::from_str(&self.control("logins", &[host])).unwrap()
    }

    /// Runs a command of the lab script, such as `revoke-key`, and returns its output.
    #[track_caller]
    pub fn control(&self, command: &str, arguments: &[&str]) -> String {
        self.lab(command, arguments).expect_success().trim().to_owned()
    }

    /// Starts etcdops on a terminal of 80 columns. A shell reads `arguments`.
    pub fn attend(&self, arguments: &str) -> Operator<'_> {
        self.attend_on(self.bastion(), arguments)
    }

    pub fn attend_on(&self, bastion: &Bastion, arguments: &str) -> Operator<'_> {
        self.start_in_shell(bastion, "+m", arguments)
    }

    /// Like `attend`, but with the job control of an interactive shell.
    pub fn attend_at_shell(&self, arguments: &str) -> Operator<'_> {
        self.start_in_shell(self.bastion(), "-m", arguments)
    }

    fn start_in_shell(&self, bastion: &Bastion, option: &str, arguments: &str) -> Operator<'_> {
        let script = format!("set {option}; trap : INT; \"$0\" {arguments}; echo \"code=$?.\"");
        let mut command = bastion.command("sh", &["-c", &script, ETCDOPS]);
        command.stdin(Stdio::inherit());
        Operator {
            lab: self,
            terminal: Terminal::with_columns(command, 80),
            questions: Vec::new(),
            output: String::new(),
        }
    }
}

pub struct Operator<'a> {
    lab: &'a Lab,
    terminal: Terminal,
    /// The questions for secrets so far.
    pub questions: Vec<String>,
    pub output: String,
}

impl Operator<'_> {
    #[track_caller]
    fn read_until(&mut self, pattern: &str) -> String {
        let (before, found) = self.terminal.wait_for_match(&format!(r"{pattern}|code=\d+\."));
        self.output.push_str(&before);
        self.output.push_str(&found);
        found
    }

    /// Returns the host that asks.
    #[track_caller]
    pub fn wait_for_question(&mut self) -> String {
        let question = self.read_until(QUESTION);
        let (host, _) = question.split_once(':').unwrap_or_else(|| panic!("no question:\n{}", self.output));
        self.questions.push(question.clone());
        host.to_owned()
    }

    #[track_caller]
    pub fn type_secret(&mut self, secret: &str) {
        self.type_line(secret);
        self.read_until(r"\[hidden\]");
    }

    pub fn type_line(&mut self, line: &str) {
        self.terminal.send(&keys(line));
    }

    pub fn press_ctrl_c(&mut self) {
        self.terminal.send("\x03");
    }

    /// Gives the right answer to the question that is open.
    #[track_caller]
    pub fn answer(&mut self) {
        let (host, question) = self.questions.last().unwrap().split_once(": ").unwrap();
        let answer = match question {
            "SSH password: " | "sudo password: " => PASSWORD.to_owned(),
            _ if question.contains("passphrase") => PASSPHRASE.to_owned(),
            _ if question.starts_with("sudo: ") => self.lab.control("code", &[host, "--sudo"]),
            _ => self.lab.control("code", &[host]),
        };
        self.type_secret(&answer);
    }

    /// Answers all questions until `text` appears.
    #[track_caller]
    pub fn answer_until(&mut self, text: &str) {
        let literal: String = text.chars().map(|letter| format!(r"\x{{{:x}}}", u32::from(letter))).collect();
        loop {
            let found = self.read_until(&format!("{literal}|{QUESTION}"));
            if found == text {
                return;
            }
            assert!(!found.starts_with("code="), "`{text}` did not appear:\n{}", self.output);
            self.questions.push(found);
            self.answer();
        }
    }

    /// Answers the remaining questions, and asserts the exit code and the number of all questions. Returns the output
    /// on one line.
    #[track_caller]
    pub fn finish(mut self, code: u8, question_count: usize) -> String {
        self.answer_until(&format!("code={code}."));
        assert_eq!(self.questions.len(), question_count, "{:#?}\n{}", self.questions, self.output);
        assert!(!self.output.contains(PASSWORD) && !self.output.contains(PASSPHRASE), "{}", self.output);
        console::strip_ansi_codes(&self.output).split_whitespace().collect::<Vec<_>>().join(" ")
    }
}
