//! Verifies that every voter accepts a write of an ordinary size.

use super::judge::{self, ExpectedState, Issue, NO_GRACE, RETRY_GRACE, SETTLE_GRACE};
use crate::engine::plan::promises::{FailedWrites, Promise};
use crate::engine::run::driver::Driver;
use crate::observe::alarms::Alarm;
use crate::observe::{Evidence, test_write};
use crate::op::CallError;

impl Driver<'_, '_> {
    pub(super) async fn test_initial_writes(&self, evidence: &Evidence, alarms: Option<&[Alarm]>) -> FailedWrites {
        match self.send_test_writes(evidence, alarms).await {
            Some(failures) if failures.is_empty() => FailedWrites::None,
            Some(failures) if failures.len() < judge::healthy_voters(&evidence.observed).count() => {
                FailedWrites::Through(failures.into_iter().map(|(host, _)| host).collect())
            }
            _ => FailedWrites::All,
        }
    }

    pub(super) async fn write_issues(
        &self,
        expected: &ExpectedState<'_>,
        evidence: &Evidence,
        alarms: Option<&[Alarm]>,
    ) -> Vec<Issue> {
        if !self.promises.changes_members() {
            return Vec::new();
        }
        let failures = self.send_test_writes(evidence, alarms).await.unwrap_or_default();
        failures.iter().map(|(host, error)| classify_failure(host, error, &expected.before.failed_writes)).collect()
    }

    /// The failures by host. `None`: an alarm or a full database blocks all writes, which is judged separately.
    async fn send_test_writes(
        &self,
        evidence: &Evidence,
        alarms: Option<&[Alarm]>,
    ) -> Option<Vec<(String, CallError)>> {
        let has_alarm = alarms.is_some_and(|alarms| !alarms.is_empty());
        let is_over_quota = judge::find_members_over_quota(evidence).next().is_some();
        if has_alarm || is_over_quota {
            return None;
        }

        Some(test_write::find_failures(&evidence.observed, self.transport, self.plan.cluster.call_timeout).await)
    }
}

fn classify_failure(host: &str, error: &CallError, before: &FailedWrites) -> Issue {
    let found = format!("A test write of 4 KiB through {host} failed ({}).", error.message);
    let is_final = test_write::exceeds_limit(error);

    if before.includes(host) {
        let timeout = if is_final { NO_GRACE } else { RETRY_GRACE };
        Issue::unverified(Promise::Availability, timeout, format!("{found} Writes also failed before the run."))
    } else if is_final {
        Issue::broken(Promise::Availability, NO_GRACE, format!("{found} Check max-request-bytes on {host}."))
            .with_suspect(host)
    } else if test_write::is_conclusive(error) {
        Issue::broken(Promise::Availability, SETTLE_GRACE, found).with_suspect(host)
    } else {
        Issue::unverified(Promise::Availability, RETRY_GRACE, found)
    }
}
