//! Hints that depend on the backup library, which is read while the members are asked.

use jiff::Timestamp;

use super::{FROM_BACKUP, RECOVER, all_are_damaged};
use crate::base::quote::quote;
use crate::look::Evidence;
use crate::look::verdict::{ClusterVerdict, Health};
use crate::snapshot::Shelf;

/// Proposes to salvage data if there is neither a backup nor an intact copy. After a loss of data, names the backup from before it.
pub(in crate::look) fn complete(health: &mut Health, evidence: &Evidence, shelf: &Shelf, now: Timestamp) {
    if health.verdict == ClusterVerdict::NoQuorum && all_are_damaged(evidence) && !shelf.has_restorable(now) {
        for problem in health.problems.iter_mut().filter(|problem| problem.hint == RECOVER) {
            problem.hint = format!("{RECOVER} --salvage");
        }
    }
    let Some(record) = &evidence.lost else { return };
    // A backup that was taken after the loss has only the present state.
    let lost_at = record.findings.iter().filter_map(|finding| finding.found.parse().ok());
    let kept = lost_at.min().and_then(|at| shelf.furthest(record.cluster_id, at));
    let way = match kept {
        Some(kept) => format!("{FROM_BACKUP} {}", quote(&kept.manifest.name)),
        None => "no backup in the library is from before the loss; with a file from elsewhere: etcdops recover --from-backup FILE".to_owned(),
    };
    for problem in &mut health.problems {
        let lines = problem.hint.lines();
        let lines = lines.map(|line| if line == FROM_BACKUP { way.as_str() } else { line });
        problem.hint = lines.collect::<Vec<_>>().join("\n");
    }
}
