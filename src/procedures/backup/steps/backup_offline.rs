//! The action `backup.offline`.

use serde::{Deserialize, Serialize};

use super::stopped_member::StartObstacles;
use crate::host::service::cold_copy;
use crate::op::{self, Observations};
use crate::step::briefing::Briefing;
use crate::step::majority::Majority;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// The disk space for a run's records on a host, in bytes.
const RUN_RECORDS_SIZE: u64 = 1 << 20;

/// Decides how a member is stopped for a copy of its files, and whether it starts again. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupOffline {
    /// The host that is stopped.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// Its member votes.
    pub voter: bool,
    /// Its member responds.
    pub up: bool,
    /// Only the database is copied, and no archive is made.
    #[serde(default)]
    pub only_database: bool,
    /// Leave etcd stopped, because a restore follows.
    #[serde(default)]
    pub keep_stopped: bool,
    /// A warning for the plan.
    #[serde(default)]
    pub notice: String,
    /// The cluster has quorum.
    #[schemars(extend("x-supplied" = "cluster.has_quorum"))]
    pub has_quorum: bool,
    /// The number of voters that may fail.
    #[schemars(extend("x-supplied" = "cluster.tolerates"))]
    pub tolerates: i64,
}

pub const KIND: ActionKind = ActionKind::fact::<BackupOffline>("backup.offline");

#[derive(Serialize, schemars::JsonSchema)]
pub struct OfflineCopy {
    /// The disk space that the copy needs, in bytes.
    size: u64,
    /// The data was read, and is not intact.
    damaged: bool,
    /// Leadership is moved away before the stop.
    hands_over: bool,
    /// etcd is not started again.
    stays_stopped: bool,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Fact for BackupOffline {
    type Output = OfflineCopy;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("find out whether etcd on {} can start again after a copy", self.host)
    }

    fn evaluate(&self, _context: &StepContext<'_>, observations: &Observations) -> Result<OfflineCopy, NotDone> {
        let service = observations.service(&self.host);
        // Unreadable data is still worth a copy. The plan names the failed query.
        let data_dir = observations.query_host(&self.host, op::ReadDataDir).ok();
        let majority = Majority::from_observations(observations);
        let service = service?;

        let obstacles = StartObstacles::find(service, data_dir);
        let (size, briefing) = if self.only_database {
            (data_dir.map_or(0, |data_dir| data_dir.db_size), self.brief_on_database())
        } else {
            let briefing = self.brief_on_archive(&obstacles, majority.as_ref(), service.is_active());
            (cold_copy::estimate_copy_space(service) + RUN_RECORDS_SIZE, briefing)
        };

        Ok(OfflineCopy {
            size,
            damaged: obstacles.damage.is_some(),
            hands_over: self.needs_handover(),
            stays_stopped: self.stays_stopped(&obstacles),
            briefing,
        })
    }
}

impl BackupOffline {
    /// Without quorum there is no leader, and the move matters only if the member comes back.
    fn needs_handover(&self) -> bool {
        self.voter && self.up && (self.has_quorum || !self.keep_stopped)
    }

    fn is_needed_for_quorum(&self) -> bool {
        self.voter && self.up && self.has_quorum && self.tolerates == 0
    }

    /// Why etcd is left stopped after an archive. A backup must not end the quorum for good. The start of a member that
    /// the quorum needs therefore stays in the plan, and the start checks refuse that plan.
    fn find_reason_to_stay_stopped<'a>(&self, obstacles: &'a StartObstacles) -> Option<&'a str> {
        if self.is_needed_for_quorum() && obstacles.service_error.is_some() {
            return None;
        }
        obstacles.describe()
    }

    fn stays_stopped(&self, obstacles: &StartObstacles) -> bool {
        if self.keep_stopped {
            return true;
        }
        // Only a recovery copies the database alone, and it has no quorum to protect.
        if self.only_database {
            return obstacles.forbids_start();
        }
        self.find_reason_to_stay_stopped(obstacles).is_some() || (obstacles.is_crashing && !self.up)
    }

    fn brief_on_database(&self) -> Briefing {
        Briefing {
            warnings: vec![self.notice.clone()],
            result: format!("Backed up the database of {}", self.host),
            ..Briefing::default()
        }
    }

    /// `majority` is set if the data of the members is in doubt.
    fn brief_on_archive(&self, obstacles: &StartObstacles, majority: Option<&Majority>, is_active: bool) -> Briefing {
        let host = &self.host;
        let mut briefing = Briefing::default();

        if let Some(majority) = majority {
            briefing.warn(format!("{}.", majority.summary()));
        }
        briefing.warn(&self.notice);
        if is_active && let Some(reason) = self.find_reason_to_stay_stopped(obstacles) {
            briefing.warn(format!("etcd on {host} stays stopped, because it cannot start again: {reason}."));
        }

        let damaged = if obstacles.damage.is_some() { "damaged " } else { "" };
        briefing.result = format!("Backed up the {damaged}data directory of {host}");
        briefing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_serving_voter(tolerates: i64) -> BackupOffline {
        BackupOffline { voter: true, up: true, has_quorum: true, tolerates, ..BackupOffline::default() }
    }

    #[test]
    fn member_that_cannot_start_stays_stopped_unless_the_quorum_needs_it() {
        let masked = StartObstacles { service_error: Some("the unit is masked".to_owned()), ..Default::default() };
        assert!(build_serving_voter(1).stays_stopped(&masked));
        assert!(!build_serving_voter(0).stays_stopped(&masked));
        assert!(!build_serving_voter(1).stays_stopped(&StartObstacles::default()));
    }

    #[test]
    fn corrupt_data_is_never_started_again() {
        let corrupt = StartObstacles { damage: Some("the WAL has a gap".to_owned()), ..Default::default() };
        assert!(build_serving_voter(0).stays_stopped(&corrupt));

        let briefing = build_serving_voter(0).brief_on_archive(&corrupt, None, true);
        assert!(briefing.warnings.iter().any(|warning| warning.ends_with("the WAL has a gap.")), "{briefing:?}");
    }

    #[test]
    fn crashing_member_starts_again_only_if_it_responds() {
        let crashing = StartObstacles { is_crashing: true, ..Default::default() };
        assert!(!build_serving_voter(1).stays_stopped(&crashing));
        assert!(BackupOffline { up: false, ..build_serving_voter(1) }.stays_stopped(&crashing));
        assert!(BackupOffline { only_database: true, ..build_serving_voter(1) }.stays_stopped(&crashing));
    }

    #[test]
    fn leadership_is_not_moved_before_a_restore_without_quorum() {
        let before_restore = BackupOffline { keep_stopped: true, ..build_serving_voter(1) };
        assert!(before_restore.needs_handover());
        assert!(!BackupOffline { has_quorum: false, ..before_restore }.needs_handover());
        assert!(!BackupOffline { voter: false, ..build_serving_voter(1) }.needs_handover());
    }
}
