//! The properties of the terminal: its width, its colours, and whether lines can be overwritten.

use std::io::IsTerminal;

/// Prose is not wider than this, however wide the terminal.
const WIDEST_PROSE: usize = 110;
/// Prose without a terminal.
const PROSE_WITHOUT_TERMINAL: usize = 100;
const NARROWEST: usize = 40;
/// A terminal that does not report its size.
const COLUMNS: usize = 80;
const ROWS: usize = 24;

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
    pub data_columns: Option<usize>,
    /// Rows of stdout.
    pub data_rows: usize,
    /// Columns of stderr.
    pub talk_columns: Option<usize>,
    pub color_data: bool,
    pub color_talk: bool,
    /// A line of stderr can be drawn over.
    pub live: bool,
}

impl Screen {
    /// Detects the properties of this process's streams. `COLUMNS` overrides the terminal's width.
    pub fn detect(color: ColorWhen) -> Self {
        let columns = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok());
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        apply_to_backup_stores(color);
        let out = std::io::stdout();
        let err = std::io::stderr();
        Self {
            data_columns: columns.or_else(|| Some(size_of(&out)?.0)).map(|width| width.max(NARROWEST)),
            data_rows: size_of(&out).map_or(ROWS, |(_, rows)| rows),
            talk_columns: columns.or_else(|| Some(size_of(&err)?.0)).map(|width| width.max(NARROWEST)),
            color_data: colored(color, &out),
            color_talk: colored(color, &err),
            live: err.is_terminal() && !dumb,
        }
    }

    /// No terminal, no colour, a fixed width.
    pub fn plain(columns: usize) -> Self {
        Self {
            data_columns: Some(columns),
            data_rows: ROWS,
            talk_columns: Some(columns),
            color_data: false,
            color_talk: false,
            live: false,
        }
    }

    /// The width at which prose on stdout is wrapped.
    pub fn data_width(&self) -> usize {
        self.data_columns.unwrap_or(PROSE_WITHOUT_TERMINAL)
    }

    /// The width at which prose on stderr is wrapped.
    pub fn talk_width(&self) -> usize {
        self.talk_columns.unwrap_or(PROSE_WITHOUT_TERMINAL)
    }

    /// The width at which the first line is wrapped: in a pipe, programs read it as a whole.
    pub fn headline_width(&self) -> usize {
        self.data_columns.map_or(usize::MAX, |_| self.prose_width())
    }

    /// The width at which long sentences are wrapped: at most a comfortable reading width.
    pub fn prose_width(&self) -> usize {
        self.data_width().min(WIDEST_PROSE)
    }
}

fn colored(when: ColorWhen, stream: &impl anstream::stream::RawStream) -> bool {
    match when {
        ColorWhen::Always => true,
        ColorWhen::Never => false,
        ColorWhen::Auto => anstream::AutoStream::choice(stream) != anstream::ColorChoice::Never,
    }
}

fn apply_to_backup_stores(when: ColorWhen) {
    let choice = match when {
        ColorWhen::Auto => return,
        ColorWhen::Always => anstream::ColorChoice::Always,
        ColorWhen::Never => anstream::ColorChoice::Never,
    };
    choice.write_global();
    console::set_colors_enabled(when == ColorWhen::Always);
    console::set_colors_enabled_stderr(when == ColorWhen::Always);
}

/// Columns and rows of a terminal. One whose size was never set reports 0.
pub(super) fn size_of(stream: &(impl IsTerminal + std::os::fd::AsFd)) -> Option<(usize, usize)> {
    if !stream.is_terminal() {
        return None;
    }
    let size = rustix::termios::tcgetwinsize(stream).ok()?;
    let or = |reported: u16, usual: usize| if reported == 0 { usual } else { usize::from(reported) };
    Some((or(size.ws_col, COLUMNS), or(size.ws_row, ROWS)))
}
