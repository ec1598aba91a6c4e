//! Chooses the connections of the clients that are added during a phase, and opens more connections if necessary.

use std::rc::Rc;

use crate::{
    config::{DEFAULT_MAX_STREAMS, Growth, Protocol},
    net::connection::Connection,
    shard::event_loop::Assignment,
};

/// The capacity of a shard for further clients.
pub(super) struct ClientGrowth {
    max_clients: usize,
    /// The connections of the pool, followed by those that were opened for this phase.
    connections: Vec<Rc<Connection>>,
    /// Number of connections that belong to the pool.
    pooled: usize,
    /// `None` if no connections are added.
    clients_per_connection: Option<usize>,
}

impl ClientGrowth {
    /// `connections` are those of the initial clients. Returns `None` if the number of clients is fixed.
    pub(super) fn new(assignment: &Assignment, connections: &[Rc<Connection>]) -> Option<Self> {
        let clients_per_connection =
            match (assignment.phase_config.growth, assignment.config.protocol) {
                (Growth::Fixed, _) => return None,
                (_, Protocol::Http1) => Some(1),
                (Growth::Clients, Protocol::Http2) => None,
                (Growth::ClientsAndConnections, Protocol::Http2) => {
                    let limits = connections
                        .iter()
                        .filter_map(|connection| connection.max_streams());
                    Some(limits.min().unwrap_or(DEFAULT_MAX_STREAMS).max(1) as usize)
                }
            };
        Some(Self {
            max_clients: assignment.clients.len(),
            connections: connections.to_vec(),
            pooled: connections.len(),
            clients_per_connection,
        })
    }

    pub(super) fn max_clients(&self) -> usize {
        self.max_clients
    }

    pub(super) fn connection_count(&self) -> usize {
        self.connections.len()
    }

    /// Returns the connection for a new client, or `None` at the limit. Clients share the connections of the pool evenly
    /// until all their streams are taken, and then fill one added connection after another.
    pub(super) fn connection_for(&mut self, client: usize) -> Option<Rc<Connection>> {
        if client >= self.max_clients {
            return None;
        }
        let mut index = client.checked_rem(self.pooled)?;
        if let Some(capacity) = self.clients_per_connection {
            // Open a connection before its first client exists, so that requests seldom wait for a handshake.
            let upcoming_client = (client + capacity / 2).min(self.max_clients - 1);
            if upcoming_client / capacity >= self.connections.len() {
                let added = self.connections.first()?.open_sibling();
                self.connections.push(added);
            }
            if client / capacity >= self.pooled {
                index = client / capacity;
            }
        }
        self.connections.get(index).cloned()
    }

    pub(super) fn adds_connections(&self) -> bool {
        self.clients_per_connection.is_some()
    }

    pub(super) fn added_connections(&self) -> impl Iterator<Item = &Rc<Connection>> {
        self.connections.iter().skip(self.pooled)
    }

    /// Returns an added connection that has a free stream, or will have one after its handshake.
    pub(super) fn find_available(&self) -> Option<&Rc<Connection>> {
        let capacity = self.clients_per_connection?;
        self.added_connections().find(|connection| {
            connection.is_available()
                || !connection.has_socket() && connection.queued_clients() < capacity
        })
    }

    /// Closes the connections that were opened for this phase.
    pub(super) fn close_added_connections(&self) {
        for connection in self.added_connections() {
            connection.set_clients(None);
            connection.close();
        }
    }
}
