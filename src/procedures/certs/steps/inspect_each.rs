//! Runs the inspection of one host on several hosts, for the facts that summarize them.

use crate::op::Observations;
use crate::step::{NotDone, StepContext};

/// Returns each host with its result. All hosts are inspected before the first error is returned, so that their queries
/// run in one round.
pub(super) fn inspect_each_host<'h, T>(
    context: &StepContext<'_>,
    hosts: &'h [String],
    inspect: impl Fn(&StepContext<'_>) -> Result<T, NotDone>,
) -> Result<Vec<(&'h str, T)>, NotDone> {
    let mut results = Vec::new();
    for name in hosts {
        let host = context.cluster.host(name).ok_or_else(|| format!("`{name}` is not a host in the inventory"))?;
        let result = inspect(&StepContext { host: Some(host), ..*context });
        results.push(result.map(|found| (name.as_str(), found)));
    }
    results.into_iter().collect()
}

/// The spare hosts that a plan can change. The others have no member, so the cluster does not depend on them.
pub(super) fn list_reachable_spares(
    spares: &[String],
    context: &StepContext<'_>,
    observations: &Observations,
) -> Vec<String> {
    let alive = spares.iter().filter(|host| !context.dead_hosts.contains(host));
    alive.filter(|host| observations.service(host).is_ok()).cloned().collect()
}

/// The texts that are not empty, each once, in the order of their first appearance.
pub(super) fn list_distinct<'t>(texts: impl Iterator<Item = &'t str>) -> Vec<&'t str> {
    let mut distinct = Vec::new();
    for text in texts {
        if !text.is_empty() && !distinct.contains(&text) {
            distinct.push(text);
        }
    }
    distinct
}
