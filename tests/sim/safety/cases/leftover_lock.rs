//! Decides whether a run was allowed to leave its marker on a host.

use crate::world::World;
use etcdops::base::id::RunId;
use etcdops::engine::run::driver::RunResult;

/// The marker that a refused run may have left, and that only `runs abandon` removes.
pub(super) struct LeftoverLock {
    /// `Ok`: why the marker may remain. `Err`: why it must not.
    pub(super) reason: Result<&'static str, String>,
}

impl LeftoverLock {
    /// All hosts were reachable, so no marker may remain.
    pub(super) fn unjustified() -> Self {
        let reason = "all hosts were reachable".to_owned();
        Self { reason: Err(reason) }
    }

    /// A marker may remain if its host was unreachable when the run stopped, and the result names that host.
    pub(super) fn on_unreachable_hosts(world: &World, run: &RunId, result: Option<&RunResult>) -> Self {
        let locked_hosts = world.hosts_locked_by(run);
        let text = result.map_or_default(RunResult::text);
        let is_reported = |host: &str| text.contains("runs abandon") && text.contains(host);
        let reason = match locked_hosts.iter().find(|(host, is_reachable)| *is_reachable || !is_reported(host)) {
            Some((host, true)) => Err(format!("the marker on {host} could have been removed")),
            Some((host, false)) => Err(format!("the result does not mention the marker on {host}: {text}")),
            None if locked_hosts.is_empty() => Err("no marker was left".to_owned()),
            None => Ok("after a host with the marker became unreachable"),
        };
        Self { reason }
    }

    /// A marker may remain if the only copy of the journal was lost with the bastion.
    pub(super) fn after_journal_loss(world: &World, run: &RunId) -> Self {
        let copied = world.journal_copy(run).is_some();
        let reason = if copied {
            Err("a host has a copy of the journal".to_owned())
        } else {
            Ok("after the bastion was lost before any host had a copy of the journal")
        };
        Self { reason }
    }
}
