//! Splits a shell script into simple commands, precisely enough to find the one that starts etcd.

use std::mem::take;
use std::ops::Range;

/// A command and its words, without quotes and with expansions as written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ShellCommand {
    /// The number of its first line, counted from 1.
    pub(super) line: usize,
    pub(super) words: Vec<String>,
    /// The place of each word in the text.
    pub(super) spans: Vec<Range<usize>>,
    /// It follows `&&` or `||`, or is inside a condition, a loop or a function.
    pub(super) is_conditional: bool,
}

#[derive(Default)]
struct ShellReader {
    found: Vec<ShellCommand>,
    words: Vec<String>,
    word: Option<String>,
    line: usize,
    /// The first line of the present command.
    first_line: usize,
    spans: Vec<Range<usize>>,
    /// The offset of the present letter, and that of the present word.
    at: usize,
    word_start: usize,
    follows_operator: bool,
}

impl ShellReader {
    fn push(&mut self, letter: char) {
        if self.word.is_none() && self.words.is_empty() {
            self.first_line = self.line;
        }
        self.word.get_or_insert_default().push(letter);
    }

    fn end_word(&mut self) {
        if let Some(word) = self.word.take() {
            self.words.push(word);
            self.spans.push(self.word_start..self.at);
        }
    }

    fn end_command(&mut self) {
        self.end_word();
        if !self.words.is_empty() {
            let words = take(&mut self.words);
            let spans = take(&mut self.spans);
            let is_conditional = take(&mut self.follows_operator);
            self.found.push(ShellCommand { line: self.first_line, words, spans, is_conditional });
        }
    }
}

pub(super) fn split_commands(text: &str) -> Vec<ShellCommand> {
    let mut reader = ShellReader { line: 1, first_line: 1, ..ShellReader::default() };
    let mut quote = None;
    let mut substitution_depth = 0_u32;
    let mut in_backquotes = false;

    let mut letters = text.char_indices().peekable();
    while let Some((at, letter)) = letters.next() {
        reader.at = at;
        if reader.word.is_none() {
            reader.word_start = at;
        }

        let next = letters.peek().map(|(_, next)| *next);
        let is_nested = quote.is_some() || substitution_depth > 0 || in_backquotes;
        match letter {
            '\\' if quote != Some('\'') => match letters.next().map(|(_, next)| next) {
                Some('\n') => reader.line += 1,
                None => {}
                Some(next) => reader.push(next),
            },
            '`' if quote != Some('\'') => {
                in_backquotes = !in_backquotes;
                reader.push(letter);
            }
            '$' | '<' if next == Some('(') && (quote.is_none() || quote == Some('"') && letter == '$') => {
                letters.next();
                substitution_depth += 1;
                reader.push(letter);
                reader.push('(');
            }
            ')' if substitution_depth > 0 => {
                substitution_depth -= 1;
                reader.push(letter);
            }
            _ if quote == Some(letter) && substitution_depth == 0 => quote = None,
            '\'' | '"' if !is_nested => {
                quote = Some(letter);
                reader.word.get_or_insert_default();
            }
            _ if is_nested => reader.push(letter),
            '#' if reader.word.is_none() => while letters.next_if(|(_, next)| *next != '\n').is_some() {},
            '&' | '|' if next == Some(letter) => {
                reader.end_command();
                reader.follows_operator = true;
            }
            '\n' | ';' | '&' | '|' | '(' | ')' => reader.end_command(),
            _ if letter.is_whitespace() => reader.end_word(),
            _ => reader.push(letter),
        }
        if letter == '\n' {
            reader.line += 1;
        }
    }

    reader.at = text.len();
    reader.end_command();
    strip_keywords(&mut reader.found);
    reader.found
}

/// Removes the keywords of the shell that precede a command, and marks the commands inside the blocks that they open.
fn strip_keywords(commands: &mut [ShellCommand]) {
    let mut depth = 0_usize;
    for command in commands {
        while let Some(word) = command.words.first() {
            match word.as_str() {
                "if" | "while" | "until" | "for" | "case" | "{" => depth += 1,
                "function" if command.words.contains(&"{".to_owned()) => depth += 1,
                "fi" | "done" | "esac" | "}" => depth = depth.saturating_sub(1),
                _ => {}
            }
            if !["then", "do", "else", "if", "while", "{", "!"].contains(&word.as_str()) {
                break;
            }
            command.words.remove(0);
            command.spans.remove(0);
        }
        command.is_conditional |= depth > 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_split_like_in_a_shell() {
        let text = "# a\nif [ -x b ]; then A='x y' c \"d $(e; f) g\" && h; fi\ni \\\n j # k\n";
        let found = split_commands(text);
        let words: Vec<(usize, String)> = found.iter().map(|one| (one.line, one.words.join("|"))).collect();
        let wanted = [(2, "[|-x|b|]"), (2, "A=x y|c|d $(e; f) g"), (2, "h"), (2, "fi"), (3, "i|j")];
        assert_eq!(words, wanted.map(|(line, text)| (line, text.to_owned())));
    }
}
