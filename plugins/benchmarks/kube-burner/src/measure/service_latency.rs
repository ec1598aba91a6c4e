//! The `Ready` condition of `serviceLatency`: the time from a Service's first endpoint until a pod can connect to all
//! its TCP ports.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;
use workload::{background_task, ms, tracked_objects::capture};

use super::exec_pod;

const NAMESPACE: &str = "kube-burner-service-latency";
const CHECKER: &str = "svc-checker";
const IMAGE: &str = "quay.io/kube-burner/fedora-nc:latest";
/// A Service that is first probed later than this after getting its endpoint has no sample: it may have become ready
/// earlier.
const MAX_PROBE_DELAY_NS: u64 = 1_000_000_000;
/// Arguments: the timeout in seconds, then each `host/port`.
const SCRIPT: &str = r#"for to; do until timeout 0.2 bash -c ': </dev/tcp/$0' "$to" 2>/dev/null; do
    [ "$SECONDS" -lt "$0" ] || { echo "$to did not respond within svcTimeout" >&2; exit 1; }; sleep 0.05; done; done"#;

/// Indices of the milestones of both trackers. `ADDRESS` is a Service's load balancer address, or a slice's first endpoint.
const CREATED: usize = 0;
const ADDRESS: usize = 1;

/// Indices of the fields that are captured from a Service.
const TYPE: usize = 0;
const CLUSTER_IPS: usize = 1;
const PORTS: usize = 2;
const INGRESSES: usize = 3;
/// Index of the field that is captured from an EndpointSlice.
const SERVICE_NAME: usize = 0;

pub(super) struct ServiceLatency(Rc<RefCell<Prober>>);

struct Prober {
    services: Tracker,
    slices: Tracker,
    /// The trackers' event counts at the last poll.
    events: Option<[u64; 2]>,
    /// IP address of the checker pod's node.
    node: String,
    timeout_s: u64,
    /// UIDs of the Services that were already probed or existed before the job.
    handled: BTreeSet<String>,
    /// The probes, each with the time at which it was requested.
    probes: Vec<(u64, Result<cluster::Call, Failure>)>,
    late_count: u64,
}

/// Without the probes, the measurement still times the load balancers.
pub(super) fn declare_requests() {
    exec_pod::declare_requests(Need::Optional, NAMESPACE);
    Need::Optional.declare_watch(&Kind::new("v1", "Service"), "");
    Need::Optional.declare_watch(&Kind::new("discovery.k8s.io/v1", "EndpointSlice"), "");
}

impl ServiceLatency {
    /// Fails if the cluster's pods cannot execute commands, as on virtual nodes.
    pub(super) fn start(selector: &str, timeout_ns: u64) -> Result<Self, Failure> {
        let node = start_checker()?;
        let start_tracker = |kind: Kind, address: &str, captures: &[&str]| {
            let scope = Scope::everywhere().labels(selector);
            let options = TrackerOptions::new("calls of services", kind, scope)
                .milestone(Milestone::new("created"))
                .milestone(Milestone::new("address").when(Check::exists(address)));
            let captures = captures.iter();
            Tracker::start(&captures.fold(options, |options, path| options.capture(*path)))
        };
        let services = start_tracker(
            Kind::new("v1", "Service"),
            "/status/loadBalancer/ingress/0",
            &[
                "/spec/type",
                "/spec/clusterIPs",
                "/spec/ports",
                "/status/loadBalancer/ingress",
            ],
        )?;
        // EndpointSlices inherit the labels of their Service.
        let slices = start_tracker(
            Kind::new("discovery.k8s.io/v1", "EndpointSlice"),
            "/endpoints/0/addresses/0",
            &["/metadata/labels/kubernetes.io~1service-name"],
        )?;
        let prober = Rc::new(RefCell::new(Prober {
            handled: services.all_records().map(|service| service.uid).collect(),
            services,
            slices,
            events: None,
            node,
            timeout_s: ms(timeout_ns).div_ceil(1000),
            probes: Vec::new(),
            late_count: 0,
        }));
        let poller = Rc::clone(&prober);
        background_task::set(Some(Box::new(move || poller.borrow_mut().poll())));
        Ok(Self(prober))
    }

    /// Waits for the running probes. Returns the latencies and the number of Services that should have a sample.
    pub(super) fn finish(&self) -> Result<(Vec<u64>, u64), Failure> {
        let mut prober = self.0.borrow_mut();
        prober.poll();
        let needs_endpoint = |service: &ObjectRecord| capture(service, TYPE) != "ExternalName";
        let services = prober.services.all_records().filter(needs_endpoint);
        let waiting = services
            .filter(|service| !prober.handled.contains(&service.uid))
            .count() as u64;
        let total = prober.probes.len() as u64 + prober.late_count + waiting;
        let mut reason = match waiting {
            0 => "their probes started more than 1 s after the Service got its endpoint, too late to measure the latency".to_owned(),
            _ => format!("{waiting} of them had no endpoint or no address"),
        };
        let mut samples_ns = Vec::new();
        for (requested_ns, call) in prober.probes.drain(..) {
            match call.and_then(|call| workload::wait_for_reply(&call)) {
                // The host limits concurrent calls, and this probe was queued for too long.
                Ok(reply) if reply.begin_ns > requested_ns + MAX_PROBE_DELAY_NS => {}
                Ok(reply) => samples_ns.push(reply.end_ns.saturating_sub(requested_ns)),
                Err(failure) if failure.code == "interrupted" => return Err(failure),
                Err(failure) => reason = failure.message,
            }
        }
        if let missing @ 1.. = total - samples_ns.len() as u64 {
            let message =
                format!("serviceLatency has no sample for {missing} of {total} Services: {reason}");
            workload::warn_not_measured("serviceLatency", &message);
        }
        Ok((samples_ns, total))
    }
}

impl Prober {
    fn poll(&mut self) {
        let events = [&self.services, &self.slices].map(|tracker| tracker.counts().events);
        if self.events.replace(events) == Some(events) {
            return;
        }
        let received_ns = |object: &ObjectRecord, index: usize| {
            let stamp = object.timestamps.get(index);
            stamp.map(|stamp| stamp.received_ns).filter(|ns| *ns > 0)
        };
        // A later slice replaces an earlier one, whose Service may have been deleted and recreated.
        let with_endpoints: BTreeMap<_, _> = self
            .slices
            .all_records()
            .map(|slice| {
                (
                    (
                        slice.namespace.clone(),
                        capture(&slice, SERVICE_NAME).to_string(),
                    ),
                    received_ns(&slice, ADDRESS),
                )
            })
            .collect();
        for service in self.services.all_records() {
            if self.handled.contains(&service.uid) {
                continue;
            }
            let key = (service.namespace.clone(), json!(service.name).to_string());
            let endpoint_ns = with_endpoints.get(&key).copied().flatten();
            let is_load_balancer = capture(&service, TYPE) == "LoadBalancer";
            let ready_milestone = if is_load_balancer { ADDRESS } else { CREATED };
            let Some((endpoint_ready_ns, service_ready_ns)) =
                endpoint_ns.zip(received_ns(&service, ready_milestone))
            else {
                continue;
            };
            let (targets, now_ns) = (targets(&service, &self.node), run::now_ns());
            if now_ns > endpoint_ready_ns.max(service_ready_ns) + MAX_PROBE_DELAY_NS {
                self.late_count += 1;
            } else {
                self.probes
                    .push((now_ns, start_probe(self.timeout_s, targets)));
            }
            self.handled.insert(service.uid);
        }
    }
}

/// Returns `host/port` for each address and TCP port.
fn targets(service: &ObjectRecord, node: &str) -> Vec<String> {
    let list = |index| {
        capture(service, index)
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    let host = |ingress: Value| {
        ingress
            .get("ip")
            .or_else(|| ingress.get("hostname"))
            .cloned()
    };
    let (hosts, port_key) = match capture(service, TYPE).as_str() {
        Some("NodePort") => (vec![node.into()], "nodePort"),
        Some("LoadBalancer") => (
            list(INGRESSES).into_iter().filter_map(host).collect(),
            "port",
        ),
        _ => (list(CLUSTER_IPS), "port"),
    };
    let mut addresses = Vec::new();
    for port in list(PORTS).iter().filter(|port| port["protocol"] == "TCP") {
        let hosts = hosts
            .iter()
            .filter_map(Value::as_str)
            .filter(|host| *host != "None");
        addresses.extend(hosts.map(|host| format!("{host}/{}", port[port_key])));
    }
    addresses
}

fn start_probe(timeout_s: u64, targets: Vec<String>) -> Result<cluster::Call, Failure> {
    let shell = ["bash", "-c", SCRIPT, &timeout_s.to_string()].map(str::to_owned);
    let command: Vec<String> = shell.into_iter().chain(targets).collect();
    cluster::Call::exec(NAMESPACE, CHECKER, CHECKER, &command, workload::IMMEDIATELY)
}

/// Starts the checker pod, which remains until the run ends. Returns the IP address of its node.
fn start_checker() -> Result<String, Failure> {
    let pod = exec_pod::start(NAMESPACE, CHECKER, IMAGE, &["sleep", "inf"])?;
    // A probe without targets checks that the pod can execute commands.
    workload::wait_for_reply(&start_probe(0, Vec::new())?)?;
    let node = pod["status"]["hostIP"].as_str();
    Ok(node.unwrap_or_default().to_owned())
}
