//! Two operators who start a recovery of one cluster at the same time: exactly one continues, and the other one learns the name.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::world::Ending as End;
use etcdops::cluster::version::Version;
use etcdops::engine::event::{EventKind, RunOutcome};
use etcdops::engine::runbook::catalogue::Catalogue;

use super::harness::{OPERATORS, Record, agreed, both};
use super::scenarios::{self, Clusters, Outline};

const VERSION: Version = Version::new(3, 5, 35);

/// The delay of the second one.
const LATER: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(40), Duration::from_millis(700), Duration::from_secs(5)];

/// When the last record of this kind was kept.
fn last(record: &Record, wanted: fn(&EventKind) -> bool) -> Option<jiff::Timestamp> {
    let events = record.events();
    let found = events.iter().rev().find(|event| wanted(&event.kind));
    found.map(|event| event.at)
}

#[test]
fn of_two_recoveries_at_once_exactly_one_continues() {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    let wanted = |scenario: &Outline| {
        scenario.name.starts_with("recover-") && scenario.version == VERSION && scenario.size == 3 && !scenario.refused
    };
    let all = scenarios::build(&catalogue, Clusters::All, wanted);
    let mut together = BTreeSet::new();
    for scenario in &all {
        for later in LATER {
            let world = scenario.world.fork();
            world.allow_quorum_loss();
            let plans = [1, 2].map(|attempt| scenario.job().plan(&world, attempt).unwrap());
            let consents = plans.each_ref().map(agreed);
            let records = [Record::default(), Record::default()];
            let endings = both(&world, &consents, &records, later).expect("nobody kills them");
            let told = |place: usize| format!("{scenario}, {later:?} later: {endings:#?}\n{}", records[place].text());
            let broken = world.check_end(End::Done, scenario.kept);
            assert_eq!(broken, Vec::<String>::new(), "{}", told(0));
            let done = endings.each_ref().map(|ending| ending.outcome == RunOutcome::Done);
            assert!(done[0], "{}", told(0));
            if done[1] {
                // One after the other: it has found nothing to do.
                let worked = last(&records[0], |kind| matches!(kind, EventKind::StepEnded { .. }));
                let locked = last(&records[1], |kind| matches!(kind, EventKind::Locked { .. }));
                assert!(locked >= worked, "{}", told(1));
                continue;
            }
            let loser = &endings[1];
            assert_eq!(loser.outcome, RunOutcome::Refused, "{}", told(1));
            assert!(loser.text().contains("nothing was changed"), "{}", told(1));
            let ended = records.each_ref().map(|record| last(record, |_| true));
            if ended[1] < ended[0] {
                let names = loser.text().contains(OPERATORS[0]) && loser.text().contains(plans[0].run.as_str());
                assert!(names, "{}", told(1));
                together.insert(scenario.name.clone());
            }
        }
    }
    for name in ["recover-from-backup", "recover-from-survivor"] {
        assert!(together.contains(name), "{name} was never carried out twice at a time");
    }
}
