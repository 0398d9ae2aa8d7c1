//! The part of a WAL that can be replayed onto a database.

/// The last entries of a WAL, back to its first gap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct WalSpan {
    /// The entry before the first one. 0: the WAL begins at the bootstrap of a cluster that was not restored.
    pub after: u64,
    /// The entries that may create a revision, as ranges with their first and last index.
    pub writes: Vec<(u64, u64)>,
}

impl WalSpan {
    /// An upper bound of the revisions that the entries after this index create.
    pub fn writes_after(&self, index: u64) -> u64 {
        self.writes.iter().map(|(first, last)| last.saturating_sub(index.max(first.saturating_sub(1)))).sum()
    }

    /// Adds an entry, which replaces an earlier one with its index and all after that.
    pub(super) fn push(&mut self, index: u64, is_write: bool) {
        let before = index.saturating_sub(1);
        self.writes.truncate(self.writes.partition_point(|(first, _)| *first < index));
        match self.writes.last_mut() {
            Some((_, last)) if *last >= before => *last = if is_write { index } else { before },
            _ if is_write => self.writes.push((index, index)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn replaced_entries_are_not_counted() {
        let mut span = super::WalSpan::default();
        for (index, is_write) in
            [(1, false), (2, true), (3, true), (4, true), (5, false), (6, true), (4, false), (5, true)]
        {
            span.push(index, is_write);
        }
        assert_eq!([0, 2, 3, 4, 5].map(|index| span.writes_after(index)), [3, 2, 1, 1, 0]);
    }
}
