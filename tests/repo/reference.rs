//! Renders the examples of the common actions and conditions as Markdown.

use etcdops::engine::runbook::reference::{self, ReferencePage};

const INTRODUCTION: &str = "This generated page has one example of each action and condition that most runbooks need. \
    `etcdops runbooks reference NAME` prints all parameters and outputs, also of the internal ones. Start with the \
    [guide](../guide/runbooks.md).";

/// The path and the text of each page.
pub(super) fn render_pages() -> [(&'static str, String); 1] {
    let pages = reference::list_pages();
    let mut blocks = vec!["# Runbook actions".to_owned(), wrap(INTRODUCTION, "")];

    for (sort, heading) in [("action", "Actions"), ("condition", "Conditions")] {
        blocks.push(format!("## {heading}"));
        blocks.extend(pages.iter().filter(|page| page.sort == sort).filter_map(render_example));
    }
    [("docs/reference/runbook-actions.md", blocks.join("\n\n") + "\n")]
}

fn render_example(page: &ReferencePage) -> Option<String> {
    let example = page.example?;
    let text = wrap(&format!("{} {}", page.doc, page.usage().join(" ")), "");
    Some(format!("### {}\n\n{text}\n\n```yaml\n{example}\n```", page.name))
}

pub fn wrap(text: &str, indent: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < 100 => line.push_str(&format!(" {word}")),
            Some(_) => lines.push(format!("{indent}{word}")),
            None => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}
