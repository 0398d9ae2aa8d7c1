//! Helpers that inject a fault at a given point of a run.

use super::*;
use etcdops::engine::event::CallEnd;

/// When something happens in the world: a step begins, or it is waited for what must follow it.
#[derive(Clone, Copy)]
pub(super) enum At {
    Begins(&'static str),
    Waits(&'static str),
}

/// Lets it happen, once.
#[derive(Clone)]
struct Then {
    kept: KeptJournal,
    world: World,
    at: At,
    hand: fn(&World),
    happened: Arc<AtomicUsize>,
}

impl Then {
    fn happens(&self) {
        if self.happened.fetch_add(1, Ordering::SeqCst) == 0 {
            (self.hand)(&self.world);
        }
    }
}

impl Journal for Then {
    fn append(&mut self, record: &Record) -> Result<(), JournalError> {
        if let (EventKind::StepStarted { step, .. }, At::Begins(wanted)) = (&record.kind, self.at)
            && step.ends_with(wanted)
        {
            self.happens();
        }
        self.kept.append(record)
    }
}

impl Renderer for Then {
    fn show(&mut self, event: &Event) {
        if let (EventKind::Waiting { step, text, .. }, At::Waits(wanted)) = (&event.kind, self.at)
            && step == wanted
            && text.contains("etcd-4 has not started")
        {
            self.happens();
        }
    }
}

/// One run, and what it came to.
pub(super) struct Told {
    pub(super) ending: RunResult,
    pub(super) seconds: i64,
    /// Why the last call failed, and what to do.
    pub(super) failed: Option<(String, Option<String>)>,
}

pub(super) fn told(world: &World, plan: &Plan, at: At, hand: fn(&World)) -> Told {
    let kept = KeptJournal::until(usize::MAX);
    let interrupt = Interrupt::default();
    let before = world.now();
    let run = async {
        let confirmation = confirm_plan(plan, &State::default(), &Nobody, true).await.unwrap();
        let then = Then { kept: kept.clone(), world: world.clone(), at, hand, happened: Arc::default() };
        let means = RunContext {
            transport: world,
            journal: Box::new(then.clone()),
            renderer: Box::new(then),
            interrupt: &interrupt,
            operator: operator(),
        };
        begin_run(&confirmation, means).await
    };
    let ending = world.drive(run).unwrap();
    let failed = kept.events.lock().unwrap().iter().rev().find_map(|record| match &record.kind {
        EventKind::CallEnded { end: CallEnd::Failed { why: reason, hint, .. }, .. } => {
            Some((reason.clone(), hint.as_ref().map(ToString::to_string)))
        }
        _ => None,
    });
    Told { ending, seconds: world.now().duration_since(before).as_secs(), failed }
}

#[track_caller]
pub(super) fn is_done(told: &Told) {
    let (ending, failed) = (&told.ending, &told.failed);
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?} {failed:?}");
}
