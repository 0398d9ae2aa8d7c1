//! Interprets the stderr of ssh, which also carries the host's banner and the output of a proxy.
//!
//! ssh ends its own lines with CR LF. It runs with `LogLevel=DEBUG1`, because only those lines tell a silent network
//! from a login that waits for a person.

use std::collections::VecDeque;

/// The most lines that are kept of each kind.
const MAX_LINES: usize = 50;
const MAX_LINE_BYTES: usize = 16 * 1024;

/// What `LogLevel=DEBUG1` adds without the prefix of a debug line, and what ssh says before it asks again.
const NOISE: [&str; 5] =
    ["OpenSSH_", "Authenticated ", "Transferred: ", "Bytes per second", "Permission denied, please try again"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    /// Nothing has come from the host's sshd.
    #[default]
    Connecting,
    Negotiating,
    /// The host would accept a key, and the agent or a hardware key has to sign.
    Signing,
    /// The host writes the questions. It may also wait for an approval on another device.
    Interactive,
}

#[derive(Default)]
pub(super) struct Transcript {
    incomplete: Vec<u8>,
    pub(super) stage: Stage,
    /// Counts the steps that show that the answers so far were right.
    pub(super) passed_steps: u32,
    /// The lines of ssh, including those of an ssh that acts as the proxy.
    pub(super) messages: Vec<String>,
    pub(super) has_proxy: bool,
    pub(super) proxy_output: Vec<String>,
    /// Banners, instructions and warnings. They matter only if the login needs the operator.
    pub(super) context: Vec<String>,
    /// Output since the last progress has told the operator to do something.
    pub(super) has_instruction: bool,
    pub(super) has_changed_host_key: bool,
    /// `pam_nologin` refuses everyone while the host starts or shuts down.
    pub(super) is_rebooting: bool,
    forward_failures: VecDeque<String>,
    pub(super) forward_failure_count: usize,
}

impl Transcript {
    pub(super) fn append(&mut self, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.incomplete.extend_from_slice(part);

            // A debug message can have several lines, as for Kerberos.
            let end: &[u8] = if self.incomplete.starts_with(b"debug1: ") { b"\r\n" } else { b"\n" };
            if self.incomplete.ends_with(end) || self.incomplete.len() > MAX_LINE_BYTES {
                self.end_line();
            }
        }
    }

    /// Also call this when the output pauses, because a proxy may not end the line with its URL.
    pub(super) fn end_line(&mut self) {
        let bytes = std::mem::take(&mut self.incomplete);
        let line = String::from_utf8_lossy(&bytes);

        if let Some((before, message)) = line.split_once("debug1: ") {
            self.add_other_line(before.trim());
            self.add_debug_line(message);
        } else if line.ends_with("\r\n") {
            self.add_ssh_line(line.trim());
        } else {
            self.add_other_line(line.trim());
        }
    }

    fn add_debug_line(&mut self, message: &str) {
        if message.starts_with("Executing proxy") {
            self.has_proxy = true;
        } else if message.starts_with("Remote protocol version") {
            self.passed_steps += 1;
            self.enter_stage(Stage::Negotiating);
        } else if message.starts_with("Server accepts key") && may_need_touch(message) {
            self.enter_stage(Stage::Signing);
        } else if let Some(method) = message.strip_prefix("Next authentication method: ") {
            self.enter_stage(if method.starts_with("keyboard-interactive") {
                Stage::Interactive
            } else {
                Stage::Negotiating
            });
        }
    }

    fn enter_stage(&mut self, stage: Stage) {
        self.stage = stage;
        self.has_instruction = false;
    }

    fn add_ssh_line(&mut self, line: &str) {
        if line.starts_with("Authenticated ") && line.contains("partial success") {
            self.passed_steps += 1;
        }
        if line.is_empty() || NOISE.iter().any(|noise| line.starts_with(noise)) {
            return;
        }

        if let Some((_, reason)) = line.split_once(": open failed: ") {
            self.forward_failures.push_front(reason.to_owned());
            self.forward_failures.truncate(MAX_LINES);
            self.forward_failure_count += 1;
        }
        self.has_changed_host_key |= line.contains("HOST IDENTIFICATION HAS CHANGED");
        self.recognize_notice(line);
        push_line(&mut self.messages, line);
        push_line(&mut self.context, line);
    }

    /// The line is from a proxy, the host's banner or a wrapper of ssh.
    fn add_other_line(&mut self, line: &str) {
        if line.is_empty() {
            return;
        }

        self.recognize_notice(line);
        let lines = match self.stage {
            Stage::Connecting if self.has_proxy => &mut self.proxy_output,
            // An error of the shell that starts ssh, or of a wrapper.
            Stage::Connecting => &mut self.messages,
            _ => &mut self.context,
        };
        push_line(lines, line);
    }

    fn recognize_notice(&mut self, line: &str) {
        self.has_instruction |= is_instruction(line);
        self.is_rebooting |= line.contains("System is booting up") || line.contains("System is going down");
    }

    pub(super) fn may_wait_for_person(&self) -> bool {
        self.has_instruction || matches!(self.stage, Stage::Signing | Stage::Interactive)
    }

    /// Why the host has refused forwards since `forward_failure_count` had this value, the newest first.
    pub(super) fn forward_failures_since(&self, count: usize) -> Vec<String> {
        self.forward_failures.iter().take(self.forward_failure_count - count).cloned().collect()
    }
}

fn push_line(lines: &mut Vec<String>, line: &str) {
    if lines.len() == MAX_LINES {
        lines.remove(0);
    }
    lines.push(line.to_owned());
}

/// A key in a plain file never does. Old versions print `pkalg`, and do not say where the key is.
fn may_need_touch(accepted_key: &str) -> bool {
    accepted_key.split_whitespace().any(|word| matches!(word, "agent" | "token" | "authenticator" | "pkalg"))
}

/// Whether the line sends the operator to a browser or to a device. A mere link, as in a banner, does not.
pub(in crate::transport::host) fn is_instruction(line: &str) -> bool {
    let line = line.to_lowercase();
    let has_word =
        |wanted: &[&str]| line.split(|letter: char| !letter.is_alphabetic()).any(|word| wanted.contains(&word));

    let has_link = has_word(&["http", "https", "url"]);
    has_link && has_word(&["open", "log", "login", "sign", "authenticate", "auth", "authorize", "sso", "device"])
        || has_word(&["tap", "touch"]) && has_word(&["key", "yubikey", "device"])
        || has_word(&["browser", "approve", "push", "pushed"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proxy_the_host_and_ssh_are_told_apart() {
        let output = "debug1: Executing proxy command\r\nConnecting...debug1: Local version string SSH-2.0\r\n\
            debug1: Remote protocol version 2.0\r\nAuthorized users only\n\
            debug1: Unspecified GSS failure.\nNo Kerberos credentials available\n\n\r\n\
            ops@etcd-1: Permission denied (publickey).\r\n";
        let mut transcript = Transcript::default();
        for byte in output.bytes() {
            transcript.append(&[byte]);
        }

        assert_eq!(transcript.proxy_output, ["Connecting..."]);
        assert_eq!(transcript.messages, ["ops@etcd-1: Permission denied (publickey)."]);
        assert_eq!(transcript.context[0], "Authorized users only");
        assert_eq!(transcript.stage, Stage::Negotiating);
    }

    #[test]
    fn a_url_or_a_signature_may_need_a_person() {
        let mut transcript = Transcript::default();
        for (output, expected) in [
            ("Starting session 17\n", false),
            ("Open https://example.com/login\n", true),
            ("debug1: Remote protocol version 2.0\r\n", false),
            ("Get in touch at https://example.com/policy\n", false),
            ("debug1: Server accepts key: id_ed25519 explicit\r\n", false),
            ("debug1: Server accepts key: id_ed25519_sk authenticator\r\n", true),
        ] {
            transcript.append(output.as_bytes());
            assert_eq!(transcript.may_wait_for_person(), expected, "{output}");
        }
    }
}
