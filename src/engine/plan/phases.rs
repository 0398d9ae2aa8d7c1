//! Turns the `phase` markers of a plan into at most seven phases that cover every step.

use std::ops::Range;

use super::summary::Phase;
use super::types::{HoldRole, PlannedStep};
use crate::engine::runbook::types::MAX_PHASES;

/// The maximum number of names in a merged title.
const MAX_NAMES: usize = 4;

/// A `phase` marker of a step that yielded at least one planned step.
#[derive(Clone, Debug)]
pub(super) struct PhaseStart {
    pub texts: PhaseTexts,
    /// The index of its first planned step.
    pub start: usize,
    /// The ID of the marked step, which is the same in each round of a loop.
    pub id: String,
    /// The path of the outermost loop around it.
    pub in_loop: Option<String>,
}

/// The texts of a [`Phase`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PhaseTexts {
    pub title: String,
    pub running: String,
    pub done: String,
}

/// The phases of these steps. There are none without markers.
pub(super) fn build_phases(mut markers: Vec<PhaseStart>, steps: &[PlannedStep]) -> Vec<Phase> {
    // A marker that repeats the current phase continues it.
    markers.dedup_by(|next, current| next.texts == current.texts);
    while markers.len() > MAX_PHASES {
        fold_markers(&mut markers);
    }

    let mut phases: Vec<Phase> = Vec::new();
    for marker in markers {
        // The first phase also covers the steps before its marker.
        let mut start = 0;
        if let Some(previous) = phases.last_mut() {
            start = include_preceding_holds(marker.start, previous, steps);
            previous.steps.end = start;
        }

        let PhaseTexts { title, running, done } = marker.texts;
        phases.push(Phase { title, running, done, steps: start..steps.len() });
    }
    phases
}

/// Holds that are acquired right before a marked step belong to its phase. The previous phase keeps at least one step.
fn include_preceding_holds(mut start: usize, previous: &Phase, steps: &[PlannedStep]) -> usize {
    while start > previous.steps.start + 1 && matches!(steps[start - 1].hold, Some(HoldRole::Acquire { .. })) {
        start -= 1;
    }
    start
}

/// Merges the markers of the longest loop into one, or else the markers at the end.
fn fold_markers(markers: &mut Vec<PhaseStart>) {
    let longest_loop = find_longest_loop(markers);
    let range = longest_loop.clone().unwrap_or(MAX_PHASES - 1..markers.len());

    let mut folded = merge_markers(&markers[range.clone()]);
    if longest_loop.is_some() {
        folded.texts.title.push_str(", one at a time");
    }

    markers[range.start] = folded;
    markers.drain(range.start + 1..range.end);
}

/// The marker range of the loop with the most markers. Loops with a single marker are ignored.
fn find_longest_loop(markers: &[PhaseStart]) -> Option<Range<usize>> {
    let mut loops = Vec::new();
    let mut start = 0;
    for chunk in markers.chunk_by(|one, next| one.in_loop.is_some() && one.in_loop == next.in_loop) {
        let end = start + chunk.len();
        if chunk.len() > 1 {
            loops.push(start..end);
        }
        start = end;
    }
    loops.into_iter().max_by_key(ExactSizeIterator::len)
}

fn merge_markers(markers: &[PhaseStart]) -> PhaseStart {
    let texts = PhaseTexts {
        title: merge_texts(markers, |texts| &texts.title),
        running: merge_texts(markers, |texts| &texts.running),
        done: merge_texts(markers, |texts| &texts.done),
    };
    PhaseStart { texts, in_loop: None, ..markers[0].clone() }
}

/// The iterations of each marked step become one clause of the merged text.
fn merge_texts(markers: &[PhaseStart], select: fn(&PhaseTexts) -> &String) -> String {
    let mut ids: Vec<&str> = Vec::new();
    for marker in markers {
        if !ids.contains(&marker.id.as_str()) {
            ids.push(&marker.id);
        }
    }

    let mut clauses = Vec::new();
    for id in ids {
        let iterations = markers.iter().filter(|marker| marker.id == id);
        let texts: Vec<&str> = iterations.map(|marker| select(&marker.texts).as_str()).collect();
        let clause = merge_titles(&texts);
        clauses.push(if clauses.is_empty() { clause } else { uncapitalize(&clause) });
    }
    clauses.join("; ")
}

/// Keeps the common prefix and suffix, and lists the parts that differ, as in "Restart a, b and c".
fn merge_titles(texts: &[&str]) -> String {
    let mut titles: Vec<Vec<&str>> = texts.iter().map(|text| text.split_whitespace().collect()).collect();
    titles.dedup();
    let [first, _, ..] = titles.as_slice() else { return titles.concat().join(" ") };

    // Each text keeps at least one word of its own.
    let max_shared = titles.iter().map(Vec::len).min().unwrap_or(0).saturating_sub(1);
    let same_from_start = |at: &usize| titles.iter().all(|words| words[*at] == first[*at]);
    let same_from_end =
        |at: &usize| titles.iter().all(|words| words.iter().nth_back(*at) == first.iter().nth_back(*at));
    let prefix_len = (0..max_shared).take_while(same_from_start).count();
    let suffix_len = (0..max_shared - prefix_len).take_while(same_from_end).count();

    let mut names: Vec<String> =
        titles.iter().map(|words| words[prefix_len..words.len() - suffix_len].join(" ")).collect();
    let last = if names.len() > MAX_NAMES {
        format!("{} more", names.split_off(MAX_NAMES - 1).len())
    } else {
        names.pop().unwrap_or_default()
    };
    let joined = format!("{} and {last}", names.join(", "));

    [&first[..prefix_len], &[joined.as_str()], &first[first.len() - suffix_len..]].concat().join(" ")
}

fn uncapitalize(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_lowercase().chain(letters).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_titles_of_a_loop_become_one_title() {
        assert_eq!(merge_titles(&["Restart a", "Restart b", "Restart c"]), "Restart a, b and c");
        assert_eq!(merge_titles(&["Copy a to disk", "Copy b to disk"]), "Copy a and b to disk");
        assert_eq!(merge_titles(&["Stop a", "Stop b", "Stop c", "Stop d", "Stop e"]), "Stop a, b, c and 2 more");
        assert_eq!(merge_titles(&["Wait", "Wait"]), "Wait");
    }
}
