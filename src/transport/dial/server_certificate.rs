//! The certificate that a port sends to a new connection, trusted or not. No data is sent over that connection.

use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::net::UnixStream;
use tokio_rustls::TlsConnector;

use super::{Dialer, SharedNotes};
use crate::base::timeouts;
use crate::cluster::inventory::address::Address;
use crate::cluster::observed::Symptom;
use crate::op::Fault;
use crate::transport::stream::{Socket, inner_tls};
use crate::transport::target::{DialError, target_of};
use crate::transport::tls::{AnyCertificate, explain};

/// The time limit of such a connection.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Dialer {
    /// The certificate at this URL. `host`: the host with the port, whose ssh is used if there is no other way.
    pub async fn server_certificate(&self, url: &str, host: &str) -> Result<CertificateDer<'static>, DialError> {
        let target = target_of(url)?;
        let late = || DialError::new(Fault::Timeout, "TLS handshake timed out");
        let attempt = timeouts::timeout(TIMEOUT, self.handshake(&target, host));
        attempt.await.unwrap_or_else(|_| Err(late()))
    }

    /// Why a client with the cluster's certificates would reject the port now, if TLS is the reason.
    pub async fn rejection_reason(&self, url: &str, host: &str) -> Option<String> {
        let target = target_of(url).ok()?;
        let name = ServerName::try_from(self.tls_for(&target).server_name(&target.host).to_owned()).ok()?;
        let tls = self.tls_for(&target);
        let config = Arc::new(tls.forgetful().ok()?);
        let attempt = async {
            let socket = self.open_socket(&target, host).await.ok()?;
            let ended = TlsConnector::from(config).connect(name, socket).await;
            let error = ended.err()?;
            let error = explain(inner_tls(&error)?, &target.host, tls.own().as_deref());
            // This machine's own certificate says nothing about the port.
            (!matches!(error.symptom, Some(Symptom::ClientCertificateExpired | Symptom::CaExpired)))
                .then_some(error.message)
        };
        timeouts::timeout(TIMEOUT, attempt).await.ok()?
    }

    async fn open_socket(&self, target: &Address, host: &str) -> Result<Box<dyn Socket>, DialError> {
        let direct = self.socket(target, &SharedNotes::default()).await;
        let (Err(_), Some(hosts)) = (&direct, &self.hosts) else {
            return direct.map(|(socket, _)| socket);
        };
        let forward = hosts.forward(host, &target.host, target.port, TIMEOUT).await;
        let forward = forward.map_err(|error| DialError::new(error.fault, error.message))?;
        let socket = UnixStream::connect(forward.socket).await;
        let socket = socket.map_err(|error| DialError::new(Fault::Connect, error.to_string()))?;
        Ok(Box::new(socket))
    }

    async fn handshake(&self, target: &Address, host: &str) -> Result<CertificateDer<'static>, DialError> {
        let socket = self.open_socket(target, host).await?;
        let wrong = |error: &dyn std::fmt::Display| DialError::new(Fault::Tls, error.to_string());
        let name = ServerName::try_from(self.tls_for(target).server_name(&target.host).to_owned())
            .map_err(|error| wrong(&error))?;
        let observed = Arc::new(AnyCertificate::default());
        let config = ClientConfig::builder()
            .dangerous()
            .with_custom_certificate_verifier(observed.clone())
            .with_no_client_auth();
        // A server that requires a client certificate refuses only after it has sent its own.
        let ended = TlsConnector::from(Arc::new(config)).connect(name, socket).await;
        observed.take_certificate().ok_or_else(|| match ended {
            Ok(_) => wrong(&"server sent no certificate"),
            Err(error) => match inner_tls(&error) {
                Some(tls) => wrong(&tls),
                // Closed without a TLS message: behind a forward through ssh nothing may listen, or sshd may forbid it.
                None => DialError::new(Fault::Connect, error.to_string()),
            },
        })
    }
}
