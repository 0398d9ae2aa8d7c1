//! Which members a scheduled defragmentation handles, and when it must not run.

use crate::base::size::format_bytes;
use crate::cluster::observed::{MemberState, Observed};

/// With fewer voters, the cluster has no quorum while one of them is blocked.
const MIN_VOTERS: usize = 3;

/// A member must reach both thresholds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    pub min_percent: u64,
    pub min_bytes: u64,
}

impl Policy {
    /// The sentences that the operator confirms.
    pub fn describe(self) -> Vec<String> {
        vec![
            format!("A member is defragmented if {} is reclaimable.", self.describe_threshold()),
            "One member at a time serves no clients. The leader comes last.".to_owned(),
            format!("Nothing is done without {MIN_VOTERS} or more voters, all of them healthy."),
            "The key history is never compacted.".to_owned(),
        ]
    }

    pub fn describe_threshold(self) -> String {
        format!("at least {}% and {}", self.min_percent, format_bytes(self.min_bytes))
    }

    fn is_reached_by(self, member: &MemberState) -> bool {
        let (Some(size), Some(in_use)) = (member.db_size, member.db_size_in_use) else { return false };
        size.saturating_sub(in_use) >= self.min_bytes && member.free_percent() >= Some(self.min_percent)
    }

    /// Returns the members with enough to gain, or why the job cannot do its work.
    pub fn select_members(self, observed: &Observed) -> Result<Vec<&MemberState>, String> {
        let model = observed.model();
        if !model.has_quorum() {
            return Err("The cluster has no quorum, or is unreachable.".to_owned());
        }

        let voters = model.voter_count();
        if voters < MIN_VOTERS {
            return Err(format!("It would cause downtime, because the cluster has fewer than {MIN_VOTERS} voters."));
        }

        // Otherwise the job would succeed for ever without doing anything.
        if observed.members.iter().all(|member| member.db_size_in_use.is_none()) {
            return Err("This version of etcd does not report its reclaimable space.".to_owned());
        }

        let selected: Vec<&MemberState> = observed.members.iter().filter(|member| self.is_reached_by(member)).collect();
        let healthy = model.healthy_voters();
        if !selected.is_empty() && healthy < voters {
            return Err(format!("Only {healthy} of {voters} voters are healthy."));
        }
        Ok(selected)
    }
}
