//! Makes pods comply with the Pod Security level `restricted`, and with OpenShift's `restricted-v2`.

use k8s_openapi::api::core::v1::{Capabilities, PodSecurityContext, PodSpec, SeccompProfile};

use super::{ApiFailure, Cluster, Code, PreparedRequest};

/// The `nonroot` user of distroless images. Any non-root user would work.
const NONROOT_UID: i64 = 65532;
/// Discovery of the API group of OpenShift's security context constraints. The path has no version, so that it responds
/// even while the aggregated server of the group is unavailable.
const OPENSHIFT_SECURITY_GROUP: &str = "/apis/security.openshift.io";

/// Whether a pod specifies its user and group IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodUser {
    /// The pod runs as a non-root user that owns none of the image's files, even if the image's default is root.
    Fixed,
    /// The pod has no `runAsUser`, `runAsGroup` or `fsGroup`. OpenShift assigns IDs from the range of the namespace,
    /// and rejects any others.
    Unset,
}

impl PodUser {
    /// Returns the setting that the cluster admits. Sends one request, without retries.
    pub async fn discover(cluster: &Cluster) -> Result<Self, ApiFailure> {
        let request = PreparedRequest::for_path(OPENSHIFT_SECURITY_GROUP);
        match cluster.send(&request).await {
            Ok(_) => Ok(Self::Unset),
            // A user may be limited to the discovery of certain groups. OpenShift has no such limit by default.
            Err(failure) if matches!(failure.code, Code::NotFound | Code::Forbidden) => {
                Ok(Self::Fixed)
            }
            Err(failure) => Err(failure),
        }
    }
}

/// Adds the security context that the Pod Security level `restricted` requires to a pod spec.
pub fn set_restricted_security_context(pod: &mut PodSpec, user: PodUser) {
    let id = (user == PodUser::Fixed).then_some(NONROOT_UID);
    pod.security_context = Some(PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: id,
        run_as_group: id,
        fs_group: id,
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".to_owned(),
            ..SeccompProfile::default()
        }),
        ..PodSecurityContext::default()
    });
    for container in &mut pod.containers {
        let context = container.security_context.get_or_insert_default();
        context.allow_privilege_escalation = Some(false);
        context.capabilities = Some(Capabilities {
            drop: Some(vec!["ALL".to_owned()]),
            ..Capabilities::default()
        });
    }
}
