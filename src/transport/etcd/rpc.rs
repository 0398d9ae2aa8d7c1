//! Each operation on etcd as calls of its client.

use std::path::Path;

use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, Compare, CompareOp, DowngradeOptions, Error,
    GetOptions, Member, MemberAddOptions, StatusResponse, Txn, TxnOp,
};

use super::convert::{self, to_signed, to_unsigned};
use super::link::Link;
use super::{errors, keys, snapshot};
use crate::cluster::member::Id;
use crate::cluster::version::Version;
use crate::op::etcd::TEST_WRITE_BYTES;
use crate::op::{CallError, EtcdOp, EtcdResponse, Fault, ProgressSink};
use crate::transport::target::DialError;

/// The key of the linearizable read: etcdctl reads the same one, so the permissions that it needs are known.
const PROBE_KEY: &str = "health";

/// Why an operation failed.
enum RpcError {
    /// Not classified yet.
    Client(Error),
    Call(CallError),
}

impl From<Error> for RpcError {
    fn from(error: Error) -> Self {
        Self::Client(error)
    }
}

pub(super) async fn perform_call(
    link: &Link,
    op: &EtcdOp,
    watch: &dyn ProgressSink,
) -> Result<EtcdResponse, CallError> {
    send(link, op, watch).await.or_else(|error| match error {
        RpcError::Client(error) => errors::interpret_error(&error, op, op.description(), link),
        RpcError::Call(error) => Err(error),
    })
}

/// Operations of several calls are boxed: `health` has many of these futures at a time, and each has the size of its largest branch.
async fn send(link: &Link, op: &EtcdOp, watch: &dyn ProgressSink) -> Result<EtcdResponse, RpcError> {
    let client = &mut link.client.clone();
    Ok(match op {
        EtcdOp::Status => convert::parse_status(&client.status().await?, &link.notes),
        EtcdOp::MemberList => convert::parse_member_list(&client.member_list().await?),
        EtcdOp::LinearizableRead => {
            let options = GetOptions::new().with_limit(1).with_keys_only();
            convert::parse_read(&client.get(PROBE_KEY, Some(options)).await?, link.is_auth_disabled().await)
        }
        EtcdOp::HashKv { revision } => convert::parse_hash(&client.hash_kv(to_signed(*revision)).await?),
        EtcdOp::CheckRootRole => Box::pin(check_root_role(client)).await?,
        EtcdOp::CountKeys { revision } => {
            let options = GetOptions::new().with_all_keys().with_count_only().with_serializable();
            convert::parse_count(&client.get(vec![], Some(options.with_revision(to_signed(*revision)))).await?)
        }
        EtcdOp::CountLeasedKeys => Box::pin(super::leases::count_leased_keys(client)).await?,
        EtcdOp::MeasureKeys => Box::pin(super::live_size::measure(client)).await?,
        EtcdOp::ListKeys { range, revision, limit, values } => {
            Box::pin(keys::list(client, range, *revision, *limit, *values)).await?
        }
        EtcdOp::ReadKeys { keys, revision, values } => Box::pin(keys::read(client, keys, *revision, *values)).await?,
        EtcdOp::WriteKeys(writes) => Box::pin(keys::write(client, writes)).await?,
        EtcdOp::GrantLease { seconds } => {
            EtcdResponse::LeaseGranted(client.lease_grant(to_signed(*seconds), None).await?.id())
        }
        EtcdOp::SampleWrites { length } => Box::pin(super::writes::sample(client, *length)).await?,
        EtcdOp::MemberAdd { peer_urls, learner } => {
            let options = learner.then(|| MemberAddOptions::new().with_is_learner());
            EtcdResponse::Added { id: Id(client.member_add(peer_urls, options).await?.member().map_or(0, Member::id)) }
        }
        EtcdOp::MemberRemove { id } => done(client.member_remove(id.0).await?),
        EtcdOp::MemberUpdate { id, peer_urls } => done(client.member_update(id.0, peer_urls.as_slice()).await?),
        EtcdOp::MemberPromote { id } => done(client.member_promote(id.0).await?),
        EtcdOp::MoveLeader { to } => done(client.move_leader(to.0).await?),
        EtcdOp::AlarmList => Box::pin(list_alarms(client)).await?,
        EtcdOp::AlarmDisarm { member, alarm } => {
            let alarm = parse_alarm_type(alarm).ok_or_else(|| {
                let reason = format!("`{alarm}` is not an alarm of etcd (NOSPACE, CORRUPT)");
                RpcError::Call(CallError::new(Fault::Unsupported, op.description(), &link.endpoint, reason))
            })?;
            Box::pin(disarm_alarm(client, alarm, *member)).await?
        }
        EtcdOp::Defragment { member } => Box::pin(defragment(link, *member, op.description())).await?,
        EtcdOp::Compact { revision } => {
            done(client.compact(to_signed(*revision), Some(CompactionOptions::new().with_physical())).await?)
        }
        EtcdOp::TestWrite => Box::pin(send_test_write(client)).await?,
        EtcdOp::VerifyWrite => {
            Box::pin(append_log_entry(client)).await?;
            done(client.get(PROBE_KEY, None).await?)
        }
        EtcdOp::LogEntries { count } => {
            for _ in 0..*count {
                Box::pin(append_log_entry(client)).await?;
            }
            EtcdResponse::Done
        }
        EtcdOp::Downgrade { to } => Box::pin(downgrade(client, DowngradeOptions::Enable(to.clone()))).await?,
        EtcdOp::CancelDowngrade => Box::pin(downgrade(client, DowngradeOptions::Cancel)).await?,
        EtcdOp::Snapshot { path } => {
            Box::pin(snapshot::take(link, Path::new(path), watch)).await.map_err(RpcError::Call)?
        }
    })
}

/// For a call whose response says nothing but that it succeeded.
fn done<T>(_response: T) -> EtcdResponse {
    EtcdResponse::Done
}

/// Before 3.3 there is no hash to request, so this lists the roles, which needs quorum.
async fn check_root_role(client: &mut Client) -> Result<EtcdResponse, Error> {
    match client.hash_kv(i64::MAX).await {
        Err(Error::GRpcStatus(status)) if status.code() == tonic::Code::Unimplemented => {
            client.role_list().await.map(done)
        }
        result => result.map(done),
    }
}

async fn list_alarms(client: &mut Client) -> Result<EtcdResponse, Error> {
    let raised = client.alarm(AlarmAction::Get, AlarmType::None, None).await?;
    let alarms = raised.alarms().iter().map(|entry| (Id(entry.member_id()), entry.alarm().as_str_name().to_owned()));
    Ok(EtcdResponse::Alarms(alarms.collect()))
}

async fn disarm_alarm(client: &mut Client, alarm: AlarmType, member: Option<Id>) -> Result<EtcdResponse, Error> {
    let raised = client.alarm(AlarmAction::Get, AlarmType::None, None).await?;
    for entry in raised.alarms().iter().filter(|entry| entry.alarm() == alarm) {
        if member.is_none_or(|member| member.0 == entry.member_id()) {
            let mut options = AlarmOptions::new();
            options.with_member(entry.member_id());
            client.alarm(AlarmAction::Deactivate, alarm, Some(options)).await?;
        }
    }
    Ok(EtcdResponse::Done)
}

/// etcd's response has no header, so the status before and after it identifies the member.
async fn defragment(link: &Link, member: Option<Id>, what: &str) -> Result<EtcdResponse, RpcError> {
    let read_size = |status: StatusResponse| {
        let found = Id(convert::parse_header(status.header()).member_id);
        match member.filter(|expected| *expected != found) {
            Some(expected) => {
                Err(RpcError::Call(DialError::wrong_member(expected, found).in_call(what, &link.endpoint)))
            }
            None => Ok(to_unsigned(status.db_size())),
        }
    };
    let mut client = link.client.clone();
    let before = read_size(client.status().await?)?;
    client.defragment().await?;
    Ok(EtcdResponse::Defragmented { before, after: read_size(client.status().await?)? })
}

async fn downgrade(client: &Client, options: DowngradeOptions) -> Result<EtcdResponse, Error> {
    client.maintenance_client().downgrade(options).await.map(done)
}

/// Uses a transaction whose condition never holds, so that no key changes.
async fn append_log_entry(client: &mut Client) -> Result<(), Error> {
    // No key has a negative version.
    let never = Compare::version(PROBE_KEY, CompareOp::Less, 0);
    let write = TxnOp::put(PROBE_KEY, "", None);
    client.txn(Txn::new().when([never]).and_then([write])).await?;
    Ok(())
}

/// etcd proposes every transaction that contains another one, even in a branch that never runs. Without a put, it needs
/// neither quota nor write permission.
async fn send_test_write(client: &mut Client) -> Result<EtcdResponse, Error> {
    let padding = Compare::value(PROBE_KEY, CompareOp::Equal, vec![b'.'; TEST_WRITE_BYTES]);
    let nested = Txn::new().or_else([TxnOp::txn(Txn::new().when([padding.clone()]))]);
    match client.txn(nested).await {
        Err(error) if is_unknown_operation(&error) && lacks_nested_transactions(client).await? => {
            // A deletion needs no quota either. It never runs, because no key has a negative version.
            let never = Compare::version(PROBE_KEY, CompareOp::Less, 0);
            client.txn(Txn::new().when([never, padding]).and_then([TxnOp::delete(PROBE_KEY, None)])).await.map(done)
        }
        result => result.map(done),
    }
}

/// etcd reports an operation of a transaction that it does not know as a missing key.
fn is_unknown_operation(error: &Error) -> bool {
    matches!(error, Error::GRpcStatus(status) if status.message().contains("key not found"))
}

async fn lacks_nested_transactions(client: &mut Client) -> Result<bool, Error> {
    Ok(client.status().await?.version().parse().is_ok_and(|version: Version| !version.has_nested_transactions()))
}

fn parse_alarm_type(alarm: &str) -> Option<AlarmType> {
    match alarm {
        "NOSPACE" => Some(AlarmType::Nospace),
        "CORRUPT" => Some(AlarmType::Corrupt),
        _ => None,
    }
}
