//! Writes, counts and deletes the keys of the playground.

use std::path::Path;

use super::PlaygroundError;
use super::health::{connect, list_running_voters, query_members};
use super::state::PlaygroundState;
use crate::base::duration::Span;
use crate::base::key_pages::{KeyPages, KeyRange};
use crate::base::secret::Secret;
use crate::connect::RealTransport;
use crate::op::etcd::EtcdResponse;
use crate::op::keys::{KeyState, KeyWrite};
use crate::op::{Call, CallTarget, EtcdOp, NoProgress, Rejection, Reply};
use crate::transport::Transport;

const TIMEOUT: Span = Span::seconds(10);

/// etcd's default limit is 128 operations in a transaction.
const KEYS_PER_TRANSACTION: u64 = 100;

/// The prefixes of the sample, and the number of keys under each.
const SAMPLE: [(&str, u32); 3] = [("/shop/config", 10), ("/shop/customers", 30), ("/shop/orders", 60)];

/// The key whose old versions fill the database.
const LARGE_KEY: &[u8] = b"/shop/report";
const LARGE_VALUE_BYTES: usize = 512 * 1024;

/// A connection to one member, whose process is known to be the playground's.
pub struct Keys {
    transport: RealTransport,
    endpoint: String,
}

impl Keys {
    /// Fails if the playground has no quorum.
    pub async fn connect(root: &Path, state: &PlaygroundState) -> Result<Self, PlaygroundError> {
        let transport = connect(root, state);
        let observed = query_members(root, state, &transport).await;
        match list_running_voters(root, state, &observed).first() {
            Some(host) if observed.quorum_verified => Ok(Self { endpoint: host.client_url(), transport }),
            _ => Err(PlaygroundError::NoQuorum),
        }
    }

    pub async fn count(&self) -> Result<u64, PlaygroundError> {
        // The count is not linearizable by itself.
        self.send(EtcdOp::LinearizableRead).await?;
        match self.send(EtcdOp::CountKeys { revision: 0 }).await? {
            EtcdResponse::Counted { keys, .. } => Ok(keys),
            _ => Err(PlaygroundError::UnexpectedResponse),
        }
    }

    /// Writes the sample, unless the playground has keys. Returns whether it did.
    pub async fn add_sample(&self) -> Result<bool, PlaygroundError> {
        if self.count().await? > 0 {
            return Ok(false);
        }

        let mut writes = Vec::new();
        for (prefix, count) in SAMPLE {
            for id in 1..=count {
                let value = format!(r#"{{"id": {id}}}"#).into_bytes();
                writes.push(write(format!("{prefix}/{id:03}").into_bytes(), 0, Some(value)));
            }
        }
        self.commit(writes).await
    }

    /// Returns the number of deleted keys.
    pub(super) async fn delete_all(&self) -> Result<u64, PlaygroundError> {
        let mut deleted = 0;
        let mut pages = KeyPages::new(KeyRange::all());

        // The limit ends the loop if a client keeps writing.
        let mut remaining = self.count().await?;
        while remaining > 0
            && let Some(range) = pages.next_range()
        {
            let keys =
                self.read(EtcdOp::ListKeys { range, revision: 0, limit: KEYS_PER_TRANSACTION, values: false }).await?;
            let count = keys.len() as u64;
            remaining = remaining.saturating_sub(count);

            if self.commit(keys.iter().map(|key| write(key.key.clone(), key.mod_revision, None)).collect()).await? {
                deleted += count;
                pages.advance(keys.iter().map(|key| key.key.as_slice()), count == KEYS_PER_TRANSACTION);
            }
        }
        Ok(deleted)
    }

    /// Overwrites one large key until etcd raises its `NOSPACE` alarm.
    pub(super) async fn fill_database(&self, quota: u64) -> Result<(), PlaygroundError> {
        // etcd compares the quota with the size at its last commit, so it accepts somewhat more.
        let max_writes = 10 * quota / LARGE_VALUE_BYTES as u64;

        for _ in 0..max_writes {
            match self.overwrite_large_key().await {
                Ok(_) => {}
                Err(PlaygroundError::Request(error)) if error.rejection == Some(Rejection::NoSpace) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Err(PlaygroundError::QuotaNotReached)
    }

    /// Over its quota, etcd may also reject the read, because that is a transaction.
    async fn overwrite_large_key(&self) -> Result<bool, PlaygroundError> {
        let read = EtcdOp::ReadKeys { keys: vec![LARGE_KEY.to_vec()], revision: 0, values: false };
        let revision = self.read(read).await?.first().map_or(0, |key| key.mod_revision);
        self.commit(vec![write(LARGE_KEY.to_vec(), revision, Some(vec![b'x'; LARGE_VALUE_BYTES]))]).await
    }

    async fn read(&self, op: EtcdOp) -> Result<Vec<KeyState>, PlaygroundError> {
        match self.send(op).await? {
            EtcdResponse::Keys { keys, .. } => Ok(keys),
            _ => Err(PlaygroundError::UnexpectedResponse),
        }
    }

    /// Returns false if a client has changed one of the keys.
    async fn commit(&self, writes: Vec<KeyWrite>) -> Result<bool, PlaygroundError> {
        match self.send(EtcdOp::WriteKeys(writes)).await? {
            EtcdResponse::Written(is_applied) => Ok(is_applied),
            _ => Err(PlaygroundError::UnexpectedResponse),
        }
    }

    async fn send(&self, op: EtcdOp) -> Result<EtcdResponse, PlaygroundError> {
        let call = Call { to: CallTarget::Etcd { endpoint: self.endpoint.clone(), op }, timeout: TIMEOUT };
        match self.transport.perform(&call, &NoProgress).await.map_err(PlaygroundError::Request)? {
            Reply::Etcd(response) => Ok(response),
            _ => Err(PlaygroundError::UnexpectedResponse),
        }
    }
}

/// Without a value, the key is deleted.
fn write(key: Vec<u8>, expected_revision: u64, value: Option<Vec<u8>>) -> KeyWrite {
    KeyWrite { key, expected_revision, value: value.map(Secret::new), unless_leased: false, lease: None }
}
