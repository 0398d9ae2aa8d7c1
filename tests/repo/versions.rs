//! The table of versions in the code agrees with the lab and with the manual.

use etcdops::cluster::version::Version;
use etcdops::cluster::version::table::{Support, TESTED};

use super::docs::top;

/// The complete version numbers in a text.
fn find_releases(text: &str) -> Vec<Version> {
    let words = text.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    words.filter(|word| word.split('.').count() == 3).filter_map(|word| word.parse().ok()).collect()
}

#[test]
fn the_lab_has_the_tested_releases() {
    let script = std::fs::read_to_string(top().join("tests/lab/fetch-etcd")).unwrap();
    let mut fetched: Vec<Version> =
        script.lines().filter(|line| line.contains("_versions=")).flat_map(find_releases).collect();
    fetched.sort();
    assert_eq!(fetched, TESTED);
}

#[test]
fn the_manual_lists_each_tested_release_with_its_support() {
    let page = std::fs::read_to_string(top().join("docs/guide/upgrades.md")).unwrap();
    let (_, section) = page.split_once("## Supported versions").unwrap();
    let rows = section.lines().skip_while(|line| !line.starts_with('|')).take_while(|line| line.starts_with('|'));

    let mut listed = Vec::new();
    for row in rows {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        for release in find_releases(cells[3]) {
            let expected = match release.support() {
                Support::HttpOnly => "Only `health`",
                Support::Limited => "Everything except",
                Support::Full => "Everything.",
                Support::Untested => "Queries and backups",
            };
            assert!(cells[2].starts_with(expected), "{release}: {row}");
            listed.push(release);
        }
    }
    assert_eq!(listed, TESTED);
}
