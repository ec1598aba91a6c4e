//! The manifests of a group's objects.
//!
//! | object | purpose |
//! | --- | --- |
//! | ConfigMap of the group | plan and profile; created first, so that it reserves the name |
//! | ConfigMaps of components | plugin components that are not built in, compressed and split into parts |
//! | ConfigMap for the start time, and one per runner | created up front, so that runners need no `create` permission |
//! | ServiceAccount | for this group only, unless the user names an existing service account |
//! | Role and RoleBinding | allow runners to get and patch these ConfigMaps by name, and to get the Job |
//! | further Roles or a ClusterRole, with bindings | permissions for the requests of the load, and nothing else |
//! | FlowSchema | the APF priority level of the group's requests |
//! | Job, Indexed | runs the runners; a failed runner does not stop the others, and is not restarted |

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{
    plan_file::PermissionScope,
    runner_files::{PLAN_FILE, PROFILE_FILE},
    spec::GroupSpec,
};
use crate::{
    manifest_fragments::{self, Pod, RBAC_V1, Volume, env_from_field},
    report_store::{STATE_LABEL, report_config_map_name, start_config_map_name},
};

/// Default namespace of runner groups, as in kperf.
pub const NAMESPACE: &str = "runnergroups-kperf-io";
/// Label on all objects of a group. Its value is the group's name.
pub const GROUP_LABEL: &str = "kperf-host.io/runner-group";
/// Label on a namespace that was created for runner groups, and is deleted with its last group.
pub(crate) const NAMESPACE_LABEL: &str = "kperf-host.io/runner-groups";
/// Label that distinguishes the ConfigMaps of a group.
pub(crate) const PART_LABEL: &str = "kperf-host.io/part";
/// Value of [`PART_LABEL`] for the ConfigMap with the plan.
pub(crate) const PLAN_PART: &str = "plan";

/// Directory in which the group's files are mounted.
pub const GROUP_DIR: &str = "/etc/kperf-host/group";
const WORK_DIR: &str = "/var/lib/kperf-host";

/// Returns the name for cluster-scoped objects and objects in other namespaces. It includes the group's namespace, to
/// be unique.
fn qualified_name(spec: &GroupSpec) -> String {
    format!("kperf-runners.{}.{}", spec.namespace, spec.name)
}

/// All objects of a group, except for its namespace. The plan comes first, because it reserves the group's name.
pub fn objects(spec: &GroupSpec) -> Vec<Value> {
    let mut objects = vec![plan(spec)];
    objects.extend(components(spec));
    objects.push(config_map(
        spec,
        &start_config_map_name(&spec.name),
        "start",
    ));
    objects.extend(report_config_maps(spec));
    if spec.service_account.is_none() {
        objects.push(object(spec, "v1", "ServiceAccount", &spec.name));
    }
    objects.extend(store_role(spec));
    objects.extend(load_roles(spec));
    objects.push(flow_schema(spec));
    objects.push(job(spec));
    objects
}

/// The namespace for runner groups, if it does not exist yet.
pub(crate) fn namespace(name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, "labels": {
            "app.kubernetes.io/name": "kperf-host",
            NAMESPACE_LABEL: "true",
            "pod-security.kubernetes.io/enforce": "restricted",
        }},
    })
}

fn object(spec: &GroupSpec, api_version: &str, kind: &str, name: &str) -> Value {
    let mut object = unowned_object(spec, api_version, kind, Some(&spec.namespace), name);
    if let Some(owner) = &spec.owner {
        object["metadata"]["ownerReferences"] = json!([owner.reference()]);
    }
    object
}

/// An object in another namespace, or a cluster-scoped one. It has no owner reference, because the group's owner is in
/// the group's namespace.
fn unowned_object(
    spec: &GroupSpec,
    api_version: &str,
    kind: &str,
    namespace: Option<&str>,
    name: &str,
) -> Value {
    let mut object = manifest_fragments::object(&spec.run, api_version, kind, namespace, name);
    object["metadata"]["labels"][GROUP_LABEL] = json!(spec.name);
    object
}

fn config_map(spec: &GroupSpec, name: &str, part: &str) -> Value {
    let mut object = object(spec, "v1", "ConfigMap", name);
    object["metadata"]["labels"][PART_LABEL] = json!(part);
    object
}

fn plan(spec: &GroupSpec) -> Value {
    let mut object = config_map(spec, &spec.name, PLAN_PART);
    let mut plan = spec.bundle.plan.clone();
    plan.permission_scope = PermissionScope::from_grants(&spec.grants);
    object["immutable"] = json!(true);
    object["data"] = json!({
        PLAN_FILE: plan.to_json(),
        PROFILE_FILE: spec.bundle.profile,
    });
    object
}

fn component_name(spec: &GroupSpec, number: usize) -> String {
    format!("{}.component-{number}", spec.name)
}

fn components(spec: &GroupSpec) -> impl Iterator<Item = Value> {
    spec.bundle
        .parts
        .iter()
        .enumerate()
        .map(|(number, (file, bytes))| {
            let mut object = config_map(spec, &component_name(spec, number), "component");
            object["immutable"] = json!(true);
            object["binaryData"] = json!({file: STANDARD.encode(bytes)});
            object
        })
}

fn report_slots(spec: &GroupSpec) -> impl Iterator<Item = (u32, usize)> {
    let parts = spec.bundle.plan.report_parts.max(1) as usize;
    (0..spec.bundle.plan.count).flat_map(move |runner| (0..parts).map(move |part| (runner, part)))
}

fn report_config_maps(spec: &GroupSpec) -> impl Iterator<Item = Value> {
    report_slots(spec).map(|(runner, part)| {
        let name = report_config_map_name(&spec.name, runner, part);
        let mut object = config_map(spec, &name, "report");
        if part == 0 {
            object["metadata"]["labels"][STATE_LABEL] = json!("waiting");
        }
        object
    })
}

/// Permissions for the runners' own status messages and reports. RBAC cannot restrict `create` and `list` to certain
/// names, so runners get neither.
fn store_role(spec: &GroupSpec) -> [Value; 2] {
    let config_maps: Vec<String> = std::iter::once(start_config_map_name(&spec.name))
        .chain(
            report_slots(spec)
                .map(|(runner, part)| report_config_map_name(&spec.name, runner, part)),
        )
        .collect();
    let rules = json!([
        {
            "apiGroups": [""], "resources": ["configmaps"], "resourceNames": config_maps,
            "verbs": ["get", "patch"],
        },
        {
            "apiGroups": ["batch"], "resources": ["jobs"], "resourceNames": [spec.name],
            "verbs": ["get"],
        },
    ]);
    let mut role = object(spec, RBAC_V1, "Role", &spec.name);
    role["rules"] = rules;
    let mut binding = object(spec, RBAC_V1, "RoleBinding", &spec.name);
    manifest_fragments::bind(
        &mut binding,
        "Role",
        &spec.name,
        service_account_subject(spec),
    );
    [role, binding]
}

fn service_account_subject(spec: &GroupSpec) -> (&str, &str) {
    (&spec.namespace, spec.service_account_name())
}

/// Permissions for the load: a Role in each of its namespaces, and a ClusterRole for everything else.
fn load_roles(spec: &GroupSpec) -> Vec<Value> {
    let mut by_namespace: BTreeMap<Option<&str>, Vec<Value>> = BTreeMap::new();
    for grant in &spec.grants {
        let rules = by_namespace.entry(grant.namespace()).or_default();
        rules.extend(grant.to_rbac_rule());
    }
    let name = qualified_name(spec);
    by_namespace
        .into_iter()
        .flat_map(|(namespace, rules)| {
            let (role_kind, binding_kind) = match namespace {
                Some(_) => ("Role", "RoleBinding"),
                None => ("ClusterRole", "ClusterRoleBinding"),
            };
            let object = |kind| unowned_object(spec, RBAC_V1, kind, namespace, &name);
            let mut role = object(role_kind);
            role["rules"] = json!(rules);
            let mut binding = object(binding_kind);
            manifest_fragments::bind(
                &mut binding,
                role_kind,
                &name,
                service_account_subject(spec),
            );
            [role, binding]
        })
        .collect()
}

fn flow_schema(spec: &GroupSpec) -> Value {
    let mut object = unowned_object(
        spec,
        "flowcontrol.apiserver.k8s.io/v1",
        "FlowSchema",
        None,
        &qualified_name(spec),
    );
    object["spec"] = json!({
        "priorityLevelConfiguration": {"name": spec.flow.priority_level},
        "matchingPrecedence": spec.flow.precedence,
        "distinguisherMethod": {"type": "ByUser"},
        "rules": [{
            "subjects": [{
                "kind": "ServiceAccount",
                "serviceAccount": {"name": spec.service_account_name(), "namespace": spec.namespace},
            }],
            "resourceRules": [{
                "apiGroups": ["*"], "resources": ["*"], "verbs": ["*"],
                "namespaces": ["*"], "clusterScope": true,
            }],
        }],
    });
    object
}

fn job(spec: &GroupSpec) -> Value {
    let count = spec.bundle.plan.count;
    let mut job = object(spec, "batch/v1", "Job", &spec.name);
    // The user's labels must not override ours, because the cleanup finds objects by them.
    let own_labels = job["metadata"]["labels"].clone();
    let mut labels = json!(spec.labels);
    for (key, value) in own_labels.as_object().into_iter().flatten() {
        labels[key] = value.clone();
    }
    job["metadata"]["labels"] = labels.clone();
    job["spec"] = json!({
        "completions": count,
        "parallelism": count,
        "completionMode": "Indexed",
        // Do not restart failed runners: a restarted runner would send its load alone.
        "backoffLimitPerIndex": 0,
        "podReplacementPolicy": "Failed",
        "template": {
            "metadata": {"labels": labels},
            "spec": pod(spec),
        },
    });
    job
}

fn pod(spec: &GroupSpec) -> Value {
    let sources: Vec<Value> = std::iter::once(spec.name.clone())
        .chain((0..spec.bundle.parts.len()).map(|number| component_name(spec, number)))
        .map(|name| json!({"configMap": {"name": name}}))
        .collect();
    let expressions: Vec<Value> = spec
        .affinity
        .iter()
        .map(|(key, values)| json!({"key": key, "operator": "In", "values": values}))
        .collect();
    let nodes = (!expressions.is_empty()).then(|| json!({"matchExpressions": expressions}));
    let mut pod = Pod {
        name: "runner",
        image: &spec.image,
        image_pull_policy: &spec.image_pull_policy,
        command: &["kperf-host", "runner", "pod"],
        args: vec![
            "--from".to_owned(),
            GROUP_DIR.to_owned(),
            "--work".to_owned(),
            WORK_DIR.to_owned(),
            "--store".to_owned(),
            format!("kube:{}/{}", spec.namespace, spec.name),
            "--name".to_owned(),
            "$(POD_NAME)".to_owned(),
            "--node".to_owned(),
            "$(NODE_NAME)".to_owned(),
            format!("-v={}", spec.verbosity),
        ],
        env: vec![
            env_from_field("POD_NAME", "metadata.name"),
            env_from_field("NODE_NAME", "spec.nodeName"),
            json!({"name": "TMPDIR", "value": WORK_DIR}),
            json!({"name": "KPERF_CACHE_DIR", "value": format!("{WORK_DIR}/cache")}),
        ],
        volumes: vec![
            Volume {
                name: "group",
                path: GROUP_DIR,
                source: json!({"projected": {"sources": sources}}),
                is_writable: false,
            },
            Volume::empty_dir("work", WORK_DIR),
        ],
        restart_policy: "Never",
        service_account: spec.service_account_name(),
        mount_token: true,
        node_selector_terms: nodes.into_iter().collect(),
        tolerations: &spec.tolerations,
    }
    .spec();
    pod["topologySpreadConstraints"] = json!([{
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": {kperf_cluster::RUN_LABEL: spec.run.as_str()}},
    }]);
    if !spec.resources.is_null() {
        pod["containers"][0]["resources"] = spec.resources.clone();
    }
    pod
}

#[cfg(test)]
mod tests;
