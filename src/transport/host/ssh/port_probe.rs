//! Probes the ssh port of a host: if it responds, the host is alive, however long a login takes.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::effective::SshSettings;

/// The interval of attempts. TCP alone tries again only after a second, and a lost packet must not make a host look dead.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(150);

/// The address of a host's ssh port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SshPort {
    Direct(String, u16),
    /// ssh connects through another host or a command, or does not show the address.
    Indirect,
}

impl SshPort {
    pub(super) fn from_settings(settings: Option<&SshSettings>) -> Self {
        match settings.and_then(find_direct_address) {
            Some((name, port)) => Self::Direct(name, port),
            None => Self::Indirect,
        }
    }
}

/// Whether the port responds in time, or cannot be probed.
pub(super) async fn may_be_reachable(ssh_port: &SshPort, within: Duration) -> bool {
    let SshPort::Direct(name, port) = ssh_port else {
        return true;
    };
    let attempts = async {
        let mut attempts = FuturesUnordered::new();
        loop {
            attempts.push(TcpStream::connect((name.as_str(), *port)));
            // A refusal is a response, too.
            if timeout(ATTEMPT_INTERVAL, attempts.next()).await.is_ok() {
                return;
            }
        }
    };
    timeout(within, attempts).await.is_ok()
}

/// Whether the port is known to be open.
pub(super) async fn accepts_connection(ssh_port: &SshPort, within: Duration) -> bool {
    let SshPort::Direct(name, port) = ssh_port else { return false };
    matches!(timeout(within, TcpStream::connect((name.as_str(), *port))).await, Ok(Ok(_)))
}

fn find_direct_address(settings: &SshSettings) -> Option<(String, u16)> {
    if settings.is_proxied() {
        return None;
    }
    Some((settings.get("hostname")?.to_owned(), settings.get("port")?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::super::SshTarget;
    use super::*;

    #[test]
    fn only_direct_destinations_are_probed() {
        let parse = |output: &str| find_direct_address(&SshSettings::from(output));
        let output = "user ops\nhostname 10.0.0.7\nport 2222\nproxyusefdpass no\n";
        assert_eq!(parse(output), Some(("10.0.0.7".to_owned(), 2222)));
        for route in ["proxyjump bastion", "proxycommand nc %h %p"] {
            assert_eq!(parse(&format!("{output}{route}\n")), None, "{route}");
        }
        assert_eq!(parse(&format!("{output}proxyjump none\n")), Some(("10.0.0.7".to_owned(), 2222)));
        for text in ["", "hostname x\n", "hostname x\nport many\n"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }

    #[tokio::test]
    async fn open_and_refused_ports_respond() {
        let within = Duration::from_secs(10);
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let target = SshTarget {
            destination: "127.0.0.1".to_owned(),
            user: None,
            jump_hosts: None,
            port: Some(listener.local_addr().unwrap().port()),
            config: Some("/dev/null".into()),
        };
        let ssh_port = SshPort::from_settings(SshSettings::query(&target.arguments()).await.as_ref());
        assert_eq!(ssh_port, SshPort::Direct("127.0.0.1".to_owned(), listener.local_addr().unwrap().port()));
        assert!(may_be_reachable(&ssh_port, within).await);
        drop(listener);
        assert!(may_be_reachable(&ssh_port, within).await);
        assert!(may_be_reachable(&SshPort::Indirect, Duration::ZERO).await);
    }

    #[tokio::test]
    async fn filtered_port_does_not_respond() {
        // A listener whose queue is full: further packets are dropped.
        let socket = socket_with_a_queue_of_one();
        let address = socket.local_addr().unwrap();
        let queued: Vec<_> = (0..3).map(|_| TcpStream::connect(address)).collect();
        let queued =
            futures_util::future::join_all(queued.into_iter().map(|attempt| timeout(ATTEMPT_INTERVAL, attempt))).await;
        assert!(queued.iter().any(Result::is_err), "the queue is full");
        let ssh_port = SshPort::Direct("127.0.0.1".to_owned(), address.port());
        assert!(!may_be_reachable(&ssh_port, ATTEMPT_INTERVAL * 2).await);
    }

    fn socket_with_a_queue_of_one() -> std::net::TcpListener {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        socket.listen(0).unwrap().into_std().unwrap()
    }
}
