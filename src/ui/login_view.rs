//! The messages and questions of logins. Each starts with the name of its host.

use std::sync::Arc;

use super::prompt::{NoTerminal, Prompt};
use super::{Ui, text};
use crate::base::secret::Secret;
use crate::transport::host::login::LoginQuestion;

pub fn show_introduction(ui: &Ui) {
    ui.info("Logging in. Press Enter to skip a host, or Ctrl-C to cancel.");
}

/// Also prints with `--quiet` if a person is there, because the login may wait for what the text says. The line is not
/// wrapped, so that a URL can be copied.
pub fn show_message(ui: &Ui, host: &str, message: &str) {
    if !ui.options.quiet || super::can_prompt() {
        ui.eprint(&prefix_with_host(host, message));
    }
}

/// Returns `None` if the operator cancels.
pub async fn ask_question(ui: &Arc<Ui>, question: &LoginQuestion) -> Result<Option<Secret<String>>, NoTerminal> {
    let (above, last) = question.text.rsplit_once('\n').unwrap_or(("", &question.text));
    for line in above.lines() {
        show_message(ui, &question.host, line);
    }

    let prompt = Prompt::new(ui);
    let last = prefix_with_host(&question.host, last);
    if question.is_secret {
        prompt.ask_password(last.trim_end_matches(':')).await
    } else {
        Ok(prompt.ask_text(&format!("{last} ")).await?.map(Secret::new))
    }
}

fn prefix_with_host(host: &str, line: &str) -> String {
    text::escape_line(&format!("{host}: {line}"))
}
