use std::collections::BTreeSet;

use serde_json::json;

use super::*;

#[test]
fn spec_round_trips_through_config_map() {
    let mut spec = PoolSpec::new("example");
    spec.node_labels.insert("team".into(), "blue".into());
    spec.affinity
        .insert("zone".into(), vec!["a".into(), "b".into()]);
    let record = record_manifest(&spec).unwrap();
    assert_eq!(spec_from_record(&record), Some(spec));
    assert_eq!(spec_from_record(&json!({"data": {SPEC_FILE: "{"}})), None);
    assert_eq!(spec_from_record(&json!({})), None);
}

/// The delays and effects of the stages are KWOK's own. This test only checks that no stage is missing.
#[test]
fn kwok_stages_match_kperf() {
    let names: Vec<&str> = STAGES
        .split("\n---\n")
        .map(|stage| {
            assert!(stage.contains("kind: Stage\n"), "{stage}");
            let name = stage.split("  name: ").nth(1).unwrap();
            name.lines().next().unwrap()
        })
        .collect();
    assert_eq!(
        names,
        [
            "node-initialize",
            "node-heartbeat-with-lease",
            "pod-create",
            "pod-init-container-running",
            "pod-init-container-completed",
            "pod-ready",
            "pod-complete",
            "pod-delete",
        ]
    );
}

#[test]
fn each_pool_gets_own_sharded_controller_with_restricted_security_context() {
    let mut a = PoolSpec::new("a");
    a.nodes = 2500;
    let key = |object: &Value| {
        let metadata = &object["metadata"];
        (
            object["kind"].as_str().unwrap().to_owned(),
            metadata["namespace"]
                .as_str()
                .unwrap_or_default()
                .to_owned(),
            metadata["name"].as_str().unwrap().to_owned(),
        )
    };
    let object_keys = |spec: &PoolSpec| {
        let mut manifests_with_record = manifests(spec, PodUser::Fixed);
        manifests_with_record.push(record_manifest(spec).unwrap());
        manifests_with_record
            .iter()
            .map(key)
            .collect::<BTreeSet<_>>()
    };
    assert_eq!(object_keys(&a).len(), 6);
    assert!(object_keys(&a).is_disjoint(&object_keys(&PoolSpec::new("b"))));
    for object in manifests(&a, PodUser::Fixed) {
        let labels = &object["metadata"]["labels"];
        assert_eq!(labels[POOL_LABEL], "a", "{object}");
        assert_eq!(labels[OWNER_LABEL], OWNER, "{object}");
    }
    let controllers = stateful_set(&a, PodUser::Fixed);
    assert_eq!(controllers["spec"]["replicas"], 3);
    let args = controllers["spec"]["template"]["spec"]["containers"][0]["args"].to_string();
    assert!(
        args.contains("--manage-nodes-with-label-selector=alpha.kperf.io/nodepool=a,kperf-host.io/nodepool-controller=$(POD_NAME)"),
        "{args}"
    );
    let pod = &controllers["spec"]["template"]["spec"];
    assert!(pod["affinity"].is_null());
    // The `restricted` Pod Security level requires these settings.
    assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
    assert_eq!(
        pod["securityContext"]["seccompProfile"]["type"],
        "RuntimeDefault"
    );
    assert_eq!(
        pod["containers"][0]["securityContext"],
        json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}})
    );
    a.affinity.insert("k".into(), vec!["x".into(), "y".into()]);
    let affinity = &stateful_set(&a, PodUser::Fixed)["spec"]["template"]["spec"]["affinity"];
    assert_eq!(
        affinity["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"],
        json!([{"matchExpressions": [{"key": "k", "operator": "In", "values": ["x", "y"]}]}])
    );
}
