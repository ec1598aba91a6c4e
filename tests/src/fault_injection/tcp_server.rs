//! A TCP server on loopback with one thread per connection.

use std::{
    io,
    net::{Ipv4Addr, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
};

/// Accepts connections until it is dropped. Open connections last until their peers close them.
#[derive(Debug)]
pub struct TcpServer {
    port: u16,
    stopped: Arc<AtomicBool>,
    accepted: Arc<AtomicUsize>,
}

impl TcpServer {
    /// Listens on a free port. `serve` receives each connection and its sequence number; an error closes the connection.
    pub fn start(
        serve: impl Fn(TcpStream, usize) -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let server = Self {
            port: listener.local_addr()?.port(),
            stopped: Arc::default(),
            accepted: Arc::default(),
        };
        let (serve, stopped) = (Arc::new(serve), Arc::clone(&server.stopped));
        let accepted = Arc::clone(&server.accepted);
        thread::spawn(move || {
            let connections = listener
                .incoming()
                .take_while(|_| !stopped.load(Ordering::SeqCst));
            for stream in connections.flatten() {
                let index = accepted.fetch_add(1, Ordering::SeqCst);
                let serve = Arc::clone(&serve);
                thread::spawn(move || {
                    stream.set_nodelay(true)?;
                    serve(stream, index)
                });
            }
        });
        Ok(server)
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn accepted_connections(&self) -> usize {
        self.accepted.load(Ordering::SeqCst)
    }
}

impl Drop for TcpServer {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::SeqCst);
        // Wake the thread that is blocked in `accept`.
        TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).ok();
    }
}
