//! The short plan of every embedded runbook must list all losses, and fit on one screen.

use etcdops::cluster::version::Version;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::ui::paint::Paint;
use etcdops::ui::plan_view::{QuestionText, View, short};

use super::scenarios::{self, Clusters, Outline};

/// The limit for a plan for three members, at 80 columns.
const MAX_LINES: usize = 26;

fn unwrap_lines(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Splits each loss at its host name, because the plan merges the losses of several hosts into one sentence.
fn list_loss_fragments(plan: &Plan) -> Vec<String> {
    let calls = plan.steps.iter().flat_map(|step| &step.calls);
    let parts = calls.filter_map(|call| {
        let host = call.host.as_deref().unwrap_or("\0");
        let mut parts: Vec<String> = call.loses.as_deref()?.split(host).map(str::to_owned).collect();
        parts.extend(call.host.clone());
        Some(parts)
    });
    parts.flatten().collect()
}

#[test]
fn the_short_plan_has_every_loss_and_fits_on_a_screen() {
    let catalogue = Catalogue::open(std::path::Path::new("/nonexistent/etcdops/runbooks")).unwrap();
    let wanted = |it: &Outline| it.version == Version::new(3, 5, 35) && it.size <= 3 && !it.refused;
    let mut plan_count = 0;
    let mut line_count = 0;
    let mut violations = Vec::new();

    for scenario in scenarios::build(&catalogue, Clusters::All, wanted) {
        let planned = scenario.job().plan(&scenario.world.fork(), 1);
        let plan = planned.unwrap_or_else(|refusals| panic!("{scenario}: {refusals:#?}"));
        let text = short::render(&plan, &View::new(80, Paint::PLAIN), QuestionText::FirstSentence);
        println!("# {scenario}, {} steps\n{text}\n", plan.steps.len());

        let words = unwrap_lines(&text);
        let declared = plan.summary.warnings.iter().chain(&plan.summary.data_loss).chain(&plan.summary.downtime);
        let missing = declared.filter(|loss| !words.contains(&unwrap_lines(loss)));
        violations.extend(missing.map(|loss| format!("{scenario}: `{loss}` is not in\n{text}")));

        // A plan from a file has no phases, and shows what each step loses instead.
        let from_file = unwrap_lines(&short::render(
            &plan.regenerate_descriptions().unwrap(),
            &View::new(80, Paint::PLAIN),
            QuestionText::FirstSentence,
        ));
        let missing = list_loss_fragments(&plan).into_iter().filter(|loss| !from_file.contains(&unwrap_lines(loss)));
        violations.extend(missing.map(|loss| format!("{scenario}: `{loss}` is not in\n{from_file}")));

        if text.lines().count() > MAX_LINES || text.lines().any(|line| line.chars().count() > 80) {
            violations.push(format!("{scenario}: too long or too wide:\n{text}"));
        }
        (plan_count, line_count) = (plan_count + 1, line_count + text.lines().count());
    }

    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
    assert!(plan_count > 50, "{plan_count}");
    assert!(line_count <= plan_count * 16, "{line_count} lines for {plan_count} plans");
}
