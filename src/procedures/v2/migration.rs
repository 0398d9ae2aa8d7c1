//! Reads the whole v2 store of one member, and compares, copies, deletes or restores it.
//!
//! Values come from the API, and the names of hidden keys from the disk. No progress is stored, because a repeated task
//! finds what is left to do.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;

use super::restore::restore_keys;
use super::store::{Expiry, V2Node, V2Store};
use crate::base::duration::Span;
use crate::base::printable::escape_key;
use crate::base::secret::Secret;
use crate::cluster::observed::Symptom;
use crate::etcd_files::wal::{V2Kind, V2Name};
use crate::observe::v2::{V2Client, find_content};
use crate::op::keys::KeyWrite;
use crate::op::v2::{NameSample, V2Api, V2Content, V2Mark, V2Member, V2Op, V2Report, V2Sources, V2Task};
use crate::op::{CallError, EtcdOp, EtcdResponse, Fault, HttpRequest};
use crate::procedures::backup::store::BackupStore;
use crate::procedures::keys::restore::{MAX_TXN_OPS, MemberClient};
use crate::transport::Transport;

/// The number of keys whose transactions are in flight together.
const WINDOW: usize = 8 * MAX_TXN_OPS;

/// How often the other members are read after a deletion. The pause grows by this much each time.
const VERIFY_ATTEMPTS: u32 = 6;
const VERIFY_PAUSE: Duration = Duration::from_millis(500);

type Key<'s> = (&'s String, &'s V2Node);

/// The state of a v2 key in v3.
#[derive(Clone, Copy)]
enum V3State {
    Missing,
    Equal { revision: u64 },
    Conflict,
}

#[derive(Clone, Copy)]
pub(crate) struct Migration<'a> {
    op: &'a V2Op,
    transport: &'a dyn Transport,
    v3: MemberClient<'a>,
}

impl<'a> Migration<'a> {
    pub(crate) fn new(op: &'a V2Op, transport: &'a dyn Transport, v3: MemberClient<'a>) -> Self {
        Self { op, transport, v3 }
    }

    pub(crate) async fn perform(self, backups: Option<&BackupStore>) -> Result<V2Report, CallError> {
        match &self.op.task {
            V2Task::Compare => Ok(self.compare(&self.read_store().await?).await?.0),
            V2Task::Copy { planned, partial } => self.copy_keys(&self.read_store().await?, planned, *partial).await,
            V2Task::Drop { planned, others } => {
                self.delete_all(&self.read_store().await?, planned, others).await.map(|()| V2Report::default())
            }
            V2Task::Restore { backup, pauses_patroni } => {
                let backups = backups.ok_or_else(|| self.error(Fault::Missing, "the cluster has no backup store"))?;
                let export = tokio::task::block_in_place(|| backups.read_v2_keys(backup))?;
                let restored = restore_keys(export, *pauses_patroni, self.v2(), self.v3.watch).await?;
                Ok(V2Report { restored, ..V2Report::default() })
            }
        }
    }

    fn v2(self) -> V2Client<'a> {
        V2Client {
            transport: self.transport,
            endpoint: &self.op.endpoint,
            timeout: Span(self.v3.timeout),
            operation: self.op.description(),
            member: &self.op.host,
        }
    }

    async fn read_store(self) -> Result<V2Store, CallError> {
        // Afterwards the member has applied every committed v2 request. A v2 quorum read would add one to the WAL.
        self.v3.request(&EtcdOp::LinearizableRead).await?;

        let sources = V2Sources {
            endpoints: vec![self.op.endpoint.clone()],
            hosts: vec![self.op.host.clone()],
            timeout: Span(self.v3.timeout),
        };
        let mut content = find_content(&sources, self.transport).await;
        if let Some(error) = content.disk_error {
            return Err(error);
        }

        let hidden = std::mem::take(&mut content.disk.hidden);
        let mut store = V2Store { content, ..V2Store::default() };
        self.v2().list_all(hidden, |listing, requested| store.add_listing(listing, requested)).await?;

        store.nodes.retain(|path, _| path.starts_with(&self.op.prefix));
        Ok(store)
    }

    /// Also returns the keys that v3 lacks.
    async fn compare(self, store: &V2Store) -> Result<(V2Report, Vec<Key<'_>>), CallError> {
        let keys: Vec<Key<'_>> = store.nodes.iter().filter(|(_, node)| node.is_live_key()).collect();
        let mut report = store.summarize();
        let mut missing = Vec::new();
        for (&(path, node), state) in keys.iter().zip(self.read_copies(&keys).await?) {
            match state {
                V3State::Equal { .. } => report.equal += 1,
                V3State::Conflict => report.conflicts.add(&escape_key(path.as_bytes())),
                V3State::Missing if node.is_live_key() => {
                    report.missing.add(&escape_key(path.as_bytes()));
                    report.missing_bytes += (path.len() + node.bytes().len()) as u64;
                    missing.push((path, node));
                }
                V3State::Missing => {}
            }
        }
        Ok((report, missing))
    }

    async fn read_copies(self, keys: &[Key<'_>]) -> Result<Vec<V3State>, CallError> {
        let mut states = Vec::new();
        for window in keys.chunks(WINDOW) {
            states.extend(try_join_all(window.chunks(MAX_TXN_OPS).map(|batch| self.read_batch(batch))).await?.concat());
        }
        Ok(states)
    }

    async fn read_batch(self, keys: &[Key<'_>]) -> Result<Vec<V3State>, CallError> {
        let mut found = HashMap::new();
        let names = keys.iter().map(|(path, _)| path.as_bytes().to_vec()).collect();
        self.v3.read(names, 0, |key, revision, copy| drop(found.insert(key, (revision, copy)))).await?;
        let states = keys.iter().map(|(path, node)| match found.get(path.as_bytes()) {
            None => V3State::Missing,
            Some((_, copy)) if copy.value.expose() != node.bytes() || copy.leased && node.expiry.is_none() => {
                V3State::Conflict
            }
            Some((revision, _)) => V3State::Equal { revision: *revision },
        });
        Ok(states.collect())
    }

    async fn copy_keys(self, store: &V2Store, planned: &V2Mark, partial: bool) -> Result<V2Report, CallError> {
        self.check_unchanged(store, planned)?;
        let (before, missing) = self.compare(store).await?;
        let mut leases = BTreeMap::new();
        let mut done = 0;
        for window in missing.chunks(WINDOW) {
            self.write_copies(window, &mut leases).await?;
            done += window.iter().map(|(path, node)| (path.len() + node.bytes().len()) as u64).sum::<u64>();
            self.v3.watch.bytes(done, Some(before.missing_bytes));
        }
        let (report, _) = self.compare(store).await?;

        let current = self.read_store().await?;
        let stale: Vec<Key<'_>> = missing.into_iter().filter(|(path, node)| current.has_changed(path, node)).collect();
        self.delete_copies(&stale).await?;
        self.check_unchanged(&current, planned)?;
        self.check_no_writes(&stale.iter().map(|(path, _)| escape_key(path.as_bytes())).collect())?;
        match report.describe_skipped().filter(|_| !partial) {
            Some(skipped) => Err(self.error(Fault::Refused, skipped).with_symptom(Symptom::KeysNotCopied)),
            None => Ok(report),
        }
    }

    async fn write_copies(self, keys: &[Key<'_>], leases: &mut BTreeMap<Expiry, i64>) -> Result<(), CallError> {
        let live = || keys.iter().filter(|(_, node)| node.is_live_key());
        let new: BTreeSet<Expiry> =
            live().filter_map(|(_, node)| node.expiry).filter(|expiry| !leases.contains_key(expiry)).collect();
        leases.extend(try_join_all(new.into_iter().map(|expiry| self.grant_lease(expiry))).await?);
        let writes = live().map(|(path, node)| KeyWrite {
            key: path.as_bytes().to_vec(),
            expected_revision: 0,
            value: Some(Secret::new(node.bytes().to_vec())),
            unless_leased: false,
            lease: node.expiry.and_then(|expiry| leases.get(&expiry).copied()),
        });
        let writes: Vec<KeyWrite> = writes.collect();
        try_join_all(writes.chunks(MAX_TXN_OPS).map(|batch| self.v3.write_unchanged(batch.to_vec()))).await.map(drop)
    }

    async fn grant_lease(self, expiry: Expiry) -> Result<(Expiry, i64), CallError> {
        let op = EtcdOp::GrantLease { seconds: expiry.at.saturating_duration_since(Instant::now()).as_secs() + 1 };
        match self.v3.request(&op).await? {
            EtcdResponse::LeaseGranted(id) => Ok((expiry, id)),
            _ => Err(self.v3.unexpected_response(op.description())),
        }
    }

    /// Removes copies that this call wrote and that are already outdated. The next run would see them as conflicts.
    async fn delete_copies(self, keys: &[Key<'_>]) -> Result<(), CallError> {
        let states = self.read_copies(keys).await?;
        let deletions = keys.iter().zip(states).filter_map(|((path, _), state)| {
            let V3State::Equal { revision } = state else { return None };
            let key = path.as_bytes().to_vec();
            Some(KeyWrite { key, expected_revision: revision, value: None, unless_leased: false, lease: None })
        });
        let deletions = deletions.collect();
        self.v3.write_unchanged(deletions).await
    }

    async fn delete_all(self, store: &V2Store, planned: &V2Mark, others: &[V2Member]) -> Result<(), CallError> {
        if store.content.api == V2Api::Denied {
            return Err(self.v2().denied());
        }
        // The backup may lack these. Deletions are expected, because an earlier attempt may have been interrupted.
        self.check_no_new_keys(store, planned)?;
        self.check_no_writes(&store.accounts().filter(|name| !planned.accounts.contains(&name.to_string())).collect())?;

        // Names that are already gone are deleted too, so that the WAL alone shows that the store is empty.
        let mut names: BTreeSet<V2Name> =
            store.nodes.keys().map(|path| V2Name::new(V2Kind::Key, path).top_level()).collect();
        names.extend(store.accounts().chain(&store.content.disk.names).cloned());
        // Every member applies a deletion, even if the member that receives it does not have the name.
        for content in self.read_members(others).await? {
            names.extend(content.names().chain(&content.disk.names).cloned());
        }
        names.retain(|name| !name.name.is_empty());

        let (keys, accounts): (Vec<V2Name>, Vec<V2Name>) = names.into_iter().partition(|name| name.kind == V2Kind::Key);
        // Authentication protects the keys until they are gone. The root user cannot be deleted while it is enabled.
        self.v2().send_recursive("DELETE", &keys).await?;
        if !accounts.is_empty() {
            self.v2().send("DELETE", HttpRequest::get(&self.op.endpoint, "/v2/auth/enable")).await?;
            self.v2().send_recursive("DELETE", &accounts).await?;
        }

        // The WAL marks an entry as committed only with the next one.
        self.v3.request(&EtcdOp::TestWrite).await?;
        self.check_no_writes(&self.read_store().await?.content.names().collect())?;
        self.await_empty(others).await
    }

    async fn read_members(self, members: &[V2Member]) -> Result<Vec<V2Content>, CallError> {
        let read = |member: &V2Member| {
            let sources = member.to_sources(Span(self.v3.timeout));
            async move {
                let content = find_content(&sources, self.transport).await;
                content.read_error().cloned().map_or(Ok(content), Err)
            }
        };
        try_join_all(members.iter().map(read)).await
    }

    /// A follower applies the deletions later than the member that has received them.
    async fn await_empty(self, members: &[V2Member]) -> Result<(), CallError> {
        let mut remaining = Vec::new();
        for attempt in 0..VERIFY_ATTEMPTS {
            self.transport.pause(VERIFY_PAUSE * attempt).await;

            let contents = self.read_members(members).await?;
            let found = members.iter().zip(&contents);
            remaining = found
                .filter_map(|(member, content)| {
                    Some(format!("{} still {}", member.label(), content.describe_names().and(content.describe())?))
                })
                .collect();
            if remaining.is_empty() {
                return Ok(());
            }
        }
        Err(self.error(Fault::Refused, remaining.join(", and ")).with_symptom(Symptom::V2DataRemains))
    }

    fn check_unchanged(self, store: &V2Store, planned: &V2Mark) -> Result<(), CallError> {
        self.check_no_new_keys(store, planned)?;
        if store.mark().permanent == planned.permanent {
            return Ok(());
        }
        let reason = "a v2 client deleted keys or changed their TTL after the plan was made";
        Err(self.error(Fault::Refused, reason).with_symptom(Symptom::V2StoreChanged))
    }

    fn check_no_new_keys(self, store: &V2Store, planned: &V2Mark) -> Result<(), CallError> {
        let written: Vec<&String> = store.find_writes_since(planned).collect();
        let names: NameSample = written.iter().map(|path| escape_key(path.as_bytes())).collect();
        if written.is_empty() || !written.iter().all(|path| path.contains(char::REPLACEMENT_CHARACTER)) {
            return self.check_no_writes(&names);
        }

        let reason = format!("the plan lacks {names}. A restart of etcd renames keys whose names are not UTF-8");
        Err(self.error(Fault::Refused, reason).with_symptom(Symptom::V2StoreChanged))
    }

    fn check_no_writes(self, written: &NameSample) -> Result<(), CallError> {
        if written.count == 0 {
            return Ok(());
        }
        let reason = format!("a v2 client wrote {written} after the plan was made");
        Err(self.error(Fault::Refused, reason).with_symptom(Symptom::V2StoreChanged))
    }

    fn error(self, fault: Fault, reason: impl Into<String>) -> CallError {
        self.v2().error(fault, reason)
    }
}
