//! `health --watch`: again and again, on a terminal in place, otherwise one block after another.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use expectrl::{Expect, Session};
use serde_json::Value;

use crate::support::cli::{Cli, binary_path};
use crate::support::terminal::Terminal;

/// Nothing listens there: each look ends at once.
const NOBODY: [&str; 4] = ["health", "--endpoints", "http://127.0.0.1:1", "--watch=100ms"];

#[test]
fn without_a_terminal_each_look_is_a_block_with_its_time_and_ends_with_its_reader() {
    let cli = Cli::new();
    let mut child = cli.command().args(NOBODY).stdout(Stdio::piped()).spawn().unwrap();
    let mut times = Vec::new();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    while times.len() < 3 {
        let line = lines.next().expect("it goes on").unwrap();
        assert!(!line.contains('\u{1b}'), "nothing for a terminal: {line:?}");
        times.extend(line.parse::<jiff::Timestamp>());
    }
    drop(lines);
    assert_eq!(child.wait().unwrap().code(), Some(12), "nobody reads on: the end, and what was seen last");
}

#[test]
fn as_json_each_look_is_one_line() {
    let cli = Cli::new();
    let mut program = cli.command();
    let mut child = program.args(NOBODY).args(["-o", "json"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    for _ in 0..2 {
        let document: Value = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
        assert_eq!(document["schema"], "etcdops/health/v1");
        assert_eq!(document["verdict"], "unknown");
    }
    drop(lines);
    assert_eq!(child.wait().unwrap().code(), Some(12));
}

#[test]
fn on_a_terminal_each_look_takes_the_place_of_the_one_before() {
    let cli = Cli::new();
    #[expect(clippy::disallowed_methods, reason = "tests start the program themselves")]
    let mut command = std::process::Command::new(binary_path());
    command.args(NOBODY).env_clear().envs(cli.environment()).env("TERM", "xterm").current_dir(cli.work());
    let mut session = Session::spawn(command).unwrap();
    session.set_expect_timeout(Some(Duration::from_secs(60)));
    for _ in 0..3 {
        let found = session.expect("\u{1b}[H2").unwrap();
        let before = String::from_utf8_lossy(found.before()).into_owned();
        assert!(!before.contains("\u{1b}[3J"), "what was there before is kept: {before:?}");
        session.expect("unknown").unwrap();
    }
    session.send("\u{3}").unwrap();
    session.expect(expectrl::Eof).unwrap();
}

/// Watches `endpoint` on a terminal, and then reports whether the terminal's modes are as before.
fn watching(cli: &Cli, endpoint: &str) -> Terminal {
    let script = r#"before=$(stty -g); trap : INT QUIT; "$@"; code=$?
        [ "$before" = "$(stty -g)" ] && echo restored; echo "code=$code.""#;
    #[expect(clippy::disallowed_methods, reason = "tests start the program themselves")]
    let mut command = std::process::Command::new("sh");
    command.args(["-c", &format!("stty echo; {script}"), "sh"]).arg(binary_path());
    command.args(["health", "--endpoints", endpoint, "--watch=100ms", "--timeout", "60s"]);
    command.env_clear().envs(cli.environment()).env("TERM", "xterm").current_dir(cli.work());
    Terminal::spawn(command)
}

#[test]
fn q_and_signals_quit_and_restore_the_terminal() {
    let cli = Cli::new();
    for key in ["q", "\u{3}", "\u{1c}"] {
        let mut terminal = watching(&cli, "http://127.0.0.1:1");
        terminal.wait_for_text("unknown");
        terminal.send("zzz");
        terminal.send(key);
        let shown = terminal.wait_for_exit(12);
        assert!(shown.contains("restored") && !shown.contains("zzz"), "{key:?}: {shown}");
    }
}

#[test]
fn a_late_check_is_shown_long_before_its_timeout() {
    let (cli, silent) = (Cli::new(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let mut terminal = watching(&cli, &format!("http://{}", silent.local_addr().unwrap()));
    let before = terminal.wait_for_text("Checking ");
    assert!(!before.contains("unknown"), "{before}");
    terminal.send("q");
    terminal.wait_for_exit(12);
}
