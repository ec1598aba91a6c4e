//! The manifests of a network benchmark's objects.
//!
//! | object | purpose |
//! | --- | --- |
//! | Namespace | contains all other objects, which are deleted with it; has the Pod Security level `restricted`, unless sidecars or the host network are used |
//! | ServiceAccounts of orchestrator and workers | workers get no token at all |
//! | Role and RoleBinding of the orchestrator | `patch` on the result ConfigMaps, by name; nothing else |
//! | Secrets of orchestrator and workers | certificates; each side gets only its own key |
//! | ConfigMap | the benchmark's configuration, and its plugin |
//! | ConfigMaps for results, empty | created up front, so that pods need no `create` permission |
//! | Service of the orchestrator, headless | the DNS name at which workers reach the orchestrator |
//! | Services of workers | only if the tool's ports are known in advance |
//! | Pod of the orchestrator, Pods of workers on each node | without a controller: the orchestrator handles lost workers |

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{
    node_selection::SelectedNode,
    spec::{LaunchSpec, TaskPath},
};
use crate::{
    manifest_fragments::{self, Pod, RBAC_V1, Volume, env_from_field},
    report_store::report_config_map_name,
};

/// Name of the [`crate::Store`] for messages of the orchestrator.
pub const STORE_NAME: &str = "kperf-net";
/// Maximum number of parts of the results: about 22 MB compressed, or about 200 MB of tool output.
pub const REPORT_PARTS: u32 = 32;

/// Name of the orchestrator's pod, service account, Secret and Service.
pub(crate) const ORCHESTRATOR: &str = "kperf-orchestrator";
/// Name of the workers' service account and Secret, and prefix of the names of their pods.
const WORKER: &str = "kperf-worker";
/// Name prefix of the workers that run on the host network.
const HOST_WORKER: &str = "kperf-host-worker";
const CONFIG: &str = "kperf-config";
const CONFIG_FILE: &str = "config.yaml";
const PLUGIN_FILE: &str = "tool.wasm";

const ROLE_LABEL: &str = "kperf-host.io/role";
const WORKER_LABEL: &str = "kperf-host.io/worker";
const TLS_DIR: &str = "/etc/kperf-host/tls";
const CONFIG_DIR: &str = "/etc/kperf-host/config";
const STATE_DIR: &str = "/var/lib/kperf-host";
/// Returns all objects of a run, starting with the namespace.
pub fn objects(spec: &LaunchSpec) -> Vec<Value> {
    let mut objects = vec![namespace(spec)];
    for name in [ORCHESTRATOR, WORKER] {
        objects.push(service_account(spec, name));
    }
    objects.extend([role(spec), role_binding(spec)]);
    for (name, component) in [(ORCHESTRATOR, "orchestrator"), (WORKER, "worker")] {
        objects.push(secret(spec, name, component));
    }
    objects.push(config(spec));
    objects.extend(report_names().map(|name| object(spec, "ConfigMap", &name)));
    objects.push(orchestrator_service(spec));
    let planned = planned_workers(spec);
    if !spec.ports.is_empty() {
        let pods = planned.iter().filter(|worker| !worker.is_in_host_network());
        objects.extend(pods.map(|planned| worker_service(spec, &planned.name)));
    }
    objects.push(orchestrator(spec));
    objects.extend(planned.iter().map(|planned| worker(spec, planned)));
    objects
}

fn report_names() -> impl Iterator<Item = String> {
    (0..REPORT_PARTS as usize).map(|part| report_config_map_name(STORE_NAME, 0, part))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedWorker {
    pub name: String,
    pub node: SelectedNode,
    /// Network paths to the worker. The first path uses the worker's own address.
    pub paths: Vec<TaskPath>,
}

impl PlannedWorker {
    fn is_in_host_network(&self) -> bool {
        self.paths.contains(&TaskPath::Host)
    }
}

/// Returns the workers of a run. The pod network and the host network have separate workers, which share no path.
pub fn planned_workers(spec: &LaunchSpec) -> Vec<PlannedWorker> {
    let mut pod_paths = vec![TaskPath::Pod];
    if spec.paths.contains(&TaskPath::Service) {
        pod_paths.push(TaskPath::Service);
    }
    let pods = spec.has_pod_network().then_some((WORKER, pod_paths));
    let hosts = spec.has_host_network();
    let hosts = hosts.then_some((HOST_WORKER, vec![TaskPath::Host]));
    let mut planned = Vec::new();
    for (prefix, paths) in pods.into_iter().chain(hosts) {
        // Assign the workers to the nodes round-robin.
        let nodes = spec.nodes.iter().cycle().take(spec.workers_per_network());
        planned.extend(nodes.enumerate().map(|(index, node)| PlannedWorker {
            name: format!("{prefix}-{index}"),
            node: node.clone(),
            paths: paths.clone(),
        }));
    }
    planned
}

/// For each network, the prefix of the workers' names and the number of workers.
pub(crate) fn worker_counts(spec: &LaunchSpec) -> Vec<(&'static str, usize)> {
    let pods = spec.has_pod_network().then_some(WORKER);
    let hosts = spec.has_host_network().then_some(HOST_WORKER);
    let prefixes = pods.into_iter().chain(hosts);
    prefixes
        .map(|prefix| (prefix, spec.workers_per_network()))
        .collect()
}

fn object(spec: &LaunchSpec, kind: &str, name: &str) -> Value {
    manifest_fragments::object(&spec.run, "v1", kind, Some(&spec.namespace), name)
}

fn namespace(spec: &LaunchSpec) -> Value {
    let mut object =
        manifest_fragments::object(&spec.run, "v1", "Namespace", None, &spec.namespace);
    // The level `restricted` forbids Istio's containers, which change the pod's network, and host network pods.
    let level = if spec.inject || spec.has_host_network() {
        "privileged"
    } else {
        "restricted"
    };
    let labels = &mut object["metadata"]["labels"];
    labels["pod-security.kubernetes.io/enforce"] = json!(level);
    if spec.inject {
        labels["istio-injection"] = json!("enabled");
    }
    object
}

fn service_account(spec: &LaunchSpec, name: &str) -> Value {
    let mut object = object(spec, "ServiceAccount", name);
    object["automountServiceAccountToken"] = json!(false);
    object
}

/// Permissions of the orchestrator. RBAC cannot restrict `create` and `list` to certain names, so it gets neither.
fn role(spec: &LaunchSpec) -> Value {
    let mut object = object(spec, "Role", ORCHESTRATOR);
    object["apiVersion"] = json!(RBAC_V1);
    object["rules"] = json!([{
        "apiGroups": [""],
        "resources": ["configmaps"],
        "resourceNames": report_names().collect::<Vec<_>>(),
        "verbs": ["patch"],
    }]);
    object
}

fn role_binding(spec: &LaunchSpec) -> Value {
    let mut object = object(spec, "RoleBinding", ORCHESTRATOR);
    object["apiVersion"] = json!(RBAC_V1);
    let account = (spec.namespace.as_str(), ORCHESTRATOR);
    manifest_fragments::bind(&mut object, "Role", ORCHESTRATOR, account);
    object
}

fn secret(spec: &LaunchSpec, name: &str, component: &str) -> Value {
    let data: BTreeMap<_, _> = spec
        .credentials
        .files_for(component)
        .map(|(file, bytes)| (file, STANDARD.encode(bytes)))
        .collect();
    let mut object = object(spec, "Secret", name);
    object["type"] = json!("Opaque");
    object["immutable"] = json!(true);
    object["data"] = json!(data);
    object
}

fn config(spec: &LaunchSpec) -> Value {
    let mut object = object(spec, "ConfigMap", CONFIG);
    object["immutable"] = json!(true);
    object["data"] = json!({CONFIG_FILE: spec.config});
    if let Some(plugin) = &spec.plugin {
        object["binaryData"] = json!({PLUGIN_FILE: STANDARD.encode(plugin)});
    }
    object
}

fn orchestrator_service(spec: &LaunchSpec) -> Value {
    let mut object = object(spec, "Service", ORCHESTRATOR);
    object["spec"] = json!({
        "clusterIP": "None",
        // Workers retry until the orchestrator responds, so its address can be published before it is ready.
        "publishNotReadyAddresses": true,
        "selector": {ROLE_LABEL: "orchestrator"},
        // The prefix `tcp` keeps sidecars from interpreting the encrypted gRPC traffic.
        "ports": [{"name": "tcp-orchestrator", "port": spec.orchestrator_port}],
    });
    object
}

fn worker_service(spec: &LaunchSpec, name: &str) -> Value {
    let ports: Vec<Value> = spec
        .ports
        .iter()
        .map(|port| {
            json!({
                "name": port.name,
                "port": port.port,
                "targetPort": port.port,
                "protocol": port.protocol,
            })
        })
        .collect();
    let mut object = object(spec, "Service", name);
    object["spec"] = json!({"selector": {WORKER_LABEL: name}, "ports": ports});
    object
}

fn format_seconds(duration: Duration) -> String {
    format!("{}s", duration.as_secs())
}

fn orchestrator(spec: &LaunchSpec) -> Value {
    let benchmark = match spec.plugin {
        Some(_) => format!("{CONFIG_DIR}/{PLUGIN_FILE}"),
        None => spec.benchmark.clone(),
    };
    let count: usize = worker_counts(spec).iter().map(|(_, count)| count).sum();
    let args = [
        ("--benchmark", benchmark),
        ("--config", format!("{CONFIG_DIR}/{CONFIG_FILE}")),
        // Listen on IPv4 and IPv6, because a cluster may have only IPv6.
        ("--listen", format!("[::]:{}", spec.orchestrator_port)),
        ("--tls", TLS_DIR.to_owned()),
        ("--state", STATE_DIR.to_owned()),
        ("--workers", count.to_string()),
        ("--deadline", format_seconds(spec.deadline)),
        ("--timeout", format_seconds(spec.timeout)),
        (
            "--results-to",
            format!("kube:{}/{STORE_NAME}", spec.namespace),
        ),
    ];
    let nodes = spec.nodes.iter();
    let volumes = vec![
        secret_volume(ORCHESTRATOR),
        Volume {
            name: "config",
            path: CONFIG_DIR,
            source: json!({"configMap": {"name": CONFIG}}),
            is_writable: false,
        },
        // This volume survives a container restart, so that the run can resume.
        Volume::empty_dir("state", STATE_DIR),
    ];
    let mut pod = pod(
        spec,
        ORCHESTRATOR,
        Pod {
            image: &spec.orchestrator_image,
            args: command_args("orchestrator", args),
            // The rest of the file system is read-only, so put the cache here.
            env: vec![json!({"name": "KPERF_CACHE_DIR", "value": format!("{STATE_DIR}/cache")})],
            volumes,
            service_account: ORCHESTRATOR,
            mount_token: true,
            node_selector_terms: nodes.map(|node| node_name_term(&node.name)).collect(),
            ..template(spec)
        },
    );
    pod["metadata"]["labels"][ROLE_LABEL] = json!("orchestrator");
    pod["spec"]["containers"][0]["ports"] =
        json!([{"name": "tcp-orch", "containerPort": spec.orchestrator_port}]);
    pod
}

fn command_args(
    command: &str,
    flags: impl IntoIterator<Item = (&'static str, String)>,
) -> Vec<String> {
    let flags = flags.into_iter();
    std::iter::once(command.to_owned())
        .chain(flags.flat_map(|(name, value)| [name.to_owned(), value]))
        .collect()
}

fn worker(spec: &LaunchSpec, planned: &PlannedWorker) -> Value {
    let PlannedWorker { name, node, paths } = planned;
    let mut args = vec![
        (
            "--orchestrator",
            format!(
                "{ORCHESTRATOR}.{}.svc:{}",
                spec.namespace, spec.orchestrator_port
            ),
        ),
        ("--name", "$(POD_NAME)".to_owned()),
        ("--node", "$(NODE_NAME)".to_owned()),
        // The zone is passed as an argument, because the downward API does not offer the labels of nodes.
        ("--zone", node.zone.clone()),
    ];
    // The worker probes its own server at its first address, so the first address must be its own.
    args.extend(paths.iter().map(|path| {
        let host = match path {
            TaskPath::Pod | TaskPath::Host => "$(POD_IP)".to_owned(),
            TaskPath::Service => format!("{name}.{}.svc", spec.namespace),
        };
        ("--address", format!("{path}={host}"))
    }));
    // Pulling the orchestrator's image may be slow, so workers keep retrying for the maximum duration of a run.
    let max_duration = format_seconds(spec.deadline + spec.timeout * 3);
    args.extend([
        ("--tls", TLS_DIR.to_owned()),
        ("--timeout", max_duration.clone()),
        ("--deadline", max_duration),
    ]);
    let programs = spec.programs.iter();
    args.extend(programs.map(|program| ("--allow", program.clone())));
    let mut pod = pod(
        spec,
        name,
        Pod {
            image: &spec.worker_image,
            args: command_args("worker", args),
            env: vec![
                env_from_field("POD_NAME", "metadata.name"),
                env_from_field("NODE_NAME", "spec.nodeName"),
                env_from_field("POD_IP", "status.podIP"),
                json!({"name": "TMPDIR", "value": "/tmp"}),
            ],
            volumes: vec![
                secret_volume(WORKER),
                // Some tools write temporary files.
                Volume::empty_dir("tmp", "/tmp"),
            ],
            service_account: WORKER,
            node_selector_terms: vec![node_name_term(&node.name)],
            ..template(spec)
        },
    );
    pod["metadata"]["labels"][ROLE_LABEL] = json!("worker");
    pod["metadata"]["labels"][WORKER_LABEL] = json!(name);
    let pod_spec = &mut pod["spec"];
    if planned.is_in_host_network() {
        pod_spec["hostNetwork"] = json!(true);
        pod_spec["dnsPolicy"] = json!("ClusterFirstWithHostNet");
    }
    let container = &mut pod_spec["containers"][0];
    let ports: Vec<Value> = spec
        .ports
        .iter()
        .map(|port| json!({"name": port.name, "containerPort": port.port, "protocol": port.protocol}))
        .collect();
    // Do not declare ports on the host network, because that would reserve them against all other pods on the node.
    if !ports.is_empty() && !planned.is_in_host_network() {
        container["ports"] = json!(ports);
    }
    for (name, amount) in [("cpu", &spec.worker_cpu), ("memory", &spec.worker_memory)] {
        if !amount.is_empty() {
            container["resources"]["requests"][name] = json!(amount);
        }
    }
    pod
}

/// Settings shared by the orchestrator's pod and the workers' pods.
fn template(spec: &LaunchSpec) -> Pod<'_> {
    Pod {
        name: "kperf-host",
        image: "",
        image_pull_policy: &spec.image_pull_policy,
        command: &["kperf-host", "net"],
        args: Vec::new(),
        env: Vec::new(),
        volumes: Vec::new(),
        restart_policy: "OnFailure",
        service_account: "",
        mount_token: false,
        node_selector_terms: Vec::new(),
        tolerations: &spec.tolerations,
    }
}

fn pod(spec: &LaunchSpec, name: &str, settings: Pod<'_>) -> Value {
    let mut pod = object(spec, "Pod", name);
    if spec.inject {
        pod["metadata"]["labels"]["sidecar.istio.io/inject"] = json!("true");
        // Start the program after its sidecar, because it cannot connect until the sidecar is running.
        pod["metadata"]["annotations"] = json!({
            "proxy.istio.io/config": r#"{"holdApplicationUntilProxyStarts": true}"#,
        });
    }
    pod["spec"] = settings.spec();
    pod
}

/// Selects a node by its name in the same way as DaemonSets do, so the scheduler still checks that the pod fits.
fn node_name_term(name: &str) -> Value {
    json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]}]})
}

fn secret_volume(name: &str) -> Volume<'static> {
    Volume {
        name: "tls",
        path: TLS_DIR,
        source: json!({"secret": {"secretName": name, "defaultMode": 0o440}}),
        is_writable: false,
    }
}
