//! The manifests of a group's objects.
//!
//! | object | purpose |
//! | --- | --- |
//! | ConfigMap of the group | the plan, for commands that read the group; created first, so that it reserves the name |
//! | Secret of the group | the runners' plan and profile, which may contain credentials |
//! | Secrets of components | data files, and plugin components that are not built in; compressed and split into parts |
//! | ConfigMap for the start time, and one or more per runner | created up front, so that runners need no `create` permission |
//! | ServiceAccount | for this group only, unless the user names an existing service account |
//! | Role and RoleBinding | allow runners to get and patch these ConfigMaps by name, and to get the Job |
//! | further Roles or a ClusterRole, with bindings | permissions for the requests of the load, and nothing else |
//! | FlowSchema | the APF priority level of the group's requests |
//! | Job, Indexed | runs the runners; a failed runner does not stop the others, and is not restarted |

use std::collections::BTreeMap;

pub use kperf_cluster::GROUP_LABEL;
use kperf_cluster::{
    PodUser, RUN_LABEL,
    api::typed_objects::{
        self, IntoJson as _, env_from_field, env_var, match_labels, no_eviction_template_meta,
        node_label_affinity, object_meta, policy_rule, requirement_in, role_and_binding,
        service_account_flow_rule, string_map,
    },
    k8s_openapi::{
        ByteString,
        api::{
            batch::v1::{Job, JobSpec},
            core::v1::{
                ConfigMap, PodSpec, PodTemplateSpec, ProjectedVolumeSource, Secret,
                SecretProjection, ServiceAccount, TopologySpreadConstraint, Volume,
                VolumeProjection,
            },
            flowcontrol::v1::{
                FlowDistinguisherMethod, FlowSchema, FlowSchemaSpec,
                PriorityLevelConfigurationReference,
            },
            rbac::v1::PolicyRule,
        },
        apimachinery::pkg::apis::meta::v1::ObjectMeta,
    },
};
use serde_json::Value;

use super::{
    plan_file::{PermissionScope, Plan},
    runner_files::{PLAN_FILE, PROFILE_FILE},
    spec::GroupSpec,
};
use crate::{
    manifest_fragments::{
        APP_LABEL, MountedVolume, POD_SECURITY_LABEL, PodSettings, run_labels, set_tolerations,
    },
    report_store::{
        STATE_LABEL, queue_config_map_name, report_config_map_name, start_config_map_name,
    },
};

/// Default namespace of runner groups, as in kperf.
pub const NAMESPACE: &str = "runnergroups-kperf-io";
/// Label on a namespace that was created for runner groups, and is deleted with its last group.
pub(crate) const NAMESPACE_LABEL: &str = "kperf-host.io/runner-groups";
/// Label that distinguishes the ConfigMaps and Secrets of a group.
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
pub fn objects(spec: &GroupSpec, user: PodUser) -> Vec<Value> {
    let mut objects = vec![plan(spec), profile(spec)];
    objects.extend(components(spec));
    let start_name = start_config_map_name(&spec.name);
    objects.push(config_map(spec, &start_name, &[(PART_LABEL, "start")]).into_json());
    objects.extend(report_config_maps(spec));
    objects.extend(
        queue_names(spec).map(|name| config_map(spec, &name, &[(PART_LABEL, "queue")]).into_json()),
    );
    if spec.service_account.is_none() {
        let account = ServiceAccount {
            metadata: metadata(spec, &spec.name, labels(spec)),
            ..ServiceAccount::default()
        };
        objects.push(account.into_json());
    }
    objects.extend(store_role(spec));
    objects.extend(load_roles(spec));
    objects.push(flow_schema(spec));
    objects.push(job(spec, user));
    objects
}

/// The namespace for runner groups, if it does not exist yet.
pub(crate) fn namespace(name: &str) -> Value {
    let labels = [
        APP_LABEL,
        (NAMESPACE_LABEL, "true"),
        (POD_SECURITY_LABEL, "restricted"),
    ];
    typed_objects::namespace(name, string_map(&labels))
}

fn labels(spec: &GroupSpec) -> BTreeMap<String, String> {
    run_labels(&spec.run, &[(GROUP_LABEL, &spec.name)])
}

/// The metadata of an object in the group's namespace.
fn metadata(spec: &GroupSpec, name: &str, labels: BTreeMap<String, String>) -> ObjectMeta {
    ObjectMeta {
        owner_references: spec.owner.as_ref().map(|owner| vec![owner.reference()]),
        ..object_meta(Some(&spec.namespace), name, labels)
    }
}

/// The metadata of an object in another namespace, or of a cluster-scoped object. It has no owner reference, because
/// the group's owner is in the group's namespace.
fn unowned_metadata(spec: &GroupSpec, namespace: Option<&str>) -> ObjectMeta {
    object_meta(namespace, &qualified_name(spec), labels(spec))
}

fn config_map(spec: &GroupSpec, name: &str, extra_labels: &[(&str, &str)]) -> ConfigMap {
    let mut labels = labels(spec);
    labels.extend(string_map(extra_labels));
    ConfigMap {
        metadata: metadata(spec, name, labels),
        ..ConfigMap::default()
    }
}

fn secret(spec: &GroupSpec, name: &str, part: &str, files: &[(&str, &[u8])]) -> Value {
    let mut labels = labels(spec);
    labels.extend(string_map(&[(PART_LABEL, part)]));
    let data = files
        .iter()
        .map(|(file, bytes)| ((*file).to_owned(), ByteString(bytes.to_vec())));
    Secret {
        metadata: metadata(spec, name, labels),
        immutable: Some(true),
        data: Some(data.collect()),
        ..Secret::default()
    }
    .into_json()
}

fn plan(spec: &GroupSpec) -> Value {
    let plan = Plan {
        permission_scope: PermissionScope::from_grants(&spec.grants),
        has_secrets: true,
        // With the digest of a file, a reader could guess a credential in it.
        profile_sha256: String::new(),
        components: Vec::new(),
        ..spec.bundle.plan.clone()
    };
    ConfigMap {
        immutable: Some(true),
        data: Some(string_map(&[(PLAN_FILE, &plan.to_json())])),
        ..config_map(spec, &spec.name, &[(PART_LABEL, PLAN_PART)])
    }
    .into_json()
}

fn profile_name(spec: &GroupSpec) -> String {
    format!("{}.profile", spec.name)
}

fn profile(spec: &GroupSpec) -> Value {
    let plan = spec.bundle.plan.to_json();
    let files = [
        (PLAN_FILE, plan.as_bytes()),
        (PROFILE_FILE, spec.bundle.profile.as_bytes()),
    ];
    secret(spec, &profile_name(spec), "profile", &files)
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
            let name = component_name(spec, number);
            secret(
                spec,
                &name,
                "component",
                &[(file.as_str(), bytes.as_slice())],
            )
        })
}

fn report_slots(spec: &GroupSpec) -> impl Iterator<Item = (u32, usize)> {
    let parts = spec.bundle.plan.report_parts.max(1) as usize;
    (0..spec.bundle.plan.count).flat_map(move |runner| (0..parts).map(move |part| (runner, part)))
}

fn report_config_maps(spec: &GroupSpec) -> impl Iterator<Item = Value> {
    report_slots(spec).map(|(runner, part)| {
        let name = report_config_map_name(&spec.name, runner, part);
        let labels: &[_] = match part {
            0 => &[(PART_LABEL, "report"), (STATE_LABEL, "waiting")],
            _ => &[(PART_LABEL, "report")],
        };
        config_map(spec, &name, labels).into_json()
    })
}

fn queue_names(spec: &GroupSpec) -> impl Iterator<Item = String> {
    let plan = &spec.bundle.plan;
    (0..plan.count)
        .filter(|_| plan.streams_intervals)
        .map(|runner| queue_config_map_name(&spec.name, runner))
}

/// Permissions for the runners' own status messages and reports. RBAC cannot restrict `create` and `list` to certain
/// names, so runners get neither.
fn store_role(spec: &GroupSpec) -> [Value; 2] {
    let config_maps: Vec<String> = std::iter::once(start_config_map_name(&spec.name))
        .chain(
            report_slots(spec)
                .map(|(runner, part)| report_config_map_name(&spec.name, runner, part)),
        )
        .chain(queue_names(spec))
        .collect();
    let mut rules = vec![
        PolicyRule {
            resource_names: Some(config_maps),
            ..policy_rule("", "configmaps", &["get", "patch"])
        },
        PolicyRule {
            resource_names: Some(vec![spec.name.clone()]),
            ..policy_rule("batch", "jobs", &["get"])
        },
    ];
    if spec.bundle.plan.accepts_commands() {
        rules.push(PolicyRule {
            resource_names: Some(vec![start_config_map_name(&spec.name)]),
            ..policy_rule("", "configmaps", &["watch"])
        });
    }
    let metadata = || metadata(spec, &spec.name, labels(spec));
    role_and_binding(
        &metadata,
        rules,
        &spec.namespace,
        spec.service_account_name(),
    )
}

/// Permissions for the load: a Role in each of its namespaces, and a ClusterRole for everything else.
fn load_roles(spec: &GroupSpec) -> Vec<Value> {
    let mut by_namespace: BTreeMap<Option<&str>, Vec<PolicyRule>> = BTreeMap::new();
    for grant in &spec.grants {
        let rules = by_namespace.entry(grant.namespace()).or_default();
        rules.extend(grant.to_rbac_rule());
    }
    by_namespace
        .into_iter()
        .flat_map(|(namespace, rules)| {
            let metadata = || unowned_metadata(spec, namespace);
            role_and_binding(
                &metadata,
                rules,
                &spec.namespace,
                spec.service_account_name(),
            )
        })
        .collect()
}

fn flow_schema(spec: &GroupSpec) -> Value {
    let rule = service_account_flow_rule(&spec.namespace, spec.service_account_name());
    FlowSchema {
        metadata: unowned_metadata(spec, None),
        spec: FlowSchemaSpec {
            priority_level_configuration: PriorityLevelConfigurationReference {
                name: spec.flow.priority_level.clone(),
            },
            matching_precedence: Some(spec.flow.precedence.cast_signed()),
            distinguisher_method: Some(FlowDistinguisherMethod {
                type_: "ByUser".to_owned(),
            }),
            rules: Some(vec![rule]),
        },
        ..FlowSchema::default()
    }
    .into_json()
}

fn job(spec: &GroupSpec, user: PodUser) -> Value {
    let count = i32::try_from(spec.bundle.plan.count).unwrap_or(i32::MAX);
    // The user's labels must not override ours, because the cleanup finds objects by them.
    let mut job_labels = spec.labels.clone();
    job_labels.extend(labels(spec));
    let mut job = Job {
        metadata: metadata(spec, &spec.name, job_labels.clone()),
        spec: Some(JobSpec {
            completions: Some(count),
            parallelism: Some(count),
            completion_mode: Some("Indexed".to_owned()),
            // Do not restart failed runners: a restarted runner would send its load alone.
            backoff_limit_per_index: Some(0),
            pod_replacement_policy: Some("Failed".to_owned()),
            template: PodTemplateSpec {
                metadata: Some(no_eviction_template_meta(job_labels)),
                spec: Some(pod_spec(spec, user)),
            },
            ..JobSpec::default()
        }),
        ..Job::default()
    }
    .into_json();
    // These settings come from the user's file, so they are untyped.
    let pod = &mut job["spec"]["template"]["spec"];
    set_tolerations(pod, &spec.tolerations);
    if !spec.resources.is_null() {
        pod["containers"][0]["resources"] = spec.resources.clone();
    }
    job
}

/// A volume with the plan, the profile and the components.
fn group_volume(spec: &GroupSpec) -> MountedVolume {
    let sources = std::iter::once(profile_name(spec))
        .chain((0..spec.bundle.parts.len()).map(|number| component_name(spec, number)))
        .map(|name| VolumeProjection {
            secret: Some(SecretProjection {
                name,
                ..SecretProjection::default()
            }),
            ..VolumeProjection::default()
        });
    MountedVolume {
        path: GROUP_DIR,
        volume: Volume {
            name: "group".to_owned(),
            projected: Some(ProjectedVolumeSource {
                sources: Some(sources.collect()),
                ..ProjectedVolumeSource::default()
            }),
            ..Volume::default()
        },
    }
}

fn pod_spec(spec: &GroupSpec, user: PodUser) -> PodSpec {
    let requirements = spec
        .affinity
        .iter()
        .map(|(key, values)| requirement_in(key, values.clone()));
    let settings = PodSettings {
        container_name: "runner",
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
            env_var("TMPDIR", WORK_DIR.to_owned()),
            env_var("KPERF_CACHE_DIR", format!("{WORK_DIR}/cache")),
        ],
        ports: Vec::new(),
        resources: None,
        volumes: vec![
            group_volume(spec),
            MountedVolume::empty_dir("work", WORK_DIR),
        ],
        restart_policy: "Never",
        service_account: spec.service_account_name(),
        mount_token: true,
        affinity: node_label_affinity(requirements.collect()),
        user,
    };
    PodSpec {
        topology_spread_constraints: Some(vec![TopologySpreadConstraint {
            max_skew: 1,
            topology_key: "kubernetes.io/hostname".to_owned(),
            when_unsatisfiable: "ScheduleAnyway".to_owned(),
            label_selector: Some(match_labels(string_map(&[(RUN_LABEL, spec.run.as_str())]))),
            ..TopologySpreadConstraint::default()
        }]),
        ..settings.into_spec()
    }
}

#[cfg(test)]
mod tests;
