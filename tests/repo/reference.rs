//! Renders the runbook reference as Markdown.

use etcdops::engine::runbook::reference::{self, ReferencePage};
use etcdops::engine::runbook::topics::{self, Topic};

const COMMON: &str = "This page lists the actions and conditions that most runbooks need, and then the keys, filters and \
    variables of the language. It is generated, and `etcdops runbooks reference NAME` prints a single entry. Start with the \
    [guide](../guide/runbooks.md). The other actions are in [Runbook internals](runbook-internals.md).";
const INTERNAL: &str = "The built-in runbooks use these actions and conditions. They stay compatible between releases, but \
    many are safe only after the checks of those runbooks. Prefer to include a built-in runbook, or use the \
    [common actions](runbook-actions.md). This page is generated.";

/// The path and the text of each page.
pub(super) fn render_pages() -> [(&'static str, String); 2] {
    let (common, internal): (Vec<_>, Vec<_>) =
        reference::list_pages().into_iter().partition(|page| page.example.is_some());
    [
        ("docs/reference/runbook-actions.md", render("Runbook actions", COMMON, &topics::list_topics(), &common)),
        ("docs/reference/runbook-internals.md", render("Runbook internals", INTERNAL, &[], &internal)),
    ]
}

fn render(title: &str, introduction: &str, topics: &[Topic], pages: &[ReferencePage]) -> String {
    let mut blocks = vec![format!("# {title}"), wrap(introduction, "")];
    let (mut index, mut sections) = (Vec::new(), Vec::new());
    let groups = [
        ("action", "Actions"),
        ("condition", "Conditions"),
        ("language", "Language"),
        ("variable", "Global variables"),
        ("type", "Types"),
    ];
    for (sort, heading) in groups {
        let of_topics = topics.iter().filter(|topic| topic.sort == sort).map(|topic| (topic.name, topic_body(topic)));
        let of_pages = pages.iter().filter(|page| page.sort == sort).map(|page| (page.name, page_body(page)));
        let entries: Vec<_> = of_topics.chain(of_pages).collect();
        if entries.is_empty() {
            continue;
        }
        let links: Vec<_> =
            entries.iter().map(|(name, _)| format!("[{name}](#{}-{sort})", name.replace('.', ""))).collect();
        index.push(wrap(&format!("- {heading}: {}", links.join(", ")), "  "));
        sections.push(format!("## {heading}"));
        sections.extend(entries.iter().map(|(name, body)| format!("### {name} ({sort})\n\n{body}")));
    }
    blocks.push(index.join("\n"));
    blocks.extend(sections);
    blocks.join("\n\n") + "\n"
}

fn topic_body(topic: &Topic) -> String {
    let items: Vec<_> = topic.entries.iter().map(|entry| item(&entry.name, entry.gives, &entry.doc)).collect();
    format!("{}\n\n{}", wrap(&topic.doc, ""), items.join("\n"))
}

fn page_body(page: &ReferencePage) -> String {
    let mut blocks = vec![wrap(&format!("{} {}", page.doc, page.usage().join(" ")), "")];
    blocks.extend(page.example.map(|example| format!("```yaml\n{example}\n```")));
    let parameters: Vec<_> =
        page.parameters.iter().map(|one| item(&one.name, Some(&one.signature()), &one.doc)).collect();
    let output: Vec<_> = page.output.iter().map(|field| item(field.name, Some(field.gives), field.doc)).collect();
    for (heading, items) in [("Parameters", parameters), ("Output", output)] {
        if !items.is_empty() {
            blocks.push(format!("{heading}:\n\n{}", items.join("\n")));
        }
    }
    blocks.join("\n\n")
}

fn item(name: &str, signature: Option<&str>, doc: &str) -> String {
    let signature = signature.map(|text| format!(" ({text})")).unwrap_or_default();
    wrap(&format!("- `{name}`{signature}: {doc}"), "  ")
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
