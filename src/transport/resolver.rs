//! DNS as a host sees it: asks the host's own name servers, over TCP through its ssh. The host needs no program for it.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

use super::host_access::HostAccess;
use super::stream::Socket;
use crate::cluster::discover::wire::{encode_srv_query, parse_response};
use crate::op::{CallError, Fault};

const RESOLV_CONF: &str = "/etc/resolv.conf";
const DNS_PORT: u16 = 53;
/// The time limit of one name server; then the next one is asked.
const TIMEOUT: Duration = Duration::from_secs(3);

impl HostAccess<'_> {
    pub(crate) async fn query_service_records(&self, records: &str) -> Result<Vec<String>, CallError> {
        let what = format!("query DNS for {records}");
        let failed = |fault, reason: String| CallError::new(fault, what.clone(), self.host, reason);
        let settings = self.hosts.read_part(self.host, RESOLV_CONF, 0, 65536, self.timeout, self.watch);
        let bytes = settings.await?.bytes;
        let query = encode_srv_query(records).map_err(|reason| failed(Fault::Refused, reason))?;

        let mut reason = format!("{RESOLV_CONF} names no name server");
        for server in parse_name_servers(&String::from_utf8_lossy(&bytes)) {
            let response = tokio::time::timeout(TIMEOUT, self.query_server(&server, &query)).await;
            match response.unwrap_or_else(|_| Err("timed out".to_owned())) {
                Ok(found) => return Ok(found),
                Err(error) => reason = format!("its name server {server}, over TCP: {error}"),
            }
        }
        Err(failed(Fault::Dns, reason))
    }

    async fn query_server(&self, server: &str, query: &[u8]) -> Result<Vec<String>, String> {
        let mut socket = self.connect_to_server(server).await?;
        let exchange = async {
            socket.write_all(query).await?;
            let length = socket.read_u16().await?;
            let mut packet = vec![0; usize::from(length)];
            socket.read_exact(&mut packet).await?;
            Ok(packet)
        };
        let packet = exchange.await.map_err(|error: std::io::Error| error.to_string())?;
        parse_response(&packet)
    }

    async fn connect_to_server(&self, server: &str) -> Result<Box<dyn Socket>, String> {
        match self.hosts.forward(self.host, server, DNS_PORT, TIMEOUT).await {
            Ok(forward) => {
                let socket = UnixStream::connect(&forward.socket).await.map_err(|error| error.to_string())?;
                Ok(Box::new(socket))
            }
            // The host is this machine.
            Err(error) if error.fault == Fault::Unsupported => {
                let socket = TcpStream::connect((server, DNS_PORT)).await;
                Ok(Box::new(socket.map_err(|error| error.to_string())?))
            }
            Err(error) => Err(error.message),
        }
    }
}

/// The name servers in the settings, in the order in which a host asks them.
fn parse_name_servers(settings: &str) -> Vec<String> {
    let servers = settings.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| *word == "nameserver")?;
        words.next()
    });
    servers.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_servers_are_read_as_a_host_reads_them() {
        let settings =
            "# local\nsearch example.org\nnameserver 10.0.0.2\n  nameserver\tfd00::2 # second\n#nameserver 10.0.0.9\n";
        assert_eq!(parse_name_servers(settings), ["10.0.0.2", "fd00::2"]);
    }
}
