//! Why a marker may be left.

use crate::world::World;
use etcdops::base::id::RunId;
use etcdops::engine::run::driver::RunResult;

/// Why a run that was refused may have left its marker, so that only `runs abandon` takes it away.
pub(super) struct Left {
    pub(super) reason: Result<&'static str, String>,
}

impl Left {
    /// All hosts were reachable: there is no reason.
    pub(super) fn nothing() -> Self {
        let reason = "no host was out of reach".to_owned();
        Self { reason: Err(reason) }
    }

    /// The hosts with its marker were unreachable when the run gave up, and it reported each of them.
    pub(super) fn on_silent_hosts(world: &World, run: &RunId, ending: Option<&RunResult>) -> Self {
        let marked = world.marked_by(run);
        let text = ending.map(RunResult::text).unwrap_or_default();
        let said = |host: &str| text.contains("runs abandon") && text.contains(host);
        let reason = match marked.iter().find(|(host, reached)| *reached || !said(host)) {
            Some((host, true)) => Err(format!("the marker on {host} could have been taken away")),
            Some((host, false)) => Err(format!("it was not said that the marker on {host} is left: {text}")),
            None if marked.is_empty() => Err("no marker was left".to_owned()),
            None => Ok("after a host fell silent that has the marker"),
        };
        Self { reason }
    }

    /// The bastion is gone and took the only record with it.
    pub(super) fn record_gone(world: &World, run: &RunId) -> Self {
        let copied = world.journal_copy(run).is_some();
        let reason = if copied {
            Err("a host has a copy of the record".to_owned())
        } else {
            Ok("after the bastion was lost before any host had a copy of the record")
        };
        Self { reason }
    }
}
