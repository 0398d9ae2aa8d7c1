//! Logins that run in the background, so that a caller with a short time limit does not abort a slow one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};

use super::session_cache::FRESH;

/// How long a caller waits for a host whose last login failed slowly.
const WAIT_AFTER_FAILURE: Duration = Duration::from_millis(500);

/// The connection, or the message of ssh.
type Outcome<S> = Result<Arc<S>, String>;

/// One login. Any number of callers can wait for it.
pub(super) struct Login<S> {
    /// The outcome, and when it was known.
    ended: Shared<BoxFuture<'static, (Outcome<S>, Instant)>>,
    started: Instant,
    /// The error of the login before this one, if that took long to fail.
    earlier_failure: Option<String>,
}

impl<S> Clone for Login<S> {
    fn clone(&self) -> Self {
        Self { ended: self.ended.clone(), started: self.started, earlier_failure: self.earlier_failure.clone() }
    }
}

impl<S: Send + Sync + 'static> Login<S> {
    /// The login to wait for: `last` if it is still running, has succeeded or has only just failed, and otherwise a new one.
    pub(super) fn current<F>(last: Option<Self>, log_in: impl FnOnce() -> F) -> Self
    where
        F: Future<Output = Result<S, String>> + Send + 'static,
    {
        let mut earlier_failure = None;
        if let Some(last) = last {
            match last.ended.peek() {
                Some((Err(message), at)) if at.elapsed() >= FRESH => {
                    earlier_failure = (*at - last.started >= FRESH).then(|| message.clone());
                }
                _ => return last,
            }
        }
        let ended = log_in().map(|outcome| (outcome.map(Arc::new), Instant::now())).boxed().shared();
        tokio::spawn(ended.clone().map(drop));
        Self { ended, started: Instant::now(), earlier_failure }
    }

    /// The connection, if the login has already succeeded.
    pub(super) fn connection(&self) -> Option<Arc<S>> {
        self.ended.peek()?.0.clone().ok()
    }

    /// Waits for the outcome. `None`: the login is still running. A dead host delays its callers only once: during later logins they get
    /// the earlier error.
    pub(super) async fn wait(self, timeout: Duration) -> Option<Outcome<S>> {
        let timeout = if self.earlier_failure.is_some() { timeout.min(WAIT_AFTER_FAILURE) } else { timeout };
        match tokio::time::timeout(timeout, self.ended).await {
            Ok((outcome, _)) => Some(outcome),
            Err(_) => self.earlier_failure.map(Err),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::oneshot;

    use super::*;

    const LONG: Duration = Duration::from_mins(5);

    /// A login that took `took` seconds and failed `ago` seconds ago.
    async fn failed(took: u64, ago: u64) -> Login<u8> {
        let at = Instant::now().checked_sub(Duration::from_secs(ago)).unwrap();
        let ended = async move { (Err("No route to host".to_owned()), at) }.boxed().shared();
        let _outcome = ended.clone().await;
        Login { ended, started: at.checked_sub(Duration::from_secs(took)).unwrap(), earlier_failure: None }
    }

    #[tokio::test]
    async fn a_login_outlives_a_caller_that_stops_waiting() {
        let (finish, finished) = oneshot::channel();
        let login = Login::current(None, || async { Ok(finished.await.unwrap()) });
        assert_eq!(login.clone().wait(Duration::from_millis(1)).await, None);
        let again = Login::current(Some(login), pending);
        finish.send(7_u8).unwrap();
        assert_eq!(again.wait(LONG).await, Some(Ok(Arc::new(7))));
    }

    #[tokio::test]
    async fn a_slow_failure_is_reported_again_while_the_next_login_runs() {
        let next = Login::current(Some(failed(20, 2).await), pending);
        assert_eq!(next.wait(LONG).await, Some(Err("No route to host".to_owned())));
        let next = Login::current(Some(failed(20, 2).await), || async { Ok(7) });
        assert_eq!(next.wait(LONG).await, Some(Ok(Arc::new(7))), "the host is back");
        let next = Login::current(Some(failed(0, 2).await), pending);
        assert_eq!(next.wait(Duration::from_millis(1)).await, None, "a quick failure is not remembered");
    }
}
