//! The clients of a phase, and the counters that summarise their states.

use std::{collections::VecDeque, mem, rc::Rc, time::Instant};

use super::{
    client_growth::ClientGrowth, connection_rotation::ConnectionRotation, idle_sleep::ReadDelay,
    request_state::ActiveRequest,
};
use crate::{
    net::{
        connection::{Connection, OpenStream},
        in_flight_request::Completion,
    },
    phase_result::Concurrency,
    shard::event_loop::Assignment,
};

/// A client, which sends one request at a time.
pub(super) struct Client {
    pub(super) connection: Rc<Connection>,
    pub(super) request: Option<ActiveRequest>,
    pub(super) state: ClientState,
    /// When the client's last request ended.
    pub(super) idle_since_ns: u64,
}

impl Client {
    fn new(connection: Rc<Connection>) -> Self {
        Self {
            connection,
            request: None,
            state: ClientState::Idle,
            idle_since_ns: 0,
        }
    }
}

/// The state of a client.
#[derive(Default)]
pub(super) enum ClientState {
    /// Waiting for an arrival.
    #[default]
    Idle,
    /// Waiting for a stream, a connection or credentials.
    Queued,
    /// Waiting for the response.
    Sent(OpenStream),
    /// Holding a watch open until its hold duration ends.
    Holding(OpenStream),
    /// Waiting to reopen a watch. The client still has the request that ended.
    AwaitingReopen,
    /// Waiting for the think time before the next step of a workflow. The client already has that request. `sends_step` is
    /// false if the phase ends first.
    Thinking { sends_step: bool },
    /// Waiting for the server's `Retry-After` delay. If the phase ends first, `completion` is recorded.
    AwaitingRetry {
        since: Instant,
        completion: Completion,
    },
}

impl ClientState {
    /// True if only the end of a watch's hold, or of the phase, makes the client idle.
    pub(super) fn is_watching(&self) -> bool {
        matches!(self, Self::Holding(_) | Self::AwaitingReopen)
    }
}

/// All clients of a shard, addressed by index.
///
/// The counters stay correct only if requests are added and removed with [`Self::assign`] and [`Self::take_request`], and states
/// are changed with [`Self::set_state`].
pub(super) struct ClientPool {
    clients: Vec<Client>,
    /// Idle clients, longest-idle first.
    idle: VecDeque<u32>,
    /// Number of clients that are handling a request.
    busy: u32,
    /// Number of clients that are waiting for a response.
    in_flight: u32,
    /// Number of clients that hold a watch open.
    holding: u32,
    /// Number of connections with a request in flight.
    connections_in_use: u32,
    /// Number of requests being handled, for each [`ReadDelay`].
    by_read_delay: [u32; 3],
    /// The highest value of `busy` so far.
    peak_busy: u32,
    /// `None` if the number of clients is fixed.
    growth: Option<ClientGrowth>,
    /// The connections that outlast the phase.
    pooled: Vec<Rc<Connection>>,
    /// `None` if each client stays on its connection.
    rotation: Option<ConnectionRotation>,
}

impl ClientPool {
    /// Creates one idle client for each entry of `connections`. If `rotates` is true, the arrivals take turns on the
    /// `pooled` connections.
    pub(super) fn new(
        assignment: &Assignment,
        connections: Vec<Rc<Connection>>,
        pooled: Vec<Rc<Connection>>,
        rotates: bool,
    ) -> Self {
        let growth = ClientGrowth::new(assignment, &connections);
        let clients: Vec<Client> = connections.into_iter().map(Client::new).collect();
        Self {
            idle: (0..clients.len() as u32).collect(),
            clients,
            busy: 0,
            in_flight: 0,
            holding: 0,
            connections_in_use: 0,
            by_read_delay: [0; 3],
            peak_busy: 0,
            growth,
            rotation: rotates.then(|| ConnectionRotation::new(pooled.clone())),
            pooled,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.clients.len()
    }

    pub(super) fn get(&self, index: u32) -> Option<&Client> {
        self.clients.get(index as usize)
    }

    pub(super) fn get_mut(&mut self, index: u32) -> Option<&mut Client> {
        self.clients.get_mut(index as usize)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Client> {
        self.clients.iter()
    }

    pub(super) fn busy(&self) -> u32 {
        self.busy
    }

    pub(super) fn in_flight(&self) -> u32 {
        self.in_flight
    }

    pub(super) fn connections_in_use(&self) -> u32 {
        self.connections_in_use
    }

    /// Number of clients that are idle, or can be added.
    pub(super) fn idle_count(&self) -> usize {
        let max_clients = self.growth.as_ref().map_or(0, ClientGrowth::max_clients);
        self.idle.len() + max_clients.saturating_sub(self.clients.len())
    }

    /// The client that has been idle for the longest time.
    pub(super) fn peek_idle(&self) -> Option<u32> {
        self.idle.front().copied()
    }

    /// Removes the client that [`Self::peek_idle`] returns from the idle queue. A pool that may grow adds a client when
    /// its last idle client is taken, so the next arrival never waits for a client.
    pub(super) fn pop_idle(&mut self) {
        self.idle.pop_front();
        if self.idle.is_empty()
            && let Some(growth) = &mut self.growth
            && let Some(connection) = growth.connection_for(self.clients.len())
        {
            self.idle.push_back(self.clients.len() as u32);
            self.clients.push(Client::new(connection));
        }
    }

    /// The connection of the next arrival; `None` if no client is idle.
    pub(super) fn next_connection(&self) -> Option<&Rc<Connection>> {
        let client = self.get(self.peek_idle()?)?;
        match &self.rotation {
            Some(rotation) => rotation.peek(),
            None => Some(&client.connection),
        }
    }

    /// Moves an idle client to the connection whose turn it is.
    pub(super) fn rotate(&mut self, index: u32) {
        if let Some(rotation) = &mut self.rotation
            && let Some(client) = self.clients.get_mut(index as usize)
            && let Some(connection) = rotation.peek()
        {
            client.connection = Rc::clone(connection);
            rotation.advance();
        }
    }

    /// Moves a queued client from a connection at its stream limit to another connection.
    ///
    /// If the connection is slow, the client stays and waits for it. That exception does not apply if connections are
    /// added on demand, as in client-go.
    #[cold]
    pub(super) fn overflow(&mut self, index: u32) {
        let client = self.clients.get_mut(index as usize);
        let Some((rotation, client)) = self.rotation.as_ref().zip(client) else {
            return;
        };
        let growth = self
            .growth
            .as_ref()
            .filter(|growth| growth.adds_connections());
        if !client.connection.is_at_stream_limit()
            || growth.is_none() && rotation.is_slow(&client.connection, self.in_flight)
        {
            return;
        }
        if let Some(other) = rotation
            .find_available()
            .or_else(|| growth?.find_available())
        {
            client.connection = Rc::clone(other);
        }
    }

    /// Replaces the sockets that have an earlier client certificate.
    pub(super) fn replace_outdated_connections(&self) {
        let added = self.growth.iter().flat_map(ClientGrowth::added_connections);
        for connection in self.pooled.iter().chain(added) {
            connection.replace_if_outdated();
        }
    }

    /// Closes the connections that were added during the phase, and returns the concurrency that the phase needed.
    pub(super) fn release_connections(&self) -> Concurrency {
        let growth = self.growth.as_ref();
        if let Some(growth) = growth {
            growth.close_added_connections();
        }
        Concurrency {
            clients: self.peak_busy,
            connections: growth.map_or(0, ClientGrowth::connection_count) as u32,
        }
    }

    pub(super) fn push_idle(&mut self, index: u32) {
        self.idle.push_back(index);
    }

    /// Assigns a request to a client that has none.
    pub(super) fn assign(&mut self, index: u32, request: ActiveRequest) {
        if let Some(client) = self.clients.get_mut(index as usize) {
            let request = client.request.insert(request);
            self.by_read_delay[request.read_delay as usize] += 1;
            self.busy += 1;
            self.peak_busy = self.peak_busy.max(self.busy);
        }
    }

    /// Removes a finished request from its client.
    pub(super) fn take_request(&mut self, index: u32) -> Option<ActiveRequest> {
        let request = self.get_mut(index)?.request.take()?;
        self.busy -= 1;
        self.by_read_delay[request.read_delay as usize] -= 1;
        Some(request)
    }

    pub(super) fn set_idle_since(&mut self, index: u32, at_ns: u64) {
        if let Some(client) = self.get_mut(index) {
            client.idle_since_ns = at_ns;
        }
    }

    /// Sets the state of a client and returns the previous state, or `None` if the client does not exist.
    pub(super) fn set_state(&mut self, index: u32, state: ClientState) -> Option<ClientState> {
        let client = self.clients.get_mut(index as usize)?;
        let is_in_flight = |state: &ClientState| u32::from(matches!(state, ClientState::Sent(_)));
        let added = is_in_flight(&state);
        let previous = mem::replace(&mut client.state, state);
        let is_holding = |state: &ClientState| u32::from(matches!(state, ClientState::Holding(_)));
        self.holding = self.holding + is_holding(&client.state) - is_holding(&previous);
        let removed = is_in_flight(&previous);
        self.in_flight = self.in_flight + added - removed;
        let on_connection = &client.connection.in_flight;
        let was_in_use = on_connection.replace(on_connection.get() + added - removed) > 0;
        self.connections_in_use += u32::from(on_connection.get() > 0);
        self.connections_in_use -= u32::from(was_in_use);
        Some(previous)
    }

    pub(super) fn holds_only_watches(&self) -> bool {
        self.holding > 0 && self.holding == self.busy
    }

    /// True if every current request is in flight, is alone on its connection, and tolerates a read delay of at least
    /// `min_delay`.
    pub(super) fn can_delay_reads(&self, min_delay: ReadDelay) -> bool {
        self.in_flight == self.busy
            && self.connections_in_use == self.busy
            && self.by_read_delay[..min_delay as usize]
                .iter()
                .all(|count| *count == 0)
    }
}
