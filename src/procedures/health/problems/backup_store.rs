//! Hints that depend on the backup store, which is read while the members are asked.

use super::{from_backup, sides};
use crate::backup_list::BackupList;
use crate::base::hint::{Hint, etcdops};
use crate::observe::Evidence;
use crate::procedures::health::verdict::Health;

/// After a loss of data, names the backup from before it.
pub(crate) fn complete(health: &mut Health, evidence: &Evidence, backup_list: &BackupList) {
    if let Some((unsaved, hint)) = sides::hint(evidence, &BackupList::default()).zip(sides::hint(evidence, backup_list))
    {
        for problem in health.problems_mut().filter(|problem| problem.hint == unsaved) {
            problem.hint = hint.clone();
        }
    }
    let Some(record) = &evidence.state_before_loss else { return };
    // A backup that was taken after the loss has only the present state.
    let lost_at = record.findings.iter().filter_map(|finding| finding.found.parse().ok());
    let backup = lost_at.min().and_then(|at| backup_list.find_highest_revision_before(record.cluster_id, at));
    let restore_hint = match backup {
        Some(backup) => from_backup(Some(&backup.manifest.name)),
        None => Hint::when(
            "The backup store has no backup from before the loss. If you have one elsewhere",
            etcdops("recover").arg("--from-backup").placeholder("FILE"),
        ),
    };
    let unnamed = from_backup(None);
    let unnamed_alternative = Hint::default().otherwise(&unnamed);
    let replace = |line: Hint| {
        if line == unnamed_alternative && backup.is_some() {
            Hint::default().otherwise(&restore_hint)
        } else if line == unnamed || line == unnamed_alternative {
            // That there is no backup is a part of the step, so that it is always shown.
            restore_hint.clone()
        } else {
            line
        }
    };
    for problem in health.problems_mut() {
        problem.hint = problem.hint.lines().map(replace).collect();
    }
}
