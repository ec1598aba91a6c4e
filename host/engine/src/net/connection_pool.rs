//! The connection pool of a shard. Client `i` starts on connection `i % conns`; with HTTP/1.1, each client has its own
//! connection.

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use http::uri::{Authority, PathAndQuery, Scheme};
use tokio::task::JoinSet;

use super::{
    connection::{Connection, ConnectionCounters},
    dial::Dialer,
    error::{ConnectError, ConnectStage},
    http2::Origin,
    in_flight_request::Clients,
};
use crate::{
    config::{EngineConfig, Protocol, Target},
    phase_result::SlowestDial,
};

/// Maximum number of concurrent handshakes per shard. Further handshakes would only compete for the shard's core.
const MAX_CONCURRENT_DIALS: usize = 16;
/// A pool without any connection stops dialling after this many failures.
const MAX_INITIAL_FAILURES: usize = 3;

pub(crate) struct ConnectionPool {
    dialer: Rc<Dialer>,
    conns: u32,
    origin: Origin,
    pub(crate) counters: Rc<ConnectionCounters>,
    /// Keyed by connection index; with HTTP/1.1, by client index.
    connections: RefCell<BTreeMap<u32, Rc<Connection>>>,
}

impl ConnectionPool {
    /// Opens a pool with the connections in `indices`, and returns it with the connect time of each connection.
    pub(crate) async fn open(
        target: Arc<Target>,
        config: &EngineConfig,
        indices: &[u32],
    ) -> Result<(Self, Vec<Duration>), ConnectError> {
        let invalid =
            |message: String| ConnectError::other(target.url(), ConnectStage::Resolve, message);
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
            counters: Rc::default(),
            connections: RefCell::default(),
        };
        let connect_times = pool.dial(indices).await?;
        Ok((pool, connect_times))
    }

    /// Opens connections concurrently. A load balancer may still route to a server that has just failed, so a failed dial is
    /// repeated.
    async fn dial(&self, indices: &[u32]) -> Result<Vec<Duration>, ConnectError> {
        let mut pending = VecDeque::from_iter(indices.iter().copied());
        let (mut failures, mut last_error) = (0, None);
        let mut running = JoinSet::new();
        let mut connect_times = Vec::with_capacity(indices.len());
        loop {
            let may_be_reachable = failures < MAX_INITIAL_FAILURES
                && last_error
                    .as_ref()
                    .is_none_or(ConnectError::may_affect_one_server);
            // One open connection proves that the server is reachable, whatever has failed.
            while running.len() < MAX_CONCURRENT_DIALS
                && (may_be_reachable || !self.connections.borrow().is_empty())
                && let Some(index) = pending.pop_front()
            {
                let open = Connection::open(Rc::clone(&self.dialer), Rc::clone(&self.counters));
                running.spawn_local(async move { (index, open.await) });
            }
            match running.join_next().await {
                None => {
                    // Pending connections remain only if dialling has stopped after failures.
                    return last_error
                        .filter(|_| !pending.is_empty())
                        .map_or(Ok(connect_times), Err);
                }
                // The retries share one budget, of one retry per connection. Beyond it, the next arm returns the error.
                Some(Ok((index, Err(error))))
                    if failures < indices.len().max(MAX_INITIAL_FAILURES) =>
                {
                    last_error = Some(error);
                    failures += 1;
                    pending.push_back(index);
                }
                Some(Ok((index, opened))) => {
                    let (connection, connect_time) = opened?;
                    self.connections.borrow_mut().insert(index, connection);
                    connect_times.push(connect_time);
                }
                Some(Err(error)) => {
                    let message = format!("a dial task panicked: {error}");
                    return Err(ConnectError::other(
                        self.target().url(),
                        ConnectStage::Dial,
                        message,
                    ));
                }
            }
        }
    }

    /// Returns the connection of each client. With HTTP/1.1, missing connections are opened first.
    pub(crate) async fn connections_for(
        &self,
        clients: &[u32],
    ) -> Result<Vec<Rc<Connection>>, ConnectError> {
        let connection_index = |client: u32| match self.dialer.protocol() {
            Protocol::Http1 => client,
            Protocol::Http2 => client % self.conns,
        };
        let mut missing: Vec<u32> = clients
            .iter()
            .map(|&client| connection_index(client))
            .collect();
        missing.retain(|index| !self.connections.borrow().contains_key(index));
        self.dial(&missing).await?;
        let connections = self.connections.borrow();
        let lookup = |&client| connections.get(&connection_index(client)).map(Rc::clone);
        Ok(clients.iter().filter_map(lookup).collect())
    }

    pub(crate) fn connections(&self) -> Vec<Rc<Connection>> {
        self.connections.borrow().values().cloned().collect()
    }

    /// Returns the slowest dial since the previous call.
    pub(crate) fn take_slowest_dial(&self) -> SlowestDial {
        self.dialer.slowest.take()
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
        connections
            .values()
            .any(|connection| connection.has_socket())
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
    pub(crate) fn active_connections(&self, clients: usize) -> u32 {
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
