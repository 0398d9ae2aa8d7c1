//! Keeps the off-site copies of the follower's chains current.

use std::convert::Infallible;
use std::time::Duration;

use jiff::SignedDuration;

use super::{FollowerEvent, Shared};
use crate::backup_list::follower::FollowerRecord;
use crate::backup_list::off_site::Deletions;
use crate::base::clock;
use crate::base::join::join_all;
use crate::cluster::host::OffSite;
use crate::op::{CallError, NoProgress};
use crate::procedures::backup::store::backup_list;
use crate::procedures::backup::store::bucket::ObjectBucket;
use crate::transport::lock;

/// The pause after a failure, or while a location lacks the newest base.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The command that takes a backup adds its attachments and then uploads it. It has this long before the follower
/// steps in.
const BASE_GRACE_TIME: SignedDuration = SignedDuration::from_mins(2);
const BASE_CHECK_PERIOD: Duration = Duration::from_mins(1);

/// Never ends.
pub(super) async fn run(shared: &Shared) {
    let chains = async {
        let mut buckets: Vec<Option<ObjectBucket>> = shared.follower.store.off_site.iter().map(|_| None).collect();
        loop {
            let places = shared.follower.store.off_site.iter().zip(&mut buckets);
            let are_current = join_all(places.map(|(place, bucket)| Box::pin(update(shared, place, bucket)))).await;

            let merged = shared.has_merged.notified();
            if are_current.contains(&false) {
                let _ = tokio::time::timeout(RETRY_PAUSE, merged).await;
            } else {
                merged.await;
            }
        }
    };
    tokio::join!(chains, send_missing_bases(shared));
}

pub(super) async fn run_once(shared: &Shared) {
    let places = shared.follower.store.off_site.iter();
    join_all(places.map(|place| Box::pin(async move { update(shared, place, &mut None).await }))).await;
}

/// Returns whether the location now has the newest base and its chain.
async fn update(shared: &Shared, place: &OffSite, bucket: &mut Option<ObjectBucket>) -> bool {
    let before = lock(&shared.record).clone();
    if before.bases.is_empty() {
        return false;
    }
    let sent = send_chains(shared, place, bucket, &before).await;

    let mut record = lock(&shared.record);
    let copied = record.copies.entry(place.to.clone()).or_default();
    match sent {
        Ok(Some(base)) => {
            copied.base = Some(base.clone());
            copied.revision = before.position.revision;
            copied.confirmed = Some(before.confirmed);
            copied.error = None;
            before.bases.last() == Some(base)
        }
        Ok(None) => {
            copied.base = None;
            copied.error = Some("the base backup has not been copied".to_owned());
            false
        }
        Err(error) => {
            if copied.error.replace(error.message.clone()).as_ref() != Some(&error.message) {
                shared.tell(FollowerEvent::Warning(format!("failed to {error}")));
            }
            false
        }
    }
}

/// Sends the chain of the newest base that the location has, and returns the name of that base.
async fn send_chains<'r>(
    shared: &Shared,
    place: &OffSite,
    known: &mut Option<ObjectBucket>,
    record: &'r FollowerRecord,
) -> Result<Option<&'r String>, CallError> {
    let store = &shared.follower.store;
    // After an error the bucket is opened again, because its credentials may have changed.
    let bucket = match known.take() {
        Some(bucket) => bucket,
        None => store.bucket(place).await?,
    };

    let mut newest = None;
    for name in record.bases.iter().rev() {
        if store.send_chain(&bucket, name).await? {
            newest.get_or_insert(name);
        }
    }
    *known = Some(bucket);
    Ok(newest)
}

/// Uploads a base whose command has not done so, such as the backup before a change of the cluster.
async fn send_missing_bases(shared: &Shared) -> Infallible {
    let store = &shared.follower.store;
    loop {
        tokio::time::sleep(BASE_CHECK_PERIOD).await;

        let record = lock(&shared.record).clone();
        let Some(name) = record.bases.last() else { continue };
        let lacks_base =
            |place: &OffSite| record.copies.get(&place.to).is_none_or(|copied| copied.base.as_ref() != Some(name));
        if !store.off_site.iter().any(lacks_base) {
            continue;
        }

        let base = backup_list::find(&store.dir, name).ok().flatten();
        if base.is_some_and(|base| clock::now().duration_since(base.manifest.taken) > BASE_GRACE_TIME) {
            // `health` reports a failure from the record of copies.
            let _ = Box::pin(store.send(Some(&Deletions::new()), &NoProgress)).await;
        }
    }
}
