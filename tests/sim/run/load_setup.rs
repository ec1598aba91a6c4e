//! The set-up of loads and benchmarks, `$namespace`, `--namespace` and the cleanup.

mod lifecycle;
mod manifests;
mod readiness;

use kperf_control_plane::Client;
use kperf_tests::{ClusterCli, Kperf, SimServer, kperf};
use serde_json::{Value, json};

/// The pattern shows that the schemas of a CRD are not substituted.
const CRD: &str = "apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, properties: {size: {type: string, pattern: '^[a-z]+$'}}}}
";
const OBJECTS: &str = "{apiVersion: example.com/v1, kind: Widget, metadata: {name: w-$index}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}, data: {run: $run, text: $payload}}
";
const SETUP: &str = "[{file: crd.yaml}, {count: 3, payload: 5, file: objects.yaml}, {wait: 10ms}]";
const GET_WIDGET: &str = "{shares: 1, quorumGet: {group: example.com, version: v1, resource: widgets, namespace: $namespace, name: w-2}}";
const GET_VERSION: &str = "{request: {path: /version}}";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";

struct Fixture {
    kperf: Kperf,
    server: SimServer,
    client: Client,
}

impl Fixture {
    fn start() -> Self {
        Self::with_sim_flags(&[])
    }

    fn with_sim_flags(flags: &[&str]) -> Self {
        let kperf = kperf!();
        kperf.write("crd.yaml", CRD);
        kperf.write("objects.yaml", OBJECTS);
        let server = kperf.start_sim(flags);
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        Self {
            kperf,
            server,
            client,
        }
    }

    fn cli(&self) -> ClusterCli<'_> {
        ClusterCli {
            kperf: &self.kperf,
            kubeconfig: self.server.kubeconfig(),
        }
    }

    fn write_profile(&self, setup: &str, spec: &str, entry: &str) {
        let profile =
            format!("version: 1\nsetup: {setup}\nspecs: [{{{spec}, requests: [{entry}]}}]\n");
        self.kperf.write("profile.yaml", &profile);
    }

    fn get(&self, path: &str) -> Value {
        self.client
            .get(path)
            .unwrap()
            .error_for_status()
            .unwrap()
            .json()
    }

    fn names(&self, path: &str) -> Vec<String> {
        let list = self.get(path);
        let items = list["items"].as_array().into_iter().flatten();
        items
            .map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
            .collect()
    }

    fn create_map(&self, name: &str) {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        self.client
            .post(MAPS, &map)
            .unwrap()
            .error_for_status()
            .unwrap();
    }

    #[track_caller]
    fn assert_no_leftovers(&self) {
        self.kperf
            .assert_no_leftovers(self.server.kubeconfig(), None);
    }
}
