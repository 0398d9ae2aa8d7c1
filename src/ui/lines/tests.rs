use super::*;
use crate::ui::live::Live;
use crate::ui::sample;
use crate::ui::screen::Screen;
use crate::ui::{Captured, OutputOptions};

fn capture_lines(options: OutputOptions) -> (Lines, Captured) {
    let (ui, captured) = Ui::captured(options, Screen::plain(80));
    (Lines::new(&ui), captured)
}

#[test]
fn a_run_reads_from_top_to_bottom() {
    let (lines, captured) = capture_lines(OutputOptions::default());
    let mut lines = lines.from_record();
    for event in sample::events() {
        lines.show(&event);
    }
    assert_eq!(
        captured.stdout(),
        "\
13:04:00  run 2026-11-20-1304-k3f9: Restart etcd-2 (cluster tools-k8s, by
          ada@bastion-1, 2026-11-20 UTC)
13:04:01  confirmed (typed y)
13:04:02  locked: etcd-1, etcd-2, etcd-3
13:04:03  1/4 move leadership away from etcd-2
13:04:04    ✓ already done
13:04:05  2/4 etcd-2: stop etcd
13:04:07    ✓ etcd-2: done in 2.0s
13:04:08  3/4 etcd-2: start etcd
13:04:19    … etcd-2: the unit is activating; waits for quorum
13:04:29    ✗ etcd-2: failed: the unit ended with status 1: listen tcp
            10.0.0.2:2380: bind: address already in use
            hint: `ss -ltnp` on etcd-2 shows who listens
13:04:30  failed: 1 of 4 steps failed; `etcdops resume k3f9` carries on
"
    );
}

#[test]
fn quiet_shows_only_failures_and_the_end() {
    let quiet = OutputOptions { quiet: true, ..OutputOptions::default() };
    let (mut lines, captured) = capture_lines(quiet);
    for event in sample::events() {
        lines.show(&event);
    }
    let shown = captured.stdout();
    let starts: Vec<&str> = shown.lines().map(|line| line.split(' ').next().unwrap()).collect();
    assert_eq!(starts, ["13:04:29", "", "", "13:04:30"], "{shown}");
}

#[test]
fn the_progress_of_a_transfer_is_shown_in_bytes() {
    let screen = Screen { live: true, ..Screen::plain(80) };
    let (ui, captured) = Ui::captured(OutputOptions::default(), screen);
    let mut live = Live::new(&ui, Lines::new(&ui));
    let mut event = sample::events().remove(0);
    event.kind = EventKind::Progress {
        step: "take".to_owned(),
        host: Some("etcd-1".to_owned()),
        done: 1 << 20,
        total: Some(4 << 20),
    };
    live.show(&event);
    assert!(captured.stderr().contains("etcd-1: 25% of 4.00 MiB"), "{:?}", captured.stderr());
}

#[test]
fn on_a_terminal_a_successful_step_is_one_line() {
    let screen = Screen { live: true, ..Screen::plain(80) };
    let (ui, captured) = Ui::captured(OutputOptions::default(), screen);
    let mut live = Live::new(&ui, Lines::new(&ui));
    let events = sample::events();
    let end = EventKind::StepEnded { step: "restart[etcd-2]/stop".to_owned(), outcome: Outcome::Done };
    for event in &events {
        live.show(event);
        if matches!(&event.kind, EventKind::CallEnded { step, .. } if step.ends_with("/stop")) {
            live.show(&Event { kind: end.clone(), ..event.clone() });
        }
    }
    let shown = captured.stdout();
    let steps: Vec<&str> = shown.lines().skip(4).take(5).collect();
    assert_eq!(
        steps,
        [
            "13:04:04  ✓ 1/4 move leadership away from etcd-2 (already done) in 1.0s",
            "13:04:07  ✓ 2/4 etcd-2: stop etcd in 2.0s",
            "13:04:08  3/4 etcd-2: start etcd",
            "13:04:29    ✗ etcd-2: failed: the unit ended with status 1: listen tcp",
            "            10.0.0.2:2380: bind: address already in use",
        ],
        "{shown}"
    );
}

#[test]
fn command_output_names_its_host_and_is_truncated_unless_verbose() {
    let shown = |verbose: u8, hosts: &[&str], stdout: &str| {
        let (mut lines, captured) = capture_lines(OutputOptions { verbose, ..OutputOptions::default() });
        let first = sample::events().remove(0);
        lines.remember(&first);
        let output = serde_json::json!({ "code": 0, "stdout": stdout, "stderr": "" });
        let ended = |host: &&str| EventKind::CallEnded {
            step: "x".to_owned(),
            host: Some((*host).to_owned()),
            end: CallEnd::Done { output: output.clone(), already: false },
        };
        let events: Vec<Event> = hosts.iter().map(|host| Event { kind: ended(host), ..first.clone() }).collect();
        lines.print_finished_step(first.at, &events);
        captured.stdout()
    };
    assert!(shown(0, &["etcd-1"], "hello").contains(": hello"));
    let both = shown(0, &["etcd-1", "etcd-2"], "hello");
    assert!(both.contains("etcd-1: hello\n") && both.contains("etcd-2: hello\n"), "{both}");
    let long = "line\n".repeat(12);
    assert!(shown(0, &["etcd-1"], &long).contains("… 2 more lines: etcdops runs show"));
    assert_eq!(shown(1, &["etcd-1"], &long).matches("line").count(), 12);
}
