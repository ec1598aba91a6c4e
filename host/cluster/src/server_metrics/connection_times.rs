//! Times each API server from outside. A server's own metrics do not show its pauses or its network path.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_engine::config::Target;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    http_get::{Connection, HeldConnection},
    instance_discovery::{Endpoint, SystemResolver, resolve_endpoints},
    instance_registry::name_with_start_time,
    metrics_request::MetricsClient,
};

const PROBES: usize = 60;
/// Shares no factor with the period of CPU throttling, 100 ms.
const INTERVAL: Duration = Duration::from_millis(47);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the times for a new connection and a trivial request, by instance. Empty if the user is not permitted to identify the instances.
pub async fn connection_times(target: &Target) -> BTreeMap<String, Vec<Duration>> {
    let client = Arc::new(MetricsClient::new(target.clone()));
    let endpoints = resolve_endpoints(target, &SystemResolver)
        .await
        .unwrap_or_default();
    let mut probes = JoinSet::new();
    // The probes follow a schedule. One that started after a response would find a throttled server awake.
    for endpoint in endpoints
        .iter()
        .cycle()
        .take(PROBES)
        .take_while(|_| client.can_probe())
    {
        probes.spawn(timeout(
            TIMEOUT,
            probe(Arc::clone(&client), endpoint.clone()),
        ));
        sleep(INTERVAL).await;
    }
    let mut times = BTreeMap::<_, Vec<_>>::new();
    // The connections stay open until here, so that a balancer that counts connections spreads the probes.
    for (instance, time, _) in probes.join_all().await.into_iter().flatten().flatten() {
        times.entry(instance).or_default().push(time);
    }
    times
}

async fn probe(
    client: Arc<MetricsClient>,
    endpoint: Endpoint,
) -> Option<(String, Duration, HeldConnection)> {
    let start = Instant::now();
    let mut connection = Connection::open(&client.target, &endpoint).await.ok()?;
    let start_time = client.probe_start_time(&mut connection).await.ok()??;
    Some((
        name_with_start_time(&endpoint.name, start_time),
        start.elapsed(),
        connection.hold(),
    ))
}
