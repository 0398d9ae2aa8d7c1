//! etcd's own API: one lazily connected channel per endpoint, without fail-over, and a time limit for every call.

mod convert;
mod errors;
mod keys;
mod link;
mod plain;
mod snapshot;
mod stream_timeout;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, Compare, CompareOp, DowngradeOptions, GetOptions,
    Member, MemberAddOptions, Txn, TxnOp,
};

use self::convert::{signed, unsigned};
use self::link::Link;
use self::stream_timeout::StallDetector;
use super::dial::{Dialer, timeout_error};
use super::lock;
pub use crate::cluster::host::Credentials;
use crate::cluster::inventory::address::Address;
use crate::cluster::member::Id;
use crate::op::{CallError, EtcdAnswer, EtcdOp, Fault, Watch};

/// The key of the linearizable read: etcdctl reads the same one, so the permissions that it needs are known.
const PROBE_KEY: &str = "health";

type Links = Mutex<HashMap<String, Arc<Link>>>;

/// The etcd API of one cluster's endpoints.
pub struct Etcd {
    dialer: Arc<Dialer>,
    credentials: Option<Credentials>,
    /// By endpoint.
    links: Links,
    /// A stream has stalled if nothing comes for this long.
    stall: Duration,
}

impl Etcd {
    pub fn new(dialer: Arc<Dialer>, credentials: Option<Credentials>) -> Self {
        Self { dialer, credentials, links: Mutex::default(), stall: Duration::from_secs(30) }
    }

    /// Performs one RPC on one endpoint within `bound`, including a login if one is needed.
    pub async fn perform(
        &self,
        endpoint: &str,
        op: &EtcdOp,
        bound: Duration,
        watch: &dyn Watch,
    ) -> Result<EtcdAnswer, CallError> {
        let what = name(op);
        let link =
            self.link(endpoint).await.map_err(|error| CallError::new(error.fault, what, endpoint, error.message))?;
        let mut unanswered = Unanswered { links: &self.links, endpoint, armed: self.credentials.is_some() };
        let detector = StallDetector::new(watch);
        let call = Box::pin(async {
            let ended = match &self.credentials {
                Some(credentials) => Box::pin(self.as_user(&link, credentials, op, &detector)).await,
                None => carry_out(&link, op, &detector).await,
            };
            let Err(error) = &ended else { return ended };
            if error.fault == Fault::Lost
                && let Some(why) = Box::pin(self.dialer.refusal(&link.target, &link.notes)).await
            {
                return Err(CallError::new(why.fault, what, endpoint, why.message));
            }
            ended
        });
        let in_time = if matches!(op, EtcdOp::Snapshot { .. }) {
            let ended = detector.run_until_stalled(self.stall, call).await;
            ended.ok_or_else(|| detector.stall_error(&link.notes, self.stall))
        } else {
            let ended = tokio::time::timeout(bound, call).await;
            ended.map_err(|_| timeout_error(&link.notes, bound))
        };
        let ended = in_time.map_err(|late| CallError::new(late.fault, what, endpoint, late.message))?;
        unanswered.armed = false;
        ended
    }

    async fn link(&self, endpoint: &str) -> Result<Arc<Link>, super::dial::DialError> {
        let known = lock(&self.links).get(endpoint).cloned();
        if let Some(link) = known {
            return Ok(link);
        }
        let link = Arc::new(Box::pin(Link::open(endpoint, self.dialer.clone())).await?);
        Ok(lock(&self.links).entry(endpoint.to_owned()).or_insert(link).clone())
    }

    /// The existing link to this port.
    fn existing_link(&self, target: &Address) -> Option<Arc<Link>> {
        lock(&self.links).values().find(|link| link.target == *target).cloned()
    }

    /// Performs the call after a login if needed, and logs in again if the token is no longer accepted (tokens last five minutes).
    async fn as_user(
        &self,
        link: &Link,
        credentials: &Credentials,
        op: &EtcdOp,
        watch: &dyn Watch,
    ) -> Result<EtcdAnswer, CallError> {
        if !self.dialer.may_log_in(&link.target) {
            return carry_out(link, op, watch).await.map_err(errors::not_logged_in);
        }
        // A login goes through raft, so it fails without a quorum: requests that older versions answer without a login are sent without
        // one.
        if !link.logged_in().await && matches!(op, EtcdOp::Status | EtcdOp::MemberList) {
            match carry_out(link, op, watch).await {
                Err(error) if error.fault == Fault::Auth => {}
                ended => return ended,
            }
        }
        let token = match link.log_in(credentials, name(op)).await {
            Err(error) if errors::of_learner(&error) => self.log_in_elsewhere(link, credentials, op, error).await?,
            ended => ended?,
        };
        match carry_out(link, op, watch).await {
            Err(error) if errors::token_expired(&error) => {
                link.forget(token).await;
                link.log_in(credentials, name(op)).await?;
                carry_out(link, op, watch).await
            }
            ended => ended,
        }
    }

    /// Logs in at another member: a learner accepts no login, but knows the tokens that voters issue.
    async fn log_in_elsewhere(
        &self,
        link: &Link,
        credentials: &Credentials,
        op: &EtcdOp,
        mut error: CallError,
    ) -> Result<u64, CallError> {
        let others: Vec<Arc<Link>> =
            lock(&self.links).values().filter(|other| other.endpoint != link.endpoint).cloned().collect();
        for other in others {
            if !other.logged_in().await {
                continue;
            }
            link.log_in_at(&other);
            match link.log_in(credentials, name(op)).await {
                Err(again) => error = again,
                ended => return ended,
            }
        }
        Err(error)
    }
}

/// Drops the connection and the login of a call that was cancelled or got no answer: after a restore etcd does not refuse a token of
/// the old cluster, but waits for the log to reach the token's index (measured with 3.5.35).
struct Unanswered<'a> {
    links: &'a Links,
    endpoint: &'a str,
    armed: bool,
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        if self.armed {
            lock(self.links).remove(self.endpoint);
        }
    }
}

/// The description of the operation, for errors.
fn name(op: &EtcdOp) -> &'static str {
    match op {
        EtcdOp::Status => "ask for the status",
        EtcdOp::MemberList => "list the members",
        EtcdOp::LinearizableRead => "read through the quorum",
        EtcdOp::HashKv { .. } => "hash the keys",
        EtcdOp::CountKeys { .. } => "count the keys",
        EtcdOp::ListKeys { .. } => "list keys",
        EtcdOp::ReadKeys { .. } => "read keys",
        EtcdOp::WriteKeys(_) => "write keys",
        EtcdOp::Prove => "write and read",
        EtcdOp::MemberAdd { .. } => "add a member",
        EtcdOp::MemberRemove { .. } => "remove a member",
        EtcdOp::MemberUpdate { .. } => "change a member's peer URLs",
        EtcdOp::MemberPromote { .. } => "promote a learner",
        EtcdOp::MoveLeader { .. } => "move the leadership",
        EtcdOp::AlarmDisarm { .. } => "disarm an alarm",
        EtcdOp::Defragment => "defragment the database",
        EtcdOp::Compact { .. } => "compact the history",
        EtcdOp::LogEntries { .. } => "write entries to the log",
        EtcdOp::Downgrade { .. } => "enable the downgrade",
        EtcdOp::CancelDowngrade => "cancel the downgrade",
        EtcdOp::Snapshot { .. } => "take a snapshot",
    }
}

async fn carry_out(link: &Link, op: &EtcdOp, watch: &dyn Watch) -> Result<EtcdAnswer, CallError> {
    let mut client = link.client.clone();
    let ended = match op {
        EtcdOp::Snapshot { path } => return Box::pin(snapshot::take(link, std::path::Path::new(path), watch)).await,
        EtcdOp::ListKeys { .. } | EtcdOp::ReadKeys { .. } | EtcdOp::WriteKeys(_) => {
            Box::pin(keys::perform(&client.kv_client(), op)).await
        }
        EtcdOp::AlarmDisarm { alarm, .. } if alarm_type(alarm).is_none() => {
            return Err(CallError::new(
                Fault::Unsupported,
                name(op),
                &link.endpoint,
                format!("`{alarm}` is not an alarm of etcd (NOSPACE, CORRUPT)"),
            ));
        }
        EtcdOp::Status
        | EtcdOp::MemberList
        | EtcdOp::LinearizableRead
        | EtcdOp::HashKv { .. }
        | EtcdOp::CountKeys { .. } => look(&mut client, op, link).await,
        _ => Box::pin(change(&mut client, op)).await,
    };
    ended.or_else(|error| errors::classify(&error, op, name(op), link))
}

async fn look(client: &mut Client, op: &EtcdOp, link: &Link) -> Result<EtcdAnswer, etcd_client::Error> {
    Ok(match op {
        EtcdOp::Status => convert::status(&client.status().await?, &link.notes),
        EtcdOp::MemberList => convert::members(&client.member_list().await?),
        EtcdOp::HashKv { revision } => convert::hash(&client.hash_kv(signed(*revision)).await?),
        EtcdOp::CountKeys { revision } => {
            let options = GetOptions::new()
                .with_all_keys()
                .with_count_only()
                .with_serializable()
                .with_revision(signed(*revision));
            convert::count(&client.get(vec![], Some(options)).await?)
        }
        _ => {
            let options = GetOptions::new().with_limit(1).with_keys_only();
            convert::read(&client.get(PROBE_KEY, Some(options)).await?)
        }
    })
}

async fn change(client: &mut Client, op: &EtcdOp) -> Result<EtcdAnswer, etcd_client::Error> {
    match op {
        EtcdOp::MemberAdd { peer_urls, learner } => {
            let mut options = MemberAddOptions::new();
            if *learner {
                options = options.with_is_learner();
            }
            let added = client.member_add(peer_urls, Some(options)).await?;
            return Ok(EtcdAnswer::Added { id: Id(added.member().map_or(0, Member::id)) });
        }
        EtcdOp::MemberRemove { id } => _ = client.member_remove(id.0).await?,
        EtcdOp::MemberUpdate { id, peer_urls } => _ = client.member_update(id.0, peer_urls.as_slice()).await?,
        EtcdOp::MemberPromote { id } => _ = client.member_promote(id.0).await?,
        EtcdOp::MoveLeader { to } => _ = client.move_leader(to.0).await?,
        EtcdOp::AlarmDisarm { member, alarm } => {
            let alarm = alarm_type(alarm).unwrap_or(AlarmType::None);
            let raised = client.alarm(AlarmAction::Get, AlarmType::None, None).await?;
            for one in raised.alarms().iter().filter(|one| one.alarm() == alarm) {
                if member.is_none_or(|member| member.0 == one.member_id()) {
                    let mut options = AlarmOptions::new();
                    options.with_member(one.member_id());
                    client.alarm(AlarmAction::Deactivate, alarm, Some(options)).await?;
                }
            }
        }
        EtcdOp::Defragment => {
            let before = client.status().await?.db_size();
            client.defragment().await?;
            let after = client.status().await?.db_size();
            return Ok(EtcdAnswer::Defragmented { before: unsigned(before), after: unsigned(after) });
        }
        EtcdOp::Compact { revision } => {
            let options = CompactionOptions::new().with_physical();
            client.compact(signed(*revision), Some(options)).await?;
        }
        EtcdOp::Prove => {
            log_entry(client).await?;
            client.get(PROBE_KEY, None).await?;
        }
        EtcdOp::LogEntries { count } => {
            for _ in 0..*count {
                log_entry(client).await?;
            }
        }
        EtcdOp::Downgrade { to } => {
            client.maintenance_client().downgrade(DowngradeOptions::Enable(to.clone())).await?;
        }
        EtcdOp::CancelDowngrade => _ = client.maintenance_client().downgrade(DowngradeOptions::Cancel).await?,
        EtcdOp::Status
        | EtcdOp::MemberList
        | EtcdOp::LinearizableRead
        | EtcdOp::HashKv { .. }
        | EtcdOp::CountKeys { .. }
        | EtcdOp::ListKeys { .. }
        | EtcdOp::ReadKeys { .. }
        | EtcdOp::WriteKeys(_)
        | EtcdOp::Snapshot { .. } => {}
    }
    Ok(EtcdAnswer::Done)
}

/// Adds an entry to the log with a transaction whose condition never holds.
async fn log_entry(client: &mut Client) -> Result<(), etcd_client::Error> {
    // No key has a negative version.
    let never = Compare::version(PROBE_KEY, CompareOp::Less, 0);
    let write = TxnOp::put(PROBE_KEY, "", None);
    client.txn(Txn::new().when([never]).and_then([write])).await?;
    Ok(())
}

fn alarm_type(alarm: &str) -> Option<AlarmType> {
    match alarm {
        "NOSPACE" => Some(AlarmType::Nospace),
        "CORRUPT" => Some(AlarmType::Corrupt),
        _ => None,
    }
}
