//! The data that a restore loses.

use super::recovery_from_backup::RecoveryFromBackup;
use super::remains::Remains;
use crate::backup_list::StoredBackup;
use crate::procedures::recovery::assess::{Loss, OtherLoss};
use crate::step::StepContext;

/// A backup that was just made from a host loses what that host's data lacks, unless the cluster is still serving.
pub(super) fn compute_loss(
    wanted: &RecoveryFromBackup,
    context: &StepContext<'_>,
    remains: &Remains<'_>,
    backup: &StoredBackup,
) -> Loss {
    let of_backup = remains.backup_loss(context, &wanted.known, backup);
    let assessment = remains.assess(context, &wanted.known);

    let source = wanted.copy_of.as_deref().and_then(|host| assessment.data_dirs().on(host));
    let Some(source) = source else { return of_backup };
    let of_source = assessment.restore_loss(source);

    if remains.is_serving {
        combine_losses_while_serving(of_backup, of_source)
    } else {
        combine_losses_without_quorum(backup, of_backup, of_source)
    }
}

/// The cluster still takes writes, so the loss of the backup counts. Only the lost histories come from the source host.
fn combine_losses_while_serving(of_backup: Loss, of_source: Loss) -> Loss {
    let mut loss = of_backup;
    loss.other.retain(|other| !other.is_history());
    loss.other.extend(of_source.other.into_iter().filter(OtherLoss::is_history));
    loss
}

/// The loss of the source host's data, plus whatever was lost when the backup was made from it.
fn combine_losses_without_quorum(backup: &StoredBackup, of_backup: Loss, of_source: Loss) -> Loss {
    let manifest = &backup.manifest;
    let mut loss = of_source;
    loss.revisions = loss.revisions.max(of_backup.revisions);

    // Once the backup exists, its manifest says whether the replay was estimated.
    if !backup.is_forecast {
        loss.other.retain(|other| !other.is_estimated_replay());
    }
    if manifest.has_estimated_writes() {
        loss.other.push(OtherLoss::EstimatedReplay(None));
    }

    for other in of_backup.other {
        let still_applies = match other {
            OtherLoss::V2Data => true,
            // A database without history, or with fewer keys than an earlier backup, still has every write of its host.
            OtherLoss::IncompleteBackup(_) => manifest.lacks_writes(),
            _ => false,
        };
        if still_applies {
            loss.other.push(other);
        }
    }
    loss
}
