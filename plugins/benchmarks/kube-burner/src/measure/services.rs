//! The `Ready` condition of `serviceLatency`: the time from a Service's first endpoint until a pod can connect to all
//! its TCP ports.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use kperf_sdk::benchmark::prelude::*;
use workload::{
    meanwhile, ms,
    tracked::{capture, objects},
};

use super::pod;

const NAMESPACE: &str = "kube-burner-service-latency";
const CHECKER: &str = "svc-checker";
const IMAGE: &str = "quay.io/kube-burner/fedora-nc:latest";
/// A Service that is first probed later than this after getting its endpoint has no sample: it may have become ready
/// earlier.
const LATE_NS: u64 = 1_000_000_000;
/// Arguments: the timeout in seconds, then each `host/port`.
const SCRIPT: &str = r#"for to; do until timeout 0.2 bash -c ': </dev/tcp/$0' "$to" 2>/dev/null; do
    [ "$SECONDS" -lt "$0" ] || { echo "$to did not respond within svcTimeout" >&2; exit 1; }; sleep 0.05; done; done"#;

pub(super) struct Services(Rc<RefCell<Calls>>);

struct Calls {
    services: Tracker,
    slices: Tracker,
    /// The trackers' event counts at the last poll.
    events: Option<[u64; 2]>,
    /// IP address of the checker pod's node.
    node: String,
    timeout_s: u64,
    /// UIDs of the Services that were already probed or existed before the job.
    known: BTreeSet<String>,
    /// The probes, each with the time at which it was requested.
    calls: Vec<(u64, Result<cluster::Call, Failure>)>,
    late: u64,
}

impl Services {
    /// Fails if the cluster's pods cannot execute commands, as on virtual nodes.
    pub(super) fn start(selector: &str, timeout_ns: u64) -> Result<Self, Failure> {
        let node = start_checker()?;
        let follow = |kind: Kind, address: &str, captures: &[&str]| {
            let within = Scope::everywhere().labels(selector);
            let options = TrackerOptions::new("calls of services", kind, within)
                .milestone(Milestone::new("created"))
                .milestone(Milestone::new("address").when(Check::exists(address)));
            let captures = captures.iter();
            Tracker::start(&captures.fold(options, |options, path| options.capture(*path)))
        };
        let services = follow(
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
        let slices = follow(
            Kind::new("discovery.k8s.io/v1", "EndpointSlice"),
            "/endpoints/0/addresses/0",
            &["/metadata/labels/kubernetes.io~1service-name"],
        )?;
        let calls = Rc::new(RefCell::new(Calls {
            known: objects(&services).map(|service| service.uid).collect(),
            services,
            slices,
            events: None,
            node,
            timeout_s: ms(timeout_ns).div_ceil(1000),
            calls: Vec::new(),
            late: 0,
        }));
        let looking = Rc::clone(&calls);
        meanwhile::set(Some(Box::new(move || looking.borrow_mut().look())));
        Ok(Self(calls))
    }

    /// Waits for the running probes. Returns the latencies and the number of Services that should have a sample.
    pub(super) fn finish(&self) -> Result<(Vec<u64>, u64), Failure> {
        let mut calls = self.0.borrow_mut();
        calls.look();
        let needs_endpoint = |service: &Tracked| capture(service, 0) != "ExternalName";
        let services = objects(&calls.services).filter(needs_endpoint);
        let waiting = services
            .filter(|service| !calls.known.contains(&service.uid))
            .count() as u64;
        let all = calls.calls.len() as u64 + calls.late + waiting;
        let mut why = match waiting {
            0 => "some probes started too late".to_owned(),
            _ => format!("{waiting} had no endpoint or no address"),
        };
        let mut times_ns = Vec::new();
        for (begin_ns, call) in calls.calls.drain(..) {
            match call.and_then(|call| workload::reply(&call)) {
                // The host limits concurrent calls, and this probe was queued for too long.
                Ok(reply) if reply.begin_ns > begin_ns + LATE_NS => {}
                Ok(reply) => times_ns.push(reply.end_ns.saturating_sub(begin_ns)),
                Err(failure) if failure.code == "interrupted" => return Err(failure),
                Err(failure) => why = failure.message,
            }
        }
        if let missing @ 1.. = all - times_ns.len() as u64 {
            let message =
                format!("serviceLatency has no sample for {missing} of {all} Services: {why}");
            findings::warning("not-measured", &message);
        }
        Ok((times_ns, all))
    }
}

impl Calls {
    fn look(&mut self) {
        let events = [&self.services, &self.slices].map(|tracker| tracker.counts().events);
        if self.events.replace(events) == Some(events) {
            return;
        }
        let since_ns = |object: &Tracked, at: usize| {
            let stamp = object.stamps.get(at);
            stamp.map(|stamp| stamp.received_ns).filter(|ns| *ns > 0)
        };
        // A later slice replaces an earlier one, whose Service may have been deleted and recreated.
        let with_endpoints: BTreeMap<_, _> = objects(&self.slices)
            .map(|slice| {
                (
                    (slice.namespace.clone(), capture(&slice, 0).to_string()),
                    since_ns(&slice, 1),
                )
            })
            .collect();
        for service in objects(&self.services) {
            if self.known.contains(&service.uid) {
                continue;
            }
            let key = (service.namespace.clone(), json!(service.name).to_string());
            let endpoint_ns = with_endpoints.get(&key).copied().flatten();
            let is_balanced = capture(&service, 0) == "LoadBalancer";
            let Some((one_ns, other_ns)) = endpoint_ns.zip(since_ns(&service, is_balanced.into()))
            else {
                continue;
            };
            let (targets, now_ns) = (targets(&service, &self.node), run::now_ns());
            if now_ns > one_ns.max(other_ns) + LATE_NS {
                self.late += 1;
            } else {
                self.calls.push((now_ns, call(self.timeout_s, targets)));
            }
            self.known.insert(service.uid);
        }
    }
}

/// Returns `host/port` for each address and TCP port.
fn targets(service: &Tracked, node: &str) -> Vec<String> {
    let list = |at| capture(service, at).as_array().cloned().unwrap_or_default();
    let host = |one: Value| one.get("ip").or_else(|| one.get("hostname")).cloned();
    let (hosts, port) = match capture(service, 0).as_str() {
        Some("NodePort") => (vec![node.into()], "nodePort"),
        Some("LoadBalancer") => (list(3).into_iter().filter_map(host).collect(), "port"),
        _ => (list(1), "port"),
    };
    let mut all = Vec::new();
    for of in list(2).iter().filter(|of| of["protocol"] == "TCP") {
        let hosts = hosts.iter().filter_map(Value::as_str);
        let hosts = hosts.filter(|host| *host != "None");
        all.extend(hosts.map(|host| format!("{host}/{}", of[port])));
    }
    all
}

fn call(timeout_s: u64, targets: Vec<String>) -> Result<cluster::Call, Failure> {
    let shell = ["bash", "-c", SCRIPT, &timeout_s.to_string()].map(str::to_owned);
    let command: Vec<String> = shell.into_iter().chain(targets).collect();
    cluster::Call::exec(NAMESPACE, CHECKER, CHECKER, &command, workload::NOW)
}

/// Starts the checker pod, which remains until the run ends. Returns the IP address of its node.
fn start_checker() -> Result<String, Failure> {
    let pod = pod::start(NAMESPACE, CHECKER, IMAGE, &["sleep", "inf"])?;
    workload::reply(&call(0, Vec::new())?)?;
    let node = pod["status"]["hostIP"].as_str();
    Ok(node.unwrap_or_default().to_owned())
}
