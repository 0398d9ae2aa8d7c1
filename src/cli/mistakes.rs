//! Help, and usage errors. They suggest no command that changes something, and show hidden characters instead of printing them.

use std::ffi::OsString;

use clap::Parser;
use clap::error::{ContextKind, ContextValue};

use super::Cli;
use crate::base::printable::{one_line, own_colours};
use crate::session::Exit;
use crate::ui::{OutputOptions, Ui};

/// Commands that change nothing, whatever their flags.
const LOOKS: [&str; 8] = ["init", "health", "members", "logs", "config", "runbooks", "completions", "plan"];

/// The error to show for these words. A mistake in typing must not lead to a command that changes something.
pub(super) fn safe_error(words: &[OsString], error: clap::Error) -> clap::Error {
    let mut error = visible(words).unwrap_or(error);
    if let Some(ContextValue::Strings(mut names)) = error.remove(ContextKind::SuggestedSubcommand) {
        names.retain(|name| LOOKS.contains(&name.as_str()));
        if !names.is_empty() {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(names));
        }
    }
    error
}

/// The error for arguments with hidden characters: clap repeats them in its message, so it is made again with visible ones.
fn visible(words: &[OsString]) -> Option<clap::Error> {
    let shown: Vec<String> = words.iter().map(|word| one_line(&word.to_string_lossy())).collect();
    let is_same = std::iter::zip(words, &shown).all(|(word, shown)| word.as_os_str() == shown.as_str());
    if is_same { None } else { Cli::try_parse_from(shown).err() }
}

/// Prints help, the version, or a usage error.
pub(super) fn show(error: &clap::Error) -> Exit {
    let ui = Ui::new(OutputOptions::default());
    let text = |coloured: bool| {
        let styled = error.render();
        let text = if coloured { own_colours(&styled.ansi().to_string()) } else { styled.to_string() };
        let lines: Vec<&str> = text.trim_end().lines().map(str::trim_end).collect();
        lines.join("\n")
    };
    if error.use_stderr() {
        ui.talk(&text(ui.screen.color_talk));
        Exit::Usage
    } else {
        ui.data(&text(ui.screen.color_data));
        Exit::Done
    }
}
