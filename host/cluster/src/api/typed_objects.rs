//! Serialises the objects that the host defines with k8s-openapi types, and builds the parts that they share.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        admissionregistration::v1::WebhookClientConfig,
        apps::v1::{DaemonSet, StatefulSet},
        authorization::v1::SelfSubjectAccessReview,
        batch::v1::Job,
        core::v1::{
            Affinity, ConfigMap, EnvVar, EnvVarSource, Event, Namespace, Node, NodeAffinity,
            NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, ObjectFieldSelector, Pod,
            Secret, Service, ServiceAccount,
        },
        flowcontrol::v1::{
            self as flowcontrol, FlowSchema, PolicyRulesWithSubjects, PriorityLevelConfiguration,
            ResourcePolicyRule, ServiceAccountSubject,
        },
        rbac::v1::{
            ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, RoleRef, Subject,
        },
    },
    apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta},
};
use serde_json::Value;

/// Converts a k8s-openapi object to JSON.
///
/// Use this trait instead of serde. The serialiser of a type such as `PodSpec` is large, and would be compiled again
/// for each crate and each output format.
pub trait IntoJson {
    fn into_json(self) -> Value;
}

macro_rules! impl_into_json {
    ($($object:ty),+ $(,)?) => {$(
        impl IntoJson for $object {
            #[inline(never)]
            fn into_json(self) -> Value {
                // Only a map with non-string keys can fail, and these types have none.
                serde_json::to_value(self).unwrap_or_default()
            }
        }
    )+};
}

impl_into_json!(
    ClusterRole,
    ClusterRoleBinding,
    ConfigMap,
    DaemonSet,
    Event,
    FlowSchema,
    Job,
    Namespace,
    Node,
    Pod,
    PriorityLevelConfiguration,
    Role,
    RoleBinding,
    Secret,
    SelfSubjectAccessReview,
    Service,
    ServiceAccount,
    StatefulSet,
    WebhookClientConfig,
);

pub fn strings(items: &[&str]) -> Vec<String> {
    items.iter().map(|&item| item.to_owned()).collect()
}

/// Builds labels, annotations or the data of a ConfigMap.
pub fn string_map(entries: &[(&str, &str)]) -> BTreeMap<String, String> {
    let mut map = BTreeMap::new();
    for &(key, value) in entries {
        map.insert(key.to_owned(), value.to_owned());
    }
    map
}

/// `namespace` is `None` for cluster-scoped kinds.
pub fn object_meta(
    namespace: Option<&str>,
    name: &str,
    labels: BTreeMap<String, String>,
) -> ObjectMeta {
    ObjectMeta {
        namespace: namespace.map(str::to_owned),
        name: Some(name.to_owned()),
        labels: (!labels.is_empty()).then_some(labels),
        ..ObjectMeta::default()
    }
}

/// The metadata of a pod template.
pub fn template_meta(labels: BTreeMap<String, String>) -> ObjectMeta {
    ObjectMeta {
        labels: Some(labels),
        ..ObjectMeta::default()
    }
}

/// The annotations by which Cluster Autoscaler and Karpenter leave a pod on its node.
pub fn no_eviction_annotations() -> BTreeMap<String, String> {
    string_map(&[
        ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"),
        ("karpenter.sh/do-not-disrupt", "true"),
    ])
}

/// The metadata of a template for pods whose eviction would spoil a measurement.
pub fn no_eviction_template_meta(labels: BTreeMap<String, String>) -> ObjectMeta {
    ObjectMeta {
        annotations: Some(no_eviction_annotations()),
        ..template_meta(labels)
    }
}

pub fn match_labels(labels: BTreeMap<String, String>) -> LabelSelector {
    LabelSelector {
        match_labels: Some(labels),
        ..LabelSelector::default()
    }
}

pub fn namespace(name: &str, labels: BTreeMap<String, String>) -> Value {
    Namespace {
        metadata: object_meta(None, name, labels),
        ..Namespace::default()
    }
    .into_json()
}

pub fn env_var(name: &str, value: String) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value: Some(value),
        ..EnvVar::default()
    }
}

/// Builds an environment variable that holds a field of the pod (downward API).
pub fn env_from_field(name: &str, path: &str) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                field_path: path.to_owned(),
                ..ObjectFieldSelector::default()
            }),
            ..EnvVarSource::default()
        }),
        ..EnvVar::default()
    }
}

/// Requires that a node's label or field `key` has one of the values.
pub fn requirement_in(key: &str, values: Vec<String>) -> NodeSelectorRequirement {
    NodeSelectorRequirement {
        key: key.to_owned(),
        operator: "In".to_owned(),
        values: Some(values),
    }
}

/// Builds an affinity for nodes that match any of the terms. Returns `None`, which allows every node, without terms.
pub fn node_affinity(node_selector_terms: Vec<NodeSelectorTerm>) -> Option<Affinity> {
    (!node_selector_terms.is_empty()).then(|| Affinity {
        node_affinity: Some(NodeAffinity {
            required_during_scheduling_ignored_during_execution: Some(NodeSelector {
                node_selector_terms,
            }),
            ..NodeAffinity::default()
        }),
        ..Affinity::default()
    })
}

/// Builds an affinity for nodes whose labels meet all requirements. Returns `None` without requirements.
pub fn node_label_affinity(requirements: Vec<NodeSelectorRequirement>) -> Option<Affinity> {
    if requirements.is_empty() {
        return None;
    }
    node_affinity(vec![NodeSelectorTerm {
        match_expressions: Some(requirements),
        ..NodeSelectorTerm::default()
    }])
}

pub fn policy_rule(group: &str, resource: &str, verbs: &[&str]) -> PolicyRule {
    PolicyRule {
        api_groups: Some(strings(&[group])),
        resources: Some(strings(&[resource])),
        verbs: strings(verbs),
        ..PolicyRule::default()
    }
}

/// Builds a role, and a binding that grants the role to a service account. Both get the same metadata. Without a
/// namespace in the metadata, they are a ClusterRole and a ClusterRoleBinding.
pub fn role_and_binding(
    metadata: &dyn Fn() -> ObjectMeta,
    rules: Vec<PolicyRule>,
    account_namespace: &str,
    account_name: &str,
) -> [Value; 2] {
    let ObjectMeta {
        name, namespace, ..
    } = metadata();
    let role_ref = |kind: &str| RoleRef {
        api_group: Some("rbac.authorization.k8s.io".to_owned()),
        kind: kind.to_owned(),
        name: name.unwrap_or_default(),
    };
    let subjects = Some(vec![Subject {
        kind: "ServiceAccount".to_owned(),
        name: account_name.to_owned(),
        namespace: Some(account_namespace.to_owned()),
        ..Subject::default()
    }]);
    if namespace.is_some() {
        let role = Role {
            metadata: metadata(),
            rules: Some(rules),
        };
        let binding = RoleBinding {
            metadata: metadata(),
            role_ref: role_ref("Role"),
            subjects,
        };
        [role.into_json(), binding.into_json()]
    } else {
        let role = ClusterRole {
            metadata: metadata(),
            rules: Some(rules),
            ..ClusterRole::default()
        };
        let binding = ClusterRoleBinding {
            metadata: metadata(),
            role_ref: role_ref("ClusterRole"),
            subjects,
        };
        [role.into_json(), binding.into_json()]
    }
}

/// Builds a FlowSchema rule that matches all resource requests of a service account.
pub fn service_account_flow_rule(namespace: &str, name: &str) -> PolicyRulesWithSubjects {
    let any = || strings(&["*"]);
    PolicyRulesWithSubjects {
        subjects: vec![flowcontrol::Subject {
            kind: "ServiceAccount".to_owned(),
            service_account: Some(ServiceAccountSubject {
                name: name.to_owned(),
                namespace: namespace.to_owned(),
            }),
            ..flowcontrol::Subject::default()
        }],
        resource_rules: Some(vec![ResourcePolicyRule {
            api_groups: any(),
            resources: any(),
            verbs: any(),
            namespaces: Some(any()),
            cluster_scope: Some(true),
        }]),
        ..PolicyRulesWithSubjects::default()
    }
}
