//! The properties of the terminal: its width, its colours, and whether lines can be overwritten.

use std::io::IsTerminal;

/// Prose is not wider than this, however wide the terminal.
const WIDEST_PROSE: usize = 110;
/// Prose without a terminal.
const PROSE_WITHOUT_TERMINAL: usize = 100;
const NARROWEST: usize = 40;
/// For a terminal that does not report its size.
const DEFAULT_COLUMNS: usize = 80;
const DEFAULT_ROWS: usize = 24;

/// When colours are used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ColorWhen {
    /// On a terminal that can, unless `NO_COLOR` is set.
    #[default]
    Auto,
    Always,
    Never,
}

/// The terminal, or its replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Screen {
    /// Columns of stdout; `None`: no terminal, nothing is fitted.
    pub stdout_columns: Option<usize>,
    /// Rows of stdout.
    pub stdout_rows: usize,
    /// Columns of stderr.
    pub stderr_columns: Option<usize>,
    pub color_stdout: bool,
    pub color_stderr: bool,
    /// A line of stderr can be drawn over.
    pub live: bool,
}

#[derive(Clone, Copy)]
pub(super) struct TerminalSize {
    pub(super) columns: usize,
    pub(super) rows: usize,
}

impl Screen {
    /// Detects the properties of this process's streams. `COLUMNS` overrides the terminal's width.
    pub fn detect(color: ColorWhen) -> Self {
        let columns = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok());
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        set_global_color_choice(color);
        let out = std::io::stdout();
        let err = std::io::stderr();
        Self {
            stdout_columns: columns
                .or_else(|| Some(query_terminal_size(&out)?.columns))
                .map(|width| width.max(NARROWEST)),
            stdout_rows: query_terminal_size(&out).map_or(DEFAULT_ROWS, |size| size.rows),
            stderr_columns: columns
                .or_else(|| Some(query_terminal_size(&err)?.columns))
                .map(|width| width.max(NARROWEST)),
            color_stdout: should_use_color(color, &out),
            color_stderr: should_use_color(color, &err),
            live: err.is_terminal() && !dumb,
        }
    }

    /// No terminal, no colour, a fixed width.
    pub fn plain(columns: usize) -> Self {
        Self {
            stdout_columns: Some(columns),
            stdout_rows: DEFAULT_ROWS,
            stderr_columns: Some(columns),
            color_stdout: false,
            color_stderr: false,
            live: false,
        }
    }

    /// The width at which prose on stdout is wrapped.
    pub fn stdout_width(&self) -> usize {
        self.stdout_columns.unwrap_or(PROSE_WITHOUT_TERMINAL)
    }

    /// The width at which prose on stderr is wrapped.
    pub fn stderr_width(&self) -> usize {
        self.stderr_columns.unwrap_or(PROSE_WITHOUT_TERMINAL)
    }

    /// The width at which the first line is wrapped: in a pipe, programs read it as a whole.
    pub fn headline_width(&self) -> usize {
        self.stdout_columns.map_or(usize::MAX, |_| self.prose_width())
    }

    /// The width at which long sentences are wrapped: at most a comfortable reading width.
    pub fn prose_width(&self) -> usize {
        self.stdout_width().min(WIDEST_PROSE)
    }
}

fn should_use_color(when: ColorWhen, stream: &impl anstream::stream::RawStream) -> bool {
    match when {
        ColorWhen::Always => true,
        ColorWhen::Never => false,
        ColorWhen::Auto => anstream::AutoStream::choice(stream) != anstream::ColorChoice::Never,
    }
}

fn set_global_color_choice(when: ColorWhen) {
    let choice = match when {
        ColorWhen::Auto => return,
        ColorWhen::Always => anstream::ColorChoice::Always,
        ColorWhen::Never => anstream::ColorChoice::Never,
    };
    choice.write_global();
    console::set_colors_enabled(when == ColorWhen::Always);
    console::set_colors_enabled_stderr(when == ColorWhen::Always);
}

/// Uses the default size for a terminal that reports 0, as one does whose size was never set.
pub(super) fn query_terminal_size(stream: &(impl IsTerminal + std::os::fd::AsFd)) -> Option<TerminalSize> {
    if !stream.is_terminal() {
        return None;
    }
    let size = rustix::termios::tcgetwinsize(stream).ok()?;
    let or_default = |reported: u16, default: usize| if reported == 0 { default } else { usize::from(reported) };
    Some(TerminalSize {
        columns: or_default(size.ws_col, DEFAULT_COLUMNS),
        rows: or_default(size.ws_row, DEFAULT_ROWS),
    })
}
