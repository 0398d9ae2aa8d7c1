//! Counts the keys that have a lease.

use etcd_client::{Client, Error, GetOptions, LeaseTimeToLiveOptions};
use futures_util::future::try_join_all;

use crate::op::EtcdResponse;
use crate::op::etcd::LeasedCount;

/// Each lease costs a request to the leader. Of more leases than this, a sample is read.
const MAX_LEASES: usize = 128;

pub(super) async fn count_leased_keys(client: &Client) -> Result<EtcdResponse, Error> {
    let listed = client.lease_client().leases().await?;
    let leases = listed.leases();
    if leases.is_empty() {
        return Ok(EtcdResponse::Leased(LeasedCount::default()));
    }

    let sample = leases.iter().step_by(leases.len().div_ceil(MAX_LEASES)).map(async |lease| {
        let options = LeaseTimeToLiveOptions::new().with_keys();
        Ok::<_, Error>(client.lease_client().time_to_live(lease.id(), Some(options)).await?.keys().len())
    });
    let key_counts = try_join_all(sample).await?;

    let counted: usize = key_counts.iter().sum();
    let options = GetOptions::new().with_all_keys().with_count_only().with_serializable();
    let keys_after = client.kv_client().get(vec![], Some(options)).await?.count();
    Ok(EtcdResponse::Leased(LeasedCount {
        counted: counted as u64,
        estimated: (counted * (leases.len() - key_counts.len()) / key_counts.len()) as u64,
        keys_after: u64::try_from(keys_after).ok(),
    }))
}
