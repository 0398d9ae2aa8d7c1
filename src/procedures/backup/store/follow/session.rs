//! Follows one member until its watch ends.
//!
//! A watch does not tell whether it is current: a member without quorum keeps it open and silent. So the session also
//! reads the revision through the quorum, and counts that moment as confirmed once the revision is on disk.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;

use super::base_requests::BaseRequests;
use super::connect::{Connection, Probe, receive};
use super::writer::ChainWriter;
use super::{Follower, FollowerEvent, Interruption, Shared, WHAT, proof};
use crate::backup_list::follower::Users;
use crate::cluster::metrics::{Metrics, to_integer};
use crate::etcd_files::changes::{Change, Lease};
use crate::op::{Call, CallError, CallTarget, Fault, HttpRequest, NoProgress, Reply};
use crate::transport::lock;

const TICK: Duration = Duration::from_millis(200);
const PROBE_PERIOD: Duration = Duration::from_millis(400);
/// The member counts as lost if a probe is pending and nothing has arrived for this long, or for four round trips.
const MIN_SILENCE: Duration = Duration::from_secs(1);
/// The watch counts as stalled if it is behind the cluster, and has delivered nothing for this long.
const MAX_STALL: Duration = Duration::from_secs(30);
const RECORD_PERIOD: Duration = Duration::from_millis(700);

const MAX_LEASE_QUERIES: usize = 64;
/// Further leases get the default TTL.
const MAX_QUEUED_LEASES: usize = 50_000;

enum Response {
    Probe(Result<Probe, CallError>, Vec<String>),
    Lease(u64, Option<u64>),
    AuthRevision(Option<u64>),
}

/// A probe whose revision is not on disk yet.
struct Unconfirmed {
    probe: Probe,
    /// The backups that had appeared before the probe was sent.
    new_backups: Vec<String>,
}

pub(super) struct Session<'s, 'a> {
    shared: &'a Arc<Shared>,
    connection: Connection,
    writer: &'s mut ChainWriter<'a>,
    base_requests: &'s mut BaseRequests<'a>,
    requests: FuturesUnordered<LocalBoxFuture<'a, Response>>,
    last_probe: Probe,
    /// `None` while a probe is pending.
    next_probe: Option<Instant>,
    unconfirmed: VecDeque<Unconfirmed>,
    /// Counted in ticks, because a slow disk must not make the member seem silent.
    silence: Duration,
    last_changes: Instant,
    last_saved: Instant,
    queued_leases: VecDeque<u64>,
    lease_queries: usize,
    is_reading_users: bool,
    /// The base for which `Storing` was reported.
    announced: Option<String>,
}

impl<'s, 'a> Session<'s, 'a> {
    pub(super) fn new(
        shared: &'a Arc<Shared>,
        connection: Connection,
        writer: &'s mut ChainWriter<'a>,
        base_requests: &'s mut BaseRequests<'a>,
    ) -> Self {
        let probe = connection.first_probe;
        let now = Instant::now();
        Self {
            shared,
            connection,
            writer,
            base_requests,
            requests: FuturesUnordered::new(),
            last_probe: probe,
            next_probe: Some(now),
            unconfirmed: VecDeque::from([Unconfirmed { probe, new_backups: Vec::new() }]),
            silence: Duration::ZERO,
            last_changes: now,
            last_saved: now,
            queued_leases: VecDeque::new(),
            lease_queries: 0,
            is_reading_users: false,
            announced: None,
        }
    }

    pub(super) async fn run(mut self) -> Result<Infallible, Interruption> {
        let arrived = std::mem::take(&mut self.connection.arrived);
        self.add_changes(arrived)?;

        let mut ticks = tokio::time::interval(TICK);
        loop {
            tokio::select! {
                biased;
                _ = ticks.tick() => {
                    self.tick()?;
                    ticks.reset();
                }
                Some(response) = self.requests.next() => self.handle(response)?,
                changes = receive(&mut self.connection.watch) => self.add_changes(changes?)?,
            }
        }
    }

    fn add_changes(&mut self, changes: Vec<Change>) -> Result<(), Interruption> {
        self.silence = Duration::ZERO;
        self.last_changes = Instant::now();

        for mut change in changes {
            change.is_late = change.revision <= self.connection.first_probe.revision;
            let leases = self.writer.add(change)?;
            if self.queued_leases.len() < MAX_QUEUED_LEASES {
                self.queued_leases.extend(leases);
            }
            if self.writer.is_full() {
                self.writer.write_final()?;
            }
        }
        self.query_leases();
        Ok(())
    }

    /// A grant makes no event, so the TTL of each new lease is requested.
    fn query_leases(&mut self) {
        while self.lease_queries < MAX_LEASE_QUERIES
            && let Some(id) = self.queued_leases.pop_front()
        {
            let query =
                tokio::time::timeout(self.shared.follower.timeout.0, self.connection.watch.query_granted_ttl(id));
            self.lease_queries += 1;
            self.requests
                .push(Box::pin(async move { Response::Lease(id, query.await.ok().and_then(Result::ok).flatten()) }));
        }
    }

    fn handle(&mut self, response: Response) -> Result<(), Interruption> {
        match response {
            Response::Probe(probe, new_backups) => {
                let probe = probe?;
                // A proxy may lead elsewhere without ending the watch. The next connection compares the history.
                if probe.cluster_id != self.last_probe.cluster_id || probe.revision < self.last_probe.revision {
                    return Err(self.lost("the cluster ID has changed, or the revision has fallen"));
                }

                self.last_probe = probe;
                self.next_probe = Some(Instant::now() + PROBE_PERIOD);
                self.silence = Duration::ZERO;
                self.unconfirmed.push_back(Unconfirmed { probe, new_backups });
            }
            Response::Lease(id, ttl) => {
                if let Some(ttl) = ttl {
                    self.writer.add_lease(Lease { id, ttl });
                }
                self.lease_queries -= 1;
                self.query_leases();
            }
            Response::AuthRevision(revision) => {
                self.is_reading_users = false;
                self.base_requests.note_users(Users { revision, is_auth_disabled: self.last_probe.is_auth_disabled });
            }
        }
        Ok(())
    }

    fn tick(&mut self) -> Result<(), Interruption> {
        self.writer.write_due(self.lease_queries > 0)?;
        self.confirm()?;
        self.check_liveness()?;
        self.send_queries();

        self.writer.bases.release_replaced();
        self.base_requests.request_if_due(self.writer)?;
        if self.last_saved.elapsed() >= RECORD_PERIOD {
            self.last_saved = Instant::now();
            self.writer.save_position();
        }
        Ok(())
    }

    /// Takes the probes whose revisions are on disk.
    fn confirm(&mut self) -> Result<(), CallError> {
        let stored = self.writer.stored.revision;
        while let Some(confirmed) = self.unconfirmed.pop_front_if(|waiting| waiting.probe.revision <= stored) {
            for name in &confirmed.new_backups {
                self.adopt_if_continued(name, confirmed.probe)?;
            }

            let Some(base) = self.writer.bases.newest().map(|base| base.manifest.name.clone()) else { continue };
            let mut record = lock(&self.shared.record);
            record.bases = self.writer.bases.list_names();
            record.position.clone_from(&self.writer.stored);
            record.confirm(confirmed.probe.sent);
            drop(record);

            if self.announced.as_ref() != Some(&base) {
                self.shared.save_record();
                self.announced = Some(base.clone());
                let endpoint = &self.connection.endpoint;
                let member = self.shared.follower.cluster.host_of_url(endpoint).map_or(endpoint, |host| &host.name);
                self.shared.tell(FollowerEvent::Storing { base, member: member.clone(), revision: stored });
            }
        }
        Ok(())
    }

    fn adopt_if_continued(&mut self, name: &str, probe: Probe) -> Result<(), CallError> {
        let Some(backup) = self.writer.bases.judge(name, Some(probe.cluster_id), probe.revision) else { return Ok(()) };

        // The previous chain gets no further merge.
        self.writer.write_final()?;
        if let Some(previous) = self.writer.bases.adopt(backup.clone(), self.writer.stored.revision)? {
            proof::start(self.shared, previous, backup);
        }
        self.base_requests.note_new_base();
        self.shared.has_merged.notify_one();
        Ok(())
    }

    fn check_liveness(&mut self) -> Result<(), Interruption> {
        if self.next_probe.is_none() {
            self.silence += TICK;
        }
        if self.silence > MIN_SILENCE.max(self.last_probe.took * 4) {
            return Err(self.lost("the member is not responding, or has no quorum"));
        }

        if self.writer.received >= self.last_probe.revision {
            self.last_changes = Instant::now();
        } else if self.last_changes.elapsed() > MAX_STALL {
            return Err(self.lost("the watch delivers no changes"));
        }
        Ok(())
    }

    fn send_queries(&mut self) {
        let follower = &self.shared.follower;

        if self.next_probe.take_if(|due| *due <= Instant::now()).is_some() {
            let endpoint = self.connection.endpoint.clone();
            let new_backups = self.writer.bases.list_new_backups();
            self.requests.push(Box::pin(async move { Response::Probe(follower.probe(&endpoint).await, new_backups) }));
        }

        if !self.is_reading_users && self.base_requests.wants_users() {
            let endpoint = self.connection.endpoint.clone();
            self.is_reading_users = true;
            self.requests
                .push(Box::pin(async move { Response::AuthRevision(read_auth_revision(follower, &endpoint).await) }));
        }
    }

    fn lost(&self, reason: &str) -> Interruption {
        CallError::new(Fault::NoResponse, WHAT, &self.connection.endpoint, reason).into()
    }
}

/// The metric exists in every version, and unlike `AuthStatus` it adds no entry to the WAL.
async fn read_auth_revision(follower: &Follower, endpoint: &str) -> Option<u64> {
    let call = Call { to: CallTarget::Http(HttpRequest::metrics(endpoint, None)), timeout: follower.timeout };
    let Ok(Reply::Http(response)) = follower.transport.perform(&call, &NoProgress).await else { return None };
    Metrics::parse(&response.body).value("etcd_debugging_auth_revision").map(to_integer)
}
