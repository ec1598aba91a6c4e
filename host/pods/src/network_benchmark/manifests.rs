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

use kperf_cluster::{
    PodUser,
    api::typed_objects::{
        self, IntoJson as _, env_from_field, env_var, no_eviction_annotations, node_affinity,
        object_meta, policy_rule, requirement_in, role_and_binding, string_map,
    },
    k8s_openapi::{
        ByteString,
        api::{
            core::v1::{
                ConfigMap, ConfigMapVolumeSource, ContainerPort, NodeSelectorTerm, Pod, PodSpec,
                ResourceRequirements, Secret, SecretVolumeSource, Service, ServiceAccount,
                ServicePort, ServiceSpec, Volume,
            },
            rbac::v1::PolicyRule,
        },
        apimachinery::pkg::{
            api::resource::Quantity, apis::meta::v1::ObjectMeta, util::intstr::IntOrString,
        },
    },
};
use serde_json::Value;

use super::{
    node_selection::SelectedNode,
    spec::{LaunchSpec, TaskPath},
};
use crate::{
    manifest_fragments::{
        MountedVolume, POD_SECURITY_LABEL, PodSettings, run_labels, set_tolerations,
    },
    report_store::report_config_map_name,
};

/// Name of the [`crate::Store`] for messages of the orchestrator.
pub const STORE_NAME: &str = "kperf-net";
/// Maximum number of parts of the results: about 22 MB compressed, or about 200 MB of tool output.
pub const REPORT_PARTS: u32 = 32;

/// Name of the orchestrator's pod, service account, Secret and Service.
pub(crate) const ORCHESTRATOR: &str = "kperf-orchestrator";
/// The store has entries for numbered pods, and the orchestrator is the only pod that writes to it.
pub(crate) const ORCHESTRATOR_INDEX: u32 = 0;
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
    objects.extend(orchestrator_role(spec));
    for (name, component) in [(ORCHESTRATOR, "orchestrator"), (WORKER, "worker")] {
        objects.push(secret(spec, name, component));
    }
    objects.push(config(spec));
    objects.extend(report_names().map(|name| config_map(spec, &name).into_json()));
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
    (0..REPORT_PARTS as usize)
        .map(|part| report_config_map_name(STORE_NAME, ORCHESTRATOR_INDEX, part))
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

fn metadata(spec: &LaunchSpec, name: &str) -> ObjectMeta {
    object_meta(Some(&spec.namespace), name, run_labels(&spec.run, &[]))
}

fn namespace(spec: &LaunchSpec) -> Value {
    // The level `restricted` forbids Istio's containers, which change the pod's network, and host network pods.
    let level = if spec.inject || spec.has_host_network() {
        "privileged"
    } else {
        "restricted"
    };
    let mut labels = vec![(POD_SECURITY_LABEL, level)];
    labels.extend(spec.inject.then_some(("istio-injection", "enabled")));
    typed_objects::namespace(&spec.namespace, run_labels(&spec.run, &labels))
}

fn service_account(spec: &LaunchSpec, name: &str) -> Value {
    ServiceAccount {
        metadata: metadata(spec, name),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    }
    .into_json()
}

/// Permissions of the orchestrator. RBAC cannot restrict `create` and `list` to certain names, so it gets neither.
fn orchestrator_role(spec: &LaunchSpec) -> [Value; 2] {
    let rule = PolicyRule {
        resource_names: Some(report_names().collect()),
        ..policy_rule("", "configmaps", &["patch"])
    };
    let metadata = || metadata(spec, ORCHESTRATOR);
    role_and_binding(&metadata, vec![rule], &spec.namespace, ORCHESTRATOR)
}

fn secret(spec: &LaunchSpec, name: &str, component: &str) -> Value {
    let files = spec.credentials.files_for(component);
    let data = files.map(|(file, bytes)| (file.to_owned(), ByteString(bytes.to_vec())));
    Secret {
        metadata: metadata(spec, name),
        type_: Some("Opaque".to_owned()),
        immutable: Some(true),
        data: Some(data.collect()),
        ..Secret::default()
    }
    .into_json()
}

fn config_map(spec: &LaunchSpec, name: &str) -> ConfigMap {
    ConfigMap {
        metadata: metadata(spec, name),
        ..ConfigMap::default()
    }
}

fn config(spec: &LaunchSpec) -> Value {
    let plugin = spec.plugin.clone().map(ByteString);
    ConfigMap {
        immutable: Some(true),
        data: Some(string_map(&[(CONFIG_FILE, &spec.config)])),
        binary_data: plugin.map(|plugin| [(PLUGIN_FILE.to_owned(), plugin)].into()),
        ..config_map(spec, CONFIG)
    }
    .into_json()
}

fn orchestrator_service(spec: &LaunchSpec) -> Value {
    Service {
        metadata: metadata(spec, ORCHESTRATOR),
        spec: Some(ServiceSpec {
            cluster_ip: Some("None".to_owned()),
            // Workers retry until the orchestrator responds, so its address can be published before it is ready.
            publish_not_ready_addresses: Some(true),
            selector: Some(string_map(&[(ROLE_LABEL, "orchestrator")])),
            ports: Some(vec![ServicePort {
                // The prefix `tcp` keeps sidecars from interpreting the encrypted gRPC traffic.
                name: Some("tcp-orchestrator".to_owned()),
                port: spec.orchestrator_port.into(),
                ..ServicePort::default()
            }]),
            ..ServiceSpec::default()
        }),
        ..Service::default()
    }
    .into_json()
}

fn worker_service(spec: &LaunchSpec, name: &str) -> Value {
    let ports = spec.ports.iter().map(|port| ServicePort {
        name: Some(port.name.clone()),
        port: port.port.into(),
        target_port: Some(IntOrString::Int(port.port.into())),
        protocol: Some(port.protocol.clone()),
        ..ServicePort::default()
    });
    Service {
        metadata: metadata(spec, name),
        spec: Some(ServiceSpec {
            selector: Some(string_map(&[(WORKER_LABEL, name)])),
            ports: Some(ports.collect()),
            ..ServiceSpec::default()
        }),
        ..Service::default()
    }
    .into_json()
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
    let nodes = spec.nodes.iter().map(|node| node_name_term(&node.name));
    let settings = PodSettings {
        image: &spec.orchestrator_image,
        args: command_args("orchestrator", args),
        // The rest of the file system is read-only, so put the cache here.
        env: vec![env_var("KPERF_CACHE_DIR", format!("{STATE_DIR}/cache"))],
        ports: vec![ContainerPort {
            name: Some("tcp-orch".to_owned()),
            container_port: spec.orchestrator_port.into(),
            ..ContainerPort::default()
        }],
        volumes: vec![
            secret_volume(ORCHESTRATOR, spec.pod_user),
            config_volume(),
            // This volume survives a container restart, so that the run can resume.
            MountedVolume::empty_dir("state", STATE_DIR),
        ],
        service_account: ORCHESTRATOR,
        mount_token: true,
        affinity: node_affinity(nodes.collect()),
        ..shared_settings(spec)
    };
    let labels = [(ROLE_LABEL, "orchestrator")];
    pod(spec, ORCHESTRATOR, &labels, settings.into_spec())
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
    let ports = spec.ports.iter().map(|port| ContainerPort {
        name: Some(port.name.clone()),
        container_port: port.port.into(),
        protocol: Some(port.protocol.clone()),
        ..ContainerPort::default()
    });
    let mut settings = PodSettings {
        image: &spec.worker_image,
        args: command_args("worker", args),
        env: vec![
            env_from_field("POD_NAME", "metadata.name"),
            env_from_field("NODE_NAME", "spec.nodeName"),
            env_from_field("POD_IP", "status.podIP"),
            env_var("TMPDIR", "/tmp".to_owned()),
        ],
        resources: worker_resources(spec),
        volumes: vec![
            secret_volume(WORKER, spec.pod_user),
            // Some tools write temporary files.
            MountedVolume::empty_dir("tmp", "/tmp"),
        ],
        service_account: WORKER,
        affinity: node_affinity(vec![node_name_term(&node.name)]),
        ..shared_settings(spec)
    };
    // Do not declare ports on the host network, because that would reserve them against all other pods on the node.
    if !planned.is_in_host_network() {
        settings.ports = ports.collect();
    }
    let mut pod_spec = settings.into_spec();
    if planned.is_in_host_network() {
        pod_spec.host_network = Some(true);
        pod_spec.dns_policy = Some("ClusterFirstWithHostNet".to_owned());
    }
    pod(
        spec,
        name,
        &[(ROLE_LABEL, "worker"), (WORKER_LABEL, name)],
        pod_spec,
    )
}

fn worker_resources(spec: &LaunchSpec) -> Option<ResourceRequirements> {
    let requests: BTreeMap<_, _> = [("cpu", &spec.worker_cpu), ("memory", &spec.worker_memory)]
        .into_iter()
        .filter(|(_, amount)| !amount.is_empty())
        .map(|(name, amount)| (name.to_owned(), Quantity(amount.clone())))
        .collect();
    (!requests.is_empty()).then(|| ResourceRequirements {
        requests: Some(requests),
        ..ResourceRequirements::default()
    })
}

/// Settings shared by the orchestrator's pod and the workers' pods.
fn shared_settings(spec: &LaunchSpec) -> PodSettings<'_> {
    PodSettings {
        container_name: "kperf-host",
        image: "",
        image_pull_policy: &spec.image_pull_policy,
        command: &["kperf-host", "net"],
        args: Vec::new(),
        env: Vec::new(),
        ports: Vec::new(),
        resources: None,
        volumes: Vec::new(),
        restart_policy: "OnFailure",
        service_account: "",
        mount_token: false,
        affinity: None,
        user: spec.pod_user,
    }
}

fn pod(spec: &LaunchSpec, name: &str, labels: &[(&str, &str)], pod_spec: PodSpec) -> Value {
    let mut labels = labels.to_vec();
    labels.extend(spec.inject.then_some(("sidecar.istio.io/inject", "true")));
    let mut metadata = object_meta(Some(&spec.namespace), name, run_labels(&spec.run, &labels));
    let annotations = metadata.annotations.insert(no_eviction_annotations());
    if spec.inject {
        // Start the program after its sidecar, because it cannot connect until the sidecar is running.
        let config = r#"{"holdApplicationUntilProxyStarts": true}"#;
        annotations.extend(string_map(&[("proxy.istio.io/config", config)]));
    }
    let mut pod = Pod {
        metadata,
        spec: Some(pod_spec),
        ..Pod::default()
    }
    .into_json();
    set_tolerations(&mut pod["spec"], &spec.tolerations);
    pod
}

/// Selects a node by its name in the same way as DaemonSets do, so the scheduler still checks that the pod fits.
fn node_name_term(name: &str) -> NodeSelectorTerm {
    NodeSelectorTerm {
        match_fields: Some(vec![requirement_in("metadata.name", vec![name.to_owned()])]),
        ..NodeSelectorTerm::default()
    }
}

fn config_volume() -> MountedVolume {
    MountedVolume {
        path: CONFIG_DIR,
        volume: Volume {
            name: "config".to_owned(),
            config_map: Some(ConfigMapVolumeSource {
                name: CONFIG.to_owned(),
                ..ConfigMapVolumeSource::default()
            }),
            ..Volume::default()
        },
    }
}

fn secret_volume(name: &str, user: PodUser) -> MountedVolume {
    let mode = match user {
        PodUser::Fixed => 0o440,
        // The files belong to root unless the cluster assigns an `fsGroup`, and not every security context constraint does.
        PodUser::Unset => 0o444,
    };
    MountedVolume {
        path: TLS_DIR,
        volume: Volume {
            name: "tls".to_owned(),
            secret: Some(SecretVolumeSource {
                secret_name: Some(name.to_owned()),
                default_mode: Some(mode),
                ..SecretVolumeSource::default()
            }),
            ..Volume::default()
        },
    }
}
