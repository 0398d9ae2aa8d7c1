//! Connections, plain or with TLS, that record the first bytes that came and why they broke.

use std::fs::File;
use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::dial::{SharedNotes, with_notes};
use super::tls::{self, ClientCertificate};

/// This many bytes tell the protocols apart.
const SNIFFED_BYTES: usize = 8;

pub(super) fn find_tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// A TCP connection, or the Unix socket of a forward through ssh.
pub trait Socket: AsyncRead + AsyncWrite + AsFd + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + AsFd + Send + Unpin> Socket for T {}

/// A socket that records the first bytes that came.
pub struct SniffingSocket {
    socket: Box<dyn Socket>,
    notes: SharedNotes,
    has_enough: bool,
}

/// A connection, plain or secure.
pub struct Stream {
    inner: Box<dyn Duplex>,
    notes: SharedNotes,
    tls: Option<TlsSession>,
    /// The protocol above TLS has received data.
    has_payload: bool,
}

/// What is needed to explain a TLS error after the handshake.
pub(super) struct TlsSession {
    pub(super) server_name: String,
    pub(super) client_certificate: Option<Arc<ClientCertificate>>,
}

/// Both directions of a connection.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

impl SniffingSocket {
    pub(super) fn new(socket: Box<dyn Socket>, notes: SharedNotes) -> Self {
        Self { socket, notes, has_enough: false }
    }

    /// Records data that arrived before the connection broke and was not read: a server that closes at once has often given the reason.
    fn record_unread_bytes(&self) {
        if with_notes(&self.notes, |notes| !notes.first_bytes.is_empty()) {
            return;
        }
        let Ok(copy) = self.socket.as_fd().try_clone_to_owned() else {
            return;
        };
        let mut bytes = [0; SNIFFED_BYTES];
        if let Ok(count) = io::Read::read(&mut File::from(copy), &mut bytes) {
            with_notes(&self.notes, |notes| {
                notes.first_bytes.extend_from_slice(&bytes[..count]);
            });
        }
    }
}

impl AsyncRead for SniffingSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.socket).poll_read(cx, buf);
        if !self.has_enough && buf.filled().len() > before {
            let has_enough = with_notes(&self.notes, |notes| {
                let wanted = SNIFFED_BYTES.saturating_sub(notes.first_bytes.len());
                notes.first_bytes.extend(buf.filled()[before..].iter().take(wanted));
                notes.first_bytes.len() >= SNIFFED_BYTES
            });
            self.has_enough = has_enough;
        }
        polled
    }
}

impl AsyncWrite for SniffingSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.socket).poll_write(cx, buf);
        if matches!(polled, Poll::Ready(Err(_))) {
            self.record_unread_bytes();
        }
        polled
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.socket).poll_write_vectored(cx, bufs);
        if matches!(polled, Poll::Ready(Err(_))) {
            self.record_unread_bytes();
        }
        polled
    }

    /// Lets TLS send several records in one packet: every packet wakes the other side.
    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

impl Stream {
    pub(super) fn new(inner: Box<dyn Duplex>, notes: SharedNotes, tls: Option<TlsSession>) -> Self {
        Self { inner, notes, tls, has_payload: false }
    }

    /// Records what this connection has received, for the calls that fail with it.
    fn record_reception(&self) {
        with_notes(&self.notes, |notes| notes.last_reception = notes.reception(self.has_payload));
    }

    fn record_if_failed<T>(&self, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if !self.has_payload && matches!(polled, Poll::Ready(Err(_))) {
            self.record_reception();
        }
        polled
    }
}

impl AsyncRead for Stream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(cx, buf);
        let has_data = buf.filled().len() > before;
        if polled.is_ready() && !self.has_payload {
            self.has_payload = has_data;
            self.record_reception();
        }

        if let (Poll::Ready(Err(error)), Some(session)) = (&polled, &self.tls)
            && let Some(error) = find_tls_error(error)
        {
            // With TLS 1.3 a refused client certificate shows only after the handshake.
            let reason = tls::explain_error(error, &session.server_name, session.client_certificate.as_deref());
            with_notes(&self.notes, |notes| notes.failure = Some(reason));
        } else if has_data {
            with_notes(&self.notes, |notes| notes.failure = None);
        }
        polled
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.record_if_failed(polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.record_if_failed(polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_flush(cx);
        self.record_if_failed(polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
