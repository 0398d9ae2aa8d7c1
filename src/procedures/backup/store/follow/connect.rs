//! Chooses a member, and opens a watch that continues the chain or begins a new one.

use std::time::{Duration, Instant};

use futures_util::future::select_ok;
use jiff::Timestamp;

use super::bases::Bases;
use super::tail::{self, RecentRevisions};
use super::writer::ChainWriter;
use super::{Follower, Interruption, Shared, WHAT};
use crate::backup_list::follower::{Position, Tail};
use crate::base::clock;
use crate::base::encryption::Recipients;
use crate::base::humanize::format_thousands;
use crate::cluster::member::Id;
use crate::etcd_files::changes::Change;
use crate::observe::{Depth, observe};
use crate::op::{CallError, EtcdOp, EtcdResponse, Fault, NoProgress};
use crate::procedures::backup::steps::backup_take::rank_healthy_voters;
use crate::transport::etcd::{KeyWatch, Watched};
use crate::transport::lock;

/// The cost of a catch-up for the member grows faster than its length. Beyond this many revisions a snapshot is cheaper.
const MAX_CATCH_UP: u64 = 20_000;
/// The head start of each member over the next one in the ranking.
const HEAD_START: Duration = Duration::from_millis(150);

/// The result of a read through the quorum.
#[derive(Clone, Copy)]
pub(super) struct Probe {
    /// Every write that was acknowledged before this time has at most `revision`.
    pub(super) sent: Timestamp,
    pub(super) revision: u64,
    pub(super) cluster_id: Id,
    pub(super) is_auth_disabled: bool,
    pub(super) took: Duration,
}

pub(super) struct Connection {
    pub(super) endpoint: String,
    pub(super) first_probe: Probe,
    pub(super) watch: KeyWatch,
    /// The changes that have arrived while the history was compared.
    pub(super) arrived: Vec<Change>,
}

/// Keeps the chain between two connections.
pub(super) struct Connector<'a> {
    shared: &'a Shared,
    recipients: Option<&'a Recipients>,
    /// The healthy voters when the cluster was last observed.
    endpoints: Vec<String>,
    writer: Option<ChainWriter<'a>>,
    /// Why the chain in the record cannot be continued.
    gap: Option<String>,
}

impl Follower {
    pub(super) async fn probe(&self, endpoint: &str) -> Result<Probe, CallError> {
        let sent = clock::now();
        let started = Instant::now();
        match self.etcd.perform(endpoint, &EtcdOp::LinearizableRead, self.timeout.0, &NoProgress).await? {
            EtcdResponse::Read { cluster_id, revision, auth_disabled } => {
                Ok(Probe { sent, revision, cluster_id, is_auth_disabled: auth_disabled, took: started.elapsed() })
            }
            _ => Err(CallError::new(Fault::Auth, WHAT, endpoint, "permission denied: it needs the root role")),
        }
    }
}

impl<'a> Connector<'a> {
    pub(super) fn new(shared: &'a Shared, recipients: Option<&'a Recipients>) -> Self {
        Self { shared, recipients, endpoints: Vec::new(), writer: None, gap: None }
    }

    pub(super) async fn connect(&mut self) -> Result<(Connection, &mut ChainWriter<'a>), Interruption> {
        if self.writer.is_none() && self.gap.is_none() {
            let record = lock(&self.shared.record).clone();
            match Bases::resume(self.shared, self.recipients, &record) {
                Ok(bases) => self.writer = Some(ChainWriter::new(self.shared, self.recipients, bases, record.position)),
                Err(reason) => self.gap = Some(reason),
            }
        }

        let (endpoint, probe) = self.choose_member().await?;
        let follower = &self.shared.follower;
        if let Some(writer) = &mut self.writer {
            let connection = continue_chain(follower, endpoint, probe, writer).await?;
            return Ok((connection, self.writer.as_mut().expect("it was just used")));
        }

        let connection = watch_from_tail(follower, endpoint, probe).await?;
        let reason = self.gap.clone().unwrap_or_default();
        let bases = Bases::begin(self.shared, self.recipients, probe.revision, reason)?;
        let position = Position { cluster_id: Some(probe.cluster_id), revision: probe.revision, tail: None };
        self.gap = None;
        Ok((connection, self.writer.insert(ChainWriter::new(self.shared, self.recipients, bases, position))))
    }

    /// The first of the known members that responds. A dead one must not delay the others.
    async fn choose_member(&mut self) -> Result<(String, Probe), CallError> {
        let follower = &self.shared.follower;
        if self.endpoints.is_empty() {
            let observed =
                observe(&follower.cluster, follower.transport.as_ref(), follower.timeout, Depth::Brief).await;
            self.endpoints = rank_healthy_voters(&observed).iter().map(|state| state.endpoint.clone()).collect();
        }

        // Without a healthy voter, the configured endpoints show the cause.
        let endpoints = if self.endpoints.is_empty() { &follower.cluster.endpoints } else { &self.endpoints };
        if endpoints.is_empty() {
            return Err(CallError::new(Fault::NoResponse, WHAT, &follower.cluster.name, "no member is healthy"));
        }

        let probes = endpoints.iter().zip(0..).map(|(endpoint, rank)| {
            Box::pin(async move {
                tokio::time::sleep(HEAD_START * rank).await;
                follower.probe(endpoint).await.map(|probe| (endpoint.clone(), probe))
            })
        });
        let chosen = select_ok(probes).await.map(|(chosen, _)| chosen);

        match &chosen {
            // If this member fails, the others come first.
            Ok((endpoint, _)) if let Some(rank) = self.endpoints.iter().position(|known| known == endpoint) => {
                self.endpoints.rotate_left(rank + 1);
            }
            _ => self.endpoints.clear(),
        }
        chosen
    }

    /// Writes what has arrived, after a watch has ended.
    pub(super) fn store_remaining(&mut self) -> Result<(), CallError> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        writer.write_final()?;
        writer.bases.tidy(writer.stored.revision);
        Ok(())
    }

    /// After a failed write, only the files show how far the chain goes.
    pub(super) fn forget_writer(&mut self) {
        self.writer = None;
    }

    pub(super) fn abandon_chain(&mut self, reason: String) {
        self.writer = None;
        self.gap = Some(reason);
        // A former member may now belong to another cluster.
        self.endpoints.clear();
    }
}

/// Opens the watch at the tail of the chain, and checks that the member has the same revisions there.
async fn continue_chain(
    follower: &Follower,
    endpoint: String,
    probe: Probe,
    writer: &mut ChainWriter<'_>,
) -> Result<Connection, Interruption> {
    check_position(&writer.stored, probe).map_err(Interruption::Gap)?;

    let start = writer.stored.tail.as_ref().map_or(writer.stored.revision + 1, |tail| tail.first);
    let mut watch = follower.etcd.watch_all(&endpoint, start, follower.timeout.0).await?;

    let mut arrived = Vec::new();
    if let Some(tail) = &writer.stored.tail {
        let compared = tokio::time::timeout(follower.timeout.0, compare_tail(&mut watch, tail)).await;
        let timed_out = || Interruption::Gap("the member did not send its last revisions in time".to_owned());
        (writer.recent, arrived) = compared.map_err(|_| timed_out())??;
    }

    writer.bases.ignore_earlier_backups();
    Ok(Connection { endpoint, first_probe: probe, watch, arrived })
}

/// The error is the reason why the cluster cannot continue from this position.
fn check_position(stored: &Position, probe: Probe) -> Result<(), String> {
    let Position { revision, .. } = *stored;
    if stored.cluster_id != Some(probe.cluster_id) {
        return Err(format!("the cluster ID has changed to {}", probe.cluster_id));
    }
    if probe.revision < revision {
        return Err(format!("the revision fell from {revision} to {}", probe.revision));
    }

    let missed = probe.revision - revision;
    if missed > MAX_CATCH_UP {
        return Err(format!("the follower is {} revisions behind", format_thousands(missed)));
    }
    // Every history begins with the same empty store.
    if missed > 0 && stored.tail.is_none() && revision > 1 {
        return Err(format!("revision {revision} cannot be compared with the cluster"));
    }
    Ok(())
}

/// Returns the digests of the tail, and the later changes that came with it.
///
/// Up to etcd 3.4, a watch from exactly the compacted revision omits its deletions. That shows as a difference too.
async fn compare_tail(watch: &mut KeyWatch, tail: &Tail) -> Result<(RecentRevisions, Vec<Change>), Interruption> {
    let mut recent = RecentRevisions::default();
    let later = loop {
        let mut changes = receive(watch).await?;
        let has_reached_end = changes.last().is_some_and(|change| change.revision >= tail.last);

        let later = changes.split_off(changes.partition_point(|change| change.revision <= tail.last));
        for change in &changes {
            recent.push(change);
        }
        if has_reached_end {
            break later;
        }
    };

    if recent.to_tail().as_ref() != Some(tail) {
        return Err(Interruption::Gap(format!("the cluster has another history up to revision {}", tail.last)));
    }
    Ok((recent, later))
}

/// The next changes. Nothing is lost if this call is cancelled.
pub(super) async fn receive(watch: &mut KeyWatch) -> Result<Vec<Change>, Interruption> {
    match watch.next().await? {
        Watched::Changes(changes) => Ok(changes),
        Watched::Compacted(revision) => {
            Err(Interruption::Gap(format!("the history has been compacted up to revision {revision}")))
        }
        Watched::TooLarge => Err(Interruption::Gap("the missed changes are too large".to_owned())),
    }
}

/// Opens the watch of a new chain a few revisions early, so that even an idle cluster can be recognized later.
async fn watch_from_tail(follower: &Follower, endpoint: String, probe: Probe) -> Result<Connection, Interruption> {
    let timeout = follower.timeout.0;
    let mut start = (probe.revision + 1).saturating_sub(tail::LENGTH).max(2);
    loop {
        let mut watch = follower.etcd.watch_all(&endpoint, start, timeout).await?;
        if start > probe.revision {
            return Ok(Connection { endpoint, first_probe: probe, watch, arrived: Vec::new() });
        }

        // The first response only says that the watch was created.
        let first_events = async {
            loop {
                match watch.next().await {
                    Ok(Watched::Changes(changes)) if changes.is_empty() => {}
                    other => return other,
                }
            }
        };
        match tokio::time::timeout(timeout, first_events).await {
            Ok(Ok(Watched::Changes(arrived))) => {
                return Ok(Connection { endpoint, first_probe: probe, watch, arrived });
            }
            Ok(Ok(Watched::Compacted(revision))) => start = (revision + 1).clamp(start + 1, probe.revision + 1),
            Ok(Err(error)) => return Err(error.into()),
            // The chain begins without a tail.
            Ok(Ok(Watched::TooLarge)) | Err(_) => start = probe.revision + 1,
        }
    }
}
