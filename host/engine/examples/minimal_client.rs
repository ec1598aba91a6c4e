//! A closed-loop client that makes the system calls and TLS calls of the load engine, and does almost nothing else.
//! `compare cost` measures it next to kperf-host, to show how much of the cost is left to optimise.
//!
//! The client repeats one encoded request, and reads only the frame headers of the responses. It has no async runtime,
//! plugin, deadlines or histograms. It sleeps before each read as the engine does, but runs no trials.
//!
//! ```text
//! cargo build --release --workspace --features kperf-engine/minimal-client --example minimal_client
//! target/release/compare cost --minimal target/release/examples/minimal_client
//! ```

use std::{
    env,
    error::Error,
    io::{IoSliceMut, Write as _},
    os::fd::AsRawFd as _,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use http::Uri;
use kperf_engine::config;
use mio::{Events, Interest, Poll, Token, net::TcpStream};
use nix::{
    errno::Errno,
    sys::socket::{MsgFlags, recvmsg, setsockopt, sockopt::ReceiveTimestampns},
};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, pem::PemObject as _};

#[path = "../src/net"]
#[expect(dead_code, reason = "this client needs only a part of the module")]
mod net {
    pub(crate) mod tls;
}

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const FRAME_HEADER_BYTES: usize = 9;
const REFILL_BYTES: u32 = 1 << 29;
const MAX_READ_BYTES: usize = 128 << 10;
const MAX_PAUSE: Duration = Duration::from_micros(200);

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [url, ca_file, requests, connections, streams] = args.as_slice() else {
        return Err("usage: minimal_client URL CA_FILE REQUESTS CONNECTIONS STREAMS".into());
    };
    let (uri, requests, streams): (Uri, u32, u32) =
        (url.parse()?, requests.parse()?, streams.parse()?);
    let address = uri.authority().ok_or("the URL has no host")?.as_str();
    let (tls, request) = (tls_config(&uri, ca_file)?, header_block(&uri, address)?);
    let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(1024));
    let mut pool = Vec::new();
    for index in 0..connections.parse()? {
        let mut connection = Connection::open(address, &tls)?;
        poll.registry()
            .register(&mut connection.socket, Token(index), Interest::READABLE)?;
        pool.push(connection);
    }
    nix::sys::prctl::set_timerslack(1_000)?;
    let mut buffer = vec![0; 2 * MAX_READ_BYTES];
    let (start, mut sent, mut finished) = (Instant::now(), 0, 0);
    // The engine sleeps for 1/8 of the latency of fast responses, which is about 1/9 of the mean.
    let pause_divisor = if streams > 1 { 9 } else { 16 };
    while finished < requests {
        if finished > 0 {
            // Little's law.
            let mean_latency = start.elapsed() * (sent - finished) / finished;
            thread::sleep(MAX_PAUSE.min(mean_latency / pause_divisor));
        }
        poll.poll(&mut events, Some(Duration::from_secs(10)))?;
        if events.is_empty() {
            return Err("timed out waiting for the server".into());
        }
        for event in &events {
            let connection = &mut pool[event.token().0];
            let in_flight = connection.http2.in_flight;
            connection.read(&mut buffer)?;
            finished += in_flight - connection.http2.in_flight;
            while connection.http2.in_flight < streams && sent < requests {
                connection.http2.open_stream(&request);
                sent += 1;
            }
            connection.write()?;
        }
    }
    Ok(())
}

fn tls_config(uri: &Uri, ca_file: &str) -> Result<config::TlsConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca_file)?)?;
    let mut config = ClientConfig::builder_with_provider(Arc::new(config::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config::TlsConfig {
        config: Arc::new(config),
        server_name: uri.host().unwrap_or_default().to_owned().try_into()?,
        is_verified: true,
    })
}

/// The engine's request headers, as HPACK literals with names from the static table.
fn header_block(uri: &Uri, authority: &str) -> Result<Vec<u8>> {
    // `:method: GET` and `:scheme: https`.
    let mut block = vec![0x82, 0x87];
    let path = uri.path_and_query().ok_or("the URL has no path")?;
    let fields: [(&[u8], &str); 5] = [
        (&[1], authority),
        (&[4], path.as_str()),
        (&[15, 4], "application/json, */*"),
        (&[15, 43], "kperf-host/0.1.0 (linux/x86_64)"),
        (&[15, 1], "gzip"),
    ];
    for (name, value) in fields {
        if value.len() >= 127 {
            return Err("the URL is too long".into());
        }
        block.extend([name, &[value.len() as u8], value.as_bytes()].concat());
    }
    Ok(block)
}

struct Connection {
    socket: TcpStream,
    tls: net::tls::TlsSession,
    http2: Http2,
    timestamp: Vec<u8>,
}

impl Connection {
    fn open(address: &str, tls: &config::TlsConfig) -> Result<Self> {
        let socket = std::net::TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_nonblocking(true)?;
        setsockopt(&socket, ReceiveTimestampns, &true)?;
        let mut connection = Self {
            socket: TcpStream::from_std(socket),
            tls: net::tls::TlsSession::new(tls)?,
            http2: Http2::new(),
            timestamp: nix::cmsg_space!(nix::sys::time::TimeSpec),
        };
        connection.write()?;
        Ok(connection)
    }

    fn read(&mut self, buffer: &mut [u8]) -> Result<()> {
        loop {
            let pending = self.tls.pending.len();
            buffer[..pending].copy_from_slice(&self.tls.pending);
            let mut parts = [IoSliceMut::new(&mut buffer[pending..][..MAX_READ_BYTES])];
            let (fd, control) = (self.socket.as_raw_fd(), &mut self.timestamp[..]);
            let count = match recvmsg::<()>(fd, &mut parts, Some(control), MsgFlags::empty()) {
                Err(Errno::EAGAIN) => return Ok(()),
                message => message?.bytes,
            };
            if count == 0 {
                return Err("the server closed the connection".into());
            }
            let mut on_data = |data: &[u8]| self.http2.receive(data);
            self.tls
                .receive(&mut buffer[..pending + count], &mut on_data)?;
            if count < MAX_READ_BYTES {
                return Ok(());
            }
        }
    }

    /// The requests are small, so the socket's buffer always has space.
    fn write(&mut self) -> Result<()> {
        if !self.tls.is_handshaking() && !self.http2.output.is_empty() {
            self.tls.send(&self.http2.output)?;
            self.http2.output.clear();
        }
        self.socket.write_all(&self.tls.output)?;
        self.tls.output.clear();
        Ok(())
    }
}

#[derive(Default)]
struct Http2 {
    output: Vec<u8>,
    opened: u32,
    in_flight: u32,
    /// The header of the current frame, as far as it has arrived.
    header: Vec<u8>,
    payload_bytes_read: usize,
    used_window_bytes: u32,
}

impl Http2 {
    fn new() -> Self {
        let mut http2 = Self::default();
        http2.output.extend(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        // No dynamic table, and the largest stream window.
        http2.put(SETTINGS, 0, 0, b"\0\x01\0\0\0\0\0\x04\x7f\xff\xff\xff");
        http2.put(WINDOW_UPDATE, 0, 0, &(2 * REFILL_BYTES).to_be_bytes());
        http2
    }

    fn put(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let [_, length @ ..] = (payload.len() as u32).to_be_bytes();
        self.output.extend(length);
        self.output.extend([kind, flags]);
        self.output.extend(stream.to_be_bytes());
        self.output.extend(payload);
    }

    fn open_stream(&mut self, request: &[u8]) {
        let stream = 2 * self.opened + 1;
        self.put(HEADERS, END_HEADERS | END_STREAM, stream, request);
        self.opened += 1;
        self.in_flight += 1;
    }

    fn receive(&mut self, mut bytes: &[u8]) {
        loop {
            let missing = FRAME_HEADER_BYTES - self.header.len();
            let (start, payload) = bytes.split_at(missing.min(bytes.len()));
            self.header.extend(start);
            let &[high, middle, low, kind, flags, _, _, _, _] = self.header.as_slice() else {
                return;
            };
            let length = u32::from_be_bytes([0, high, middle, low]);
            let Some(rest) = payload.get(length as usize - self.payload_bytes_read..) else {
                self.payload_bytes_read += payload.len();
                return;
            };
            (bytes, self.payload_bytes_read) = (rest, 0);
            self.header.clear();
            self.on_frame(kind, flags, length);
        }
    }

    fn on_frame(&mut self, kind: u8, flags: u8, length: u32) {
        if kind == SETTINGS && flags & ACK == 0 {
            self.put(SETTINGS, ACK, 0, &[]);
        } else if kind == DATA {
            self.in_flight -= u32::from(flags & END_STREAM);
            self.used_window_bytes += length;
            if self.used_window_bytes >= REFILL_BYTES {
                self.used_window_bytes -= REFILL_BYTES;
                self.put(WINDOW_UPDATE, 0, 0, &REFILL_BYTES.to_be_bytes());
            }
        }
    }
}
