//! The messages of ssh: what they say, and what they mean.

use crate::cluster::observed::Symptom;
use crate::op::Fault;
use crate::transport::error_chain;
use crate::transport::target::DialError;

/// The error with all its causes, without repetitions.
pub(super) fn chain(error: &openssh::Error) -> String {
    let mut text = String::new();
    for cause in error_chain(error).skip(1) {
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
pub(super) fn shortened(message: &str) -> String {
    if !message.contains("HOST IDENTIFICATION HAS CHANGED") {
        return message.replace(".; ", ". ").trim_end_matches('.').to_owned();
    }
    let telling = |line: &&str| line.starts_with("SHA256:") || line.starts_with("Offending");
    let mut sent = String::new();
    let mut known = String::new();
    for line in message.split("; ").filter(telling) {
        let line = line.trim_end_matches('.');
        match line.strip_prefix("Offending ") {
            Some(offending) => known = format!(", not the known {offending}"),
            None => sent = format!(" {line}"),
        }
    }
    format!("Host key verification failed: the host sent the key{sent}{known}")
}

/// The fault behind a message of ssh, and advice. `{}` in the advice is replaced by the arguments of ssh.
pub(super) fn classify(message: &str) -> (Fault, &'static str) {
    let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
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
        (Fault::Dns, ". If SSH knows the host by another name, set `ssh: NAME` for it in the inventory")
    } else if has(&["timed out", "Timeout"]) {
        (Fault::Timeout, "")
    } else if is_dropped_before_login(message) && has(&[PROXY]) {
        (Fault::Connect, ". Either the jump host or the host behind it is unreachable")
    } else if is_dropped_before_login(message) {
        (Fault::Connect, ". The host responds, but drops the connection. Check MaxStartups in its sshd_config")
    } else {
        (Fault::Connect, "")
    }
}

/// The symptom behind a message of ssh with this fault.
pub(super) fn symptom(fault: Fault, message: &str) -> Option<Symptom> {
    match fault {
        Fault::Auth => Some(Symptom::SshDenied),
        Fault::Connect if message.contains("Connection refused") => Some(Symptom::ConnectionRefused),
        Fault::Connect if is_dropped_before_login(message) && !message.contains(PROXY) => Some(Symptom::SshRestricted),
        Fault::Connect if message.contains(PORT_IS_OPEN) => Some(Symptom::SshRestricted),
        _ => None,
    }
}

/// How ssh names the other side if it connects through a proxy.
const PROXY: &str = "UNKNOWN port 65535";

/// Follows a message of ssh that is not recognized, if a direct connection to the port succeeds.
pub(super) const PORT_IS_OPEN: &str = "the SSH port is open";

/// Whether the message leaves it open if ssh has reached the host.
pub(super) fn is_unrecognized(message: &str) -> bool {
    classify(message).0 == Fault::Connect && !is_dropped_before_login(message) && !message.contains("connect to host")
}

/// Whether the other side accepted the connection, and closed it before the login.
pub(super) fn is_dropped_before_login(message: &str) -> bool {
    let signs = ["exchange_identification", "Connection closed by", "Connection reset by"];
    signs.iter().any(|sign| message.contains(sign)) && !message.contains("timed out")
}

/// Whether the connection works, but sshd refuses another session on it.
pub(super) fn is_session_refused(message: &str) -> bool {
    message.contains("Session open refused")
}

/// Why the host did not open a forward to `place`, from the newest of these lines of ssh's log that is about one.
pub(super) fn forward_failure(log: &str, place: &str) -> Option<DialError> {
    let (_, reason) = log.lines().rev().find_map(|line| line.split_once(": open failed: "))?;
    let error = |message: String| DialError::new(Fault::Connect, message);
    Some(if reason.contains("administratively prohibited") {
        let message = format!("the host responds, but its sshd does not allow forwarding to {place}");
        error(message).with_symptom(Symptom::ForwardingDisabled)
    } else if reason.contains("Connection refused") {
        error(format!("connection refused ({place}, through ssh)")).with_symptom(Symptom::ConnectionRefused)
    } else {
        let reason = reason.trim_start_matches("connect failed: ").trim();
        error(format!("through ssh: the host cannot connect to {place}: {reason}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_connection_proves_a_live_host_only_without_a_proxy() {
        // OpenSSH 10 omits the first line.
        for dropped in [
            "kex_exchange_identification: Connection closed by remote host; Connection closed by",
            "Connection closed by",
            "Connection reset by",
        ] {
            assert_eq!(symptom(Fault::Connect, &format!("{dropped} 10.0.0.1 port 22")), Some(Symptom::SshRestricted));
            assert_eq!(symptom(Fault::Connect, &format!("{dropped} UNKNOWN port 65535")), None);
        }
    }

    #[test]
    fn disabled_forwarding_differs_from_a_closed_port() {
        let symptom = |log: &str| forward_failure(log, "etcd-1:2379").map(|error| error.symptom);
        let prohibited = "channel 2: open failed: administratively prohibited: open failed\r\n";
        let refused = "channel 3: open failed: connect failed: Connection refused\r\n";
        assert_eq!(symptom(prohibited), Some(Some(Symptom::ForwardingDisabled)));
        assert_eq!(symptom(&format!("{prohibited}{refused}")), Some(Some(Symptom::ConnectionRefused)));
        assert_eq!(symptom("channel 2: open failed: connect failed: No route to host\r\n"), Some(None));
        assert_eq!(symptom("Authorized users only\r\n"), None);
    }
}
