//! Colours. Everything must be readable without them: they only repeat what the words say.

use anstyle::{AnsiColor, Style};

use crate::base::printable::mark_trusted_colours;

/// Colours text, or leaves it as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Paint {
    pub on: bool,
}

impl Paint {
    pub const PLAIN: Self = Self { on: false };

    pub fn bold(self, text: &str) -> String {
        self.apply_style(Style::new().bold(), text)
    }

    pub fn dim(self, text: &str) -> String {
        self.apply_style(Style::new().dimmed(), text)
    }

    pub fn red(self, text: &str) -> String {
        self.apply_style(AnsiColor::Red.on_default().bold(), text)
    }

    pub fn green(self, text: &str) -> String {
        self.apply_style(AnsiColor::Green.on_default(), text)
    }

    pub fn yellow(self, text: &str) -> String {
        self.apply_style(AnsiColor::Yellow.on_default(), text)
    }

    pub fn cyan(self, text: &str) -> String {
        self.apply_style(AnsiColor::Cyan.on_default(), text)
    }

    pub fn tone(self, tone: Tone, text: &str) -> String {
        match tone {
            Tone::Plain => text.to_owned(),
            Tone::Good => self.green(text),
            Tone::Warning => self.yellow(text),
            Tone::Bad => self.red(text),
            Tone::Faint => self.dim(text),
            Tone::Strong => self.bold(text),
        }
    }

    fn apply_style(self, style: Style, text: &str) -> String {
        if self.on {
            let [begin, end] = [format!("{style}"), format!("{style:#}")].map(|code| mark_trusted_colours(&code));
            format!("{begin}{text}{end}")
        } else {
            text.to_owned()
        }
    }
}

/// The meaning of a colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tone {
    #[default]
    Plain,
    Good,
    Warning,
    Bad,
    Faint,
    Strong,
}
