//! Logins run in the background, so that a caller with a short timeout aborts neither a slow one nor a question.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};

use super::availability::RESULT_LIFETIME;
use super::messages::explain_wait;
use super::transcript::{Stage, Transcript};
use crate::base::timeouts;
use crate::transport::host::login::{LoginError, Logins};
use crate::transport::lock;

/// How long a caller waits for a host whose last login failed slowly.
const WAIT_AFTER_FAILURE: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    Error(LoginError),
    /// It says nothing about the host, so the next caller starts another login.
    Abandoned,
}

impl From<LoginError> for Failure {
    fn from(error: LoginError) -> Self {
        Self::Error(error)
    }
}

type Outcome<S> = Result<Arc<S>, Failure>;

/// What a running login and its callers know about each other.
#[derive(Default)]
pub(super) struct Progress {
    /// Each caller that waits holds a clone.
    callers: Arc<()>,
    ends_without_callers: AtomicBool,
    has_response: AtomicBool,
    obstacle: Mutex<Option<LoginError>>,
}

impl Progress {
    pub(super) fn update(&self, transcript: &Transcript) {
        self.has_response.store(transcript.stage != Stage::Connecting, Ordering::Relaxed);
        self.set_obstacle(explain_wait(transcript));
    }

    /// Sets the error of a caller that times out, if the cause is not the host or its network.
    pub(super) fn set_obstacle(&self, obstacle: Option<LoginError>) {
        *lock(&self.obstacle) = obstacle;
    }

    pub(super) fn is_abandoned(&self) -> bool {
        self.ends_without_callers.load(Ordering::Relaxed)
            && !self.has_response.load(Ordering::Relaxed)
            && Arc::strong_count(&self.callers) == 1
    }
}

struct Completion<S> {
    outcome: Outcome<S>,
    at: Instant,
}

impl<S> Clone for Completion<S> {
    fn clone(&self) -> Self {
        Self { outcome: self.outcome.clone(), at: self.at }
    }
}

/// One login. Any number of callers can wait for it.
pub(super) struct Login<S> {
    completion: Shared<BoxFuture<'static, Completion<S>>>,
    started: Instant,
    progress: Arc<Progress>,
    /// The error of the login before this one, if that took long to fail.
    earlier_failure: Option<LoginError>,
}

impl<S> Clone for Login<S> {
    fn clone(&self) -> Self {
        Self {
            completion: self.completion.clone(),
            started: self.started,
            progress: self.progress.clone(),
            earlier_failure: self.earlier_failure.clone(),
        }
    }
}

impl<S: Send + Sync + 'static> Login<S> {
    /// Reuses `last`, unless it was abandoned, or has failed a while ago and may be repeated.
    pub(super) fn reuse_or_start<F>(
        last: Option<Self>,
        logins: &Logins,
        log_in: impl FnOnce(Arc<Progress>) -> F,
    ) -> Self
    where
        F: Future<Output = Result<S, Failure>> + Send + 'static,
    {
        let mut earlier_failure = None;
        if let Some(last) = last {
            match last.completion.peek() {
                Some(Completion { outcome: Err(Failure::Abandoned), .. }) => {}
                Some(Completion { outcome: Err(Failure::Error(error)), at })
                    if at.elapsed() >= RESULT_LIFETIME && logins.may_retry(error, *at) =>
                {
                    earlier_failure = (*at - last.started >= RESULT_LIFETIME).then(|| error.clone());
                }
                _ => return last,
            }
        }

        // The login has a task of its own, so that it does not depend on a caller being polled.
        let progress = Arc::<Progress>::default();
        let completion = log_in(progress.clone())
            .map(|result| Completion { outcome: result.map(Arc::new), at: Instant::now() })
            .boxed()
            .shared();
        tokio::spawn(completion.clone().map(drop));
        Self { completion, started: Instant::now(), progress, earlier_failure }
    }

    pub(super) fn is_running(&self) -> bool {
        self.completion.peek().is_none()
    }

    /// Whether the login is running, and either has reached the host or has another caller.
    pub(super) fn is_awaited(&self) -> bool {
        self.is_running() && !self.progress.is_abandoned()
    }

    pub(super) fn has_just_failed(&self) -> bool {
        let Some(Completion { outcome, at }) = self.completion.peek() else { return false };
        matches!(outcome, Err(Failure::Error(_))) && at.elapsed() < RESULT_LIFETIME
    }

    /// The connection, if the login has already succeeded.
    pub(super) fn connection(&self) -> Option<Arc<S>> {
        self.completion.peek()?.outcome.clone().ok()
    }

    pub(super) fn error(&self) -> Option<&LoginError> {
        match &self.completion.peek()?.outcome {
            Err(Failure::Error(error)) => Some(error),
            _ => None,
        }
    }

    pub(super) fn obstacle(&self) -> Option<LoginError> {
        lock(&self.progress.obstacle).clone()
    }

    /// Waits for the outcome. If all such callers give up on a silent host, the login ends: TCP retransmits ever more
    /// rarely, so a new attempt notices sooner that the host is back.
    pub(super) async fn wait(&self) -> Outcome<S> {
        let _caller = self.progress.callers.clone();
        self.progress.ends_without_callers.store(true, Ordering::Relaxed);
        self.completion.clone().await.outcome
    }

    /// Returns `None` if the login is still running. It continues then, because nothing tells a slow proxy from a dead
    /// host behind it. A dead host delays its callers only once: during later logins they get the earlier error.
    pub(super) async fn wait_for_proxy(&self, timeout: Duration) -> Option<Outcome<S>> {
        let timeout = if self.earlier_failure.is_some() { timeout.min(WAIT_AFTER_FAILURE) } else { timeout };
        match timeouts::timeout(timeout, self.completion.clone()).await {
            Ok(completion) => Some(completion.outcome),
            Err(_) => Some(Err(self.earlier_failure.clone()?.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::oneshot;

    use super::*;
    use crate::op::Fault;

    const LONG: Duration = Duration::from_mins(5);

    fn no_route() -> Failure {
        LoginError::new(Fault::Connect, "No route to host").into()
    }

    /// The login has failed two seconds ago.
    async fn failed_login(duration_secs: u64, failure: Failure) -> Login<u8> {
        let at = Instant::now().checked_sub(Duration::from_secs(2)).unwrap();
        let completion = async move { Completion { outcome: Err(failure), at } }.boxed().shared();
        let _outcome = completion.clone().await;
        let started = at.checked_sub(Duration::from_secs(duration_secs)).unwrap();
        Login { completion, started, progress: Arc::default(), earlier_failure: None }
    }

    #[tokio::test]
    async fn a_login_outlives_a_caller_that_stops_waiting() {
        let logins = Logins::default();
        let (finish, finished) = oneshot::channel();
        let login = Login::reuse_or_start(None, &logins, |_| async { Ok(finished.await.unwrap()) });
        assert_eq!(login.wait_for_proxy(Duration::from_millis(1)).await, None);

        let again = Login::reuse_or_start(Some(login), &logins, |_| pending());
        finish.send(7_u8).unwrap();
        assert_eq!(again.wait_for_proxy(LONG).await, Some(Ok(Arc::new(7))));
    }

    #[tokio::test]
    async fn a_slow_failure_is_reported_again_while_the_next_login_runs() {
        let logins = Logins::default();
        let next = Login::reuse_or_start(Some(failed_login(20, no_route()).await), &logins, |_| pending());
        assert_eq!(next.wait_for_proxy(LONG).await, Some(Err(no_route())));
        let next = Login::reuse_or_start(Some(failed_login(20, no_route()).await), &logins, |_| async { Ok(7) });
        assert_eq!(next.wait_for_proxy(LONG).await, Some(Ok(Arc::new(7))), "the host is back");
        let next = Login::reuse_or_start(Some(failed_login(0, no_route()).await), &logins, |_| pending());
        assert_eq!(next.wait_for_proxy(Duration::from_millis(1)).await, None, "a quick failure is not remembered");
    }

    #[tokio::test]
    async fn a_rejected_login_is_not_repeated() {
        let rejection = Failure::from(LoginError::denied("Permission denied"));
        let next =
            Login::reuse_or_start(Some(failed_login(0, rejection.clone()).await), &Logins::default(), |_| async {
                Ok(7)
            });
        assert_eq!(next.wait().await, Err(rejection));
    }
}
