//! What has changed on hosts, for the screens of `health` and `recover`.

use serde_json::{Value, json};

use crate::cluster::description::{Difference, summarize};
use crate::ui::{Ui, text};

/// The most lines that the differences take on a screen without `-v`.
pub(in crate::ui) const MAX_LINES: usize = 6;

/// The differences that may explain a problem, in at most `max_lines` lines. `-v` shows all differences.
pub(in crate::ui) fn render(ui: &Ui, differences: &[Difference], max_lines: usize) -> Option<String> {
    let width = ui.screen.prose_width();
    let label = ui.paint().cyan("changed:");
    let shows_all = ui.shows_alternatives();

    let all = summarize(differences.iter().filter(|difference| shows_all || difference.is_suspect));
    let mut lines: Vec<String> = Vec::new();
    for (index, sentences) in all.iter().enumerate() {
        let paragraph = text::wrap_text(&format!("{label} {}", text::escape_line(sentences)), width.saturating_sub(2));
        let needed = lines.len() + paragraph.len() + usize::from(index + 1 < all.len());
        if needed > max_lines && index > 0 && !shows_all {
            lines.push(format!("... ({}, shown with -v)", text::count(all.len() - index, "more change")));
            break;
        }

        let indent = |(number, line)| if number == 0 { line } else { format!("  {line}") };
        lines.extend(paragraph.into_iter().enumerate().map(indent));
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

pub(in crate::ui) fn build_documents(differences: &[Difference]) -> Vec<Value> {
    let document = |difference: &Difference| {
        let mut document = json!(difference);
        document["text"] = json!(difference.describe(&[&difference.host]));
        document
    };
    differences.iter().map(document).collect()
}
