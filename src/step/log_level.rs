//! The log level of a running etcd, read from its log.

use super::StepContext;
use crate::base::clock::rfc3339;
use crate::host::service::ServiceState;
use crate::host::service::log_level::configured_legacy_level;
use crate::op;
use crate::op::host::LogState;
use crate::op::{Observations, QueryResult};

/// The log line of etcd 2.3 to 3.4 after the level is set.
const LEVEL_CHANGED_MESSAGE: &str = "globalLogLevel set to";

const LOG_LINES: u32 = 5;

/// The start time of a process is rounded to the second.
const START_TOLERANCE: i64 = 1;

/// etcd logs its first lines within this many seconds after its start.
const MAX_FIRST_LINE_DELAY_SECS: i64 = 10;

/// The newest log lines about a change of the level.
pub(crate) fn read_level_changes<'s>(
    context: &StepContext<'_>,
    observations: &'s Observations,
) -> QueryResult<'s, LogState> {
    observations.query_host(context.host_name(), query())
}

/// The query for log lines about level changes.
pub(crate) fn query() -> op::Log {
    op::Log { since: None, lines: LOG_LINES, contains: Some(LEVEL_CHANGED_MESSAGE.to_owned()) }
}

/// The level of a running etcd, upper-case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Level {
    Known(String),
    /// The reason why the level is unknown until it is set again.
    Unknown(String),
}

/// The level that was last set since this process started, or else the unit's level.
pub(crate) fn current(service: &ServiceState, log: &LogState) -> Level {
    let since = i64::try_from(service.process.started_at.unwrap_or(0)).unwrap_or(0);
    let newest = log.lines.iter().rev().find_map(|line| {
        let at = line.split(' ').next()?.parse::<jiff::Timestamp>().ok();
        Some((at, parse_level_change(line)?))
    });

    let after_start = |at: jiff::Timestamp| at.as_second() - since;
    // At debug level, the log grows so fast that the line about the change is soon no longer in the searched part.
    let unchanged = || match (&service.process.read_error, log.from) {
        (Some(reason), _) => Level::Unknown(reason.clone()),
        (None, None) => Level::Unknown("its log holds nothing".to_owned()),
        (None, Some(from)) if after_start(from) > MAX_FIRST_LINE_DELAY_SECS => Level::Unknown(format!(
            "etcd was started before {}, the earliest time that can be searched in its log",
            rfc3339(from)
        )),
        (None, Some(_)) => Level::Known(configured_legacy_level(service)),
    };

    match newest {
        Some((Some(at), _)) if after_start(at) < -START_TOLERANCE => unchanged(),
        Some((Some(at), _)) if after_start(at) <= START_TOLERANCE => {
            Level::Unknown("one was set just when etcd was started, by this process or the one before".to_owned())
        }
        Some((_, level)) => Level::Known(level.to_ascii_uppercase()),
        None => unchanged(),
    }
}

/// The level in a log line about its change.
pub(crate) fn parse_level_change(line: &str) -> Option<&str> {
    Some(line.split_once(LEVEL_CHANGED_MESSAGE)?.1.trim_matches([' ', '"', '\\', '}']))
}
