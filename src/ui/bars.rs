//! Progress at the bottom of the terminal: one line for each host, drawn by indicatif.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle, TermLike};

use super::lock;
use super::screen::{Screen, query_terminal_size};
use super::text::escape_line;

const TICK: Duration = Duration::from_millis(250);
const DRAWS_PER_SECOND: u8 = 10;
/// For a wait, with the last observation.
const WAIT: &str = "{spinner} {prefix}{wide_msg} {elapsed}";
/// Below a heading: what its phase is waiting for.
const REASON: &str = "  {prefix}{wide_msg}";
/// The key of the heading, which is not a valid host name.
const HEADING: &str = " ";
const TRANSFER: &str =
    "{spinner} {prefix}{percent}% of {binary_total_bytes} [{bar:16}] {binary_bytes_per_sec}, {eta} left";
/// For a transfer of unknown size.
const STREAM: &str = "{spinner} {prefix}{binary_bytes}, {binary_bytes_per_sec}";

/// The stream on which the lines are drawn, shared with all messages.
pub(super) type SharedStderr = Arc<Mutex<Box<dyn Write + Send>>>;

pub(super) struct Bars {
    all: MultiProgress,
    /// By host; work without a host is under the empty name.
    open: Mutex<BTreeMap<String, OpenLine>>,
}

struct OpenLine {
    bar: ProgressBar,
    template: &'static str,
}

impl Bars {
    pub(super) fn new(screen: Screen, stderr: &SharedStderr) -> Self {
        Self { all: MultiProgress::with_draw_target(create_draw_target(screen, stderr)), open: Mutex::default() }
    }

    /// Erases the lines. They still change, but are not drawn until `reveal`.
    pub(super) fn hide(&self) {
        // `LiveArea` never fails.
        let _ = self.all.clear();
        self.all.set_draw_target(ProgressDrawTarget::hidden());
    }

    pub(super) fn reveal(&self, screen: Screen, stderr: &SharedStderr) {
        self.all.set_draw_target(create_draw_target(screen, stderr));
    }

    pub(super) fn show_wait(&self, host: &str, text: &str) {
        self.update_line(host, WAIT, |line| line.set_message(escape_line(text)));
    }

    /// Shows the current phase. The lines of hosts follow below it.
    pub(super) fn show_heading(&self, text: &str) {
        self.show_wait(HEADING, text);
    }

    pub(super) fn show_reason(&self, host: &str, text: &str) {
        self.update_line(host, REASON, |line| line.set_message(escape_line(text)));
    }

    pub(super) fn show_transfer(&self, host: &str, done: u64, total: Option<u64>) {
        let total = total.filter(|total| *total > 0);
        self.update_line(host, if total.is_some() { TRANSFER } else { STREAM }, |line| {
            line.set_position(done);
            if let Some(total) = total {
                line.set_length(total);
            }
        });
    }

    pub(super) fn remove_line(&self, host: &str) {
        if let Some(line) = lock(&self.open).remove(host) {
            line.bar.finish_and_clear();
            self.all.remove(&line.bar);
        }
    }

    pub(super) fn remove_all_lines(&self) {
        let hosts: Vec<String> = lock(&self.open).keys().cloned().collect();
        for host in hosts {
            self.remove_line(&host);
        }
    }

    #[cfg(test)]
    pub(super) fn has_line(&self, host: &str) -> bool {
        lock(&self.open).contains_key(host)
    }

    pub(super) fn print_above<T>(&self, print: impl FnOnce() -> T) -> T {
        self.all.suspend(print)
    }

    fn update_line(&self, host: &str, template: &'static str, change: impl FnOnce(&ProgressBar)) {
        let mut open = lock(&self.open);
        if let Some(line) = open.get_mut(host) {
            if line.template != template {
                line.bar.set_style(build_style(template));
                line.template = template;
            }
            change(&line.bar);
            return;
        }

        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::hidden()).with_style(build_style(template));
        if !host.is_empty() && host != HEADING {
            bar.set_prefix(format!("{}: ", escape_line(host)));
        }
        change(&bar);

        let bar = self.all.add(bar);
        bar.tick();
        bar.enable_steady_tick(TICK);
        open.insert(host.to_owned(), OpenLine { bar, template });
    }
}

fn create_draw_target(screen: Screen, stderr: &SharedStderr) -> ProgressDrawTarget {
    if !screen.live {
        return ProgressDrawTarget::hidden();
    }
    let area = LiveArea { stderr: Arc::clone(stderr), columns: screen.stderr_width(), pending: Mutex::default() };
    ProgressDrawTarget::term_like_with_hz(Box::new(area), DRAWS_PER_SECOND)
}

fn build_style(template: &str) -> ProgressStyle {
    let style = ProgressStyle::with_template(template).expect("templates are tested");
    style.progress_chars("=> ")
}

/// The last lines of the terminal. Write errors are ignored: indicatif would panic on them, possibly in the middle of a change.
struct LiveArea {
    stderr: SharedStderr,
    /// Used if the terminal does not report its width.
    columns: usize,
    /// Collected and written at once, so that nothing flickers.
    pending: Mutex<String>,
}

impl LiveArea {
    fn draw(&self, text: &str) {
        lock(&self.pending).push_str(text);
    }

    fn move_cursor(&self, by: usize, direction: char) {
        if by > 0 {
            self.draw(&format!("\x1b[{by}{direction}"));
        }
    }
}

impl TermLike for LiveArea {
    fn width(&self) -> u16 {
        let columns = query_terminal_size(&io::stderr()).map_or(self.columns, |size| size.columns);
        u16::try_from(columns).unwrap_or(u16::MAX)
    }

    fn height(&self) -> u16 {
        let rows = query_terminal_size(&io::stderr()).map_or(usize::from(u16::MAX), |size| size.rows);
        u16::try_from(rows).unwrap_or(u16::MAX)
    }

    fn move_cursor_up(&self, by: usize) -> io::Result<()> {
        self.move_cursor(by, 'A');
        Ok(())
    }

    fn move_cursor_down(&self, by: usize) -> io::Result<()> {
        self.move_cursor(by, 'B');
        Ok(())
    }

    fn move_cursor_right(&self, by: usize) -> io::Result<()> {
        self.move_cursor(by, 'C');
        Ok(())
    }

    fn move_cursor_left(&self, by: usize) -> io::Result<()> {
        self.move_cursor(by, 'D');
        Ok(())
    }

    fn write_line(&self, text: &str) -> io::Result<()> {
        self.draw(&format!("{text}\n"));
        Ok(())
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.draw(text);
        Ok(())
    }

    fn clear_line(&self) -> io::Result<()> {
        self.draw("\r\x1b[2K");
        Ok(())
    }

    fn flush(&self) -> io::Result<()> {
        let pending = std::mem::take(&mut *lock(&self.pending));
        let mut stderr = lock(&self.stderr);
        let _ = stderr.write_all(pending.as_bytes()).and_then(|()| stderr.flush());
        Ok(())
    }
}

impl fmt::Debug for LiveArea {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveArea").finish_non_exhaustive()
    }
}
