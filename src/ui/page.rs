//! Pages of text, each of which replaces the one before. What the terminal showed before the first page stays in its scrollback.

use super::text::width;

const TO_THE_TOP: &str = "\x1b[H";
/// Clears the rest of each line, and everything below the last one. Clearing the whole screen would leave each page in the scrollback.
const LINE_ENDS: &str = "\x1b[K\n";
const TEXT_ENDS: &str = "\x1b[J";

/// The page for a terminal of this size. `first`: no page was shown before.
pub(super) fn page(text: &str, rows: usize, columns: usize, first: bool) -> String {
    let before = "\n".repeat(if first { rows } else { 0 });
    let shown = fitted(text, rows, columns).replace('\n', LINE_ENDS);
    format!("{before}{TO_THE_TOP}{shown}{TEXT_ENDS}")
}

/// The first lines, as many as fit. The last row is left for the cursor.
fn fitted(text: &str, rows: usize, columns: usize) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let takes = |line: &&str| width(line).div_ceil(columns.max(1)).max(1);
    let max_rows = rows.saturating_sub(1).max(2);
    if lines.iter().map(takes).sum::<usize>() <= max_rows {
        return text.to_owned();
    }
    let mut used = 0;
    let fit = lines.iter().take_while(|line| {
        used += takes(line);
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
        assert_eq!(fitted(text, 5, 80), text);
        assert_eq!(fitted(text, 4, 80), "one\ntwo is longer\n… 2 more lines do not fit");
        // A line that is wider than the window takes two rows.
        assert_eq!(fitted(text, 5, 10), "one\ntwo is longer\n… 2 more lines do not fit");
        assert_eq!(fitted(text, 1, 80), "one\n… 3 more lines do not fit");
    }

    #[test]
    fn earlier_output_scrolls_away_and_is_not_cleared() {
        assert_eq!(page("x\ny", 3, 80, true), "\n\n\n\x1b[Hx\x1b[K\ny\x1b[J");
        assert_eq!(page("x", 3, 80, false), "\x1b[Hx\x1b[J");
    }
}
