//! The examples in the README and the pages under `docs/` are valid: the program reads the inventories and runbooks, it knows the commands
//! and flags, and the links have targets.

use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use etcdops::base::yaml::{SourceFile, render};
use etcdops::cluster::inventory::Inventory;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::engine::runbook::check::check_runbook;
use etcdops::engine::runbook::lint::{find_internal_uses, lint_runbook};
use etcdops::engine::runbook::parse::parse_runbook;

pub(super) struct Page {
    pub(super) path: PathBuf,
    pub(super) text: String,
}

pub fn top() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn page(path: &str) -> Page {
    let path = top().join(path);
    let text = std::fs::read_to_string(&path).unwrap();
    Page { path, text }
}

/// The README first.
pub(super) fn pages() -> Vec<Page> {
    let (mut names, mut dirs) = (Vec::new(), vec!["docs".to_owned()]);
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(top().join(&dir)).unwrap().map(Result::unwrap) {
            let name = format!("{dir}/{}", entry.file_name().display());
            if entry.path().is_dir() {
                dirs.push(name);
            } else if entry.path().extension().is_some_and(|extension| extension == "md") {
                names.push(name);
            }
        }
    }
    names.sort();
    names.insert(0, "README.md".to_owned());
    names.iter().map(|name| page(name)).collect()
}

impl Page {
    /// The fenced YAML blocks whose first line begins with `first`.
    fn blocks(&self, first: &str) -> Vec<SourceFile> {
        let blocks = self.text.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
        let blocks = blocks.filter(|block| block.starts_with(first));
        let blocks: Vec<_> = blocks.map(|block| SourceFile::new(self.path.display().to_string(), block)).collect();
        assert!(!blocks.is_empty(), "{}: no block `{first}`", self.path.display());
        blocks
    }

    /// Each line, and the language of its code block if it is in one.
    fn lines(&self) -> Vec<(&str, Option<&str>)> {
        let (mut language, mut lines) = (None, Vec::new());
        for line in self.text.lines() {
            match line.strip_prefix("```") {
                Some(name) => language = language.is_none().then_some(name),
                None => lines.push((line, language)),
            }
        }
        lines
    }

    /// Targets of links within this repository.
    fn links(&self) -> Vec<&str> {
        let targets = self.text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        targets.filter(|target| !target.contains("://")).collect()
    }

    /// The anchors of its headings, as GitHub forms them.
    fn anchors(&self) -> Vec<String> {
        let headings = self.lines().into_iter().filter(|(line, language)| language.is_none() && line.starts_with('#'));
        let slug = |heading: &str| {
            let text = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
            text.replace(|letter: char| !letter.is_alphanumeric() && !"-_".contains(letter), "")
        };
        headings.map(|(heading, _)| slug(heading)).collect()
    }

    /// Everything that begins with a command: lines of blocks, and text between backquotes.
    fn commands(&self) -> Vec<Vec<String>> {
        let program = etcdops::cli::command();
        let known = |word: &str| program.get_subcommands().any(|command| command.get_name() == word);
        let mut found = Vec::new();
        for (line, language) in self.lines() {
            let spans: Vec<&str> = match language {
                Some("sh") => line.split(" && ").collect(),
                Some(_) => line.strip_prefix("$ ").into_iter().collect(),
                None => line.split('`').skip(1).step_by(2).collect(),
            };
            for span in spans {
                let span = span.split("  ").next().unwrap_or_default().replace("\\|", "|");
                let span = span.split(" | ").next().and_then(|span| span.split(" > ").next()).unwrap_or_default();
                let words = span.split_whitespace().map(|word| word.trim_matches(['[', ']', '…', ',']));
                let words: Vec<String> = words.map(str::to_owned).collect();
                let named = words.first().is_some_and(|word| word == "etcdops");
                // `etcdops COMMAND` represents any command.
                if named && words.get(1).is_some_and(|word| word != "COMMAND") {
                    found.push(words);
                } else if words.first().is_some_and(|word| known(word)) && language.is_none() {
                    found.push([vec!["etcdops".to_owned()], words].concat());
                }
            }
        }
        found
    }
}

#[test]
fn the_readme_is_short_and_opens_with_the_two_commands() {
    let readme = page("README.md").text;
    assert!(readme.lines().count() < 100);
    let top: Vec<&str> = readme.lines().take(12).collect();
    for command in ["    make try", "    make test"] {
        assert!(top.iter().any(|line| line.starts_with(command)), "{top:#?}");
    }
}

#[test]
fn the_recording_is_animated_and_small() {
    let recording = page("docs/recovery.svg").text;
    assert!(recording.contains("@keyframes") && recording.contains("is healthy"));
    assert!(recording.len() < 1_000_000, "{} bytes", recording.len());
}

#[test]
fn links_and_anchors_resolve() {
    for from in pages().into_iter().chain([page("CHANGELOG.md"), page("CONTRIBUTING.md")]) {
        for link in from.links() {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { from.path.clone() } else { from.path.with_file_name(file) };
            let has_anchor = || page(target.to_str().unwrap()).anchors().iter().any(|known| known == anchor);
            assert!(target.is_file() && (anchor.is_empty() || has_anchor()), "{}: {link}", from.path.display());
        }
    }
}

#[test]
fn the_index_lists_every_page_and_each_chapter_leads_to_the_next() {
    assert!(page("README.md").links().contains(&"docs/README.md"));
    let index = page("docs/README.md");
    for other in pages().iter().filter(|other| !other.path.ends_with("README.md")) {
        let name = other.path.strip_prefix(top().join("docs")).unwrap().to_str().unwrap();
        assert!(index.links().contains(&name), "{name}");
    }
    let chapters = index.links().into_iter().filter_map(|link| link.strip_prefix("guide/"));
    let chapters: Vec<&str> = chapters.skip_while(|name| *name != "concepts.md").collect();
    assert!(chapters.len() > 1);
    for pair in chapters.windows(2) {
        assert_eq!(page(&format!("docs/guide/{}", pair[0])).links().last(), Some(&pair[1]));
    }
}

#[test]
fn inventories_are_read() {
    for (name, hosts) in [("docs/guide/setup.md", 3), ("docs/reference/inventory.md", 3)] {
        let source = page(name).blocks("clusters:").remove(0);
        let inventory =
            Inventory::load(&source).unwrap_or_else(|found| panic!("{}", render(&found, &source, false, None)));
        let cluster = inventory.cluster("prod").unwrap();
        assert_eq!(cluster.config.hosts.len(), hosts, "{name}");
    }
}

#[test]
fn the_runbooks_of_the_guide_are_valid() {
    for source in ["docs/guide/runbooks.md", "docs/guide/hooks.md", "docs/reference/runbooks.md"]
        .into_iter()
        .flat_map(|name| page(name).blocks("title:"))
    {
        let found = match parse_runbook(source.clone()) {
            Err(found) => found,
            Ok(document) => {
                let catalogue = Catalogue::embedded();
                let errors = check_runbook(&document, &catalogue);
                [errors, lint_runbook(&document), find_internal_uses(&document, &catalogue)].concat()
            }
        };
        assert!(found.is_empty(), "{}", render(&found, &source, false, None));
    }
}

/// Rows of tables and lines of code cannot be wrapped.
#[test]
fn prose_is_wrapped_at_100_columns() {
    for page in pages().into_iter().chain([page("CHANGELOG.md")]) {
        let lines = page.lines();
        let prose = lines.iter().filter(|(line, language)| language.is_none() && !line.starts_with(['|', '<']));
        let long: Vec<_> = prose.filter(|(line, _)| line.chars().count() > 100).collect();
        assert!(long.is_empty(), "{}: {long:#?}", page.path.display());
    }
}

/// Missing values are not a mistake: prose names a command by its first words.
#[test]
fn commands_and_flags_are_known() {
    let (mut count, mut wrong) = (0, Vec::new());
    // The generated reference names actions and fields, some of which are also names of commands.
    for page in pages().iter().filter(|page| !page.path.to_string_lossy().contains("reference/runbook-")) {
        for words in page.commands() {
            count += 1;
            let Err(error) = etcdops::cli::validate_argv(&words) else {
                continue;
            };
            if matches!(error.kind(), ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand) {
                wrong.push(format!("{}: `{}`", page.path.display(), words.join(" ")));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(count > 80, "{count} commands were found");
}
