//! One change of one key, and its form in a sorter.

use serde::Serialize;

use crate::etcd_files::Damage;
use crate::etcd_files::key_value::Revision;
use crate::etcd_files::keys::{EntrySummary, Sorted, Sorter, sort_error};

/// What happened to a key. Within one revision, changes are sorted in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ChangeKind {
    #[default]
    Deleted,
    Overwritten,
    /// It is listed only with a deletion or overwrite in the same transaction.
    Created,
}

const KINDS: [ChangeKind; 3] = [ChangeKind::Deleted, ChangeKind::Overwritten, ChangeKind::Created];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    pub key: Vec<u8>,
    pub kind: ChangeKind,
    /// Kubernetes marks an object as terminating at `first`, and deletes its key at `last`.
    pub first: u64,
    pub last: u64,
    /// The previous entry. `None`: the key did not exist.
    pub before: Option<Revision>,
    /// The entry that an undo writes. It lacks the updates that controllers made while the object's row was in progress.
    pub restored: Option<Revision>,
    /// The entry that the change left, with later updates by controllers. `None`: the key is gone.
    pub after: Option<Revision>,
    /// The revision at which the key was created, or an earlier revision if that one is compacted.
    pub created: u64,
    /// The revision of the key's next change. `None`: the database has none.
    pub next: Option<u64>,
    /// The previous value had a lease.
    pub leased: bool,
    /// The previous value is a readable or an encrypted Kubernetes object.
    pub is_object: bool,
    /// A healthy cluster makes such changes all the time.
    pub is_routine: bool,
    /// The next change brought the previous value back.
    pub is_undone: bool,
    /// This change undid the previous change.
    pub is_undo: bool,
    pub(super) place: Place,
}

/// The row of a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Place {
    /// The first revision of the row.
    pub(super) row: u64,
    /// Kubernetes deleted the object because of an earlier change in the row.
    pub(super) is_dependent: bool,
    /// The change was made through the Kubernetes API.
    pub(super) is_action: bool,
    /// The digest by which repeated deletions are recognized.
    pub(super) pattern: u64,
}

/// The count of numbers in the sorted form.
const NUMBERS: usize = 13;
/// The bytes before the key in the sorted form.
const HEAD: usize = 9;

impl Change {
    /// Whether the deletion had not happened yet at the last revision.
    pub fn is_expected(&self) -> bool {
        self.first > self.last
    }

    /// Adds the change to a sorter, which orders it by `rank`, then by key, then by revision.
    pub(super) fn push_to(&self, sorter: &mut Sorter, rank: (u64, u8)) -> Result<(), Damage> {
        let flags = [
            self.leased,
            self.is_object,
            self.is_routine,
            self.is_undone,
            self.is_undo,
            self.place.is_dependent,
            self.place.is_action,
        ];
        let flags = flags.iter().rev().fold(self.kind as u64, |bits, flag| bits << 1 | u64::from(*flag));

        let [before, restored, after] = [self.before, self.restored, self.after].map(Option::unwrap_or_default);
        let numbers: [u64; NUMBERS] = [
            self.first,
            self.last,
            before.main,
            before.sub,
            restored.main,
            restored.sub,
            after.main,
            after.sub,
            self.created,
            self.next.unwrap_or(0),
            self.place.row,
            self.place.pattern,
            flags,
        ];

        let mut record = [&rank.0.to_be_bytes()[..], &[rank.1], &self.key, &[0]].concat();
        record.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
        sorter.push(&record, EntrySummary::default()).map_err(|error| sort_error(&error))
    }

    fn read(record: &[u8]) -> Option<Self> {
        let (key, numbers) = record.get(HEAD..)?.split_last_chunk::<{ NUMBERS * 8 }>()?;
        let words = numbers.as_chunks::<8>().0;
        let number = |index: usize| u64::from_be_bytes(words[index]);
        let revision = |index| Some(Revision { main: number(index), sub: number(index + 1) }).filter(|at| at.main > 0);
        let flag = |bit: u32| number(12) >> bit & 1 != 0;
        Some(Self {
            key: key.split_last()?.1.to_vec(),
            kind: *KINDS.get(usize::try_from(number(12) >> 7).ok()?)?,
            first: number(0),
            last: number(1),
            before: revision(2),
            restored: revision(4),
            after: revision(6),
            created: number(8),
            next: Some(number(9)).filter(|next| *next > 0),
            leased: flag(0),
            is_object: flag(1),
            is_routine: flag(2),
            is_undone: flag(3),
            is_undo: flag(4),
            place: Place { row: number(10), is_dependent: flag(5), is_action: flag(6), pattern: number(11) },
        })
    }
}

/// Reads the changes in a sorter, in order.
pub(super) struct SortedChanges {
    sorted: Sorted,
    ahead: Option<Change>,
}

impl SortedChanges {
    pub(super) fn of(sorter: Sorter) -> Result<Self, Damage> {
        Ok(Self { sorted: sorter.into_sorted().map_err(|error| sort_error(&error))?, ahead: None })
    }

    /// The next change, if it is wanted.
    pub(super) fn next_if(&mut self, is_wanted: impl FnOnce(&Change) -> bool) -> Result<Option<Change>, Damage> {
        if self.ahead.is_none()
            && let Some((record, _)) = self.sorted.next().transpose().map_err(|error| sort_error(&error))?
        {
            self.ahead = Some(Change::read(&record).ok_or_else(|| Damage::file("a temporary file is corrupt"))?);
        }
        Ok(self.ahead.take_if(|change| is_wanted(change)))
    }
}
