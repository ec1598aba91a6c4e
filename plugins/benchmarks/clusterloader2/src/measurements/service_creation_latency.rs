//! `ServiceCreationLatency`: the time until services and ingresses get an address, become reachable, and are deleted.

mod prober;

use kperf_sdk::benchmark::prelude::*;
use workload::tracked_objects::capture;

use self::prober::ServiceProber;
pub(super) use self::prober::declare_prober;
use super::{MINUTE, Selector, expected_objects::ExpectedObjects};
use crate::test_config::decode::Fields;
use crate::{
    execute::{self, Execution, StepError, WaitProgress},
    names::code,
};

/// Indices of the milestones, followed by the index of the first successful probe.
const CREATE: usize = 0;
const ASSIGNED: usize = 1;
const DELETING: usize = 2;
const GONE: usize = 3;
const AVAILABLE: usize = 4;

/// Indices of the captured values.
const TYPE: usize = 0;
const CLUSTER_IPS: usize = 1;
const FIRST_PORT: usize = 2;
const INGRESSES: usize = 3;

/// ClusterLoader2's names for the service types. Load balancers and ingresses get their address asynchronously.
const TYPES: [&str; 4] = ["clusterip", "nodeport", "loadbalancer", "ingress"];

/// The name of each latency, with the indices of its start and its end.
const TRANSITIONS: [(&str, usize, usize); 4] = [
    ("create_to_available", CREATE, AVAILABLE),
    ("create_to_assigned", CREATE, ASSIGNED),
    ("assigned_to_available", ASSIGNED, AVAILABLE),
    ("delete", DELETING, GONE),
];

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        selector: Selector,
        include_ingresses: bool,
        timeout_ns: u64,
    },
    /// Wait until all services are reachable.
    WaitForReady,
    /// Wait until all services are deleted.
    WaitForDeletion,
    Gather,
}

/// Tracks Services and, if requested, Ingresses.
pub(crate) struct ServiceTracker {
    services: execute::TrackerSet,
    ingresses: Option<execute::TrackerSet>,
    /// `None` if commands cannot be executed in the cluster's pods.
    prober: Option<ServiceProber>,
    pub(super) expected: ExpectedObjects,
    timeout_ns: u64,
}

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let start = Self::Start {
            selector: Selector::read(fields)?,
            include_ingresses: fields.boolean("checkIngress")?.unwrap_or(false),
            timeout_ns: fields.duration_ns("waitTimeout")?.unwrap_or(10 * MINUTE),
        };
        Ok(match action {
            "start" => Some(start),
            "waitForReady" => Some(Self::WaitForReady),
            "waitForDeletion" => Some(Self::WaitForDeletion),
            "gather" => Some(Self::Gather),
            _ => None,
        })
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        let milestone = match self {
            Self::Start {
                selector,
                include_ingresses,
                timeout_ns,
            } => {
                let shared = execution.shared;
                let track = |kind: Kind| {
                    let options = |scope| tracker_options(identifier, kind.clone(), scope);
                    execute::TrackerSet::start(selector, &shared.namespaces, options)
                };
                let ingresses = Kind::new("networking.k8s.io/v1", "Ingress");
                return execution.state.services.start(|| {
                    Ok(ServiceTracker {
                        prober: start_prober(&shared.test.image_registry)?,
                        services: track(Kind::new("v1", "Service"))?,
                        ingresses: include_ingresses.then(|| track(ingresses)).transpose()?,
                        expected: ExpectedObjects::new("Service", selector),
                        timeout_ns: *timeout_ns,
                    })
                });
            }
            Self::WaitForReady => AVAILABLE,
            Self::WaitForDeletion => GONE,
            Self::Gather => return gather(identifier, execution),
        };
        let mut tracker = execution.state.services.take()?;
        let timeout_ns = tracker.timeout_ns;
        if milestone == AVAILABLE {
            let sets = || std::iter::once(&tracker.services).chain(&tracker.ingresses);
            let count = || sets().map(execute::TrackerSet::observed_count).sum();
            let expected = &tracker.expected;
            expected
                .wait_for_first(count, timeout_ns, execution)
                .await?;
        }
        let wait = execution.wait(timeout_ns, |_| Ok(tracker.poll_progress(milestone)));
        let result = wait.await;
        execution.state.services.set(tracker);
        result
    }
}

fn start_prober(registry: &str) -> Result<Option<ServiceProber>, Failure> {
    match ServiceProber::start(registry) {
        Err(failure) if failure.code != "interrupted" => {
            let message = format!(
                "ServiceCreationLatency is not measured in full: load balancer address assignment is timed, but reachability is not, because exec in the probe pods failed: {}",
                failure.message
            );
            workload::warn_not_measured("ServiceCreationLatency", &message);
            Ok(None)
        }
        started => started.map(Some),
    }
}

impl ServiceTracker {
    /// Calls `visit` with each object and ClusterLoader2's name for its type.
    fn for_each(&self, mut visit: impl FnMut(&'static str, &ObjectRecord)) {
        self.services.for_each(|service| {
            let spec_type = capture(service, TYPE);
            let spec_type = spec_type.as_str().unwrap_or_default();
            if let Some(service_type) = TYPES
                .iter()
                .find(|service_type| service_type.eq_ignore_ascii_case(spec_type))
            {
                visit(service_type, service);
            }
        });
        if let Some(ingresses) = &self.ingresses {
            ingresses.for_each(|ingress| visit("ingress", ingress));
        }
    }

    /// Probes the services that have an address and have not responded yet, the most overdue first.
    pub(super) fn probe_due_services(&mut self) {
        let Some(mut prober) = self.prober.take_if(ServiceProber::start_poll_if_due) else {
            return;
        };
        prober.collect_results();
        let (mut due, now_ns) = (Vec::new(), run::now_ns());
        self.for_each(|service_type, object| {
            let is_reached = |index: usize| {
                object
                    .timestamps
                    .get(index)
                    .is_some_and(Timestamp::is_reached)
            };
            if let Some(due_ns) = prober.due_ns(&object.uid).filter(|ns| *ns <= now_ns)
                && (is_reached(ASSIGNED) || !is_assigned_later(service_type))
                && !is_reached(GONE)
            {
                due.push((due_ns, service_type, object.clone()));
            }
        });
        due.sort_by_key(|(due_ns, ..)| *due_ns);
        for (_, service_type, object) in due {
            prober.probe(&object.uid, |node| addresses(service_type, &object, node));
        }
        self.prober = Some(prober);
    }

    /// Converts each measured object of a type, together with the time at which it became reachable. Without a prober,
    /// only the types that get their address later are measured.
    fn map_objects<T>(
        &self,
        wanted_type: &str,
        convert: fn(&ObjectRecord, Option<u64>) -> T,
    ) -> Vec<T> {
        let mut converted = Vec::new();
        self.for_each(|service_type, object| {
            if service_type == wanted_type
                && (self.prober.is_some() || is_assigned_later(service_type))
            {
                let prober = self.prober.as_ref();
                let available = prober.and_then(|prober| prober.available_ns.get(&object.uid));
                converted.push(convert(object, available.copied()));
            }
        });
        converted
    }

    /// Returns the timestamps of each object of a type.
    fn timestamps(&self, service_type: &str) -> Vec<Vec<Timestamp>> {
        self.map_objects(service_type, |object, available_ns| {
            [
                &object.timestamps[..],
                &[Timestamp::at(available_ns.unwrap_or(0))],
            ]
            .concat()
        })
    }

    fn poll_progress(&mut self, milestone: usize) -> Option<WaitProgress> {
        self.probe_due_services();
        let (milestone, description) = match (milestone, &self.prober) {
            (AVAILABLE, Some(prober)) => {
                (AVAILABLE, format!("are reachable; {}", prober.last_error))
            }
            (AVAILABLE, None) => (ASSIGNED, "have an address".to_owned()),
            _ => (milestone, "are deleted".to_owned()),
        };
        let services = TYPES
            .map(|service_type| self.timestamps(service_type))
            .concat();
        // A deleted object no longer needs an address.
        let done = services
            .iter()
            .filter(|timestamps| is_reached(timestamps, milestone) || is_reached(timestamps, GONE));
        let (done, total) = (done.count() as u64, services.len() as u64);
        (done < total).then(|| WaitProgress {
            done,
            total,
            reason: format!("{done} of {total} services {description}"),
        })
    }
}

fn gather(identifier: &str, execution: &mut Execution<'_>) -> Result<(), StepError> {
    let mut tracker = execution.state.services.take()?;
    tracker
        .prober
        .iter_mut()
        .for_each(ServiceProber::collect_results);
    let mut has_services = false;
    for service_type in TYPES {
        let received = tracker.timestamps(service_type);
        has_services |= !received.is_empty();
        // Only `create_to_available` applies to a service that has its address from the start.
        let count = if is_assigned_later(service_type) {
            TRANSITIONS.len()
        } else {
            1
        };
        for (name, from, to) in TRANSITIONS.into_iter().take(count) {
            // If services are probed, ClusterLoader2's file has all entries, including empty entries.
            if tracker.prober.is_none() && (to == AVAILABLE || received.is_empty()) {
                continue;
            }
            let labels = execution.distribution_labels("ServiceCreationLatency", identifier);
            // Objects that never reached the first milestone, such as objects that are never deleted, do not count as
            // missing.
            let samples = received.iter().filter_map(|stamps| {
                let start = stamps.get(from).filter(|stamp| stamp.is_reached())?;
                Some((
                    start.received_ns,
                    LatencySample::between(start, stamps.get(to)?, run::now_ns()),
                ))
            });
            let (arrivals_ns, samples): (Vec<_>, Vec<_>) = samples.unzip();
            let samples = tracker.services.samples("services", samples);
            tracking::report_latencies_by_arrival(
                &format!("{name}_{service_type}"),
                &labels,
                &samples,
                &arrivals_ns,
            );
        }
    }
    if !has_services {
        let message = format!("{identifier} is not measured: no load balancers found");
        findings::warning(code::NO_LOAD_BALANCERS, &message);
    }
    Ok(())
}

fn tracker_options(identifier: &str, kind: Kind, scope: Scope) -> TrackerOptions {
    // In the order of `CREATE` and the other indices.
    TrackerOptions::new(identifier, kind, scope)
        .milestone(Milestone::new("create"))
        .milestone(Milestone::new("assigned").when(Check::exists("/status/loadBalancer/ingress/0")))
        .milestone(Milestone::new("deleting").when(Check::exists("/metadata/deletionTimestamp")))
        .milestone(Milestone::new("deleted").on_deletion())
        .capture("/spec/type")
        .capture("/spec/clusterIPs")
        .capture("/spec/ports/0")
        .capture("/status/loadBalancer/ingress")
}

/// Returns the `host:port` addresses to probe, using the first port. `node` is the host for a NodePort.
fn addresses(service_type: &str, object: &ObjectRecord, node: &str) -> Vec<String> {
    let list = |index| {
        capture(object, index)
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    let port = |key: &str| capture(object, FIRST_PORT).get(key).and_then(Value::as_u64);
    let host = |ingress: Value| {
        ingress
            .get("ip")
            .or_else(|| ingress.get("hostname"))
            .cloned()
    };
    let (hosts, port) = match service_type {
        "clusterip" => (list(CLUSTER_IPS), port("port")),
        "nodeport" => (vec![node.into()], port("nodePort")),
        _ => (
            list(INGRESSES).into_iter().filter_map(host).collect(),
            port("port"),
        ),
    };
    let port = port.unwrap_or(80);
    let with_port = |host: &str| match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    };
    let hosts = hosts.iter().filter_map(Value::as_str);
    hosts.map(with_port).collect()
}

fn is_assigned_later(service_type: &str) -> bool {
    matches!(service_type, "loadbalancer" | "ingress")
}

fn is_reached(stamps: &[Timestamp], index: usize) -> bool {
    stamps.get(index).is_some_and(Timestamp::is_reached)
}
