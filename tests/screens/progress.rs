//! Runs that fail, are interrupted or are resumed, and their records.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use etcdops::base::duration::Span;
use etcdops::base::id::RunId;
use etcdops::cluster::observed::LastKnownState;
use etcdops::engine::event::{Event, EventKind, Operator, Renderer, RunOutcome};
use etcdops::engine::plan::request::Request;
use etcdops::engine::plan::summary::{NextStep, Phase};
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::begin::{RunContext, begin_run, resume_run};
use etcdops::engine::run::confirmation::confirm_plan;
use etcdops::engine::run::interrupt::Interrupt;
use etcdops::engine::run::journal::{Journal, JournalError, Record};
use etcdops::engine::run::prepare::prepare_plan;
use etcdops::engine::run::state::State;
use etcdops::engine::run::store::StoredRun;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::observe::{Depth, observe};
use etcdops::session::act::closing::failure_from_ending;
use etcdops::session::runs::advise_after_run;
use etcdops::ui::closing::{self, Closing};
use etcdops::ui::prompt::Prompt;
use etcdops::ui::report::{self, ReportForm};
use etcdops::ui::screen::Screen;
use etcdops::ui::{OutputOptions, Ui, live, runs_view};

use crate::world::World;

/// Step 2 stops etcd-2, step 4 waits for it, and step 5 starts it again in any case.
const MAINTENANCE: &str = r"
title: Service etcd-2
steps:
  - {id: hand_over, do: {leader.move: {away_from: etcd-2}}}
  - id: stopped
    hosts: [etcd-2]
    hold: {service.stop: {start_again_after: 2h}}
    steps:
      - {id: write, hosts: [etcd-2], do: {file.write: {path: /etc/serviced, content: done}}}
      - {id: quorum, do: {wait: {}}, expect: [{cluster: {quorum: true}}], within: 20s}
  - {id: note, do: {note: {text: The disk of etcd-2 was not checked.}}}
  - {id: healthy, do: {wait: {}}, expect: [{cluster: {healthy: true}}], within: 20s}
";

const FROZEN: &str = r"
title: Stop etcd-2 for a moment
steps:
  - id: frozen
    hosts: [etcd-1, etcd-2, etcd-3]
    hold: {config.freeze: {at_most: 8h}}
    steps:
      - {id: hand_over, do: {leader.move: {away_from: etcd-2}}}
      - id: stopped
        hosts: [etcd-2]
        hold: {service.stop: {start_again_after: 2h}}
        steps:
          - {id: quorum, do: {wait: {}}, expect: [{cluster: {quorum: true}}], within: 20s}
";

#[derive(Clone, Default)]
struct Records(Arc<Mutex<Vec<Record>>>);

impl Journal for Records {
    fn append(&mut self, record: &Record) -> Result<(), JournalError> {
        self.0.lock().unwrap().push(record.clone());
        Ok(())
    }
}

/// Calls `meddle` with the path of each step that starts.
struct Meddling<'a> {
    inner: Box<dyn Renderer>,
    meddle: &'a (dyn Fn(&str, &Interrupt) + Sync),
    interrupt: &'a Interrupt,
}

impl Renderer for Meddling<'_> {
    fn show(&mut self, event: &Event) {
        self.inner.show(event);
        if let EventKind::StepStarted { step } = &event.kind {
            (self.meddle)(step, self.interrupt);
        }
    }
}

struct Run {
    world: World,
    plan: Plan,
    records: Records,
}

impl Run {
    fn without_phases() -> Self {
        Self::of("service", &BTreeMap::new())
    }

    fn of(name: &str, parameters: &BTreeMap<String, serde_json::Value>) -> Self {
        let builder = World::of("3.5.30".parse().unwrap(), 3);
        let (world, cluster) = if name == "frozen" { builder.agent() } else { builder }.build();
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("service.yaml"), MAINTENANCE).unwrap();
        std::fs::write(directory.path().join("frozen.yaml"), FROZEN).unwrap();
        let catalogue = Catalogue::open(directory.path()).unwrap();
        let document = catalogue.load(name).unwrap();
        let request = Request {
            name,
            runbook: &document.runbook,
            includes: &|name: &str| Ok(catalogue.load(name).unwrap().runbook.clone()),
            cluster: &cluster,
            parameters,
            run: &RunId::from_parts("2026-11-20T12:00:00Z".parse().unwrap(), 7),
            dead: &[],
            remembered: &LastKnownState::default(),
            is_urgent: false,
            accept: &[],
        };
        let plan = *world.drive(prepare_plan(&request, &world)).unwrap().unwrap();
        Self { world, plan, records: Records::default() }
    }

    fn with_phases() -> Self {
        let mut run = Self::without_phases();
        let phase = |[title, running, done]: [&str; 3], steps| Phase {
            title: title.to_owned(),
            running: running.to_owned(),
            done: done.to_owned(),
            steps,
        };
        let summary = &mut run.plan.summary;
        summary.phases = vec![
            phase(["Stop etcd-2", "Stopping etcd-2", "Stopped etcd-2"], 0..2),
            phase(["Service etcd-2", "Servicing etcd-2", "Serviced etcd-2"], 2..4),
            phase(["Start etcd-2", "Starting etcd-2", "Started etcd-2"], 4..7),
        ];
        summary.result = Some("Serviced etcd-2".to_owned());
        summary.next_steps = vec![
            NextStep { text: "Check the disk of etcd-2.".to_owned(), command: None },
            NextStep { text: "Take a backup".to_owned(), command: Some("etcdops backup".to_owned()) },
        ];
        run
    }

    /// Starts or resumes the run, and returns its screen.
    fn screen(&self, meddle: &(dyn Fn(&str, &Interrupt) + Sync)) -> String {
        let (ui, captured) = Ui::captured(OutputOptions::default(), Screen::plain(80));
        let (world, plan, interrupt) = (&self.world, &self.plan, Interrupt::default());
        let (earlier, records) = (self.stored().events, self.records.0.lock().unwrap().clone());
        let ending = world.drive(async {
            let confirmation = confirm_plan(plan, &State::default(), &Prompt::new(&ui), true).await.unwrap();
            let context = RunContext {
                transport: world,
                journal: Box::new(self.records.clone()),
                renderer: Box::new(Meddling {
                    inner: live::create_renderer(&ui, &earlier),
                    meddle,
                    interrupt: &interrupt,
                }),
                interrupt: &interrupt,
                operator: Operator { who: "ops@bastion".to_owned(), machine: "m".to_owned(), pid: 1, pid_started: 1 },
            };
            if records.is_empty() {
                begin_run(&confirmation, context).await
            } else {
                resume_run(&confirmation, &records, None, context).await
            }
        });
        let (ending, name) = (ending.unwrap(), plan.cluster.name.as_str());
        let observed = world.drive(observe(&plan.cluster, world, Span::seconds(2), Depth::Brief)).unwrap();
        if ending.outcome == RunOutcome::Done {
            let (took, health) =
                (closing::measure_elapsed(&self.stored().events), closing::describe_health(name, &observed));
            ui.event(&Closing { plan, took, health: Some(&health) }.render(&ui));
        } else {
            let failure = failure_from_ending(ending, Some((name, &observed)));
            advise_after_run(failure, &self.stored()).show(&ui);
        }
        format!("{}{}", captured.stdout(), captured.stderr())
    }

    /// etcd-3 loses power while etcd-2 is stopped and started, so the last wait fails.
    fn fail(&self) -> String {
        self.screen(&|step, _| {
            if step == "healthy" {
                self.world.power_off("etcd-3");
            }
        })
    }

    fn interrupt(&self) -> String {
        self.screen(&|step, interrupt| {
            if step == "stopped/write" {
                interrupt.press();
            }
        })
    }

    fn stored(&self) -> StoredRun {
        let events: Vec<Event> = self.records.0.lock().unwrap().iter().map(|record| (**record).clone()).collect();
        let state = State::from_events(&self.plan, &events);
        StoredRun { id: self.plan.run.clone(), plan: self.plan.clone(), events, state, bytes: 0 }
    }

    fn shown(&self) -> String {
        let (ui, _) = Ui::captured(OutputOptions::default(), Screen::plain(80));
        report::record::render(&self.stored(), &ui)
    }
}

#[test]
fn a_run_without_phases_shows_each_step() {
    insta::assert_snapshot!(Run::without_phases().screen(&|_, _| {}));
}

#[test]
fn a_broken_promise() {
    let run = Run::of("restart", &BTreeMap::from([("hosts".to_owned(), "etcd-2,etcd-3".into())]));
    insta::assert_snapshot!(run.screen(&|step, _| {
        if step.ends_with("/back") {
            run.world.block_etcd_connections("etcd-2", "etcd-3");
        }
    }));
    insta::assert_snapshot!("broken_promise_runs_show", run.shown());
}

#[test]
fn a_failed_run() {
    let run = Run::with_phases();
    insta::assert_snapshot!("failed", run.fail());
    insta::assert_snapshot!("failed_runs_show", run.shown());
    let page = report::render(&run.stored(), ReportForm::Markdown);
    assert!(!page.split("## Plan").next().unwrap().contains("Take a backup"), "{page}");
}

#[test]
fn a_change_that_fails_before_it_is_made() {
    let run = Run::of("frozen", &BTreeMap::new());
    insta::assert_snapshot!(run.screen(&|step, _| {
        if step.starts_with("frozen/stopped") {
            run.world.allow_sudo("etcd-2", false);
        }
    }));
}

#[test]
fn an_interrupted_run_is_cleaned_up_and_resumed() {
    let run = Run::with_phases();
    insta::assert_snapshot!("interrupted", run.interrupt());
    insta::assert_snapshot!("resumed", run.screen(&|_, _| {}));
    insta::assert_snapshot!("resumed_runs_show", run.shown());
    let page = report::render(&run.stored(), ReportForm::Markdown);
    for part in
        ["### 2. Service etcd-2", "## Next steps\n\n1. Check the disk of etcd-2.\n2. Take a backup: etcdops backup"]
    {
        assert!(page.contains(part), "{part}: {page}");
    }
}

#[test]
fn runs_list() {
    let runs = [Run::with_phases(), Run::with_phases(), Run::with_phases()];
    runs[0].interrupt();
    runs[1].fail();
    runs[2].screen(&|_, _| {});
    let rows = runs.map(|run| runs_view::build_row(&run.stored()));
    let (ui, _) = Ui::captured(OutputOptions::default(), Screen::plain(80));
    insta::assert_snapshot!(runs_view::build_table(&rows).render(ui.paint(), Some(80)));
}
