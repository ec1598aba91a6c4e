//! A tenant who has only a Role in one namespace runs a load, an incident and the pod start-up benchmark.

use kperf_tests::eventually;
use serde_json::json;

use super::{User, create};

const NAMESPACE: &str = "/api/v1/namespaces/tenant";

const PROFILE: &str = "version: 1
setup: [{count: 3, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}]
specs:
  - total: 30
    requests:
      - {shares: 1, put: {version: v1, resource: configmaps, namespace: $namespace, name: map, keySpaceSize: 3, payloadSize: 20}}
      - request: {verb: create, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: new-$unique}}}
";

const INCIDENT: &str = "incident: more ConfigMaps
periods: {before: 8s, during: 8s, after: 8s}
setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: read, namespace: $namespace}}}]
loads:
  - name: reads
    rate: 5
    requests: [{shares: 1, quorumGet: {version: v1, resource: configmaps, namespace: $namespace, name: read}}]
disruptions:
  - {name: writes, count: 3, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: more-$index, namespace: $namespace}}}
";

/// The tenant's runs delete only their own objects.
pub(super) fn run(user: &User<'_>) {
    let (kperf, tenant) = (&user.kperf, user.cli());
    let admin = user.plane.client().unwrap();
    let own_object = json!({"metadata": {"name": "mine"}});
    create(admin, &format!("{NAMESPACE}/configmaps"), &own_object);
    kperf.write("profile.yaml", PROFILE);
    kperf.write("incident.yaml", INCIDENT);

    // The other runs share the namespace with the incident, so each must delete only its own objects.
    let incident = "run incident.yaml --namespace tenant --output json=incident.json --kubeconfig";
    let arguments: Vec<&str> = incident.split(' ').chain([tenant.kubeconfig]).collect();
    let mut incident = kperf.start(&arguments);

    let dry_run = eventually("the dry run does not time out", || {
        let output = user.run("run profile.yaml --namespace tenant --dry-run");
        if output.stderr.contains("timed out") {
            return Err(output.stderr);
        }
        Ok(output)
    });
    dry_run.assert_stderr_contains(&["found no missing RBAC permission"]);
    // Another user provokes this denial, so that the audit log of the tenant has none.
    let outsider = User::new(user.plane, user.audit_log, "outsider");
    outsider.kperf.write("profile.yaml", PROFILE);
    outsider
        .cli()
        .run("run profile.yaml")
        .assert_exit_code(4)
        .assert_stderr_contains(&["--namespace NAME"]);
    let report = tenant.run_json("run profile.yaml --namespace tenant");
    assert_eq!(report["overall"]["succeeded"], 30);
    let kept = tenant
        .run("run profile.yaml --namespace tenant --keep")
        .assert_exit_code(0)
        .run_id();
    // `cleanup` has no record of UIDs, so it cannot find the objects whose label `put` has removed.
    let _ = tenant
        .run(&format!("cleanup --run {kept} --namespace tenant"))
        .assert_exit_code(0);
    for index in 0..3 {
        admin
            .delete(&format!("{NAMESPACE}/configmaps/map-{index}"))
            .unwrap();
    }

    let pods = "run --plugin pod_startup_latency --set workload.pods=2 --set workload.kwok=true --namespace tenant";
    tenant
        .run(&format!("{pods} --set threshold=10m"))
        .assert_exit_code(0)
        .assert_stderr_contains(&["deleted 2 pods\n"]);

    user.run("data configmap add x --total 1 --namespace tenant");
    user.run("data configmap delete x --namespace tenant");

    // On a busy machine, the result of the incident may be inconclusive.
    incident
        .wait()
        .assert_stderr_contains(&["deleted 1 configmap\n"]);
    let overall = &kperf.json("incident.json")["overall"];
    assert_eq!(overall["failed"], 0);
    assert!(overall["succeeded"].as_u64() > Some(0), "{overall}");

    let names = |resource: &str| {
        let list = admin
            .get(&format!("{NAMESPACE}/{resource}"))
            .unwrap()
            .json();
        let items = list["items"].as_array().unwrap().iter();
        let names = items.map(|item| item["metadata"]["name"].as_str().unwrap().to_owned());
        names
            .filter(|name| name != "kube-root-ca.crt")
            .collect::<Vec<_>>()
    };
    assert_eq!(names("configmaps"), ["mine"]);
    assert_eq!(names("pods"), Vec::<String>::new());
}
