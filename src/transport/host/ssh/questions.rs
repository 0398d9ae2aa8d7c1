//! Recognizes the questions of ssh whose answers may be used again.

use super::askpass::Purpose;
use super::transcript::Stage;
use crate::transport::host::login::{Credential, Question, QuestionKind};

/// `password` is the credential of the account that ssh logs in to.
pub(super) fn parse_question(purpose: Purpose, text: &str, stage: Stage, password: &Credential) -> Question {
    let question = |kind, text: &str| Question { kind, text: text.to_owned() };

    // A host could word its own question like one of ssh, in order to get the passphrase.
    if stage != Stage::Interactive {
        if purpose == Purpose::Confirmation || text.contains("(yes/no") || text.starts_with("Please type 'yes'") {
            return question(QuestionKind::Confirmation, text);
        }
        if let Some(key_file) = text.strip_prefix("Enter passphrase for key ") {
            // The whole path would leave no room for the answer.
            let name = key_file.rsplit('/').next().unwrap_or(key_file).trim_start_matches('\'');
            let passphrase = Credential::Passphrase { key_file: key_file.to_owned() };
            return question(QuestionKind::Reusable(passphrase), &format!("passphrase for key '{name}"));
        }
    }

    // Before the host responds, the question comes from an ssh in a `ProxyCommand`, and names its own host.
    let prompt = strip_account(text);
    match (stage, is_password_prompt(prompt)) {
        (Stage::Connecting, true) if text.contains('@') => {
            question(QuestionKind::Reusable(Credential::JumpPassword { account: text.to_owned() }), text)
        }
        (Stage::Connecting, _) => question(QuestionKind::OneTime, text),
        (_, true) => question(QuestionKind::Reusable(password.clone()), "SSH password:"),
        (_, false) => question(QuestionKind::OneTime, prompt),
    }
}

/// Since OpenSSH 8.5, a question of the host starts with `(user@host)`.
fn strip_account(text: &str) -> &str {
    match text.split_once(") ") {
        Some((account, prompt)) if account.starts_with('(') && account.contains('@') => prompt,
        _ => text,
    }
}

/// Only the standard prompts count, because many prompts for a code contain the word "password".
fn is_password_prompt(prompt: &str) -> bool {
    let account = prompt.strip_suffix("'s password:").or_else(|| prompt.strip_prefix("Password for "));
    prompt == "Password:" || account.is_some_and(|account| !account.contains(' '))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_passwords_and_passphrases_are_reusable() {
        let password = Credential::SshPassword { cluster: "prod".to_owned(), user: "ops".to_owned() };
        let passphrase = Credential::Passphrase { key_file: "'/k':".to_owned() };
        let of_jump_host = Credential::JumpPassword { account: "ops@jump's password:".to_owned() };

        for (text, stage, expected) in [
            ("ops@etcd-1's password:", Stage::Negotiating, QuestionKind::Reusable(password.clone())),
            ("(ops@etcd-1) Password:", Stage::Interactive, QuestionKind::Reusable(password.clone())),
            ("ops@jump's password:", Stage::Connecting, QuestionKind::Reusable(of_jump_host)),
            ("Enter passphrase for key '/k':", Stage::Signing, QuestionKind::Reusable(passphrase)),
            ("Enter passphrase for key '/k':", Stage::Interactive, QuestionKind::OneTime),
            ("(ops@etcd-1) One-time password (OATH) for `ops':", Stage::Interactive, QuestionKind::OneTime),
            ("Password & verification code:", Stage::Interactive, QuestionKind::OneTime),
            ("New password:", Stage::Interactive, QuestionKind::OneTime),
            ("Continue connecting (yes/no/[fingerprint])?", Stage::Negotiating, QuestionKind::Confirmation),
        ] {
            assert_eq!(parse_question(Purpose::Question, text, stage, &password).kind, expected, "{text}");
        }
    }
}
