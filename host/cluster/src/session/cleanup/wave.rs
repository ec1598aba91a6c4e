//! The waves of a cleanup, and the kinds that belong to them.

use crate::api::Resource;

/// The waves in the order of their deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Wave {
    /// Objects that act on the requests of all users, and can reject the deletion of other objects.
    Admission,
    Measurement,
    Setup,
    Definitions,
    /// Namespaces without support objects.
    Namespaces,
    /// The objects that a controller may consist of.
    Support,
    SupportNamespaces,
    /// Objects that should have gone with their owners, and objects that a controller keeps recreating.
    Remainder,
}

pub(super) fn is_namespace(resource: &Resource) -> bool {
    resource.is("", "namespaces")
}

pub(super) fn is_definition(resource: &Resource) -> bool {
    resource.is("apiextensions.k8s.io", "customresourcedefinitions")
}

/// The deletion of a CRD or a namespace deletes its objects.
pub(super) fn is_container(resource: &Resource) -> bool {
    is_namespace(resource) || is_definition(resource)
}

pub(super) fn is_api_service(resource: &Resource) -> bool {
    resource.is("apiregistration.k8s.io", "apiservices")
}

/// Webhook configurations, admission policies and the settings of API Priority and Fairness.
pub(super) fn is_admission_kind(resource: &Resource) -> bool {
    matches!(
        &*resource.group,
        "admissionregistration.k8s.io" | "flowcontrol.apiserver.k8s.io"
    )
}

/// A controller's workload and credentials.
pub(super) fn is_controller_kind(resource: &Resource) -> bool {
    matches!(
        (&*resource.group, &*resource.plural),
        ("apps" | "rbac.authorization.k8s.io", _) | ("", "serviceaccounts" | "secrets")
    )
}

/// Adds a controller's configuration and endpoints, and the nodes on which it runs.
pub(super) fn is_support_kind(resource: &Resource) -> bool {
    is_controller_kind(resource)
        || is_api_service(resource)
        || matches!(
            (&*resource.group, &*resource.plural),
            ("", "configmaps" | "services" | "endpoints" | "nodes") | ("discovery.k8s.io", _)
        )
}
