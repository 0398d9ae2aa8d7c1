//! Files of the repository that are made from the program are current.

use std::path::Path;

use etcdops::findings::problem::Code;

use super::docs::{pages, top};
use crate::support::cli::Cli;

#[test]
fn every_command_has_a_page_of_the_manual() {
    let cli = Cli::new();
    let _ = cli.run(["generate", "man", "made"]).code(0).stdout("").stderr("");
    for page in ["etcdops", "etcdops-health", "etcdops-runs-report"] {
        let text = std::fs::read_to_string(cli.work().join(format!("made/{page}.1"))).unwrap();
        assert!(text.contains(".SH NAME") && text.contains(".SH OPTIONS"), "{page}: {text}");
    }
    assert!(!cli.work().join("made/etcdops-generate.1").exists());
}

#[test]
fn the_completion_scripts_are_current() {
    let cli = Cli::new();
    let _ = cli.run(["generate", "completions", "made"]).code(0).stdout("").stderr("");
    let kept = Path::new(env!("CARGO_MANIFEST_DIR")).join("completions");
    for (shell, file) in [("bash", "etcdops.bash"), ("zsh", "_etcdops"), ("fish", "etcdops.fish")] {
        let made = std::fs::read_to_string(cli.work().join("made").join(file)).unwrap();
        let current = std::fs::read_to_string(kept.join(file)).unwrap_or_default();
        assert_eq!(made, current, "run `etcdops generate completions completions`");
        let _ = cli.run(["completions", shell]).code(0).stdout(&made);
    }
}

/// Whether the file has this text. With `ETCDOPS_BLESS=1` the file is rewritten first.
pub fn is_current(path: &Path, text: &str) -> bool {
    let matches = || std::fs::read_to_string(path).is_ok_and(|current| current == text);
    if std::env::var_os("ETCDOPS_BLESS").is_some() && !matches() {
        etcdops::base::files::write_private(path, text.as_bytes()).unwrap();
    }
    matches()
}

#[test]
fn the_runbook_reference_is_current() {
    for (path, text) in super::reference::render_pages() {
        assert!(is_current(&top().join(path), &text), "run: ETCDOPS_BLESS=1 cargo test --test main repo::generated");
    }
}

#[test]
fn the_table_of_problem_codes_is_current() {
    let mut text = String::from(
        "# Problem codes\n\nEach problem that [`health`](../guide/health.md) or `alarms` reports has one of these codes. Codes\n\
         are stable, and later releases may add some. Use them\n[in alerts](../guide/team.md#set-up-a-monitor).\n\n\
         <!-- Generated from src/cluster/problem_code.rs. -->\n",
    );
    for codes in Code::ALL.chunk_by(|one, next| one.area() == next.area()) {
        text += &format!("\n## {}\n\n| Code | Meaning |\n|---|---|\n", codes[0].area());
        text.extend(codes.iter().map(|code| format!("| `{code}` | {} |\n", code.meaning())));
    }
    let path = top().join("docs/reference/problem-codes.md");
    assert!(is_current(&path, &text), "run: ETCDOPS_BLESS=1 cargo test --test main repo::generated");
}

/// Replaces the fenced block after each `<!-- screen: STEM -->` with the body of that golden file.
fn with_screens(page: &str) -> String {
    let (mut lines, mut text) = (page.lines(), String::new());
    while let Some(line) = lines.next() {
        text.push_str(&format!("{line}\n"));
        let Some(stem) = line.strip_prefix("<!-- screen: ").and_then(|rest| rest.strip_suffix(" -->")) else {
            continue;
        };
        let path = top().join(format!("tests/screens/snapshots/{stem}.snap"));
        let snapshot = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let (_, body) = snapshot.split_once("\n---\n").unwrap();
        let fence = lines.next().filter(|line| line.starts_with("```"));
        let fence = fence.unwrap_or_else(|| panic!("expected a fenced block after the marker of {stem}"));
        assert!(lines.any(|line| line == "```"), "the block of {stem} is not closed");
        text.push_str(&format!("{fence}\n{}\n```\n", body.trim_start_matches('\n').trim_end()));
    }
    text
}

#[test]
fn the_screens_in_the_docs_match_the_golden_files() {
    let stale = pages().into_iter().filter(|page| !is_current(&page.path, &with_screens(&page.text)));
    let stale: Vec<_> = stale.map(|page| page.path).collect();
    assert!(stale.is_empty(), "{stale:?}: run: ETCDOPS_BLESS=1 cargo test --test main repo::generated");
}
