//! The components of a latency breakdown, and the report metrics that hold it.

/// A part of a request's response time. The components of a request add up to its response time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Component {
    /// Waiting in the load generator for a client, a stream or the CPU.
    Client,
    /// The network, TLS, proxies and load balancers.
    Network,
    /// Waiting in API Priority and Fairness queues.
    ApfQueue,
    /// Admission and conversion webhooks.
    Webhook,
    /// Storage requests.
    Etcd,
    /// The API server's own work, and its wait for a CPU.
    ApiServer,
    /// Time whose server metrics are missing or ambiguous.
    Unattributed,
}

impl Component {
    /// All components, in display order.
    pub const ALL: [Self; 7] = [
        Self::Client,
        Self::Network,
        Self::ApfQueue,
        Self::Webhook,
        Self::Etcd,
        Self::ApiServer,
        Self::Unattributed,
    ];

    /// Returns the value of the `component` label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Network => "network",
            Self::ApfQueue => "apf_queue",
            Self::Webhook => "webhook",
            Self::Etcd => "etcd",
            Self::ApiServer => "apiserver",
            Self::Unattributed => "unattributed",
        }
    }

    /// Parses the value of a `component` label.
    pub fn parse(label: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|component| component.as_str() == label)
    }

    /// Returns the name to use in text for humans.
    pub fn title(self) -> &'static str {
        match self {
            Self::ApfQueue => "APF queue",
            Self::ApiServer => "API server",
            _ => self.as_str(),
        }
    }
}
