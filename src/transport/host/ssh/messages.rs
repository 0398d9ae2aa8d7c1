//! The messages of ssh: what they say, and what they mean.

use super::SshTarget;
use super::transcript::{Stage, Transcript};
use crate::cluster::observed::Symptom;
use crate::op::Fault;
use crate::transport::host::login::{Credential, LoginError, Question, QuestionKind, Retry, Unanswered};
use crate::transport::target::DialError;

pub(super) const TIMED_OUT: &str = "ssh: Connection timed out";

/// The most lines of a proxy that an error quotes. The operator has seen all of them.
const QUOTED_LINES: usize = 3;

pub(super) fn join_lines(lines: &[String]) -> String {
    lines.join("; ").trim_start_matches("ssh: ").to_owned()
}

/// Shortens ssh's long warning about a changed key to the two keys; other messages only lose their final period.
fn shorten_message(message: &str) -> String {
    if !message.contains("HOST IDENTIFICATION HAS CHANGED") {
        return message.replace(".; ", ". ").trim_end_matches('.').to_owned();
    }

    let names_key = |line: &&str| line.starts_with("SHA256:") || line.starts_with("Offending");
    let mut sent = String::new();
    let mut known = String::new();
    for line in message.split("; ").filter(names_key) {
        let line = line.trim_end_matches('.');
        match line.strip_prefix("Offending ") {
            Some(offending) => known = format!(", not the known {offending}"),
            None => sent = format!(" {line}"),
        }
    }
    format!("Host key verification failed: the host sent the key{sent}{known}")
}

fn contains_any(message: &str, fragments: &[&str]) -> bool {
    fragments.iter().any(|fragment| message.contains(fragment))
}

/// Why ssh has exited before the login was complete.
pub(super) fn explain_failure(transcript: &Transcript, target: &SshTarget) -> LoginError {
    let message = join_lines(&transcript.messages);
    let has = |fragments: &[&str]| contains_any(&message, fragments);
    let error = |fault, advice: &str| LoginError::new(fault, format!("ssh: {}{advice}", shorten_message(&message)));
    let ssh = target.format_command();

    if has(&["HOST IDENTIFICATION HAS CHANGED", "Offending"]) {
        return error(Fault::HostKey, ". Find out why the host key changed before you connect")
            .with_retry(Retry::WhileWatching);
    }
    if has(&["Host key verification failed", "host key is known"]) {
        let advice = format!(". Connect once with `{ssh}` and verify the fingerprint");
        return error(Fault::HostKey, &advice).with_retry(Retry::WhileWatching);
    }
    if transcript.is_rebooting {
        let error = LoginError::new(Fault::Connect, "ssh: the host is starting or shutting down");
        return error.with_symptom(Symptom::SshRestricted);
    }
    if has(&["Permission denied (", "Too many authentication failures"]) {
        let advice = format!(". Test the login with `{ssh}`");
        return error(Fault::Auth, &advice).with_symptom(Symptom::SshDenied).with_retry(Retry::WhileWatching);
    }

    if let Some(wait) = explain_wait(transcript).filter(|_| is_timeout(&message)) {
        return wait;
    }
    if transcript.stage != Stage::Connecting && !is_timeout(&message) {
        return error(Fault::Connect, "").with_symptom(Symptom::SshRestricted);
    }
    // An ssh that acts as the proxy has given its own reason, after the banner of the jump host.
    if transcript.stage == Stage::Connecting && !transcript.proxy_output.is_empty() && !has(&["open failed"]) {
        return explain_proxy_failure(&transcript.proxy_output);
    }

    if message.is_empty() {
        LoginError::new(Fault::Connect, "ssh: failed without a message")
    } else if has(&["Could not resolve", "not known", "Name or service"]) {
        error(Fault::Dns, ". If SSH knows the host by another name, set `ssh: NAME` for it in the inventory")
    } else if is_timeout(&message) {
        error(Fault::Timeout, "")
    } else if is_dropped(&message) && transcript.has_proxy {
        error(Fault::Connect, ". Either the jump host or the host behind it is unreachable")
    } else if is_dropped(&message) {
        let advice = ". The host responds, but drops the connection. Check MaxStartups and PerSourcePenalties in its sshd_config";
        error(Fault::Connect, advice).with_symptom(Symptom::SshRestricted)
    } else {
        error(Fault::Connect, "").with_symptom(has(&["Connection refused"]).then_some(Symptom::ConnectionRefused))
    }
}

/// Only a proxy that names a network error says anything about the host.
fn explain_proxy_failure(output: &[String]) -> LoginError {
    const NETWORK_ERRORS: [&str; 8] = [
        "no route to host",
        "unreachable",
        "connection timed out",
        "i/o timeout",
        "connection refused",
        "host is down",
        "offline",
        "not connected",
    ];
    // The output may also be a banner, so a word such as "unauthorized" proves nothing.
    const LOGIN_ERRORS: [&str; 7] = [
        "expired",
        "access denied",
        "not logged in",
        "please log in",
        "login required",
        "invalid credentials",
        "/dev/tty",
    ];

    let quoted = quote_output(output);
    let message = format!("ssh: the proxy failed: {quoted}");
    let quoted = quoted.to_lowercase();
    if contains_any(&quoted, &NETWORK_ERRORS) {
        LoginError::new(Fault::Connect, message)
    } else if contains_any(&quoted, &LOGIN_ERRORS) {
        LoginError::denied(message).with_retry(Retry::WhileWatching)
    } else {
        LoginError::new(Fault::Connect, message).with_symptom(Symptom::ProxyFailed)
    }
}

fn quote_output(lines: &[String]) -> String {
    shorten_message(&join_lines(&lines[lines.len().saturating_sub(QUOTED_LINES)..]))
}

/// The error of a login that times out now, if it waits for a person.
pub(super) fn explain_wait(transcript: &Transcript) -> Option<LoginError> {
    if !transcript.may_wait_for_person() {
        return None;
    }

    let message = match transcript.stage {
        Stage::Connecting => format!("ssh: the proxy waits for a login: {}", quote_output(&transcript.proxy_output)),
        Stage::Signing => {
            "ssh: the host responds, but the login is incomplete. The key may need a touch or a confirmation".to_owned()
        }
        Stage::Negotiating | Stage::Interactive => {
            "ssh: the host responds, but the login is incomplete. It may need an approval".to_owned()
        }
    };
    let symptom = if transcript.stage == Stage::Connecting { Symptom::ProxyFailed } else { Symptom::SshRestricted };

    // Another attempt could send another push, or open another browser window.
    let retry = if transcript.stage == Stage::Signing { Retry::Allowed } else { Retry::WhileWatching };
    Some(LoginError::new(Fault::Connect, message).with_symptom(symptom).with_retry(retry))
}

pub(super) fn explain_unanswered(question: &Question, reason: Unanswered, target: &SshTarget) -> LoginError {
    let message = format!("ssh: {}", reason.describe(question));
    match reason {
        Unanswered::NotNeeded => return LoginError::not_needed(),
        Unanswered::Skipped | Unanswered::Rejected => return LoginError::denied(message),
        Unanswered::NoTerminal | Unanswered::Captured => {}
    }

    match question.kind {
        QuestionKind::Confirmation => {
            let advice =
                format!("Connect once with `{}` and verify the fingerprint of the host key", target.format_command());
            LoginError::new(Fault::HostKey, format!("{message}. {advice}")).with_retry(Retry::WhileWatching)
        }
        QuestionKind::Reusable(Credential::Passphrase { .. }) => {
            LoginError::denied(format!("{message}. Add the key to the agent with `ssh-add`"))
                .with_retry(Retry::WhileWatching)
        }
        QuestionKind::Reusable(_) | QuestionKind::OneTime => LoginError::denied(message),
    }
}

/// Whether sshd has offered a method with prompts before it denied the login.
pub(super) fn offers_prompts(transcript: &Transcript) -> bool {
    let message = join_lines(&transcript.messages);
    let methods = message.split_once("Permission denied (").and_then(|(_, rest)| rest.split_once(')'));
    methods.is_some_and(|(methods, _)| contains_any(methods, &["keyboard-interactive", "password"]))
}

/// A failed login to the jump host says nothing about the hosts behind it.
pub(super) fn blame_jump_host(name: &str, mut error: LoginError) -> LoginError {
    error.message = format!("ssh: jump host {name}: {}", error.message.trim_start_matches("ssh: "));
    if !matches!(error.fault, Fault::Auth | Fault::HostKey) {
        error.fault = Fault::Connect;
        error.symptom = Some(Symptom::ProxyFailed);
    }
    error
}

/// `reasons` may include those for other hosts, so they count only if they agree.
pub(super) fn explain_jump_refusal(name: &str, reasons: &[String]) -> LoginError {
    let message = format!("ssh: jump host {name} cannot connect to the host");
    let Some(reason) = reasons.first().filter(|first| reasons.iter().all(|other| other == *first)) else {
        return LoginError::new(Fault::Connect, message);
    };

    let error =
        LoginError::new(Fault::Connect, format!("{message}: {}", reason.trim_start_matches("connect failed: ")));
    error.with_symptom(reason.contains("administratively prohibited").then_some(Symptom::ProxyFailed))
}

pub(super) fn is_timeout(message: &str) -> bool {
    contains_any(message, &["timed out", "Timeout"])
}

/// Whether the message leaves it open if ssh has reached the host.
pub(super) fn is_unrecognized(message: &str) -> bool {
    !is_dropped(message) && !message.contains("connect to host")
}

/// Whether the other side accepted the connection, and closed it.
pub(super) fn is_dropped(message: &str) -> bool {
    contains_any(message, &["exchange_identification", "Connection closed by", "Connection reset by"])
        && !is_timeout(message)
}

/// Whether the connection works, but sshd refuses another channel on it.
pub(super) fn is_session_refused(message: &str) -> bool {
    message.contains("Session open refused")
}

pub(super) fn explain_forward_failure(reason: &str, place: &str) -> DialError {
    let error = |message: String| DialError::new(Fault::Connect, message);
    if reason.contains("administratively prohibited") {
        let message = format!("the host responds, but its sshd does not allow forwarding to {place}");
        error(message).with_symptom(Symptom::ForwardingDisabled)
    } else if reason.contains("Connection refused") {
        error(format!("connection refused ({place}, through ssh)")).with_symptom(Symptom::ConnectionRefused)
    } else {
        let reason = reason.trim_start_matches("connect failed: ").trim();
        error(format!("through ssh: the host cannot connect to {place}: {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THROUGH_PROXY: &str = "debug1: Executing proxy command: exec proxy\r\n";

    fn explain(output: &str) -> LoginError {
        let mut transcript = Transcript::default();
        transcript.append(format!("{output}\r\n").as_bytes());
        explain_failure(&transcript, &SshTarget::default())
    }

    #[test]
    fn messages_of_ssh_are_classified() {
        for (message, fault) in [
            ("Host key verification failed.", Fault::HostKey),
            ("REMOTE HOST IDENTIFICATION HAS CHANGED!; Host key verification failed.", Fault::HostKey),
            ("ops@h: Permission denied (publickey).", Fault::Auth),
            ("Could not resolve hostname nope: Name or service not known", Fault::Dns),
            ("connect to host 10.0.0.1 port 22: Connection timed out", Fault::Timeout),
            ("connect to host h port 22: Connection refused", Fault::Connect),
            ("connect to host h port 22: No route to host", Fault::Connect),
        ] {
            assert_eq!(explain(message).fault, fault, "{message}");
        }
    }

    #[test]
    fn the_warning_about_a_changed_key_is_shortened_to_both_keys() {
        let message = "@@@@@; @ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @; @@@@@; IT IS POSSIBLE THAT SOMEONE IS DOING SOMETHING NASTY!; \
                    The fingerprint for the ED25519 key sent by the remote host is; SHA256:v5kd.; Offending ED25519 key in /s/known_hosts:2; \
                    Host key verification failed.";
        assert_eq!(
            shorten_message(message),
            "Host key verification failed: the host sent the key SHA256:v5kd, not the known ED25519 key in /s/known_hosts:2"
        );
        assert_eq!(explain(message).fault, Fault::HostKey);
        assert_eq!(shorten_message("Connection refused"), "Connection refused");
        assert_eq!(shorten_message("No key is known.; Verification failed."), "No key is known. Verification failed");
    }

    #[test]
    fn a_dropped_connection_proves_a_live_host_only_without_a_proxy() {
        // OpenSSH 7.4 prints only the first line, and OpenSSH 10 only one of the others.
        for dropped in [
            "ssh_exchange_identification: Connection closed by remote host",
            "Connection closed by 10.0.0.1 port 22",
            "Connection reset by 10.0.0.1 port 22",
        ] {
            assert_eq!(explain(dropped).symptom, Some(Symptom::SshRestricted));
            assert_eq!(explain(&format!("{THROUGH_PROXY}{dropped}")).symptom, None);
        }
    }

    #[test]
    fn a_failed_proxy_is_quoted_and_blames_the_host_only_for_a_network_error() {
        for (output, is_unreachable, retry) in [
            ("your session has expired. Run: corp-login", false, Retry::WhileWatching),
            ("Authorized users only", false, Retry::Allowed),
            ("unexpected status 502", false, Retry::Allowed),
            ("nc: connect to etcd-1 port 22 (tcp) failed: No route to host", true, Retry::Allowed),
        ] {
            let error = explain(&format!("{THROUGH_PROXY}{output}\nConnection closed by UNKNOWN port 65535"));
            assert!(error.message.contains(output), "{error:?}");
            assert_eq!(error.retry, retry, "{output}");
            assert_eq!(error.into_call_error("log in", "etcd-1").is_unreachable(), is_unreachable, "{output}");
        }
    }

    #[test]
    fn disabled_forwarding_differs_from_a_closed_port() {
        let symptom = |reason: &str| explain_forward_failure(reason, "etcd-1:2379").symptom;
        assert_eq!(symptom("administratively prohibited: open failed"), Some(Symptom::ForwardingDisabled));
        assert_eq!(symptom("connect failed: Connection refused"), Some(Symptom::ConnectionRefused));
        assert_eq!(symptom("connect failed: No route to host"), None);
    }
}
