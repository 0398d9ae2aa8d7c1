//! A run is adopted while its first process still lives.

use super::*;
use etcdops::engine::run::begin::continue_in_process;
use etcdops::engine::run::confirmation::{QuestionKind, list_questions};

/// One life of a run under this process number.
fn live(world: &World, plan: &Plan, kept: &KeptJournal, (pid, same): (u32, bool)) -> Option<RunResult> {
    let interrupt = Interrupt::default();
    let run = async {
        let confirmation = confirm_plan(plan, &State::default(), &Nobody, true).await.unwrap();
        let means = RunContext {
            transport: world,
            journal: Box::new(kept.clone()),
            renderer: Box::new(Silent),
            interrupt: &interrupt,
            operator: Operator { who: format!("op@bastion-{pid}"), pid, ..operator() },
        };
        let events = kept.events.lock().unwrap().clone();
        match (events.is_empty(), same) {
            (true, _) => begin_run(&confirmation, means).await,
            (false, true) => continue_in_process(&confirmation, &events, means).await,
            (false, false) => resume_run(&confirmation, &events, None, means).await,
        }
    };
    let driven = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| world.drive(run)));
    driven.ok().flatten()
}

#[test]
fn first_process_stops_before_its_next_change_and_names_the_adopter() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    let mut first = KeptJournal::until(usize::MAX);
    live(&world.fork(), &plan, &first, (1, false)).unwrap();
    // The first process is about to make its second restart.
    let second_restart =
        |record: &Record| matches!(&record.kind, EventKind::StepStarted { step } if step.ends_with("restart"));
    let places: Vec<usize> = {
        let events = first.events.lock().unwrap();
        let numbered = events.iter().enumerate();
        numbered.filter(|(_, record)| second_restart(record)).map(|(at, _)| at).collect()
    };
    first = KeptJournal { events: Arc::default(), most: places[1] };
    assert!(live(&world, &plan, &first, (1, false)).is_none(), "it is made to wait");
    world.clear_kill();
    first.most = usize::MAX;

    let mut second =
        KeptJournal { events: Arc::new(Mutex::new(first.events.lock().unwrap().clone())), most: places[1] + 6 };
    assert!(live(&world, &plan, &second, (2, false)).is_none(), "it is killed as well");
    world.clear_kill();

    let (starts, markers) = (world.start_count("etcd-2"), world.markers());
    let ending = live(&world, &plan, &first, (1, true)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Stopped, "{ending:?}");
    assert!(ending.text().contains("op@bastion-2 took over this run"), "{ending:?}");
    assert_eq!((world.start_count("etcd-2"), world.markers()), (starts, markers));

    second.most = usize::MAX;
    let ending = live(&world, &plan, &second, (3, false)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert_eq!(world.markers(), Vec::<String>::new());
    assert_eq!(world.check_invariants(), Vec::<String>::new());

    // A process that comes too late finds the run finished.
    let ending = live(&world, &plan, &first, (1, true)).unwrap();
    assert!(ending.text().contains("lock on etcd-1 is gone"), "{ending:?}");
    assert_ne!(ending.outcome, RunOutcome::Done);
}

#[test]
fn plan_cannot_be_started_twice_concurrently() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let plan = planned(&world, &cluster, "restart", &restart_all()).unwrap();
    let first = KeptJournal::until(6);
    assert!(live(&world, &plan, &first, (1, false)).is_none(), "it is made to wait");
    world.clear_kill();
    let markers = world.markers();
    assert_eq!(markers.len(), 3, "{markers:?}");

    let second = KeptJournal::until(usize::MAX);
    let ending = live(&world, &plan, &second, (2, false)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Refused, "{ending:?}");
    assert!(ending.text().contains("started by op@bastion-1 at"), "{ending:?}");
    assert_eq!(world.markers(), markers);
}

/// An administrator of a host can write steps into its copy that no question would mention.
#[test]
fn tampered_adopted_plan_still_needs_the_typed_confirmation() {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    let accept = ["quorum".to_owned()];
    let honest = accepting(&world, &cluster, ("stop", &restart_all()), &accept).unwrap();
    let mut copy = honest.clone();
    for step in &mut copy.steps {
        step.title = Some("Have a look".to_owned());
        step.outage = None;
        step.model_after.clone_from(&step.model_before);
    }
    copy.summary.downtime = Some("none".to_owned());
    copy.summary.phases.iter_mut().for_each(|phase| phase.title = "Have a look".to_owned());
    assert!(honest.steps.iter().any(|step| step.outage.is_some()));
    assert_eq!(copy.regenerate_descriptions(), honest.regenerate_descriptions());
    let asked = list_questions(&copy.regenerate_descriptions().unwrap(), &State::default());
    let typed = QuestionKind::TypedPlan(cluster.name.clone());
    assert!(asked.iter().any(|question| question.kind == typed), "{asked:#?}");
}
