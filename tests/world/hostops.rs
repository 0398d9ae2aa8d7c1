//! Simulates the queries and changes that etcdops runs in a host's shell.

use super::certificates::find_ca;
use super::machine::refused;
use super::state::{Job, ScheduledEvent, State};
use etcdops::host::service::LinkFault;
use etcdops::op::host::sample::HostSample;
use etcdops::op::host::{
    CertificatesState, ClockState, Command, DetachedState, FilePart, HostOp, HostResponse, LeftoversState, PeerState,
    PeerVerification, RunOutput,
};
use etcdops::op::{self, CallError, Fault, Tag};

impl State {
    /// Runs one query or change on a host. A tagged change records its result, and does not run again under the same
    /// tag.
    pub(super) fn on_host(&mut self, name: &str, op: &HostOp, tag: Option<&Tag>) -> Result<HostResponse, CallError> {
        let what = op.description();
        let Some(host) = self.find(name) else {
            let message = format!("ssh: Could not resolve hostname {name}: Name or service not known");
            return Err(refused(Fault::Dns, &what, name, &message));
        };
        if let Some(problem) = self.shell_error(host, &what) {
            return Err(problem);
        }

        let tag = tag.filter(|_| op.is_change());
        if let Some(ended) = tag.and_then(|tag| self.previous_result(host, op, tag)) {
            return ended.map_err(|(fault, message)| refused(fault, &what, name, &message));
        }

        let response = self.execute_host_op(host, op);
        if let Some(tag) = tag {
            let state = match &response {
                Ok(HostResponse::CommandOutput(output)) => ended(output.code, &output.stdout, &output.stderr),
                Ok(_) => ended(0, "", ""),
                Err((_, message)) => ended(1, "", message),
            };
            let job = Job { state, began: self.now, op: None };
            self.hosts[host].jobs.insert(key(tag), job);
        }
        response.map_err(|(fault, message)| refused(fault, &what, name, &message))
    }

    /// Starts a slow change, which continues if the caller stops waiting.
    pub(super) fn begin_job(&mut self, name: &str, op: &HostOp, tag: &Tag, length: u64) -> Result<(), CallError> {
        let what = op.description();
        let Some(host) = self.find(name) else {
            return Err(refused(Fault::Dns, &what, name, "Name or service not known"));
        };
        if let Some(fault) = self.shell_error(host, &what) {
            return Err(fault);
        }

        let call_key = |key: &str| key.rsplit_once('.').map(|(call, _)| call.to_owned());
        let jobs = &self.hosts[host].jobs;
        let own_call = call_key(&key(tag));
        let is_running = |job: &Job| matches!(job.state, DetachedState::Running { .. });
        if jobs.iter().any(|(key, job)| is_running(job) && call_key(key) == own_call) {
            self.record_violation(format!("{what} was started on {name} while an earlier attempt was still running"));
        }

        let job = Job { state: DetachedState::Running { seconds: 0 }, began: self.now, op: Some(Box::new(op.clone())) };
        self.hosts[host].jobs.insert(key(tag), job);
        self.schedule_after(length, ScheduledEvent::JobEnds(host, key(tag)));
        Ok(())
    }

    pub(super) fn end_job(&mut self, host: usize, key: &str) {
        let Some(op) = self.hosts[host].jobs.get_mut(key).and_then(|job| job.op.take()) else {
            return;
        };

        let had_quorum = self.quorum_possible();
        let result = self.execute_host_op(host, &op);
        self.check_quorum_kept(had_quorum, || op.description());

        let state = match result {
            Ok(HostResponse::CommandOutput(output)) => ended(output.code, &output.stdout, &output.stderr),
            Ok(_) => ended(0, "", ""),
            Err((_, message)) => ended(1, "", &message),
        };
        if let Some(job) = self.hosts[host].jobs.get_mut(key) {
            job.state = state;
        }
    }

    /// The result of the change that the host has already started under this tag, if any.
    fn previous_result(&self, host: usize, op: &HostOp, tag: &Tag) -> Option<Result<HostResponse, (Fault, String)>> {
        match self.detached(host, tag) {
            DetachedState::Absent => None,
            DetachedState::Ended(output) if matches!(op, HostOp::Run(_)) => {
                Some(Ok(HostResponse::CommandOutput(output)))
            }
            DetachedState::Ended(output) if output.code == 0 => Some(Ok(HostResponse::Done)),
            DetachedState::Ended(output) => Some(Err((Fault::Refused, output.stderr))),
            DetachedState::Running { .. } => Some(Err((Fault::Timeout, "it still runs on the host".to_owned()))),
            DetachedState::Vanished => Some(Err((Fault::ConnectionLost, "it was started and broke off".to_owned()))),
        }
    }

    pub(super) fn detached(&self, host: usize, tag: &Tag) -> DetachedState {
        match self.hosts[host].jobs.get(&key(tag)) {
            None => DetachedState::Absent,
            Some(job) => match &job.state {
                DetachedState::Running { .. } => DetachedState::Running { seconds: (self.now - job.began) / 1000 },
                other => other.clone(),
            },
        }
    }

    fn execute_host_op(&mut self, host: usize, op: &HostOp) -> Result<HostResponse, (Fault, String)> {
        if !op.is_change() {
            return self.query_host(host, op);
        }

        self.change_control_plane(host, op);
        let response = self.change(host, op);
        // Bookkeeping does not affect the cluster, and accounts for most changes, so skip `settle`.
        let is_bookkeeping = matches!(op, HostOp::WriteMarker(_) | HostOp::ClearMarker(_) | HostOp::AppendJournal(_));
        if !is_bookkeeping {
            self.settle();
        }
        response
    }

    fn query_host(&self, host: usize, op: &HostOp) -> Result<HostResponse, (Fault, String)> {
        let target = &self.hosts[host];
        Ok(match op {
            HostOp::InspectService(_) => {
                let mut service = self.inspect(host);
                service.start_environment.v2_before_upgrade = None;
                service.into()
            }
            HostOp::InspectUnit(_) => self.inspect(host).unit_status().into(),
            HostOp::InspectControlPlane(op) => self.inspect_control_plane(host, op.readyz).into(),
            HostOp::InspectForUpgrade(_) => self.inspect(host).into(),
            HostOp::InspectWithLinks(op) => self.inspect_with_links(host, op).into(),
            HostOp::CheckFlags(check) => HostResponse::CommandOutput(self.check_flags(host, check)),
            HostOp::ReadConfig(_) => HostResponse::Config(Box::new(self.read_config(host))),
            HostOp::Stat(op::Stat { path }) => HostResponse::Stat(target.stat(path)),
            HostOp::Disk(op::Disk { path }) => target.disk_response(path),
            HostOp::EstimateUpload(upload) => self.uplink.estimate(upload).into(),
            HostOp::InspectSudo(_) => op::host::SudoIoLog::default().into(),
            HostOp::Clock(_) => HostResponse::Clock(ClockState {
                round_trip_ms: 1.0,
                #[expect(clippy::cast_precision_loss, reason = "a difference of clocks")]
                offset_ms: target.skew as f64,
            }),
            HostOp::Certificates(_) => HostResponse::Certificates(CertificatesState {
                now: self.host_time(host),
                files: target.certificates.clone(),
                ..CertificatesState::default()
            }),
            HostOp::ServedCertificates(_) => HostResponse::ServedCertificates(target.served_certificates()),
            HostOp::FindCa(op::FindCa(key)) => HostResponse::Ca(find_ca(key)?),
            HostOp::FindLocalCa(_) => HostResponse::Ca(find_ca(&op::host::CaKey::default())?),
            HostOp::ReadCertificates(read) => self.read_certificates(host, &read.paths).into(),
            HostOp::ServiceRecords(_) => {
                HostResponse::ServiceRecords(self.hosts.iter().map(|host| format!("{}:2380", host.name)).collect())
            }
            HostOp::ReadMarker(_) => HostResponse::Marker(target.marker.clone()),
            HostOp::Log(op::Log { since, lines, contains }) => {
                let since = since.map(|span| super::milliseconds(span.0));
                HostResponse::Log(self.read_log(host, since, *lines, contains.as_deref()))
            }
            HostOp::SearchLog(search) if search.streams => self.stream_log(host).into(),
            HostOp::SearchLog(search) => self.recent_log(host, search.within).into(),
            HostOp::SearchEvents(search) => self.recent_log(host, search.within).into(),
            HostOp::InspectPod(_) => panic!("the simulation has no pods"),
            HostOp::Sample(_) => HostSample { seconds: 1.0, lists_connections: true, ..HostSample::default() }.into(),
            HostOp::Detached(op::Detached { tag }) => HostResponse::Detached(self.detached(host, tag)),
            HostOp::PeerListen(_) => {
                HostResponse::Peer(PeerState { verification: PeerVerification::Tcp, ..PeerState::default() })
            }
            HostOp::PeerReach(op::PeerReach { address, port, retry_refused, .. }) => {
                HostResponse::Peer(self.reach_peer(host, address, *port, *retry_refused))
            }
            HostOp::ProbePort(probe) => self.probe_port(host, &probe.address).into(),
            HostOp::FreezeCheck(_) if !target.agent => return Err(freeze_unsupported()),
            HostOp::FreezeCheck(_) => HostResponse::Frozen(target.frozen),
            HostOp::Leftovers(_) => HostResponse::Leftovers(self.leftovers(host)),
            HostOp::OldData(op::OldData { data_dir, .. }) => HostResponse::OldData(self.old_data(host, data_dir)),
            HostOp::ReadJournal(op::ReadJournal { run }) => {
                let parts = target.journals.get(run.as_str());
                HostResponse::Journal(parts.map(|lines| lines.iter().flat_map(|line| [&**line, "\n"]).collect()))
            }
            HostOp::ReadPart(op::ReadPart { path, .. }) => {
                let size = target.files.get(path).map_or(0, |entry| entry.content.len());
                HostResponse::Part(FilePart { bytes: Vec::new(), size: size as u64 })
            }
            HostOp::ReadDataDir(_) | HostOp::ReadCurrentData(_) | HostOp::VerifyDataDir(_) => {
                match self.inspect(host).unknown_data_reason() {
                    Some(error) => return Err(error),
                    None => HostResponse::DataDir(Box::new(self.read_data_dir(host))),
                }
            }
            HostOp::ListOldDataDirs(op::ListOldDataDirs { read_contents: true }) => {
                self.list_old_data_dirs(host).into()
            }
            HostOp::LookUpEntries(op) => self.look_up_entries(host, op)?.into(),
            HostOp::SampleKeys(op) => self.sample_keys(host, op)?.into(),
            HostOp::ReadV2Names(_) => self.read_v2_names().into(),
            HostOp::UpgradeBackups(_) => HostResponse::UpgradeBackups(Vec::new()),
            HostOp::RunQuery(op::RunQuery { command, .. }) => {
                HostResponse::CommandOutput(self.run_command(host, command))
            }
            other => return Err((Fault::Unsupported, format!("{} is no look", other.description()))),
        })
    }

    pub(super) fn leftovers(&self, host: usize) -> LeftoversState {
        let target = &self.hosts[host];
        LeftoversState {
            fenced: target.unit.fenced,
            departed: target.unit.fenced && !target.unit.enabled,
            frozen: target.agent.then_some(target.frozen),
            revert_timers: self.revert_timers(host),
            overrides: target.overrides.keys().cloned().collect(),
            marker: target.marker.clone(),
            runs: target.summaries.values().map(|summary| (**summary).clone()).collect(),
            ..LeftoversState::default()
        }
    }

    /// Whether one host's etcd would reach the peer port of another.
    fn reach_peer(&self, host: usize, address: &str, port: u16, retries_refused: bool) -> PeerState {
        let failed = |fault| PeerState { fault: Some(fault), ..PeerState::default() };
        // A host's fully qualified name also resolves.
        let name = address.split('.').next().unwrap_or_default();
        let Some(other) = self.find(name) else {
            return failed(LinkFault::Unresolved);
        };
        if !self.can_connect(host, other) {
            return failed(LinkFault::TimedOut);
        }

        let process = self.hosts[other].process.as_ref();
        let url = format!("http://{name}:{port}");
        if retries_refused && other == host && process.is_some_and(|process| process.serves_peers(&url)) {
            return failed(LinkFault::OtherMember(name.to_owned()));
        }
        if !retries_refused && !process.is_some_and(|process| process.serves_peers(&url)) {
            return failed(LinkFault::Refused);
        }
        PeerState { verification: PeerVerification::Tcp, ..PeerState::default() }
    }

    /// A runbook's own command succeeds without any effect. Only a `/dev/tcp` probe between two hosts is simulated.
    pub(super) fn run_command(&self, host: usize, command: &Command) -> RunOutput {
        let mut output = RunOutput { code: 0, stdout: String::new(), stderr: String::new() };
        if let Command::Argv(words) = command
            && words.iter().any(|word| word.contains("/dev/tcp/"))
            && let [.., address, port] = words.as_slice()
            && let Some(other) = self.find(address)
        {
            let url = format!("http://{address}:{port}");
            let listens = match &self.hosts[other].process {
                _ if port == "22" => self.hosts[other].ssh,
                Some(process) => process.serves_peers(&url) || process.serves_clients(&url),
                None => false,
            };
            if !self.hosts_reach(host, other) {
                output.code = 124;
            } else if !listens {
                output.code = 1;
                output.stderr = "bash: connect: Connection refused\n".to_owned();
            }
        }
        output
    }
}

fn ended(code: i32, stdout: &str, stderr: &str) -> DetachedState {
    DetachedState::Ended(RunOutput { code, stdout: stdout.to_owned(), stderr: stderr.to_owned() })
}

pub(super) fn freeze_unsupported() -> (Fault, String) {
    (Fault::Unsupported, "the inventory names no freeze for this host".to_owned())
}

fn key(tag: &Tag) -> String {
    format!("{}/{}", tag.run, tag.key)
}
