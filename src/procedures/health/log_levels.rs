//! The log level of each host, and when debug logging ends there.

use jiff::Timestamp;

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::base::sort::StableSort;
use crate::cluster::version::Version;
use crate::host::service::ServiceState;
use crate::op::{self, CallError};
use crate::step::actions::service_inspect::{effective_log_level, is_debug_until_restart};
use crate::step::log_level;
use crate::transport::{Transport, query_host};

/// The name of the override and of its timer on a host.
const DEBUG_LOG: &str = "debug-log";

/// How etcd logs on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logging {
    /// `None`: etcd is not running.
    pub level: Option<String>,
    /// `None`: no change is pending.
    pub until: Option<Until>,
}

/// When debug logging ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    Time(Timestamp),
    /// The override is gone, but etcd reads its level only at start.
    Restart,
    /// The override has no timer.
    TurnedOff,
    /// The host's timer could not revert the level.
    RevertFailed,
}

/// A host and its log level.
pub type LoggingOnHost = (String, Result<Logging, CallError>);

/// Queries the hosts in parallel. The result is sorted by host.
pub async fn ask(hosts: &[&str], transport: &dyn Transport, timeout: Span) -> Vec<LoggingOnHost> {
    let asked = hosts.iter().map(async |host| ((*host).to_owned(), on_host(host, transport, timeout).await));
    let mut found = join_all(asked).await;
    found.stable_sort_by(|one, other| one.0.cmp(&other.0));
    found
}

async fn on_host(host: &str, transport: &dyn Transport, timeout: Span) -> Result<Logging, CallError> {
    let service = query_host(host, op::InspectService, transport, timeout).await?;
    let log = if service.software.version.is_none_or(Version::log_level_needs_restart) {
        None
    } else {
        Some(query_host(host, log_level::query(), transport, timeout).await)
    };
    let level = service.is_active().then(|| effective_log_level(&service, log.as_ref().map(Result::as_ref)));
    Ok(Logging { level, until: until(&service) })
}

fn until(service: &ServiceState) -> Option<Until> {
    if service.changes.abandoned_revert_timers.contains_key(DEBUG_LOG) {
        return Some(Until::RevertFailed);
    }
    if is_debug_until_restart(service) {
        return Some(Until::Restart);
    }
    let timer = service.changes.revert_timers.get(DEBUG_LOG).and_then(|end| end.parse().ok()).map(Until::Time);
    timer.or_else(|| service.changes.overrides.contains_key(DEBUG_LOG).then_some(Until::TurnedOff))
}
