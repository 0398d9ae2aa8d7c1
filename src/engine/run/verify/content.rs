//! Compares the members with a backup, or with their own data from before an outage.

use super::judge::{self, ExpectedState, Issue, NO_GRACE, RETRY_GRACE};
use crate::base::join::join_all;
use crate::cluster::observed::{MemberState, Observed};
use crate::engine::plan::promises::{ContentDigest, InitialState, Promise};
use crate::engine::run::driver::Driver;
use crate::observe::stores::StoreReader;
use crate::op::CallError;
use crate::op::Rejection;
use crate::op::comparison::host_or_endpoint;

impl Driver<'_, '_> {
    /// Adds as much of the digest as could be read to the baseline, and the error if it is incomplete.
    pub(super) async fn read_initial_content(&self, member: &MemberState, revision: u64, before: &mut InitialState) {
        let store = StoreReader::new(member, self.transport, self.plan.cluster.call_timeout);
        match tokio::join!(store.count_keys(revision), store.hash(revision)) {
            (Ok(keys), Ok(found)) => {
                before.content = Some(ContentDigest { revision, keys, hash: Some((found.hash, found.compacted)) });
            }
            (Ok(keys), Err(error)) => {
                before.content = Some(ContentDigest { revision, keys, hash: None });
                before.content_error = Some(error.message);
            }
            (Err(error), _) => before.content_error = Some(error.message),
        }
    }

    pub(super) async fn content_issues(&self, expected: &ExpectedState<'_>, observed: &Observed) -> Vec<Issue> {
        let mut issues = Vec::new();
        if let Some(reason) = &expected.before.content_error {
            let found = format!("The data could not be hashed before the run ({reason}).");
            issues.push(Issue::unverified(Promise::Data, NO_GRACE, found));
        }

        if let Some(wanted) = expected.content() {
            let compared = judge::healthy_voters(observed).map(|member| self.compare_content(member, wanted));
            issues.extend(join_all(compared).await.into_iter().filter_map(Result::err));
        }
        issues
    }

    async fn compare_content(&self, member: &MemberState, wanted: ContentDigest) -> Result<(), Issue> {
        let store = StoreReader::new(member, self.transport, self.plan.cluster.call_timeout);
        let host = host_or_endpoint(member);
        let revision = wanted.revision;
        let broken = |found: String| Issue::broken(Promise::Data, RETRY_GRACE, found).with_suspect(&host);

        let keys = store.count_keys(revision).await.map_err(|error| to_read_issue(&host, revision, "read", &error))?;
        if keys != wanted.keys {
            let found =
                format!("At revision {revision}, the key count of {host} is {keys} instead of {}.", wanted.keys);
            return Err(broken(found));
        }

        let Some((hash, compacted)) = wanted.hash else { return Ok(()) };
        let found = store.hash(revision).await.map_err(|error| to_read_issue(&host, revision, "hashed", &error))?;
        if found.compacted != compacted {
            let found = format!("{host} was compacted during the run, so only its key count was compared.");
            return Err(Issue::unverified(Promise::Data, NO_GRACE, found));
        }
        if found.hash != hash {
            return Err(broken(format!("At revision {revision}, {host} has other data than before the run.")));
        }
        Ok(())
    }
}

fn to_read_issue(host: &str, revision: u64, verb: &str, error: &CallError) -> Issue {
    // A compacted revision cannot be read on a retry either.
    let timeout = if error.is(Rejection::Compacted) { NO_GRACE } else { RETRY_GRACE };
    let found = format!("Revision {revision} cannot be {verb} on {host} ({}).", error.message);
    Issue::unverified(Promise::Data, timeout, found)
}
