//! Provisional results on a terminal, which the final results replace.

use super::{Format, Ui, lock, text};
use crate::base::printable::sanitize_for_terminal;

/// Moves the cursor up one row, and clears that row.
const ERASE_ROW: &str = "\x1b[1A\x1b[2K";

#[derive(Debug, Default, PartialEq, Eq)]
struct Preview {
    text: String,
    /// The rows that the text takes on the terminal, where long lines wrap.
    rows: usize,
}

impl Ui {
    /// Whether a preview can be shown. The lines of `-v` would get between the cursor and the preview.
    pub fn can_preview(&self) -> bool {
        self.options.format == Format::Table && self.options.verbose == 0 && self.can_refresh()
    }

    /// Shows `text` instead of the previous preview. Nothing else may be printed until `end_preview`.
    pub fn show_preview(&self, text: &str) {
        let text = sanitize_for_terminal(text);
        let preview = fit_preview(&text, self.screen.stdout_rows.saturating_sub(1), self.screen.stdout_width());
        self.replace_preview(&preview);
    }

    /// Erases the preview.
    pub fn end_preview(&self) {
        self.replace_preview(&Preview::default());
    }

    fn replace_preview(&self, preview: &Preview) {
        let old_rows = std::mem::replace(&mut lock(&self.stdout).preview_rows, preview.rows);
        if old_rows + preview.rows > 0 {
            self.raw(format!("\r{}{}", ERASE_ROW.repeat(old_rows), preview.text).as_bytes());
        }
    }
}

/// Keeps the first lines that fit, because a row that has scrolled out of the window cannot be erased.
fn fit_preview(text: &str, max_rows: usize, columns: usize) -> Preview {
    let mut preview = Preview::default();
    for line in text.lines() {
        let rows = text::width(line).div_ceil(columns.max(1)).max(1);
        if preview.rows + rows > max_rows {
            break;
        }
        preview.rows += rows;
        preview.text.push_str(line);
        preview.text.push('\n');
    }
    preview
}

#[cfg(test)]
mod tests {
    use super::{Preview, fit_preview};

    #[test]
    fn a_preview_counts_wrapped_lines_and_never_scrolls() {
        assert_eq!(
            fit_preview("one\n\nlonger line", 9, 10),
            Preview { text: "one\n\nlonger line\n".to_owned(), rows: 4 }
        );
        assert_eq!(fit_preview("one\n\nlonger line", 3, 10), Preview { text: "one\n\n".to_owned(), rows: 2 });
    }
}
