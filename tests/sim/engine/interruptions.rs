//! Calls with an unknown outcome, Ctrl-C, and hosts that change before a resume.

use super::fault_injection::{At, told};
use super::*;
use etcdops::engine::event::{CallEnd, Outcome};
use etcdops::op::HostOp;

/// Such a plan, begun; its journal may press Ctrl-C.
fn ended(
    world: &World,
    transport: &dyn Transport,
    steps: &str,
    press: fn(&EventKind) -> u8,
) -> (RunResult, Vec<Event>) {
    let plan = trial(world, steps);
    let (interrupt, kept) = (Interrupt::default(), KeptJournal::until(usize::MAX));
    let carried_out = async {
        let confirmation = confirm_plan(&plan, &State::default(), &Nobody, true).await.unwrap();
        let means = RunContext {
            transport,
            journal: Box::new(Pressing(&interrupt, press, kept.clone())),
            renderer: Box::new(Silent),
            interrupt: &interrupt,
            operator: operator(),
        };
        begin_run(&confirmation, means).await
    };
    let ending = world.drive(carried_out).expect("nothing waits for ever");
    let events = kept.events.lock().unwrap();
    (ending, events.iter().map(|record| (**record).clone()).collect())
}

/// Ctrl-C, so many times, when this is recorded.
struct Pressing<'a>(&'a Interrupt, fn(&EventKind) -> u8, KeptJournal);

impl Journal for Pressing<'_> {
    fn append(&mut self, record: &Record) -> Result<(), JournalError> {
        for _ in 0..(self.1)(&record.kind) {
            self.0.press();
        }
        self.2.append(record)
    }
}

#[test]
fn change_that_outlasts_its_timeout_is_awaited_and_not_repeated() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    world.slow_changes(Some(Duration::from_secs(100)));
    let steps =
        "  - {id: slow, hosts: [etcd-2], do: {file.write: {path: /etc/motd, content: ill}}, timeout: 10s, within: 5m}";
    let (ending, events) = ended(&world, &world, steps, |_| 0);
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}\n{:#?}", &events[1..]);
    let begun = |event: &&Event| matches!(event.kind, EventKind::CallStarted { .. });
    assert_eq!(events.iter().filter(begun).count(), 1, "{:#?}", &events[1..]);
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

/// The world, but a look at a file is never answered.
struct Mute(World);

impl Transport for Mute {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> transport::FutureReply<'a> {
        match &call.to {
            CallTarget::Host { op: HostOp::Stat(_), .. } => Box::pin(std::future::pending()),
            _ => self.0.perform(call, watch),
        }
    }

    fn now(&self) -> jiff::Timestamp {
        self.0.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.0.pause(how_long)
    }
}

#[test]
fn second_ctrl_c_cancels_a_hanging_query() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    let steps = "  - {id: stop, hosts: [etcd-2], do: {file.write: {path: /etc/motd, content: ill}}}";
    let twice = |kind: &EventKind| {
        if matches!(kind, EventKind::StepStarted { .. }) { 2 } else { 0 }
    };
    let (ending, _) = ended(&world, &Mute(world.clone()), steps, twice);
    assert_eq!(ending.outcome, RunOutcome::Refused, "{ending:?}");
    assert_eq!(ending.text(), "the run was interrupted before its first change\nnothing was changed");
    assert_eq!(world.markers(), Vec::<String>::new());
}

#[test]
fn the_first_ctrl_c_ends_a_long_wait() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    world.stop_etcd("etcd-3");
    let steps = "  - {id: vain, do: {wait: {}}, expect: [{service: {on: etcd-3, running: true}}], within: 1h}";
    let before = world.now();
    let once = |kind: &EventKind| u8::from(matches!(kind, EventKind::StepStarted { .. }));
    let (ending, _) = ended(&world, &world, steps, once);
    assert_eq!(ending.outcome, RunOutcome::Refused, "{ending:?}");
    assert_eq!(ending.text(), "the run was interrupted before its first change\nnothing was changed");
    let waited = world.now().duration_since(before).as_secs();
    assert!(waited < 10, "waited {waited} s");
}

#[test]
fn second_ctrl_c_reports_the_pending_cleanup() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    let steps = "  \
  - {id: away, do: {leader.move: {away_from: etcd-2}}}
  - id: stopped
    hosts: [etcd-2]
    hold: {service.stop: {start_again_after: 2h}}
    steps: [{id: write, do: {file.write: {path: /etc/motd, content: ill}}}]";
    let twice = |kind: &EventKind| match kind {
        EventKind::StepStarted { step } if step == "stopped/write" => 2,
        _ => 0,
    };
    let (ending, events) = ended(&world, &Mute(world.clone()), steps, twice);
    assert_eq!(ending.outcome, RunOutcome::Stopped, "{ending:?}\n{:#?}", &events[1..]);
    let told = "the run was interrupted\nPending cleanup: start etcd on etcd-2\n";
    assert!(ending.text().starts_with(told), "{ending:?}");
    assert!(ending.text().contains("hosts stay locked"), "{ending:?}");
    assert!(ending.hint.to_string().starts_with("continue with: etcdops resume "), "{ending:?}");
}

#[test]
fn ctrl_c_does_not_hide_a_failed_call() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    let steps =
        "  - {id: run, hosts: [etcd-1, etcd-2], at_once: 1, do: {host.run: {argv: [knock, /dev/tcp/, etcd-3, '1']}}}";
    let once = |kind: &EventKind| u8::from(matches!(kind, EventKind::CallStarted { .. }));
    let (ending, events) = ended(&world, &world, steps, once);
    assert_eq!(ending.outcome, RunOutcome::Failed, "{ending:?}\n{:#?}", &events[1..]);
    let end = events.iter().find_map(|event| match &event.kind {
        EventKind::StepEnded { outcome, .. } => Some(*outcome),
        _ => None,
    });
    assert_eq!(end, Some(Outcome::Failed));
}

#[test]
fn resume_starts_etcd_again_if_it_has_exited() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    let restarted = |kind: &EventKind| matches!(kind, EventKind::StepEnded { step, .. } if step.ends_with("restart"));
    let kept = killed_behind(&world, &plan, restarted);
    let first = plan.steps.iter().find(|step| step.path.ends_with("restart")).unwrap();
    let host = first.calls[0].host.as_deref().unwrap();
    world.stop_etcd(host);

    let ending = carried_out(&world, &plan, &kept).unwrap();
    let events = kept.events.lock().unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}\n{:#?}", &events[1..]);
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

/// A copy of the data of a stopped etcd.
const COLD: &str = "  \
  - {id: hand_over, do: {leader.move: {away_from: etcd-2}}}
  - {id: stop, hosts: [etcd-2], do: {service.stop: {}}}
  - {id: copy, hosts: [etcd-2], do: {host.run: {script: cp -a /var/lib/etcd/default /srv, repeatable: true}}}
  - {id: start, hosts: [etcd-2], do: {service.start: {}}}";

#[test]
fn resume_stops_etcd_again_if_it_was_started() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = trial(&world, COLD);
    let stopped = |kind: &EventKind| matches!(kind, EventKind::StepEnded { step, .. } if step == "stop");
    let kept = killed_behind(&world, &plan, stopped);
    world.start_etcd("etcd-2");
    world.advance(Duration::from_secs(30));

    let ending = carried_out(&world, &plan, &kept).unwrap();
    let events = kept.events.lock().unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}\n{:#?}", &events[1..]);
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

#[test]
fn step_on_the_data_directory_fails_if_etcd_was_started() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = trial(&world, COLD);
    let told = told(&world, &plan, At::Begins("copy"), |world| {
        world.start_etcd("etcd-2");
        world.advance(Duration::from_secs(5));
    });
    assert_eq!(told.ending.outcome, RunOutcome::Failed, "{:?}", told.ending);
    let (reason, _) = told.failed.unwrap();
    assert!(reason.contains("etcd-2: may still be running: unit is active"), "{reason}");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

/// Goes on when etcd-2 has come back without its disk: etcd is not started there, and it is said why.
#[track_caller]
fn is_not_started_empty(world: &World, plan: &Plan, kept: &KeptJournal) {
    world.stop_etcd("etcd-2");
    world.wipe_data("etcd-2");
    let starts = world.start_count("etcd-2");
    let ending = carried_out(world, plan, kept).unwrap();
    let events = kept.events.lock().unwrap();
    assert_ne!(ending.outcome, RunOutcome::Done, "{:#?}", &events[1..]);
    assert_eq!(world.start_count("etcd-2"), starts, "{ending:?}\n{:#?}", &events[1..]);
    let reason = events.iter().any(|record| match &record.kind {
        EventKind::CallEnded { end: CallEnd::Failed { why: reason, .. }, .. } => {
            reason.starts_with("a safety check failed before this step: etcd-2 has no data in ")
        }
        _ => false,
    });
    assert!(reason, "{:#?}", &events[1..]);
}

#[test]
fn resume_does_not_start_etcd_without_its_data() {
    let stopped = || {
        let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
        world.allow_quorum_loss();
        for host in ["etcd-1", "etcd-2", "etcd-3"] {
            world.stop_etcd(host);
        }
        let plan = planned(&world, &cluster, "start", &restart_all()).unwrap_or_else(|reason| panic!("{reason:#?}"));
        (world, plan)
    };
    // Started before, and not yet.
    let (world, plan) = stopped();
    let started = |kind: &EventKind| matches!(kind, EventKind::CallEnded { host: Some(host), .. } if host == "etcd-3");
    is_not_started_empty(&world, &plan, &killed_behind(&world, &plan, started));
    let (world, plan) = stopped();
    let first = |kind: &EventKind| matches!(kind, EventKind::CallStarted { .. });
    is_not_started_empty(&world, &plan, &killed_behind(&world, &plan, first));
}

#[test]
fn offline_backup_does_not_start_etcd_without_its_data() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let host = BTreeMap::from([("host".to_owned(), json!("etcd-2"))]);
    let plan = planned(&world, &cluster, "backup-offline", &host).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let copied =
        |kind: &EventKind| matches!(kind, EventKind::StepEnded { step, .. } if step == "host_work/stopped/take");
    is_not_started_empty(&world, &plan, &killed_behind(&world, &plan, copied));
}

/// Waits for what nobody does, and fails.
const VAIN: &str = "\n  - {id: vain, do: {wait: {}}, expect: [{service: {on: etcd-3, running: RUNS}}], within: 1s}";

#[test]
fn failed_run_keeps_the_lock_only_while_it_has_a_hold() {
    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    let write = "  - {id: write, hosts: [etcd-2], do: {file.write: {path: /etc/motd, content: ill}}}";
    let (ending, _) = ended(&world, &world, &format!("{write}{}", VAIN.replace("RUNS", "false")), |_| 0);
    assert_eq!(ending.outcome, RunOutcome::Failed, "{ending:?}");
    assert_eq!(world.markers(), Vec::<String>::new());

    let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
    let stop = "  - {id: hand_over, do: {leader.move: {away_from: etcd-2}}}
  - {id: stop, hosts: [etcd-2], do: {service.stop: {fence: true}}}";
    let (ending, _) =
        ended(&world, &world, &format!("{stop}{}", VAIN.replace("etcd-3", "etcd-2").replace("RUNS", "true")), |_| 0);
    assert_eq!(ending.outcome, RunOutcome::Failed, "{ending:?}");
    assert_eq!(world.markers().len(), 3);
    for part in
        ["etcdops resume ", "hosts stay locked", "etcdops runs abandon ", "etcd is stopped and fenced on etcd-2"]
    {
        assert!(ending.text().contains(part), "no `{part}` in: {ending:?}");
    }
}
