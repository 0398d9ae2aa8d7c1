//! Powers hosts of the playground off and on.
//!
//! A host that is powered off has no shell, and packets to its ports are dropped. A closed port would refuse connections, which shows that its
//! host is alive. A small process therefore holds the ports for as long as the host's directory has [`POWERED_OFF_FILE`].

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::down::{kill_hosts, left_after};
use super::layout::{delete_from_host, host_dir};
use super::state::{PlayHost, PlaygroundState};
use super::{PlaygroundError, map_io_error, ports};
use crate::base::files::write_private;
use crate::transport::host::POWERED_OFF_FILE;
use crate::transport::process;

/// The hidden subcommand of `playground` that calls [`DroppedPorts::hold`].
pub const DROP_PACKETS_COMMAND: &str = "drop-packets";

/// How often the process that holds the ports checks whether its host is still off.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A connection on loopback that takes this long has been dropped.
const DROP_TIMEOUT: Duration = Duration::from_millis(200);

/// Limits the connections that fill a queue, in case a kernel never drops any.
const MAX_QUEUED: usize = 16;

const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

pub fn is_powered_off(root: &Path, host: &str) -> bool {
    host_dir(root, host).join(POWERED_OFF_FILE).exists()
}

/// Ends all processes of these hosts, and makes them unreachable. Their files stay.
pub(super) async fn power_off(root: &Path, hosts: &[&PlayHost]) -> Result<(), PlaygroundError> {
    for host in hosts {
        write_private(&host_dir(root, &host.name).join(POWERED_OFF_FILE), b"")?;
    }
    kill_hosts(root, hosts).await?;

    for host in hosts {
        let started = start_dropping_packets(&host.name).await;
        started.map_err(|source| PlaygroundError::PortsNotHeld { host: host.name.clone(), source })?;
    }
    Ok(())
}

/// Returns once the process has reported that it holds the ports.
async fn start_dropping_packets(host: &str) -> io::Result<()> {
    let mut child = process::spawn_watcher(&["playground", DROP_PACKETS_COMMAND, host])?;
    let stdout = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    if BufReader::new(stdout).lines().next_line().await?.is_some() {
        return Ok(());
    }

    let output = child.wait_with_output().await?;
    Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

/// Makes all hosts reachable again, without starting etcd. Returns those that were off.
pub(super) async fn power_on_all(root: &Path, state: &PlaygroundState) -> Result<Vec<String>, PlaygroundError> {
    let hosts: Vec<&PlayHost> = state.hosts.iter().filter(|host| is_powered_off(root, &host.name)).collect();
    for host in &hosts {
        delete_from_host(root, &host.name, POWERED_OFF_FILE).map_err(map_io_error("power on a host in", root))?;
    }

    // A port that stays in use is reported when etcd is started.
    let all_ports = || hosts.iter().flat_map(|host| [host.client_port, host.peer_port]);
    left_after(RELEASE_TIMEOUT, || all_ports().filter(|port| !ports::is_free(*port)).collect()).await;
    Ok(hosts.into_iter().map(|host| host.name.clone()).collect())
}

/// Listeners that never accept. Their queues are full, so the kernel drops every new connection attempt.
pub struct DroppedPorts {
    _listeners: Vec<TcpListener>,
    _queued: Vec<TcpStream>,
}

impl DroppedPorts {
    pub async fn hold(host: &PlayHost) -> io::Result<Self> {
        let mut listeners = Vec::new();
        let mut queued = Vec::new();

        for port in [host.client_port, host.peer_port] {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            listeners.push(socket.listen(0)?);

            for _ in 0..MAX_QUEUED {
                let Ok(connected) = tokio::time::timeout(DROP_TIMEOUT, TcpStream::connect(address)).await else {
                    break;
                };
                queued.push(connected?);
            }
        }

        Ok(Self { _listeners: listeners, _queued: queued })
    }

    /// Releases the ports once the host is powered on, or the playground is gone.
    pub async fn keep_while_off(self, root: &Path, host: &str) {
        while is_powered_off(root, host) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
