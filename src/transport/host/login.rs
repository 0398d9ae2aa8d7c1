//! The logins of one command. All its transports share them, so that no host asks twice and no rejection is forgotten.

mod conversation;
mod credentials;
mod error;
mod operator;
mod queue;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::join;
use tokio::sync::mpsc;

pub(super) use self::conversation::{Conversation, PERSON_TIMEOUT, Question, QuestionKind, Unanswered};
pub(super) use self::credentials::Credential;
pub(super) use self::error::{LoginError, Retry};
use self::operator::Operator;
pub use self::operator::{Attendance, LoginQuestion, LoginRequest};
pub(super) use self::queue::LoginStage;
use super::shells::Shells;
use super::ssh::{ControlDir, Server, SshTarget};
use crate::base::join::join_all;
use crate::base::secret::Secret;
use crate::transport::lock;

/// This is rare enough for sshd's `PerSourcePenalties` and for the defaults of fail2ban.
const RETRY_REJECTED_AFTER: Duration = Duration::from_mins(5);

/// The longest time that closing may add to a command.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Closing it cancels all further questions.
pub type LoginRequests = mpsc::UnboundedReceiver<LoginRequest>;

/// Whether a login may interrupt the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    Required,
    /// The command can do without the host. Its login uses only keys, connections and passwords that are at hand.
    Optional,
    /// Like `Optional`, and it does not wait for a touch or an approval either.
    Quiet,
}

/// A shared handle. The default has no operator, so every question fails.
#[derive(Clone, Default)]
pub struct Logins {
    state: Arc<State>,
    /// The cluster whose passwords this handle uses.
    cluster: Arc<str>,
    /// The logins that this handle starts never need the operator, not even those to jump hosts.
    is_quiet: bool,
}

#[derive(Default)]
struct State {
    operator: Operator,
    servers: Mutex<HashMap<SshTarget, Arc<Server>>>,
    local_root_shells: Arc<Shells>,
    control_dir: ControlDir,
    retries_rejected_keys: AtomicBool,
    ignores_operator_sessions: AtomicBool,
    /// Set if spare hosts are optional, except those that are named here.
    named_hosts: OnceLock<Vec<String>>,
}

impl Logins {
    /// The caller must show or answer each request.
    pub fn new(attendance: Attendance) -> (Self, LoginRequests) {
        let (sender, requests) = mpsc::unbounded_channel();
        let state = State { operator: Operator::new(attendance, sender), ..State::default() };
        (Self { state: Arc::new(state), ..Self::default() }, requests)
    }

    /// A handle with the same connections, and the passwords of this cluster.
    #[must_use]
    pub fn for_cluster(&self, cluster: &str) -> Self {
        Self { cluster: cluster.into(), ..self.clone() }
    }

    pub(super) fn without_prompts(&self) -> Self {
        Self { is_quiet: true, ..self.clone() }
    }

    /// What this handle makes of the need for a host.
    pub(super) fn limit_need(&self, need: Need) -> Need {
        if self.is_quiet { Need::Quiet } else { need }
    }

    pub(super) fn ssh_credential(&self, user: &str) -> Credential {
        Credential::SshPassword { cluster: self.cluster.to_string(), user: user.to_owned() }
    }

    pub(super) fn sudo_credential(&self) -> Credential {
        Credential::SudoPassword { cluster: self.cluster.to_string() }
    }

    /// Provides the password before sudo asks for it. Only the first call has an effect, because a host may have
    /// rejected the password since.
    pub fn offer_sudo_password(&self, password: Secret<String>) {
        self.state.operator.credentials().offer(self.sudo_credential(), password);
    }

    pub fn was_given_sudo_password(&self) -> bool {
        self.state.operator.credentials().was_given(&self.sudo_credential())
    }

    /// For a command that runs until the operator ends it.
    pub fn retry_rejected_keys(&self) {
        self.state.retries_rejected_keys.store(true, Ordering::Relaxed);
    }

    /// Makes logins do without the operator's master connections and agent, which a timer will not have for long.
    pub fn ignore_operator_sessions(&self) {
        self.state.ignores_operator_sessions.store(true, Ordering::Relaxed);
    }

    /// For a command that does not need spare hosts as a rule. `named` may contain other words than host names.
    pub fn skip_spare_hosts(&self, named: Vec<String>) {
        // Without an operator there are no prompts to save.
        if self.state.operator.attendance == Attendance::Attended {
            self.state.named_hosts.get_or_init(|| named);
        }
    }

    /// Whether the host is optional if it is a spare host.
    pub fn may_skip(&self, host: &str) -> bool {
        self.state.named_hosts.get().is_some_and(|named| named.iter().all(|name| name != host))
    }

    /// The hosts whose prompt had no terminal, if this message quotes the resulting error.
    pub fn list_missed_prompts(&self, message: &str) -> Vec<String> {
        let missed = lock(&self.state.operator.missed_prompts);
        missed.iter().filter(|(_, error)| message.contains(*error)).map(|(host, _)| host.clone()).collect()
    }

    pub(super) fn uses_operator_sessions(&self) -> bool {
        !self.state.ignores_operator_sessions.load(Ordering::Relaxed)
    }

    /// Removes the sockets, and the forwards on the operator's own connections.
    pub async fn close(&self) {
        let servers: Vec<Arc<Server>> = lock(&self.state.servers).drain().map(|(_, server)| server).collect();
        let closing = join(join_all(servers.iter().map(|server| server.close())), self.state.local_root_shells.close());

        // The ssh processes of this command end with it in any case.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, closing).await;
        self.state.control_dir.remove();
    }

    /// `name` is what questions call a server that is not known yet.
    pub(super) fn find_or_add_server(&self, name: &str, target: SshTarget) -> Arc<Server> {
        let mut servers = lock(&self.state.servers);
        let new_server = |target: &SshTarget| Arc::new(Server::new(name, target.clone()));
        let server = servers.entry(target).or_insert_with_key(new_server).clone();

        // A command for many clusters must not stay connected to all their hosts.
        servers.retain(|_, server| Arc::strong_count(server) > 1 || server.is_worth_keeping());
        server
    }

    pub(super) fn local_root_shells(&self) -> Arc<Shells> {
        self.state.local_root_shells.clone()
    }

    pub(super) fn control_dir(&self) -> &ControlDir {
        &self.state.control_dir
    }

    pub(super) fn start_conversation<'a>(
        &'a self,
        host: &'a str,
        target: SshTarget,
        stage: LoginStage,
        need: Need,
    ) -> Conversation<'a> {
        Conversation::new(&self.state.operator, host, target, self.sudo_credential(), stage, self.limit_need(need))
    }

    pub(super) fn may_retry(&self, error: &LoginError, failed_at: Instant) -> bool {
        match error.retry {
            Retry::Allowed => true,
            Retry::WhileWatching => {
                self.state.retries_rejected_keys.load(Ordering::Relaxed) && failed_at.elapsed() >= RETRY_REJECTED_AFTER
            }
            Retry::Never => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_watch_retries_a_rejected_key_and_only_after_minutes() {
        let logins = Logins::default();
        let key = LoginError::denied("Permission denied (publickey)").with_retry(Retry::WhileWatching);
        let password = LoginError::denied("Permission denied (password)");
        let long_ago = Instant::now().checked_sub(RETRY_REJECTED_AFTER).unwrap();
        assert!(!logins.may_retry(&key, long_ago));

        logins.retry_rejected_keys();
        assert!(logins.may_retry(&key, long_ago));
        assert!(!logins.may_retry(&key, Instant::now()));
        assert!(!logins.may_retry(&password, long_ago));
    }
}
