//! Known differences from kube-apiserver. The simulator's help prints them, and each conformance test that is affected
//! by a difference refers to it.

pub const KINDS: &str = "Only the common built-in kinds are served. Webhook configurations, admission policies, APIServices, FlowSchemas and \
    PriorityLevelConfigurations are among the missing kinds, so a manifest that contains one needs a real cluster.";
pub const PROTOBUF: &str = "CustomResourceDefinitions are never served as protobuf: the response is JSON if the client also accepts JSON, otherwise 406.";
pub const CBOR: &str = "CBOR is always enabled, as with the feature gate CBORServingAndStorage.";
pub const SCHEMAS: &str = "Unknown fields are preserved and fieldValidation is ignored. Validation covers only types, names, identity and the most \
    commonly omitted required fields. For custom resources, only the schema's types and required fields are checked.";
pub const MANAGED_FIELDS: &str =
    "managedFields tracks only server-side apply, so an update never conflicts with a later apply.";
pub const FOREGROUND: &str = "Foreground deletion behaves like background deletion.";
pub const ADMISSION: &str = "The only admission control is Pod Security (pod-security.kubernetes.io/enforce), for pods that access their node. \
    Authorisation distinguishes only an administrator and system:anonymous.";
pub const CONTROLLERS: &str = "The controllers ignore minReadySeconds, PodDisruptionBudgets, StatefulSet volume claims, preferred affinity, topology \
    spread and priorities, and do not adopt orphans. There are no controllers for CronJobs, \
    HorizontalPodAutoscalers and endpoints.";
pub const KUBEVIRT: &str = "KubeVirt (kubevirt=true) supports VirtualMachines, VirtualMachineInstances and their replica sets, without schemas, webhooks, migrations \
    and snapshots. Its subresource API starts, stops, restarts and pauses VMs and changes their volumes. Stopping and starting a VM \
    replaces the run strategies RerunOnFailure and Once with Halted and Always.";
pub const PROCESS: &str = "On macOS, /metrics does not report CPU time and memory.";

pub const ALL: &[&str] = &[
    KINDS,
    PROTOBUF,
    CBOR,
    SCHEMAS,
    MANAGED_FIELDS,
    FOREGROUND,
    ADMISSION,
    CONTROLLERS,
    KUBEVIRT,
    PROCESS,
];
