//! Runs operations on hosts, through ssh or the local shell.

pub mod apply_wal;
mod batch;
mod data_dir;
mod forwarder;
mod inspection;
mod launcher;
mod local;
pub mod login;
mod multiplexer;
mod old_data;
mod old_data_dirs;
mod raise_revision;
mod request;
mod revert_timer;
mod script;
mod shell;
mod shells;
mod ssh;
mod sudo;
mod transfer;
mod wire;

#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex as PlainMutex};
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};

use self::login::{LoginError, Logins};
use crate::base::frame;
use crate::base::timeouts::{self, Freshness, Instant};
use crate::cluster::host::{Become, ClusterConfig, Host, Route, Shell};
use crate::host::inspection::BinaryVersions;
use crate::op::host::script::ScriptVariables;
use crate::op::host::{FilePart, HostOp, HostResponse, Tag};
use crate::op::{self, CallError, Fault, HostQuery, NoProgress, ProgressSink, Reply, extract_response};
use crate::transport::dial::silent::SilentPorts;
use crate::transport::target::parse_target;
use crate::transport::{AwaitedLogin, lock};

pub use local::POWERED_OFF_FILE;
pub use ssh::{Forward, SshAliases, run_as_askpass};

/// The limit per host. This many calls fit on one connection with sshd's default `MaxSessions` of 10.
const MAX_CONCURRENT_CALLS: usize = 8;

/// The hosts of one cluster. Connects to each on first use.
pub struct Hosts {
    cluster: Arc<ClusterConfig>,
    logins: Logins,
    states: PlainMutex<HashMap<String, Arc<HostState>>>,
    /// The hosts whose logins do not prompt.
    optional: PlainMutex<HashSet<String>>,
    uploads: transfer::upload::Uploads,
    /// Ports that the dialer found unresponsive. ssh times out sooner for a host whose etcd port is among them.
    pub silent_ports: Arc<SilentPorts>,
}

/// The connection and cached results of one host.
struct HostState {
    host: Host,
    /// `None` for the local machine.
    ssh: Option<ssh::Connection>,
    slots: Semaphore,
    response_count: AtomicU64,
    shells: Arc<shells::Shells>,
    queue: batch::Queue,
    /// Long scripts are compressed until the host reports that it has no gzip.
    compresses_scripts: AtomicBool,
    transfer: transfer::TransferProfile,
    last_inspection: Mutex<Option<inspection::LastInspection>>,
    change_count: AtomicU64,
    has_read_certificates: AtomicBool,
    /// The versions of etcd's binaries, and the files that they were read from.
    binary_versions: PlainMutex<BinaryVersions>,
    /// The results for data directories, valid while their files are unchanged.
    data_dir_cache: PlainMutex<data_dir::ReadCache>,
}

/// One call to one host.
struct HostCall<'a> {
    state: &'a HostState,
    cluster: &'a ClusterConfig,
    logins: &'a Logins,
    description: String,
    is_change: bool,
    /// Set for a change whose guards were checked just before this call.
    checks: Option<Freshness>,
    deadline: Instant,
    /// Time spent waiting for a slot. It extends the deadline, because other calls caused the wait.
    queued_ms: &'a AtomicU64,
    watch: &'a dyn ProgressSink,
}

impl<'a> HostCall<'a> {
    /// Creates a read-only call to this or another host, with the same deadline.
    fn subquery(&self, state: &'a HostState, what: impl Into<String>) -> Self {
        Self { state, description: what.into(), is_change: false, checks: None, ..*self }
    }
}

impl Hosts {
    pub fn new(cluster: Arc<ClusterConfig>, logins: &Logins) -> Self {
        Self {
            logins: logins.for_cluster(&cluster.name),
            cluster,
            states: PlainMutex::default(),
            optional: PlainMutex::default(),
            uploads: transfer::upload::Uploads::default(),
            silent_ports: Arc::default(),
        }
    }

    /// The same hosts with the same connections. A login that would need the operator fails, and can be repeated later.
    #[must_use]
    pub fn without_prompts(&self) -> Self {
        Self {
            optional: PlainMutex::new(lock(&self.optional).clone()),
            silent_ports: self.silent_ports.clone(),
            ..Self::new(self.cluster.clone(), &self.logins.without_prompts())
        }
    }

    /// Performs one operation on one host, without retrying. `timeout` excludes the wait for one of the host's
    /// `MAX_CONCURRENT_CALLS` slots.
    ///
    /// A change with a tag runs detached. It continues on the host after a timeout or a lost connection (`maybe_done`).
    /// Repeating the call with the same tag reattaches and waits for it to finish.
    pub async fn perform(
        &self,
        host: &str,
        op: &HostOp,
        tag: Option<&Tag>,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Result<HostResponse, CallError> {
        let description = op.description();
        let state = self.host_state(host, &description)?;
        let queued = AtomicU64::new(0);
        let checks = (tag.is_some() && !request::is_bookkeeping(op)).then(Freshness::start);
        let request = HostCall {
            is_change: op.is_change(),
            checks,
            ..self.new_call(&state, description, timeout, &queued, watch)
        };

        match op {
            HostOp::InspectService(_) => {
                request.inspect().await.map(|service| HostResponse::Service(Box::new(service)))
            }
            HostOp::InspectUnit(_) => request.inspect_unit().await.map(Into::into),
            HostOp::InspectForUpgrade(_) => request.inspect_for_upgrade().await.map(Into::into),
            HostOp::InspectWithLinks(op) => request.inspect_with_links(op).await.map(Into::into),
            HostOp::ReadConfig(_) => request.read_config().await.map(|config| HostResponse::Config(Box::new(config))),
            HostOp::Clock(_) => request.measure_clock().await,
            HostOp::Certificates(_) => request.read_certificates().await,
            HostOp::ReadPart(op::ReadPart { path, offset, length }) => {
                request.read_range(path, *offset, *length).await.map(HostResponse::Part)
            }
            HostOp::LookUpEntries(op) => Box::pin(request.look_up_entries(op)).await.map(Into::into),
            HostOp::SampleKeys(op) => Box::pin(request.sample_keys(op)).await.map(Into::into),
            HostOp::UpgradeBackups(op) => request.read_upgrade_backups(&op.prefix).await.map(Into::into),
            HostOp::ReadDataDir(_) | HostOp::ReadCurrentData(_) | HostOp::VerifyDataDir(_) | HostOp::ReadV2Names(_) => {
                Box::pin(request.query_data_dir(op, timeout)).await
            }
            HostOp::EstimateUpload(op) => Box::pin(request.estimate_upload(op)).await.map(Into::into),
            HostOp::PutFile(put) => {
                Box::pin(request.upload(put, tag, &self.uploads)).await?;
                request.perform(op, tag).await
            }
            HostOp::RelayFile(op::RelayFile { from, file, path, sha256 }) => {
                let owner = self.host_state(from, &request.description)?;
                let other_call = request.subquery(&owner, format!("read {file}, to carry it over to {host}"));
                if request.is_not_started(tag).await? {
                    transfer::relay::copy_file(&other_call, file, &request, path, sha256).await?;
                }
                request.perform(op, tag).await
            }
            HostOp::SendData(send) => {
                let other = self.host_state(&send.to, &request.description)?;
                let other_call = HostCall { state: &other, description: request.description.clone(), ..request };
                old_data::send_archive(send, &request, &other_call).await
            }
            HostOp::DeleteData(op::DeleteData { archive_host, archive_path, sha256, size, .. }) => {
                let other = self.host_state(archive_host, &request.description)?;
                let other_call = request.subquery(&other, format!("check {archive_path}"));
                old_data::verify_archive(&other_call, archive_path, sha256, *size).await?;
                request.perform(op, tag).await
            }
            // With a tag, the host would keep a copy of the private key in its records.
            HostOp::PutBackFile(_) => request.perform(op, None).await,
            HostOp::RaiseRevision(raise) => request.raise_revision(raise).await,
            HostOp::ListOldDataDirs(op::ListOldDataDirs { read_contents: true }) => {
                old_data_dirs::list_with_contents(&request, op).await
            }
            _ => request.perform(op, tag).await,
        }
    }

    fn new_call<'a>(
        &'a self,
        state: &'a HostState,
        description: String,
        timeout: Duration,
        queued_ms: &'a AtomicU64,
        watch: &'a dyn ProgressSink,
    ) -> HostCall<'a> {
        HostCall {
            state,
            cluster: &self.cluster,
            logins: &self.logins,
            description,
            is_change: false,
            checks: None,
            deadline: Instant::now() + timeout,
            queued_ms,
            watch,
        }
    }

    /// Runs a query and returns its typed response.
    pub async fn query<Q: HostQuery>(
        &self,
        host: &str,
        query: Q,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Result<Q::Response, CallError> {
        extract_response(Box::pin(self.perform(host, &query.into(), None, timeout, watch)).await.map(Reply::Host))
    }

    /// Reads up to `length` bytes at `offset`.
    pub async fn read_part(
        &self,
        host: &str,
        path: &str,
        offset: u64,
        length: u64,
        timeout: Duration,
        watch: &dyn ProgressSink,
    ) -> Result<FilePart, CallError> {
        self.query(host, op::ReadPart { path: path.to_owned(), offset, length }, timeout, watch).await
    }

    /// Forwards a local Unix socket through ssh to `target`, as resolved by the host. The socket is reused while the
    /// connection lasts.
    pub async fn forward(&self, host: &str, target: &str, port: u16, timeout: Duration) -> Result<Forward, CallError> {
        let what = format!("reach {target}:{port} through ssh");
        let state = self.host_state(host, &what)?;
        let Some(connection) = &state.ssh else {
            let reason = "this host is reached without ssh";
            return Err(ssh::not_sent_error(Fault::Unsupported, &what, host, reason));
        };
        let forward = timeouts::timeout(timeout, connection.forward(target, port, timeout)).await;
        let forward = forward.unwrap_or_else(|_| Err(LoginError::new(Fault::Timeout, "timed out")));
        forward.map_err(|error| error.into_call_error(&what, host))
    }

    /// Logs in to a host, including sudo, so that all its questions come early. Later requests report the result.
    pub async fn connect(&self, host: &str) {
        let Ok(state) = self.host_state(host, "log in") else { return };
        let Some(timeout) = state.ssh.as_ref().map(|connection| connection.login_timeout) else { return };

        let queued = AtomicU64::new(0);
        let call = self.new_call(&state, "log in".to_owned(), timeout, &queued, &NoProgress);
        let _ = timeouts::timeout(timeout, call.log_in()).await;
    }

    /// Keeps the logins to these hosts from prompting. It must precede their first use.
    pub fn make_optional(&self, hosts: Vec<String>) {
        lock(&self.optional).extend(hosts);
    }

    pub fn is_optional(&self, host: &str) -> bool {
        lock(&self.optional).contains(host)
    }

    /// Lets the logins to a host prompt.
    pub fn require_login(&self, host: &str) {
        lock(&self.optional).remove(host);
        if let Some(connection) = lock(&self.states).get(host).and_then(|state| state.ssh.as_ref()) {
            connection.server.require();
        }
    }

    /// Gives the next login to a host its whole timeout.
    pub fn forget_failed_logins(&self, host: &str) {
        if let Ok(state) = self.host_state(host, "reach it")
            && let Some(connection) = &state.ssh
        {
            connection.forget_failed_logins();
        }
    }

    /// Waits for the login to a host behind a proxy.
    pub async fn await_proxied_login(&self, host: &str, timeout: Duration) -> AwaitedLogin {
        let Ok(state) = self.host_state(host, "reach it") else { return AwaitedLogin::Direct };
        let Some(connection) = &state.ssh else { return AwaitedLogin::Direct };
        connection.await_proxied_login(timeout).await
    }

    /// The host's etcd client port, if the route is direct. With other routes, an unresponsive port may only be
    /// firewalled.
    fn etcd_port(&self, host: &Host) -> Option<ssh::EtcdPort> {
        let is_direct = host.route.unwrap_or(self.cluster.route) == Route::Direct;
        let target = parse_target(host.client_url.as_ref().filter(|_| is_direct)?).ok()?;
        Some(ssh::EtcdPort { authority: target.host_and_port(), silent: self.silent_ports.clone() })
    }

    fn host_state(&self, name: &str, what: &str) -> Result<Arc<HostState>, CallError> {
        let mut states = lock(&self.states);
        if let Some(state) = states.get(name) {
            return Ok(state.clone());
        }

        let host = self.cluster.host(name);
        let unknown = || ssh::not_sent_error(Fault::Missing, what, name, "the inventory has no such host");
        let host = host.ok_or_else(unknown)?.clone();
        let ssh = match &host.shell {
            Shell::Local => None,
            Shell::Pod => return Err(ssh::not_sent_error(Fault::Unsupported, what, name, super::kubernetes::NO_SHELL)),
            Shell::Ssh { destination, user, port, config } => {
                let target = ssh::SshTarget {
                    destination: destination.clone(),
                    user: user.clone(),
                    port: *port,
                    config: config.clone(),
                    jump_hosts: None,
                };
                let call_timeout = self.cluster.call_timeout.0;
                Some(ssh::Connection::new(name, target, &self.logins, self.etcd_port(&host), call_timeout))
            }
        };

        match &ssh {
            Some(ssh) if self.is_optional(name) => ssh.server.make_optional(),
            Some(ssh) => ssh.server.require(),
            None => {}
        }

        let shells = match (&ssh, host.elevate) {
            (Some(ssh), Become::Sudo) => ssh.server.root_shells.clone(),
            (Some(ssh), Become::None) => ssh.server.user_shells.clone(),
            (None, Become::Sudo) => self.logins.local_root_shells(),
            (None, Become::None) => Arc::default(),
        };

        let state = Arc::new(HostState {
            host,
            compresses_scripts: AtomicBool::new(ssh.is_some()),
            transfer: transfer::TransferProfile::default(),
            ssh,
            slots: Semaphore::new(MAX_CONCURRENT_CALLS),
            response_count: AtomicU64::default(),
            shells,
            queue: batch::Queue::default(),
            last_inspection: Mutex::default(),
            change_count: AtomicU64::default(),
            has_read_certificates: AtomicBool::default(),
            binary_versions: PlainMutex::default(),
            data_dir_cache: PlainMutex::default(),
        });
        states.insert(name.to_owned(), state.clone());
        Ok(state)
    }
}
