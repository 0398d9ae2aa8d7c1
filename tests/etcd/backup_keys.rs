//! Single keys out of backups, and what fills a database, read without any etcd.

use serde_json::Value;

use crate::etcd::backups_boot::{cli_with, serving};
use crate::support::cli::Cli;
use crate::support::etcd::{Etcds, USUAL};

fn add(cli: &Cli, etcds: &Etcds, name: &str) {
    let file = etcds.path(&format!("{name}.db")).to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &file]);
    let _ = cli.run(["backups", "add", &file]).code(0);
}

#[test]
fn keys_are_listed_compared_and_printed_as_they_are() {
    let etcds = serving(USUAL, &[]);
    let cli = cli_with(USUAL);
    for (key, value) in [
        ("/registry/namespaces/shop", "1"),
        ("/registry/pods/shop/web", "one"),
        ("/registry/pods/other/web", "one"),
        ("/app/\u{1b}[31mred", "\u{1b}]0;title\u{7}"),
        ("/app/gone", "1"),
    ] {
        etcds.control(0, &["put", key, value]);
    }
    add(&cli, &etcds, "old");
    etcds.control(0, &["put", "/registry/pods/shop/web", "two"]);
    etcds.control(0, &["put", "/registry/pods/shop/new", "1"]);
    etcds.control(0, &["del", "/app/gone"]);
    add(&cli, &etcds, "new");

    let keys = cli.run(["backups", "keys", "old", "--namespace", "shop"]).code(0).stdout;
    assert_eq!(keys, "/registry/namespaces/shop\n/registry/pods/shop/web\n");
    // What a terminal would obey is visible, and a program gets every byte.
    let keys = cli.run(["backups", "keys", "new", "--prefix", "/app/"]).code(0).stdout;
    assert_eq!(keys, "/app/\\u{1b}[31mred\n");
    let get = ["backups", "get", "/app/\u{1b}[31mred", "--from", "new"];
    assert_eq!(cli.run(get).code(0).stdout, "\u{1b}]0;title\u{7}");
    let missing = cli.run(["backups", "get", "/app/gone", "--from", "new"]).code(3).stderr;
    assert!(missing.contains("key /app/gone not found in backup new"), "{missing}");

    let difference = cli.run(["backups", "diff", "old", "new"]).code(0).stdout;
    let expected = "- /app/gone\n+ /registry/pods/shop/new\n~ /registry/pods/shop/web\n";
    assert_eq!(difference, expected);
}

#[test]
fn the_prefixes_that_fill_the_database_come_first() {
    let etcds = serving(USUAL, &[]);
    let cli = cli_with(USUAL);
    let large = "x".repeat(5000);
    for number in 0..5 {
        etcds.control(0, &["put", &format!("/registry/events/{number}"), &large]);
        etcds.control(0, &["put", "/registry/leases/one", "short"]);
    }
    add(&cli, &etcds, "first");
    etcds.control(0, &["put", "/registry/events/new", &large]);
    add(&cli, &etcds, "second");
    let top = ["top", "--backup", "sec", "--since", "first", "-o", "json"];
    let top: Value = serde_json::from_str(&cli.run(top).code(0).stdout).unwrap();
    let (events, leases) = (&top["prefixes"][0], &top["prefixes"][1]);
    assert_eq!((&events["prefix"], &events["keys"]), (&"/registry/events/".into(), &6.into()), "{top:#}");
    assert!(events["growth_bytes"].as_i64().unwrap() > 5000, "{top:#}");
    assert_eq!((&leases["keys"], &leases["old_revisions"]), (&1.into(), &4.into()), "{top:#}");
    let live = cli.run(["--endpoints", &etcds.url(0), "top"]).code(0).stdout;
    assert!(live.lines().nth(1).unwrap().contains("/registry/events/"), "{live}");
}
