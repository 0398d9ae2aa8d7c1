//! Shows and asks what the logins of a command request, while the command runs.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::sync::Notify;

use crate::base::timeouts;
use crate::session::bastion::signals;
use crate::session::{Context, Exit, Failure};
use crate::transport::host::login::{LoginQuestion, LoginRequest, LoginRequests};
use crate::ui::{Ui, keys, login_view};

/// The time in which a command may handle Ctrl-C itself.
const INTERRUPT_GRACE: Duration = Duration::from_millis(500);

pub(crate) async fn run_with_prompts<T>(
    context: &Context,
    requests: LoginRequests,
    command: LocalBoxFuture<'_, Result<T, Failure>>,
) -> Result<T, Failure> {
    let prompter = LoginPrompter {
        ui: &context.ui,
        has_asked: Cell::default(),
        asked: Notify::new(),
        is_finished: Cell::default(),
    };
    let finish = async {
        let result = command.await;

        // The rest of a password that the operator is typing must not reach the shell.
        prompter.is_finished.set(true);
        drop(context.ui.lock_terminal().await);
        result
    };

    let result = tokio::select! {
        biased;
        () = prompter.serve_until_canceled(requests) => Err(Failure::new(Exit::Declined, "the login was canceled")),
        () = prompter.wait_for_interrupt() => Err(Failure::new(Exit::Declined, "interrupted")),
        result = finish => result,
    };
    context.logins.close().await;
    result
}

struct LoginPrompter<'a> {
    ui: &'a Ui,
    has_asked: Cell<bool>,
    asked: Notify,
    is_finished: Cell<bool>,
}

/// The operator has pressed Ctrl-C, or has not answered in time.
struct Canceled;

impl LoginPrompter<'_> {
    async fn serve_until_canceled(&self, mut requests: LoginRequests) {
        while let Some(request) = requests.recv().await {
            if self.serve_logins(request, &mut requests).await.is_err() {
                break;
            }
        }
        drop(requests);

        // A run must record how it ends, so that it can be resumed.
        if self.is_finished.get() || signals::has_run_started() {
            std::future::pending::<()>().await;
        }
    }

    /// Keeps the terminal until no login waits for the operator, so that no other output comes between the questions.
    async fn serve_logins(&self, first: LoginRequest, requests: &mut LoginRequests) -> Result<(), Canceled> {
        let terminal = self.ui.suspend().await;

        let mut next = Some(first);
        while let Some(request) = next {
            match request {
                LoginRequest::Show { host, text } => login_view::show_message(&terminal.ui, &host, &text),
                LoginRequest::Ask(question) => self.ask(&terminal.ui, question).await?,
            }

            next = tokio::select! {
                biased;
                request = requests.recv() => request,
                () = timeouts::wait_until_running() => None,
            };
        }
        Ok(())
    }

    async fn ask(&self, ui: &Arc<Ui>, question: LoginQuestion) -> Result<(), Canceled> {
        if self.is_finished.get() {
            return Err(Canceled);
        }
        if !keys::is_read_by_pager() && !self.has_asked.replace(true) {
            login_view::show_introduction(ui);
            self.asked.notify_one();
        }

        // Without the keyboard, the login is skipped. The command may still have a result.
        let Ok(answer) = login_view::ask_question(ui, &question).await else { return Ok(()) };
        let answer = answer.ok_or(Canceled)?;

        // The login outlives this function, unless the runtime is shutting down.
        let _ = question.reply.send(answer);
        Ok(())
    }

    /// A prompt installs a handler for Ctrl-C that cannot be removed, so the signal no longer ends the process.
    async fn wait_for_interrupt(&self) {
        self.asked.notified().await;

        while tokio::signal::ctrl_c().await.is_ok() {
            tokio::time::sleep(INTERRUPT_GRACE).await;
            if !signals::has_run_started() {
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}
