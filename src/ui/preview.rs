//! Provisional results on a terminal, which the final results replace.

use super::{Format, Ui, lock, text};
use crate::base::printable::sanitize_for_terminal;

/// Moves the cursor up one row, and clears that row.
const ERASE_ROW: &str = "\x1b[1A\x1b[2K";

impl Ui {
    /// Whether `preview` shows anything. The lines of `-v` would get between the cursor and the preview.
    pub fn can_preview(&self) -> bool {
        self.options.format == Format::Table && self.options.verbose == 0 && self.can_refresh()
    }

    /// Shows `text` instead of the previous preview. Nothing else may be printed until `end_preview`.
    pub fn preview(&self, text: &str) {
        let text = sanitize_for_terminal(text);
        let (lines, rows) = fitting(&text, self.screen.data_rows.saturating_sub(1), self.screen.data_width());
        self.replace_preview(&lines, rows);
    }

    /// Erases the preview.
    pub fn end_preview(&self) {
        self.replace_preview("", 0);
    }

    fn replace_preview(&self, lines: &str, rows: usize) {
        let before = std::mem::replace(&mut lock(&self.stdout).preview_rows, rows);
        if before + rows > 0 {
            self.raw(format!("\r{}{lines}", ERASE_ROW.repeat(before)).as_bytes());
        }
    }
}

/// The first lines that fit, and their number of rows. A row that has scrolled out of the window cannot be erased.
fn fitting(text: &str, most: usize, columns: usize) -> (String, usize) {
    let mut lines = String::new();
    let mut rows = 0;
    for line in text.lines() {
        let takes = text::width(line).div_ceil(columns.max(1)).max(1);
        if rows + takes > most {
            break;
        }
        rows += takes;
        lines.push_str(line);
        lines.push('\n');
    }
    (lines, rows)
}

#[cfg(test)]
mod tests {
    use super::fitting;

    #[test]
    fn a_preview_counts_wrapped_lines_and_never_scrolls() {
        assert_eq!(fitting("one\n\nlonger line", 9, 10), ("one\n\nlonger line\n".to_owned(), 4));
        assert_eq!(fitting("one\n\nlonger line", 3, 10), ("one\n\n".to_owned(), 2));
    }
}
