//! The plan in about ten lines: what happens and where, what is lost, and how long the service is interrupted. It names all losses; the full plan
//! has the details.

use super::brief::{brief, continues, is_minor, place};
use super::{View, check_line, during, heading};
use crate::base::duration::Span;
use crate::cluster::model::Model;
use crate::engine::plan::types::{NO_HOST, Plan, PlannedStep};
use crate::step::Risk;
use crate::step::actions::config_freeze;
use crate::ui::paint::{Paint, Tone};
use crate::ui::step_words::{note, warning};
use crate::ui::text::{self, harmless, one_line};

/// More groups of steps than this are counted, not listed.
const MOST_GROUPS: usize = 9;
/// Replaces the host's name where sentences are compared. No text contains this character.
const HOST: &str = "\u{1}";
/// Longer time limits are those of copies, and do not show how long the interruption will be.
const LONGEST_INTERRUPTION: std::time::Duration = std::time::Duration::from_mins(30);
/// Voters are drawn one by one up to this number.
const MOST_DOTS: usize = 9;

/// The short plan, without a line feed at its end. `asked`: the questions follow, with all their details.
pub fn render(plan: &Plan, view: &View<'_>, asked: bool) -> String {
    let steps = plan.steps.iter().enumerate();
    let open: Vec<(usize, &PlannedStep)> = steps.filter(|(_, step)| !view.done.contains(&step.path)).collect();
    let mut lines = PlanLines { view, lines: vec![title(plan, view)] };
    lines.steps(plan, &open);
    lines.losses(plan, &open, asked);
    let voters = plan.baseline.model.voter_count();
    if plan.locks_hosts() && voters > 0 {
        let begin = view.now.unwrap_or_else(|| begin(plan, &open));
        lines.add("service", &service(begin, &open, plan.steps.len()));
        lines.add("quorum", &quorum(begin, &open, view.paint));
    }
    lines.notes(plan, &open);
    lines.checks(plan);
    lines.lines.join("\n")
}

fn title(plan: &Plan, view: &View<'_>) -> String {
    let cluster = if plan.title.contains(&plan.cluster.name) {
        String::new()
    } else {
        format!(" (cluster {})", plan.cluster.name)
    };
    heading(&format!("{}{cluster}", plan.title), view)
}

/// Whether a note of the plan is worth a line outside the full plan. Saved plans hold their notes as text, so the
/// routine ones are recognized by the constants that they are made from.
pub fn is_worth_showing(note: &str) -> bool {
    !note.ends_with(NO_HOST) && note != config_freeze::NOT_CONFIGURED
}

struct PlanLines<'a> {
    view: &'a View<'a>,
    lines: Vec<String>,
}

impl PlanLines<'_> {
    /// A paragraph next to its label, which the lines after it share.
    fn add(&mut self, label: &str, body: &str) {
        self.toned(Tone::Faint, label, body);
    }

    fn toned(&mut self, tone: Tone, label: &str, body: &str) {
        let head = format!("  {}  ", self.view.paint.tone(tone, &text::pad(label, 7)));
        self.lines.push(text::wrap(&head, body, self.view.columns));
    }

    fn steps(&mut self, plan: &Plan, open: &[(usize, &PlannedStep)]) {
        let groups = groups(plan, open);
        let shown = if groups.len() > MOST_GROUPS { MOST_GROUPS - 1 } else { groups.len() };
        for (at, group) in groups[..shown].iter().enumerate() {
            self.add(if at == 0 { "does" } else { "" }, &group.text());
        }
        if shown < groups.len() {
            let rest = &groups[shown..];
            let mut hosts: Vec<&str> = rest.iter().flat_map(|group| group.places.iter().flatten()).copied().collect();
            hosts.sort_unstable();
            hosts.dedup();
            let place = if hosts.is_empty() { String::new() } else { format!(" on {}", hosts.join(", ")) };
            let steps: usize = rest.iter().map(|group| group.words.len() * group.places.len()).sum();
            self.add("", &format!("and {} more{place}", text::count(steps, "change")));
        }
        if groups.is_empty() {
            self.add("does", "nothing that changes anything");
        }
    }

    /// What each step loses, and its warnings: their first sentence if questions follow, otherwise all of them.
    fn losses(&mut self, plan: &Plan, open: &[(usize, &PlannedStep)], asked: bool) {
        // Hosts that lose the same share a sentence.
        let mut losses: Vec<(String, Vec<&str>)> = Vec::new();
        for call in open.iter().flat_map(|(_, step)| &step.calls) {
            let (Some(loss), host) = (&call.loses, call.host.as_deref().unwrap_or_default()) else {
                continue;
            };
            let loss = harmless(loss);
            let pattern = if host.is_empty() { loss } else { loss.replace(host, HOST) };
            match losses.iter_mut().find(|(known, _)| *known == pattern) {
                Some((_, hosts)) if !hosts.contains(&host) => hosts.push(host),
                Some(_) => {}
                None => losses.push((pattern, vec![host])),
            }
        }
        let losses = losses.iter().map(|(pattern, hosts)| pattern.replace(HOST, &one_line(&hosts.join(", "))));
        let losses: Vec<String> = losses.collect();
        let calls = open.iter().flat_map(|(_, step)| &step.calls);
        for warning in calls.filter_map(warning) {
            let text = harmless(&warning);
            let text = if asked { first_sentence(&text) } else { &text };
            self.toned(Tone::Bad, "beware", text);
        }
        if !losses.is_empty() {
            self.toned(Tone::Bad, "loses", &losses.join("; "));
        }
        if !plan.dead.is_empty() {
            let dead = format!("taken for dead on your word: {}", plan.dead.join(", "));
            self.toned(Tone::Warning, "dead", &dead);
        }
    }

    /// Notes before the first change, which may be a reason against it. Later notes are shown during the run.
    fn notes(&mut self, plan: &Plan, open: &[(usize, &PlannedStep)]) {
        let first = open.iter().take_while(|(_, step)| step.risk == Risk::Look);
        let early = first.flat_map(|(_, step)| &step.calls).filter_map(note);
        let kept = plan.notes.iter().filter(|note| is_worth_showing(note));
        for note in early.chain(kept.cloned()) {
            self.add("note", &harmless(&note));
        }
    }

    fn checks(&mut self, plan: &Plan) {
        let (accepted, passed): (Vec<_>, Vec<_>) = plan.requires.iter().partition(|check| check.accepted);
        self.lines.extend(accepted.into_iter().map(|check| check_line(check, self.view)));
        if !passed.is_empty() {
            let passed = text::count(passed.len(), "check");
            self.lines.push(format!("  {} {passed} passed", self.view.paint.green("✓")));
        }
    }
}

/// Steps that follow each other on the same hosts.
struct StepGroup<'p> {
    /// Hosts at the same time; several if the same is done on one after another.
    places: Vec<Vec<&'p str>>,
    words: Vec<String>,
}

impl StepGroup<'_> {
    fn text(&self) -> String {
        let words = self.words.join(", ");
        let places: Vec<String> = self.places.iter().map(|hosts| hosts.join(", ")).collect();
        match places.as_slice() {
            [one] if one.is_empty() => words,
            _ => format!("{}: {words}", one_line(&places.join(", then "))),
        }
    }
}

fn groups<'p>(plan: &'p Plan, open: &[(usize, &'p PlannedStep)]) -> Vec<StepGroup<'p>> {
    let changes = open.iter().filter(|(_, step)| step.risk > Risk::Look);
    let changes = changes.filter_map(|(_, step)| Some((*step, step.calls.first()?)));
    let (major, minor): (Vec<_>, Vec<_>) = changes.partition(|(_, call)| !is_minor(call));
    let mut groups: Vec<StepGroup<'p>> = Vec::new();
    for (step, call) in if major.is_empty() { minor } else { major } {
        let hosts: Vec<&str> = step.calls.iter().filter_map(|call| place(plan, call)).collect();
        let words = brief(step, call);
        match groups.last_mut() {
            Some(group) if group.places[0] == hosts || continues(call) && !group.places[0].is_empty() => {
                if !group.words.contains(&words) {
                    group.words.push(words);
                }
            }
            _ => groups.push(StepGroup { places: vec![hosts], words: vec![words] }),
        }
    }
    let mut merged: Vec<StepGroup<'p>> = Vec::new();
    for group in groups {
        match merged.last_mut() {
            Some(before) if before.words == group.words => before.places.extend(group.places),
            _ => merged.push(group),
        }
    }
    merged
}

/// The cluster before the first step that is left.
fn begin<'p>(plan: &'p Plan, open: &[(usize, &'p PlannedStep)]) -> &'p Model {
    let known = open.iter().find_map(|(_, step)| step.model_before.as_ref());
    known.unwrap_or(&plan.baseline.model)
}

/// Whether the cluster serves, and if not, until when. `count`: all steps of the plan.
fn service(begin: &Model, open: &[(usize, &PlannedStep)], count: usize) -> String {
    let serves_now = begin.has_quorum() || begin.is_out_of_sight();
    let (mut down, mut back) = ((!serves_now).then_some(0), None);
    for (index, step) in open {
        let Some(after) = step.model_after.as_ref().map(Model::forecast) else {
            continue;
        };
        if (step.outage.is_some() || !after.has_quorum()) && !after.is_out_of_sight() {
            down = down.or(Some(*index));
            back = None;
        }
        if down.is_some() && after.has_quorum() && back.is_none() {
            back = Some(*index);
        }
    }
    let limit = |from: usize, to: usize| {
        let inside = open.iter().filter(|(index, _)| (from..=to).contains(index));
        let spans = inside.filter_map(|(_, step)| step.within.or(step.timeout));
        let sum = spans.fold(std::time::Duration::ZERO, |sum, span| sum + span.0);
        if sum.is_zero() || sum > LONGEST_INTERRUPTION {
            String::new()
        } else {
            format!(", for at most {} unless a step fails", Span(sum))
        }
    };
    match (serves_now, down, back) {
        (true, None, _) => "goes on throughout".to_owned(),
        (true, Some(from), Some(to)) if from == to => {
            format!("is interrupted during step {} of {count}{}", from + 1, limit(from, to))
        }
        (true, Some(from), Some(to)) => {
            format!("is interrupted from step {} to {} of {count}{}", from + 1, to + 1, limit(from, to))
        }
        (true, Some(from), None) => format!("ends with step {} of {count}, until etcd is started again", from + 1),
        (false, _, Some(to)) => format!("none is known now; it is back after step {} of {count}", to + 1),
        (false, _, None) => "none is known now, nor after this plan".to_owned(),
    }
}

/// The quorum now, at its lowest, and in the end, as far as they differ.
fn quorum(begin: &Model, open: &[(usize, &PlannedStep)], paint: Paint) -> String {
    let mut moments = vec![begin.clone()];
    for (_, step) in open {
        let (Some(before), Some(after)) = (&step.model_before, &step.model_after) else {
            continue;
        };
        let (before, after) = (before.forecast(), after.forecast());
        // If the hosts take turns, their members are not down together.
        if step.at_once != Some(1) || step.calls.len() < 2 {
            moments.push(during(step, &before));
        }
        moments.push(after);
    }
    let spare = |model: &Model| model.tolerates().map_or(-1, |count| i64::try_from(count).unwrap_or(i64::MAX));
    let (Some(first), Some(last)) = (moments.first(), moments.last()) else {
        return String::new();
    };
    let lowest = moments.iter().min_by_key(|model| spare(model)).unwrap_or(first);
    let mut shown = vec![strip(first, paint)];
    if spare(lowest) < spare(first).min(spare(last)) {
        shown.push(format!("meanwhile {}", strip(lowest, paint)));
    }
    let end = strip(last, paint);
    if end != shown[0] {
        shown.push(format!("in the end {end}"));
    }
    shown.join("; ")
}

/// `●●○ 2 of 3, can lose 0`.
pub(in crate::ui) fn strip(model: &Model, paint: Paint) -> String {
    let (voters, up) = (model.voter_count(), model.healthy_voters());
    let dots =
        if voters <= MOST_DOTS { format!("{}{} ", "●".repeat(up), "○".repeat(voters - up)) } else { String::new() };
    let (tone, spare) = match model.tolerates() {
        Some(0) => (Tone::Warning, "can lose 0".to_owned()),
        Some(count) => (Tone::Plain, format!("can lose {count}")),
        None if model.is_out_of_sight() => (Tone::Warning, "the quorum is out of sight".to_owned()),
        None => (Tone::Bad, "no quorum".to_owned()),
    };
    paint.tone(tone, &format!("{dots}{up} of {voters}, {spare}"))
}

fn first_sentence(text: &str) -> &str {
    text.find(". ").map_or(text, |end| &text[..=end])
}
