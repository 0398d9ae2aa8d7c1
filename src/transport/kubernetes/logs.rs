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

#[derive(Clone, Copy, PartialEq, Eq)]
enum Container {
    Current,
    Previous,
}

struct LogLine {
    time: Timestamp,
    text: String,
}

async fn fetch_newest_lines(
    kubectl: &Kubectl,
    pod: &str,
    query: &op::Log,
    container: Container,
) -> Result<Vec<LogLine>, CallError> {
    let is_previous = container == Container::Previous;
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
        Some(LogLine { time: time.parse().ok()?, text: text.to_owned() })
    });
    Ok(lines.collect())
}

async fn fetch_from_both_containers(kubectl: &Kubectl, pod: &str, query: &op::Log) -> Result<Vec<LogLine>, CallError> {
    let (previous, current) = tokio::join!(
        fetch_newest_lines(kubectl, pod, query, Container::Previous),
        fetch_newest_lines(kubectl, pod, query, Container::Current)
    );

    // Most pods have no previous container. During a back-off, both logs are the same.
    let mut lines = previous.unwrap_or_default();
    let current = current?;
    lines.retain(|line| current.first().is_none_or(|first| line.time < first.time));
    lines.extend(current);
    Ok(lines.split_off(lines.len().saturating_sub(query.lines as usize)))
}

pub(super) async fn read_log(kubectl: &Kubectl, pod: &str, query: &op::Log) -> Result<LogState, CallError> {
    let lines = fetch_from_both_containers(kubectl, pod, query).await?;
    let matching = lines.iter().filter(|line| query.contains.as_ref().is_none_or(|part| line.text.contains(part)));
    Ok(LogState {
        lines: matching.map(|LogLine { time, text }| format!("{time:.6} {text}")).collect(),
        from: lines.first().map(|line| line.time),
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
    let lines = fetch_from_both_containers(kubectl, pod, &log).await?.into_iter();
    let now = clock::now();
    let events = lines.filter(|line| query.texts.iter().any(|part| line.text.contains(part)));
    let events = events.map(|LogLine { time, text }| RecentLine {
        age: now.duration_since(time).as_secs().try_into().unwrap_or(0),
        text,
    });
    Ok(RecentLog { lines: events.collect() })
}

/// Until the container is started again, its current log is that of the exit.
pub(super) async fn read_last_exit(
    kubectl: &Kubectl,
    pod: &str,
    has_restarted: bool,
) -> Result<Vec<String>, CallError> {
    let query = op::Log { since: None, lines: EXIT_LINES, contains: None };
    let container = if has_restarted { Container::Previous } else { Container::Current };
    let lines = fetch_newest_lines(kubectl, pod, &query, container).await?;
    Ok(lines.into_iter().map(|line| line.text).collect())
}
