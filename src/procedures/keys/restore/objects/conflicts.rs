//! Finds the live state that would make a restore or its undo harmful.

use std::collections::{BTreeMap, BTreeSet};

use super::super::list::KeyChangeList;
use super::super::live::LiveKeys;
use super::super::{MAX_TXN_OPS, MemberClient};
use super::survey::{Survey, addresses_of};
use super::{MAX_EXAMPLES, abbreviate_list};
use crate::etcd_files::keys::Selection;
use crate::etcd_files::kubernetes::{Encryption, Object, REGISTRY};
use crate::op::CallError;
use crate::op::keys::ObjectFindings;
use crate::procedures::keys::role::{Role, containers_of, describe, is_default, is_derived, kubectl_name};

/// The limit on reported conflicts of one kind.
const MAX_CONFLICTS: usize = 20;

pub(super) async fn find(survey: &Survey, member: MemberClient<'_>) -> Result<ObjectFindings, CallError> {
    let mut warnings = Vec::new();
    if survey.has_plain_secrets && encrypts_all_secrets(member).await? {
        warnings.push(
            "The restored Secrets are unencrypted, but all live Secrets are encrypted. The API server needs the \
             identity provider to read them."
                .to_owned(),
        );
    }
    if survey.has_encrypted_services {
        warnings.push("The services are encrypted, so their cluster IPs and node ports were not checked.".to_owned());
    }
    if survey.adds_node_ports {
        warnings
            .push("For up to 3 minutes, the API server may assign a restored node port to a new service.".to_owned());
    }

    let terminating = terminating(survey, member, &mut warnings).await?;
    warnings.extend(erased_volumes(survey, member).await?);
    Ok(ObjectFindings {
        terminating,
        terminating_in_backup: survey.terminating.iter().take(MAX_CONFLICTS).cloned().collect(),
        unused_encryption_keys: unused_encryption_keys(survey, member).await?,
        taken_addresses: taken_addresses(survey, member).await?,
        warnings,
    })
}

/// Passes the live keys under `prefix` and their values to `visit`. Returns true as soon as `visit` does.
async fn any_live(
    member: MemberClient<'_>,
    prefix: &str,
    mut visit: impl FnMut(&[u8], &[u8]) -> bool + Send,
) -> Result<bool, CallError> {
    let selection = Selection { prefix: Some(prefix.to_owned()), ..Selection::default() };
    let mut live = LiveKeys::new(member, &selection);
    loop {
        let mut keys = Vec::new();
        while keys.len() < MAX_TXN_OPS
            && let Some(state) = live.next().await?
        {
            keys.push(state.key);
        }
        if keys.is_empty() {
            return Ok(false);
        }
        let mut found = false;
        member.read(keys, 0, |key, _, content| found |= visit(&key, content.value.expose())).await?;
        if found {
            return Ok(true);
        }
    }
}

async fn terminating(
    survey: &Survey,
    member: MemberClient<'_>,
    warnings: &mut Vec<String>,
) -> Result<Vec<String>, CallError> {
    let mut found = BTreeSet::new();
    let mut encrypted = BTreeSet::new();
    let keys: Vec<Vec<u8>> = survey.containers.iter().cloned().collect();
    member
        .read(keys, 0, |key, _, content| {
            if Object::parse(content.value.expose()).is_some_and(|object| object.metadata.deletion_time.is_some()) {
                found.insert(kubectl_name(&key));
            } else if Encryption::of(content.value.expose()).is_some() {
                encrypted.insert(kubectl_name(&key));
            }
        })
        .await?;
    if !encrypted.is_empty() {
        let names = abbreviate_list(encrypted.into_iter());
        warnings.push(format!("Encrypted objects may be terminating. Check {names} with kubectl."));
    }
    Ok(found.into_iter().take(MAX_CONFLICTS).collect())
}

async fn unused_encryption_keys(survey: &Survey, member: MemberClient<'_>) -> Result<Vec<String>, CallError> {
    let mut unused = Vec::new();
    for (wanted, resource) in &survey.encryptions {
        let uses_key = |_: &[u8], value: &[u8]| Encryption::of(value).as_ref() == Some(wanted);
        // The same resource usually has such a value, which saves reading all others.
        if !any_live(member, resource, uses_key).await? && !any_live(member, REGISTRY, uses_key).await? {
            unused.push(wanted.to_string());
        }
        if unused.len() == MAX_CONFLICTS {
            break;
        }
    }
    Ok(unused)
}

async fn encrypts_all_secrets(member: MemberClient<'_>) -> Result<bool, CallError> {
    let mut has_secrets = false;
    let has_plain = any_live(member, "/registry/secrets/", |_, value| {
        has_secrets = true;
        Encryption::of(value).is_none()
    })
    .await?;
    Ok(has_secrets && !has_plain)
}

async fn taken_addresses(survey: &Survey, member: MemberClient<'_>) -> Result<Vec<String>, CallError> {
    let mut taken = BTreeSet::new();
    if !survey.addresses.is_empty() {
        any_live(member, "/registry/services/specs/", |key, value| {
            let live = Object::parse(value).filter(|_| !survey.services.contains(key));
            for address in live.as_ref().map_or_default(addresses_of) {
                if let Some(restored) = survey.addresses.get(&address) {
                    taken.insert(format!("{address} of {} now belongs to {}", describe(restored), describe(key)));
                }
            }
            taken.len() >= MAX_CONFLICTS
        })
        .await?;
    }
    Ok(taken.into_iter().take(MAX_CONFLICTS).collect())
}

/// The warning about volumes that Kubernetes erases because their claims are deleted.
async fn erased_volumes(survey: &Survey, member: MemberClient<'_>) -> Result<Option<String>, CallError> {
    if !survey.deleted.iter().any(|key| Role::of(key) == Role::Claim) {
        return Ok(None);
    }
    let mut erased = BTreeSet::new();
    any_live(member, "/registry/persistentvolumes/", |key, value| {
        if let Some(claim) = Object::parse(value).and_then(|volume| volume.find_claim_guarding_storage()) {
            let claim = format!("/registry/persistentvolumeclaims/{}/{}", claim.namespace, claim.name);
            if survey.deleted.contains(claim.as_bytes()) && !survey.deleted.contains(key) {
                erased.insert(kubectl_name(key));
            }
        }
        false
    })
    .await?;
    Ok((!erased.is_empty()).then(|| {
        format!("Deleting the claims makes Kubernetes erase the data on {}.", abbreviate_list(erased.into_iter()))
    }))
}

/// The deleted namespaces and CRDs that still have objects afterwards, each with the key of such an object.
///
/// Objects that Kubernetes creates or cleans up by itself do not count. `list` must be sorted by key.
pub(super) async fn occupied(
    survey: &Survey,
    mut list: KeyChangeList,
    member: MemberClient<'_>,
) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, CallError> {
    let mut found = BTreeMap::new();
    if !survey.deleted.iter().any(|key| matches!(Role::of(key), Role::Namespace | Role::Definition)) {
        return Ok(found);
    }

    let selection = Selection { prefix: Some(REGISTRY.to_owned()), ..Selection::default() };
    let mut live = LiveKeys::new(member, &selection);
    let mut listed = list.next_difference()?;
    while let Some(state) = live.next().await? {
        while listed.as_ref().is_some_and(|listed| listed.key < state.key) {
            listed = list.next_difference()?;
        }

        let is_deleted = listed.as_ref().is_some_and(|listed| listed.key == state.key && listed.value.is_none());
        let mut containers: Vec<Vec<u8>> = containers_of(&state.key).into_iter().map(String::into_bytes).collect();
        containers.retain(|key| survey.deleted.contains(key) && !found.contains_key(key));
        if is_deleted || containers.is_empty() || is_default(&state.key) || is_derived(&state.key, false) {
            continue;
        }

        let mut stays = false;
        member
            .read(vec![state.key.clone()], 0, |_, _, content| {
                let object = Object::parse(content.value.expose());
                stays = !content.leased && object.is_none_or(|object| object.metadata.owner_references.is_empty());
            })
            .await?;
        if stays {
            found.extend(containers.into_iter().map(|container| (container, state.key.clone())));
        }
    }
    Ok(found)
}

pub(super) fn occupied_warnings(occupied: &BTreeMap<Vec<u8>, Vec<u8>>) -> Vec<String> {
    let warning = |(container, object): (&Vec<u8>, &Vec<u8>)| {
        let name = kubectl_name(container);
        format!("{name} is kept because it has other objects, such as {}.", describe(object))
    };
    occupied.iter().take(MAX_EXAMPLES).map(warning).collect()
}
