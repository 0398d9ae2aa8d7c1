//! Servers on loopback that are not etcd. They stop on drop.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// A server that handles every connection in the same way.
pub struct Fake {
    pub address: SocketAddr,
    task: JoinHandle<()>,
}

impl Fake {
    async fn serve<F>(handle: impl Fn(TcpStream) -> F + Send + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let task = tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(handle(socket));
            }
        });
        Self { address, task }
    }

    /// Accepts connections, and never responds.
    pub async fn black_hole() -> Self {
        Self::serve(|socket| async move {
            let _held = socket;
            std::future::pending::<()>().await;
        })
        .await
    }

    /// Responds to any request with these bytes, and closes the connection.
    pub async fn responding_with(bytes: &'static [u8]) -> Self {
        Self::serve(move |mut socket| async move {
            let mut ignored = [0; 4096];
            let _ = socket.read(&mut ignored).await;
            let _ = socket.write_all(bytes).await;
            let _ = socket.shutdown().await;
        })
        .await
    }

    /// Records what it receives, and never responds.
    pub async fn recording() -> (Self, Arc<Mutex<Vec<u8>>>) {
        let received = Arc::new(Mutex::new(Vec::new()));
        let buffer = Arc::clone(&received);
        let fake = Self::serve(move |mut socket| {
            let buffer = Arc::clone(&buffer);
            async move {
                let mut bytes = [0; 4096];
                while let Ok(count @ 1..) = socket.read(&mut bytes).await {
                    buffer.lock().unwrap().extend_from_slice(&bytes[..count]);
                }
            }
        })
        .await;
        (fake, received)
    }

    /// An HTTP server that responds with 404.
    pub async fn http() -> Self {
        Self::responding_with(b"HTTP/1.1 404 Not Found\r\ncontent-length: 2\r\nconnection: close\r\n\r\nno").await
    }

    /// Completes a TLS handshake with `FILE.pem` and `FILE.key`, and then never responds.
    pub async fn tls(dir: &Path, file: &str) -> Self {
        etcdops::transport::tls::install_provider();
        let chain = CertificateDer::pem_file_iter(dir.join(format!("{file}.pem")))
            .unwrap()
            .collect::<Result<Vec<_>, _>>()
            .unwrap();
        let key = PrivateKeyDer::from_pem_file(dir.join(format!("{file}.key"))).unwrap();

        let provider = etcdops::cluster::certificate::algorithms::provider();
        let builder =
            rustls::ServerConfig::builder_with_provider(provider.into()).with_safe_default_protocol_versions().unwrap();
        let mut config = builder.with_no_client_auth().with_single_cert(chain, key).unwrap();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));

        Self::serve(move |socket| {
            let acceptor = acceptor.clone();
            async move {
                let _held = acceptor.accept(socket).await;
                std::future::pending::<()>().await;
            }
        })
        .await
    }

    pub fn url(&self, scheme: &str) -> String {
        format!("{scheme}://{}", self.address)
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        self.task.abort();
    }
}
