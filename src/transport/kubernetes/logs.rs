//! Reads the log of a pod. Kubernetes keeps the logs of the current container and of the one before it.

use jiff::Timestamp;

use super::Kubectl;
use crate::base::clock;
use crate::base::duration::Span;
use crate::op::host::search_log::RecentLine;
use crate::op::host::{LogState, RecentLog};
use crate::op::{self, CallError};

/// Enough for the message before a long stack trace.
const EXIT_LINES: u32 = 500;
const EVENT_LINES: u32 = 50_000;

/// The newest lines of one container, each with its time.
async fn fetch_lines(
    kubectl: &Kubectl,
    pod: &str,
    query: &op::Log,
    is_previous: bool,
) -> Result<Vec<(Timestamp, String)>, CallError> {
    let options = [
        format!("--container={}", kubectl.container()),
        format!("--tail={}", query.lines),
        format!("--since={}s", query.since.map_or(0, |since| since.0.as_secs())),
        format!("--previous={is_previous}"),
    ];
    let mut arguments = vec!["logs", pod, "--timestamps"];
    arguments.extend(options.iter().map(String::as_str));
    let output = kubectl.run(&arguments, "").await?;
    let lines = output.lines().filter_map(|line| {
        let (time, text) = line.split_once(' ')?;
        Some((time.parse().ok()?, text.to_owned()))
    });
    Ok(lines.collect())
}

async fn fetch_both(kubectl: &Kubectl, pod: &str, query: &op::Log) -> Result<Vec<(Timestamp, String)>, CallError> {
    let (previous, current) =
        tokio::join!(fetch_lines(kubectl, pod, query, true), fetch_lines(kubectl, pod, query, false));
    // Most pods have no previous container. During a back-off, both logs are the same.
    let mut lines = previous.unwrap_or_default();
    let current = current?;
    lines.retain(|(time, _)| current.first().is_none_or(|(start, _)| time < start));
    lines.extend(current);
    Ok(lines.split_off(lines.len().saturating_sub(query.lines as usize)))
}

pub(super) async fn read_log(kubectl: &Kubectl, pod: &str, query: &op::Log) -> Result<LogState, CallError> {
    let lines = fetch_both(kubectl, pod, query).await?;
    let matching = lines.iter().filter(|(_, text)| query.contains.as_ref().is_none_or(|part| text.contains(part)));
    Ok(LogState {
        lines: matching.map(|(time, text)| format!("{time:.6} {text}")).collect(),
        from: lines.first().map(|(time, _)| *time),
        truncated: lines.len() >= query.lines as usize,
        detected_kind: None,
    })
}

pub(super) async fn search_events(
    kubectl: &Kubectl,
    pod: &str,
    query: &op::SearchEvents,
) -> Result<RecentLog, CallError> {
    let log = op::Log { since: Some(Span::seconds(query.within)), lines: EVENT_LINES, contains: None };
    let lines = fetch_both(kubectl, pod, &log).await?.into_iter();
    let now = clock::now();
    let events = lines.filter(|(_, text)| query.texts.iter().any(|part| text.contains(part)));
    let events =
        events.map(|(time, text)| RecentLine { age: now.duration_since(time).as_secs().try_into().unwrap_or(0), text });
    Ok(RecentLog { lines: events.collect() })
}

/// Until the container is started again, its current log is that of the exit.
pub(super) async fn read_last_exit(
    kubectl: &Kubectl,
    pod: &str,
    has_restarted: bool,
) -> Result<Vec<String>, CallError> {
    let query = op::Log { since: None, lines: EXIT_LINES, contains: None };
    Ok(fetch_lines(kubectl, pod, &query, has_restarted).await?.into_iter().map(|(_, text)| text).collect())
}
