//! Installs the faults of a case, and switches them on and off.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use kperf_control_plane::{ApiServerReplica, Client, Component as Process, ControlPlane};
use kperf_formats::latency_component::Component;
use kperf_tests::fault_injection::{
    AdmissionWebhook, BackgroundLoops, CpuQuota, Delay, DelayTotals, ExpensivePolicy, Slowdown,
    SmallPriorityLevel, TcpProxy,
};
use serde_json::json;

use super::{
    cases::Fault,
    testbed::{NEIGHBOUR, TENANT, Testbed, WRITE_NAMESPACE},
};

/// Concurrent requests of the noisy neighbour: three times the seats of its priority level.
const NEIGHBOUR_CLIENTS: usize = 9;

/// The installed faults of a case. They are initially inactive, and are removed on drop in the order of the fields.
#[derive(Default)]
pub(super) struct PlantedFaults<'a> {
    start_delay: Duration,
    etcd_to_pause: Option<&'a ControlPlane>,
    policy_client: Option<&'a Client>,
    policy: Option<ExpensivePolicy<'a>>,
    neighbour_writes: Option<BackgroundLoops>,
    neighbour: Option<Arc<Client>>,
    delays: Vec<(Component, Slowdown, Delay)>,
    quota: Option<(CpuQuota, f64)>,
    proxy: Option<TcpProxy>,
    replica: Option<ApiServerReplica>,
    webhooks: Vec<AdmissionWebhook<'a>>,
    priority_level: Option<SmallPriorityLevel<'a>>,
}

impl<'a> PlantedFaults<'a> {
    pub(super) fn install(testbed: &'a Testbed, faults: &[Fault]) -> anyhow::Result<Self> {
        let mut planted = Self::default();
        for &fault in faults {
            planted.add(testbed, fault)?;
        }
        Ok(planted)
    }

    fn add(&mut self, testbed: &'a Testbed, fault: Fault) -> anyhow::Result<()> {
        let plane = &testbed.plane;
        match fault {
            Fault::SlowWebhook(kind, delay) => {
                let webhook = AdmissionWebhook::install(plane.client()?, kind, WRITE_NAMESPACE)?;
                self.delays
                    .push((Component::Webhook, webhook.slowdown().clone(), delay));
                self.webhooks.push(webhook);
            }
            Fault::SlowFilter(_, delay) => {
                if let Some(webhook) = &testbed.filter_webhook {
                    self.delays
                        .push((Component::ApiServer, webhook.slowdown().clone(), delay));
                }
            }
            Fault::SlowPolicy => self.policy_client = Some(plane.client()?),
            Fault::PausedEtcd => self.etcd_to_pause = Some(plane),
            Fault::StartsAfter(seconds) => self.start_delay = Duration::from_secs(seconds),
            Fault::SlowEtcd(delay) => {
                self.delays.push((
                    Component::Etcd,
                    testbed.etcd_proxy.slowdown().clone(),
                    delay,
                ));
            }
            Fault::SlowNetwork(delay) => {
                let proxy = self.proxy.insert(TcpProxy::start(vec![plane.port()?])?);
                self.delays
                    .push((Component::Network, proxy.slowdown().clone(), delay));
            }
            Fault::FewSeats => {
                let member = testbed.client_for(TENANT)?;
                let level =
                    SmallPriorityLevel::install(plane.client()?, &[TENANT, NEIGHBOUR], &member)?;
                self.priority_level = Some(level);
            }
            Fault::NoisyNeighbour => {
                self.neighbour = Some(Arc::new(testbed.client_for(NEIGHBOUR)?))
            }
            Fault::CpuQuota(cores) => {
                self.quota = Some((
                    CpuQuota::attach(plane.process_id(Process::ApiServer)?)?,
                    cores,
                ));
            }
            Fault::StarvedReplica(cores) => {
                let replica = self.replica.insert(plane.start_api_server_replica()?);
                self.quota = Some((CpuQuota::attach(replica.process_id())?, cores));
                self.proxy = Some(TcpProxy::start(vec![plane.port()?, replica.port()])?);
            }
        }
        Ok(())
    }

    /// The port of the proxy or load balancer that kperf-host must connect to, if there is one.
    pub(super) fn proxy_port(&self) -> Option<u16> {
        self.proxy.as_ref().map(TcpProxy::port)
    }

    pub(super) fn set_active(&mut self, active: bool) -> anyhow::Result<()> {
        if active {
            thread::sleep(self.start_delay);
        }
        match self.etcd_to_pause {
            Some(plane) if active => plane.pause_etcd()?,
            Some(plane) => plane.resume_etcd()?,
            None => {}
        }
        let policy_client = self.policy_client.filter(|_| active);
        self.policy = policy_client.map(ExpensivePolicy::install).transpose()?;
        for (_, slowdown, delay) in &self.delays {
            slowdown.set(active.then_some(*delay));
        }
        if let Some((quota, cores)) = &self.quota {
            quota.set(active.then_some(*cores))?;
        }
        self.neighbour_writes = self.neighbour.clone().filter(|_| active).map(start_writes);
        Ok(())
    }

    /// Returns the delays that the proxies and webhooks measured.
    pub(super) fn take_injected_delays(&self) -> Vec<(Component, DelayTotals)> {
        self.delays
            .iter()
            .map(|(component, slowdown, _)| (*component, slowdown.take_totals()))
            .collect()
    }
}

impl Drop for PlantedFaults<'_> {
    fn drop(&mut self) {
        // The etcd proxy outlives the case.
        self.set_active(false).ok();
        self.take_injected_delays();
    }
}

/// Patches ConfigMaps in a closed loop. Each client has its own object, so there are no conflicts.
fn start_writes(client: Arc<Client>) -> BackgroundLoops {
    let revision = AtomicU64::new(0);
    BackgroundLoops::start(NEIGHBOUR_CLIENTS, move |index| {
        let path = format!("/api/v1/namespaces/{WRITE_NAMESPACE}/configmaps/cm-{index}");
        let patch =
            json!({"data": {"revision": revision.fetch_add(1, Ordering::Relaxed).to_string()}});
        if !client
            .merge_patch(&path, &patch)
            .is_ok_and(|response| response.status == 200)
        {
            thread::sleep(Duration::from_millis(100));
        }
    })
}
