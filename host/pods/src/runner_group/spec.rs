//! The settings of a runner group.

use std::{collections::BTreeMap, fmt, str::FromStr};

use kperf_cluster::{
    RunId, access::grant::Grant, api::is_namespace_name,
    k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use serde_json::Value;

use super::runner_files::Bundle;
use crate::manifest_fragments::{NamespaceError, check_namespace};

/// Maximum length of a group's name, which is the prefix of its pod names.
const MAX_NAME_LEN: usize = 40;

#[derive(Clone, Debug)]
pub struct GroupSpec {
    /// Name of the Job, and prefix of all other object names.
    pub name: String,
    /// The group's namespace; created if it does not exist.
    pub namespace: String,
    pub run: RunId,
    /// Container image with `kperf-host`.
    pub image: String,
    /// `Always`, `IfNotPresent` or `Never`; empty selects the cluster's default.
    pub image_pull_policy: String,
    pub bundle: Bundle,
    /// Permissions that the runners need for their requests.
    pub grants: Vec<Grant>,
    /// An existing service account, whose permissions the user manages; `None` creates one for this group.
    pub service_account: Option<String>,
    /// Owner of the group's objects. When it is deleted, they are deleted too.
    pub owner: Option<Owner>,
    /// Labels that a node must have, each with its allowed values.
    pub affinity: Vec<(String, Vec<String>)>,
    /// Tolerations as in a pod's manifest.
    pub tolerations: Vec<Value>,
    /// Resource requests and limits as in a container's manifest; null sets none.
    pub resources: Value,
    /// `resources` without the default requests, for a namespace that rejects the defaults.
    pub explicit_resources: Value,
    /// Additional labels for the Job and its pods.
    pub labels: BTreeMap<String, String>,
    pub flow: FlowControl,
    /// Log level of the runners, as in kperf's `-v`.
    pub verbosity: u32,
}

/// Invalid or contradictory settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    #[error(
        "invalid runner group name {0:?}: use 1 to {MAX_NAME_LEN} lower-case letters, digits and '-', starting with a letter and ending with a letter or digit"
    )]
    Name(String),
    #[error(transparent)]
    Namespace(#[from] NamespaceError),
    #[error("a runner group needs at least one runner, but `count` is 0")]
    NoRunners,
    #[error(
        "cannot grant {0} to runners: the RBAC wildcard * would include subresources such as exec and proxy; list the resources explicitly"
    )]
    Wildcard(String),
    #[error(
        "cannot grant {grant} to runners: RBAC has no rule for all subresources of {resource}; list them explicitly, \
         as in get:{resource}/status"
    )]
    SubresourceWildcard { grant: String, resource: String },
}

impl GroupSpec {
    pub fn validate(&self) -> Result<(), SpecError> {
        check_name(&self.name)?;
        check_namespace(&self.namespace)?;
        if self.bundle.plan.count == 0 {
            return Err(SpecError::NoRunners);
        }
        match self
            .grants
            .iter()
            .find(|grant| grant.to_rbac_rule().is_none())
        {
            Some(grant) => Err(match grant.resource_with_wildcard_subresource() {
                Some(resource) if resource != "*" => SpecError::SubresourceWildcard {
                    grant: grant.to_string(),
                    resource: resource.to_owned(),
                },
                _ => SpecError::Wildcard(grant.to_string()),
            }),
            None => Ok(()),
        }
    }

    pub fn service_account_name(&self) -> &str {
        self.service_account.as_deref().unwrap_or(&self.name)
    }
}

pub(crate) fn check_name(name: &str) -> Result<(), SpecError> {
    let starts_with_letter = name
        .bytes()
        .next()
        .is_some_and(|byte| byte.is_ascii_lowercase());
    if starts_with_letter && name.len() <= MAX_NAME_LEN && is_namespace_name(name) {
        Ok(())
    } else {
        Err(SpecError::Name(name.to_owned()))
    }
}

/// How the API server prioritises the group's requests (API Priority and Fairness), written as
/// `PRIORITY-LEVEL:MATCHING-PRECEDENCE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlowControl {
    /// Name of an existing PriorityLevelConfiguration.
    pub priority_level: String,
    /// 1 to 10 000. If several FlowSchemas match a request, the one with the lowest precedence applies.
    pub precedence: u32,
}

impl Default for FlowControl {
    /// kperf's default: `workload-low:1000`.
    fn default() -> Self {
        Self {
            priority_level: "workload-low".to_owned(),
            precedence: 1000,
        }
    }
}

impl FromStr for FlowControl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let format_error =
            || format!("expected PriorityLevel:MatchingPrecedence format, but got {text}");
        let (level, precedence) = text.split_once(':').ok_or_else(format_error)?;
        let precedence: u32 = precedence.parse().map_err(|_| format_error())?;
        if level.is_empty() {
            return Err(format_error());
        }
        if !(1..=10_000).contains(&precedence) {
            return Err(format!(
                "invalid matching precedence {precedence}: must be between 1 and 10000"
            ));
        }
        Ok(Self {
            priority_level: level.to_owned(),
            precedence,
        })
    }
}

impl fmt::Display for FlowControl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.priority_level, self.precedence)
    }
}

/// Owner of the group's objects, written as `apiVersion:kind:name:uid`. When it is deleted, they are deleted too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    api_version: String,
    kind: String,
    name: String,
    uid: String,
}

impl FromStr for Owner {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split(':').collect::<Vec<_>>().as_slice() {
            [api_version, kind, name, uid]
                if [api_version, kind, name, uid]
                    .iter()
                    .all(|part| !part.is_empty()) =>
            {
                Ok(Self {
                    api_version: (*api_version).to_owned(),
                    kind: (*kind).to_owned(),
                    name: (*name).to_owned(),
                    uid: (*uid).to_owned(),
                })
            }
            _ => Err(format!(
                "{text} own reference is not apiVersion:kind:name:uid format (`ownerReference` needs four non-empty parts)"
            )),
        }
    }
}

impl Owner {
    pub(crate) fn reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: self.api_version.clone(),
            kind: self.kind.clone(),
            name: self.name.clone(),
            uid: self.uid.clone(),
            controller: Some(true),
            ..OwnerReference::default()
        }
    }
}

#[cfg(test)]
mod tests;
