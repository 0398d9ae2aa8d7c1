//! `etcdops logs`: the logs of all members in one stream, sorted by time. A host that cannot be reached is reported and left out.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::base::sort::StableSort;
use crate::cluster::host::{ClusterConfig, Host, Shell};
use crate::cluster::observed::Symptom;
use crate::host::service;
use crate::observe::{self, Depth};
use crate::op::host::LogState;
use crate::op::{self, CallError};
use crate::session::bastion::signals;
use crate::session::connection::misplaced;
use crate::session::input::hosts::select_hosts;
use crate::session::{Context, Exit, Failure};
use crate::transport::{Transport, query_host};

/// The most lines that the first query reads from a host.
const MAX_LINES: u32 = 20_000;
/// The same for each further query with `--follow`.
const MAX_NEW_LINES: u32 = 5_000;
/// The number of lines that a host searches with `--grep`: all of them may match.
const MAX_SEARCHED_LINES: u32 = 50_000;
/// The interval between queries with `--follow`.
const INTERVAL: Duration = Duration::from_secs(1);
/// Each query goes back this much further than necessary: clocks and journals lag.
const OVERLAP: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, clap::Args)]
pub struct LogsArgs {
    /// Hosts to read logs from (default: all)
    #[arg(value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Start this long ago, such as 30s or 2h
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    pub since: Span,
    /// Stream new lines until interrupted
    #[arg(short, long)]
    pub follow: bool,
    /// Show only lines that contain TEXT
    #[arg(long, value_name = "TEXT")]
    pub grep: Option<String>,
}

/// One line of one host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LogLine {
    at: Option<Timestamp>,
    host: String,
    text: String,
}

pub async fn run(context: &Context, args: &LogsArgs) -> Result<Exit, Failure> {
    let settings = context.settings().await?;
    let hosts = select_hosts(&settings, &args.hosts)?;
    let transport = context.connect(&settings).await?;
    let timeout = settings.query_timeout();

    let mut stream = LogStream::since(context.now(), args.since);
    let reads = async {
        let checked = misplaced::find_unknown_services(context, &settings, &transport, &hosts, !args.hosts.is_empty());
        let first = async { tokio::join!(query(context, &transport, &hosts, args, timeout, &stream), checked) };
        let (responses, unknown) = tokio::select! {
                    found = first => found,
        // An unresponsive host times out sooner if its etcd does not respond either.
                    never = observe_endlessly(&settings.cluster, &transport, timeout) => match never {},
                };

        // What another service has logged is not the member's log.
        let known = responses.into_iter().filter(|response| unknown.iter().all(|one| one.host != response.host.name));
        show_responses(context, known, &mut stream);
        misplaced::require_known_services("read the log", &unknown)?;

        while args.follow && !context.ui.is_stdout_closed() {
            tokio::time::sleep(INTERVAL).await;
            let responses = query(context, &transport, &hosts, args, timeout, &stream).await;
            show_responses(context, responses, &mut stream);
        }
        Ok::<(), Failure>(())
    };

    if args.follow {
        tokio::select! {
            ended = reads => ended?,
            () = signals::wait_for_shutdown() => {}
        }
    } else {
        reads.await?;
    }
    Ok(stream.exit())
}

/// Asks all members, and never returns.
async fn observe_endlessly(cluster: &ClusterConfig, transport: &dyn Transport, timeout: Span) -> Infallible {
    observe::observe(cluster, transport, timeout, Depth::Brief).await;
    std::future::pending().await
}

/// The reply of a host, and when it arrived.
struct Response<'h> {
    host: &'h Host,
    log: Result<LogState, CallError>,
    now: Timestamp,
}

/// Queries every host once.
async fn query<'h>(
    context: &Context,
    transport: &dyn Transport,
    hosts: &'h [Host],
    args: &LogsArgs,
    timeout: Span,
    stream: &LogStream,
) -> Vec<Response<'h>> {
    let queries =
        hosts.iter().map(|host| {
            let query = stream.next_query(&host.name, args.grep.as_deref(), context.now(), timeout);
            async move {
                Response { host, log: query_host(&host.name, query, transport, timeout).await, now: context.now() }
            }
        });
    join_all(queries).await
}

/// Shows new lines, sorted by time.
fn show_responses<'h>(context: &Context, responses: impl IntoIterator<Item = Response<'h>>, stream: &mut LogStream) {
    let mut records = Vec::new();
    for Response { host, log, now } in responses {
        match log {
            Ok(log) => {
                if let Some((gap, rest)) = stream.missed_lines(host, &log) {
                    context.ui.warn(&gap);
                    context.ui.hint(rest);
                }
                records.extend(stream.new_lines(&host.name, &log.lines, now));
            }
            Err(error) if error.symptom == Some(Symptom::LoginNotNeeded) => {}
            Err(error) => stream.report(context, &host.name, &error),
        }
    }
    records.stable_sort_by_key(|record| record.at);
    for record in &records {
        show(context, record);
    }
}

/// The lines already shown, and the problems already reported.
#[derive(Default)]
struct LogStream {
    /// The beginning of `--since`: older lines are never shown, however late they are read.
    oldest: Timestamp,
    /// Host → up to when its log has been read.
    read: BTreeMap<String, Timestamp>,
    /// Host → its newest lines that have been shown, by time, with their count: a file without new lines is read again from the same point.
    shown: BTreeMap<String, BTreeMap<(Option<Timestamp>, String), usize>>,
    reported: BTreeMap<String, String>,
}

impl LogStream {
    fn since(now: Timestamp, span: Span) -> Self {
        Self { oldest: now.checked_sub(span.0).unwrap_or(Timestamp::MIN), ..Self::default() }
    }

    fn exit(&self) -> Exit {
        if self.read.is_empty() { Exit::Refused } else { Exit::Done }
    }

    /// The query for what a host has logged since the last one. Both queries may take the whole time limit.
    fn next_query(&self, host: &str, contains: Option<&str>, now: Timestamp, timeout: Span) -> op::Log {
        let read = self.read.get(host);
        let since = now.duration_since(*read.unwrap_or(&self.oldest)).unsigned_abs();
        let most = if read.is_some() { MAX_NEW_LINES } else { MAX_LINES };
        op::Log {
            since: Some(Span(since + OVERLAP + 2 * timeout.0)),
            lines: contains.map_or(most, |_| MAX_SEARCHED_LINES),
            contains: contains.map(ToOwned::to_owned),
        }
    }

    /// The message for a host that has logged more than one query reads, with the command that shows the rest.
    fn missed_lines(&self, host: &Host, log: &LogState) -> Option<(String, String)> {
        let read = self.read.get(&host.name).unwrap_or(&self.oldest);
        let from = log.from.filter(|from| log.truncated && from > read)?;
        let left_out = format!("the log of {} is too long, so lines before {} are omitted", host.name, rfc3339(from));
        if host.shell == Shell::Pod {
            return Some((left_out, format!("to read them, use kubectl logs with --since-time={}", rfc3339(*read))));
        }
        let journal = |at: Timestamp| at.strftime("%F %T UTC").to_string();
        let rest = log
            .detected_kind
            .map_or_else(|| service::manager_for_host(host), service::manager_for_kind)
            .log_command(host, &journal(*read), &journal(from));
        Some((left_out, format!("to read them, run on {}: {rest}", host.name)))
    }

    /// The lines that have not been shown yet.
    fn new_lines(&mut self, host: &str, lines: &[String], now: Timestamp) -> Vec<LogLine> {
        let again = self.read.insert(host.to_owned(), now).is_some();
        self.reported.remove(host);
        let shown = self.shown.entry(host.to_owned()).or_default();

        let mut counts = BTreeMap::new();
        let mut records = Vec::new();
        let mut last = None;
        for line in lines {
            let (at, text) = split_time(line);
            // A line without a time (a stack trace) belongs to the one before it; if that is cut off, it was shown with it.
            last = at.or(last);
            if last.map_or(again, |at| at < self.oldest) {
                continue;
            }

            let place = (last, text.to_owned());
            let times = counts.entry(place.clone()).or_insert(0);
            *times += 1;
            let known = shown.entry(place).or_insert(0);
            if *times <= *known {
                continue;
            }
            *known += 1;
            records.push(LogLine { at: last, host: host.to_owned(), text: text.to_owned() });
        }

        while shown.len() > MAX_SEARCHED_LINES as usize {
            shown.pop_first();
        }
        records
    }

    /// Reports an error once, until the host responds again or the error changes.
    fn report(&mut self, context: &Context, host: &str, error: &CallError) {
        let text = error.to_string();
        if self.reported.insert(host.to_owned(), text.clone()).as_ref() != Some(&text) {
            context.ui.warn(&text);
        }
    }
}

/// Splits a line into its time, if it begins with one, and its text.
fn split_time(line: &str) -> (Option<Timestamp>, &str) {
    line.split_once(' ').and_then(|(time, text)| Some((Some(time.parse().ok()?), text))).unwrap_or((None, line))
}

fn show(context: &Context, record: &LogLine) {
    let ui = &context.ui;
    if ui.is_json() {
        let document = json!({
            "schema": "etcdops/logs/v1",
            "host": record.host,
            "at": record.at.map(|at| at.to_string()),
            "text": record.text,
        });
        ui.json_line(&document);
        return;
    }
    let at = record.at.map_or_default(rfc3339);
    ui.data(&format!("{at} {} {}", record.host, record.text));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_query_shows_only_new_lines() {
        let began = "2026-11-20T12:00:00Z".parse().unwrap();
        let mut stream = LogStream::since(began, Span::seconds(60));
        let line = |second: u32, text: &str| format!("2026-11-20T11:59:{second:02}Z {text}");
        let mut news = |lines: &[String]| {
            let found = stream.new_lines("h", lines, began);
            found.into_iter().map(|record| record.text).collect::<Vec<_>>()
        };
        assert_eq!(news(&[line(1, "a"), line(1, "a"), line(2, "b")]), ["a", "a", "b"]);
        assert_eq!(news(&[line(1, "a"), line(2, "b"), line(2, "b"), line(3, "c")]), ["b", "c"]);
        assert!(news(&["2026-11-20T10:00:00Z old".to_owned()]).is_empty());
        assert!(news(&[]).is_empty(), "a file that was quiet is not read");
        assert_eq!(news(&[line(3, "c"), line(4, "d")]), ["d"]);
    }

    #[test]
    fn since_counts_from_the_start_of_the_command() {
        let began = "2026-11-20T12:00:00Z".parse().unwrap();
        let mut stream = LogStream::since(began, Span::seconds(1));
        let mut news = |line: &str| stream.new_lines("h", &[line.to_owned()], began).len();
        assert_eq!(news("2026-11-20T11:59:58Z before"), 0);
        assert_eq!(news("2026-11-20T12:00:00Z while the host was slow to answer"), 1);
        assert_eq!(news("2026-11-20T11:59:58Z before"), 0);
    }

    #[test]
    fn a_host_that_was_unreachable_is_read_from_the_last_query() {
        let began: Timestamp = "2026-11-20T12:00:00Z".parse().unwrap();
        let mut stream = LogStream::since(began, Span::seconds(600));
        let reaches = |stream: &LogStream, after: u64| {
            let now = began + Duration::from_secs(after);
            stream.next_query("h", None, now, Span::seconds(10)).since.unwrap().0.as_secs()
        };
        assert!(reaches(&stream, 0) >= 600);
        assert!(reaches(&stream, 60) >= 660, "it has not been read yet");
        stream.new_lines("h", &[], began);
        assert!(reaches(&stream, 1) < 60);
        assert!(reaches(&stream, 300) >= 300);
    }

    #[test]
    fn lines_that_a_query_missed_are_reported() {
        let began: Timestamp = "2026-11-20T12:00:00Z".parse().unwrap();
        let mut stream = LogStream::since(began, Span::seconds(600));
        let host = Host::named("etcd-1");
        let log = |from: &str, truncated| LogState { from: from.parse().ok(), truncated, ..LogState::default() };
        let (told, rest) = stream.missed_lines(&host, &log("2026-11-20T11:58:00Z", true)).unwrap();
        assert_eq!(told, "the log of etcd-1 is too long, so lines before 2026-11-20T11:58:00Z are omitted");
        assert_eq!(
            rest,
            "to read them, run on etcd-1: journalctl -u etcd --since '2026-11-20 11:50:00 UTC' --until '2026-11-20 11:58:00 UTC'"
        );
        assert_eq!(stream.missed_lines(&host, &log("2026-11-20T11:58:00Z", false)), None, "its log begins there");
        assert_eq!(stream.missed_lines(&host, &log("2026-11-01T00:00:00Z", true)), None, "not asked for");
        stream.new_lines("etcd-1", &[], began);
        assert_eq!(stream.missed_lines(&host, &log("2026-11-20T11:59:00Z", true)), None, "it was read before");
        assert!(stream.missed_lines(&host, &log("2026-11-20T12:00:30Z", true)).is_some());
    }
}
