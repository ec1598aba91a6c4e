//! Scrapes all replicas of an endpoint.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::{sync::Semaphore, task::JoinSet, time::timeout};

use super::{
    EndpointClient, EndpointSpec, Instance, Round, endpoint_scrape::Scrape,
    process_history::ProcessHistory,
};
use crate::{api::Cluster, server_metrics::ScrapeError};

/// The same as in Prometheus.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);
/// Applies if other replicas wait for the round, so it is shorter than the default interval.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(4);
const MAX_CONCURRENT_SCRAPES: usize = 64;

pub struct EndpointPoller {
    client: EndpointClient,
    first_poll: Option<Instant>,
    histories: BTreeMap<String, ProcessHistory>,
}

impl EndpointPoller {
    pub fn new(cluster: &Cluster, spec: &EndpointSpec) -> Self {
        Self {
            client: EndpointClient::new(cluster, spec),
            first_poll: None,
            histories: BTreeMap::new(),
        }
    }

    /// Makes the next reading count from the start of a new process.
    pub fn forget_process(&mut self) {
        for history in self.histories.values_mut() {
            history.is_replaced = true;
        }
    }

    pub async fn poll(&mut self) -> Round {
        let first_poll = *self.first_poll.get_or_insert_with(Instant::now);
        let replicas = timeout(SCRAPE_TIMEOUT, self.client.instances()).await;
        let replicas = replicas.map_err(|_| "listing the pods timed out")??;
        let limit = match replicas.len() {
            1 => SCRAPE_TIMEOUT,
            _ => REPLICA_TIMEOUT,
        };
        let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_SCRAPES));
        let tasks = replicas.into_iter().map(|replica| {
            let (client, permits) = (self.client.clone(), Arc::clone(&permits));
            async move {
                let _permit = permits.acquire().await;
                let scrape = timeout(limit, Scrape::fetch(&client, &replica)).await;
                let scrape = scrape.unwrap_or_else(|_| {
                    let fallback = client.port_forward_failure(&replica);
                    Err(format!("{}{fallback}", ScrapeError::Timeout(limit)))
                });
                (replica, scrape)
            }
        });
        let scrapes = JoinSet::from_iter(tasks).join_all().await;
        if self.client.skips_pods() && scrapes.iter().any(|(replica, _)| replica.pod.is_some()) {
            // The client has switched to the proxy of the Service.
            return Box::pin(self.poll()).await;
        }
        let mut histories = std::mem::take(&mut self.histories);
        let instances = scrapes.into_iter().map(|(replica, scrape)| {
            let mut history = histories.remove(&replica.name).unwrap_or_default();
            let is_leader = scrape.as_ref().ok().and_then(|scrape| scrape.is_leader);
            let age = scrape.as_ref().ok().and_then(Scrape::process_age);
            let groups = scrape.as_ref().map(|scrape| scrape.groups.clone());
            let groups = groups.unwrap_or_default();
            let mut events = Vec::new();
            let reading = scrape.and_then(|scrape| history.add(scrape, first_poll, &mut events));
            self.histories.insert(replica.name.clone(), history);
            let instance = match replica.pod {
                // The status of a pod has its restarts. A terminating pod may have closed its port.
                Some(pod) if pod.is_terminating || !pod.is_running => {
                    pod.into_instance(Ok(reading.ok()))
                }
                Some(pod) => pod.into_instance(reading.map(Some)),
                None => Instance {
                    events,
                    ..Instance::new(replica.name, reading.map(Some))
                },
            };
            Instance {
                is_leader,
                age,
                groups,
                ..instance
            }
        });
        Ok(instances.collect())
    }
}
