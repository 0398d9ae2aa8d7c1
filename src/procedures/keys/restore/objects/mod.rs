//! Prepares Kubernetes objects for a restore: adds their dependencies, finds conflicts with the cluster, and orders the
//! writes.
//!
//! The list of differences is read in several passes. Only owners, volumes, namespaces, CRDs and services are held in
//! memory.

mod conflicts;
mod needs;
mod order;
mod owners;
mod survey;

#[cfg(test)]
mod tests;

use std::path::Path;

use tokio::task::block_in_place;

use self::order::{Order, is_new};
use self::owners::{MAX_TRACKED, parents_of};
use self::survey::Survey;
use super::list::{Difference, KeyChangeList, ListDraft};
use super::{MemberClient, refused};
use crate::base::humanize::{and_list, format_thousands};
use crate::etcd_files::keys::{DatabasePart, EntrySummary, KeyValues, Sorter, sort_error};
use crate::etcd_files::kubernetes::{REGISTRY, Value};
use crate::op::CallError;
use crate::op::keys::{CompareKeys, KeysCompared};
use crate::procedures::keys::role::{Role, definition_of};

const OPERATION: &str = "order the Kubernetes objects";
/// The number of objects that a plan names for one kind of warning.
const MAX_EXAMPLES: usize = 3;

/// The differences with the values that they write.
struct Changes<'a> {
    dir: &'a Path,
    digest: String,
    stored: &'a DatabasePart,
    additions: Vec<Difference>,
}

impl Changes<'_> {
    fn open(&self) -> Result<KeyChangeList, CallError> {
        KeyChangeList::open(self.dir.join(&self.digest))?
            .ok_or_else(|| refused(OPERATION, "the list of keys is missing"))
    }

    /// Visits each difference with its value, which is `Other` for deletions and for keys outside `/registry/`.
    fn try_for_each(
        &self,
        mut visit: impl FnMut(Difference, &Value) -> Result<(), CallError>,
    ) -> Result<(), CallError> {
        block_in_place(|| {
            let values = KeyValues::open(self.stored).map_err(|damage| refused(OPERATION, damage))?;
            let mut list = self.open()?;
            let listed = std::iter::from_fn(|| list.next_difference().transpose());
            for difference in listed.chain(self.additions.iter().cloned().map(Ok)) {
                let difference = difference?;
                let value = Value::parse(&read_value(&values, &difference)?);
                visit(difference, &value)?;
            }
            Ok(())
        })
    }

    /// Adds differences outside the selection, and counts them.
    fn extend(
        &mut self,
        more: Vec<Difference>,
        survey: &mut Survey,
        comparison: &mut KeysCompared,
    ) -> Result<(), CallError> {
        let values = KeyValues::open(self.stored).map_err(|damage| refused(OPERATION, damage))?;
        for difference in more {
            let value = read_value(&values, &difference)?;
            survey.add(&difference, &Value::parse(&value));
            comparison.added += 1;
            comparison.bytes += value.len() as u64;
            self.additions.push(difference);
        }
        Ok(())
    }
}

fn read_value(values: &KeyValues<'_, DatabasePart>, difference: &Difference) -> Result<Vec<u8>, CallError> {
    match difference.revision().filter(|_| difference.key.starts_with(REGISTRY.as_bytes())) {
        Some(revision) => {
            values.read_at_revision(revision, &difference.key).map_err(|damage| refused(OPERATION, damage))
        }
        None => Ok(Vec::new()),
    }
}

/// Rewrites the comparison's list in dependency order. Does nothing if it has no Kubernetes objects, whether readable
/// or encrypted.
///
/// Values are read from `stored`, and dependencies are looked up in `earlier`.
pub(super) async fn prepare(
    mut comparison: KeysCompared,
    dir: &Path,
    [stored, earlier]: [&DatabasePart; 2],
    compare: &CompareKeys,
    member: MemberClient<'_>,
) -> Result<KeysCompared, CallError> {
    if !comparison.kubernetes {
        return Ok(comparison);
    }

    let mut changes = Changes { dir, digest: comparison.list_digest.clone(), stored, additions: Vec::new() };
    let mut survey = Survey::default();
    changes.try_for_each(|difference, value| {
        survey.add(&difference, value);
        Ok(())
    })?;
    if !survey.has_objects {
        return Ok(comparison);
    }

    let needs = needs::find(&mut survey, earlier, compare, member).await?;
    changes.extend(needs.additions, &mut survey, &mut comparison)?;
    changes.try_for_each(|difference, value| {
        if is_new(&difference, value) {
            survey.owners.add_new(&difference.key, value);
        }
        Ok(())
    })?;
    survey.owners.measure();

    let mut findings = conflicts::find(&survey, member).await?;
    let mut warnings = needs.warnings;
    let mut kept = Vec::new();
    if compare.undo {
        let list = changes.open()?;
        let occupied = conflicts::occupied(&survey, list, member).await?;
        warnings.extend(conflicts::occupied_warnings(&occupied));
        comparison.removed -= occupied.len() as u64;
        kept.extend(occupied.into_keys());
    } else {
        warnings.extend(needs::missing_owners(&mut survey.owners, compare, member).await?);
        if !survey.encryptions.is_empty() && compare.selection.namespace.is_none() {
            warnings.push(
                "Kubernetes deletes an object whose owner is gone. Owners of encrypted objects are unknown.".into(),
            );
        }
    }
    if survey.owners.overflow {
        let limit = format_thousands(MAX_TRACKED as u64);
        warnings.push(format!("Only {limit} owners and volumes are checked. Restore fewer namespaces at a time."));
    }
    findings.warnings.splice(..0, warnings);
    comparison.objects = Some(findings);

    comparison.list_digest = write_in_order(&changes, &survey, compare.undo, |difference, value| {
        // Skip objects whose owner has been written since the change and has new pods.
        let is_orphan = compare.change.is_some()
            && !difference.is_in_cluster()
            && matches!(value, Value::Object(object) if survey.owners.is_orphan(&difference.key, &parents_of(object)));
        comparison.added -= u64::from(is_orphan);
        is_orphan || kept.contains(&difference.key)
    })?;
    changes.open()?.remove();
    Ok(comparison)
}

/// Writes the sorted list, and returns its digest.
fn write_in_order(
    changes: &Changes<'_>,
    survey: &Survey,
    is_undo: bool,
    mut is_left_out: impl FnMut(&Difference, &Value) -> bool,
) -> Result<String, CallError> {
    let mut order = build_order(survey, is_undo);
    if !survey.encryptions.is_empty() {
        changes.try_for_each(|difference, value| {
            order.custom_depth = order.custom_depth.max(custom_depth(survey, &difference, value));
            Ok(())
        })?;
    }

    let failed = |error: std::io::Error| refused(OPERATION, sort_error(&error));
    let mut sorter = Sorter::default();
    changes.try_for_each(|difference, value| {
        if is_left_out(&difference, value) {
            return Ok(());
        }
        for (position, write) in order.place(difference, value) {
            // Append the write to its sort key, and record the offset in `mark`.
            let mut entry = position.sort_key(&write.key);
            let mark = EntrySummary { bytes: entry.len() as u64, ..EntrySummary::default() };
            serde_json::to_writer(&mut entry, &write).map_err(|error| refused(OPERATION, error))?;
            sorter.push(&entry, mark).map_err(failed)?;
        }
        Ok(())
    })?;

    let mut draft = ListDraft::begin_ordered(changes.dir)?;
    let mut previous = None;
    for entry in sorter.into_sorted().map_err(failed)? {
        let (entry, mark) = entry.map_err(failed)?;
        let json = usize::try_from(mark.bytes).ok().and_then(|start| entry.get(start..)).unwrap_or_default();
        let mut write: Difference = serde_json::from_slice(json).map_err(|error| refused(OPERATION, error))?;
        let stage = entry[0];
        write.object.wait = previous.filter(|previous| *previous != stage).map(|previous| order.wait(previous, stage));
        previous = Some(stage);
        draft.add(&write)?;
    }
    draft.finish()
}

fn build_order(survey: &Survey, is_undo: bool) -> Order<'_> {
    let mut definitions = survey.owners.custom_in_between().filter_map(definition_of);
    let needs_discovery = definitions.any(|key| survey.added_definitions.contains(key.as_bytes()));
    Order { owners: &survey.owners, custom_depth: 0, needs_discovery, is_undo }
}

/// The depth of a new custom resource, and 0 for any other object.
fn custom_depth(survey: &Survey, difference: &Difference, value: &Value) -> u8 {
    match value {
        Value::Object(object) if Role::of(&difference.key) == Role::Custom && is_new(difference, value) => {
            survey.owners.depth_below(&parents_of(object))
        }
        _ => 0,
    }
}

/// `a, b, c and 7 more`
fn abbreviate_list(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(MAX_EXAMPLES);
    let shown: Vec<String> = names.take(MAX_EXAMPLES).chain((more > 0).then(|| format!("{more} more"))).collect();
    and_list(&shown)
}
