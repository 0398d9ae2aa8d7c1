//! Compares the IDs that a member reports with those of the etcd on its host.

use super::{Mismatch, Misplaced, PlacementCheck};
use crate::cluster::host::Host;
use crate::cluster::member::MemberIds;
use crate::cluster::observed::MemberHealth;
use crate::host::service::ServiceState;

/// The name with which `--accept` allows a change to an etcd that seems to belong to another cluster.
pub const IDENTITY: &str = "identity";
pub const SAME_CLUSTER: &str = "The etcd on each changed host belongs to this cluster.";

impl PlacementCheck<'_> {
    /// Detects that the host's member is healthy, but the host has another etcd, or none.
    pub(super) fn find_id_mismatch(&self, host: &Host, service: &ServiceState) -> Option<Misplaced> {
        let rows = self.observed.members.iter();
        let here = rows.filter(|row| row.standing == MemberHealth::Healthy && row.host.as_ref() == Some(&host.name));
        let serving: Vec<MemberIds> = here
            .filter_map(|row| Some(MemberIds { cluster: row.cluster_id?, member: row.member.as_ref()?.id }))
            .collect();
        let expected = serving.first()?;

        let is_unused = service.unit.exists && service.is_verified_stopped() && service.identity.servers.is_empty();
        let found = match service.storage.ids {
            Some(ids) if !serving.contains(&ids) => ids.to_string(),
            None if is_unused && service.describe_missing_data().is_some() => "a host without etcd data".to_owned(),
            _ => return None,
        };

        let name = &host.name;
        Some(Misplaced {
            host: name.clone(),
            text: format!("ssh to {name} leads to {found}, not to {expected}"),
            line: format!("{name}: {{ssh: {}}}", self.guess_ssh_destination(host)),
            cluster_line: None,
            wrong: Mismatch::Ssh,
            stop_outside: None,
        })
    }
}
