//! The parts of a log that are read, and those that are left out.

use super::*;
use crate::op;
use crate::op::host::LogState;

#[tokio::test]
async fn a_truncated_log_reports_where_it_begins() {
    let world = World::new();
    let lines = [
        "[WARNING] no time",
        "2026-11-20 12:00:00.000001 I | a",
        "2026-11-20 12:00:01.000001 I | b \\ 'it'",
        "2026-11-20 12:00:02.000001 I | c",
    ];
    write(world.path("log"), lines.join("\n") + "\n");
    let ask = async |lines: u32, contains: Option<&str>| -> LogState {
        let op = op::Log { since: None, lines, contains: contains.map(ToOwned::to_owned) };
        match world.ask(op.into()).await.unwrap() {
            HostResponse::Log(log) => log,
            other => panic!("{other:?}"),
        }
    };
    let whole = ask(9, None).await;
    assert_eq!((whole.lines.len(), whole.truncated), (4, false));
    let end = ask(2, None).await;
    assert_eq!((end.lines.len(), end.truncated), (2, true));
    let later = end.from.unwrap().duration_since(whole.from.unwrap());
    assert_eq!(later.as_secs(), 1, "the first line with a time counts");
    let found = ask(2, Some("\\ 'it'")).await;
    assert_eq!((found.lines.len(), found.truncated, found.from), (1, false, whole.from));
}

#[tokio::test]
async fn long_lines_are_truncated_with_a_note() {
    let world = World::new();
    let long = format!("2026-11-20 12:00:00.000001 I | {} end", "y".repeat(3_000_000));
    write(world.path("log"), format!("{long}\n{}\n", "z".repeat(65_536)));
    let op = op::Log { since: None, lines: 9, contains: None };
    let HostResponse::Log(state) = world.ask(op.into()).await.unwrap() else { panic!("a log was asked for") };
    assert_eq!(state.lines.len(), 2);
    let told = format!("[cut: the line has {} bytes]", long.len());
    assert!(state.lines[0].ends_with(&told) && state.lines[0].len() < 70_000);
    assert_eq!(state.lines[1].len(), 65_536);
}
