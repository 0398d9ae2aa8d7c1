//! Lists, reads and writes single keys.

use etcd_client::{Compare, CompareOp, Error, GetOptions, GetResponse, KeyValue, KvClient, Txn, TxnOp, TxnOpResponse};

use super::convert::{header, signed, unsigned};
use crate::base::secret::Secret;
use crate::op::keys::{KeySeen, KeyWrite};
use crate::op::{EtcdAnswer, EtcdOp};

/// The longest answer, in bytes: far more than etcd's largest value.
const LONGEST: usize = 32 << 20;

pub(super) async fn perform(client: &KvClient, op: &EtcdOp) -> Result<EtcdAnswer, Error> {
    let mut client = client.clone().max_decoding_message_size(LONGEST);
    match op {
        EtcdOp::ListKeys { from, below, revision, limit } => {
            let options =
                GetOptions::new().with_keys_only().with_revision(signed(*revision)).with_limit(signed(*limit));
            let options = if below.is_empty() { options.with_from_key() } else { options.with_range(below.clone()) };
            // No cluster has the empty key, and etcd does not accept it.
            let from = if from.is_empty() { vec![0] } else { from.clone() };
            let answer = client.get(from, Some(options)).await?;
            Ok(EtcdAnswer::Keys {
                keys: answer.kvs().iter().map(seen).collect(),
                more: answer.more(),
                revision: header(answer.header()).2,
            })
        }
        EtcdOp::ReadKeys { keys, revision, values } => {
            let options = GetOptions::new().with_revision(signed(*revision));
            let options = if *values { options } else { options.with_keys_only() };
            let reads = keys.iter().map(|key| TxnOp::get(key.clone(), Some(options.clone())));
            let answer = client.txn(Txn::new().and_then(reads.collect::<Vec<_>>())).await?;
            let read = answer.op_responses().into_iter().filter_map(|one| match one {
                TxnOpResponse::Get(found) => Some(found),
                _ => None,
            });
            let found: Vec<GetResponse> = read.collect();
            Ok(EtcdAnswer::Keys {
                keys: found.iter().flat_map(GetResponse::kvs).map(seen).collect(),
                more: false,
                revision: header(answer.header()).2,
            })
        }
        EtcdOp::WriteKeys(writes) => {
            let unchanged = writes
                .iter()
                .map(|write| Compare::mod_revision(write.key.clone(), CompareOp::Equal, signed(write.seen)));
            let txn =
                Txn::new().when(unchanged.collect::<Vec<_>>()).and_then(writes.iter().map(written).collect::<Vec<_>>());
            Ok(EtcdAnswer::Written(client.txn(txn).await?.succeeded()))
        }
        _ => Ok(EtcdAnswer::Done),
    }
}

fn seen(key: &KeyValue) -> KeySeen {
    KeySeen {
        key: key.key().to_vec(),
        modified: unsigned(key.mod_revision()),
        leased: key.lease() != 0,
        value: Secret::new(key.value().to_vec()),
    }
}

fn written(write: &KeyWrite) -> TxnOp {
    match &write.value {
        Some(value) => TxnOp::put(write.key.clone(), value.expose().clone(), None),
        None => TxnOp::delete(write.key.clone(), None),
    }
}
