//! Lists the writes that revert one row of `history`. A key that a client has written since is skipped.

use std::collections::HashMap;

use tokio::task::block_in_place;

use super::handling::Handling;
use super::leased::LeasedKeys;
use super::list::{Difference, ListDraft};
use super::tally::{Names, Tally};
use super::transactions::{KeyOutcome, Transactions};
use super::{MAX_REPORTED_KEYS, MAX_TXN_OPS, MemberClient, refused};
use crate::base::humanize::format_count;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabasePart, KeyValues};
use crate::etcd_files::kubernetes::{Edition, Object, REGISTRY};
use crate::op::CallError;
use crate::op::keys::{CompareKeys, KeysCompared};
use crate::procedures::keys::history::{Change, ChangeKind, Members};
use crate::procedures::keys::role::is_replaceable;

const WHAT: &str = "compare the cluster with the history";

/// What is known of a key in the cluster.
struct LiveKey {
    modified: u64,
    leased: bool,
    edition: Edition,
    is_terminating: bool,
    object: Handling,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// The key is in its state from before the change.
    Same,
    /// The key is as the change left it.
    Revert,
    WrittenSince,
}

/// `before` and `after` are the values around the change.
fn judge(change: &Change, [before, after]: [Option<Edition>; 2], live: Option<&LiveKey>) -> Verdict {
    let is_deletion = change.kind == ChangeKind::Deleted;
    let (is_same, is_untouched) = match live {
        None => (before.is_none(), is_deletion),
        Some(live) if live.is_terminating => {
            (false, is_deletion && before.is_some_and(|before| live.edition.is_same_object(before)))
        }
        Some(live) => (
            before.is_some_and(|before| live.edition.has_content_of(before)),
            !is_deletion && after.is_some_and(|after| live.edition.follows_from(after)),
        ),
    };
    match (is_same, is_untouched && change.next.is_none()) {
        (true, _) => Verdict::Same,
        (false, true) => Verdict::Revert,
        (false, false) => Verdict::WrittenSince,
    }
}

struct Reversal<'a> {
    compare: &'a CompareKeys,
    values: KeyValues<'a, DatabasePart>,
    tally: Tally,
    leased: LeasedKeys<'a>,
    written_since: Names,
}

/// `stored` has the whole history, and `earlier` is the same database as it was before the row.
pub(super) async fn compare(
    mut members: Members,
    [stored, earlier]: [&DatabasePart; 2],
    compare: &CompareKeys,
    member: MemberClient<'_>,
    draft: ListDraft,
) -> Result<KeysCompared, CallError> {
    let mut reversal = Reversal {
        compare,
        values: KeyValues::open(stored).map_err(damaged)?,
        tally: Tally::new(draft),
        leased: LeasedKeys::new(earlier, compare),
        written_since: Names::at_most(MAX_REPORTED_KEYS),
    };

    let mut transactions = Transactions::default();
    loop {
        let batch = std::iter::from_fn(|| members.next_change().transpose()).take(MAX_TXN_OPS);
        let batch: Vec<Change> = block_in_place(|| batch.collect::<Result<_, _>>()).map_err(damaged)?;
        if batch.is_empty() {
            break;
        }
        let mut live = read_live(member, &batch).await?;
        for change in batch {
            let live = live.remove(&change.key);
            transactions.add(&change, reversal.add(&change, live)?);
        }
    }

    let Reversal { mut tally, leased, written_since, .. } = reversal;
    let keys = format_count(written_since.count, "key that was", "keys that were");
    let subject = format!("The undo {} {keys} written since", if compare.overwrite { "overwrites" } else { "skips" });
    tally.found.written_since = if compare.overwrite { 0 } else { written_since.count };
    tally.found.split_transaction = transactions.find_split();
    let joined = compare.change.and_then(|named| transactions.describe_join(named));
    let warnings = written_since.warning(&subject).into_iter().chain(leased.warnings()).chain(joined);
    tally.finish(member, None, warnings.collect()).await
}

fn damaged(damage: Damage) -> CallError {
    refused(WHAT, damage)
}

async fn read_live(member: MemberClient<'_>, batch: &[Change]) -> Result<HashMap<Vec<u8>, LiveKey>, CallError> {
    let mut live = HashMap::new();
    let keys = batch.iter().map(|change| change.key.clone()).collect();
    member
        .read(keys, 0, |key, modified, content| {
            let value = content.value.expose();
            let object = if key.starts_with(REGISTRY.as_bytes()) { Object::parse(value) } else { None };
            let found = LiveKey {
                modified,
                leased: content.leased,
                edition: Edition::of(&key, value),
                is_terminating: object.is_some_and(|object| object.metadata.deletion_time.is_some()),
                object: Handling::of_live(&key, value),
            };
            live.insert(key, found);
        })
        .await?;
    Ok(live)
}

impl Reversal<'_> {
    fn add(&mut self, change: &Change, live: Option<LiveKey>) -> Result<KeyOutcome, CallError> {
        self.tally.found.in_backup += 1;
        let [before, after] =
            [change.restored, change.after].map(|at| at.map(|at| self.values.read_at_revision(at, &change.key)));
        let [before, after] = [before.transpose().map_err(damaged)?, after.transpose().map_err(damaged)?];
        let editions = [&before, &after].map(|value| value.as_ref().map(|value| Edition::of(&change.key, value)));
        let verdict = judge(change, editions, live.as_ref());
        if verdict == Verdict::Same {
            self.tally.found.unchanged += 1;
            return Ok(KeyOutcome::Unchanged);
        }

        if self.leased.withholds(&change.key, change.leased).map_err(damaged)? {
            return Ok(KeyOutcome::Skipped);
        }
        // A lease that the change itself attached is reverted with it.
        let despite_lease = before.is_some() && (self.compare.leased || verdict == Verdict::Revert);
        let is_leased_now = live.as_ref().is_some_and(|live| live.leased);
        if (change.leased && !self.compare.leased) || (is_leased_now && !despite_lease) {
            self.tally.found.leased += 1;
            return Ok(KeyOutcome::Skipped);
        }

        if verdict == Verdict::WrittenSince {
            if !(change.is_object && is_replaceable(&change.key)) {
                self.written_since.add(&change.key);
            }
            if !self.compare.overwrite {
                return Ok(KeyOutcome::Skipped);
            }
        }

        // Controllers may update the object again before it is written.
        let (mod_revision, object) = live.map_or_else(Default::default, |live| {
            let follow = live.object.uid.is_some();
            (live.modified, Handling { follow, edition: follow.then_some(live.edition), ..live.object })
        });
        let value = change.restored.map(|at| (at.main, at.sub));
        let bytes = before.map_or(0, |value| value.len() as u64);
        self.tally.add(&Difference { key: change.key.clone(), mod_revision, value, despite_lease, object }, bytes)?;
        Ok(KeyOutcome::Reverted)
    }
}
