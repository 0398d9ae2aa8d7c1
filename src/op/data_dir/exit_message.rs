//! Decides whether etcd has exited because of its data, from the last error in its log.

use super::Listing;

const MAX_MESSAGE_CHARS: usize = 200;

/// Messages about an unsuitable version of etcd.
const VERSION_ERRORS: &[&str] = &[
    "detected disallowed",
    "is not supported",
    "invalid downgrade",
    "lower than determined cluster version",
    "unmarshal should never fail",
];

/// The errors with which a host refuses an operation, whatever the files contain. An I/O error is not among them.
const HOST_ERRORS: &[&str] = &[
    "address already in use",
    "cannot allocate memory",
    "device or resource busy",
    "disk quota exceeded",
    "ermission denied",
    "file already locked",
    "file too large",
    "function not implemented",
    "no locks available",
    "no space left",
    "operation not permitted",
    "operation not supported",
    "out of memory",
    "read-only file system",
    "resource temporarily unavailable",
    "too many open files",
];

/// Messages with which etcd exits because of its data, without a panic.
const DATA_ERRORS: &[&str] = &[
    "crc mismatch",
    "failed to open WAL",
    "failed to read WAL",
    "failed to recover v3 backend",
    "failed to load",
    "wal: ",
    "walpb: ",
    "snap: ",
    "custom content in v2store",
];

/// The message with which etcd rejected this data, if nothing here has changed since.
pub(super) fn find_data_rejection(listing: &Listing) -> Option<String> {
    let changed = listing.changed?;
    let ended = listing.ended?;
    let text = listing.exit_message.as_deref()?.trim();
    let contains_any = |words: &[&str]| words.iter().any(|word| text.contains(word));
    let panics = text.starts_with("panic: ") || text.contains("\"level\":\"panic\"");
    let has_other_cause = contains_any(VERSION_ERRORS) || contains_any(HOST_ERRORS);
    if changed > ended || has_other_cause || !panics && !contains_any(DATA_ERRORS) {
        return None;
    }
    Some(format!("etcd ended because of this data: {}", extract_message(text)))
}

pub(super) fn describe_exit(listing: &Listing) -> Option<String> {
    let text = listing.exit_message.as_deref()?.trim();
    Some(format!("etcd exited with: {}", extract_message(text)))
}

/// The log is JSON from etcd 3.5 on.
fn extract_message(line: &str) -> String {
    let parsed: Option<serde_json::Value> = serde_json::from_str(line).ok();
    let part = |name: &str| Some(parsed.as_ref()?.get(name)?.as_str()?.to_owned());
    let text = match (part("msg"), part("error")) {
        (Some(message), Some(error)) => format!("{message}: {error}"),
        (Some(message), None) => message,
        _ => line.strip_prefix("panic: ").unwrap_or(line).to_owned(),
    };
    text.chars().take(MAX_MESSAGE_CHARS).collect()
}
