//! Splits a shell script into simple commands, precisely enough to find the one that starts etcd.

/// A command and its words, without quotes and with expansions as written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ShellCommand {
    /// The number of its first line, counted from 1.
    pub(super) line: usize,
    pub(super) words: Vec<String>,
}

/// The text being read.
struct ShellReader {
    found: Vec<ShellCommand>,
    words: Vec<String>,
    word: Option<String>,
    line: usize,
    /// The first line of the present command.
    first_line: usize,
}

impl ShellReader {
    fn push(&mut self, letter: char) {
        if self.word.is_none() && self.words.is_empty() {
            self.first_line = self.line;
        }
        self.word.get_or_insert_default().push(letter);
    }

    fn end_word(&mut self) {
        self.words.extend(self.word.take());
    }

    fn end_command(&mut self) {
        self.end_word();
        if !self.words.is_empty() {
            self.found.push(ShellCommand { line: self.first_line, words: std::mem::take(&mut self.words) });
        }
    }
}

/// The commands in their order.
pub(super) fn commands(text: &str) -> Vec<ShellCommand> {
    let mut reader = ShellReader { found: Vec::new(), words: Vec::new(), word: None, line: 1, first_line: 1 };
    let mut quote = None;
    // Inside `$(…)`, and inside backquotes.
    let (mut depth, mut in_backquotes) = (0_u32, false);
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        let inside = quote.is_some() || depth > 0 || in_backquotes;
        match letter {
            '\\' if quote != Some('\'') => match letters.next() {
                Some('\n') => reader.line += 1,
                None => {}
                Some(next) => reader.push(next),
            },
            '`' if quote != Some('\'') => {
                in_backquotes = !in_backquotes;
                reader.push(letter);
            }
            '$' if quote != Some('\'') && letters.peek() == Some(&'(') => {
                letters.next();
                depth += 1;
                reader.push('$');
                reader.push('(');
            }
            ')' if depth > 0 => {
                depth -= 1;
                reader.push(letter);
            }
            _ if quote == Some(letter) && depth == 0 => quote = None,
            '\'' | '"' if !inside => {
                quote = Some(letter);
                reader.word.get_or_insert_default();
            }
            _ if inside => reader.push(letter),
            '#' if reader.word.is_none() => while letters.next_if(|next| *next != '\n').is_some() {},
            '\n' | ';' | '&' | '|' | '(' | ')' => reader.end_command(),
            _ if letter.is_whitespace() => reader.end_word(),
            _ => reader.push(letter),
        }
        if letter == '\n' {
            reader.line += 1;
        }
    }
    reader.end_command();
    // Keywords of the shell that precede a command.
    for command in &mut reader.found {
        let own = ["then", "do", "else", "if", "while", "{", "!"];
        while command.words.first().is_some_and(|word| own.contains(&word.as_str())) {
            command.words.remove(0);
        }
    }
    reader.found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_split_like_in_a_shell() {
        let text = "# a\nif [ -x b ]; then A='x y' c \"d $(e; f) g\" && h; fi\ni \\\n j # k\n";
        let found = commands(text);
        let words: Vec<(usize, String)> = found.iter().map(|one| (one.line, one.words.join("|"))).collect();
        let wanted = [(2, "[|-x|b|]"), (2, "A=x y|c|d $(e; f) g"), (2, "h"), (2, "fi"), (3, "i|j")];
        assert_eq!(words, wanted.map(|(line, text)| (line, text.to_owned())));
    }
}
