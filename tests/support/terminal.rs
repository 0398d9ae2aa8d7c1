//! A program on a terminal of its own: what it shows is waited for, and answered.

use std::process::Command;
use std::time::{Duration, Instant};

use expectrl::session::OsSession;
use expectrl::{Captures, Expect, Needle, Session};

/// The machine may be busy with the hosts of other tests.
const TIMEOUT: Duration = Duration::from_mins(3);
/// Looking for text without a pause would keep one core busy.
const PAUSE: Duration = Duration::from_millis(10);

/// The question before a plan.
pub const PROCEED: &str = "Proceed? [y/N, p: full plan] ";
/// The question before a plan that loses data or stops the cluster.
pub const TYPE_NAME: &str = "Type the cluster name to proceed (p: full plan): ";
/// Leaves a menu.
pub const ESC: &str = "\x1b";
/// Follows the question of a menu until something is typed.
pub const MENU: &str = "(type to filter, Esc to cancel)";

/// The typed text for this answer.
pub fn keys(answer: &str) -> String {
    if answer == ESC {
        return answer.to_owned();
    }
    format!("{answer}\r")
}

pub struct Terminal(OsSession);

impl Terminal {
    pub fn of(command: Command) -> Self {
        Self(Session::spawn(command).unwrap())
    }

    pub fn with_columns(command: Command, columns: u16) -> Self {
        let mut terminal = Self::of(command);
        terminal.0.get_process_mut().set_window_size(columns, 40).unwrap();
        terminal
    }

    /// Waits for this text; gives what came before it.
    #[track_caller]
    pub fn sees(&mut self, text: &str) -> String {
        match self.found(text) {
            Ok(found) => String::from_utf8_lossy(found.before()).into_owned(),
            Err(error) => {
                let shown = self.0.check(expectrl::Regex("(?s).+"));
                let shown = shown.map(|found| String::from_utf8_lossy(found.as_bytes()).into_owned());
                panic!("`{text}` never came: {error}\n{}", shown.unwrap_or_default());
            }
        }
    }

    pub fn types(&mut self, text: &str) {
        self.0.send(text).unwrap();
    }

    /// Waits for a shell's `echo "code=$?."`; gives what came before it.
    #[track_caller]
    pub fn ends(mut self, code: u8) -> String {
        self.sees(&format!("code={code}."))
    }

    /// Everything that comes until the program closes the terminal.
    #[track_caller]
    pub fn rest(mut self) -> String {
        let found = self.found(expectrl::Eof).expect("the program ends");
        String::from_utf8_lossy(found.as_bytes()).into_owned()
    }

    fn found(&mut self, needle: impl Needle) -> Result<Captures, expectrl::Error> {
        let begun = Instant::now();
        loop {
            let found = self.0.check(&needle)?;
            if !found.is_empty() {
                return Ok(found);
            }
            if begun.elapsed() > TIMEOUT {
                return Err(expectrl::Error::ExpectTimeout);
            }
            std::thread::sleep(PAUSE);
        }
    }
}

/// The lines that a terminal of this width shows in the end, as far as the program moves its cursor.
pub fn screen(shown: &str, columns: usize) -> Vec<String> {
    let mut lines = vec![Vec::new()];
    let mut row = 0_usize;
    let mut column = 0_usize;
    let mut letters = shown.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\r' => column = 0,
            '\n' => row += 1,
            '\x1b' if letters.next_if_eq(&'[').is_some() => {
                let mut number = String::new();
                while let Some(digit) = letters.next_if(|letter| !letter.is_ascii_alphabetic()) {
                    number.push(digit);
                }
                let by = number.parse().unwrap_or(1);
                match letters.next() {
                    Some('A') => row = row.saturating_sub(by),
                    Some('B') => row += by,
                    Some('C') => column = (column + by).min(columns - 1),
                    Some('D') => column = column.min(columns - 1).saturating_sub(by),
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
                line[column] = letter;
                column += 1;
            }
        }
        lines.resize(lines.len().max(row + 1), Vec::new());
    }
    let text = lines.into_iter().map(|line| line.into_iter().collect::<String>());
    text.map(|line| line.trim_end().to_owned()).collect()
}
