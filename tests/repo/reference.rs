//! Renders the public actions and conditions as Markdown.

use etcdops::engine::runbook::reference::{self, ReferencePage};

const INTRODUCTION: &str = "This generated page lists the [public](runbooks.md#public-and-internal-names) actions and \
    conditions, with their public parameters and outputs. `etcdops runbooks reference NAME` describes each parameter \
    and output, also the internal ones. Start with the [guide](../guide/runbooks.md).";

/// The path and the text of each page.
pub(super) fn render_pages() -> [(&'static str, String); 1] {
    let pages = reference::list_pages();
    let mut blocks = vec!["# Runbook actions".to_owned(), wrap(INTRODUCTION, "")];

    for (sort, heading) in [("action", "Actions"), ("condition", "Conditions")] {
        blocks.push(format!("## {heading}"));
        blocks.extend(pages.iter().filter(|page| page.sort == sort && !page.internal).map(render_entry));
    }
    [("docs/reference/runbook-actions.md", blocks.join("\n\n") + "\n")]
}

fn render_entry(page: &ReferencePage) -> String {
    let mut blocks = vec![format!("### {}", page.name), wrap(&format!("{} {}", page.doc, page.usage().join(" ")), "")];

    let parameters = page.parameters.iter().filter(|parameter| !parameter.internal);
    let outputs = page.output.iter().filter(|output| !output.internal);
    blocks.extend(render_names("Parameters", parameters.map(|parameter| parameter.name.as_str())));
    blocks.extend(render_names("Outputs", outputs.map(|output| output.name)));

    if let Some(example) = page.example {
        blocks.push(format!("```yaml\n{example}\n```"));
    }
    blocks.join("\n\n")
}

fn render_names<'a>(label: &str, names: impl Iterator<Item = &'a str>) -> Option<String> {
    let names: Vec<String> = names.map(|name| format!("`{name}`")).collect();
    if names.is_empty() {
        return None;
    }
    Some(wrap(&format!("{label}: {}", names.join(", ")), ""))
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
