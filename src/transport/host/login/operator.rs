//! The connection between logins and the terminal.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::credentials::Credentials;
use super::queue::{Place, Queue};
use crate::base::secret::Secret;
use crate::base::timeouts;
use crate::transport::lock;

const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Whether a person can answer the questions of this command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Attendance {
    Attended,
    /// There is a terminal, but a script reads the output and must not hang.
    Captured,
    #[default]
    Unattended,
}

pub enum LoginRequest {
    Show { host: String, text: String },
    Ask(LoginQuestion),
}

pub struct LoginQuestion {
    pub host: String,
    /// The last line is the prompt.
    pub text: String,
    pub is_secret: bool,
    /// Dropping it cancels the login.
    pub reply: oneshot::Sender<Secret<String>>,
}

#[derive(Default)]
pub(super) struct Operator {
    pub(super) attendance: Attendance,
    requests: Option<mpsc::UnboundedSender<LoginRequest>>,
    turn: tokio::sync::Mutex<()>,
    pub(super) queue: Queue,
    credentials: Mutex<Credentials>,
    shown: Mutex<HashSet<String>>,
    /// The questions that had nobody to answer them, by host.
    pub(super) missed_prompts: Mutex<BTreeMap<String, String>>,
}

/// The right to ask the operator, and to send a password that the host has not accepted yet. A login keeps it until
/// it knows its result, so that a mistyped password reaches only one host.
pub(super) struct Turn<'a> {
    _lock: tokio::sync::MutexGuard<'a, ()>,
    _stopped_clock: timeouts::Stop<'static>,
}

impl Operator {
    pub(super) fn new(attendance: Attendance, requests: mpsc::UnboundedSender<LoginRequest>) -> Self {
        Self { attendance, requests: Some(requests), ..Self::default() }
    }

    pub(super) fn credentials(&self) -> MutexGuard<'_, Credentials> {
        lock(&self.credentials)
    }

    pub(super) async fn take_turn(&self) -> Turn<'_> {
        let stop = timeouts::stop();
        Turn { _lock: self.turn.lock().await, _stopped_clock: stop }
    }

    /// Like `take_turn`, but lets the logins that come before `place` ask first.
    pub(super) async fn take_turn_in_order(&self, place: &Place) -> Turn<'_> {
        let _stopped_clock = timeouts::stop();
        loop {
            let turn = self.take_turn().await;
            if self.queue.is_next(place) {
                return turn;
            }
            drop(turn);
            tokio::time::sleep(QUEUE_POLL_INTERVAL).await;
        }
    }

    pub(super) fn show(&self, host: &str, text: &str) {
        self.send(LoginRequest::Show { host: host.to_owned(), text: text.to_owned() });
    }

    /// All hosts tend to have the same banner, and every attempt the same error.
    pub(super) fn show_once(&self, host: &str, text: &str) {
        if lock(&self.shown).insert(text.to_owned()) {
            self.show(host, text);
        }
    }

    /// Returns `None` if the question was canceled.
    pub(super) async fn ask(&self, host: &str, text: &str, is_secret: bool) -> Option<Secret<String>> {
        let (reply, answer) = oneshot::channel();
        self.send(LoginRequest::Ask(LoginQuestion { host: host.to_owned(), text: text.to_owned(), is_secret, reply }));
        answer.await.ok()
    }

    pub(super) fn has_canceled(&self) -> bool {
        self.requests.as_ref().is_some_and(mpsc::UnboundedSender::is_closed)
    }

    fn send(&self, request: LoginRequest) {
        if let Some(requests) = &self.requests {
            // The command has ended if nobody receives the request.
            let _ = requests.send(request);
        }
    }
}
