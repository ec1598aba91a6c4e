//! Compares the objects that a run would create with the unused part of the ResourceQuotas in their namespaces.

use std::collections::BTreeMap;

use kperf_formats::quantity::parse_milli;
use serde_json::Value;

use super::{Inspector, Intents, intent::qualified_name};
use crate::api::{ApiFailure, ListLimits, Scope, json_accessors::array_items};

/// Limits the queries, and the memory that an untrusted plugin can make the host use.
const MAX_NAMESPACES: usize = 10;
const MAX_SUBJECTS: usize = 100;

/// Something that a quota can limit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    /// `kind` is spelt as in manifests or as in paths.
    Objects { api_version: String, kind: String },
    /// `requests` or `limits`, of `cpu` or `memory`.
    Compute(&'static str, &'static str),
}

/// The amounts that a run adds to the usage of each namespace. Deletions are negative.
#[derive(Clone, Debug, Default)]
pub(super) struct QuotaDemand(BTreeMap<String, BTreeMap<Subject, f64>>);

impl QuotaDemand {
    fn add(&mut self, namespace: &str, subject: Subject, amount: f64) {
        let is_full = self.0.len() >= MAX_NAMESPACES && !self.0.contains_key(namespace);
        if namespace.is_empty() || is_full {
            return;
        }
        let amounts = self.0.entry(namespace.to_owned()).or_default();
        if amounts.len() < MAX_SUBJECTS || amounts.contains_key(&subject) {
            *amounts.entry(subject).or_default() += amount;
        }
    }

    pub(super) fn add_count(&mut self, namespace: &str, api_version: &str, kind: &str, count: f64) {
        let (api_version, kind) = (api_version.to_owned(), kind.to_owned());
        self.add(namespace, Subject::Objects { api_version, kind }, count);
    }

    /// Adds copies of an object, and the pods that controllers create for them.
    pub(super) fn add_objects(&mut self, namespace: &str, manifest: &Value, count: f64) {
        let text = |key: &str| manifest[key].as_str().unwrap_or_default();
        self.add_count(namespace, text("apiVersion"), text("kind"), count);
        let spec = &manifest["spec"];
        let number = |key: &str| spec[key].as_f64().unwrap_or(1.0);
        let (pod, pods) = match (text("apiVersion"), text("kind")) {
            ("v1", "Pod") => (manifest, count),
            ("apps/v1", "Deployment" | "ReplicaSet" | "StatefulSet")
            | ("v1", "ReplicationController") => (&spec["template"], count * number("replicas")),
            ("batch/v1", "Job") => (&spec["template"], count * number("parallelism")),
            _ => return,
        };
        if text("kind") != "Pod" {
            self.add_count(namespace, "v1", "Pod", pods);
        }
        for name in ["cpu", "memory"] {
            for section in ["requests", "limits"] {
                let total = pod_demand(&pod["spec"], section, name) * pods;
                self.add(namespace, Subject::Compute(section, name), total);
            }
        }
    }

    /// Adds `factor` times the other demand.
    pub(super) fn merge(&mut self, other: &Self, factor: f64) {
        for (namespace, amounts) in &other.0 {
            for (subject, amount) in amounts {
                self.add(namespace, subject.clone(), amount * factor);
            }
        }
    }
}

impl Intents {
    /// The API version and the kind of the counted objects, including the pods that controllers create for them.
    pub fn counted_kinds(&self) -> impl Iterator<Item = (&str, &str)> {
        let amounts = self.quota_demand.0.values().flatten();
        amounts.filter_map(|(subject, amount)| match subject {
            Subject::Objects { api_version, kind } if *amount > 0.0 => {
                Some((&**api_version, &**kind))
            }
            _ => None,
        })
    }

    pub fn creates_nodes(&self) -> bool {
        let mut intents = self.groups.keys();
        intents.any(|intent| intent.creates_object() && matches!(&*intent.kind, "Node" | "nodes"))
    }
}

/// The amount that a quota counts for one pod, as Kubernetes' `PodRequests` and `PodLimits` compute it.
fn pod_demand(spec: &Value, section: &str, name: &str) -> f64 {
    // A request defaults to the limit.
    let amount = |owner: &Value| {
        let resources = &owner["resources"];
        quantity(&resources[section][name]).or_else(|| quantity(&resources["limits"][name]))
    };
    let container_amount = |container: &Value| amount(container).unwrap_or_default();
    let (mut sidecars, mut peak) = (0.0, 0.0_f64);
    for container in array_items(&spec["initContainers"]) {
        peak = peak.max(sidecars + container_amount(container));
        if container["restartPolicy"] == "Always" {
            sidecars += container_amount(container);
        }
    }
    let containers: f64 = array_items(&spec["containers"]).map(container_amount).sum();
    quantity(&spec["resources"][section][name]).unwrap_or(peak.max(sidecars + containers))
}

impl Inspector {
    /// Describes each limit of a quota that the run would exceed. Skips the quotas that the user is not permitted to list.
    pub async fn exceeded_quotas(&mut self, intents: &Intents) -> Vec<String> {
        let mut exceeded = Vec::new();
        for (namespace, amounts) in &intents.quota_demand.0 {
            let quotas = self.list_quotas(namespace).await.unwrap_or_default();
            let mut needs: BTreeMap<String, f64> = BTreeMap::new();
            for (subject, amount) in amounts.iter().filter(|_| !quotas.is_empty()) {
                for key in self.quota_keys(subject).await {
                    *needs.entry(key).or_default() += amount;
                }
            }
            for quota in &quotas {
                let lines = needs.iter();
                exceeded.extend(lines.filter_map(|(key, need)| describe_excess(quota, key, *need)));
            }
        }
        exceeded
    }

    /// Omits the quotas with scopes, which apply only to some pods.
    async fn list_quotas(&self, namespace: &str) -> Result<Vec<Value>, ApiFailure> {
        let cluster = &self.cluster;
        let mut quotas = self
            .query(async {
                let resource = cluster.resolve_kind("v1", "ResourceQuota").await?;
                let scope = Scope::namespace(namespace);
                cluster.list(&resource, &scope, ListLimits::default()).await
            })
            .await?;
        quotas.retain(|quota| {
            quota["spec"]["scopes"].is_null() && quota["spec"]["scopeSelector"].is_null()
        });
        Ok(quotas)
    }

    /// Returns the keys under which a quota can limit the subject.
    async fn quota_keys(&mut self, subject: &Subject) -> Vec<String> {
        let (api_version, kind) = match subject {
            Subject::Compute("requests", name) => {
                return vec![format!("requests.{name}"), (*name).to_owned()];
            }
            Subject::Compute(section, name) => return vec![format!("{section}.{name}")],
            Subject::Objects { api_version, kind } => (api_version, kind),
        };
        let plural = if !kind.contains(char::is_uppercase) {
            kind.clone()
        } else if let Ok(Some(resource)) = self.resolve_kind(api_version, kind).await {
            resource.plural.clone()
        } else {
            return Vec::new();
        };
        let group = api_version.split_once('/').map_or("", |(group, _)| group);
        let name = qualified_name(&plural, "", group);
        vec![format!("count/{name}"), name]
    }
}

fn quantity(value: &Value) -> Option<f64> {
    parse_milli(value).map(|milli| milli as f64 / 1e3)
}

/// Returns a description such as `team/compute: pods: the run needs 30, and 5 of 20 are in use`.
fn describe_excess(quota: &Value, key: &str, need: f64) -> Option<String> {
    let hard = quantity(&quota["spec"]["hard"][key])?;
    let used = quantity(&quota["status"]["used"][key]).unwrap_or_default();
    let text = |key: &str| quota["metadata"][key].as_str().unwrap_or_default();
    let format = |amount: f64| match key.rsplit('.').next() {
        Some("memory") => format!("{:.0}Mi", amount / f64::from(1 << 20)),
        Some("cpu") => format!("{:.0}m", amount * 1e3),
        _ => format!("{amount:.0}"),
    };
    // Sums of thousandths are not exact.
    (need > 0.0 && used + need > hard + 1e-4).then(|| {
        format!(
            "{}/{}: {key}: the run needs {}, and {} of {} are in use",
            text("namespace"),
            text("name"),
            format(need),
            format(used),
            format(hard)
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pod_demand_includes_sidecars_and_init_containers() {
        let container = |cpu: u32| json!({"resources": {"limits": {"cpu": cpu.to_string()}}});
        let mut sidecar = container(2);
        sidecar["restartPolicy"] = json!("Always");
        for (init_containers, expected) in [
            (json!([]), 3.0),
            (json!([container(5)]), 5.0),
            (json!([sidecar, container(1)]), 5.0),
            (json!([sidecar, container(5)]), 7.0),
        ] {
            let spec = json!({"initContainers": init_containers, "containers": [container(1), container(2)]});
            assert_eq!(pod_demand(&spec, "requests", "cpu"), expected, "{spec}");
        }
    }
}
