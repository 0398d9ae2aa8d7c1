//! The messages of ssh: what they say, and what they mean.

use crate::cluster::observed::Symptom;
use crate::op::Fault;
use crate::transport::causes;

/// The error with all its causes, without repetitions.
pub(super) fn chain(error: &openssh::Error) -> String {
    let mut text = String::new();
    for cause in causes(error).skip(1) {
        let line = cause.to_string().trim().replace("\r\n", "; ").replace('\n', "; ");
        if !text.contains(&line) {
            if !text.is_empty() {
                text.push_str(": ");
            }
            text.push_str(&line);
        }
    }
    if text.is_empty() { error.to_string() } else { text }
}

/// Shortens ssh's long warning about a changed key to the two keys; other messages only lose their final period.
pub(super) fn shortened(said: &str) -> String {
    if !said.contains("HOST IDENTIFICATION HAS CHANGED") {
        return said.replace(".; ", ". ").trim_end_matches('.').to_owned();
    }
    let telling = |line: &&str| line.starts_with("SHA256:") || line.starts_with("Offending");
    let (mut sent, mut known) = (String::new(), String::new());
    for line in said.split("; ").filter(telling) {
        let line = line.trim_end_matches('.');
        match line.strip_prefix("Offending ") {
            Some(offending) => known = format!(", not the known {offending}"),
            None => sent = format!(" {line}"),
        }
    }
    format!("Host key verification failed: the host sent the key{sent}{known}")
}

/// The fault behind a message of ssh, and advice. `{}` in the advice is replaced by the arguments of ssh.
pub(super) fn classify(said: &str) -> (Fault, &'static str) {
    let has = |words: &[&str]| words.iter().any(|word| said.contains(word));
    if has(&["HOST IDENTIFICATION HAS CHANGED", "Offending"]) {
        (Fault::HostKey, ". Find out why the host key changed before you connect")
    } else if has(&["Host key verification failed", "No ED25519 host key is known", "host key is known"]) {
        (Fault::HostKey, ". Connect once with `ssh {}` and verify the fingerprint")
    } else if has(&["Permission denied", "Too many authentication failures"]) {
        (
            Fault::Auth,
            ". Check `ssh: {user: …}` in the inventory. A key with a passphrase must be in the agent (`ssh-add -l`)",
        )
    } else if has(&["Could not resolve", "not known", "Name or service"]) {
        (Fault::Name, "")
    } else if has(&["timed out", "Timeout"]) {
        (Fault::Timeout, "")
    } else {
        (Fault::Connect, "")
    }
}

/// The symptom behind a message of ssh with this fault.
pub(super) fn symptom(fault: Fault, said: &str) -> Option<Symptom> {
    match fault {
        Fault::Auth => Some(Symptom::SshDenied),
        Fault::Connect if said.contains("Connection refused") => Some(Symptom::ConnectionRefused),
        _ => None,
    }
}
