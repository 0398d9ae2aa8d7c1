//! Terminal output: results on stdout, messages on stderr. Output is readable without colour, and a closed stream never
//! causes a panic.
//!
//! All text passes through `make_printable` (`escape_hidden_in_json` for JSON), so that text from a server, host or file cannot inject
//! control sequences or hidden characters.

pub mod backups_view;
mod bars;
mod captured;
pub mod certs_view;
pub mod clean_view;
pub mod closing;
pub mod cluster_flags;
pub mod completion_scripts;
pub mod diagnosis_view;
pub mod error_view;
pub mod fleet_view;
pub mod health_view;
pub mod history_view;
#[cfg(test)]
mod hostile;
pub mod json_events;
pub mod keys;
pub(crate) mod line_buffer;
pub mod lines;
pub mod live;
pub mod login_view;
pub mod object_view;
mod page;
pub mod paint;
pub mod plan_view;
mod preview;
pub mod program_path;
pub mod progress;
pub mod prompt;
pub mod rebuild_view;
pub mod recover_view;
pub mod report;
pub mod runbook_view;
pub mod runs_view;
#[cfg(test)]
mod sample;
pub mod screen;
pub mod settings_view;
mod step_description;
pub mod step_output;
mod suspend;
pub mod table;
pub mod text;
pub(crate) mod transfer_progress;
mod transfer_rate;

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io::{IsTerminal, Write};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bars::{Bars, SharedStderr};
pub use captured::Captured;
use cluster_flags::ClusterFlags;
use paint::Paint;
use screen::{ColorWhen, Screen};
use serde::Serialize;
use suspend::DeferredOutput;

use crate::base::hint::Hint;
use crate::base::printable::{escape_hidden_in_json, sanitize_for_terminal};
use crate::cluster::host::ClusterConfig;

/// The lines of a failure or a report. They fit on a screen of 24 lines, together with the shell's prompt.
const SCREEN_LINES: usize = 23;

/// More than any command prints before a question. The limit is for endless output.
const MAX_REDIRECTED_RESULTS: usize = 100;

/// The format of results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// For people.
    #[default]
    Table,
    /// One document, or one event per line.
    Json,
    /// One line with performance data, and a plugin's exit codes.
    Nagios,
    /// Metrics for a textfile collector.
    Prometheus,
    /// A Kubernetes object for `kubectl apply`.
    Yaml,
}

/// The amount and form of output.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutputOptions {
    pub format: Format,
    pub color: ColorWhen,
    /// Only errors and data.
    pub quiet: bool,
    /// 0 is the default, 1 adds requests, and 2 adds responses.
    pub verbose: u8,
}

/// The destination of all output, shared by renderers, prompts and commands.
pub struct Ui {
    pub options: OutputOptions,
    /// The size and capabilities of the terminal.
    pub screen: Screen,
    /// The flags that selected the cluster. They are added to suggested commands.
    flags: Mutex<ClusterFlags>,
    /// Replaces `etcdops` in suggested commands.
    program: OnceLock<String>,
    /// The texts that [`Ui::warn_once`] has printed.
    shown_warnings: Mutex<Vec<String>>,
    /// The last results that went to a pipe or a file, and that the operator has therefore not seen.
    redirected_results: Mutex<VecDeque<String>>,
    stderr: SharedStderr,
    bars: Bars,
    stdout: Mutex<StdoutState>,
    /// Held while a question is open.
    terminal: tokio::sync::Mutex<()>,
    /// Collects all output while a login has the terminal.
    deferred: Mutex<Option<Vec<DeferredOutput>>>,
    /// Set for a command that is only tried. It becomes true if the command has a question.
    trial: Option<AtomicBool>,
}

struct StdoutState {
    writer: Box<dyn Write + Send>,
    /// Stdout was closed, or could not be written to: nothing more is written there.
    is_closed: bool,
    /// Results were lost for another reason than a closed stdout, such as a full disk.
    has_lost_results: bool,
    has_drawn_page: bool,
    /// The number of rows of the current preview.
    preview_rows: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OutputKind {
    /// The command fails if it is lost.
    Result,
    /// It is also in the run's record, so the command does not fail if it is lost.
    RunEvent,
}

impl Ui {
    /// Creates a `Ui` that writes to stdout and stderr.
    pub fn new(options: OutputOptions) -> Arc<Self> {
        Self::for_cluster(options, ClusterFlags::default())
    }

    /// Like `new`, but adds `flags` to suggested commands.
    pub fn for_cluster(options: OutputOptions, flags: ClusterFlags) -> Arc<Self> {
        let screen = Screen::detect(options.color);
        let stdout = Box::new(std::io::stdout());
        let stderr = Box::new(std::io::stderr());
        Arc::new(Self { flags: Mutex::new(flags), ..Self::with_streams(options, screen, stdout, stderr) })
    }

    /// Adds the cluster flags to the commands suggested in `text`.
    pub fn with_cluster_flags(&self, text: &str) -> String {
        self.cluster_flags().add_to_text(text)
    }

    /// The flags that suggested commands need.
    pub fn cluster_flags(&self) -> ClusterFlags {
        lock(&self.flags).clone()
    }

    /// Replaces the flags that suggested commands need.
    pub fn set_cluster_flags(&self, flags: ClusterFlags) {
        *lock(&self.flags) = flags;
    }

    /// From now on, hints suit the selected cluster.
    pub fn select_cluster(&self, cluster: &ClusterConfig) {
        lock(&self.flags).is_statefulset = cluster.statefulset.is_some();
    }

    /// From now on, suggested commands start with this path. Only the first call has an effect.
    pub fn set_program_path(&self, path: String) {
        self.program.get_or_init(|| path);
    }

    /// The width at which to wrap a command, so that it still fits with the program's path.
    pub fn command_width(&self) -> usize {
        let added = self.program.get().map_or(0, |path| text::width(path).saturating_sub("etcdops".len()));
        self.screen.prose_width().saturating_sub(added)
    }

    /// The text as it is printed for people.
    fn make_printable<'t>(&self, text: &'t str) -> Cow<'t, str> {
        match self.program.get().filter(|_| self.options.format == Format::Table) {
            Some(path) => sanitize_for_terminal(&program_path::substitute_in_commands(text, path)).into_owned().into(),
            None => sanitize_for_terminal(text),
        }
    }

    fn with_streams(
        options: OutputOptions,
        screen: Screen,
        stdout: Box<dyn Write + Send>,
        stderr: Box<dyn Write + Send>,
    ) -> Self {
        let stderr = Arc::new(Mutex::new(stderr));
        Self {
            options,
            screen,
            flags: Mutex::default(),
            program: OnceLock::new(),
            shown_warnings: Mutex::default(),
            redirected_results: Mutex::default(),
            bars: Bars::new(screen, &stderr),
            stderr,
            terminal: tokio::sync::Mutex::default(),
            deferred: Mutex::default(),
            trial: None,
            stdout: Mutex::new(StdoutState {
                writer: stdout,
                is_closed: false,
                has_lost_results: false,
                has_drawn_page: false,
                preview_rows: 0,
            }),
        }
    }

    /// Prints a result on stdout, ended with a line feed. A closed stdout is not an error; a full disk is, and is reported once.
    pub fn data(&self, text: &str) {
        self.write_stdout_line(&self.make_printable(text), OutputKind::Result);

        if !self.is_stdout_terminal() {
            let mut redirected = lock(&self.redirected_results);
            if redirected.len() == MAX_REDIRECTED_RESULTS {
                redirected.pop_front();
            }
            redirected.push_back(text.to_owned());
        }
    }

    /// Repeats redirected results on stderr, so that nobody confirms a list or chooses from options without seeing them.
    fn show_redirected_results(&self) {
        for text in std::mem::take(&mut *lock(&self.redirected_results)) {
            self.eprint(&text);
        }
    }

    /// Writes bytes to stdout without escaping or a final newline. Use it only for machine-readable output, or at the
    /// operator's request.
    pub fn raw(&self, bytes: &[u8]) {
        self.write_stdout(bytes, OutputKind::Result);
    }

    /// Prints a JSON document. Panics if it cannot be serialized, which is a bug.
    pub fn json(&self, document: &impl Serialize) {
        self.json_data(&serde_json::to_string_pretty(document).expect("documents have text keys"));
    }

    /// Like `json`, on one line.
    pub fn json_line(&self, document: &impl Serialize) {
        self.json_data(&serde_json::to_string(document).expect("documents have text keys"));
    }

    /// Prints serialized JSON: a document, or some lines of one that is too large to buffer.
    pub fn json_data(&self, document: &str) {
        self.write_stdout_line(&escape_hidden_in_json(document), OutputKind::Result);
    }

    /// Prints a run event on stdout. A write error is reported but does not fail the command, because the event is also
    /// in the run's record.
    pub fn event(&self, text: &str) {
        self.write_stdout_line(&self.make_printable(text), OutputKind::RunEvent);
    }

    /// Like `event`, for serialized JSON.
    fn print_json_event(&self, document: &str) {
        self.write_stdout_line(&escape_hidden_in_json(document), OutputKind::RunEvent);
    }

    fn write_stdout_line(&self, text: &str, kind: OutputKind) {
        self.write_stdout(end_with_line_feed(text).as_bytes(), kind);
    }

    fn write_stdout(&self, bytes: &[u8], kind: OutputKind) {
        if let Some(deferred) = lock(&self.deferred).as_mut() {
            return deferred.push(DeferredOutput::Stdout { bytes: bytes.to_vec(), kind });
        }

        let error = self.bars.print_above(|| {
            let mut stdout = lock(&self.stdout);
            if stdout.is_closed {
                return None;
            }
            let error = write_and_flush(&mut stdout.writer, bytes).err()?;
            stdout.is_closed = true;
            stdout.has_lost_results = kind == OutputKind::Result && error.kind() != std::io::ErrorKind::BrokenPipe;
            Some(error)
        });
        if let Some(error) = error.filter(|error| error.kind() != std::io::ErrorKind::BrokenPipe) {
            let head = self.paint_stderr().red("error:");
            self.eprint(&format!("{head} the results cannot be written: {error}"));
        }
    }

    /// Whether stdout is a terminal on which `refresh` can replace earlier results.
    pub fn can_refresh(&self) -> bool {
        self.screen.live && std::io::stdout().is_terminal()
    }

    /// Replaces the results on the terminal. `render` gets the present size of the terminal.
    pub fn refresh(&self, render: impl Fn(&Self) -> String) {
        let resized = Self::for_cluster(self.options, self.cluster_flags());
        let is_first = !std::mem::replace(&mut lock(&self.stdout).has_drawn_page, true);

        let content = render(&resized);
        let screen = resized.screen;
        let page = page::render(&sanitize_for_terminal(&content), screen.stdout_rows, screen.stdout_width(), is_first);
        self.write_stdout_line(&page, OutputKind::Result);
    }

    /// Whether results were lost, for example because of a full disk.
    pub fn has_lost_results(&self) -> bool {
        lock(&self.stdout).has_lost_results
    }

    /// Whether stdout was closed: endless output (`--watch`, `--follow`) ends then.
    pub fn is_stdout_closed(&self) -> bool {
        lock(&self.stdout).is_closed
    }

    pub fn is_stdout_terminal(&self) -> bool {
        std::io::stdout().is_terminal()
    }

    /// Prints a message on stderr, unless `--quiet` is set.
    pub fn info(&self, text: &str) {
        if !self.options.quiet {
            self.eprint(text);
        }
    }

    /// Prints a warning on stderr, even with `--quiet`.
    pub fn warn(&self, text: &str) {
        let head = self.paint_stderr().yellow("warning:");
        self.eprint(&self.wrap_for_stderr(&format!("{head} "), text));
    }

    /// Like [`Self::warn`], unless this command has already printed the same text in this way.
    pub fn warn_once(&self, text: &str) {
        let mut shown = lock(&self.shown_warnings);
        if !shown.iter().any(|known| known == text) {
            shown.push(text.to_owned());
            self.warn(text);
        }
    }

    /// Suggests the next command or action.
    pub fn hint(&self, hint: impl Into<Hint>) {
        let head = self.paint_stderr().cyan("hint:");
        self.info(&self.wrap_for_stderr(&format!("{head} "), &self.adapt_hint(&hint.into())));
    }

    /// Like `hint`, but the alternatives need `-v`.
    pub fn suggest_next_step(&self, hint: &Hint) {
        let hint = self.cluster_flags().adapt(hint);
        self.hint(if self.shows_alternatives() { hint } else { hint.split_next_step().step });
    }

    /// Whether advice has all its options, instead of one next step.
    pub fn shows_alternatives(&self) -> bool {
        self.options.verbose > 0 || self.options.format != Format::Table
    }

    /// Prints a message on stderr if `-v` is set.
    pub fn detail(&self, text: &str) {
        if self.options.verbose > 0 {
            self.eprint(text);
        }
    }

    /// Prints a message on stderr, even with `--quiet`.
    pub fn eprint(&self, text: &str) {
        self.write_stderr(end_with_line_feed(&self.make_printable(text)).as_bytes());
    }

    fn write_stderr(&self, bytes: &[u8]) {
        if let Some(deferred) = lock(&self.deferred).as_mut() {
            return deferred.push(DeferredOutput::Stderr(bytes.to_vec()));
        }

        self.bars.print_above(|| {
            // An error cannot be reported: stderr is gone.
            let _ = write_and_flush(&mut *lock(&self.stderr), bytes);
        });
    }

    /// Sets the status line at the bottom of the terminal, or clears it with `None`. Does nothing without a terminal.
    pub fn set_status(&self, line: Option<&str>) {
        match line {
            Some(line) if self.screen.live && !self.options.quiet => self.bars.show_wait("", line),
            _ => self.bars.remove_all_lines(),
        }
    }

    /// Colours for stdout.
    pub fn paint(&self) -> Paint {
        Paint { on: self.screen.color_stdout }
    }

    /// Colours for stderr.
    pub fn paint_stderr(&self) -> Paint {
        Paint { on: self.screen.color_stderr }
    }

    pub fn is_json(&self) -> bool {
        self.options.format == Format::Json
    }

    fn adapt_hint(&self, hint: &Hint) -> String {
        self.cluster_flags().adapt(hint).to_string()
    }

    fn wrap_for_stderr(&self, head: &str, body: &str) -> String {
        text::wrap(head, &self.with_cluster_flags(body), self.screen.stderr_width())
    }
}

/// Locks a mutex, ignoring poisoning, so that output still works after another thread has panicked.
fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn end_with_line_feed(text: &str) -> String {
    format!("{}\n", text.strip_suffix('\n').unwrap_or(text))
}

fn write_and_flush(out: &mut dyn Write, bytes: &[u8]) -> std::io::Result<()> {
    out.write_all(bytes)?;
    out.flush()
}

/// Whether prompts can be shown. They are drawn on stderr and read from the terminal.
pub fn can_prompt() -> bool {
    std::io::stderr().is_terminal()
}

#[cfg(test)]
mod tests {
    use super::captured::Buffer;
    use super::*;

    /// Returns these errors in reverse order, and then `BrokenPipe`.
    struct FailingWriter(Vec<std::io::ErrorKind>);

    impl Write for FailingWriter {
        fn write(&mut self, _bytes: &[u8]) -> std::io::Result<usize> {
            Err(self.0.pop().unwrap_or(std::io::ErrorKind::BrokenPipe).into())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_closed_stdout_is_not_an_error_and_a_full_disk_is() {
        let writers: [fn(&Ui, &str); 2] = [Ui::data, |ui, text| ui.raw(text.as_bytes())];
        for (kind, error) in [
            (std::io::ErrorKind::BrokenPipe, ""),
            (std::io::ErrorKind::StorageFull, "error: the results cannot be written: no storage space\n"),
        ] {
            for write in writers {
                let stderr = Buffer::default();
                let (data, screen) = (Box::new(FailingWriter(vec![kind])), Screen::plain(80));
                let ui = Ui::with_streams(OutputOptions::default(), screen, data, Box::new(stderr.clone()));
                write(&ui, "one");
                assert!(ui.is_stdout_closed());
                // Another attempt would end with a closed pipe, and the loss would be forgotten.
                for write in writers {
                    write(&ui, "two");
                }
                assert_eq!(ui.has_lost_results(), !error.is_empty());
                ui.info("still talking");
                assert_eq!(stderr.text(), format!("{error}still talking\n"));
            }
        }
    }

    #[test]
    fn quiet_keeps_data_warnings_and_errors() {
        let options = OutputOptions { quiet: true, ..OutputOptions::default() };
        let (ui, captured) = Ui::captured(options, Screen::plain(80));
        ui.data("data");
        ui.info("talk");
        ui.hint("hint");
        ui.warn("careful");
        assert_eq!(captured.stdout(), "data\n");
        assert_eq!(captured.stderr(), "warning: careful\n");
    }

    #[test]
    fn status_line_stays_last_and_is_cleared() {
        let screen = Screen { live: true, ..Screen::plain(80) };
        let (ui, captured) = Ui::captured(OutputOptions::default(), screen);
        ui.set_status(Some("waiting"));
        ui.info("line");
        ui.set_status(None);
        let stderr = captured.stderr();
        let (before, after) = stderr.split_once("line\n").unwrap();
        for drawn in [before, after] {
            let last = drawn.rfind("waiting").unwrap();
            assert!(drawn[last..].contains("\r\x1b[2K"), "{stderr:?}");
        }
    }
}
