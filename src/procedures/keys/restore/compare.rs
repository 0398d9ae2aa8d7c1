//! Compares a backup with the cluster. Both are read in the order of their keys.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use tokio::task::block_in_place;

use super::handling::Handling;
use super::leased::LeasedKeys;
use super::list::{Difference, ListDraft};
use super::live::LiveKeys;
use super::tally::Tally;
use super::{KeyRestorer, MAX_TXN_OPS, MemberClient, objects, refused, revert, undo};
use crate::backup_list::StoredBackup;
use crate::etcd_files::keys::{DatabasePart, EntrySummary, Keys};
use crate::op::keys::{CompareKeys, KeyContent, KeyState, KeysCompared};
use crate::op::{BackupStoreResponse, CallError, Rejection};
use crate::procedures::keys::argument::{Resolved, resolve};
use crate::procedures::keys::history::{HistoryQuery, find_row};
use crate::procedures::keys::lookup::Among;

const WHAT: &str = "compare the cluster with the backup";
/// Bytes of values that are requested at a time. They are counted in the backup; the values in the cluster may be longer.
const VALUES_AT_ONCE: u64 = 4 << 20;
/// The most differences that are held in memory.
const MAX_WAITING: usize = 10_000;
/// The number of attempts: the cluster may compact the revision that a comparison reads.
const TRIES: usize = 3;

impl KeyRestorer<'_> {
    pub(super) async fn compare(
        self,
        compare: &CompareKeys,
        member: MemberClient<'_>,
    ) -> Result<BackupStoreResponse, CallError> {
        self.delete_expired_lists();
        member.watch.line("reads the backup");
        let kept = block_in_place(|| self.find_source(&compare.backup, compare.undo, WHAT))?;
        // `history` lists the changes of the chain too.
        let kept = match compare.change {
            Some(_) if kept.needs_chain_for(kept.last_revision()) => kept.replayed_to(kept.last_revision()),
            _ => kept,
        };
        let (stored, _plain) = block_in_place(|| self.0.database(&kept, compare.revision))?;

        let among = if compare.change.is_some() { Among::History } else { Among::Present };
        let resolved = block_in_place(|| resolve(&compare.selection, compare.escaped, &[&stored], among));
        let Resolved { selection, warning } = resolved.map_err(|damage| refused(WHAT, damage))?;
        let compare = &CompareKeys { selection: selection.clone(), escaped: true, ..compare.clone() };

        let mut tries = 1;
        loop {
            match Box::pin(self.make_list(&kept, &stored, compare, member)).await {
                Err(error) if error.is(Rejection::Compacted) && tries < TRIES => tries += 1,
                Err(error) => {
                    self.delete_list(&compare.run);
                    return Err(error);
                }
                Ok(mut found) => {
                    found.warnings.extend(warning);
                    return Ok(BackupStoreResponse::KeysCompared(Box::new(KeysCompared { selection, ..found })));
                }
            }
        }
    }

    async fn make_list(
        self,
        backup: &StoredBackup,
        stored: &DatabasePart,
        compare: &CompareKeys,
        member: MemberClient<'_>,
    ) -> Result<KeysCompared, CallError> {
        let dir = self.list_dir(&compare.run);
        let Some(change) = compare.change else {
            let draft = ListDraft::begin(&dir)?;
            let found = if compare.undo {
                Box::pin(undo::compare(stored, member, draft)).await?
            } else {
                Box::pin(compare_all(stored, compare, member, draft)).await?
            };
            return Box::pin(objects::prepare(found, &dir, [stored, stored], compare, member)).await;
        };

        let damaged = |damage| refused(WHAT, damage);
        let query = HistoryQuery::for_backup(&backup.manifest, stored, &compare.selection).map_err(damaged)?;
        let Some((mut row, mut members)) = block_in_place(|| find_row(stored, &query, change)).map_err(damaged)? else {
            return Ok(KeysCompared::default());
        };
        if compare.single {
            members.keep_only_revision(change);
            row = change;
        }

        // The objects that the row needs are looked up as they were before it.
        let revision = Some(row.saturating_sub(1).max(*query.revisions.start()));
        let (earlier, _plain) = block_in_place(|| self.0.database(backup, revision))?;
        let compare = &CompareKeys { revision, ..compare.clone() };
        let sources = [stored, &earlier];
        let found = Box::pin(revert::compare(members, sources, compare, member, ListDraft::begin(&dir)?)).await?;
        Box::pin(objects::prepare(found, &dir, sources, compare, member)).await
    }
}

async fn compare_all(
    stored: &DatabasePart,
    compare: &CompareKeys,
    member: MemberClient<'_>,
    draft: ListDraft,
) -> Result<KeysCompared, CallError> {
    let hasher = RandomState::new();
    let keys = block_in_place(|| Keys::read_with_hashes(stored, &compare.selection, &hasher));
    let mut keys = keys.map_err(|damage| refused(WHAT, damage))?;
    let mut live = LiveKeys::new(member, &compare.selection);
    let mut comparison = KeyComparison {
        compare,
        member,
        hasher,
        tally: Tally::new(draft),
        waiting: Vec::new(),
        open_keys: 0,
        open_bytes: 0,
        leased: LeasedKeys::new(stored, compare),
    };

    let mut next = || keys.next_present().map_err(|damage| refused(WHAT, damage));
    comparison.tally.found.revision = live.pin_revision().await?;

    while let Some((key, summary)) = next()? {
        if !compare.delete_extra {
            live.narrow_to(&key);
        }
        while let Some(extra) = live.next_if(|live| live < key.as_slice()).await? {
            comparison.take(None, Some(extra)).await?;
        }

        let state = live.next_if(|live| live == key).await?;
        comparison.take(Some((key, summary)), state).await?;
    }

    while compare.delete_extra
        && let Some(extra) = live.next().await?
    {
        comparison.take(None, Some(extra)).await?;
    }
    comparison.finish().await
}

/// The result of a full read of a key in the cluster.
struct LiveValue {
    hash: u64,
    leased: bool,
    object: Handling,
}

struct KeyComparison<'a> {
    compare: &'a CompareKeys,
    member: MemberClient<'a>,
    hasher: RandomState,
    tally: Tally,
    /// Possible differences. Those whose key is in the cluster are open: their value and lease are not read yet.
    waiting: Vec<(Difference, EntrySummary)>,
    open_keys: usize,
    /// The size of the open keys' values in the backup.
    open_bytes: u64,
    leased: LeasedKeys<'a>,
}

impl KeyComparison<'_> {
    /// Takes a key of the backup, of the cluster, or of both.
    async fn take(
        &mut self,
        wanted: Option<(Vec<u8>, EntrySummary)>,
        state: Option<KeyState>,
    ) -> Result<(), CallError> {
        let modified = state.as_ref().map_or(0, |state| state.mod_revision);
        let (key, mark) = match (wanted, state) {
            (Some(wanted), _) => wanted,
            (None, Some(state)) if self.compare.delete_extra => (state.key, EntrySummary::default()),
            _ => return Ok(()),
        };
        let exists = mark != EntrySummary::default();
        self.tally.found.in_backup += u64::from(exists);

        if self.leased.withholds(&key, mark.leased).map_err(|damage| refused(WHAT, damage))? {
            return Ok(());
        }
        if mark.leased && !self.compare.leased {
            self.tally.found.leased += 1;
            return Ok(());
        }

        let value = exists.then_some((mark.revision.main, mark.revision.sub));
        let despite_lease = self.compare.leased && exists;
        let difference = Difference { key, mod_revision: modified, value, despite_lease, object: Handling::default() };
        if difference.is_in_cluster() {
            self.open_keys += 1;
            self.open_bytes += mark.bytes;
        }
        self.waiting.push((difference, mark));

        if self.open_keys == MAX_TXN_OPS || self.open_bytes > VALUES_AT_ONCE || self.waiting.len() > MAX_WAITING {
            self.settle().await?;
        }
        Ok(())
    }

    /// Checks the values and leases of open keys, and adds all differences to the list.
    async fn settle(&mut self) -> Result<(), CallError> {
        let waiting = std::mem::take(&mut self.waiting);
        self.open_keys = 0;
        self.open_bytes = 0;

        let open = waiting.iter().filter(|(difference, _)| difference.is_in_cluster());
        let keys: Vec<Vec<u8>> = open.map(|(difference, _)| difference.key.clone()).collect();
        let live = self.read_values(keys).await?;

        for (mut difference, mark) in waiting {
            let live = live.get(&difference.key);
            if live.is_some_and(|live| live.leased) && !difference.despite_lease {
                self.tally.found.leased += 1;
                continue;
            }
            if difference.value.is_some() && live.is_some_and(|live| live.hash == mark.value) {
                self.tally.found.unchanged += 1;
                continue;
            }
            difference.object = live.map_or_default(|live| live.object.clone());
            self.tally.add(&difference, mark.bytes)?;
        }
        Ok(())
    }

    /// `keys` must be sorted.
    async fn read_values(&mut self, keys: Vec<Vec<u8>>) -> Result<HashMap<Vec<u8>, LiveValue>, CallError> {
        let mut live = HashMap::new();
        let hasher = &self.hasher;
        let note = |key: Vec<u8>, _, content: KeyContent| {
            let hash = hasher.hash_one(content.value.expose().as_slice());
            let object = Handling::of_live(&key, content.value.expose());
            live.insert(key, LiveValue { hash, leased: content.leased, object });
        };

        // A range across kinds would include other namespaces.
        let ends = keys.first().zip(keys.last());
        let are_neighbors = ends.is_some_and(|(first, last)| self.compare.selection.range_from(first).contains(last));
        if are_neighbors {
            self.member.read_neighbors(keys, self.tally.found.revision, note).await?;
        } else {
            self.member.read(keys, self.tally.found.revision, note).await?;
        }
        Ok(live)
    }

    async fn finish(mut self) -> Result<KeysCompared, CallError> {
        self.settle().await?;
        self.tally.finish(self.member, Some(&self.compare.selection), self.leased.warnings()).await
    }
}
