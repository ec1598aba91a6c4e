//! The connection pool of a shard. Client `i` uses connection `i % conns`; with HTTP/1.1, each client has its own
//! connection.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, sync::Arc, time::Duration};

use http::uri::{Authority, PathAndQuery, Scheme};
use tokio::task::JoinSet;

use super::{
    connection::{Connection, ConnectionCounts},
    dial::Dialer,
    exchange::Clients,
    http2::Origin,
    lost::{ConnectError, Stage},
};
use crate::plan::{EngineConfig, Protocol, Target};

/// Maximum number of concurrent handshakes per shard. Further handshakes would only compete for the shard's core.
const CONCURRENT_DIALS: usize = 16;

pub(crate) struct Pool {
    dialer: Rc<Dialer>,
    conns: u32,
    origin: Origin,
    pub(crate) counts: Rc<ConnectionCounts>,
    /// Keyed by connection index; with HTTP/1.1, by client index.
    connections: RefCell<BTreeMap<u32, Rc<Connection>>>,
}

impl Pool {
    /// Opens a pool with the connections in `indices`, and returns it with the connect time of each connection.
    pub(crate) async fn open(
        target: Arc<Target>,
        config: &EngineConfig,
        numbers: &[u32],
    ) -> Result<(Self, Vec<Duration>), ConnectError> {
        let invalid = |what: String| ConnectError::other(target.url(), Stage::Resolve, what);
        let (scheme, default_port) = match target.tls {
            Some(_) => (Scheme::HTTPS, 443),
            None => (Scheme::HTTP, 80),
        };
        // As in Go's HTTP client, the scheme's default port is omitted.
        let authority = if target.port == default_port {
            target.bracketed_host()
        } else {
            format!("{}:{}", target.bracketed_host(), target.port)
        };
        let origin = Origin {
            scheme,
            authority: Authority::try_from(authority.as_str())
                .map_err(|error| invalid(format!("invalid host {authority:?}: {error}")))?,
        };
        if !target.path_prefix.is_empty() {
            PathAndQuery::try_from(target.path_prefix.as_str()).map_err(|error| {
                invalid(format!(
                    "invalid path prefix {:?}: {error}",
                    target.path_prefix
                ))
            })?;
        }
        let pool = Self {
            dialer: Rc::new(Dialer::new(target, config)),
            conns: config.conns.max(1),
            origin,
            counts: Rc::default(),
            connections: RefCell::default(),
        };
        let took = pool.dial(numbers).await?;
        Ok((pool, took))
    }

    /// Opens connections concurrently. Stops at the first error.
    async fn dial(&self, numbers: &[u32]) -> Result<Vec<Duration>, ConnectError> {
        let mut left = numbers.iter().copied();
        let mut running = JoinSet::new();
        let mut took = Vec::with_capacity(numbers.len());
        loop {
            while running.len() < CONCURRENT_DIALS
                && let Some(number) = left.next()
            {
                let open = Connection::open(Rc::clone(&self.dialer), Rc::clone(&self.counts));
                running.spawn_local(async move { (number, open.await) });
            }
            match running.join_next().await {
                None => return Ok(took),
                Some(Ok((number, opened))) => {
                    let (connection, time) = opened?;
                    self.connections.borrow_mut().insert(number, connection);
                    took.push(time);
                }
                Some(Err(error)) => {
                    let why = format!("a dial task panicked: {error}");
                    return Err(ConnectError::other(self.target().url(), Stage::Dial, why));
                }
            }
        }
    }

    /// Returns the connection of each client. With HTTP/1.1, missing connections are opened first.
    pub(crate) async fn connections_of(
        &self,
        clients: &[u32],
    ) -> Result<Vec<Rc<Connection>>, ConnectError> {
        let number = |client: u32| match self.dialer.protocol() {
            Protocol::Http1 => client,
            Protocol::Http2 => client % self.conns,
        };
        let mut missing: Vec<u32> = clients.iter().map(|&client| number(client)).collect();
        missing.retain(|number| !self.connections.borrow().contains_key(number));
        self.dial(&missing).await?;
        let connections = self.connections.borrow();
        let of = |&client| connections.get(&number(client)).map(Rc::clone);
        Ok(clients.iter().filter_map(of).collect())
    }

    /// Sets the receiver of the connections' events; `None` between phases.
    pub(crate) fn set_clients(&self, clients: Option<Rc<dyn Clients>>) {
        for connection in self.connections.borrow().values() {
            connection.set_clients(clients.clone());
        }
    }

    /// True if at least one connection has a socket.
    pub(crate) fn is_connected(&self) -> bool {
        let connections = self.connections.borrow();
        connections.values().any(|one| one.has_socket())
    }

    /// The lowest concurrent stream limit among the connections; `None` for HTTP/1.1.
    pub(crate) fn max_streams(&self) -> Option<u32> {
        let connections = self.connections.borrow();
        connections
            .values()
            .filter_map(|connection| connection.max_streams())
            .min()
    }

    /// Number of connections that `clients` clients use.
    pub(crate) fn used_by(&self, clients: usize) -> u32 {
        clients.min(self.connections.borrow().len()) as u32
    }

    pub(crate) fn origin(&self) -> &Origin {
        &self.origin
    }

    pub(crate) fn target(&self) -> &Target {
        self.dialer.target()
    }

    pub(crate) fn close(&self) {
        for connection in self.connections.borrow().values() {
            connection.close();
        }
    }
}
