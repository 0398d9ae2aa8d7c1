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
    /// The title, the text while it runs, and the text afterwards.
    pub texts: [String; 3],
    /// The index of its first planned step.
    pub start: usize,
    /// The ID of the marked step, which is the same in each round of a loop.
    pub id: String,
    /// The path of the outermost loop around it.
    pub in_loop: Option<String>,
}

/// The phases of these steps. There are none without markers.
pub(super) fn build_phases(mut markers: Vec<PhaseStart>, steps: &[PlannedStep]) -> Vec<Phase> {
    // A marker that repeats the current phase continues it.
    markers.dedup_by(|next, current| next.texts == current.texts);
    while markers.len() > MAX_PHASES {
        let (range, suffix) = match find_longest_loop(&markers) {
            Some(range) => (range, ", one at a time"),
            None => (MAX_PHASES - 1..markers.len(), ""),
        };
        let mut folded = merge_markers(&markers[range.clone()]);
        folded.texts[0].push_str(suffix);
        markers[range.start] = folded;
        markers.drain(range.start + 1..range.end);
    }
    let mut phases: Vec<Phase> = Vec::new();
    for PhaseStart { texts: [title, running, done], mut start, .. } in markers {
        match phases.last_mut() {
            None => start = 0,
            Some(before) => {
                // Holds that are acquired right before a marked step belong to its phase.
                while start > before.steps.start + 1 && matches!(steps[start - 1].hold, Some(HoldRole::Acquire { .. }))
                {
                    start -= 1;
                }
                before.steps.end = start;
            }
        }
        phases.push(Phase { title, running, done, steps: start..steps.len() });
    }
    phases
}

/// The marker range of the loop with the most markers. Loops with a single marker are ignored.
fn find_longest_loop(markers: &[PhaseStart]) -> Option<Range<usize>> {
    let mut start = 0;
    let loops = markers.chunk_by(|one, next| one.in_loop.is_some() && one.in_loop == next.in_loop).map(|chunk| {
        start += chunk.len();
        start - chunk.len()..start
    });
    loops.filter(|range| range.len() > 1).max_by_key(ExactSizeIterator::len)
}

/// The iterations of each marked step become one clause of the merged title.
fn merge_markers(markers: &[PhaseStart]) -> PhaseStart {
    let mut ids: Vec<&str> = Vec::new();
    for marker in markers {
        if !ids.contains(&marker.id.as_str()) {
            ids.push(&marker.id);
        }
    }
    let texts = [0, 1, 2].map(|form| {
        let clauses = ids.iter().enumerate().map(|(index, id)| {
            let rounds = markers.iter().filter(|marker| marker.id == *id);
            let clause = merge_titles(&rounds.map(|marker| marker.texts[form].as_str()).collect::<Vec<_>>());
            if index == 0 { clause } else { uncapitalize(&clause) }
        });
        clauses.collect::<Vec<_>>().join("; ")
    });
    PhaseStart { texts, in_loop: None, ..markers[0].clone() }
}

/// Keeps the common prefix and suffix, and lists the parts that differ, as in "Restart a, b and c".
fn merge_titles(texts: &[&str]) -> String {
    let mut all: Vec<Vec<&str>> = texts.iter().map(|text| text.split_whitespace().collect()).collect();
    all.dedup();
    let [first, _, ..] = all.as_slice() else { return all.concat().join(" ") };
    // Each text keeps at least one word of its own.
    let shared = all.iter().map(Vec::len).min().unwrap_or(0).saturating_sub(1);
    let head = (0..shared).take_while(|at| all.iter().all(|words| words[*at] == first[*at])).count();
    let same_from_end = |at: &usize| all.iter().all(|words| words.iter().nth_back(*at) == first.iter().nth_back(*at));
    let tail = (0..shared - head).take_while(same_from_end).count();
    let mut names: Vec<String> = all.iter().map(|words| words[head..words.len() - tail].join(" ")).collect();
    let last = if names.len() > MAX_NAMES {
        format!("{} more", names.split_off(MAX_NAMES - 1).len())
    } else {
        names.pop().unwrap_or_default()
    };
    let joined = format!("{} and {last}", names.join(", "));
    [&first[..head], &[joined.as_str()], &first[first.len() - tail..]].concat().join(" ")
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
