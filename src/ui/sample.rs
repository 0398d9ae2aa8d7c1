//! The record of a run, for the tests of views.

use serde_json::Value;

use crate::engine::event::{CallEnd, Event, EventKind, Operator, Outcome, RunOutcome};
pub(super) use crate::engine::plan::sample::{call, cluster, plan, step};

fn operator() -> Operator {
    Operator { who: "ada@bastion-1".to_owned(), machine: "5f1c".to_owned(), pid: 4242, pid_started: 1 }
}

fn step_started(step: &str) -> EventKind {
    EventKind::StepStarted { step: step.to_owned() }
}

fn call_started(step: &str, host: Option<&str>) -> EventKind {
    EventKind::CallStarted { step: step.to_owned(), host: host.map(str::to_owned), attempt: 1, before: Value::Null }
}

fn call_ended(step: &str, host: Option<&str>, end: CallEnd) -> EventKind {
    EventKind::CallEnded { step: step.to_owned(), host: host.map(str::to_owned), end }
}

fn done(already: bool) -> CallEnd {
    CallEnd::Done { output: Value::Null, already }
}

/// The record of a run that failed in its third step.
pub(super) fn events() -> Vec<Event> {
    let leader = "restart[etcd-2]/leader";
    let stop = "restart[etcd-2]/stop";
    let start = "restart[etcd-2]/start";
    let on = Some("etcd-2");
    let waiting =
        |text: &str| EventKind::Waiting { step: start.to_owned(), host: on.map(str::to_owned), text: text.to_owned() };

    let kinds = vec![
        (
            0,
            EventKind::Created {
                schema: "etcdops/journal/v3".to_owned(),
                plan: Box::new(plan()),
                hash: "3f2a".to_owned(),
                operator: operator(),
            },
        ),
        (1, EventKind::Confirmed { hash: "3f2a".to_owned(), how: "typed y".to_owned(), from: 0 }),
        (
            2,
            EventKind::Locked {
                hosts: ["etcd-1", "etcd-2", "etcd-3"].map(str::to_owned).to_vec(),
                unreachable: Vec::new(),
            },
        ),
        (3, step_started(leader)),
        (4, call_ended(leader, None, done(true))),
        (4, EventKind::StepEnded { step: leader.to_owned(), outcome: Outcome::Done }),
        (5, step_started(stop)),
        (5, call_started(stop, on)),
        (7, call_ended(stop, on, done(false))),
        (8, step_started(start)),
        (8, call_started(start, on)),
        (10, waiting("the unit is activating")),
        (19, waiting("the unit is activating; waits for quorum")),
        (20, waiting("the unit is activating; waits for quorum")),
        (
            29,
            call_ended(
                start,
                on,
                CallEnd::failed(
                    "the unit ended with status 1: listen tcp 10.0.0.2:2380: bind: address already in use".to_owned(),
                    Some("`ss -ltnp` on etcd-2 shows who listens".into()),
                ),
            ),
        ),
        (29, EventKind::StepEnded { step: start.to_owned(), outcome: Outcome::Failed }),
        (
            30,
            EventKind::Ended {
                outcome: RunOutcome::Failed,
                text: "1 of 4 steps failed; `etcdops resume k3f9` carries on".to_owned(),
            },
        ),
    ];

    let began: jiff::Timestamp = "2026-11-20T13:04:00Z".parse().expect("it is a time");
    kinds
        .into_iter()
        .zip(1..)
        .map(|((second, kind), seq)| Event { seq, at: began + jiff::SignedDuration::from_secs(second), kind })
        .collect()
}
