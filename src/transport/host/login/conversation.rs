//! The questions of one login, whether ssh or sudo asks them.
//!
//! Both report a wrong answer by asking the same question again, or by exiting.

use std::sync::Arc;
use std::time::Duration;

use super::Need;
use super::credentials::Credential;
use super::operator::{Attendance, Operator, Turn};
use super::queue::{LoginStage, Place};
use crate::base::secret::Secret;
use crate::base::timeouts;
use crate::transport::host::ssh::SshTarget;
use crate::transport::lock;

/// The default of ssh, sudo and `pam_faillock`.
const MAX_ATTEMPTS: u32 = 3;

/// The time for a touch, a push or a login in a browser. sshd's default `LoginGraceTime` is the same.
pub(in crate::transport::host) const PERSON_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::transport::host) enum QuestionKind {
    Reusable(Credential),
    /// A code, or any secret that is not known to be reusable.
    OneTime,
    /// The answer is no secret, as for a host key.
    Confirmation,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::transport::host) struct Question {
    pub(crate) kind: QuestionKind,
    pub(crate) text: String,
}

impl Question {
    /// An empty answer to any other question skips the login.
    fn expects_empty_answer(&self) -> bool {
        let text = self.text.to_lowercase();
        ["press enter", "hit enter", "press return", "(optional)"].iter().any(|words| text.contains(words))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::transport::host) enum Unanswered {
    NoTerminal,
    /// See [`Attendance::Captured`].
    Captured,
    /// See [`Need::Optional`].
    NotNeeded,
    Skipped,
    Rejected,
}

impl Unanswered {
    pub(crate) const NOT_NEEDED: &str = "its login would prompt";

    pub(crate) fn describe(self, question: &Question) -> String {
        let text = question.text.split_whitespace().collect::<Vec<_>>().join(" ");
        let text = text.trim_end_matches(':');
        match self {
            Self::NoTerminal => format!("cannot ask \"{text}\" without a terminal"),
            Self::Captured => format!("cannot ask \"{text}\" in a script that reads the output"),
            Self::NotNeeded => Self::NOT_NEEDED.to_owned(),
            Self::Skipped => "the login was skipped".to_owned(),
            Self::Rejected => format!("the answer to \"{text}\" was rejected, or the account is locked"),
        }
    }
}

struct SentAnswer {
    question: Question,
    answer: Secret<String>,
}

pub(in crate::transport::host) struct Conversation<'a> {
    operator: &'a Operator,
    host: &'a str,
    /// Identifies the host, because different clusters may use the same names.
    target: SshTarget,
    /// The sudo password of the host's cluster.
    pub(crate) sudo_credential: Credential,
    /// The answers whose result is not known yet.
    pending: Vec<SentAnswer>,
    rejection_count: u32,
    needs_person: bool,
    need: Need,
    place: Arc<Place>,
    turn: Option<Turn<'a>>,
    stopped_clock: Option<timeouts::Stop<'static>>,
}

impl<'a> Conversation<'a> {
    pub(super) fn new(
        operator: &'a Operator,
        host: &'a str,
        target: SshTarget,
        sudo_credential: Credential,
        stage: LoginStage,
        need: Need,
    ) -> Self {
        Self {
            operator,
            host,
            target,
            sudo_credential,
            pending: Vec::new(),
            rejection_count: 0,
            needs_person: false,
            need,
            place: operator.queue.enter(host, stage, need),
            turn: None,
            stopped_clock: None,
        }
    }

    pub(crate) fn is_attended(&self) -> bool {
        self.operator.attendance == Attendance::Attended
    }

    pub(crate) fn is_optional(&self) -> bool {
        self.need != Need::Required
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.need == Need::Quiet
    }

    /// Fails if this login may not ask the operator.
    pub(crate) fn check_may_ask(&self, question: &Question) -> Result<(), Unanswered> {
        let Some(reason) = self.find_reason_not_to_ask() else { return Ok(()) };

        if reason == Unanswered::NoTerminal {
            lock(&self.operator.missed_prompts).insert(self.host.to_owned(), reason.describe(question));
        }
        Err(reason)
    }

    fn find_reason_not_to_ask(&self) -> Option<Unanswered> {
        match self.operator.attendance {
            Attendance::Unattended => Some(Unanswered::NoTerminal),
            Attendance::Captured => Some(Unanswered::Captured),
            Attendance::Attended if self.is_optional() => Some(Unanswered::NotNeeded),
            Attendance::Attended => None,
        }
    }

    /// Whether another login to this host would need the operator again.
    pub(crate) fn needs_person(&self) -> bool {
        self.needs_person
    }

    pub(crate) fn has_had_question(&self) -> bool {
        self.turn.is_some()
    }

    pub(crate) fn has_pending_answers(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Waits for the other logins, unless this host has accepted the credential before. Returns whether a question for
    /// it can be answered.
    pub(crate) async fn prepare_answer(&mut self, credential: &Credential) -> bool {
        if self.knows_answer(credential) {
            let is_accepted = self.operator.credentials().is_accepted_by(credential, &self.target);
            if !is_accepted && self.turn.is_none() {
                self.turn = Some(self.operator.take_turn().await);
            }
        } else if self.is_attended() && !self.operator.has_canceled() {
            // An optional login waits too, because another host may be about to ask for the same password.
            self.take_turn_in_order().await;
        }

        self.knows_answer(credential) || self.find_reason_not_to_ask().is_none() && !self.operator.has_canceled()
    }

    fn knows_answer(&self, credential: &Credential) -> bool {
        self.operator.credentials().find(credential, &self.target).is_some()
    }

    /// `context` is what the host has printed since the last question.
    pub(crate) async fn answer(
        &mut self,
        question: &Question,
        context: &[String],
    ) -> Result<Secret<String>, Unanswered> {
        if let Some(first_attempt) = self.pending.iter().position(|sent| sent.question == *question) {
            self.handle_rejection(first_attempt)?;
        }

        let answer = match self.find_known_answer(question).await {
            Some(answer) => answer,
            None => self.ask_operator(question, context).await?,
        };

        if question.kind != QuestionKind::Confirmation {
            self.pending.push(SentAnswer { question: question.clone(), answer: answer.clone() });
        }
        Ok(answer)
    }

    /// PAM does not tell which of several answers was wrong, so none of them is used again.
    fn handle_rejection(&mut self, first_answer: usize) -> Result<(), Unanswered> {
        self.reject_answers_from(first_answer);
        self.rejection_count += 1;
        if self.is_optional() {
            return Err(Unanswered::NotNeeded);
        }
        if self.rejection_count >= MAX_ATTEMPTS || !self.is_attended() {
            return Err(Unanswered::Rejected);
        }

        if self.rejection_count + 1 == MAX_ATTEMPTS {
            self.show("Rejected again. Another failure may lock the account.");
        } else {
            self.show("Rejected. Try again.");
        }
        Ok(())
    }

    async fn find_known_answer(&mut self, question: &Question) -> Option<Secret<String>> {
        let QuestionKind::Reusable(credential) = &question.kind else { return None };
        self.prepare_answer(credential).await;
        self.operator.credentials().find(credential, &self.target)
    }

    async fn ask_operator(&mut self, question: &Question, context: &[String]) -> Result<Secret<String>, Unanswered> {
        self.check_may_ask(question)?;

        self.take_turn_in_order().await;
        self.show_output(context);
        self.needs_person |= match &question.kind {
            QuestionKind::Reusable(credential) => self.operator.credentials().is_single_use(credential),
            QuestionKind::OneTime => true,
            QuestionKind::Confirmation => false,
        };

        let is_secret = question.kind != QuestionKind::Confirmation;
        let answer = self.operator.ask(self.host, &question.text, is_secret).await.ok_or(Unanswered::Skipped)?;
        if answer.expose().is_empty() && !question.expects_empty_answer() {
            return Err(Unanswered::Skipped);
        }
        Ok(answer)
    }

    async fn take_turn_in_order(&mut self) {
        if self.turn.is_none() {
            self.turn = Some(self.operator.take_turn_in_order(&self.place).await);
        }
    }

    /// Stops the timeouts for the rest of this login, because the operator may be acting outside the terminal.
    pub(crate) fn wait_for_person(&mut self) {
        self.stopped_clock.get_or_insert_with(timeouts::stop);
    }

    /// Records that the login has waited for a touch or an approval.
    pub(crate) fn note_approval(&mut self) {
        self.needs_person = true;
    }

    pub(crate) fn show(&self, text: &str) {
        self.operator.show(self.host, text);
    }

    /// Shows the lines of ssh, a proxy or sudo that the operator has not seen yet.
    pub(crate) fn show_output(&self, lines: &[String]) {
        for line in lines {
            self.operator.show_once(self.host, line);
        }
    }

    pub(crate) fn accept_answers(&mut self) {
        for SentAnswer { question, answer } in self.pending.drain(..) {
            if let QuestionKind::Reusable(credential) = question.kind {
                self.operator.credentials().accept(credential, &self.target, answer);
            }
        }
    }

    /// For a login that has ended without a verdict on the answers.
    pub(crate) fn discard_answers(&mut self) {
        for SentAnswer { question, answer } in self.pending.drain(..) {
            if let QuestionKind::Reusable(credential) = question.kind {
                self.operator.credentials().withdraw_if_unconfirmed(credential, &answer);
            }
        }
    }

    pub(crate) fn reject_answers(&mut self) {
        self.reject_answers_from(0);
    }

    fn reject_answers_from(&mut self, first: usize) {
        for SentAnswer { question, answer } in self.pending.drain(first..) {
            if let QuestionKind::Reusable(credential) = question.kind {
                self.operator.credentials().reject(credential, &self.target, &answer);
            }
        }
    }
}

impl Drop for Conversation<'_> {
    fn drop(&mut self) {
        self.discard_answers();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use futures_util::future::join_all;
    use tokio::task::JoinHandle;

    use super::super::{LoginRequest, Logins};
    use super::*;

    /// An operator who types these answers. The task returns the hosts that asked, once the logins are dropped.
    fn attend(answers: &[&'static str]) -> (Logins, JoinHandle<Vec<String>>) {
        let (logins, mut requests) = Logins::new(Attendance::Attended);
        let mut answers: VecDeque<&str> = answers.iter().copied().collect();
        let operator = tokio::spawn(async move {
            let mut hosts = Vec::new();
            while let Some(request) = requests.recv().await {
                if let LoginRequest::Ask(question) = request {
                    hosts.push(question.host);
                    question.reply.send(Secret::new(answers.pop_front().unwrap().to_owned())).unwrap();
                }
            }
            hosts
        });
        (logins, operator)
    }

    /// Asks until it gets the right answer, and returns all answers that the host has received.
    async fn log_in(logins: &Logins, host: &str, kind: QuestionKind, right: &str) -> Vec<String> {
        let question = Question { kind, text: "Secret:".to_owned() };
        let target = SshTarget { destination: host.to_owned(), ..SshTarget::default() };
        let mut conversation = logins.start_conversation(host, target, LoginStage::Ssh, Need::Required);
        let mut received = Vec::new();
        while let Ok(answer) = conversation.answer(&question, &[]).await {
            tokio::task::yield_now().await;
            received.push(answer.expose().clone());
            if answer.expose() == right {
                conversation.accept_answers();
                break;
            }
        }
        received
    }

    const PASSWORD: QuestionKind = QuestionKind::Reusable(Credential::SudoPassword { cluster: String::new() });

    #[tokio::test]
    async fn a_mistyped_password_reaches_one_host_once() {
        let (logins, operator) = attend(&["typo", "right"]);
        let received = join_all(["a", "b", "c"].map(|host| log_in(&logins, host, PASSWORD, "right"))).await;

        assert_eq!(received, [vec!["typo", "right"], vec!["right"], vec!["right"]]);
        drop(logins);
        assert_eq!(operator.await.unwrap(), ["a", "a"]);
    }

    #[tokio::test]
    async fn a_code_is_never_reused() {
        let (logins, _operator) = attend(&["1", "2"]);
        assert_eq!(log_in(&logins, "a", QuestionKind::OneTime, "1").await, ["1"]);
        assert_eq!(log_in(&logins, "a", QuestionKind::OneTime, "2").await, ["2"]);
    }

    #[tokio::test]
    async fn passwords_that_differ_between_hosts_cost_one_failure() {
        let (logins, _operator) = attend(&["a", "b", "c"]);
        assert_eq!(log_in(&logins, "a", PASSWORD, "a").await, ["a"]);
        assert_eq!(log_in(&logins, "b", PASSWORD, "b").await, ["a", "b"]);
        assert_eq!(log_in(&logins, "a", PASSWORD, "a").await, ["a"]);
        assert_eq!(log_in(&logins, "c", PASSWORD, "c").await, ["c"]);
    }

    #[tokio::test]
    async fn a_password_that_stops_working_is_treated_like_a_code() {
        let (logins, _operator) = attend(&["old", "new", "newer"]);
        join_all(["a", "b"].map(|host| log_in(&logins, host, PASSWORD, "old"))).await;

        assert_eq!(log_in(&logins, "a", PASSWORD, "new").await, ["old", "new"]);
        assert_eq!(log_in(&logins, "b", PASSWORD, "newer").await, ["newer"]);
    }

    #[tokio::test]
    async fn a_rejected_password_is_not_sent_again_if_it_is_offered_again() {
        let logins = Logins::default();
        for (host, expected) in [("a", vec!["typo"]), ("b", vec![])] {
            logins.offer_sudo_password(Secret::new("typo".to_owned()));
            assert_eq!(log_in(&logins, host, PASSWORD, "right").await, expected);
        }
    }

    #[tokio::test]
    async fn a_password_is_not_tried_on_another_cluster() {
        let (logins, _operator) = attend(&["of prod", "of staging"]);
        for (cluster, host) in [("prod", "a"), ("staging", "b"), ("prod", "c"), ("staging", "d")] {
            let logins = logins.for_cluster(cluster);
            let right = format!("of {cluster}");
            let kind = QuestionKind::Reusable(logins.sudo_credential());
            assert_eq!(log_in(&logins, host, kind, &right).await, [right]);
        }
    }

    #[tokio::test]
    async fn a_login_ends_after_three_rejections_or_an_empty_answer() {
        let (logins, _operator) = attend(&["1", "2", "3", "", "right"]);
        assert_eq!(log_in(&logins, "a", PASSWORD, "right").await, ["1", "2", "3"]);
        assert!(log_in(&logins, "b", PASSWORD, "right").await.is_empty());
    }
}
