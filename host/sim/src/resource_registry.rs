//! The registry of API resources: built-in resources and custom resources.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    go_types::{GoType, TypeMismatch},
    json_accessors::{array_items, object_entries, str_or_empty},
    status_errors::qualified_name,
    store::Collection,
};

/// A resource as listed by discovery, with its objects.
#[derive(Debug)]
pub(crate) struct Resource {
    pub(crate) group: String,
    pub(crate) version: String,
    pub(crate) plural: String,
    pub(crate) singular: String,
    pub(crate) kind: String,
    pub(crate) list_kind: String,
    pub(crate) namespaced: bool,
    pub(crate) short_names: Vec<String>,
    pub(crate) categories: Vec<String>,
    pub(crate) subresources: Vec<String>,
    /// True for a custom resource. Its list items include their kind, and it does not support strategic merge patches.
    pub(crate) custom: bool,
    /// The Go type into which the real server decodes an object. For custom resources it decodes only the metadata.
    go_type: Option<GoType>,
    /// Schema of a custom resource.
    pub(crate) schema: Value,
    /// Shared by all versions of the resource.
    pub(crate) collection: Arc<Collection>,
}

impl Resource {
    /// The name in messages, such as `pods` or `deployments.apps`.
    pub(crate) fn qualified_name(&self) -> String {
        qualified_name(&self.plural, &self.group)
    }

    /// Group and version, such as `v1` or `apps/v1`.
    pub(crate) fn api_version(&self) -> String {
        match self.group.as_str() {
            "" => self.version.clone(),
            group => format!("{group}/{}", self.version),
        }
    }

    /// Fails if a value in the object does not have the type that the resource requires.
    pub(crate) fn check_types(&self, object: &Value) -> Result<(), Box<TypeMismatch>> {
        let typed = if self.custom {
            &object["metadata"]
        } else {
            object
        };
        self.go_type.map_or(Ok(()), |go_type| go_type.check(typed))
    }

    /// True if objects can be encoded as protobuf.
    pub(crate) fn has_protobuf(&self) -> bool {
        // The schemas in CustomResourceDefinitions use custom protobuf encodings.
        !self.custom && self.group != "apiextensions.k8s.io"
    }

    pub(crate) fn is(&self, group: &str, plural: &str) -> bool {
        self.group == group && self.plural == plural
    }

    pub(crate) fn has_subresource(&self, name: &str) -> bool {
        self.subresources.iter().any(|s| s == name)
    }
}

/// All resources. A registry is immutable and is replaced as a whole, so that each request works with a consistent
/// snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registry {
    resources: Vec<Arc<Resource>>,
}

/// Columns: group, version, plural, singular, kind, namespaced, short names, categories, subresources.
type Row = (
    &'static str,
    &'static str,
    &'static str,
    &'static str,
    &'static str,
    bool,
    &'static [&'static str],
    &'static [&'static str],
    &'static [&'static str],
);

const ALL: &[&str] = &["all"];
const API_EXT: &[&str] = &["api-extensions"];
const STATUS: &[&str] = &["status"];
const SCALE: &[&str] = &["scale", "status"];
const NONE: &[&str] = &[];

#[rustfmt::skip]
const BUILTIN: &[Row] = &[
    ("", "v1", "bindings", "binding", "Binding", true, NONE, NONE, NONE),
    ("", "v1", "configmaps", "configmap", "ConfigMap", true, &["cm"], NONE, NONE),
    ("", "v1", "endpoints", "endpoints", "Endpoints", true, &["ep"], NONE, NONE),
    ("", "v1", "events", "event", "Event", true, &["ev"], NONE, NONE),
    ("", "v1", "limitranges", "limitrange", "LimitRange", true, &["limits"], NONE, NONE),
    ("", "v1", "namespaces", "namespace", "Namespace", false, &["ns"], NONE, &["finalize", "status"]),
    ("", "v1", "nodes", "node", "Node", false, &["no"], NONE, STATUS),
    ("", "v1", "persistentvolumeclaims", "persistentvolumeclaim", "PersistentVolumeClaim", true, &["pvc"], NONE, STATUS),
    ("", "v1", "persistentvolumes", "persistentvolume", "PersistentVolume", false, &["pv"], NONE, STATUS),
    ("", "v1", "pods", "pod", "Pod", true, &["po"], ALL, &["binding", "eviction", "log", "status"]),
    ("", "v1", "podtemplates", "podtemplate", "PodTemplate", true, NONE, NONE, NONE),
    ("", "v1", "replicationcontrollers", "replicationcontroller", "ReplicationController", true, &["rc"], ALL, SCALE),
    ("", "v1", "resourcequotas", "resourcequota", "ResourceQuota", true, &["quota"], NONE, STATUS),
    ("", "v1", "secrets", "secret", "Secret", true, NONE, NONE, NONE),
    ("", "v1", "serviceaccounts", "serviceaccount", "ServiceAccount", true, &["sa"], NONE, NONE),
    ("", "v1", "services", "service", "Service", true, &["svc"], ALL, STATUS),
    ("apps", "v1", "controllerrevisions", "controllerrevision", "ControllerRevision", true, NONE, NONE, NONE),
    ("apps", "v1", "daemonsets", "daemonset", "DaemonSet", true, &["ds"], ALL, STATUS),
    ("apps", "v1", "deployments", "deployment", "Deployment", true, &["deploy"], ALL, SCALE),
    ("apps", "v1", "replicasets", "replicaset", "ReplicaSet", true, &["rs"], ALL, SCALE),
    ("apps", "v1", "statefulsets", "statefulset", "StatefulSet", true, &["sts"], ALL, SCALE),
    ("autoscaling", "v2", "horizontalpodautoscalers", "horizontalpodautoscaler", "HorizontalPodAutoscaler", true, &["hpa"], ALL, STATUS),
    ("batch", "v1", "cronjobs", "cronjob", "CronJob", true, &["cj"], ALL, STATUS),
    ("batch", "v1", "jobs", "job", "Job", true, NONE, ALL, STATUS),
    ("networking.k8s.io", "v1", "ingressclasses", "ingressclass", "IngressClass", false, NONE, NONE, NONE),
    ("networking.k8s.io", "v1", "ingresses", "ingress", "Ingress", true, &["ing"], NONE, STATUS),
    ("networking.k8s.io", "v1", "networkpolicies", "networkpolicy", "NetworkPolicy", true, &["netpol"], NONE, NONE),
    ("policy", "v1", "poddisruptionbudgets", "poddisruptionbudget", "PodDisruptionBudget", true, &["pdb"], NONE, STATUS),
    ("rbac.authorization.k8s.io", "v1", "clusterrolebindings", "clusterrolebinding", "ClusterRoleBinding", false, NONE, NONE, NONE),
    ("rbac.authorization.k8s.io", "v1", "clusterroles", "clusterrole", "ClusterRole", false, NONE, NONE, NONE),
    ("rbac.authorization.k8s.io", "v1", "rolebindings", "rolebinding", "RoleBinding", true, NONE, NONE, NONE),
    ("rbac.authorization.k8s.io", "v1", "roles", "role", "Role", true, NONE, NONE, NONE),
    ("storage.k8s.io", "v1", "storageclasses", "storageclass", "StorageClass", false, &["sc"], NONE, NONE),
    ("scheduling.k8s.io", "v1", "priorityclasses", "priorityclass", "PriorityClass", false, &["pc"], NONE, NONE),
    ("coordination.k8s.io", "v1", "leases", "lease", "Lease", true, NONE, NONE, NONE),
    ("discovery.k8s.io", "v1", "endpointslices", "endpointslice", "EndpointSlice", true, NONE, NONE, NONE),
    ("apiextensions.k8s.io", "v1", "customresourcedefinitions", "customresourcedefinition", "CustomResourceDefinition", false, &["crd", "crds"], API_EXT, STATUS),
];

impl Registry {
    /// The resources every server has.
    pub(crate) fn builtin() -> Self {
        let owned = |list: &[&str]| list.iter().map(|s| (*s).to_owned()).collect();
        let resources = BUILTIN
            .iter()
            .map(
                |&(
                    group,
                    version,
                    plural,
                    singular,
                    kind,
                    namespaced,
                    short_names,
                    categories,
                    subresources,
                )| {
                    Arc::new(Resource {
                        group: group.into(),
                        version: version.into(),
                        plural: plural.into(),
                        singular: singular.to_owned(),
                        kind: kind.into(),
                        list_kind: format!("{kind}List"),
                        namespaced,
                        short_names: owned(short_names),
                        categories: owned(categories),
                        subresources: owned(subresources),
                        custom: false,
                        go_type: GoType::by_name(&format!("{version}.{kind}")),
                        schema: Value::Null,
                        collection: Arc::default(),
                    })
                },
            )
            .collect();
        Self { resources }
    }

    pub(crate) fn find(&self, group: &str, version: &str, plural: &str) -> Option<Arc<Resource>> {
        // A linear search: with a few dozen resources, it is as fast as a hash map, because the lengths are compared
        // first.
        self.resources
            .iter()
            .find(|r| r.plural == plural && r.version == version && r.group == group)
            .cloned()
    }

    /// All resources in one version of an API group.
    pub(crate) fn in_group_version<'a>(
        &'a self,
        group: &'a str,
        version: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Resource>> {
        self.resources
            .iter()
            .filter(move |r| r.group == group && r.version == version)
    }

    pub(crate) fn resources(&self) -> &[Arc<Resource>] {
        &self.resources
    }

    /// Adds the served versions of a CustomResourceDefinition, or replaces them.
    pub(crate) fn with_custom(&self, definition: &Value) -> Self {
        let spec = &definition["spec"];
        let names = &spec["names"];
        let text = |value: &Value| str_or_empty(value).to_owned();
        let texts = |value: &Value| -> Vec<String> { array_items(value).map(text).collect() };
        let text_or = |value: &Value, default: String| match str_or_empty(value) {
            "" => default,
            value => value.to_owned(),
        };
        let (group, plural) = (text(&spec["group"]), text(&names["plural"]));
        let kind = text(&names["kind"]);
        let existing = self.resources.iter().find(|r| r.is(&group, &plural));
        let collection = existing
            .map(|r| Arc::clone(&r.collection))
            .unwrap_or_default();
        let mut next = self.without_custom(&group, &plural);
        for version in array_items(&spec["versions"]).filter(|version| version["served"] != false) {
            next.resources.push(Arc::new(Resource {
                group: group.clone(),
                version: text(&version["name"]),
                plural: plural.clone(),
                singular: text_or(&names["singular"], kind.to_lowercase()),
                kind: kind.clone(),
                list_kind: text_or(&names["listKind"], format!("{kind}List")),
                namespaced: spec["scope"] == "Namespaced",
                short_names: texts(&names["shortNames"]),
                categories: texts(&names["categories"]),
                subresources: object_entries(&version["subresources"])
                    .map(|(name, _)| name.clone())
                    .collect(),
                custom: true,
                go_type: GoType::by_name("v1.ObjectMeta"),
                schema: version["schema"]["openAPIV3Schema"].clone(),
                collection: Arc::clone(&collection),
            }));
        }
        next
    }

    pub(crate) fn without_custom(&self, group: &str, plural: &str) -> Self {
        Self {
            resources: self
                .resources
                .iter()
                .filter(|r| !(r.custom && r.is(group, plural)))
                .cloned()
                .collect(),
        }
    }
}
