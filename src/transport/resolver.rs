//! DNS as a host sees it: asks the host's own name servers, over TCP through its ssh. The host needs no program for it.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

use super::host_access::HostAccess;
use super::stream::Socket;
use crate::cluster::discover::wire::{parse_response, question};
use crate::op::{CallError, Fault};

const SETTINGS: &str = "/etc/resolv.conf";
const PORT: u16 = 53;
/// The time limit of one name server; then the next one is asked.
const TIMEOUT: Duration = Duration::from_secs(3);

impl HostAccess<'_> {
    pub(crate) async fn service_records(&self, records: &str) -> Result<Vec<String>, CallError> {
        let what = format!("query DNS for {records}");
        let failed = |fault, reason: String| CallError::new(fault, what.clone(), self.host, reason);
        let settings = self.hosts.read_part(self.host, SETTINGS, 0, 65536, self.timeout, self.watch);
        let (bytes, _) = settings.await?;
        let sent = question(records).map_err(|reason| failed(Fault::Refused, reason))?;
        let mut reason = format!("{SETTINGS} names no name server");
        for server in name_servers(&String::from_utf8_lossy(&bytes)) {
            let asked = tokio::time::timeout(TIMEOUT, self.ask_server(&server, &sent)).await;
            match asked.unwrap_or_else(|_| Err("timed out".to_owned())) {
                Ok(found) => return Ok(found),
                Err(error) => reason = format!("its name server {server}, over TCP: {error}"),
            }
        }
        Err(failed(Fault::Dns, reason))
    }

    async fn ask_server(&self, server: &str, sent: &[u8]) -> Result<Vec<String>, String> {
        let mut socket = self.socket_to(server).await?;
        let talk = async {
            socket.write_all(sent).await?;
            let length = socket.read_u16().await?;
            let mut packet = vec![0; usize::from(length)];
            socket.read_exact(&mut packet).await?;
            Ok(packet)
        };
        let packet = talk.await.map_err(|error: std::io::Error| error.to_string())?;
        parse_response(&packet)
    }

    async fn socket_to(&self, server: &str) -> Result<Box<dyn Socket>, String> {
        match self.hosts.forward(self.host, server, PORT, TIMEOUT).await {
            Ok(forward) => {
                let socket = UnixStream::connect(&forward.socket).await.map_err(|error| error.to_string())?;
                Ok(Box::new(socket))
            }
            // The host is this machine.
            Err(error) if error.fault == Fault::Unsupported => {
                let socket = TcpStream::connect((server, PORT)).await;
                Ok(Box::new(socket.map_err(|error| error.to_string())?))
            }
            Err(error) => Err(error.message),
        }
    }
}

/// The name servers in the settings, in the order in which a host asks them.
fn name_servers(settings: &str) -> Vec<String> {
    let named = settings.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| *word == "nameserver")?;
        words.next()
    });
    named.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_servers_are_read_as_a_host_reads_them() {
        let settings =
            "# local\nsearch example.org\nnameserver 10.0.0.2\n  nameserver\tfd00::2 # second\n#nameserver 10.0.0.9\n";
        assert_eq!(name_servers(settings), ["10.0.0.2", "fd00::2"]);
    }
}
