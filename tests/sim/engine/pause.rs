//! A run waits at a manual step with its holds in effect, until that step is acknowledged.

use super::*;

const SWAP: &str = "frozen/stopped/swap";
const RUNBOOK: &str = "title: Swap a disk
steps:
  - id: frozen
    hosts: etcd-2
    hold: {config.freeze: {at_most: 8h}}
    steps:
      - {id: hand_over, do: {leader.move: {away_from: etcd-2}}}
      - id: stopped
        hold: {service.stop: {start_again_after: 2h}}
        steps:
          - {id: swap, do: {pause: {instruction: Replace the disk.}}}
      - {id: await, include: parts/await-member, with: {host: etcd-2}}";

fn plan_swap(text: &str) -> (World, Box<Plan>) {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).agent().writer().build();
    let plan = planned_with_files(&world, &cluster, "swap", &[("swap", text)]).unwrap();
    (world, plan)
}

fn is_running(world: &World, host: &str) -> bool {
    world.member_id(host).is_some()
}

#[track_caller]
fn run_until_paused(world: &World, plan: &Plan, kept: &KeptJournal, acknowledged: Option<&str>) -> RunResult {
    let ending = carried_out_acknowledging(world, plan, kept, acknowledged).unwrap();
    assert!(ending.is_paused && ending.outcome == RunOutcome::Stopped, "{ending:?}");
    ending
}

#[test]
fn only_the_acknowledgment_of_the_shown_step_continues_the_run() {
    let (world, plan) = plan_swap(RUNBOOK);
    let (before, kept) = (world.state_summary(), KeptJournal::until(usize::MAX));

    // An acknowledgment counts only after the instruction was shown.
    let ending = run_until_paused(&world, &plan, &kept, Some(SWAP));
    let text = ending.text();
    assert!(text.starts_with("Replace the disk.") && text.contains(&format!("--acknowledge {SWAP}")), "{text}");
    assert!(text.contains("(in 1h59m), when the host starts etcd again") && text.contains("(in 7h59m)"), "{text}");

    for acknowledged in [None, Some("frozen/stopped/other")] {
        world.advance(Duration::from_mins(10));
        run_until_paused(&world, &plan, &kept, acknowledged);
        assert!(!is_running(&world, "etcd-2") && !world.markers().is_empty());
    }

    let ending = carried_out_acknowledging(&world, &plan, &kept, Some(SWAP)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    world.advance(Duration::from_mins(1));
    assert_eq!(world.state_summary(), before);
}

#[test]
fn no_kill_skips_the_manual_step() {
    let (start, plan) = plan_swap(RUNBOOK);
    let is_paused = |kept: &KeptJournal| {
        let records = kept.events.lock().unwrap();
        State::from_events(&plan, records.iter().map(|record| &**record)).paused.is_some()
    };

    for last_record in 1.. {
        let (world, mut kept) = (start.fork(), KeptJournal::until(last_record));
        let (mut was_killed, mut acknowledgments) = (false, 0);
        loop {
            let acknowledged = is_paused(&kept).then_some(SWAP);
            acknowledgments += usize::from(acknowledged.is_some());
            match carried_out_acknowledging(&world, &plan, &kept, acknowledged) {
                Some(ending) if ending.outcome == RunOutcome::Done => break,
                Some(ending) => assert!(ending.is_paused && !is_running(&world, "etcd-2"), "{last_record}: {ending:?}"),
                None => {
                    world.clear_kill();
                    (kept.most, was_killed) = (usize::MAX, true);
                }
            }
        }

        assert!(acknowledgments > 0, "killed at record {last_record}");
        world.advance(Duration::from_mins(1));
        assert_eq!(world.state_summary(), start.state_summary(), "killed at record {last_record}");
        if !was_killed {
            assert!(last_record > 20);
            return;
        }
    }
}

#[test]
fn a_hold_that_expired_during_the_pause_is_acquired_again() {
    let (world, plan) = plan_swap(RUNBOOK);
    let kept = KeptJournal::until(usize::MAX);
    run_until_paused(&world, &plan, &kept, None);
    world.advance(Duration::from_hours(3));
    assert!(is_running(&world, "etcd-2"));

    let starts = world.start_count("etcd-2");
    let ending = carried_out_acknowledging(&world, &plan, &kept, Some(SWAP)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert_eq!(world.start_count("etcd-2"), starts + 1);
}

#[test]
fn a_member_that_failed_during_the_pause_stops_the_run() {
    let text = "title: Wait
steps:
  - {id: swap, do: {pause: {instruction: Replace a cable.}}}
  - {id: hand_over, do: {leader.move: {away_from: etcd-2}}}
  - {id: restart, hosts: etcd-2, do: {service.restart: {}}}";
    let (world, plan) = plan_swap(text);
    let kept = KeptJournal::until(usize::MAX);
    run_until_paused(&world, &plan, &kept, None);

    world.power_off("etcd-3");
    let starts = world.start_count("etcd-2");
    let ending = carried_out_acknowledging(&world, &plan, &kept, Some("swap")).unwrap();
    assert!(ending.outcome == RunOutcome::Failed && ending.text().contains("etcd-3"), "{ending:?}");
    assert_eq!(world.start_count("etcd-2"), starts);
}

#[test]
fn a_member_whose_disk_is_empty_afterwards_is_not_started() {
    let (world, plan) = plan_swap(RUNBOOK);
    let kept = KeptJournal::until(usize::MAX);
    run_until_paused(&world, &plan, &kept, None);

    world.wipe_data("etcd-2");
    let ending = carried_out_acknowledging(&world, &plan, &kept, Some(SWAP)).unwrap();
    assert!(ending.outcome != RunOutcome::Done && !is_running(&world, "etcd-2"), "{ending:?}");
}
