//! The certificate that a port sends to a new connection, trusted or not. No data is sent over that connection.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName};
use tokio::net::UnixStream;
use tokio_rustls::TlsConnector;

use super::{Dialer, SharedNotes};
use crate::base::timeouts;
use crate::cluster::inventory::address::Address;
use crate::cluster::observed::Symptom;
use crate::op::Fault;
use crate::transport::stream::{Socket, find_tls_error};
use crate::transport::target::{DialError, parse_target};
use crate::transport::tls::{AnyCertificate, explain_error};

/// The time limit of such a connection.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Dialer {
    /// Fetches the certificate at this URL. If the usual route fails, the connection goes through the ssh of `host`.
    pub async fn fetch_server_certificate(&self, url: &str, host: &str) -> Result<CertificateDer<'static>, DialError> {
        let target = parse_target(url)?;
        let timed_out = || DialError::new(Fault::Timeout, "TLS handshake timed out");
        let attempt = timeouts::timeout(TIMEOUT, self.capture_certificate(&target, host));
        attempt.await.unwrap_or_else(|_| Err(timed_out()))
    }

    /// Why a client with the cluster's certificates would reject the port now, if TLS is the reason.
    pub async fn find_rejection_reason(&self, url: &str, host: &str) -> Option<String> {
        let target = parse_target(url).ok()?;
        let tls = self.tls_for(&target);
        let name = ServerName::try_from(tls.server_name(&target.host).to_owned()).ok()?;
        let config = Arc::new(tls.config_without_resumption().ok()?);

        let attempt = async {
            let socket = self.open_socket_with_ssh_fallback(&target, host).await.ok()?;
            let error = TlsConnector::from(config).connect(name, socket).await.err()?;
            let error = explain_error(find_tls_error(&error)?, &target.host, tls.client_certificate().as_deref());

            // This machine's own certificate says nothing about the port.
            let is_client_fault = matches!(error.symptom, Some(Symptom::ClientCertificateExpired | Symptom::CaExpired));
            if is_client_fault { None } else { Some(error.message) }
        };
        timeouts::timeout(TIMEOUT, attempt).await.ok()?
    }

    async fn open_socket_with_ssh_fallback(&self, target: &Address, host: &str) -> Result<Box<dyn Socket>, DialError> {
        let opened = self.open_socket(target, &SharedNotes::default()).await;
        let (Err(_), Some(hosts)) = (&opened, &self.hosts) else {
            return opened.map(|opened| opened.socket);
        };

        let forward = hosts.forward(host, &target.host, target.port, TIMEOUT).await;
        let forward = forward.map_err(|error| DialError::new(error.fault, error.message))?;
        let socket = UnixStream::connect(forward.socket).await;
        let socket = socket.map_err(|error| DialError::new(Fault::Connect, error.to_string()))?;
        Ok(Box::new(socket))
    }

    async fn capture_certificate(&self, target: &Address, host: &str) -> Result<CertificateDer<'static>, DialError> {
        let socket = self.open_socket_with_ssh_fallback(target, host).await?;
        let tls_error = |error: &dyn std::fmt::Display| DialError::new(Fault::Tls, error.to_string());
        let name = ServerName::try_from(self.tls_for(target).server_name(&target.host).to_owned())
            .map_err(|error| tls_error(&error))?;
        let verifier = Arc::new(AnyCertificate::default());
        let config = crate::transport::tls::start_client_config()
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_no_client_auth();

        // A server that requires a client certificate refuses only after it has sent its own.
        let handshake = TlsConnector::from(Arc::new(config)).connect(name, socket).await;
        verifier.take_certificate().ok_or_else(|| match handshake {
            Ok(_) => tls_error(&"server sent no certificate"),
            Err(error) => match find_tls_error(&error) {
                Some(tls) => tls_error(&tls),
                // Closed without a TLS message: behind a forward through ssh nothing may listen, or sshd may forbid it.
                None => DialError::new(Fault::Connect, error.to_string()),
            },
        })
    }
}
