//! A TCP proxy that delays responses, and balances connections across its backends.

use std::{
    io::{self, Read as _, Write as _},
    net::{Ipv4Addr, Shutdown, TcpStream},
    sync::mpsc,
    thread,
};

use super::{Slowdown, tcp_server::TcpServer};

const CHUNK_BYTES: usize = 16 * 1024;

/// A proxy for servers on loopback.
///
/// Only the bytes from a backend to its client are delayed, so a constant delay is added once per round trip.
#[derive(Debug)]
pub struct TcpProxy {
    server: TcpServer,
    slowdown: Slowdown,
}

impl TcpProxy {
    /// Starts a proxy that assigns connections to the `backends` (ports) round-robin.
    pub fn start(backends: Vec<u16>) -> io::Result<Self> {
        let slowdown = Slowdown::default();
        let server = TcpServer::start({
            let slowdown = slowdown.clone();
            move |client, index| {
                let port = backends
                    .iter()
                    .cycle()
                    .nth(index)
                    .ok_or(io::ErrorKind::NotFound)?;
                let backend = TcpStream::connect((Ipv4Addr::LOCALHOST, *port))?;
                backend.set_nodelay(true)?;
                forward(&client, &backend, &slowdown);
                Ok(())
            }
        })?;
        Ok(Self { server, slowdown })
    }

    #[must_use]
    pub fn port(&self) -> u16 {
        self.server.port()
    }

    #[must_use]
    pub fn accepted_connections(&self) -> usize {
        self.server.accepted_connections()
    }

    /// The delay of responses. All connections share a throughput, which is in bytes per second.
    #[must_use]
    pub fn slowdown(&self) -> &Slowdown {
        &self.slowdown
    }
}

/// Forwards both directions until the connection closes. Responses are read and written by separate threads, so that
/// the delays of consecutive chunks overlap, as on a long link.
fn forward(mut client: &TcpStream, mut backend: &TcpStream, slowdown: &Slowdown) {
    let (sender, chunks) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(move || {
            io::copy(&mut client, &mut backend).ok();
            backend.shutdown(Shutdown::Write).ok();
        });
        scope.spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let Ok(length @ 1..) = backend.read(&mut buffer) {
                let chunk = (slowdown.schedule(length), buffer[..length].to_vec());
                if sender.send(chunk).is_err() {
                    break;
                }
            }
        });
        for (hold, bytes) in chunks {
            if let Some(hold) = hold {
                slowdown.wait(hold);
            }
            if client.write_all(&bytes).is_err() {
                break;
            }
        }
        client.shutdown(Shutdown::Both).ok();
        backend.shutdown(Shutdown::Both).ok();
    });
}
