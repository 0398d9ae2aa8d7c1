//! Ranges of revisions that could not be read.

use super::super::bolt::Gap;
use super::super::key_value::Revision;
use crate::base::sort::StableSort;

/// A range of revisions. `below` is excluded; `None`: the end is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RevisionRange {
    pub(super) from: Revision,
    pub(super) below: Option<Revision>,
}

impl RevisionRange {
    /// The first write of a store has the revision 2.
    pub(super) const ALL: Self = Self { from: Revision::first_of(2), below: None };

    pub(super) fn from_gap(gap: &Gap) -> Self {
        Self { from: parse_gap_bound(&gap.from).max(Self::ALL.from), below: gap.below.as_deref().map(parse_gap_bound) }
    }

    /// Everything after this transaction.
    pub(super) fn after(revision: Revision) -> Self {
        Self { from: Revision::first_of(revision.main.saturating_add(1)), below: None }
    }

    /// The part up to this transaction. It may be empty.
    pub(super) fn up_to(self, main: u64) -> Self {
        let end = Revision::first_of(main.saturating_add(1));
        Self { below: Some(self.below.map_or(end, |below| below.min(end))), ..self }
    }

    /// If the end is unknown, makes the range begin at `latest` or earlier.
    pub(super) fn open_from(self, latest: Revision) -> Self {
        let from = match self.below {
            None => self.from.min(latest),
            Some(_) => self.from,
        };
        Self { from, ..self }
    }

    pub(super) fn contains(&self, revision: Revision) -> bool {
        self.from <= revision && self.below.is_none_or(|below| revision < below)
    }

    fn is_empty(&self) -> bool {
        self.below.is_some_and(|below| below <= self.from)
    }

    /// The largest possible number of revisions in it; `None`: the end is unknown.
    pub(super) fn length(&self) -> Option<u64> {
        let below = self.below?;
        if below.main == self.from.main {
            return Some(below.sub.saturating_sub(self.from.sub));
        }
        let first = self.from.main.saturating_add(u64::from(self.from.sub > 0));
        let end = below.main.saturating_add(u64::from(below.sub > 0));
        Some(end.saturating_sub(first))
    }

    pub(super) fn first_and_last(&self) -> (u64, Option<u64>) {
        let inside = self.from.sub > 0 && self.length() != Some(1);
        let first = self.from.main.saturating_add(u64::from(inside));
        let last = self.below.map(|below| below.main.saturating_sub(u64::from(below.sub == 0)));
        (first.max(1), last.map(|last| last.max(first)))
    }
}

/// The revision at which a gap begins or ends. A key with one more zero byte means the revision after it.
fn parse_gap_bound(key: &[u8]) -> Revision {
    let number = |from: usize| {
        let mut bytes = [0; 8];
        let part = key.get(from..).unwrap_or_default();
        let length = part.len().min(8);
        bytes[..length].copy_from_slice(&part[..length]);
        u64::from_be_bytes(bytes)
    };
    let is_after = key.len() > 17 && key.last() == Some(&0);
    Revision { main: number(0), sub: number(9).saturating_add(u64::from(is_after)) }
}

/// Sorts the ranges, and merges those that overlap or touch.
pub(super) fn merge(mut spans: Vec<RevisionRange>) -> Vec<RevisionRange> {
    spans.retain(|span| !span.is_empty());
    spans.stable_sort_by_key(|span| span.from);
    let mut found: Vec<RevisionRange> = Vec::new();
    for span in spans {
        match found.last_mut() {
            Some(last) if last.below.is_none_or(|below| span.from <= below) => {
                last.below = last.below.zip(span.below).map(|(one, other)| one.max(other));
            }
            _ => found.push(span),
        }
    }
    found
}

/// The revisions that are in both.
pub(super) fn intersect(one: &[RevisionRange], other: &[RevisionRange]) -> Vec<RevisionRange> {
    let mut found = Vec::new();
    for span in one {
        for with in other {
            let below = match (span.below, with.below) {
                (Some(one), Some(other)) => Some(one.min(other)),
                (one, other) => one.or(other),
            };
            found.push(RevisionRange { from: span.from.max(with.from), below });
        }
    }
    merge(found)
}

/// Removes the known ranges of revisions, which are in order, first and last.
pub(super) fn subtract(spans: &[RevisionRange], known: &[(Revision, Revision)]) -> Vec<RevisionRange> {
    let mut found = Vec::new();
    for span in spans {
        let mut from = span.from;
        for (first, last) in known.iter().filter(|(first, _)| span.contains(*first)) {
            found.push(RevisionRange { from, below: Some(*first) });
            from = from.max(Revision::first_of(last.main + 1));
        }
        found.push(RevisionRange { from, below: span.below });
    }
    merge(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(main: u64) -> Revision {
        Revision { main, sub: 0 }
    }

    fn span(from: u64, below: u64) -> RevisionRange {
        RevisionRange { from: at(from), below: (below > 0).then(|| at(below)) }
    }

    #[test]
    fn ranges_are_intersected_merged_and_subtracted() {
        let one = [span(5, 10), span(20, 30), span(50, 0)];
        let other = [span(8, 25), span(60, 0)];
        assert_eq!(intersect(&one, &other), [span(8, 10), span(20, 25), span(60, 0)]);
        assert_eq!(intersect(&one, &[]), []);
        assert_eq!(merge(vec![span(5, 0), span(1, 5)]), [span(1, 0)]);
        assert_eq!(merge(one.map(|span| span.up_to(20)).to_vec()), [span(5, 10), span(20, 21)]);
        assert_eq!(subtract(&one[..2], &[(at(6), at(7)), (at(20), at(29))]), [span(5, 6), span(8, 10)]);
    }

    #[test]
    fn gaps_become_ranges_of_revisions() {
        let key = at(7).encode();
        let gap = Gap {
            page: 3,
            from: key.clone(),
            below: Some([&key[..], &[0]].concat()),
            reason: String::new(),
            is_branch: false,
        };
        let one = RevisionRange::from_gap(&gap);
        assert_eq!((one.length(), one.first_and_last()), (Some(1), (7, Some(7))));
        assert!(one.contains(at(7)) && !one.contains(at(8)));
        assert_eq!((span(5, 10).length(), span(5, 10).first_and_last()), (Some(5), (5, Some(9))));
        assert_eq!((span(5, 0).length(), span(5, 0).first_and_last()), (None, (5, None)));
    }
}
