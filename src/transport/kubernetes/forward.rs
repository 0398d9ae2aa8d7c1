//! One `kubectl port-forward` for each pod, which is started on first use and again after it has exited.
//!
//! kubectl accepts every local connection, and exits if that connection fails in the pod.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::sync::watch;

use super::Kubectl;
use super::kubectl::MAX_OUTPUT_BYTES;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::observed::Symptom;
use crate::op::{CallError, Fault};
use crate::transport::lock;
use crate::transport::target::DialError;

/// The API server takes longer to give up on a node that does not respond.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a failure is reused, so that polling a dead pod does not start a process for each request.
const REOPEN_DELAY: Duration = Duration::from_secs(1);
/// The time between the end of a local connection and the exit of kubectl.
const EXIT_DELAY: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
struct PortMapping {
    local: u16,
    in_pod: u16,
}

#[derive(Clone)]
enum State {
    Opening,
    Open(Vec<PortMapping>),
    /// A forward that has worked has ended.
    Lost,
    /// Another attempt would probably fail in the same way.
    Failed(CallError, Instant),
}

struct PodForward {
    pod: Host,
    /// kubectl is killed when the last receiver is dropped.
    state: Mutex<Option<watch::Receiver<State>>>,
}

pub struct Forwards {
    kubectl: Kubectl,
    pods: Vec<PodForward>,
}

impl Forwards {
    /// Returns `None` unless the cluster is a StatefulSet.
    pub fn of_cluster(cluster: &ClusterConfig) -> Option<Self> {
        let kubectl = Kubectl::new(cluster.statefulset.as_ref()?);
        let pods = cluster.hosts.iter().map(|pod| PodForward { pod: pod.clone(), state: Mutex::default() });
        Some(Self { kubectl, pods: pods.collect() })
    }

    /// The local address that leads to `target`.
    pub async fn resolve(&self, target: &Address) -> Result<SocketAddr, DialError> {
        let unknown = || {
            DialError::new(
                Fault::Connect,
                format!("no pod of {} has the address {}", self.kubectl.set, target.host_and_port()),
            )
        };
        let ports = self.open(self.find_pod(target).ok_or_else(unknown)?).await;
        let ports = ports.map_err(|error| DialError::new(Fault::Connect, error.message).with_symptom(error.symptom))?;
        let mapping = ports.into_iter().find(|mapping| mapping.in_pod == target.port).ok_or_else(unknown)?;
        Ok((Ipv4Addr::LOCALHOST, mapping.local).into())
    }

    /// Starts all forwards, and waits until the first is open. Fails if this account cannot open any.
    pub async fn check_access(&self) -> Result<(), CallError> {
        let mut opening: FuturesUnordered<_> = self.pods.iter().map(|forward| self.open(forward)).collect();
        let mut denied = None;
        while let Some(result) = opening.next().await {
            let Err(error) = result else { return Ok(()) };
            if denied.is_none() && error.is_kubectl_access() {
                denied = Some(error);
            }
        }
        denied.map_or(Ok(()), Err)
    }

    /// Call this before a request. If the request fails, the future tells whether its forward has ended.
    pub fn watch_for_exit(&self, target: &Address) -> Option<impl Future<Output = bool> + Send + use<>> {
        let mut state = self.subscribe(self.find_pod(target)?);
        Some(async move {
            let exit = state.wait_for(|state| matches!(state, State::Lost | State::Failed(..)));
            tokio::time::timeout(EXIT_DELAY, exit).await.is_ok()
        })
    }

    fn find_pod(&self, target: &Address) -> Option<&PodForward> {
        self.pods.iter().find(|forward| forward.pod.is_pod_at(&target.host))
    }

    async fn open(&self, forward: &PodForward) -> Result<Vec<PortMapping>, CallError> {
        let mut state = self.subscribe(forward);
        let state = state.wait_for(|state| !matches!(state, State::Opening)).await.map(|state| state.clone());
        match state {
            Ok(State::Open(ports)) => Ok(ports),
            Ok(State::Failed(error, _)) => Err(error),
            _ => Err(self.kubectl.error(Fault::Connect, "kubectl port-forward has exited")),
        }
    }

    /// Starts kubectl if necessary.
    fn subscribe(&self, forward: &PodForward) -> watch::Receiver<State> {
        let mut current = lock(&forward.state);
        current.take_if(|state| match &*state.borrow() {
            State::Opening | State::Open(_) => false,
            State::Lost => true,
            State::Failed(_, at) => at.elapsed() >= REOPEN_DELAY,
        });
        current.get_or_insert_with(|| self.spawn_forward(&forward.pod)).clone()
    }

    /// kubectl runs in its own task, so that a slow start outlasts the request that began it.
    fn spawn_forward(&self, pod: &Host) -> watch::Receiver<State> {
        let (sender, receiver) = watch::channel(State::Opening);
        let kubectl = self.kubectl.clone();
        let pod = pod.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = sender.closed() => {}
                result = run_forward(&kubectl, &pod, &sender) => {
                    sender.send_replace(match result {
                        Ok(()) => State::Lost,
                        Err(error) => State::Failed(error, Instant::now()),
                    });
                }
            }
        });
        receiver
    }
}

/// Runs until kubectl exits. Fails if the forward never opened, or if etcd does not listen.
async fn run_forward(kubectl: &Kubectl, pod: &Host, state: &watch::Sender<State>) -> Result<(), CallError> {
    let port_of = |url: &Option<String>| Some(parse_url(url.as_ref()?)?.port);
    let wanted: BTreeSet<String> =
        [&pod.client_url, &pod.peer_url].into_iter().filter_map(port_of).map(|port| format!(":{port}")).collect();
    let target = format!("pod/{}", pod.name);
    let mut arguments = vec!["port-forward", "--address=127.0.0.1", &target];
    arguments.extend(wanted.iter().map(String::as_str));
    let mut process = kubectl.spawn(&arguments, "").await?;

    let (Some(stdout), Some(stderr)) = (process.child.stdout.take(), process.child.stderr.take()) else {
        return Ok(());
    };
    let mut stdout = BufReader::new(stdout.take(MAX_OUTPUT_BYTES)).lines();
    let mut stderr = BufReader::new(stderr.take(MAX_OUTPUT_BYTES)).lines();

    let client_port = format!(":{}:", port_of(&pod.client_url).unwrap_or_default());
    let refused = |message: &str| kubectl.error(Fault::Connect, message).with_symptom(Symptom::ConnectionRefused);
    let mut ports = Vec::new();
    let mut messages = String::new();
    let deadline = tokio::time::Instant::now() + OPEN_TIMEOUT;

    loop {
        let is_open = ports.len() == wanted.len();
        if stdout.get_mut().get_ref().limit() == 0 || stderr.get_mut().get_ref().limit() == 0 {
            // kubectl prints a line for each connection, so a forward that works is only started again.
            return if is_open { Ok(()) } else { Err(kubectl.too_large_error(MAX_OUTPUT_BYTES)) };
        }
        tokio::select! {
            Ok(Some(line)) = stdout.next_line() => {
                ports.extend(parse_port_mapping(&line));
                if !is_open && ports.len() == wanted.len() {
                    state.send_replace(State::Open(ports.clone()));
                }
            }
            line = stderr.next_line() => match line {
                Ok(Some(line)) if !is_open => messages.extend([&line, "\n"]),
                Ok(Some(line)) if line.contains("connection refused") && line.contains(&client_port) => {
                    return Err(refused("connection refused in the pod"));
                }
                Ok(Some(_)) => {}
                _ if is_open => return Ok(()),
                _ => break,
            },
            () = tokio::time::sleep_until(deadline), if !is_open => {
                return Err(kubectl.error(Fault::Timeout, "kubectl port-forward timed out"));
            }
        }
    }

    let error = kubectl.classify_error(process.child.wait().await.ok().and_then(|status| status.code()), &messages);
    let is_stopped = error.fault == Fault::Missing || messages.contains("pod is not running");
    Err(if is_stopped { refused("the pod is not running") } else { error })
}

/// Parses `Forwarding from 127.0.0.1:40123 -> 2379`.
fn parse_port_mapping(line: &str) -> Option<PortMapping> {
    let (local, in_pod) = line.strip_prefix("Forwarding from 127.0.0.1:")?.split_once(" -> ")?;
    Some(PortMapping { local: local.parse().ok()?, in_pod: in_pod.trim().parse().ok()? })
}
