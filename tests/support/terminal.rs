//! Runs a command in a pseudo-terminal, waits for its output, and types answers.

use std::process::Command;
use std::time::{Duration, Instant};

use expectrl::session::OsSession;
use expectrl::{Captures, Expect, Needle, Session};

/// The machine may be busy with the hosts of other tests.
const TIMEOUT: Duration = Duration::from_mins(3);
/// Polling without a pause would keep one core busy.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The prompt before a run.
pub const PROCEED: &str = "Proceed? [y/N, p: full plan] ";
/// The prompt before a run that loses data or stops the cluster.
pub const TYPE_NAME: &str = "Type the cluster name to proceed (p: full plan): ";
/// Leaves a menu.
pub const ESC: &str = "\x1b";
/// Follows the prompt of a menu until something is typed.
pub const MENU: &str = "(type to filter, Esc to cancel)";

/// The keystrokes for this answer.
pub fn keys(answer: &str) -> String {
    if answer == ESC {
        return answer.to_owned();
    }
    format!("{answer}\r")
}

pub struct Terminal(OsSession);

impl Terminal {
    pub fn spawn(command: Command) -> Self {
        Self(Session::spawn(command).unwrap())
    }

    pub fn with_columns(command: Command, columns: u16) -> Self {
        let mut terminal = Self::spawn(command);
        terminal.0.get_process_mut().set_window_size(columns, 40).unwrap();
        terminal
    }

    /// Waits for this text, and returns the output before it.
    #[track_caller]
    pub fn wait_for_text(&mut self, text: &str) -> String {
        String::from_utf8_lossy(self.wait_for(text, text).before()).into_owned()
    }

    /// Waits for a regular expression. Returns the output before its first match, and that match.
    #[track_caller]
    pub fn wait_for_match(&mut self, pattern: &str) -> (String, String) {
        // Only a match from the start consumes no later ones.
        let found = self.wait_for(expectrl::Regex(format!(r"\A((?s-u:.*?))({pattern})")), pattern);
        let group = |index| String::from_utf8_lossy(found.get(index).unwrap()).into_owned();
        (group(1), group(2))
    }

    #[track_caller]
    fn wait_for(&mut self, needle: impl Needle, text: &str) -> Captures {
        match self.poll_for(needle) {
            Ok(found) => found,
            Err(error) => {
                let shown = self.0.check(expectrl::Regex("(?s).+"));
                let shown = shown.map(|found| String::from_utf8_lossy(found.as_bytes()).into_owned());
                panic!("`{text}` did not appear: {error}\n{}", shown.unwrap_or_default());
            }
        }
    }

    pub fn send(&mut self, text: &str) {
        self.0.send(text).unwrap();
    }

    /// Waits for a shell's `echo "code=$?."`, and returns the output before it.
    #[track_caller]
    pub fn wait_for_exit(mut self, code: u8) -> String {
        self.wait_for_text(&format!("code={code}."))
    }

    /// Returns the remaining output, once the command has closed the terminal.
    #[track_caller]
    pub fn read_to_end(mut self) -> String {
        let found = self.poll_for(expectrl::Eof).expect("the command exits");
        String::from_utf8_lossy(found.as_bytes()).into_owned()
    }

    fn poll_for(&mut self, needle: impl Needle) -> Result<Captures, expectrl::Error> {
        let started = Instant::now();
        loop {
            let found = self.0.check(&needle)?;
            if !found.is_empty() {
                return Ok(found);
            }
            if started.elapsed() > TIMEOUT {
                return Err(expectrl::Error::ExpectTimeout);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

/// The lines that a terminal of this width finally shows, after cursor movements and erasures.
pub fn screen(shown: &str, columns: usize) -> Vec<String> {
    let mut lines = vec![Vec::new()];
    let mut row = 0_usize;
    let mut column = 0_usize;

    let mut chars = shown.chars().peekable();
    while let Some(character) = chars.next() {
        match character {
            '\r' => column = 0,
            '\n' => row += 1,
            '\x1b' if chars.next_if_eq(&'[').is_some() => {
                let mut number = String::new();
                while let Some(digit) = chars.next_if(|character| !character.is_ascii_alphabetic()) {
                    number.push(digit);
                }
                let distance = number.parse().unwrap_or(1);
                match chars.next() {
                    Some('A') => row = row.saturating_sub(distance),
                    Some('B') => row += distance,
                    Some('C') => column = (column + distance).min(columns - 1),
                    Some('D') => column = column.min(columns - 1).saturating_sub(distance),
                    Some('K') if number == "2" => lines[row].clear(),
                    Some('K') => lines[row].truncate(column),
                    _ => {}
                }
            }
            _ => {
                if column == columns {
                    (row, column) = (row + 1, 0);
                }
                lines.resize(lines.len().max(row + 1), Vec::new());
                let line: &mut Vec<char> = &mut lines[row];
                line.resize(line.len().max(column + 1), ' ');
                line[column] = character;
                column += 1;
            }
        }
        lines.resize(lines.len().max(row + 1), Vec::new());
    }

    let text = lines.into_iter().map(|line| line.into_iter().collect::<String>());
    text.map(|line| line.trim_end().to_owned()).collect()
}
