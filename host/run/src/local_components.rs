//! Observes the processes that a run starts: the components of a local control plane, and the programs of the set-up.
//!
//! A plan has their specs without process IDs and ports, so that thresholds and `observe` can refer to them. The run binds the
//! specs when it starts.

use std::time::Duration;

use http::{Uri, uri::Scheme};
use kperf_cluster::observe::{
    Address, ComponentSpec, EndpointSpec, LocalProcess, MetricSelector, MutualTls, PodAccess,
    ProcessKind, Source, Verification,
};
use kperf_input::common_keys::CommonKeys;
use kperf_launcher::{Connection, ControlPlane, Credentials};
use kperf_results::threshold::ThresholdSpec;

use super::{setup::StartedProcess, target::TargetChoice};

/// A scrape of kube-apiserver costs it as much CPU time as many requests.
const CONTROL_PLANE_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the specs of the processes that a run with this target and these keys starts.
pub fn plan(target: &TargetChoice, common: &CommonKeys) -> Vec<ComponentSpec> {
    let mut specs = Vec::new();
    for program in common.programs() {
        specs.push(unbound_process(&program.name, ProcessKind::Program));
        specs.extend(
            program
                .metrics
                .is_some()
                .then(|| unbound_endpoint(&program.name)),
        );
    }
    if let TargetChoice::ControlPlane(choice) = target {
        for component in choice.components() {
            specs.push(unbound_process(
                component.program(),
                ProcessKind::ControlPlane,
            ));
            specs.push(ComponentSpec {
                interval: Some(CONTROL_PLANE_INTERVAL),
                ..unbound_endpoint(component.program())
            });
        }
    }
    specs
}

pub fn unbound_process(name: &str, kind: ProcessKind) -> ComponentSpec {
    new_spec(name, Source::Process(LocalProcess::new(kind, None)))
}

pub fn unbound_endpoint(name: &str) -> ComponentSpec {
    new_spec(name, Source::Endpoint(Box::new(new_endpoint())))
}

fn new_spec(name: &str, source: Source) -> ComponentSpec {
    ComponentSpec {
        name: name.to_owned(),
        source,
        interval: None,
        is_control_plane: false,
    }
}

fn new_endpoint() -> EndpointSpec {
    EndpointSpec {
        address: Address::Process(None),
        pod_access: PodAccess::Proxy,
        path: "/metrics".to_owned(),
        tls: None,
        service_account: None,
        metrics: Vec::new(),
        groups: Vec::new(),
        pprof: Vec::new(),
    }
}

/// Makes the run scrape the metrics of local processes that thresholds or columns name.
pub fn select_metrics(specs: &mut [ComponentSpec], thresholds: &[ThresholdSpec]) {
    for threshold in thresholds
        .iter()
        .filter(|threshold| threshold.is_on_components())
    {
        let Some((component, metric)) = threshold.label("component").zip(threshold.label("metric"))
        else {
            continue;
        };
        if let Some(endpoint) = specs
            .iter_mut()
            .find_map(|spec| spec.local_endpoint_mut(component))
        {
            endpoint.select([MetricSelector {
                name: metric.to_owned(),
                labels: threshold.series_labels(),
            }]);
        }
    }
}

/// The runs of a command share each process, because a reading of its peak memory resets that peak.
pub(super) fn bind_control_plane(specs: &mut [&mut ComponentSpec], plane: &ControlPlane) {
    for component in plane.components() {
        let name = component.component.program();
        let process = LocalProcess::new(ProcessKind::ControlPlane, Some(component.pid));
        for spec in specs.iter_mut().filter(|spec| spec.name == name) {
            if let Some(endpoint) = spec.local_endpoint_mut(name) {
                connect(endpoint, &component.endpoint);
            } else if spec.process().is_some() {
                spec.source = Source::Process(process.clone());
            }
        }
    }
}

fn connect(endpoint: &mut EndpointSpec, connection: &Connection) {
    let url: Uri = connection.url.parse().unwrap_or_default();
    endpoint.address = Address::Process(url.authority().cloned());
    if let Credentials::Certificate(identity) = &connection.credentials {
        endpoint.tls = Some(Verification::Mutual(MutualTls {
            ca: connection.ca_pem.clone(),
            certificate: identity.certificate_pem.clone(),
            key: identity.key_pem.clone(),
        }));
    }
}

pub(super) fn bind_program(specs: &mut Vec<ComponentSpec>, program: &StartedProcess) {
    let (name, mut profiles) = (&program.name, program.profiles.clone());
    // A silent dry run observes nothing.
    let Some(spec) = specs.iter_mut().find(|spec| spec.name == *name) else {
        return;
    };
    spec.source = Source::Process(program.local.clone());
    if let Some(endpoint) = specs
        .iter_mut()
        .find_map(|spec| spec.local_endpoint_mut(name))
        && let Some(url) = &program.metrics
    {
        set_url(endpoint, url);
        profiles.append(&mut endpoint.pprof);
    }
    profiles.sort();
    profiles.dedup();
    // The profiles may have a port of their own.
    if let Some(url) = program.pprof.as_ref().or(program.metrics.as_ref())
        && !profiles.is_empty()
    {
        let mut endpoint = EndpointSpec {
            pprof: profiles,
            ..new_endpoint()
        };
        set_url(&mut endpoint, url);
        specs.push(new_spec(name, Source::Endpoint(Box::new(endpoint))));
    }
}

/// The URL is on loopback, where a program serves a self-signed certificate.
fn set_url(endpoint: &mut EndpointSpec, url: &Uri) {
    endpoint.address = Address::Process(url.authority().cloned());
    endpoint.tls = (url.scheme() == Some(&Scheme::HTTPS)).then_some(Verification::Skip);
    if let Some(path) = url.path_and_query() {
        endpoint.path = path.to_string();
    }
}
