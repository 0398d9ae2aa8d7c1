//! Reads lines of etcd's log, and merges those of the journal and of files by their times.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};

use super::script::{EntryPoint, Script};
use super::{HostQuery, ManualContext, Op};
use crate::base::duration::Span;
use crate::base::frame::Frame;
use crate::base::sort::StableSort;
use crate::cluster::host::{Host, ServiceKind};
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct Log {
    pub since: Option<Span>,
    pub lines: u32,
    pub contains: Option<String>,
}

impl Op for Log {
    fn description(&self) -> String {
        "read the log".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Log)
            .with_optional("since", self.since.map(|since| since.0.as_secs()))
            .with("lines", self.lines)
            .with_optional("contains", self.contains.as_ref()))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Log { lines: self.lines })
    }
}

impl HostQuery for Log {
    type Response = LogState;

    fn parse_response(records: &Frame) -> Result<LogState, String> {
        Ok(parse_log(records))
    }
}

/// The logs of a host: the journal, and the files of the unit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// Each with its time in RFC 3339 if it has one, the newest last.
    pub lines: Vec<String>,
    /// The time of the earliest searched line; `None`: the log is empty.
    pub from: Option<jiff::Timestamp>,
    /// Earlier lines were left out.
    pub truncated: bool,
    /// The service kind on the host, if the inventory does not name it.
    pub detected_kind: Option<ServiceKind>,
}

/// The newest lines are last. A line begins with its time in RFC 3339; a line without a time stays after the one before it.
pub(super) fn parse_log(frame: &Frame) -> LogState {
    let zone = frame.text("zone").and_then(|text| parse_utc_offset(&text));

    let mut found = Vec::new();
    let mut reach = Vec::new();
    for source in frame.all_texts("searched") {
        let source = source.trim_end();
        let (lines, end) = source.rsplit_once('\n').unwrap_or(("", source));
        let (extent, first) = end.split_once(' ').unwrap_or((end, ""));
        reach.push((extent == "cut", split_time(first, zone.as_ref()).0));

        let mut last = None;
        for line in lines.lines() {
            let (at, text) = split_time(line, zone.as_ref());
            last = at.or(last);
            found.push((last, at.map_or_else(|| text.to_owned(), |at| format!("{at:.6} {text}"))));
        }
    }

    found.stable_sort_by_key(|(at, _)| *at);
    // If any sources were truncated, the log is complete only from the latest of their start times.
    let (truncated, from) = reach.into_iter().max().unwrap_or_default();
    LogState {
        lines: found.into_iter().map(|(_, line)| line).collect(),
        from,
        truncated,
        detected_kind: frame.text("kind").and_then(|name| ServiceKind::named(&name)),
    }
}

/// The time of a line and the rest of it. The line is from the journal, from zap (JSON or text), or from capnslog.
fn split_time<'a>(line: &'a str, zone: Option<&TimeZone>) -> (Option<Timestamp>, &'a str) {
    let (first, rest) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    if let Some(at) = parse_unix_time(first).or_else(|| first.parse().ok()) {
        return (Some(at), rest);
    }
    if let Some(time) = line.split_once("\"ts\":\"").and_then(|(_, rest)| rest.split('"').next()) {
        return (time.parse().ok(), line);
    }
    // `2026-11-20 12:00:00.123456 I | text`, in the host's zone.
    let plain = || {
        let local: DateTime = line.get(..26)?.parse().ok()?;
        Some((local.to_zoned_datetime(zone?.clone()).ok()?.timestamp(), line.get(27..)?))
    };
    plain().map_or((None, line), |(at, text)| (Some(at), text))
}

/// `1763640000.123456`.
fn parse_unix_time(word: &str) -> Option<Timestamp> {
    let (seconds, micros) = word.split_once('.')?;
    let micros: i32 = micros.parse().ok()?;
    Timestamp::new(seconds.parse().ok()?, micros.checked_mul(1000)?).ok()
}

/// `+0530`.
fn parse_utc_offset(text: &str) -> Option<TimeZone> {
    let number: i32 = text.trim().parse().ok()?;
    let seconds = number / 100 * 3600 + number % 100 * 60;
    Some(TimeZone::fixed(Offset::from_seconds(seconds).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn searched(zone: &str, sources: &[&str]) -> LogState {
        let mut output = format!("zone:{}\n{zone}\n", zone.len());
        for source in sources {
            output.push_str(&format!("searched:{}\n{source}\n", source.len()));
        }
        output.push_str("end n 0\n");
        parse_log(&Frame::parse(output.as_bytes(), "n").unwrap())
    }

    fn read(zone: &str, sources: &[&str]) -> Vec<String> {
        let sources: Vec<String> = sources.iter().map(|source| format!("{source}\nwhole \n")).collect();
        let sources: Vec<&str> = sources.iter().map(String::as_str).collect();
        searched(zone, &sources).lines
    }

    #[test]
    fn a_truncated_source_decides_how_far_back_the_log_was_searched() {
        let quiet = "1763640300.000000 Started\nwhole 1763640300.000000 Started\n";
        let reach = |sources: &[&str]| {
            let state = searched("+0000", sources);
            (state.lines.len(), state.from.map(Timestamp::as_second), state.truncated)
        };
        assert_eq!(reach(&[quiet]), (1, Some(1_763_640_300), false));
        let long = "cut 2025-11-20 12:00:00.123456 I | etcdserver: ready\n";
        assert_eq!(reach(&[quiet, long]), (1, Some(1_763_640_000), true));
        assert_eq!(reach(&["whole \n"]), (0, None, false), "there is no log");
    }

    #[test]
    fn every_time_format_is_shown_first_as_rfc3339() {
        assert_eq!(
            read("+0000", &["1763640000.123456 etcd[7]: ready"]),
            ["2025-11-20T12:00:00.123456Z etcd[7]: ready"]
        );
        let json = "{\"level\":\"info\",\"ts\":\"2025-11-20T13:00:00.123+0100\",\"msg\":\"ready\"}";
        assert_eq!(read("+0000", &[json]), [format!("2025-11-20T12:00:00.123000Z {json}")]);
        assert_eq!(
            read("+0000", &["2025-11-20T12:00:00.123Z\tinfo\tready"]),
            ["2025-11-20T12:00:00.123000Z info\tready"]
        );
        assert_eq!(
            read("-0330", &["2025-11-20 08:30:00.123456 I | etcdserver: ready"]),
            ["2025-11-20T12:00:00.123456Z I | etcdserver: ready"]
        );
        assert_eq!(read("+0000", &["goroutine 1 [running]:"]), ["goroutine 1 [running]:"]);
    }

    #[test]
    fn sources_are_merged_and_a_line_without_a_time_stays_where_it_was() {
        let journal = "1763640000.000000 a\n1763640003.000000 d";
        let file =
            "{\"ts\":\"2025-11-20T12:00:01.000Z\",\"b\":1}\npanic: b\n{\"ts\":\"2025-11-20T12:00:02.000Z\",\"c\":1}";
        let merged = read("+0000", &[journal, file]);
        let last: Vec<&str> = merged.iter().map(|line| line.split(' ').next_back().unwrap()).collect();
        let json = |second, name| format!("{{\"ts\":\"2025-11-20T12:00:0{second}.000Z\",\"{name}\":1}}");
        assert_eq!(last, ["a", &json(1, "b"), "b", &json(2, "c"), "d"]);
    }
}
