//! Which suspect backups have the data that the operator has accepted. Pure.

use crate::cluster::member::{Id, Member};
use crate::etcd_files::{Agreement, Manifest};
use crate::observe::Evidence;
use crate::op::comparison::host_or_endpoint;

/// Whether a backup is suspect only because of a loss or a split, and comes from the data that the cluster has now.
pub fn has_accepted_data(manifest: &Manifest, evidence: &Evidence) -> bool {
    let observed = &evidence.observed;
    let source = &manifest.source;
    let Some(member) = source.member_id.and_then(|id| observed.by_id(id)) else { return false };
    let is_kept =
        evidence.comparison.as_ref().filter(|found| found.differs()).is_none_or(|found| {
            found.majority().is_some_and(|(most, _)| most.names.contains(&host_or_endpoint(member)))
        });
    let listed = observed.members.iter().filter_map(|state| state.member.as_ref());
    // A backup from the time when the keys were missing does not have the keys that were put back since.
    let keys = observed.permanent_keys.map(|keys| keys.at_least).or(evidence.key_count());
    source.agreement == Some(Agreement::Disputed)
        && source.cluster_id == observed.cluster_id
        && is_kept
        && member.revision >= Some(manifest.content.store_revision())
        && ids(listed) == ids(manifest.content.members.iter())
        && keys.is_some_and(|keys| manifest.content.keys >= keys - keys / 5)
}

fn ids<'a>(members: impl Iterator<Item = &'a Member>) -> Vec<Id> {
    let mut ids: Vec<Id> = members.map(|member| member.id).collect();
    ids.sort_unstable();
    ids
}
