//! Runs that finish, are killed and resumed, or cannot write their journal.

use super::*;
use etcdops::op;

#[test]
fn rolling_restart_of_three_members_succeeds() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let kept = KeptJournal::until(usize::MAX);
    let ending = carried_out(&world, &plan, &kept).unwrap();
    let events = kept.events.lock().unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}\n{events:#?}");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

#[test]
fn restart_resumes_after_a_kill_at_every_record() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    let whole = KeptJournal::until(usize::MAX);
    carried_out(&world.fork(), &plan, &whole).unwrap();
    let records = whole.events.lock().unwrap().len();
    for most in 1..records {
        let (world, _) = World::of("3.5.30".parse().unwrap(), 3).build();
        let mut kept = KeptJournal::until(most);
        assert!(carried_out(&world, &plan, &kept).is_none(), "killed at record {most}");
        kept.most = usize::MAX;
        world.clear_kill();
        let ending = carried_out(&world, &plan, &kept).unwrap();
        let events = kept.events.lock().unwrap();
        assert_eq!(ending.outcome, RunOutcome::Done, "killed at {most}: {ending:?}\n{:#?}", &events[1..]);
        assert_eq!(world.check_invariants(), Vec::<String>::new(), "killed at {most}");
    }
}

#[test]
fn a_host_that_another_tool_has_thawed_is_frozen_again_before_the_next_step() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).agent().build();
    let host = BTreeMap::from([("host".to_owned(), json!("etcd-1"))]);
    let plan = planned(&world, &cluster, "backup-offline", &host).unwrap_or_else(|reason| panic!("{reason:#?}"));
    let inside =
        |kind: &EventKind| matches!(kind, EventKind::StepEnded { step, .. } if step == "host_work/stopped/hold");
    let kept = killed_behind(&world, &plan, inside);
    let thaw = Call {
        to: CallTarget::Host { host: "etcd-1".to_owned(), op: op::Thaw.into(), tag: None },
        timeout: Span::seconds(10),
    };
    world.drive(world.perform(&thaw, &NoProgress)).unwrap().unwrap();

    let ending = carried_out(&world, &plan, &kept).unwrap();
    let events = kept.events.lock().unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}\n{:#?}", &events[1..]);
    let lost: Vec<&str> = events
        .iter()
        .filter_map(|record| match &record.kind {
            EventKind::HoldLost { step, .. } => Some(step.as_str()),
            _ => None,
        })
        .collect();
    assert_eq!(lost, ["host_work/hold"], "etcd stays stopped: that still holds");
    let attempts: Vec<u32> = events
        .iter()
        .filter_map(|record| match &record.kind {
            EventKind::CallStarted { step, attempt, .. } if step == "host_work/hold" => Some(*attempt),
            _ => None,
        })
        .collect();
    assert_eq!(attempts, [1, 2], "frozen again, under a number of its own");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

/// A disk that is full from a record on.
struct Full {
    kept: usize,
    most: usize,
    started: Arc<Mutex<usize>>,
}

impl Journal for Full {
    fn append(&mut self, record: &Record) -> Result<(), JournalError> {
        if self.kept >= self.most {
            return Err(JournalError::Other("no space left".to_owned()));
        }
        if matches!(record.kind, EventKind::CallStarted { .. }) {
            *self.started.lock().unwrap() += 1;
        }
        self.kept += 1;
        Ok(())
    }
}

/// The world, with the changes that steps make counted.
struct Counted {
    world: World,
    made: AtomicUsize,
}

impl Transport for Counted {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> transport::FutureReply<'a> {
        let change = match &call.to {
            CallTarget::Host { tag, .. } => tag.is_some(),
            other => other.is_change(),
        };
        self.made.fetch_add(usize::from(change), Ordering::SeqCst);
        self.world.perform(call, watch)
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(how_long)
    }
}

#[test]
fn no_change_is_made_if_the_journal_cannot_record_it() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    for most in 0..30 {
        let counted = Counted { world: world.fork(), made: AtomicUsize::new(0) };
        let started = Arc::default();
        let journal = Full { kept: 0, most, started: Arc::clone(&started) };
        let interrupt = Interrupt::default();
        let run = async {
            let confirmation = confirm_plan(&plan, &State::default(), &Nobody, true).await.unwrap();
            let means = RunContext {
                transport: &counted,
                journal: Box::new(journal),
                renderer: Box::new(Silent),
                interrupt: &interrupt,
                operator: operator(),
            };
            begin_run(&confirmation, means).await
        };
        let ending = counted.world.drive(run).unwrap();
        let started = *started.lock().unwrap();
        assert_eq!(counted.made.load(Ordering::SeqCst), started, "full after {most}: done and recorded differ");
        let expected = if started == 0 { RunOutcome::Refused } else { RunOutcome::InDoubt };
        assert_eq!(ending.outcome, expected, "full after {most}: {ending:?}");
        assert!(ending.text().contains("no space left"), "{ending:?}");
        assert!(counted.world.write(), "full after {most}: the cluster serves");
    }
}

#[test]
fn the_health_runbook_fails_if_a_member_is_down() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let including = [("ours", "title: Ours\nsteps: [{id: check, include: health}]")];
    let plan = planned_with_files(&world, &cluster, "ours", &including).unwrap();
    let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");

    world.stop_etcd("etcd-3");
    let plan = planned(&world, &cluster, "health", &BTreeMap::new()).unwrap();
    let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert!(ending.outcome == RunOutcome::Refused && ending.text().contains("etcd-3"), "{ending:?}");
}
