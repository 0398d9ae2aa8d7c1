//! A menu that is filtered by typing. Only names are searched: a description may contain any digit, for example in an address.

use std::io;

use console::{Key, Term};

use crate::base::sort::StableSort;
use crate::ui::text;

/// The width of the marker before a row, and one free column.
const MARKER_WIDTH: usize = 3;
const KEY_HELP: &str = "(type to filter, Esc to cancel)";

/// The options, the typed filter and the selection.
pub(super) struct Menu {
    question: String,
    columns: usize,
    /// In lower case.
    names: Vec<String>,
    rows: Vec<String>,
    /// The lines of each option while it is selected, with its whole description.
    selected_rows: Vec<Vec<String>>,
    typed: String,
    /// The position of the selected option among those that match.
    selected: usize,
}

impl Menu {
    /// Each option is a name and a description. Rows are cut to `columns`, but names are not.
    pub(super) fn new(question: &str, options: &[(String, String)], columns: usize) -> Self {
        let names = options.iter().map(|(name, _)| text::escape_line(name).to_lowercase()).collect();
        let rows = render_rows(options, columns.saturating_sub(MARKER_WIDTH));
        let in_full =
            |(option, row): (&(String, String), &String)| expand_row(option, row, columns.saturating_sub(MARKER_WIDTH));
        let selected_rows = options.iter().zip(&rows).map(in_full).collect();
        Self { question: question.to_owned(), columns, names, rows, selected_rows, typed: String::new(), selected: 0 }
    }

    /// Returns the index of the chosen option, unless the operator cancels.
    pub(super) fn interact(mut self, term: &Term) -> io::Result<Option<usize>> {
        term.hide_cursor()?;
        loop {
            let (height, width) = term.size();
            let lines = self.render_lines(usize::from(height).saturating_sub(1));
            term.write_line(&lines.join("\n"))?;
            term.flush()?;
            let key = term.read_key()?;
            let count_rows = |line: &String| text::width(line).div_ceil(usize::from(width).max(1)).max(1);
            term.clear_last_lines(lines.iter().map(count_rows).sum())?;
            match (&key, self.find_matches().get(self.selected)) {
                (Key::Escape, _) => return Ok(None),
                (Key::Enter, Some(index)) => return Ok(Some(*index)),
                _ => self.handle_key(&key),
            }
        }
    }

    fn handle_key(&mut self, key: &Key) {
        let count = self.find_matches().len().max(1);
        self.selected = match key {
            Key::ArrowDown | Key::Tab => (self.selected + 1) % count,
            Key::ArrowUp | Key::BackTab => (self.selected + count - 1) % count,
            Key::Backspace => {
                self.typed.pop();
                0
            }
            Key::Char(letter) if !letter.is_control() => {
                self.typed.push(*letter);
                0
            }
            _ => self.selected,
        };
    }

    /// The indexes of the options whose names contain every typed word, the best match first.
    fn find_matches(&self) -> Vec<usize> {
        let typed = self.typed.trim().to_lowercase();
        let contains = |index: &usize| typed.split_whitespace().all(|word| self.names[*index].contains(word));
        let mut found: Vec<usize> = (0..self.names.len()).filter(contains).collect();
        if !typed.is_empty() {
            found.stable_sort_by_key(|index| Match::classify(&self.names[*index], &typed));
        }
        found
    }

    /// The question, followed by the filter or by the usable keys.
    fn render_question(&self) -> Vec<String> {
        let columns = self.columns.saturating_sub(1);
        let head = if self.typed.is_empty() {
            let question = text::wrap("? ", &text::escape_line(&self.question), columns);
            let used = question.lines().last().map_or(0, text::width);
            let gap = if used + 2 + KEY_HELP.len() <= columns { "" } else { "\n" };
            format!("{question}{gap}  {KEY_HELP}")
        } else {
            render_answer(&self.question, &format!("{}|", self.typed), columns)
        };
        head.lines().map(str::to_owned).collect()
    }

    /// The question and the rows that fit in `height` lines. The selected row is always among them.
    fn render_lines(&self, height: usize) -> Vec<String> {
        let mut lines = self.render_question();
        let matches = self.find_matches();
        let Some(selected) = matches.get(self.selected).map(|index| &self.selected_rows[*index]) else {
            lines.push("  (no match)".to_owned());
            return lines;
        };

        let shown = height.saturating_sub(lines.len() + selected.len() - 1).max(1);
        let hidden = (self.selected + 1).saturating_sub(shown);
        for (position, index) in matches.iter().enumerate().skip(hidden).take(shown) {
            if position == self.selected {
                lines.push(format!("> {}", selected[0]));
                lines.extend(selected[1..].iter().map(|line| format!("  {line}")));
            } else {
                lines.push(format!("  {}", self.rows[*index]));
            }
        }
        lines
    }
}

/// The row itself if it has the whole description. Otherwise the name, with the description below it.
fn expand_row((name, description): &(String, String), row: &str, max_width: usize) -> Vec<String> {
    let description = text::escape_line(description);
    if row.ends_with(description.trim_end()) {
        return vec![row.to_owned()];
    }

    let mut lines = vec![text::escape_line(name)];
    lines.extend(text::wrap("  ", &description, max_width).lines().map(|line| text::cut(line, max_width)));
    lines
}

/// The line that remains on the screen after a choice.
pub(super) fn render_answer(question: &str, answer: &str, columns: usize) -> String {
    let separator = if question.ends_with(['?', ':']) { "" } else { ":" };
    text::wrap("? ", &text::escape_line(&format!("{question}{separator} {answer}")), columns)
}

/// Where a name contains the typed text, from the best match to the worst.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Exact,
    /// `2` in `2. backup nightly`.
    FirstWord,
    /// `3` in `etcd-3` or `etcd03`, but not in `etcd-13`.
    LastNumber,
    /// `3` in `etcd-3.dc1`.
    Part,
    Prefix,
    Elsewhere,
}

impl Match {
    fn classify(name: &str, typed: &str) -> Self {
        let last_number = name.rsplit(|letter: char| !letter.is_ascii_digit()).next().unwrap_or_default();
        if name == typed {
            Self::Exact
        } else if name.split(' ').next().is_some_and(|word| word.trim_end_matches('.') == typed) {
            Self::FirstWord
        } else if last_number.parse::<u64>().is_ok_and(|number| typed.parse() == Ok(number)) {
            Self::LastNumber
        } else if name.split(|letter: char| !letter.is_alphanumeric()).any(|part| part == typed) {
            Self::Part
        } else if name.starts_with(typed) {
            Self::Prefix
        } else {
            Self::Elsewhere
        }
    }
}

/// The rows of a menu. Descriptions are cut so that a row fits in `max_width` columns.
pub(in crate::ui) fn render_rows(options: &[(String, String)], max_width: usize) -> Vec<String> {
    let names: Vec<String> = options.iter().map(|(name, _)| text::escape_line(name)).collect();
    let widest = names.iter().map(|name| text::width(name)).max().unwrap_or(0);
    let rows = names.iter().zip(options).map(|(name, (_, description))| {
        let head = format!("{}  ", text::pad(name, widest));
        let left = max_width.saturating_sub(text::width(&head));
        let row = format!("{head}{}", text::cut(&text::escape_line(description), left));
        row.trim_end().to_owned()
    });
    rows.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every description contains all digits.
    fn type_into_menu(names: &[&str], typed: &str) -> Menu {
        let options: Vec<_> = names.iter().map(|name| ((*name).to_owned(), "1.2.3.4:567890".to_owned())).collect();
        let mut menu = Menu::new("Host", &options, 80);
        typed.chars().for_each(|letter| menu.handle_key(&Key::Char(letter)));
        menu
    }

    #[test]
    fn typed_text_selects_by_name_and_never_by_position_or_description() {
        for (names, typed, expected) in [
            (&["etcd-3", "etcd-1", "etcd-2"][..], "3", Some("etcd-3")),
            (&["etcd-3", "etcd-1", "etcd-2"], "2", Some("etcd-2")),
            (&["etcd-13", "etcd-30", "etcd-03"], "3", Some("etcd-03")),
            (&["k3s-1", "k3s-3"], "3", Some("k3s-3")),
            (&["etcd-10", "etcd-1"], "ETCD-1", Some("etcd-1")),
            (&["e-13.dc1.example", "e-1.dc1.example"], "1", Some("e-1.dc1.example")),
            (&["configure", "restore"], "re", Some("restore")),
            (&["1. survivor etcd-2", "2. backup nightly"], "2", Some("2. backup nightly")),
            (&["etcdops start a", "etcdops stop a"], "stop a", Some("etcdops stop a")),
            (&["alpha", "beta"], "1", None),
        ] {
            assert_eq!(
                type_into_menu(names, typed).find_matches().first().map(|index| names[*index]),
                expected,
                "{typed}"
            );
        }
    }

    #[test]
    fn the_selection_wraps_around_and_stays_visible() {
        let mut menu = type_into_menu(&["a", "b", "c"], "x");
        menu.handle_key(&Key::ArrowDown);
        assert_eq!(menu.render_lines(3), ["? Host: x|", "  (no match)"]);
        menu.handle_key(&Key::Backspace);
        menu.handle_key(&Key::ArrowUp);
        assert_eq!(
            menu.render_lines(3),
            ["? Host  (type to filter, Esc to cancel)", "  b  1.2.3.4:567890", "> c  1.2.3.4:567890"]
        );
    }

    #[test]
    fn a_long_question_is_wrapped_and_the_answer_follows_it() {
        let question = "Which of the members of the cluster do you want to replace?";
        let lines = Menu::new(question, &[("etcd-1".to_owned(), "healthy".repeat(9))], 40).render_lines(24);
        assert!(lines.iter().all(|line| text::width(line) < 40), "{lines:?}");
        assert_eq!(lines[2], format!("  {KEY_HELP}"));
        assert_eq!(render_answer("Member to replace", "etcd-3", 80), "? Member to replace: etcd-3");
        assert_eq!(render_answer("Which host?", "etcd-3", 80), "? Which host? etcd-3");
    }

    #[test]
    fn the_selected_option_is_never_cut() {
        let loss = "may lose recent writes (recommended)";
        let options = ["Rebuild from control-plane-1 (force-new-cluster)", "Start"]
            .map(|name| (name.to_owned(), loss.to_owned()));

        let lines = Menu::new("Recover how?", &options, 80).render_lines(24);
        assert_eq!(lines[1..3], [format!("> {}", options[0].0), format!("    {loss}")]);
        assert!(lines.len() == 4 && lines.iter().all(|line| text::width(line) < 80), "{lines:#?}");
        assert_eq!(Menu::new("Recover how?", &options, 80).render_lines(3).len(), 3);
    }

    #[test]
    fn descriptions_are_cut_and_names_are_not() {
        let long = "a".repeat(70);
        let options = [("start".to_owned(), "loses nothing".to_owned()), (long.clone(), "drops the tail".to_owned())];
        let wide = render_rows(&options, 100);
        assert!(wide[0].starts_with("start  ") && wide[0].ends_with("  loses nothing"), "{wide:?}");
        assert_eq!(wide[1], format!("{long}  drops the tail"));
        let narrow = render_rows(&options, 80);
        assert!(narrow[1].starts_with(&long) && text::width(&narrow[1]) <= 80, "{narrow:?}");
    }
}
