//! Lists, reads and writes single keys.

use etcd_client::{
    Client, Compare, CompareOp, Error, GetOptions, GetResponse, KeyValue, KvClient, PutOptions, Txn, TxnOp,
    TxnOpResponse,
};

use super::convert::{header, signed, unsigned};
use crate::base::secret::Secret;
use crate::op::EtcdResponse;
use crate::op::keys::{KeyContent, KeyState, KeyWrite};

/// The longest response, in bytes: far more than etcd's largest value.
const LONGEST: usize = 32 << 20;

fn kv(client: &Client) -> KvClient {
    client.kv_client().max_decoding_message_size(LONGEST)
}

pub(super) async fn list(
    client: &Client,
    from: &[u8],
    below: &[u8],
    revision: u64,
    limit: u64,
) -> Result<EtcdResponse, Error> {
    let options = GetOptions::new().with_keys_only().with_revision(signed(revision)).with_limit(signed(limit));
    let options = if below.is_empty() { options.with_from_key() } else { options.with_range(below) };
    // No cluster has the empty key, and etcd does not accept it.
    let from = if from.is_empty() { &[0] } else { from };
    let response = kv(client).get(from, Some(options)).await?;
    Ok(EtcdResponse::Keys {
        keys: response.kvs().iter().map(without_content).collect(),
        more: response.more(),
        revision: header(response.header()).2,
    })
}

pub(super) async fn read(
    client: &Client,
    keys: &[Vec<u8>],
    revision: u64,
    values: bool,
) -> Result<EtcdResponse, Error> {
    let options = GetOptions::new().with_revision(signed(revision));
    let options = if values { options } else { options.with_keys_only() };
    let reads = keys.iter().map(|key| TxnOp::get(key.clone(), Some(options.clone())));
    let response = kv(client).txn(Txn::new().and_then(reads.collect::<Vec<_>>())).await?;
    let read = response.op_responses().into_iter().filter_map(|one| match one {
        TxnOpResponse::Get(found) => Some(found),
        _ => None,
    });
    let found: Vec<GetResponse> = read.collect();
    let state = if values { with_content } else { without_content };
    Ok(EtcdResponse::Keys {
        keys: found.iter().flat_map(GetResponse::kvs).map(state).collect(),
        more: false,
        revision: header(response.header()).2,
    })
}

pub(super) async fn write(client: &Client, writes: &[KeyWrite]) -> Result<EtcdResponse, Error> {
    let txn = Txn::new()
        .when(writes.iter().flat_map(guards).collect::<Vec<_>>())
        .and_then(writes.iter().map(written).collect::<Vec<_>>());
    Ok(EtcdResponse::Written(kv(client).txn(txn).await?.succeeded()))
}

fn guards(write: &KeyWrite) -> impl Iterator<Item = Compare> {
    let unchanged = Compare::mod_revision(write.key.clone(), CompareOp::Equal, signed(write.expected_revision));
    let unleased = write.unless_leased.then(|| Compare::lease(write.key.clone(), CompareOp::Equal, 0));
    std::iter::once(unchanged).chain(unleased)
}

fn without_content(key: &KeyValue) -> KeyState {
    KeyState { key: key.key().to_vec(), mod_revision: unsigned(key.mod_revision()), content: None }
}

fn with_content(key: &KeyValue) -> KeyState {
    let content = KeyContent { value: Secret::new(key.value().to_vec()), leased: key.lease() != 0 };
    KeyState { content: Some(content), ..without_content(key) }
}

fn written(write: &KeyWrite) -> TxnOp {
    match &write.value {
        Some(value) => TxnOp::put(
            write.key.clone(),
            value.expose().clone(),
            write.lease.map(|id| PutOptions::new().with_lease(id)),
        ),
        None => TxnOp::delete(write.key.clone(), None),
    }
}
