//! Connections, plain or with TLS, that record the first bytes that came and why they broke.

use std::fs::File;
use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::dial::{SharedNotes, with_notes};
use super::tls;

/// The TLS error inside an input/output error.
pub(super) fn inner_tls(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// A TCP connection, or the Unix socket of a forward through ssh.
pub trait Socket: AsyncRead + AsyncWrite + AsFd + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + AsFd + Send + Unpin> Socket for T {}

/// A socket that records the first bytes that came.
pub struct Sniffed {
    socket: Box<dyn Socket>,
    notes: SharedNotes,
    full: bool,
}

/// A connection, plain or secure.
pub struct Stream {
    inner: Box<dyn Duplex>,
    notes: SharedNotes,
    /// With TLS: the name of the server, and the certificate that we sent.
    tls: Option<(String, Option<Arc<tls::OwnCertificate>>)>,
    /// The protocol above TLS has received data.
    served: bool,
}

/// Both directions of a connection.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

impl Sniffed {
    pub(super) fn new(socket: Box<dyn Socket>, notes: SharedNotes) -> Self {
        Self { socket, notes, full: false }
    }

    /// Records data that arrived before the connection broke and was not read: a server that closes at once has often given the reason.
    fn record_unread_bytes(&self) {
        if with_notes(&self.notes, |notes| !notes.first_bytes.is_empty()) {
            return;
        }
        let Ok(copy) = self.socket.as_fd().try_clone_to_owned() else {
            return;
        };
        let mut bytes = [0; 8];
        if let Ok(count) = io::Read::read(&mut File::from(copy), &mut bytes) {
            with_notes(&self.notes, |notes| {
                notes.first_bytes.extend_from_slice(&bytes[..count]);
            });
        }
    }
}

impl AsyncRead for Sniffed {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.socket).poll_read(cx, buf);
        if !self.full && buf.filled().len() > before {
            let full = with_notes(&self.notes, |notes| {
                let wanted = 8_usize.saturating_sub(notes.first_bytes.len());
                notes.first_bytes.extend(buf.filled()[before..].iter().take(wanted));
                notes.first_bytes.len() >= 8
            });
            self.full = full;
        }
        polled
    }
}

impl AsyncWrite for Sniffed {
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
    pub(super) fn new(
        inner: Box<dyn Duplex>,
        notes: SharedNotes,
        tls: Option<(String, Option<Arc<tls::OwnCertificate>>)>,
    ) -> Self {
        Self { inner, notes, tls, served: false }
    }

    /// Records what this connection has received, for the calls that fail with it.
    fn settle(&self) {
        with_notes(&self.notes, |notes| notes.settled = notes.reception(self.served));
    }

    fn settle_if_failed<T>(&self, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if !self.served && matches!(polled, Poll::Ready(Err(_))) {
            self.settle();
        }
        polled
    }
}

impl AsyncRead for Stream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(cx, buf);
        let has_data = buf.filled().len() > before;
        if polled.is_ready() && !self.served {
            self.served = has_data;
            self.settle();
        }
        if let (Poll::Ready(Err(error)), Some((name, own))) = (&polled, &self.tls)
            && let Some(error) = inner_tls(error)
        {
            // With TLS 1.3 a refused client certificate shows only after the handshake.
            let reason = tls::explain(error, name, own.as_deref());
            with_notes(&self.notes, |notes| notes.broke = Some(reason));
        } else if has_data {
            with_notes(&self.notes, |notes| notes.broke = None);
        }
        polled
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.settle_if_failed(polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.settle_if_failed(polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_flush(cx);
        self.settle_if_failed(polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
