//! Pages of text, each of which replaces the one before. What the terminal showed before the first page stays in its scrollback.

use super::text::width;

const CURSOR_TO_TOP: &str = "\x1b[H";
/// Clears the rest of each line, and everything below the last one. Clearing the whole screen would leave each page in the scrollback.
const CLEAR_AND_END_LINE: &str = "\x1b[K\n";
const CLEAR_BELOW: &str = "\x1b[J";

/// The page for a terminal of this size.
pub(super) fn render(text: &str, rows: usize, columns: usize, is_first_page: bool) -> String {
    let scroll = "\n".repeat(if is_first_page { rows } else { 0 });
    let shown = truncate_to_screen(text, rows, columns).replace('\n', CLEAR_AND_END_LINE);
    format!("{scroll}{CURSOR_TO_TOP}{shown}{CLEAR_BELOW}")
}

/// The first lines, as many as fit. The last row is left for the cursor.
fn truncate_to_screen(text: &str, rows: usize, columns: usize) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let count_rows = |line: &&str| width(line).div_ceil(columns.max(1)).max(1);
    let max_rows = rows.saturating_sub(1).max(2);
    if lines.iter().map(count_rows).sum::<usize>() <= max_rows {
        return text.to_owned();
    }

    let mut used = 0;
    let fit = lines.iter().take_while(|line| {
        used += count_rows(line);
        used < max_rows
    });
    let mut shown: Vec<&str> = fit.copied().collect();
    let more = format!("… {} more lines do not fit", lines.len() - shown.len());
    shown.push(&more);
    shown.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_do_not_fit_are_counted_and_nothing_scrolls() {
        let text = "one\ntwo is longer\nthree\nfour";
        assert_eq!(truncate_to_screen(text, 5, 80), text);
        assert_eq!(truncate_to_screen(text, 4, 80), "one\ntwo is longer\n… 2 more lines do not fit");
        // A line that is wider than the window takes two rows.
        assert_eq!(truncate_to_screen(text, 5, 10), "one\ntwo is longer\n… 2 more lines do not fit");
        assert_eq!(truncate_to_screen(text, 1, 80), "one\n… 3 more lines do not fit");
    }

    #[test]
    fn earlier_output_scrolls_away_and_is_not_cleared() {
        assert_eq!(render("x\ny", 3, 80, true), "\n\n\n\x1b[Hx\x1b[K\ny\x1b[J");
        assert_eq!(render("x", 3, 80, false), "\x1b[Hx\x1b[J");
    }
}
