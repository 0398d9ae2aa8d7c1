//! Renders the runbook reference as Markdown.

use etcdops::engine::runbook::reference::{self, ReferencePage};
use etcdops::engine::runbook::topics::{self, Topic};

const INTRODUCTION: &str = "This page lists everything that a runbook can use. It is generated from the definitions that \
    `etcdops runbooks check` uses, and `etcdops runbooks reference NAME` prints a single entry. To write your first runbook, \
    start with the [guide](runbooks.md).";

pub(super) fn markdown() -> String {
    let (topics, pages) = (topics::list_topics(), reference::list_pages());
    let mut blocks = vec!["# Runbook reference".to_owned(), wrap(INTRODUCTION, "")];
    let (mut index, mut sections) = (Vec::new(), Vec::new());
    let groups = [
        ("language", "Language"),
        ("variable", "Global variables"),
        ("type", "Types"),
        ("action", "Actions"),
        ("condition", "Conditions"),
    ];
    for (sort, heading) in groups {
        let of_topics = topics.iter().filter(|topic| topic.sort == sort).map(|topic| (topic.name, topic_body(topic)));
        let mut of_pages: Vec<_> =
            pages.iter().filter(|page| page.sort == sort).map(|page| (page.name, page_body(page))).collect();
        of_pages.sort();
        let entries: Vec<_> = of_topics.chain(of_pages).collect();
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

fn wrap(text: &str, indent: &str) -> String {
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
