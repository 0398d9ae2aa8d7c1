//! Finds the CRDs, volumes and owners that restored objects need and that the cluster lacks.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tokio::task::block_in_place;

use super::super::handling::uid_of;
use super::super::list::Difference;
use super::super::{MemberClient, refused};
use super::owners::{Owners, State};
use super::survey::Survey;
use super::{MAX_EXAMPLES, OPERATION, abbreviate_list};
use crate::base::sort::CollectMap;
use crate::etcd_files::keys::{DatabaseEntry, DatabasePart, for_each_entry};
use crate::etcd_files::kubernetes::{Object, Value};
use crate::op::CallError;
use crate::op::keys::CompareKeys;
use crate::procedures::keys::command::{for_key, source_flags};
use crate::procedures::keys::role::{Role, describe, kubectl_name};

/// The additions outside the selection, and the warnings about needs that a restore cannot meet.
#[derive(Default)]
pub(super) struct Needs {
    pub(super) additions: Vec<Difference>,
    pub(super) warnings: Vec<String>,
}

/// Looks up the needed CRDs and volumes, and stores the keys of the owners in `survey`.
pub(super) async fn find(
    survey: &mut Survey,
    stored: &DatabasePart,
    compare: &CompareKeys,
    member: MemberClient<'_>,
) -> Result<Needs, CallError> {
    let mut absent: BTreeSet<Vec<u8>> = survey.definitions.iter().chain(survey.volumes.keys()).cloned().collect();
    absent.retain(|key| !survey.listed.contains(key));

    let mut taken = BTreeSet::new();
    let volumes = &survey.volumes;
    let keys: Vec<Vec<u8>> = absent.iter().cloned().collect();
    member
        .read(keys, 0, |key, _, content| {
            absent.remove(&key);
            let bound = Object::parse(content.value.expose()).and_then(|volume| volume.claim_reference());
            if let (Some(bound), Some((_, uid))) = (bound, volumes.get(&key))
                && !bound.uid.is_empty()
                && bound.uid != *uid
            {
                taken.insert(key);
            }
        })
        .await?;
    let found = block_in_place(|| search_backup(stored, &absent, &mut survey.owners))?;

    let mut warnings = Vec::new();
    if !found.is_empty() {
        let names = abbreviate_list(found.keys().map(|key| kubectl_name(key)));
        warnings.push(format!("The objects need {names}, which will be restored too."));
    }
    if found.keys().any(|key| Role::of(key) == Role::Volume) {
        warnings
            .push("A backup does not contain the data on volumes. Check that their storage still exists.".to_owned());
    }
    let lost = absent.iter().filter(|key| Role::of(key) == Role::Volume && !found.contains_key(*key));
    for key in lost.take(MAX_EXAMPLES) {
        warnings
            .push(format!("{} is in neither the cluster nor the backup. Its claim will be Lost.", kubectl_name(key)));
    }
    for (key, (claim, _)) in survey.volumes.iter().filter(|(key, _)| taken.contains(*key)).take(MAX_EXAMPLES) {
        warnings.push(format!(
            "{} is now bound to another claim, so {} will be Lost. To take the volume back: {}",
            kubectl_name(key),
            describe(claim),
            restore_command(key, compare)
        ));
    }

    let addition = |(key, revision)| Difference { key, value: Some(revision), ..Difference::default() };
    Ok(Needs { additions: found.into_iter().map(addition).collect(), warnings })
}

/// Returns the revisions of the `wanted` keys that the backup has, and notes the keys of all owners.
fn search_backup(
    stored: &DatabasePart,
    wanted: &BTreeSet<Vec<u8>>,
    owners: &mut Owners,
) -> Result<BTreeMap<Vec<u8>, (u64, u64)>, CallError> {
    let mut found = BTreeMap::new();
    if wanted.is_empty() && owners.all.is_empty() {
        return Ok(found);
    }

    let mut owner_keys = HashMap::new();
    for_each_entry(stored, |DatabaseEntry { revision, deleted, stored: entry, .. }| {
        if deleted {
            found.remove(entry.key);
        } else if wanted.contains(entry.key) {
            found.insert(entry.key.to_vec(), (revision.main, revision.sub));
        }
        if owners.may_include(entry.key) {
            match owners.identify(entry.key, &Value::parse(entry.value)) {
                Some(index) => owner_keys.insert(entry.key.to_vec(), index),
                None => owner_keys.remove(entry.key),
            };
        }
        Ok(())
    })
    .map_err(|damage| refused(OPERATION, damage))?;

    for (key, index) in owner_keys {
        owners.all[index].key = Some(key);
    }
    Ok(found)
}

/// Marks the owners that are neither restored nor in the cluster, and returns the warnings about them.
pub(super) async fn missing_owners(
    owners: &mut Owners,
    compare: &CompareKeys,
    member: MemberClient<'_>,
) -> Result<Vec<String>, CallError> {
    let mut absent = HashMap::new();
    for (index, owner) in owners.all.iter().enumerate() {
        if let (Some(key), State::Live, Some(_)) = (&owner.key, owner.state, &owner.dependent) {
            absent.insert(key.clone(), index);
        }
    }

    let all = &owners.all;
    let keys: Vec<Vec<u8>> = absent.keys().cloned().collect();
    member
        .read(keys, 0, |key, _, content| {
            let live = uid_of(content.value.expose());
            if absent.get(&key).is_some_and(|index| live.is_none_or(|uid| uid == all[*index].uid)) {
                absent.remove(&key);
            }
        })
        .await?;

    let mut warnings = Vec::new();
    let absent: BTreeMap<Vec<u8>, usize> = absent.into_iter().collect_map();
    let mut count = 0;
    for (key, index) in &absent {
        let owner = &mut owners.all[*index];
        owner.state = State::Missing;
        // The undo of a change leaves out the dependents that controllers create.
        if compare.change.is_some() && !owner.is_vital {
            continue;
        }

        count += 1;
        if let Some(dependent) = &owner.dependent
            && warnings.len() < MAX_EXAMPLES
        {
            warnings.push(format!(
                "Kubernetes will delete {} because {} is missing or was recreated. Restore that object first: {}",
                describe(dependent),
                kubectl_name(key),
                restore_command(key, compare)
            ));
        }
    }
    if count > MAX_EXAMPLES {
        warnings.push(format!("{count} owners are missing in total. --namespace restores them together."));
    }
    Ok(warnings)
}

fn restore_command(key: &[u8], compare: &CompareKeys) -> String {
    for_key("restore-keys", key, source_flags(&compare.backup, compare.revision)).to_string()
}
