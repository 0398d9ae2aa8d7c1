//! Keeps the counters of each check, and adds what has changed since the last one.

use crate::base::files::{create_private_dir, sanitize_file_name, write_cache};
use crate::observe::Evidence;
use crate::observe::known_runs::KnownRuns;
use crate::procedures::health::examine::HostResponse;
use crate::procedures::health::notes::Note;
use crate::procedures::health::trends::{Checkpoint, Reading, compare};
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::session::Context;
use crate::session::bastion::dirs;

/// Adds problems to `health` and fsync times to `evidence`, and returns the notes. `is_known`: the cluster was seen before.
pub(super) fn add(
    context: &Context,
    cluster: &str,
    is_known: bool,
    hosts: &[HostResponse],
    runs: &KnownRuns,
    evidence: &mut Evidence,
    health: &mut Health,
) -> Vec<Note> {
    let dir = dirs::cache().join("checks-v1");
    let path = dir.join(format!("{}.json", sanitize_file_name(cluster)));
    let stored = std::fs::read(&path).ok().filter(|_| is_known);
    let before: Option<Checkpoint> = stored.and_then(|text| serde_json::from_slice(&text).ok());

    let reading = Reading {
        evidence,
        hosts,
        now: context.now(),
        is_healthy: health.verdict == ClusterVerdict::Healthy,
        // A scheduled backup neither restarts members nor moves leadership.
        was_planned: &|since| runs.summaries().any(|run| run.locks_hosts && run.last >= since),
    };
    let trends = compare(&reading, before.as_ref());

    if trends.next.cluster_id.is_some()
        && let Ok(text) = serde_json::to_vec(&trends.next)
        && let Err(error) = create_private_dir(&dir).and_then(|()| write_cache(&path, &text))
    {
        context.ui.detail(&format!("failed to save the counters of this check: {error}"));
    }

    for state in &mut evidence.observed.members {
        state.fsync_ms = state.member.as_ref().and_then(|member| trends.fsync_ms.get(&member.id)).copied();
    }
    health.add(trends.problems);
    trends.notes
}
