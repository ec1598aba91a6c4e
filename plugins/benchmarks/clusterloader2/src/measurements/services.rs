//! `ServiceCreationLatency`: the time until services and ingresses get an address, become reachable, and are deleted.

mod callers;

use kperf_sdk::benchmark::prelude::*;
use workload::tracked::capture;

use self::callers::Callers;
use super::{MINUTE, Selector, times};
use crate::cl2::decode::Fields;
use crate::execute::{self, Execution, Left, Trouble};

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
        has_ingresses: bool,
        timeout_ns: u64,
    },
    /// Wait until all services are reachable.
    WaitForReady,
    /// Wait until all services are deleted.
    WaitForDeletion,
    Gather,
}

/// Tracks Services and, if requested, Ingresses.
pub(crate) struct Followed {
    services: execute::Followed,
    ingresses: Option<execute::Followed>,
    /// `None` if commands cannot be executed in the cluster's pods.
    callers: Option<Callers>,
    timeout_ns: u64,
}

impl Task {
    pub(super) fn read(verb: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let start = Self::Start {
            selector: Selector::read(fields)?,
            has_ingresses: fields.boolean("checkIngress")?.unwrap_or(false),
            timeout_ns: fields.duration_ns("waitTimeout")?.unwrap_or(10 * MINUTE),
        };
        Ok(match verb {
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
    ) -> Result<(), Trouble> {
        let wanted = match self {
            Self::Start {
                selector,
                has_ingresses,
                timeout_ns,
            } => {
                let shared = execution.shared;
                let follow = |kind: Kind| {
                    let options = |scope| options(identifier, kind.clone(), scope);
                    execute::Followed::start(selector, &shared.namespaces, options)
                };
                let ingresses = Kind::new("networking.k8s.io/v1", "Ingress");
                return execution.started.services.start(|| {
                    Ok(Followed {
                        callers: start_callers(&shared.test.image_registry)?,
                        services: follow(Kind::new("v1", "Service"))?,
                        ingresses: has_ingresses.then(|| follow(ingresses)).transpose()?,
                        timeout_ns: *timeout_ns,
                    })
                });
            }
            Self::WaitForReady => AVAILABLE,
            Self::WaitForDeletion => GONE,
            Self::Gather => return gather(identifier, execution),
        };
        let mut followed = execution.started.services.take()?;
        let timeout_ns = followed.timeout_ns;
        let waited = execution.wait(timeout_ns, |_| Ok(followed.left(wanted)));
        let waited = waited.await;
        execution.started.services.keep(followed);
        waited
    }
}

fn start_callers(registry: &str) -> Result<Option<Callers>, Failure> {
    match Callers::start(registry) {
        Err(failure) if failure.code != "interrupted" => {
            let message = format!(
                "ServiceCreationLatency is not measured beyond the assignment of load balancer addresses, because exec in the probe pods failed: {}",
                failure.message
            );
            findings::warning("not-measured", &message);
            Ok(None)
        }
        started => started.map(Some),
    }
}

impl Followed {
    /// Calls `visit` with each object and ClusterLoader2's name for its type.
    fn for_each(&self, mut each: impl FnMut(&'static str, &Tracked)) {
        self.services.for_each(|service| {
            let of = capture(service, TYPE);
            let of = of.as_str().unwrap_or_default();
            if let Some(service_type) = TYPES
                .iter()
                .find(|service_type| service_type.eq_ignore_ascii_case(of))
            {
                each(service_type, service);
            }
        });
        if let Some(ingresses) = &self.ingresses {
            ingresses.for_each(|ingress| each("ingress", ingress));
        }
    }

    /// Probes the services that have an address and have not responded yet, the most overdue first.
    pub(super) fn call_due_services(&mut self) {
        let Some(mut callers) = self.callers.take_if(Callers::is_time) else {
            return;
        };
        callers.take_replies();
        let (mut due, now_ns) = (Vec::new(), run::now_ns());
        self.for_each(|service_type, object| {
            let is_reached = |index: usize| {
                object
                    .stamps
                    .get(index)
                    .is_some_and(|stamp| stamp.received_ns > 0)
            };
            if let Some(due_ns) = callers.due_ns(&object.uid).filter(|ns| *ns <= now_ns)
                && (is_reached(ASSIGNED) || !is_assigned_later(service_type))
                && !is_reached(GONE)
            {
                due.push((due_ns, service_type, object.clone()));
            }
        });
        due.sort_by_key(|(due_ns, ..)| *due_ns);
        for (_, service_type, object) in due {
            callers.call(&object.uid, |node| addresses(service_type, &object, node));
        }
        self.callers = Some(callers);
    }

    /// Returns the timestamps of each object of a type. A timestamp is 0 if the milestone was not reached.
    fn moments(&self, of: &str, ns: fn(&Stamp) -> u64) -> Vec<Vec<u64>> {
        let mut all = Vec::new();
        self.for_each(|service_type, object| {
            if service_type == of && (self.callers.is_some() || is_assigned_later(service_type)) {
                let callers = self.callers.as_ref();
                let available = callers.and_then(|callers| callers.available_ns.get(&object.uid));
                let stamps = object.stamps.iter().map(ns);
                all.push(stamps.chain([available.copied().unwrap_or(0)]).collect());
            }
        });
        all
    }

    fn left(&mut self, wanted: usize) -> Option<Left> {
        self.call_due_services();
        let (wanted, in_words) = match (wanted, &self.callers) {
            (AVAILABLE, Some(callers)) => (AVAILABLE, format!("are reachable; {}", callers.why)),
            (AVAILABLE, None) => (ASSIGNED, "have an address".to_owned()),
            _ => (wanted, "are deleted".to_owned()),
        };
        let all = TYPES.map(|service_type| self.moments(service_type, |stamp| stamp.received_ns));
        let all = all.concat();
        // A deleted object no longer needs an address.
        let done = all.iter();
        let done = done.filter(|moments| is_reached(moments, wanted) || is_reached(moments, GONE));
        let (done, all) = (done.count() as u64, all.len() as u64);
        (done < all).then(|| Left {
            done,
            all,
            why: format!("{done} of {all} services {in_words}"),
        })
    }
}

fn gather(identifier: &str, execution: &mut Execution<'_>) -> Result<(), Trouble> {
    let mut followed = execution.started.services.take()?;
    followed.callers.iter_mut().for_each(Callers::take_replies);
    let mut is_any = false;
    for service_type in TYPES {
        let exact = followed.moments(service_type, times::exact);
        let all = followed.moments(service_type, |stamp| stamp.received_ns);
        is_any |= !all.is_empty();
        let count = if is_assigned_later(service_type) {
            4
        } else {
            1
        };
        for (name, from, to) in TRANSITIONS.into_iter().take(count) {
            // If services are probed, ClusterLoader2's file has all entries, including empty entries.
            if followed.callers.is_none() && (to == AVAILABLE || all.is_empty()) {
                continue;
            }
            let labels = execution.labels_of("ServiceCreationLatency", identifier);
            let times = times::between(&exact, from, to);
            // Objects that never reached the first milestone, such as objects that are never deleted, do not count as
            // missing.
            let begun = all.iter().filter(|stamps| is_reached(stamps, from)).count();
            let missing = begun - times.len();
            workload::report_times(&format!("{name}_{service_type}"), &labels, &times, missing);
        }
    }
    if !is_any {
        let message = format!("{identifier} is not measured: no load balancers found");
        findings::warning("no-load-balancers", &message);
    }
    Ok(())
}

fn options(identifier: &str, kind: Kind, scope: Scope) -> TrackerOptions {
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
fn addresses(service_type: &str, object: &Tracked, node: &str) -> Vec<String> {
    let list = |at| capture(object, at).as_array().cloned().unwrap_or_default();
    let port = |key: &str| capture(object, FIRST_PORT).get(key).and_then(Value::as_u64);
    let host = |one: Value| one.get("ip").or_else(|| one.get("hostname")).cloned();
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

fn is_reached(stamps: &[u64], at: usize) -> bool {
    stamps.get(at).is_some_and(|ns| *ns > 0)
}
