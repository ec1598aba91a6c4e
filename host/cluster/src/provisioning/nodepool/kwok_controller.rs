//! The controllers that simulate a pool's nodes: KWOK in a StatefulSet whose pods divide the nodes by label, a
//! ServiceAccount with the RBAC permissions that KWOK needs, and KWOK's stages.
//!
//! The stages are stored in the pool's ConfigMap. kperf stores them as custom resources, which all pools and any other
//! KWOK installation in the cluster would share.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::{StatefulSet, StatefulSetSpec},
        core::v1::{
            ConfigMap, ConfigMapVolumeSource, Container, ContainerPort, HTTPGetAction, PodSpec,
            PodTemplateSpec, Probe, ResourceRequirements, ServiceAccount, Volume, VolumeMount,
        },
        flowcontrol::v1::{
            FlowSchema, FlowSchemaSpec, NonResourcePolicyRule, PolicyRulesWithSubjects,
            PriorityLevelConfigurationReference,
        },
    },
    apimachinery::pkg::{
        api::resource::Quantity, apis::meta::v1::ObjectMeta, util::intstr::IntOrString,
    },
};
use serde_json::Value;

use super::{
    error::PoolError,
    names::{
        CONTROLLER_LABEL, MANAGED_LABEL, NAMESPACE, OWNER, OWNER_LABEL, POOL_LABEL, PRIORITY_LEVEL,
        cluster_object_name,
    },
    permissions,
    spec::PoolSpec,
};
use crate::api::{
    security_context::{PodUser, set_restricted_security_context},
    typed_objects::{
        IntoJson as _, env_from_field, match_labels, no_eviction_template_meta,
        node_label_affinity, object_meta, policy_rule, requirement_in, role_and_binding,
        service_account_flow_rule, string_map, strings,
    },
};

/// The port for health checks and the kubelet API.
const PORT: i32 = 10247;
const CONFIG_FILE: &str = "kwok-config.yaml";
const SPEC_FILE: &str = "nodepool.json";
const STAGES: &str = include_str!("stages.yaml");
/// KWOK's configuration. Its default parallelism of four only suits a few nodes.
const CONFIG: &str = "\
apiVersion: config.kwok.x-k8s.io/v1alpha1
kind: KwokConfiguration
options:
  enableProfilingHandler: false
  enablePodsOnNodeSyncListPager: false
  enablePodsOnNodeSyncStreamWatch: true
  podsOnNodeSyncParallelism: 4
  nodeLeaseParallelism: 8
  nodePlayStageParallelism: 16
  podPlayStageParallelism: 32
---
";

fn metadata(spec: &PoolSpec) -> ObjectMeta {
    object_meta(Some(NAMESPACE), &spec.name, labels(spec))
}

fn cluster_scoped_metadata(spec: &PoolSpec) -> ObjectMeta {
    object_meta(None, &cluster_object_name(&spec.name), labels(spec))
}

fn labels(spec: &PoolSpec) -> BTreeMap<String, String> {
    string_map(&[
        (POOL_LABEL, &spec.name),
        (MANAGED_LABEL, "true"),
        (OWNER_LABEL, OWNER),
    ])
}

/// Builds the pool's record: a ConfigMap with the pool's spec and the configuration of its controllers.
pub(super) fn record_manifest(spec: &PoolSpec) -> Result<Value, PoolError> {
    let text = serde_json::to_string(spec).map_err(|error| {
        PoolError::Invalid(format!(
            "cannot serialise the spec of nodepool {}: {error}",
            spec.name
        ))
    })?;
    let config = format!("{CONFIG}{STAGES}");
    let record = ConfigMap {
        metadata: metadata(spec),
        data: Some(string_map(&[(CONFIG_FILE, &config), (SPEC_FILE, &text)])),
        ..ConfigMap::default()
    };
    Ok(record.into_json())
}

pub(super) fn spec_from_record(config_map: &Value) -> Option<PoolSpec> {
    serde_json::from_str(config_map["data"][SPEC_FILE].as_str()?).ok()
}

/// Builds all other controller objects, in dependency order.
pub(super) fn manifests(spec: &PoolSpec, user: PodUser) -> Vec<Value> {
    let account = ServiceAccount {
        metadata: metadata(spec),
        ..ServiceAccount::default()
    };
    let [role, binding] = cluster_role_and_binding(spec);
    vec![
        account.into_json(),
        role,
        binding,
        flow_schema(spec),
        stateful_set(spec, user),
    ]
}

fn cluster_role_and_binding(spec: &PoolSpec) -> [Value; 2] {
    let rules = permissions::KWOK
        .iter()
        .map(|rule| policy_rule(rule.group, rule.resource, rule.verbs))
        .collect();
    role_and_binding(
        &|| cluster_scoped_metadata(spec),
        rules,
        NAMESPACE,
        &spec.name,
    )
}

/// Isolates the controllers' requests from the load in APF, so that nodes are not lost when a benchmark saturates the
/// server.
fn flow_schema(spec: &PoolSpec) -> Value {
    FlowSchema {
        metadata: cluster_scoped_metadata(spec),
        spec: FlowSchemaSpec {
            matching_precedence: Some(500),
            priority_level_configuration: PriorityLevelConfigurationReference {
                name: PRIORITY_LEVEL.to_owned(),
            },
            rules: Some(vec![PolicyRulesWithSubjects {
                non_resource_rules: Some(vec![NonResourcePolicyRule {
                    non_resource_urls: strings(&["*"]),
                    verbs: strings(&["*"]),
                }]),
                ..service_account_flow_rule(NAMESPACE, &spec.name)
            }]),
            ..FlowSchemaSpec::default()
        },
        ..FlowSchema::default()
    }
    .into_json()
}

fn stateful_set(spec: &PoolSpec, user: PodUser) -> Value {
    let requirements = spec
        .affinity
        .iter()
        .map(|(key, values)| requirement_in(key, values.clone()));
    let mut pod = PodSpec {
        service_account_name: Some(spec.name.clone()),
        termination_grace_period_seconds: Some(1),
        containers: vec![container(spec)],
        volumes: Some(vec![Volume {
            name: "config".to_owned(),
            config_map: Some(ConfigMapVolumeSource {
                name: spec.name.clone(),
                ..ConfigMapVolumeSource::default()
            }),
            ..Volume::default()
        }]),
        affinity: node_label_affinity(requirements.collect()),
        ..PodSpec::default()
    };
    // KWOK needs no privileges on its node: it reads its configuration and listens on an unprivileged port.
    set_restricted_security_context(&mut pod, user);
    StatefulSet {
        metadata: metadata(spec),
        spec: StatefulSetSpec {
            replicas: Some(i32::try_from(spec.controller_count()).unwrap_or(i32::MAX)),
            pod_management_policy: Some("Parallel".to_owned()),
            service_name: Some(spec.name.clone()),
            selector: match_labels(string_map(&[(POOL_LABEL, &spec.name)])),
            template: PodTemplateSpec {
                metadata: Some(no_eviction_template_meta(labels(spec))),
                spec: Some(pod),
            },
            ..StatefulSetSpec::default()
        },
        ..StatefulSet::default()
    }
    .into_json()
}

fn container(spec: &PoolSpec) -> Container {
    let quantity = |name: &str, amount: &str| (name.to_owned(), Quantity(amount.to_owned()));
    Container {
        name: "kwok-controller".to_owned(),
        image: Some(spec.kwok_image.clone()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(strings(&["kwok"])),
        args: Some(args(spec)),
        env: Some(vec![
            env_from_field("POD_NAME", "metadata.name"),
            env_from_field("POD_IP", "status.podIP"),
        ]),
        ports: Some(vec![ContainerPort {
            name: Some("http".to_owned()),
            container_port: PORT,
            protocol: Some("TCP".to_owned()),
            ..ContainerPort::default()
        }]),
        readiness_probe: Some(health_probe(5, 5)),
        liveness_probe: Some(health_probe(60, 10)),
        resources: Some(ResourceRequirements {
            requests: Some([quantity("cpu", "100m"), quantity("memory", "128Mi")].into()),
            limits: Some([quantity("cpu", "4")].into()),
            ..ResourceRequirements::default()
        }),
        volume_mounts: Some(vec![VolumeMount {
            name: "config".to_owned(),
            mount_path: "/data".to_owned(),
            read_only: Some(true),
            ..VolumeMount::default()
        }]),
        ..Container::default()
    }
}

fn args(spec: &PoolSpec) -> Vec<String> {
    let pool = &spec.name;
    strings(&[
        &format!("--config=/data/{CONFIG_FILE}"),
        "--manage-all-nodes=false",
        &format!(
            "--manage-nodes-with-label-selector={POOL_LABEL}={pool},{CONTROLLER_LABEL}=$(POD_NAME)"
        ),
        "--disregard-status-with-annotation-selector=kwok.x-k8s.io/status=custom",
        "--disregard-status-with-label-selector=",
        "--node-ip=$(POD_IP)",
        &format!("--node-port={PORT}"),
        // Brackets separate an IPv6 address from the port, and are also accepted around an IPv4 address.
        &format!("--server-address=[$(POD_IP)]:{PORT}"),
        // The address range for the pods of all nodes. kperf's /24 is only enough for one node.
        "--cidr=10.0.0.1/8",
        "--node-lease-duration-seconds=40",
    ])
}

fn health_probe(period_seconds: i32, failure_threshold: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some("/healthz".to_owned()),
            port: IntOrString::Int(PORT),
            scheme: Some("HTTP".to_owned()),
            ..HTTPGetAction::default()
        }),
        initial_delay_seconds: Some(2),
        timeout_seconds: Some(10),
        period_seconds: Some(period_seconds),
        failure_threshold: Some(failure_threshold),
        ..Probe::default()
    }
}

#[cfg(test)]
mod tests;
