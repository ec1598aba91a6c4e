//! The stages of a cleanup.

use crate::api::Resource;

/// CRDs are deleted after their objects, and namespaces last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Objects,
    Definitions,
    Namespaces,
}

impl Stage {
    pub(super) fn of(resource: &Resource) -> Self {
        if resource.is("", "namespaces") {
            Self::Namespaces
        } else if resource.is("apiextensions.k8s.io", "customresourcedefinitions") {
            Self::Definitions
        } else {
            Self::Objects
        }
    }
}
