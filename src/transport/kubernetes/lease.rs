//! The Lease that holds a StatefulSet's run marker, run summaries and last journal. All pods share it.
//!
//! Every write names the version that it has read, so only one of two operators gets the lock. Like the marker on a
//! host, the lock does not expire.

use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::Kubectl;
use crate::base::format::parse_format_version;
use crate::base::id::RunId;
use crate::cluster::runs::summary::RunSummary;
use crate::op::host::{LeftoversState, Marker, RunAttempt};
use crate::op::{self, CallError, Fault, HostResponse};
use crate::transport::compression::Codec;

const FORMAT: u32 = 1;
const SCHEMA_KEY: &str = "etcdops/schema";
const RECORD_KEY: &str = "etcdops/record";

/// The same request arrives once for each pod. A response this recent answers all of them.
const REUSE_FOR: Duration = Duration::from_millis(200);
const MAX_CONFLICTS: u32 = 3;
const MAX_SUMMARIES: usize = 20;
/// Kubernetes limits the annotations of an object to 256 KiB.
const MAX_ENCODED_BYTES: usize = 200 << 10;
const MAX_DECODED_BYTES: u64 = 64 << 20;

/// The content of the Lease. Markers and summaries have the same text as on hosts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    marker: Option<String>,
    /// The newest is last.
    summaries: Vec<String>,
    /// The journal of the last run.
    journal: Option<(RunId, String)>,
}

impl Record {
    fn holder(&self) -> Result<Option<Marker>, String> {
        self.marker.as_deref().map(Marker::parse).transpose()
    }

    /// The holder, unless it is this process of the run. Without `attempt`, any process of the run matches.
    fn find_other_holder(&self, run: &RunId, attempt: Option<&RunAttempt>) -> Result<Option<Marker>, String> {
        Ok(self.holder()?.filter(|holder| holder.run != *run || attempt.is_some_and(|own| *own != holder.attempt())))
    }

    fn refuse_other_holder(&self, run: &RunId, attempt: Option<&RunAttempt>) -> Result<(), String> {
        let other = self.find_other_holder(run, attempt)?;
        other.map_or(Ok(()), |other| Err(format!("run {} of {} holds the Lease", other.run, other.who)))
    }

    pub(super) fn write_marker(&mut self, op: &op::WriteMarker) -> Result<(), String> {
        self.refuse_other_holder(&op.marker.run, (!op.adopt).then(|| op.marker.attempt()).as_ref())?;
        self.marker = Some(op.marker.to_json()?);
        Ok(())
    }

    pub(super) fn clear_marker(&mut self, op: &op::ClearMarker) -> Result<(), String> {
        if self.find_other_holder(&op.run, op.attempt.as_ref())?.is_none() {
            self.marker = None;
        }
        Ok(())
    }

    pub(super) fn append_journal(&mut self, op: &op::AppendJournal) -> Result<(), String> {
        self.refuse_other_holder(&op.run, op.attempt.as_ref())?;
        if op.requires_marker && self.marker.is_none() {
            return Err("the run's marker is gone".to_owned());
        }

        self.summaries.retain(|text| RunSummary::parse(text).is_none_or(|summary| summary.run != op.run));
        self.summaries.push(serde_json::to_string(&*op.summary).map_err(|error| error.to_string())?);
        self.summaries.drain(..self.summaries.len().saturating_sub(MAX_SUMMARIES));

        let stored = self.journal.as_ref().filter(|(run, _)| *run == op.run).map_or("", |(_, text)| text);
        let kept_lines = usize::try_from(op.from_seq.saturating_sub(1)).unwrap_or(usize::MAX);
        // The start of a journal is missing if it has outgrown the Lease.
        if stored.lines().count() >= kept_lines {
            let text = stored.lines().take(kept_lines).chain(op.text.lines()).flat_map(|line| [line, "\n"]).collect();
            self.journal = Some((op.run.clone(), text));
        }
        Ok(())
    }

    fn decode(lease: &Value) -> Result<Self, String> {
        let annotations = &lease["metadata"]["annotations"];
        let Some(encoded) = annotations[RECORD_KEY].as_str() else {
            // An administrator may create an empty Lease, so that the Role needs no `create`.
            let holder = lease["spec"]["holderIdentity"].as_str().filter(|holder| !holder.is_empty());
            return holder.map_or_else(|| Ok(Self::default()), |_| Err("another application holds it".to_owned()));
        };

        parse_format_version(annotations[SCHEMA_KEY].as_str(), FORMAT, None)?;
        let json =
            STANDARD.decode(encoded).ok().and_then(|bytes| Codec::Gzip.decompress(&bytes, MAX_DECODED_BYTES).ok());
        json.and_then(|json| serde_json::from_slice(&json).ok()).ok_or_else(|| {
            "its annotation is corrupt; if no run is in progress, delete the Lease with kubectl".to_owned()
        })
    }

    fn encode(&mut self, lease: &mut Value) -> Result<(), String> {
        let json = serde_json::to_vec(self).map_err(|error| error.to_string())?;
        let encoded = STANDARD.encode(Codec::Gzip.compress(&json).map_err(|error| error.to_string())?);
        if encoded.len() > MAX_ENCODED_BYTES && self.journal.take().is_some() {
            return self.encode(lease);
        }

        let mut annotations = lease["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
        annotations.insert(SCHEMA_KEY.to_owned(), format!("etcdops/lease/v{FORMAT}").into());
        annotations.insert(RECORD_KEY.to_owned(), encoded.into());
        // `kubectl replace` would copy the record into this annotation.
        annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
        lease["metadata"]["annotations"] = annotations.into();

        let holder = self.holder()?.map(|holder| format!("{} (run {})", holder.who, holder.run));
        lease["spec"] = json!({ "holderIdentity": holder });
        Ok(())
    }
}

struct CachedLease {
    object: Value,
    received_at: Instant,
}

impl CachedLease {
    fn new(object: Value) -> Self {
        Self { object, received_at: Instant::now() }
    }
}

pub(super) struct Lease {
    kubectl: Kubectl,
    name: String,
    /// Held during a request, so that the requests of this process do not conflict.
    cached: Mutex<Option<CachedLease>>,
}

impl Lease {
    pub(super) fn new(kubectl: Kubectl) -> Self {
        Self { name: format!("etcdops-{}", kubectl.set.name), kubectl, cached: Mutex::default() }
    }

    pub(super) async fn read_leftovers(&self) -> Result<LeftoversState, CallError> {
        let (_, record) = self.read(&mut *self.cached.lock().await).await?;
        let runs: Vec<RunSummary> = record.summaries.iter().filter_map(|text| RunSummary::parse(text)).collect();
        Ok(LeftoversState {
            marker: record.holder().map_err(|reason| self.unreadable_error(&reason))?,
            unreadable_runs: record.summaries.len() - runs.len(),
            runs,
            ..LeftoversState::default()
        })
    }

    pub(super) async fn read_journal(&self, run: &RunId) -> Result<Option<String>, CallError> {
        let (_, record) = self.read(&mut *self.cached.lock().await).await?;
        Ok(record.journal.filter(|(owner, _)| owner == run).map(|(_, text)| text))
    }

    pub(super) async fn update(
        &self,
        change: impl Fn(&mut Record) -> Result<(), String>,
    ) -> Result<HostResponse, CallError> {
        let refused = |reason: String| self.kubectl.error(Fault::Refused, reason);
        let mut cached = self.cached.lock().await;
        let mut conflicts = 0;
        loop {
            let (mut lease, before) =
                self.read(&mut cached).await.map_err(|error| CallError { maybe_done: false, ..error })?;
            let mut after = before.clone();
            change(&mut after).map_err(refused)?;
            if after == before {
                return Ok(HostResponse::Done);
            }

            after.encode(&mut lease).map_err(refused)?;
            let verb = if lease["metadata"]["resourceVersion"].is_string() { "replace" } else { "create" };
            *cached = None;
            let arguments = [verb, "--validate=false", "--output=json", "--filename=-"];
            match self.kubectl.run(&arguments, &lease.to_string()).await {
                Ok(output) => {
                    *cached = Some(CachedLease::new(self.kubectl.parse_object(&output)?));
                    return Ok(HostResponse::Done);
                }
                Err(error) if error.fault == Fault::Refused && conflicts < MAX_CONFLICTS => conflicts += 1,
                Err(error) => return Err(error),
            }
        }
    }

    /// A Lease that does not exist is returned as an empty one without a version.
    async fn read(&self, cached: &mut Option<CachedLease>) -> Result<(Value, Record), CallError> {
        let recent = cached.take().filter(|last| last.received_at.elapsed() < REUSE_FOR);
        let CachedLease { object: lease, .. } = match recent {
            Some(recent) => cached.insert(recent),
            None => {
                let empty =
                    json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": self.name}});
                let lease = self.kubectl.get("leases.coordination.k8s.io", &self.name).await?;
                cached.insert(CachedLease::new(lease.unwrap_or(empty)))
            }
        };
        Ok((lease.clone(), Record::decode(lease).map_err(|reason| self.unreadable_error(&reason))?))
    }

    fn unreadable_error(&self, reason: &str) -> CallError {
        self.kubectl.error(Fault::InvalidResponse, format!("cannot use the Lease {}: {reason}", self.name))
    }
}
