//! Two operators start a recovery of the same cluster at once. Exactly one run proceeds, and the other is refused with
//! the name of the first operator.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::world::RunStatus;
use etcdops::cluster::version::Version;
use etcdops::engine::event::{EventKind, RunOutcome};
use etcdops::engine::runbook::catalogue::Catalogue;

use super::harness::{MemoryJournal, OPERATORS, auto_confirm, run_concurrently};
use super::scenarios::{self, Clusters, Outline};

const VERSION: Version = Version::new(3, 5, 35);

/// How much later the second run starts.
const DELAYS: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(40), Duration::from_millis(700), Duration::from_secs(5)];

/// The time of the last matching record.
fn last_record_time(journal: &MemoryJournal, wanted: fn(&EventKind) -> bool) -> Option<jiff::Timestamp> {
    let events = journal.events();
    let found = events.iter().rev().find(|event| wanted(&event.kind));
    found.map(|event| event.at)
}

#[test]
fn only_one_of_two_concurrent_recoveries_proceeds() {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    let wanted = |scenario: &Outline| {
        scenario.name.starts_with("recover-") && scenario.version == VERSION && scenario.size == 3 && !scenario.refused
    };
    let all = scenarios::build(&catalogue, Clusters::All, wanted);
    let mut overlapped = BTreeSet::new();

    for scenario in &all {
        for delay in DELAYS {
            let world = scenario.world.fork();
            world.allow_quorum_loss();
            let plans = [1, 2].map(|attempt| scenario.job().plan(&world, attempt).unwrap());
            let confirmations = plans.each_ref().map(auto_confirm);
            let journals = [MemoryJournal::default(), MemoryJournal::default()];
            let results = run_concurrently(&world, &confirmations, &journals, delay).expect("the runs are not killed");

            let context =
                |index: usize| format!("{scenario}, {delay:?} later: {results:#?}\n{}", journals[index].text());
            let violations = world.check_final_state(RunStatus::Done, scenario.kept_overrides);
            assert_eq!(violations, Vec::<String>::new(), "{}", context(0));

            let done = results.each_ref().map(|result| result.outcome == RunOutcome::Done);
            assert!(done[0], "{}", context(0));
            if done[1] {
                // The runs did not overlap, and the second one had nothing left to do.
                let last_step_ended =
                    last_record_time(&journals[0], |kind| matches!(kind, EventKind::StepEnded { .. }));
                let locked = last_record_time(&journals[1], |kind| matches!(kind, EventKind::Locked { .. }));
                assert!(locked >= last_step_ended, "{}", context(1));
                continue;
            }

            let loser = &results[1];
            assert_eq!(loser.outcome, RunOutcome::Refused, "{}", context(1));
            assert!(loser.text().contains("nothing was changed"), "{}", context(1));
            let ended = journals.each_ref().map(|journal| last_record_time(journal, |_| true));
            if ended[1] < ended[0] {
                let names_winner = loser.text().contains(OPERATORS[0]) && loser.text().contains(plans[0].run.as_str());
                assert!(names_winner, "{}", context(1));
                overlapped.insert(scenario.name.clone());
            }
        }
    }

    for name in ["recover-from-backup", "recover-from-survivor"] {
        assert!(overlapped.contains(name), "the two runs of {name} never overlapped");
    }
}
