//! The data of a serving cluster, with which the data of other hosts is compared.

use super::{add_lookups, read_data_dir};
use crate::base::sort::StableSort;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::op::{DataDirState, Observations};

/// The hosts of the healthy members. That of the leader comes first, because a follower may lag.
pub fn list_serving_hosts(observed: &Observed) -> impl Iterator<Item = &str> {
    let is_serving = |row: &&MemberState| row.standing == MemberHealth::Healthy && row.member.is_some();
    let mut healthy: Vec<&MemberState> = observed.members.iter().filter(is_serving).collect();
    healthy.stable_sort_by_key(|row| row.id() != observed.leader);
    healthy.into_iter().filter_map(|row| row.host.as_deref())
}

/// Whether the member on this host is in contact with the leader, which Raft allows only if their logs agree.
pub(super) fn follows_leader(observed: &Observed, host: &str) -> bool {
    observed.on_host(host).is_some_and(|row| row.standing == MemberHealth::Healthy || row.is_up_for_peers())
}

/// The data of a healthy member, sampled for a comparison with `older`. It is empty if no member can be read.
pub fn read_serving_data(older: &DataDirState, observed: &Observed, observations: &Observations) -> DataDirState {
    // One member is enough, so the next one is read only if this one is unreadable.
    let Some(host) = list_serving_hosts(observed).find(|host| may_be_readable(host, observed, observations)) else {
        return DataDirState::default();
    };
    let Ok(kept) = read_data_dir(observations, host) else { return DataDirState::default() };
    add_lookups(observations, host, kept, &[older])
}

/// Whether the database of the host's member was read, or its query has not run yet.
fn may_be_readable(host: &str, observed: &Observed, observations: &Observations) -> bool {
    let Some(ids) = observed.on_host(host).and_then(|row| observed.ids_of(row)) else { return false };

    let is_readable = |observations: &Observations| {
        read_data_dir(observations, host).is_ok_and(|kept| kept.belongs_to(ids) && kept.store_revision().is_some())
    };
    observations.try_evaluate(is_readable).unwrap_or(true)
}
