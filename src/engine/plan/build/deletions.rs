//! Writes the names of the backups that a step deletes into its parameters.

use jiff::{SignedDuration, Timestamp};

use super::Builder;
use crate::backup_list::Upcoming;
use crate::step::{Action, Invocation};

impl Builder<'_> {
    /// Returns the action unchanged unless it deletes backups.
    pub(super) fn name_deletions(&mut self, action: &dyn Action, named: Invocation, path: &str) -> Invocation {
        let context = self.context(None, path);
        let Some(deletions) = action.resolve_deletions(&context, &self.upcoming_backups(), self.observations) else {
            return named;
        };

        for note in &deletions.notes {
            self.note_once(note);
        }
        Invocation { with: deletions.with, ..named }
    }

    /// The backups that the steps planned so far will take.
    fn upcoming_backups(&self) -> Upcoming {
        // The end of the minute in which the run was planned, which is later than every existing backup.
        let taken = self.request.run.reference_time().checked_add(SignedDuration::from_nanos(999_999_999));
        Upcoming {
            count: self.planned_calls().filter(|call| call.effects().takes_snapshot()).count(),
            taken: taken.unwrap_or(Timestamp::MAX),
            cluster_id: self.observed.cluster_id,
            revision: self.observed.highest_revision().max(self.observed.read_revision),
        }
    }
}
