//! The transport outside tests: etcd, HTTP, hosts, the backup store, and this machine.

mod backups;
mod spare_logins;

use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, OnceCell};

use crate::base::clock;
use crate::base::duration::Span;
use crate::base::secret::{find_in_command, register};
use crate::base::timeouts;
use crate::cluster::description::Preferences;
use crate::cluster::host::{ClusterConfig, Route, TlsFiles};
use crate::cluster::inventory::address::Address;
use crate::cluster::url_policy::{Guarded, UrlPolicy};
use crate::cluster::version::Version;
use crate::etcd_files::host_files::HostFiles;
use crate::observe::services;
use crate::op::host::RunOutput;
use crate::op::{
    self, Call, CallError, CallTarget, Fault, HostOp, HostResponse, ProgressSink, Reply, RequestKind, THIS_MACHINE, Tag,
};
use crate::procedures::backup::store::{BackupStore, Plain};
use crate::procedures::keys::restore::{KeyRestorer, MemberClient};
use crate::procedures::v2::migration::Migration;
use crate::transport::dial::Dialer;
use crate::transport::etcd::{Credentials, Etcd};
use crate::transport::etcd2::{Etcd2Gate, Sighting};
use crate::transport::host::Hosts;
use crate::transport::host::login::Logins;
use crate::transport::host_access::HostAccess;
use crate::transport::http::Http;
use crate::transport::kubernetes::{Forwards, Pods};
use crate::transport::rejection;
use crate::transport::target::parse_target;
use crate::transport::tls::{Tls, TlsError};
use crate::transport::trace::TracedRequest;
use crate::transport::{AwaitedLogin, FutureLogin, FutureReply, Responsiveness, Transport, local, process, scrub};

/// Added to the time limit of a call to a host, which normally ends by itself.
const BACKSTOP: Duration = Duration::from_secs(2);

/// The most connections that are made before they are needed.
const MAX_EXPECTED: usize = 16;

/// The old forward may be stale, and a new one may end at once because etcd does not listen.
const MAX_FORWARD_ATTEMPTS: u32 = 3;

/// The transport of every command outside tests.
pub struct RealTransport {
    dialer: Arc<Dialer>,
    etcd: Etcd,
    http: Arc<Http>,
    hosts: Option<Arc<Hosts>>,
    pods: Option<Pods>,
    backup_store: Option<BackupStore>,
    cluster: Box<ClusterConfig>,
    records: Option<PathBuf>,
    own_ca_keys: Option<PathBuf>,
    preferences: Preferences,
    /// Otherwise the hosts are guessed from the endpoints, and a snapshot logs in to none of them.
    knows_hosts: bool,
    /// The decrypted host files, by the names of their backups.
    host_files: Mutex<BTreeMap<String, Arc<HostFiles>>>,
    /// In tests, the simulated cluster that answers all calls.
    simulation: Option<Arc<dyn Transport>>,
    /// `None`: the command works with etcd 2.
    etcd2_gate: Option<Etcd2Gate>,
    can_skip_spares: OnceCell<bool>,
}

impl RealTransport {
    /// Access to a cluster, hosts included. Reads the certificate files; does not connect yet.
    pub fn of_cluster(
        cluster: &ClusterConfig,
        credentials: Option<Credentials>,
        logins: &Logins,
    ) -> Result<Self, TlsError> {
        let in_commands = cluster.commands();
        for secret in in_commands.into_iter().flat_map(find_in_command) {
            register(None, &secret);
        }
        let hosts = Hosts::new(Arc::new(cluster.clone()), logins);
        Self::new(cluster, credentials, Some(Arc::new(hosts)))
    }

    /// Reads the certificate files; does not connect yet. Without `hosts` every call to a host is `Unsupported`.
    pub fn new(
        cluster: &ClusterConfig,
        credentials: Option<Credentials>,
        hosts: Option<Arc<Hosts>>,
    ) -> Result<Self, TlsError> {
        let hosts = hosts.filter(|_| cluster.statefulset.is_none());
        let dialer = Arc::new(Dialer::of_cluster(cluster, hosts.clone())?);
        // Requests without the cluster's certificates may go to any machine, and ssh leads only to the cluster's hosts.
        let route = if cluster.route == Route::Ssh { Route::Auto } else { cluster.route };
        let world = Arc::new(Dialer::new(Tls::load(&TlsFiles::default())?, route, hosts.clone()));

        if let Some(credentials) = &credentials {
            register(None, &credentials.password);
        }
        let credentials = credentials.map(|credentials| Guarded::new(credentials, UrlPolicy::of(cluster)));

        let http = Arc::new(Http::new(dialer.clone(), world, credentials.clone()));
        let mut etcd = Etcd::new(dialer.clone(), credentials);
        // A port forward to a pod has its own retries for lost connections.
        if cluster.statefulset.is_none() {
            etcd = etcd.with_etcd2_fallback(http.clone());
        }

        Ok(Self {
            etcd,
            http,
            dialer,
            hosts,
            pods: cluster.statefulset.as_ref().map(Pods::new),
            backup_store: BackupStore::for_cluster(cluster),
            cluster: Box::new(cluster.clone()),
            records: None,
            own_ca_keys: None,
            preferences: Preferences::default(),
            knows_hosts: false,
            host_files: Mutex::default(),
            simulation: None,
            etcd2_gate: None,
            can_skip_spares: OnceCell::new(),
        })
    }

    /// With a simulated cluster, passes all calls on to it and never connects to anything.
    #[must_use]
    pub(crate) fn or_simulated(self, simulation: Option<Arc<dyn Transport>>) -> Self {
        Self { simulation, ..self }
    }

    #[must_use]
    pub(crate) fn with_etcd2_gate(self, etcd2_gate: Option<Etcd2Gate>) -> Self {
        Self { etcd2_gate, ..self }
    }

    /// Uses the last known state of the cluster in this directory, and records there the members' services and differences between members.
    #[must_use]
    pub fn with_records(self, directory: PathBuf) -> Self {
        Self { records: Some(directory), ..self }
    }

    /// Also searches this directory for the key of a CA.
    #[must_use]
    pub fn with_ca_keys(self, directory: PathBuf) -> Self {
        Self { own_ca_keys: Some(directory), ..self }
    }

    /// Adds what backups need to know of the inventory entry, apart from its configuration.
    #[must_use]
    pub(crate) fn with_inventory(self, preferences: Preferences, knows_hosts: bool) -> Self {
        Self { preferences, knows_hosts, ..self }
    }

    /// These hosts prompt only if a plan requires them, or if a member is unhealthy or has moved.
    #[must_use]
    pub(crate) fn with_spare_hosts(self, spares: Vec<String>) -> Self {
        if let Some(hosts) = &self.hosts {
            hosts.make_optional(spares);
        }
        self
    }

    /// The host whose login a call needs.
    fn find_login_host<'a>(&'a self, to: &'a CallTarget) -> Option<&'a str> {
        match to {
            CallTarget::Host { host, .. } => Some(host),
            CallTarget::V2(op) => Some(&op.host),
            CallTarget::Etcd { endpoint, .. } => self.dialer.ssh_host_for(endpoint),
            CallTarget::Http(request) => self.dialer.ssh_host_for(&request.url),
            CallTarget::BackupStore(_) | CallTarget::Bastion { .. } | CallTarget::Local { .. } => None,
        }
    }

    pub fn etcd(&self) -> &Etcd {
        &self.etcd
    }

    /// The backup store of the cluster.
    pub fn backup_store(&self) -> Option<&BackupStore> {
        self.backup_store.as_ref()
    }

    /// The operation with what the backup store adds to it: the archive of a restore without etcd's tools, the content of a host
    /// file, or the decrypted file of an upload, which exists as long as the second value.
    async fn sendable(&self, op: &HostOp) -> Result<Option<(HostOp, Option<Plain>)>, CallError> {
        let Some(backup_store) = &self.backup_store else { return Ok(None) };
        match op {
            HostOp::PutFile(put) => {
                let plain = tokio::task::block_in_place(|| backup_store.plain_at(&put.local))?;
                let decrypted =
                    |plain: &Plain| op::PutFile { local: plain.path().display().to_string(), ..put.clone() };
                Ok(plain.map(|plain| (decrypted(&plain).into(), Some(plain))))
            }
            HostOp::Restore(restore @ op::Restore { build: Some(build), .. }) => {
                let restore = tokio::task::block_in_place(|| backup_store.with_archive(restore, &build.backup))?;
                Ok(Some((restore.into(), None)))
            }
            HostOp::PutBackFile(put) => Ok(Some((self.add_saved_content(put).await?.into(), None))),
            _ => Ok(None),
        }
    }

    /// The port forwards, if the cluster is a StatefulSet.
    pub fn forwards(&self) -> Option<&Forwards> {
        self.dialer.forwards.as_ref()
    }

    fn find_forwarded_target(&self, to: &CallTarget) -> Option<(&Forwards, Address)> {
        let url = match to {
            CallTarget::Etcd { endpoint, .. } => endpoint,
            CallTarget::Http(request) if request.cluster_tls => &request.url,
            _ => return None,
        };
        Some((self.forwards()?, parse_target(url).ok()?))
    }

    /// Repeats a query whose forward has ended, as after the pod was replaced. The next attempt opens a new forward, or
    /// reports why there is none.
    async fn query_through_forward(
        &self,
        forwards: &Forwards,
        target: Address,
        call: &Call,
        watch: &dyn ProgressSink,
    ) -> Result<Reply, CallError> {
        let deadline = Instant::now() + call.timeout.0;
        let mut call = call.clone();
        let mut attempts = 0;
        loop {
            let exit = forwards.watch_for_exit(&target);
            let response = self.carry_out(&call, watch).await;
            attempts += 1;

            let is_cut_off = response.as_ref().is_err_and(|error| {
                error.is_connection_fault() || error.fault == Fault::Tls && error.symptom.is_none()
            });
            let may_retry = is_cut_off && attempts < MAX_FORWARD_ATTEMPTS && Instant::now() < deadline;
            let Some(exit) = exit.filter(|_| may_retry) else { return response };
            if !exit.await {
                return response;
            }
            call.timeout = Span(deadline.saturating_duration_since(Instant::now()));
        }
    }

    /// Only calls to etcd are part of this future. The others are boxed: many futures exist in parallel, and each is as large as its
    /// largest part.
    async fn carry_out(&self, call: &Call, watch: &dyn ProgressSink) -> Result<Reply, CallError> {
        let timeout = call.timeout.0;
        match &call.to {
            CallTarget::Etcd { endpoint, op } => {
                let response = self.etcd.perform(endpoint, op, timeout, watch).await;
                if let Some(version) = self.etcd.etcd2_version(endpoint) {
                    let place = self.cluster.host_of_url(endpoint).map_or(endpoint, |host| &host.name);
                    Box::pin(self.pass_etcd2_gate(place, version)).await;
                }
                response.map(Reply::Etcd)
            }
            CallTarget::Http(request) => Box::pin(self.http.perform(request, timeout)).await.map(Reply::Http),
            CallTarget::BackupStore(op) => match &self.backup_store {
                Some(backup_store) => {
                    let hosts = self.hosts.as_deref();
                    let survey = self.start_survey(op).map(Box::new);
                    let done = match Box::pin(KeyRestorer(backup_store).perform(op, &self.etcd, timeout, watch)).await {
                        Some(done) => done,
                        None => Box::pin(backup_store.perform(op, &self.etcd, hosts, self, timeout, watch)).await,
                    };
                    if let Some(survey) = survey.filter(|_| done.is_ok()) {
                        Box::pin(self.describe_backup(backup_store, *survey, watch)).await;
                    }
                    done.map(Reply::BackupStore)
                }
                None => {
                    let reason = "the cluster has no backup store: set one with `backups: {store: …}`";
                    Err(CallError::new(Fault::Missing, op.description(), THIS_MACHINE, reason))
                }
            },
            CallTarget::V2(op) => {
                let v3 = MemberClient { etcd: &self.etcd, endpoint: &op.endpoint, timeout, watch };
                let report = Box::pin(Migration::new(op, self, v3).perform(self.backup_store.as_ref())).await?;
                Ok(Reply::V2(Box::new(report)))
            }
            CallTarget::Bastion { command, .. } => {
                Box::pin(run_locally(command, timeout)).await.map(Reply::CommandOutput)
            }
            CallTarget::Local { command, .. } => {
                Box::pin(local::run_command(command, call.timeout)).await.map(Reply::CommandOutput)
            }
            CallTarget::Host { host, op, tag } => {
                let mut response = Box::pin(self.on_host(host, op, tag.as_ref(), timeout, watch)).await;
                if let (Ok(HostResponse::Service(service)), Some(records)) = (&mut response, &self.records) {
                    services::record_service(records, &self.cluster, host, service);
                }
                let installed = match &response {
                    Ok(HostResponse::Service(service)) => service.software.version,
                    Ok(HostResponse::DataDir(data_dir)) => data_dir.version,
                    _ => None,
                };
                if let Some(version) = installed {
                    self.pass_etcd2_gate(host, version).await;
                }
                response.map(Reply::Host)
            }
        }
    }

    /// `place` is a host or an endpoint. An old package on a spare host says nothing about the cluster.
    async fn pass_etcd2_gate(&self, place: &str, version: Version) {
        let Some(gate) = self.etcd2_gate.as_ref().filter(|_| !version.has_v3_api()) else { return };

        let leads_there =
            |url: &String| url == place || self.cluster.host_of_url(url).is_some_and(|host| host.name == place);
        if self.cluster.endpoints.is_empty() || self.cluster.endpoints.iter().any(leads_there) {
            gate.stop_command(Sighting { place: place.to_owned(), version }).await;
        }
    }

    async fn on_host(
        &self,
        host: &str,
        op: &HostOp,
        tag: Option<&Tag>,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Result<HostResponse, CallError> {
        let failed = |fault, reason: &str| CallError::new(fault, "use the shell", host, reason);
        if let Some((pods, pod)) = self.pods.as_ref().zip(self.cluster.host(host)) {
            return Box::pin(pods.perform(pod, op, &self.dialer, timeout)).await;
        }
        let Some(hosts) = &self.hosts else {
            return Err(failed(Fault::Unsupported, "hosts cannot be reached from here"));
        };

        let sendable = self.sendable(op).await?;
        let op = sendable.as_ref().map_or(op, |(op, _)| op);
        let access = HostAccess {
            hosts,
            dialer: &self.dialer,
            host,
            tls: &self.cluster.tls,
            own_ca_keys: self.own_ca_keys.as_deref(),
            saved_ca_key: self.read_saved_ca_key(op).await?,
            timeout,
            watch,
        };
        let call = Box::pin(async {
            match Box::pin(access.perform(op, tag)).await {
                Some(ended) => ended,
                None => hosts.perform(host, op, tag, timeout, watch).await,
            }
        });

        // `Hosts` ends the call in time itself, and knows whether anything was sent.
        let ended = timeouts::timeout(timeout + BACKSTOP, call).await;
        ended.unwrap_or_else(|_| Err(failed(Fault::Timeout, "timed out")))
    }
}

/// Runs a command of the inventory on this machine.
async fn run_locally(command: &str, timeout: Duration) -> Result<RunOutput, CallError> {
    let wrong = |error: std::io::Error| {
        let fault = match error.kind() {
            std::io::ErrorKind::TimedOut => Fault::Timeout,
            _ => Fault::Unsupported,
        };
        CallError::new(fault, "run a command of the inventory", THIS_MACHINE, error.to_string())
    };
    let own = process::read_etcdctl_credentials();
    let own: Vec<(&str, &str)> = own.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let ended = process::run(&["sh", "-c", command], &own, timeout).await.map_err(wrong)?;
    Ok(RunOutput { code: ended.code.unwrap_or(-1), stdout: ended.stdout, stderr: ended.stderr })
}

impl Transport for RealTransport {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        if let Some(simulation) = &self.simulation {
            return simulation.perform(call, watch);
        }
        Box::pin(async move {
            // A recovery may write to the backup store before it queries the cluster.
            let changes_cluster = call.to.is_change() && !matches!(call.to, CallTarget::BackupStore(_));
            if let Some(gate) = self.etcd2_gate.as_ref().filter(|_| changes_cluster) {
                gate.note_change();
            }

            let _traced = TracedRequest::for_call(&call.to);
            let watch = scrub::RedactingSink(watch);
            let mut response = match self.find_forwarded_target(&call.to).filter(|_| !call.to.is_change()) {
                Some((forwards, target)) => Box::pin(self.query_through_forward(forwards, target, call, &watch)).await,
                None => self.carry_out(call, &watch).await,
            };
            if let Err(error) = &response
                && Box::pin(self.allow_needed_login(&call.to, error)).await
            {
                response = Box::pin(self.carry_out(call, &watch)).await;
            }

            let mut response = response.map_err(rejection::classify);
            let is_data = matches!(&call.to, CallTarget::Http(request) if request.kind == RequestKind::V2Data);
            if !is_data || response.is_err() {
                scrub::redact_response(&mut response);
            }
            response
        })
    }

    fn preconnect(&self, names: &[&str]) {
        if self.simulation.is_some() {
            return;
        }
        for name in names.iter().take(MAX_EXPECTED) {
            if let Some(hosts) = self.hosts.clone() {
                let name = (*name).to_owned();
                tokio::spawn(async move { hosts.connect(&name).await });
            }
        }
    }

    fn require_login(&self, host: &str) {
        if let Some(hosts) = &self.hosts {
            hosts.require_login(host);
        }
    }

    fn await_login<'a>(&'a self, to: &CallTarget, timeout: Duration) -> Option<FutureLogin<'a>> {
        if let Some((forwards, target)) = self.find_forwarded_target(to) {
            return Some(Box::pin(async move {
                match timeouts::timeout(timeout, forwards.resolve(&target)).await {
                    Ok(Ok(_)) => AwaitedLogin::Proxied,
                    _ => AwaitedLogin::Direct,
                }
            }));
        }
        let hosts = self.hosts.as_ref().filter(|_| self.simulation.is_none())?;
        let host = self.find_login_host(to)?.to_owned();
        Some(Box::pin(async move { hosts.await_proxied_login(&host, timeout).await }))
    }

    fn can_reach_hosts(&self) -> bool {
        self.hosts.is_some() || self.pods.is_some()
    }

    fn silent_for(&self, url: &str) -> Duration {
        self.dialer.silent_for(url)
    }

    fn responsiveness(&self, url: &str) -> Responsiveness {
        self.dialer.responsiveness(url)
    }

    fn set_responsiveness(&self, url: &str, responsiveness: Responsiveness) {
        self.dialer.set_responsiveness(url, responsiveness);

        if matches!(responsiveness, Responsiveness::Awaited | Responsiveness::Slow)
            && let Some((hosts, host)) = self.hosts.as_ref().zip(self.cluster.host_of_url(url))
        {
            hosts.forget_failed_logins(&host.name);
        }
    }

    fn records_dir(&self) -> Option<&Path> {
        self.records.as_deref()
    }

    fn now(&self) -> jiff::Timestamp {
        self.simulation.as_deref().map_or_else(clock::now, Transport::now)
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        match &self.simulation {
            Some(simulation) => simulation.pause(how_long),
            None => Box::pin(timeouts::sleep(how_long)),
        }
    }
}
