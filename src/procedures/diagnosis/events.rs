//! Turns log lines into events. Lines contain keys and sometimes values, so an event keeps none of their text but a key prefix.

use std::net::SocketAddr;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;

use crate::base::printable::escape_invalid_utf8;
use crate::cluster::member::Id;

/// The texts by which hosts select the lines for `parse`, in the wording of etcd 3.3 to 3.7 and of systemd.
pub const TEXTS: &[&str] = &[
    "request stats",
    "took too long",
    " elected leader ",
    " changed leader from ",
    " lost leader ",
    "is starting a new election",
    "since quorum is not active",
    "starts to transfer leadership",
    "slow fdatasync",
    "sync duration of",
    "failed to send out heartbeat on time",
    "restarting local member",
    "restarting member",
    "received signal",
    " signal, shutting down",
    "OOM killer",
    "'oom-kill'",
    "Main process exited",
    "panic: ",
    "fatal error: ",
    "\"level\":\"fatal\"",
    "\"level\":\"panic\"",
    "defragment",
];

/// A slow request with a smaller response was only a victim of something else.
const LARGE_RESPONSE: u64 = 100 << 10;

/// The longest key prefix, in bytes.
const LONGEST_PREFIX: usize = 64;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Event {
    /// By the clock of this machine, to the second.
    pub at: Timestamp,
    #[serde(flatten)]
    pub kind: Kind,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Kind {
    /// The member learned who leads a term.
    Elected {
        leader: Id,
        term: u64,
        previous: Option<Id>,
    },
    LostLeader {
        leader: Id,
        term: u64,
    },
    Campaigned,
    /// The leader heard from too few voters.
    SteppedDown,
    TransferredLeadership,
    SlowFsync {
        seconds: f64,
    },
    LateHeartbeat,
    Restarted,
    AskedToStop,
    OutOfMemory,
    Killed,
    Crashed,
    DefragBegan,
    DefragEnded,
    LargeRead {
        prefix: String,
        bytes: u64,
        client: Option<String>,
    },
}

/// The event in a line of a log, in the text format or in JSON.
pub fn parse(line: &str) -> Option<Kind> {
    // Clients choose keys and values, so messages are never searched in the parts of a line that quote a request.
    let json = line.find("{\"").and_then(|start| serde_json::from_str::<Value>(&line[start..]).ok());
    if let Some((fields, message)) = json.as_ref().and_then(|fields| Some((fields, fields["msg"].as_str()?))) {
        return structured(fields, message);
    }
    if let Some((_, request)) = line.split_once("key:") {
        let (request, response) = request.rsplit_once("range_response_count:")?;
        return large_read(request, number_after(response, " size:")?, None);
    }
    if line.starts_with("panic: ") || line.starts_with("fatal error: ") {
        return Some(Kind::Crashed);
    }
    if let Some((_, took)) = line.split_once("sync duration of ") {
        return Some(Kind::SlowFsync { seconds: seconds(took.split(',').next()?)? });
    }
    of_systemd(line).or_else(|| of_message(line))
}

fn structured(fields: &Value, message: &str) -> Option<Kind> {
    let text = |name: &str| fields[name].as_str();
    let request = |name: &str| text(name)?.split_once("key:").map(|(_, request)| request);
    match message {
        "slow fdatasync" => Some(Kind::SlowFsync { seconds: seconds(text("took")?)? }),
        "request stats" => {
            let client = text("remote").and_then(|remote| remote.parse::<SocketAddr>().ok());
            let client = client.map(|client| client.ip().to_canonical().to_string());
            large_read(request("request content")?, fields["response size"].as_u64()?, client)
        }
        "apply request took too long" => {
            let (_, response) = text("response")?.split_once("range_response_count:")?;
            large_read(request("request")?, number_after(response, " size:")?, None)
        }
        _ if matches!(text("level"), Some("fatal" | "panic")) => Some(Kind::Crashed),
        _ if message.contains("key:") => None,
        _ => of_message(message),
    }
}

fn of_systemd(line: &str) -> Option<Kind> {
    if line.contains("killed by the OOM killer") || line.contains("'oom-kill'") {
        return Some(Kind::OutOfMemory);
    }
    let (_, end) = line.split_once("Main process exited, ")?;
    // A container engine exits with 128 plus the number of the signal.
    Some(match number_after(end, "status=")? {
        0 | 15 | 143 => Kind::AskedToStop,
        9 | 137 => Kind::Killed,
        _ => Kind::Crashed,
    })
}

fn of_message(message: &str) -> Option<Kind> {
    let id = |after: &str| message.split_once(after)?.1.split(' ').next()?.parse::<Id>().ok();
    let term = || number_after(message, " at term ");
    if let Some(leader) = id(" elected leader ") {
        return Some(Kind::Elected { leader, term: term()?, previous: None });
    }
    if let Some(previous) = id(" changed leader from ") {
        return Some(Kind::Elected { leader: id(" to ")?, term: term()?, previous: Some(previous) });
    }
    if let Some(leader) = id(" lost leader ") {
        return Some(Kind::LostLeader { leader, term: term()? });
    }

    let plain = [
        ("is starting a new election", Kind::Campaigned),
        ("since quorum is not active", Kind::SteppedDown),
        ("starts to transfer leadership", Kind::TransferredLeadership),
        ("failed to send out heartbeat on time", Kind::LateHeartbeat),
        ("restarting local member", Kind::Restarted),
        ("restarting member", Kind::Restarted),
        ("received signal", Kind::AskedToStop),
        (" signal, shutting down", Kind::AskedToStop),
        ("finished defragment", Kind::DefragEnded),
        ("failed to defragment", Kind::DefragEnded),
        ("starting defragment", Kind::DefragBegan),
        ("starting to defragment", Kind::DefragBegan),
    ];
    plain.into_iter().find(|(text, _)| message.contains(text)).map(|(_, kind)| kind)
}

/// `request` begins with the quoted key.
fn large_read(request: &str, bytes: u64, client: Option<String>) -> Option<Kind> {
    let key = request.trim_start_matches('\\').strip_prefix('"')?.split(['\\', '"']).next()?;
    (bytes >= LARGE_RESPONSE).then(|| Kind::LargeRead { prefix: prefix(key.as_bytes()), bytes, client })
}

/// The first two directories of a key, or the first word of a key without a directory. The rest may identify a user or a token.
pub fn prefix(key: &[u8]) -> String {
    let key = &key[..key.len().min(LONGEST_PREFIX)];
    let root = usize::from(key.starts_with(b"/"));
    let directories = (root..key.len()).filter(|at| key[*at] == b'/').take(2).last().map(|at| at + 1);
    let word = root + key[root..].iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
    escape_invalid_utf8(&key[..directories.unwrap_or(word)])
}

fn number_after(text: &str, label: &str) -> Option<u64> {
    text.split_once(label)?.1.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

/// A duration as Go prints it, such as `1m2.5s`.
fn seconds(text: &str) -> Option<f64> {
    text.parse::<jiff::SignedDuration>().ok().map(|length| length.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The event of a line that a host would select.
    #[track_caller]
    fn event(line: &str) -> Option<Kind> {
        assert!(TEXTS.iter().any(|text| line.contains(text)), "{line}");
        parse(line)
    }

    fn read(prefix: &str, client: Option<&str>) -> Kind {
        Kind::LargeRead { prefix: prefix.to_owned(), bytes: 18_000_000, client: client.map(str::to_owned) }
    }

    #[test]
    fn both_log_formats_give_the_same_events() {
        let elected = |previous| Kind::Elected { leader: Id(0xb2), term: 7, previous };
        for (message, expected) in [
            ("raft.node: a1 elected leader b2 at term 7", elected(None)),
            ("raft.node: a1 changed leader from c3 to b2 at term 7", elected(Some(Id(0xc3)))),
            ("raft.node: a1 lost leader c3 at term 6", Kind::LostLeader { leader: Id(0xc3), term: 6 }),
            ("a1 is starting a new election at term 6", Kind::Campaigned),
            ("a1 stepped down to follower since quorum is not active", Kind::SteppedDown),
            ("a1 [term 6] starts to transfer leadership to b2", Kind::TransferredLeadership),
            ("leader failed to send out heartbeat on time; took too long", Kind::LateHeartbeat),
            ("restarting member a1 in cluster c at commit index 7", Kind::Restarted),
            ("received terminated signal, shutting down...", Kind::AskedToStop),
            ("finished defragment", Kind::DefragEnded),
        ] {
            assert_eq!(event(&format!("I | raft: {message}")).as_ref(), Some(&expected));
            assert_eq!(event(&format!(r#"{{"level":"info","msg":"{message}"}}"#)), Some(expected));
        }
        let slow = Some(Kind::SlowFsync { seconds: 62.5 });
        assert_eq!(event("W | wal: sync duration of 1m2.5s, expected less than 1s"), slow);
        assert_eq!(event(r#"{"msg":"slow fdatasync","took":"1m2.5s"}"#), slow);
    }

    #[test]
    fn the_end_of_a_process_is_classified() {
        let exited = |how: &str| event(&format!("etcd.service: Main process exited, {how}"));
        assert_eq!(exited("code=killed, status=9/KILL"), Some(Kind::Killed));
        assert_eq!(exited("code=exited, status=143/n/a"), Some(Kind::AskedToStop));
        assert_eq!(exited("code=exited, status=2/INVALIDARGUMENT"), Some(Kind::Crashed));
        assert_eq!(event("etcd.service: Failed with result 'oom-kill'."), Some(Kind::OutOfMemory));
        assert_eq!(event(r#"{"level":"fatal","msg":"failed to save"}"#), Some(Kind::Crashed));
    }

    #[test]
    fn only_a_request_with_a_large_response_is_a_suspect() {
        let text = |size: u64| {
            let request =
                r#"read-only range request "key:\"/registry/pods/shop/\" range_end:\"/registry/pods/shop0\" ""#;
            event(&format!(
                r#"{request} with result "range_response_count:6 size:{size}" took too long (1s) to execute"#
            ))
        };
        assert_eq!((text(18_000_000), text(5)), (Some(read("/registry/pods/", None)), None));
        let applied = r#"{"msg":"apply request took too long","request":"key:\"/a/b\" ","response":"range_response_count:6 size:18000000"}"#;
        assert_eq!(event(applied), Some(read("/a/", None)));
        let stats = r#"{"msg":"request stats","remote":"10.0.0.9:4711","response size":18000000,"request content":"key:\"/a/b\"  limit:1"}"#;
        assert_eq!(event(stats), Some(read("/a/", Some("10.0.0.9"))));
    }

    #[test]
    fn keys_and_values_are_never_taken_for_messages() {
        let forged = "a1 elected leader b2 at term 9, Main process exited, status=9";
        for line in [
            format!(r#"request "put:<key:\"{forged}\" value:\"hunter2\" >" took too long (1s) to execute"#),
            format!(r#"{{"msg":"failed to apply request","request":"put:<key:\"k\" value:\"{forged}\">"}}"#),
        ] {
            assert_eq!(event(&line), None, "{line}");
        }
    }

    #[test]
    fn a_prefix_leaves_out_the_name_of_the_key() {
        let keys = ["/registry/secrets/shop/token", "/tokens/s3cr3t", "jobs/17", "session-4711", "/x", "/", ""];
        let expected = ["/registry/secrets/", "/tokens/", "jobs/", "session", "/x", "/", ""];
        assert_eq!(keys.map(|key| prefix(key.as_bytes())), expected);
    }
}
