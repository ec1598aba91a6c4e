//! Manifest fragments that all kinds of pods share.

use std::collections::BTreeMap;

use kperf_cluster::{
    PodUser, RUN_LABEL, RunId,
    api::{
        Cluster, is_namespace_name, retry_idempotent,
        typed_objects::{string_map, strings},
    },
    k8s_openapi::api::core::v1::{
        Affinity, Container, ContainerPort, EmptyDirVolumeSource, EnvVar, PodSpec,
        ResourceRequirements, SecurityContext, Volume, VolumeMount,
    },
};
use kperf_engine::StopSignal;
use serde_json::Value;

use crate::error::LaunchError;

/// API group of roles and their bindings.
pub(crate) const RBAC: &str = "rbac.authorization.k8s.io";
pub(crate) const RBAC_V1: &str = "rbac.authorization.k8s.io/v1";
/// How long a pod may take to store its report after it was deleted.
pub(crate) const TERMINATION_GRACE_SECONDS: u64 = 30;

/// The label of a namespace that sets the enforced Pod Security level. It overrides the cluster's default.
pub(crate) const POD_SECURITY_LABEL: &str = "pod-security.kubernetes.io/enforce";
pub(crate) const APP_LABEL: (&str, &str) = ("app.kubernetes.io/name", "kperf-host");

/// Returns whether pods must specify their user in this cluster.
pub async fn discover_pod_user(
    cluster: &Cluster,
    stop: &StopSignal,
) -> Result<PodUser, LaunchError> {
    retry_idempotent(stop, || PodUser::discover(cluster))
        .await
        .map_err(LaunchError::api("cannot discover the server's API groups"))
}

/// Returns the labels of all objects of a run, plus `extra`.
pub(crate) fn run_labels(run: &RunId, extra: &[(&str, &str)]) -> BTreeMap<String, String> {
    let mut labels = string_map(&[APP_LABEL, (RUN_LABEL, run.as_str())]);
    labels.extend(string_map(extra));
    labels
}

/// Adds the user's tolerations, which are untyped, to a serialised pod spec.
pub(crate) fn set_tolerations(pod_spec: &mut Value, tolerations: &[Value]) {
    if !tolerations.is_empty() {
        pod_spec["tolerations"] = tolerations.into();
    }
}

/// A volume and the path of its mount in the container. Only `emptyDir` volumes are writable.
pub(crate) struct MountedVolume {
    pub(crate) path: &'static str,
    pub(crate) volume: Volume,
}

impl MountedVolume {
    /// An `emptyDir` volume, which lives as long as the pod.
    pub(crate) fn empty_dir(name: &str, path: &'static str) -> Self {
        let volume = Volume {
            name: name.to_owned(),
            empty_dir: Some(EmptyDirVolumeSource::default()),
            ..Volume::default()
        };
        Self { path, volume }
    }

    fn mount(&self) -> VolumeMount {
        VolumeMount {
            name: self.volume.name.clone(),
            mount_path: self.path.to_owned(),
            read_only: Some(self.volume.empty_dir.is_none()),
            ..VolumeMount::default()
        }
    }
}

/// The settings of a pod with one container that runs `kperf-host`.
pub(crate) struct PodSettings<'a> {
    pub(crate) container_name: &'a str,
    pub(crate) image: &'a str,
    /// Empty selects the cluster's default.
    pub(crate) image_pull_policy: &'a str,
    pub(crate) command: &'a [&'a str],
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<EnvVar>,
    pub(crate) ports: Vec<ContainerPort>,
    pub(crate) resources: Option<ResourceRequirements>,
    pub(crate) volumes: Vec<MountedVolume>,
    pub(crate) restart_policy: &'a str,
    pub(crate) service_account: &'a str,
    /// Whether the pod needs a service account token for the API server.
    pub(crate) mount_token: bool,
    pub(crate) affinity: Option<Affinity>,
    pub(crate) user: PodUser,
}

impl PodSettings<'_> {
    /// The spec complies with the Pod Security level `restricted`.
    pub(crate) fn into_spec(self) -> PodSpec {
        let container = Container {
            name: self.container_name.to_owned(),
            image: Some(self.image.to_owned()),
            image_pull_policy: Some(self.image_pull_policy.to_owned())
                .filter(|policy| !policy.is_empty()),
            command: Some(strings(self.command)),
            args: Some(self.args),
            env: Some(self.env),
            ports: Some(self.ports).filter(|ports| !ports.is_empty()),
            resources: self.resources,
            volume_mounts: Some(self.volumes.iter().map(MountedVolume::mount).collect()),
            // If the program fails, the end of its output becomes part of the pod's status.
            termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
            security_context: Some(SecurityContext {
                read_only_root_filesystem: Some(true),
                ..SecurityContext::default()
            }),
            ..Container::default()
        };
        let volumes = self.volumes.into_iter().map(|mounted| mounted.volume);
        let mut pod = PodSpec {
            restart_policy: Some(self.restart_policy.to_owned()),
            termination_grace_period_seconds: Some(TERMINATION_GRACE_SECONDS.cast_signed()),
            enable_service_links: Some(false),
            service_account_name: Some(self.service_account.to_owned()),
            automount_service_account_token: Some(self.mount_token),
            containers: vec![container],
            volumes: Some(volumes.collect()),
            affinity: self.affinity,
            ..PodSpec::default()
        };
        kperf_cluster::set_restricted_security_context(&mut pod, self.user);
        pod
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid namespace name {0:?}: use 1 to 63 lower-case letters, digits and '-', starting and ending with a letter or digit"
)]
pub struct NamespaceError(pub(crate) String);

pub(crate) fn check_namespace(name: &str) -> Result<(), NamespaceError> {
    if is_namespace_name(name) {
        Ok(())
    } else {
        Err(NamespaceError(name.to_owned()))
    }
}
