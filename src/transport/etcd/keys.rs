//! Lists, reads and writes single keys.

use etcd_client::{
    Client, Compare, CompareOp, Error, GetOptions, GetResponse, KeyValue, KvClient, PutOptions, Txn, TxnOp,
    TxnOpResponse,
};

use super::convert::{parse_header, to_signed, to_unsigned};
use crate::base::key_pages::KeyRange;
use crate::base::secret::Secret;
use crate::op::EtcdResponse;
use crate::op::keys::{KeyContent, KeyState, KeyWrite};

/// Far more than etcd's largest value.
const MAX_RESPONSE_BYTES: usize = 32 << 20;

fn kv_client(client: &Client) -> KvClient {
    client.kv_client().max_decoding_message_size(MAX_RESPONSE_BYTES)
}

pub(super) fn page_options(range: &KeyRange, limit: u64) -> GetOptions {
    let options = GetOptions::new().with_limit(to_signed(limit));
    if range.below.is_empty() { options.with_from_key() } else { options.with_range(range.below.clone()) }
}

pub(super) async fn list(
    client: &Client,
    range: &KeyRange,
    revision: u64,
    limit: u64,
    with_values: bool,
) -> Result<EtcdResponse, Error> {
    let options = page_options(range, limit).with_revision(to_signed(revision));
    let options = if with_values { options } else { options.with_keys_only() };
    let response = kv_client(client).get(range.from.clone(), Some(options)).await?;

    let parse = if with_values { parse_key_with_content } else { parse_key };
    Ok(EtcdResponse::Keys {
        keys: response.kvs().iter().map(parse).collect(),
        more: response.more(),
        revision: parse_header(response.header()).revision,
    })
}

pub(super) async fn read(
    client: &Client,
    keys: &[Vec<u8>],
    revision: u64,
    with_values: bool,
) -> Result<EtcdResponse, Error> {
    let options = GetOptions::new().with_revision(to_signed(revision));
    let options = if with_values { options } else { options.with_keys_only() };
    let reads = keys.iter().map(|key| TxnOp::get(key.clone(), Some(options.clone())));
    let response = kv_client(client).txn(Txn::new().and_then(reads.collect::<Vec<_>>())).await?;

    let mut found: Vec<GetResponse> = Vec::new();
    for op_response in response.op_responses() {
        if let TxnOpResponse::Get(get_response) = op_response {
            found.push(get_response);
        }
    }

    let parse = if with_values { parse_key_with_content } else { parse_key };
    Ok(EtcdResponse::Keys {
        keys: found.iter().flat_map(GetResponse::kvs).map(parse).collect(),
        more: false,
        revision: parse_header(response.header()).revision,
    })
}

pub(super) async fn write(client: &Client, writes: &[KeyWrite]) -> Result<EtcdResponse, Error> {
    let txn = Txn::new()
        .when(writes.iter().flat_map(build_conditions).collect::<Vec<_>>())
        .and_then(writes.iter().map(to_txn_op).collect::<Vec<_>>());
    Ok(EtcdResponse::Written(kv_client(client).txn(txn).await?.succeeded()))
}

fn build_conditions(write: &KeyWrite) -> impl Iterator<Item = Compare> {
    let unchanged = Compare::mod_revision(write.key.clone(), CompareOp::Equal, to_signed(write.expected_revision));
    let unleased = write.unless_leased.then(|| Compare::lease(write.key.clone(), CompareOp::Equal, 0));
    std::iter::once(unchanged).chain(unleased)
}

fn parse_key(key: &KeyValue) -> KeyState {
    KeyState { key: key.key().to_vec(), mod_revision: to_unsigned(key.mod_revision()), content: None }
}

fn parse_key_with_content(key: &KeyValue) -> KeyState {
    let content = KeyContent { value: Secret::new(key.value().to_vec()), leased: key.lease() != 0 };
    KeyState { content: Some(content), ..parse_key(key) }
}

fn to_txn_op(write: &KeyWrite) -> TxnOp {
    match &write.value {
        Some(value) => TxnOp::put(
            write.key.clone(),
            value.expose().clone(),
            write.lease.map(|id| PutOptions::new().with_lease(id)),
        ),
        None => TxnOp::delete(write.key.clone(), None),
    }
}
