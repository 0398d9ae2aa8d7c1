//! The screen of every built-in runbook: plan, question, progress and result, from a run in the simulated world.

use std::collections::BTreeMap;
use std::path::Path;

use etcdops::base::id::RunId;
use etcdops::engine::event::Event;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::confirmation::{self, QuestionKind};
use etcdops::engine::run::state::State;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::session::act::closing::observe_after_run;
use etcdops::transport::Transport;
use etcdops::ui::closing::{self, Closing};
use etcdops::ui::paint::Paint;
use etcdops::ui::plan_view::{QuestionText, View, short};
use etcdops::ui::prompt::render_prompt_line;
use etcdops::ui::screen::Screen;
use etcdops::ui::{OutputOptions, Ui, live};

use crate::sim::safety::harness::{Interruption, MemoryJournal, auto_confirm, is_done, run_or_resume as run};
use crate::sim::safety::scenarios::{self, Clusters, Scenario};

const COLUMNS: usize = 80;
const MAX_LINES: usize = 40;
const MAX_PHASES: usize = 7;

/// Runbooks whose command prints a table instead of a run.
const WITHOUT_SCREEN: [&str; 1] = ["debug-log-status"];

/// The first scenario of each runbook has a golden file. These have one too.
const MORE_SCREENS: [(&str, &str, &str); 8] = [
    ("migrate-v2", "that drops the data", "migrate-v2-drop"),
    ("replace-member", "whose data is lost, on its own host", "replace-member-same-host"),
    ("replace-member", "that is alive, on another host", "replace-member-healthy"),
    ("remove-member", "that is dead", "remove-member-unreachable"),
    ("recover-from-backup", "when all data is gone", "recover-from-backup-total-loss"),
    ("recover-from-backup", "over a slow link", "recover-from-backup-slow-link"),
    ("recover-from-survivor", "of three, the data of two lost", "recover-from-survivor-rejoin"),
    ("upgrade", "from 3.6 to 3.7", "upgrade-one-version"),
];

#[test]
fn every_runbook_has_one_question_and_a_short_screen() {
    let catalogue = Catalogue::open(Path::new("/nonexistent/etcdops/runbooks")).unwrap();
    let mut all =
        scenarios::build(&catalogue, Clusters::Typical, |it| !it.refused && !WITHOUT_SCREEN.contains(&it.name));
    for scenario in &mut all {
        // The sweep turns the backup off to save time. Operators get the default.
        scenario.parameters.remove("take_backup");
    }

    let (mut golden, mut faults) = (BTreeMap::new(), Vec::new());
    for scenario in &all {
        let (plan, screen) = run_scenario(scenario);
        let found = faults_of(&plan, &screen);
        if !found.is_empty() {
            faults.push(format!("{scenario}: {}\n{screen}", found.join("; ")));
        }
        let listed = MORE_SCREENS.iter().find(|(name, label, _)| scenario.name == *name && scenario.label == *label);
        golden.entry(listed.map_or(scenario.name.as_str(), |(_, _, file)| file)).or_insert(screen);
    }

    for (name, screen) in &golden {
        insta::with_settings!({ omit_expression => true }, { insta::assert_snapshot!(*name, screen) });
    }
    assert!(MORE_SCREENS.iter().all(|(_, _, file)| golden.contains_key(file)), "{:?}", golden.keys());
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

/// Plans and runs a scenario, and returns what the operator sees.
fn run_scenario(scenario: &Scenario) -> (Plan, String) {
    let world = scenario.world.fork();
    let id = RunId::from_parts(world.now(), 1);
    let plan = scenario.job().plan_run(&world, &id).unwrap_or_else(|refusals| panic!("{scenario}: {refusals:?}"));
    if plan.steps.iter().any(|step| step.outage.is_some()) {
        world.allow_quorum_loss();
    }
    let journal = MemoryJournal::default();
    let ending = run(&world, &auto_confirm(&plan), &journal, Interruption::None);
    assert!(is_done(ending.as_ref()), "{scenario}: {ending:?}");
    let events: Vec<Event> = journal.events().iter().map(|record| (**record).clone()).collect();

    let (ui, captured) = Ui::captured(OutputOptions::default(), Screen::plain(COLUMNS));
    let mut renderer = live::create_renderer(&ui, &[]);
    for event in &events {
        renderer.show(event);
    }
    let observed = world.drive(observe_after_run(&plan, &world)).unwrap();
    let health = plan.locks_hosts().then(|| closing::describe_health(&plan.cluster.name, &observed));
    let closing = Closing { plan: &plan, took: closing::measure_elapsed(&events), health: health.as_deref() };
    let result: Vec<String> = closing.render_head(&ui, &events).into_iter().chain(closing.render_tail(&ui)).collect();

    let screen = format!("{}{}{}", before_the_run(&plan), captured.stdout(), result.join("\n"));
    (plan, screen)
}

/// The plan and its answered question.
fn before_the_run(plan: &Plan) -> String {
    if !plan.changes_anything() {
        return String::new();
    }
    let mut screen =
        short::render(plan, &View::new(COLUMNS, Paint::PLAIN), QuestionText::FirstSentence).trim_end().to_owned();
    for question in confirmation::list_questions(plan, &State::default()) {
        let response = match &question.kind {
            QuestionKind::YesNo | QuestionKind::Plan => "y",
            QuestionKind::Typed(name) | QuestionKind::TypedPlan(name) => name,
        };
        screen.push_str(&format!("\n\n{}{response}", render_prompt_line(&question)));
    }
    screen + "\n\n"
}

fn faults_of(plan: &Plan, screen: &str) -> Vec<String> {
    let mut faults = Vec::new();
    let questions = confirmation::list_questions(plan, &State::default()).len();
    if questions != usize::from(plan.changes_anything() && !plan.only_adds_backup()) {
        faults.push(format!("{questions} questions"));
    }
    let phases = plan.summary.phases.len();
    if plan.changes_anything() && !(1..=MAX_PHASES).contains(&phases) {
        faults.push(format!("{phases} phases"));
    }
    let lines = screen.lines().count();
    if lines > MAX_LINES {
        faults.push(format!("{lines} lines"));
    }
    // A command stays on one line, so that it can be pasted.
    let wide = screen.lines().filter(|line| line.chars().count() > COLUMNS && !line.contains("etcdops "));
    faults.extend(wide.map(|line| format!("too wide: {line}")));

    // An ID that is an ordinary word, such as `restart`, cannot be told from that word.
    let paths = plan.steps.iter().map(|step| step.path.as_str());
    let names = paths.clone().chain(paths.flat_map(|path| path.split('/')));
    let internal = names.filter(|name| name.contains(['/', '_', '[']) && screen.contains(name));
    faults.extend(internal.map(|name| format!("internal name `{name}`")));
    faults
}
