//! The prompts and refusals of sudo and sudo-rs.

use super::output::PASSWORD_PROMPT;
use super::password_question;
use crate::cluster::observed::Symptom;
use crate::op::Fault;
use crate::transport::host::login::{Credential, LoginError, Question, QuestionKind, Retry, Unanswered};

/// A prompt that follows a password, without a rejection in between, is never the one for the password.
pub(super) fn parse_prompt(prompt: &str, follows_password: bool, password: &Credential) -> Question {
    // sudo-rs puts its own prompt in brackets before that of PAM.
    let prompt = prompt.strip_prefix("[sudo: ").and_then(|rest| rest.split_once("] ")).map_or(prompt, |(_, pam)| pam);
    let is_password = prompt.ends_with(PASSWORD_PROMPT) || prompt == "Password:";

    let text = match (is_password, follows_password) {
        (true, false) => return password_question(password),
        // With `passprompt_override`, sudo hides the text of every prompt.
        (true, true) => "second factor:",
        (false, _) => prompt,
    };
    Question { kind: QuestionKind::OneTime, text: format!("sudo: {text}") }
}

pub(super) fn explain_unanswered(question: &Question, reason: Unanswered) -> LoginError {
    let advice = match (reason, &question.kind) {
        (Unanswered::NotNeeded, _) => return LoginError::not_needed(),
        (Unanswered::Captured, QuestionKind::Reusable(_)) => ". Add -K",
        _ => "",
    };
    LoginError::new(Fault::Sudo, format!("sudo: {}{advice}", reason.describe(question)))
        .with_symptom(Symptom::SudoDenied)
        .with_retry(Retry::Never)
}

/// Whether `sudo -n` has refused only because it may not ask.
pub(in crate::transport::host) fn needs_authentication(message: &str) -> bool {
    message.contains("a password is required") || message.contains("authentication is required")
}

pub(super) fn needs_tty(message: &str) -> bool {
    message.contains("must have a tty")
}

pub(super) fn is_wrong_answer(message: &str) -> bool {
    message.contains("incorrect") || message.contains("PAM error")
}

pub(super) fn is_not_allowed(message: &str) -> bool {
    let denials = ["is not allowed to execute", "not in the sudoers", "I'm afraid I can't do that"];
    denials.iter().any(|fragment| message.contains(fragment))
}

pub(super) fn has_prompt_expired(message: &str) -> bool {
    message.contains("timed out reading password")
}

/// Returns `None` if the message is from another program.
pub(in crate::transport::host) fn explain_refusal(message: &str) -> Option<LoginError> {
    let refusal = extract_refusal(message)?;
    let message = match find_hint(&refusal) {
        Some(hint) => format!("{refusal}; {hint}"),
        None => refusal,
    };
    Some(LoginError::new(Fault::Sudo, message))
}

/// Leaves out the refused command, which is a whole script.
fn extract_refusal(message: &str) -> Option<String> {
    if let Some((user, _)) = message.split_once(" is not allowed to execute ") {
        return Some(format!("{user} is not allowed to execute `sh`"));
    }
    message.contains("sudo").then(|| message.to_owned())
}

fn find_hint(message: &str) -> Option<&'static str> {
    if message.contains("sudo: not found") {
        Some("install sudo on the host, or set `ssh: {become: none}` in the inventory")
    } else if needs_tty(message) {
        Some("add `Defaults:USER !requiretty` to sudoers on the host")
    } else if is_not_allowed(message) {
        Some("add `USER ALL=(ALL) ALL` to sudoers on the host (a list of commands is not enough)")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_prompt_for_a_password_is_reusable() {
        let password = Credential::SudoPassword { cluster: "prod".to_owned() };
        for prompt in [PASSWORD_PROMPT, "[sudo: authenticate] Password:"] {
            assert_eq!(parse_prompt(prompt, false, &password), password_question(&password));
            assert_eq!(parse_prompt(prompt, true, &password).kind, QuestionKind::OneTime);
        }
        for prompt in ["One-time password (OATH) for `ops':", "[sudo: etcdops-password:] Verification code:"] {
            assert_eq!(parse_prompt(prompt, false, &password).kind, QuestionKind::OneTime);
        }
    }

    #[test]
    fn each_refusal_has_its_own_advice() {
        for (message, expected, remedy) in [
            (
                "sudo: sorry, you must have a tty to run sudo",
                "sudo: sorry, you must have a tty to run sudo",
                "!requiretty",
            ),
            (
                "Sorry, user ops is not allowed to execute '/usr/bin/sh -c b=$1\nshift' as root on h.",
                "Sorry, user ops is not allowed to execute `sh`",
                "ALL=(ALL)",
            ),
            ("ops is not in the sudoers file.", "ops is not in the sudoers file.", "ALL=(ALL)"),
            // sudo-rs, the sudo of Ubuntu since 25.10.
            (
                "sudo: I'm sorry ops. I'm afraid I can't do that",
                "sudo: I'm sorry ops. I'm afraid I can't do that",
                "ALL=(ALL)",
            ),
            ("sh: 1: exec: sudo: not found", "sh: 1: exec: sudo: not found", "install sudo"),
        ] {
            assert_eq!(extract_refusal(message).as_deref(), Some(expected));
            assert!(find_hint(message).unwrap().contains(remedy), "{message}");
        }
        assert_eq!(extract_refusal("sh: not found"), None);
    }
}
