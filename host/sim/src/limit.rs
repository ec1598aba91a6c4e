//! Known differences from kube-apiserver. The simulator's help prints them, and each conformance test that is affected
//! by a difference refers to it.

pub const PROTOBUF: &str =
    "CustomResourceDefinitions are never protobuf: JSON where the client takes it too, else 406.";
pub const CBOR: &str = "CBOR is always there, as with the feature gate CBORServingAndStorage.";
pub const SCHEMAS: &str = "Unknown fields are kept, fieldValidation is not acted on, and beyond types validation is limited to names, identity and the fields most often missed; of the schemas of custom kinds, types and required fields count.";
pub const MANAGED_FIELDS: &str =
    "managedFields record appliers only, so an update never conflicts with a later apply.";
pub const FOREGROUND: &str = "Foreground deletion works as background deletion.";
pub const ADMISSION: &str = "No admission but of pods that reach into their node (by pod-security.kubernetes.io/enforce), and no authorisation beyond an administrator and system:anonymous.";
pub const CONTROLLERS: &str = "Its controllers know nothing of minReadySeconds, PodDisruptionBudgets, volume claims of StatefulSets, preferred affinity, spreading and priorities; they adopt no orphans, and there are none for ReplicationControllers, CronJobs, HorizontalPodAutoscalers and endpoints.";
pub const KUBEVIRT: &str = "Of KubeVirt (kubevirt=true) there are VirtualMachines, their instances and replica sets, without schemas, webhooks, migrations and snapshots. Its own API starts, stops, restarts and pauses them and changes their volumes, but for the run strategies Manual and RerunOnFailure.";
pub const PROCESS: &str = "On macOS its metrics lack its CPU time and memory.";

pub const ALL: &[&str] = &[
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
