//! The byte stream of a connection: a socket, with or without TLS.
//!
//! All connections of a thread read into one buffer. The buffer is large enough for one system call to return many
//! responses, and small enough to stay in the CPU cache.

use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    io, mem,
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{timestamping_socket::TimestampedSocket, tls::TlsSession};
use crate::config;

/// Maximum size of one read.
pub(crate) const MAX_READ_BYTES: usize = 128 << 10;
/// Maximum number of bytes that are encrypted before a write.
const MAX_WRITE_BYTES: usize = 64 << 10;
/// rustls accepts handshake messages of up to 64 KiB, and needs their records until the message is complete.
const MAX_PENDING_BYTES: usize = 128 << 10;

thread_local! {
    static BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; MAX_PENDING_BYTES + MAX_READ_BYTES].into());
    static READS: Cell<Reads> = Cell::default();
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reads {
    pub(crate) total_bytes: u64,
    /// The size of the largest read; `usize::MAX` if a read filled its buffer.
    pub(crate) largest: usize,
}

/// Returns this thread's socket reads since the last call.
pub(crate) fn take_reads() -> Reads {
    READS.take()
}

pub(crate) struct ByteStream {
    socket: TimestampedSocket,
    tls: Option<TlsSession>,
    /// Data that arrived with the handshake, or did not fit into hyper's buffer.
    unread: Vec<u8>,
}

impl ByteStream {
    pub(crate) fn new(socket: TimestampedSocket) -> Self {
        Self {
            socket,
            tls: None,
            unread: Vec::new(),
        }
    }

    /// Performs the TLS handshake. Returns the protocol that the server chose through ALPN.
    pub(crate) async fn start_tls(
        &mut self,
        settings: &config::TlsConfig,
    ) -> io::Result<Option<&[u8]>> {
        self.tls = Some(TlsSession::new(settings)?);
        let mut early = Vec::new();
        loop {
            poll_fn(|cx| self.poll_output(cx)).await?;
            if !self.tls.as_ref().is_some_and(TlsSession::is_handshaking) {
                self.unread = early;
                return Ok(self.tls.as_ref().and_then(TlsSession::alpn_protocol));
            }
            let mut on_data = |data: &[u8]| early.extend_from_slice(data);
            if poll_fn(|cx| self.poll_receive(cx, MAX_READ_BYTES, &mut on_data)).await? == 0 {
                let message = "the server closed the connection during the handshake";
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, message));
            }
        }
    }

    /// Reads at most `limit` bytes, and passes their plaintext to `on_data`. Returns the number of bytes read, which is
    /// 0 if the server has closed the connection. `on_data` must not read from any stream.
    pub(crate) fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        limit: usize,
        on_data: &mut dyn FnMut(&[u8]),
    ) -> Poll<io::Result<usize>> {
        if !self.unread.is_empty() {
            on_data(&self.unread);
            return Poll::Ready(Ok(mem::take(&mut self.unread).len()));
        }
        if let Some(tls) = &self.tls {
            tls.check()?;
            if tls.is_closed {
                return Poll::Ready(Ok(0));
            }
        }
        let received = BUFFER.with_borrow_mut(|buffer| {
            // rustls needs contiguous records, so the read leaves space at the front for the bytes that rustls has not consumed.
            let pending = self.tls.as_ref().map_or(&[][..], |tls| &tls.pending);
            let Some(buffer) = buffer.get_mut(..pending.len() + limit) else {
                let message = "the server's TLS handshake message is too large";
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, message)));
            };
            let (front, spare) = buffer.split_at_mut(pending.len());
            let count = ready!(self.socket.poll_receive(cx, spare))?;
            // After a read that fills the buffer, the socket may hold any amount of further data.
            let available = if count == limit { usize::MAX } else { count };
            let reads = READS.get();
            READS.set(Reads {
                total_bytes: reads.total_bytes + count as u64,
                largest: reads.largest.max(available),
            });
            front.copy_from_slice(pending);
            let (filled, _) = buffer.split_at_mut(pending.len() + count);
            match &mut self.tls {
                Some(tls) => tls.receive(filled, on_data)?,
                None => on_data(filled),
            }
            Poll::Ready(Ok(count))
        });
        match received {
            Poll::Ready(Err(_)) => {
                // The output may contain a TLS alert, which is not worth waiting for.
                let _ = self.poll_output(cx);
                received
            }
            // Without `close_notify`, an HTTP/1.1 body that ends with the connection may be truncated.
            Poll::Ready(Ok(0)) if self.tls.as_ref().is_some_and(|tls| !tls.is_handshaking()) => {
                let message = "the server closed the connection without a TLS close_notify";
                Poll::Ready(Err(io::Error::new(io::ErrorKind::UnexpectedEof, message)))
            }
            _ => received,
        }
    }

    /// Writes the pending TLS records.
    fn poll_output(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(tls) = self.tls.as_mut().filter(|tls| !tls.output.is_empty()) {
            match ready!(Pin::new(&mut self.socket.io).poll_write(cx, &tls.output))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => drop(tls.output.drain(..count)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for ByteStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, capacity) = (self.get_mut(), out.remaining());
        // A read may yield no plaintext, as for part of a TLS record. Returning no data would signal the end of the stream.
        while capacity > 0 && out.remaining() == capacity {
            let mut unread = Vec::new();
            let received =
                ready!(
                    this.poll_receive(cx, capacity.min(MAX_READ_BYTES), &mut |data| {
                        let (fitting, overflow) = data.split_at(data.len().min(out.remaining()));
                        out.put_slice(fitting);
                        unread.extend_from_slice(overflow);
                    })
                );
            this.unread = unread;
            match received {
                // A TLS error recurs on the next read, after the data that preceded it.
                Err(error) if out.remaining() == capacity => return Poll::Ready(Err(error)),
                Ok(0) | Err(_) => break,
                Ok(_) => {}
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ByteStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_output(cx))?;
        let Some(tls) = &mut this.tls else {
            return Pin::new(&mut this.socket.io).poll_write(cx, bytes);
        };
        let (bytes, _) = bytes.split_at(bytes.len().min(MAX_WRITE_BYTES));
        tls.send(bytes)?;
        // The flush that follows waits for the socket.
        let _ = this.poll_output(cx)?;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll_output(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.tls.as_mut().map_or(Ok(()), TlsSession::close)?;
        ready!(this.poll_output(cx))?;
        Pin::new(&mut this.socket.io).poll_shutdown(cx)
    }
}
