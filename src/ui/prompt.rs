//! Every question. dialoguer reads typed lines; what counts as confirmation is decided here.

mod menu;
mod terminal;

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dialoguer::theme::Theme;
use dialoguer::{Input, Password};

use self::menu::Menu;
#[cfg(test)]
pub(super) use self::menu::render_rows;
use self::terminal::Terminal;
use super::{Ui, keys, text};
use crate::base::printable::sanitize_for_terminal;
use crate::base::secret::Secret;
use crate::engine::run::confirmation::{OperatorAnswer, Prompter, Question, QuestionKind};

/// The time limit for the answer to a question.
pub const TIMEOUT: Duration = Duration::from_secs(600);
/// Wrong answers before a question counts as declined.
const TRIES: usize = 3;

const PAGER_WARNING: &str = "cannot prompt while a pager reads the keyboard. Redirect the output to a file instead.";

/// There is no terminal, so no question can be asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot prompt: stdin is not a terminal")]
pub struct NoTerminal;

/// Asks on the terminal.
pub struct Prompt {
    ui: Arc<Ui>,
    /// The time limit of each question.
    pub timeout: Duration,
    /// The whole plan, shown if the operator asks for it.
    plan: Option<String>,
}

impl Prompter for Prompt {
    fn ask<'a>(&'a self, question: &'a Question) -> Pin<Box<dyn Future<Output = OperatorAnswer> + Send + 'a>> {
        Box::pin(self.ask_for_confirmation(question))
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Reply<T> {
    Answer(T),
    /// Ctrl-C, or the terminal went away.
    Canceled,
    TimedOut,
}

impl<T> Reply<T> {
    fn into_answer(self) -> Option<T> {
        match self {
            Self::Answer(answer) => Some(answer),
            Self::Canceled | Self::TimedOut => None,
        }
    }
}

impl Prompt {
    pub fn new(ui: &Arc<Ui>) -> Self {
        Self { ui: Arc::clone(ui), timeout: TIMEOUT, plan: None }
    }

    /// The question about the plan offers this text.
    #[must_use]
    pub fn with_plan(self, plan: String) -> Self {
        Self { plan: Some(plan), ..self }
    }

    async fn ask_for_confirmation(&self, question: &Question) -> OperatorAnswer {
        let Ok(terminal) = self.open_terminal().await else {
            return OperatorAnswer::NoTerminal;
        };

        self.ui.show_redirected_results();

        let offered = self.plan.as_ref().filter(|_| choose_plan_key(&question.kind).is_some());
        let DrawnQuestion { above, tail } = render_question(question, &self.ui, offered.is_some());
        self.ui.eprint(&above);

        let mut tries = 0;
        while tries < TRIES {
            let line = match self.read_line(&terminal, &tail).await {
                Reply::Answer(line) => line,
                Reply::Canceled => return OperatorAnswer::No,
                Reply::TimedOut => return self.report_timeout(),
            };
            if let Some(plan) = offered.filter(|_| asks_for_plan(&question.kind, &line)) {
                self.ui.eprint(&format!("\n{plan}\n"));
                continue;
            }

            tries += 1;
            match judge_answer(&question.kind, &line) {
                TypedAnswer::Confirmed => return OperatorAnswer::Yes,
                TypedAnswer::Declined => return OperatorAnswer::No,
                TypedAnswer::Invalid(advice) => self.ui.eprint(&advice),
            }
        }
        OperatorAnswer::No
    }

    /// Reads a whole line. dialoguer's own yes-or-no question would take every word with a `y` for a yes.
    async fn read_line(&self, terminal: &Terminal<'_>, tail: &str) -> Reply<String> {
        let tail = leave_room_for_answer(tail, self.ui.screen.stderr_width());
        let (above, prompt) = tail.rsplit_once('\n').unwrap_or(("", &tail));
        if !above.is_empty() {
            self.ui.eprint(above);
        }
        let prompt = sanitize_for_terminal(prompt).into_owned();
        let reply = terminal.ask(self.timeout, move |term| {
            let input = Input::with_theme(&AsWritten).with_prompt(prompt).allow_empty(true);
            input.interact_text_on(term)
        });
        self.end_line_if_unanswered(reply.await)
    }

    /// Asks to choose one of these options (name, meaning). Returns `None` if the operator cancels or does not answer.
    pub async fn choose(&self, question: &str, options: &[(String, String)]) -> Result<Option<usize>, NoTerminal> {
        let terminal = self.open_terminal().await?;
        self.ui.show_redirected_results();

        let columns = self.ui.screen.stderr_width();
        let menu = Menu::new(question, options, columns);
        let chosen = terminal.ask(self.timeout, move |term| Ok(menu.interact(term)?));
        let Some(chosen) = self.end_line_if_unanswered(chosen.await).into_answer().flatten() else {
            return Ok(None);
        };
        self.ui.eprint(&menu::render_answer(question, &options[chosen].0, columns));
        Ok(Some(chosen))
    }

    /// Asks for a line of text. Returns `None` if the operator cancels or does not answer.
    pub async fn ask_text(&self, question: &str) -> Result<Option<String>, NoTerminal> {
        let terminal = self.open_terminal().await?;
        Ok(self.read_line(&terminal, question).await.into_answer())
    }

    /// Asks for a secret, which is not shown. Returns `None` if the operator cancels or does not answer.
    pub async fn ask_password(&self, question: &str) -> Result<Option<Secret<String>>, NoTerminal> {
        let terminal = self.open_terminal().await?;
        let prompt = sanitize_for_terminal(&format!("{question}: ")).into_owned();
        let reply = terminal.ask(self.timeout, move |term| {
            let password = Password::with_theme(&AsWritten).with_prompt(prompt).with_mask('*');
            password.allow_empty_password(true).interact_on(term).map(Secret::new)
        });
        Ok(self.end_line_if_unanswered(reply.await).into_answer())
    }

    async fn open_terminal(&self) -> Result<Terminal<'_>, NoTerminal> {
        if let Some(has_question) = &self.ui.trial {
            has_question.store(true, Ordering::Relaxed);
            return Err(NoTerminal);
        }

        let terminal = Terminal::open(!self.ui.screen.live, self.ui.lock_terminal().await)?;
        if keys::is_read_by_pager() {
            self.ui.warn_once(PAGER_WARNING);
            return Err(NoTerminal);
        }

        self.ui.set_status(None);
        Ok(terminal)
    }

    fn end_line_if_unanswered<T>(&self, reply: Reply<T>) -> Reply<T> {
        if !matches!(reply, Reply::Answer(_)) {
            self.ui.eprint("");
        }
        reply
    }

    fn report_timeout(&self) -> OperatorAnswer {
        let minutes = self.timeout.as_secs().div_ceil(60);
        self.ui.eprint(&format!("No answer within {}.", text::count(usize::try_from(minutes).unwrap_or(0), "minute")));
        OperatorAnswer::TimedOut
    }
}

/// Wraps the last line of a prompt if a short answer would not fit behind it. dialoguer redraws only one line, so the rest would be repeated.
fn leave_room_for_answer(prompt: &str, columns: usize) -> String {
    const ANSWER_WIDTH: usize = 4;
    let (above, last) = prompt.split_at(prompt.rfind('\n').map_or(0, |end| end + 1));
    if text::width(last) + ANSWER_WIDTH <= columns {
        return prompt.to_owned();
    }

    format!("{above}{} ", text::wrap("", last, columns.saturating_sub(ANSWER_WIDTH + 1)))
}

/// Shows prompts unchanged, without dialoguer's decoration.
struct AsWritten;

impl Theme for AsWritten {
    fn format_input_prompt(&self, f: &mut dyn fmt::Write, prompt: &str, _default: Option<&str>) -> fmt::Result {
        f.write_str(prompt)
    }

    fn format_input_prompt_selection(&self, f: &mut dyn fmt::Write, prompt: &str, answer: &str) -> fmt::Result {
        write!(f, "{prompt}{answer}")
    }
}

/// A question as it is drawn.
pub(super) struct DrawnQuestion {
    pub(super) above: String,
    /// The last lines, up to the cursor.
    pub(super) tail: String,
}

/// Line feeds are replaced, so that a part of a name cannot look like a line of etcdops.
fn wrap_paragraph(head: &str, text: &str, width: usize) -> String {
    text::wrap(head, &text::escape_controls(text).replace('\n', " "), width)
}

/// The key that shows the full plan at this question. It differs from the name of the cluster, which would confirm the plan.
fn choose_plan_key(kind: &QuestionKind) -> Option<&'static str> {
    match kind {
        QuestionKind::TypedPlan(name) if name.eq_ignore_ascii_case("p") => Some("?"),
        QuestionKind::Plan | QuestionKind::TypedPlan(_) => Some("p"),
        QuestionKind::YesNo | QuestionKind::Typed(_) => None,
    }
}

fn asks_for_plan(kind: &QuestionKind, line: &str) -> bool {
    matches!(line.trim(), "p" | "P" | "plan" | "?") && !matches!(judge_answer(kind, line), TypedAnswer::Confirmed)
}

/// The prompt for a question as one line, up to the cursor.
pub fn render_prompt_line(question: &Question) -> String {
    render_line_with_plan_key(question, choose_plan_key(&question.kind))
}

fn render_line_with_plan_key(question: &Question, plan_key: Option<&str>) -> String {
    let text = text::escape_line(&question.text);
    match (&question.kind, plan_key) {
        (QuestionKind::Typed(phrase), _) => format!("{text} Type {}: ", text::escape_line(phrase)),
        (QuestionKind::TypedPlan(_), Some(key)) => format!("{text} ({key}: full plan): "),
        (QuestionKind::TypedPlan(_), None) => format!("{text}: "),
        (_, Some(key)) => format!("{text} [y/N, {key}: full plan] "),
        (_, None) => format!("{text} [y/N] "),
    }
}

/// The question with its detail, wrapped between words; names stay whole.
pub(super) fn render_question(question: &Question, ui: &Ui, offers_plan: bool) -> DrawnQuestion {
    let width = ui.screen.stderr_width();
    let paint = ui.paint_stderr();

    let sentence = wrap_paragraph("", &question.text, width);
    let mut lines: Vec<String> = sentence.lines().map(|line| paint.bold(line)).collect();
    lines.insert(0, String::new());
    for detail in &question.detail {
        lines.push(wrap_paragraph("  - ", detail, width));
    }

    let keys = "[y/N]";
    let tail = match &question.kind {
        QuestionKind::Plan | QuestionKind::TypedPlan(_) => {
            let tail = render_line_with_plan_key(question, choose_plan_key(&question.kind).filter(|_| offers_plan));
            return DrawnQuestion { above: String::new(), tail };
        }
        QuestionKind::YesNo if question.detail.is_empty() => {
            let last = lines.pop().unwrap_or_default();
            if text::width(&last) + text::width(keys) + 3 <= width {
                format!("{last} {keys} ")
            } else {
                format!("{last}\n{keys} ")
            }
        }
        QuestionKind::YesNo => format!("Proceed? {keys} "),
        QuestionKind::Typed(phrase) => {
            let phrase = text::escape_line(phrase);
            let fits = 2 * text::width(&phrase) + 8 <= width;
            if fits { format!("Type {phrase}: ") } else { format!("Type\n  {phrase}\n> ") }
        }
    };
    DrawnQuestion { above: lines.join("\n"), tail }
}

enum TypedAnswer {
    Confirmed,
    Declined,
    /// With advice on what to type instead.
    Invalid(String),
}

fn judge_answer(kind: &QuestionKind, line: &str) -> TypedAnswer {
    let word = line.trim();
    match kind {
        _ if word.is_empty() => TypedAnswer::Declined,
        QuestionKind::Typed(phrase) | QuestionKind::TypedPlan(phrase) if word == phrase => TypedAnswer::Confirmed,
        QuestionKind::Typed(phrase) | QuestionKind::TypedPlan(phrase) => {
            TypedAnswer::Invalid(format!("Type `{}` to proceed, or press Enter to cancel.", text::escape_line(phrase)))
        }
        QuestionKind::YesNo | QuestionKind::Plan => match word.to_lowercase().as_str() {
            "y" | "yes" => TypedAnswer::Confirmed,
            "n" | "no" => TypedAnswer::Declined,
            _ => TypedAnswer::Invalid("Type y or n.".to_owned()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::terminal::wait_for_reply;
    use super::*;
    use crate::ui::OutputOptions;
    use crate::ui::screen::Screen;

    const HOST: &str = "tools-k8s-etcd-01.tools.eqiad.wmflabs.some.very.long.domain.example.org";

    #[test]
    fn a_long_name_is_never_cut_off_a_question() {
        let (ui, _) = Ui::captured(OutputOptions::default(), Screen::plain(80));
        let question = Question {
            text: format!("Stop etcd on {HOST} and move its data aside?"),
            kind: QuestionKind::Typed(HOST.to_owned()),
            detail: vec![format!("The data directory of {HOST} is renamed, not deleted.")],
        };
        let DrawnQuestion { above, tail } = render_question(&question, &ui, false);
        assert_eq!(above.matches(HOST).count(), 2, "{above}");
        assert!(above.lines().all(|line| line.len() <= 80), "{above}");
        assert!(tail.lines().any(|line| line.trim() == HOST), "{tail}");
    }

    #[test]
    fn a_short_question_is_answered_on_its_own_line() {
        let (ui, _) = Ui::captured(OutputOptions::default(), Screen::plain(80));
        let question =
            Question { text: "Delete the backup?".to_owned(), kind: QuestionKind::YesNo, detail: Vec::new() };
        let shown = render_question(&question, &ui, false);
        assert_eq!(shown.above, "");
        assert_eq!(shown.tail, "Delete the backup? [y/N] ");
    }

    #[test]
    fn the_key_for_the_full_plan_is_never_the_name_of_the_cluster() {
        let typed = |name: &str| Question {
            text: "Type the cluster name to proceed".to_owned(),
            kind: QuestionKind::TypedPlan(name.to_owned()),
            detail: Vec::new(),
        };
        assert_eq!(render_prompt_line(&typed("prod")), "Type the cluster name to proceed (p: full plan): ");
        assert_eq!(render_prompt_line(&typed("p")), "Type the cluster name to proceed (?: full plan): ");
        assert!(asks_for_plan(&typed("prod").kind, "p") && asks_for_plan(&typed("p").kind, "?"));
        assert!(!asks_for_plan(&typed("p").kind, "p") && !asks_for_plan(&typed("plan").kind, "plan"));
    }

    #[test]
    fn a_prompt_leaves_room_for_its_answer() {
        let long = "\nUpdate /home/ops/.config/etcdops/etcdops.yaml to match? [Y/n] ";
        assert_eq!(leave_room_for_answer(long, 80), long);
        assert_eq!(
            leave_room_for_answer(long, 62),
            "\nUpdate /home/ops/.config/etcdops/etcdops.yaml to match?\n[Y/n] "
        );
    }

    #[test]
    fn only_a_clear_yes_confirms() {
        for (word, confirms) in [("y", true), ("YES", true), ("", false), ("n", false), (" no ", false)] {
            let judged = judge_answer(&QuestionKind::YesNo, word);
            assert_eq!(matches!(judged, TypedAnswer::Confirmed), confirms, "{word}");
            assert!(!matches!(judged, TypedAnswer::Invalid(_)), "{word}");
        }
        assert!(matches!(judge_answer(&QuestionKind::YesNo, "yep"), TypedAnswer::Invalid(_)));
        let typed = QuestionKind::Typed("tools-k8s".to_owned());
        assert!(matches!(judge_answer(&typed, "tools-k8s"), TypedAnswer::Confirmed));
        assert!(matches!(judge_answer(&typed, "y"), TypedAnswer::Invalid(_)));
        assert!(matches!(judge_answer(&typed, "Tools-K8s"), TypedAnswer::Invalid(_)));
    }

    #[tokio::test]
    async fn after_ten_minutes_a_question_counts_as_unanswered() {
        let (_asked, answered) = tokio::sync::oneshot::channel::<dialoguer::Result<String>>();
        assert_eq!(wait_for_reply(Duration::from_millis(10), answered).await, Reply::TimedOut);
        let (ui, captured) = Ui::captured(OutputOptions::default(), Screen::plain(80));
        assert_eq!(TIMEOUT, Duration::from_mins(10));
        assert_eq!(Prompt::new(&ui).report_timeout(), OperatorAnswer::TimedOut);
        assert!(captured.stderr().contains("No answer within 10 minutes."));
    }
}
