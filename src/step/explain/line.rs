//! Reads single lines of etcd's log.

use crate::base::printable::escape_line;
use crate::host::service::signs::{SIGNS, Side, Sign, When, contains_all};

/// The longest quote from a log, in characters.
const MAX_QUOTE_CHARS: usize = 400;

/// Identifies log lines about client requests. They contain arbitrary keys, which could match any error pattern.
const CLIENT_REQUEST_PATTERNS: [&str; 7] = [
    "auth: permission denied",
    "etcdserver: permission denied",
    "took too long",
    "failed to apply request",
    "request stats",
    "\"msg\":\"trace[",
    "etcdserver: start time = ",
];

pub(super) fn is_about_request(line: &str) -> bool {
    CLIENT_REQUEST_PATTERNS.iter().any(|pattern| line.contains(pattern))
}

/// Matches a line against the known faults of the member itself. While `is_starting`, incoming connections are from
/// peers and not clients.
pub(super) fn match_sign(line: &str, is_starting: bool) -> Option<&'static Sign> {
    if is_about_request(line) {
        return None;
    }
    let sign = SIGNS.iter().find(|sign| contains_all(line, sign.fragments))?;
    let is_own = match Side::of(line) {
        None => true,
        // The other end has rejected the certificate of this member.
        Some(Side::Server) => is_starting && line.contains("remote error: tls: "),
        // A failed connection never makes etcd exit.
        Some(Side::Client) => sign.when != When::Exited,
    };
    is_own.then_some(sign)
}

/// Whether etcd exited with this message.
pub(super) fn is_fatal(line: &str) -> bool {
    let marks = ["panic: ", "fatal error: "];
    marks.iter().any(|mark| line.starts_with(mark))
        || line.contains(r#""level":"fatal""#)
        || line.contains(r#""level":"panic""#)
}

/// Whether the line is a warning or an error, in any of etcd's log formats.
pub(super) fn is_warning(line: &str) -> bool {
    [r#""level":"warn""#, r#""level":"error""#, "W | ", "E | ", "warn\t", "error\t"]
        .iter()
        .any(|mark| line.contains(mark))
}

/// The message of a line, safe to print.
pub(super) fn extract_message(line: &str) -> String {
    let message = escape_line(&message_in_json(line).unwrap_or_else(|| line.replace('\t', " ")));
    match message.char_indices().nth(MAX_QUOTE_CHARS) {
        Some((end, _)) => format!("{}…", &message[..end]),
        None => message,
    }
}

/// The message in a log line of etcd 3.5 or later, which are JSON.
fn message_in_json(line: &str) -> Option<String> {
    let line: serde_json::Value = serde_json::from_str(line).ok()?;
    let part = |name: &str| line.get(name)?.as_str();
    let message = part("msg")?;
    Some(part("error").map_or_else(|| message.to_owned(), |error| format!("{message}: {error}")))
}
