//! kperf's `cilium_cr_list`: ten runners list Cilium's identities and endpoints, which the scenario creates. The
//! cluster must not run Cilium.
//!
//! Differences from kperf: the CRDs are built in rather than downloaded, and accept any field; objects and CRDs are
//! deleted afterwards; pre-existing objects are an error instead of being mixed with new ones.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    LoadConfig, PreparedLoad, Scenario, declare_objects,
    load_profile::{ListOptions, Resource, RunnerSize, profile, spec, stale_list},
    scenario_result::{self, WorkloadOutcome},
};

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
#[schemars(deny_unknown_fields)]
pub(crate) struct Config {
    #[serde(flatten)]
    load: LoadConfig,
    /// Whether to create Cilium's CRDs. If false, they must already exist.
    install_cilium_crds: bool,
    /// Number of CiliumIdentities.
    #[schemars(range(max = 1_000_000))]
    num_cilium_identities: u32,
    /// Number of CiliumEndpoints, which are in the namespace `default`.
    #[schemars(range(max = 1_000_000))]
    num_cilium_endpoints: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            load: LoadConfig::default(),
            install_cilium_crds: true,
            num_cilium_identities: 1000,
            num_cilium_endpoints: 1000,
        }
    }
}

const RUNNERS: u32 = 10;
const TOTAL: u64 = 12_000;
const SIZE: RunnerSize = RunnerSize {
    rate: 20,
    conns: 500,
    clients: 500,
};
/// Matches kperf's number of workers.
const MAX_IN_FLIGHT: u32 = 50;
const NAMESPACE: &str = "default";
/// The maximum number of polls, [`POLL_INTERVAL_MS`] apart, until the server serves a new CRD.
const MAX_POLLS: u32 = 240;
const POLL_INTERVAL_MS: u64 = 250;

struct CustomResource {
    kind: &'static str,
    plural: &'static str,
    singular: &'static str,
    short_name: &'static str,
    namespaced: bool,
}

const IDENTITY: CustomResource = CustomResource {
    kind: "CiliumIdentity",
    plural: "ciliumidentities",
    singular: "ciliumidentity",
    short_name: "ciliumid",
    namespaced: false,
};
const ENDPOINT: CustomResource = CustomResource {
    kind: "CiliumEndpoint",
    plural: "ciliumendpoints",
    singular: "ciliumendpoint",
    short_name: "cep",
    namespaced: true,
};

impl CustomResource {
    fn kind(&self) -> Kind {
        Kind::new("cilium.io/v2", self.kind)
    }

    fn crd_manifest(&self) -> Value {
        json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("{}.cilium.io", self.plural)},
            "spec": {
                "group": "cilium.io",
                "names": {
                    "kind": self.kind,
                    "listKind": format!("{}List", self.kind),
                    "plural": self.plural,
                    "singular": self.singular,
                    "shortNames": [self.short_name],
                    "categories": ["cilium"],
                },
                "scope": if self.namespaced { "Namespaced" } else { "Cluster" },
                "versions": [{
                    "name": "v2", "served": true, "storage": true,
                    "schema": {"openAPIV3Schema": {
                        "type": "object", "x-kubernetes-preserve-unknown-fields": true,
                    }},
                }],
            },
        })
    }

    /// Creates the CRD. Fails if it already exists.
    fn create_crd(&self) -> Result<(), Failure> {
        match cluster::create(&self.crd_manifest().to_string()) {
            Ok(_) => Ok(()),
            Err(failure) if failure.code == "already-exists" => Err(Failure::new(
                "already-exists",
                format!(
                    "CRD {}.cilium.io already exists: the cluster runs Cilium, or an earlier run was aborted; if Cilium is not \
                     running, pass --install-cilium-crds=false to use the existing CRDs",
                    self.plural
                ),
            )),
            Err(failure) => Err(failure),
        }
    }

    /// Waits until the server serves the resource.
    fn wait_until_served(&self) -> Result<(), Failure> {
        let mut last_failure = Failure::new("timeout", "");
        for _ in 0..MAX_POLLS {
            match cluster::discover(&self.kind()) {
                Ok(_) => return Ok(()),
                Err(failure) if failure.code == "no-such-kind" => {
                    last_failure = failure;
                    run::sleep(POLL_INTERVAL_MS)?;
                }
                Err(failure) => return Err(failure),
            }
        }
        Err(last_failure)
    }

    fn create(&self, count: u32, manifest: fn(u32) -> Value) -> Result<(), Failure> {
        let operation_name = format!("create {}", self.plural);
        let bulk = Bulk::unmeasured(
            &BulkOptions::unpaced(operation_name.as_str(), MAX_IN_FLIGHT).stop_on_failure(),
        );
        for index in 0..count {
            bulk.push(&[Action::of(Operation::create(&manifest(index)))])?;
            run::progress(&operation_name, u64::from(index) + 1, count.into());
        }
        bulk.finish().map(drop)
    }
}

/// A CiliumIdentity as Cilium's agents write it.
fn identity(index: u32) -> Value {
    let labels = json!({
        "k8s:io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name": NAMESPACE,
        "k8s:io.cilium.k8s.policy.cluster": "default",
        "k8s:io.cilium.k8s.policy.serviceaccount": "default",
        "k8s:io.kubernetes.pod.namespace": NAMESPACE,
        "k8s:app": format!("kperf-{index}"),
    });
    json!({
        "apiVersion": "cilium.io/v2",
        "kind": "CiliumIdentity",
        "metadata": {
            "name": (1_000_000 + index).to_string(),
            "labels": {"io.kubernetes.pod.namespace": NAMESPACE, "app": format!("kperf-{index}")},
        },
        "security-labels": labels,
    })
}

/// A CiliumEndpoint as Cilium's agents write it.
fn endpoint(index: u32) -> Value {
    let address = format!(
        "10.{}.{}.{}",
        64 + (index >> 16) % 64,
        (index >> 8) & 255,
        index & 255
    );
    json!({
        "apiVersion": "cilium.io/v2",
        "kind": "CiliumEndpoint",
        "metadata": {
            "namespace": NAMESPACE,
            "name": format!("kperf-cilium-endpoint-{index}"),
            "labels": {"app": format!("kperf-{index}")},
        },
        "status": {
            "id": index % 65_536,
            "state": "ready",
            "encryption": {},
            "external-identifiers": {
                "k8s-namespace": NAMESPACE,
                "k8s-pod-name": format!("kperf-{index}"),
                "pod-name": format!("{NAMESPACE}/kperf-{index}"),
            },
            "identity": {
                "id": 1_000_000 + index,
                "labels": [
                    format!("k8s:app=kperf-{index}"),
                    "k8s:io.cilium.k8s.policy.cluster=default",
                    "k8s:io.cilium.k8s.policy.serviceaccount=default",
                    "k8s:io.kubernetes.pod.namespace=default",
                ],
            },
            "named-ports": [{"name": "http", "port": 80, "protocol": "TCP"}],
            "networking": {"addressing": [{"ipv4": address}], "node": "10.0.0.1"},
        },
    })
}

fn requests() -> Vec<Value> {
    let resource = |plural| -> Resource { ("cilium.io", "v2", plural) };
    let endpoints = ListOptions {
        namespace: NAMESPACE,
        ..ListOptions::default()
    };
    vec![
        stale_list(1000, resource(IDENTITY.plural), ListOptions::default()),
        stale_list(1000, resource(ENDPOINT.plural), endpoints),
    ]
}

pub(crate) struct CiliumCrList;

impl Scenario for CiliumCrList {
    type Config = Config;

    const ORDER: Option<u32> = Some(7);
    const GRANTS: &'static [&'static str] = &[
        "create:customresourcedefinitions.apiextensions.k8s.io",
        "create,list:ciliumidentities.cilium.io",
        "list:ciliumendpoints.cilium.io",
        "create:ciliumendpoints.cilium.io@default",
    ];

    fn describe(config: &Config) -> Result<String, Failure> {
        Ok(format!(
            "Environment: a cluster without Cilium. Workload: {} CiliumIdentities and {} CiliumEndpoints, all of which are \
             listed by the load",
            config.num_cilium_identities, config.num_cilium_endpoints,
        ))
    }

    fn prepare_load(config: &Config) -> Result<PreparedLoad, Failure> {
        let profile = profile(
            "cilium-cr-list",
            vec![spec(&config.load, SIZE, TOTAL, requests())],
        );
        config.load.prepare(&profile, RUNNERS)
    }

    fn declare_writes(config: &Config) {
        for (resource, namespace) in [(&IDENTITY, ""), (&ENDPOINT, NAMESPACE)] {
            if config.install_cilium_crds {
                resource.create_crd().ok();
            }
            declare_objects(&resource.kind(), namespace);
        }
    }

    fn run(_: &RunContext, config: &Config, load: &PreparedLoad) -> Result<Verdict, Failure> {
        for resource in [&IDENTITY, &ENDPOINT] {
            if config.install_cilium_crds {
                resource.create_crd()?;
            }
        }
        for resource in [&IDENTITY, &ENDPOINT] {
            resource.wait_until_served()?;
        }
        IDENTITY.create(config.num_cilium_identities, identity)?;
        ENDPOINT.create(config.num_cilium_endpoints, endpoint)?;
        run::report_fact(
            "numCiliumIdentities",
            &config.num_cilium_identities.to_string(),
        );
        run::report_fact(
            "numCiliumEndpoints",
            &config.num_cilium_endpoints.to_string(),
        );

        let phase = load.start()?;
        scenario_result::conclude(&phase, WorkloadOutcome::Done(String::new()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cilium_objects_have_unique_names_and_addresses() {
        let addresses: Vec<Value> = [0, 255, 256, 65_536]
            .map(|index| endpoint(index)["status"]["networking"]["addressing"][0]["ipv4"].clone())
            .into();
        assert_eq!(
            addresses,
            ["10.64.0.0", "10.64.0.255", "10.64.1.0", "10.65.0.0"]
        );
        assert_ne!(
            identity(1)["metadata"]["name"],
            identity(2)["metadata"]["name"]
        );
    }
}
