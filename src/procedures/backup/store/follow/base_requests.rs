//! Decides when the follower asks for a new base.

use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::writer::ChainWriter;
use super::{FollowerEvent, Shared};
use crate::backup_list::follower::Users;
use crate::base::clock;
use crate::op::CallError;
use crate::transport::lock;

/// The pause after a request doubles until a backup has become the base.
const MIN_PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_mins(5);

const USERS_PERIOD: Duration = Duration::from_secs(10);
/// A script changes several users and roles, and then enables authentication. The base waits until it has been quiet
/// for this long.
const USERS_SETTLE_TIME: Duration = Duration::from_secs(3);
/// Frequent changes of users must not displace all older backups.
const USERS_PAUSE: Duration = Duration::from_mins(1);

pub(super) struct BaseRequests<'a> {
    shared: &'a Shared,
    /// The result of the requested backup.
    pending: Option<oneshot::Receiver<Option<String>>>,
    not_before: Instant,
    pause: Duration,
    /// `None` before the first query.
    users: Option<Users>,
    /// The last two queries had the same result.
    are_users_settled: bool,
    next_users_query: Instant,
    users_not_before: Instant,
    /// The users that the requested backup has at least.
    requested_users: Option<Users>,
}

impl<'a> BaseRequests<'a> {
    pub(super) fn new(shared: &'a Shared) -> Self {
        let now = Instant::now();
        Self {
            shared,
            pending: None,
            not_before: now,
            pause: MIN_PAUSE,
            users: None,
            are_users_settled: false,
            next_users_query: now,
            users_not_before: now,
            requested_users: None,
        }
    }

    pub(super) fn wants_users(&self) -> bool {
        self.next_users_query <= Instant::now()
    }

    pub(super) fn note_users(&mut self, mut users: Users) {
        if users.revision.is_none() && self.users.is_none() {
            let text = "cannot read the member's metrics, so a change of users or roles starts no new base";
            self.shared.tell(FollowerEvent::Warning(text.to_owned()));
        }
        // A failed query is no change.
        let known = self.users.unwrap_or_else(|| lock(&self.shared.record).users);
        users.revision = users.revision.or(known.revision);

        self.are_users_settled = users == known;
        self.next_users_query = Instant::now() + if self.are_users_settled { USERS_PERIOD } else { USERS_SETTLE_TIME };
        self.users = Some(users);
    }

    pub(super) fn note_new_base(&mut self) {
        self.pause = MIN_PAUSE;
        if let Some(users) = self.requested_users.take() {
            lock(&self.shared.record).users = users;
        }
    }

    pub(super) fn request_if_due(&mut self, writer: &mut ChainWriter<'_>) -> Result<(), CallError> {
        let now = Instant::now();
        if let Some(Ok(error)) = self.pending.as_mut().map(oneshot::Receiver::try_recv) {
            lock(&self.shared.record).error = error;
            self.pending = None;
            self.not_before = now + self.pause;
            self.pause = MAX_PAUSE.min(self.pause * 2);
        }
        if self.pending.is_some() || now < self.not_before || self.users.is_none() {
            return Ok(());
        }
        let Some(reason) = self.find_reason(writer) else { return Ok(()) };

        writer.bases.discard_waiting(writer.stored.revision)?;
        let (done, pending) = oneshot::channel();
        self.pending = Some(pending);
        self.requested_users = self.users;
        self.shared.tell(FollowerEvent::NeedsBase { reason, done });
        Ok(())
    }

    fn find_reason(&mut self, writer: &ChainWriter<'_>) -> Option<String> {
        if let Some(reason) = writer.bases.describe_need() {
            return Some(reason.to_owned());
        }

        let have_users_changed = self.users != Some(lock(&self.shared.record).users);
        if have_users_changed && self.are_users_settled && self.users_not_before <= Instant::now() {
            self.users_not_before = Instant::now() + USERS_PAUSE;
            return Some("users or roles have changed".to_owned());
        }

        let interval = self.shared.follower.base_interval?;
        let age = clock::now().duration_since(writer.bases.newest()?.manifest.taken);
        Duration::try_from(age).is_ok_and(|age| age >= interval.0).then(|| format!("the base is older than {interval}"))
    }
}
