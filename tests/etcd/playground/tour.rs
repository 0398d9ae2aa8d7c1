//! `playground tour`, as an ordinary user whose `PATH` does not have etcdops.

use std::path::Path;

use super::Play;
use crate::support::cli::Cli;
use crate::support::terminal::{MENU, PROCEED, TYPE_NAME, Terminal, keys};

const CONTINUE: &str = "or type q to leave: ";
const UPDATE: &str = "[Y/n] ";

fn unprivileged(version: &str) -> Play {
    let play = Play { cli: Cli::unprivileged() };
    play.up_with_sample(version);
    play
}

fn passes_unattended(version: &str) {
    let mut play = unprivileged(version);
    let sample = play.read_keys(1);
    assert_eq!(sample.lines().count(), 200);

    // Nothing listens on this port, so a command that used it would fail.
    play.cli.set("ETCDOPS_ENDPOINTS", &format!("http://{}", play.endpoint(6)));
    play.cli.set("ETCDCTL_CACERT", "missing.crt");
    let tour = play.line("playground tour --yes").code(0);

    assert_eq!(tour.stdout.matches("The cluster has 100 keys, as at the start").count(), 6, "{tour:?}");
    for verdict in ["playground is degraded", "playground has no quorum:"] {
        assert!(tour.stdout.contains(verdict), "{tour:?}");
    }
    for number in [1, 5, 6] {
        assert_eq!(play.read_keys(number), sample, "etcd-{number}");
    }
    assert_commands_can_be_pasted(&format!("{}\n{}", tour.stdout, tour.stderr));
}

/// Every command names the binary by its path, and the parser accepts it.
fn assert_commands_can_be_pasted(output: &str) {
    let mut count = 0;
    for line in output.replace("\\\n", " ").lines() {
        let words: Vec<&str> = line.split(" # ").next().unwrap().split_whitespace().collect();
        for (start, pair) in words.windows(2).enumerate() {
            let is_command = pair[1].starts_with("--") || etcdops::base::hint::SUBCOMMANDS.contains(&pair[1]);
            assert!(!(is_command && pair[0] == "etcdops"), "{line}");

            if pair[0] == "./etcdops" && words[start..] != ["./etcdops", "playground", "break"] {
                etcdops::cli::validate_argv(&words[start..]).unwrap_or_else(|error| panic!("{line}: {error}"));
                count += 1;
            }
        }
    }
    assert!(count > 15, "{output}");
}

#[test]
fn passes_on_3_4() {
    passes_unattended("3.4.23");
}

#[test]
fn passes_on_3_6() {
    passes_unattended("3.6.16");
}

fn start_in_terminal(play: &Play) -> Terminal {
    let mut shell = play.cli.command_at(Path::new("/bin/sh"));
    shell.env("COLUMNS", "80");
    shell.args(["-c", r#"trap : INT; ./etcdops playground tour; echo "code=$?.""#]);
    Terminal::with_columns(shell, 80)
}

#[test]
fn the_guided_tour_shows_the_damage_and_the_menu_of_recover() {
    let play = unprivileged("3.5.35");
    let sample = play.read_keys(1);
    let (enter, yes, name) = (keys(""), keys("y"), keys("playground"));
    let stops: [&[(&str, &str)]; 6] = [
        &[],
        &[(PROCEED, &yes), ("playground debug-log off", ""), (PROCEED, &yes)],
        &[("playground is degraded", ""), (CONTINUE, &enter), (PROCEED, &yes), (UPDATE, &enter)],
        &[(PROCEED, &yes)],
        &[("playground has no quorum", ""), (CONTINUE, &enter), (MENU, &enter), (TYPE_NAME, &name), (UPDATE, &enter)],
        &[(TYPE_NAME, &name)],
    ];

    let mut terminal = start_in_terminal(&play);
    let mut shown = String::new();
    for (questions, number) in stops.into_iter().zip(1..) {
        // An answered question is drawn once more, so other text must separate two equal ones.
        shown += &terminal.wait_for_text(&format!("Stop {number} of 6"));
        shown += &terminal.wait_for_text(CONTINUE);
        terminal.send(&enter);
        for (question, answer) in questions {
            shown += &terminal.wait_for_text(question);
            terminal.send(answer);
        }
    }
    shown += &terminal.wait_for_exit(0);

    let commands: Vec<&str> = shown.lines().filter(|line| line.starts_with("$ ")).collect();
    assert!(commands.len() > 10 && commands.iter().all(|line| !line.trim_end().ends_with('\\')), "{commands:#?}");
    assert!(!shown.contains("endpoints: ["), "{shown}");
    for number in [1, 5, 6] {
        assert_eq!(play.read_keys(number), sample, "etcd-{number}");
    }
}

#[test]
fn can_be_left_at_any_point_and_asks_before_it_replaces_a_playground() {
    let play = unprivileged("3.5.35");
    let first_process = play.pid(1);
    let _ = play.line("playground tour").code(3).stderr_contains(&["not a terminal", "playground tour --yes"]);

    for answer in [keys("q"), "\x03".to_owned()] {
        let mut terminal = start_in_terminal(&play);
        terminal.wait_for_text(CONTINUE);
        terminal.send(&answer);
        assert!(terminal.wait_for_exit(4).contains("You left the tour at stop 1."));
    }

    let mut terminal = start_in_terminal(&play);
    for heading in ["Stop 1 of 6", "Stop 2 of 6"] {
        terminal.wait_for_text(heading);
        terminal.wait_for_text(CONTINUE);
        terminal.send(&keys(""));
    }
    terminal.wait_for_text(PROCEED);
    terminal.send(&keys("n"));
    assert!(terminal.wait_for_exit(4).contains("You left the tour at stop 2."));

    let mut terminal = start_in_terminal(&play);
    terminal.wait_for_text("Delete the present one and its keys?");
    terminal.wait_for_text("[y/N]");
    terminal.send(&keys("n"));
    terminal.wait_for_exit(4);

    assert_eq!(play.pid(1), first_process);
    assert_eq!(play.read_keys(1).lines().count(), 200);
}

#[test]
fn a_cluster_of_the_same_name_in_the_inventory_is_not_used() {
    let other = Play::new();
    other.up_with_sample("3.5.35");
    let processes = [other.pid(1), other.pid(2), other.pid(3)];

    let mut play = Play::new();
    play.up_with_sample("3.5.35");
    play.cli.set("ETCDOPS_CONFIG", other.dir().join("inventory.yaml").to_str().unwrap());
    let tour = play.line("playground tour --yes").code(0);

    assert!(tour.stdout.contains("--config $ROOT/data/etcdops/playground/inventory.yaml"), "{tour:?}");
    assert_eq!(processes, [other.pid(1), other.pid(2), other.pid(3)]);
    let _ = other.line("playground status").code(0);
}
