//! Jobs that delete, patch or operate on existing objects.

use serde_json::{Value, json};

use super::{Fixture, elapsed, succeeded};

#[test]
fn delete_job_deletes_one_resource_kind_at_a_time() {
    let fixture = Fixture::new(&[]);
    let objects = json!([{"objectTemplate": "pod.yml"}, {"objectTemplate": "cm.yml"}]);
    let create = json!({"name": "make", "namespace": "n", "objects": objects});
    let select =
        |kind: &str| json!({"kind": kind, "labelSelector": {"kube-burner.io/job": "make"}});
    let remove = json!({"name": "remove", "jobType": "delete", "objects": [select("Pod"), select("ConfigMap")]});
    let watchers = json!([{"kind": "Pod", "replicas": 2}, {"kind": "Node", "replicas": 3}, {"kind": "Event", "replicas": 0}]);
    let watch =
        json!({"name": "watch", "qps": 2, "burst": 3, "watchers": watchers, "jobPause": "200ms"});
    let global = json!({"measurements": [{"name": "podLatency"}]});
    let config = json!({"global": global, "jobs": [create, remove, watch]});
    fixture.run(config, &["--keep"]).assert_exit_code(0);
    assert_eq!(
        fixture.object_names("/api/v1/configmaps"),
        Vec::<String>::new()
    );
    let report = fixture.report();
    let phase_index = |name: &str| {
        let phases = report["phases"].as_array().unwrap();
        phases
            .iter()
            .position(|phase| phase["name"] == name)
            .unwrap()
    };
    assert!(phase_index("delete Pod of remove") < phase_index("delete ConfigMap of remove"));
    // The job that deletes the pods does not measure them again.
    let ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|distribution| {
            distribution["name"] == "pod_latency" && distribution["labels"]["condition"] == "Ready"
        });
    let jobs: Vec<&Value> = ready
        .map(|distribution| &distribution["labels"]["job"])
        .collect();
    assert_eq!(jobs, ["make"]);
    // The last list is scheduled 0.5 s after the burst.
    assert!(elapsed(&report, "watch") >= 0.7);
    let lists = (1..=3).map(|part| succeeded(&report, &format!("list beside watch-{part}")));
    assert_eq!(lists.collect::<Vec<_>>(), [2, 1, 2]);
    let watches =
        ["Pod", "Node"].map(|kind| succeeded(&report, &format!("watch {kind} beside watch")));
    assert_eq!(watches, [2, 3]);
}

#[test]
fn only_a_delete_job_may_match_nothing() {
    let fixture = Fixture::new(&[("patch.yml", "metadata: {annotations: {a: b}}")]);
    // The default wait of a job covers only the run's own pods, so it expects none here.
    let pod = json!({"metadata": {"name": "p", "labels": {"app": "old"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let response = fixture
        .client()
        .post("/api/v1/namespaces/default/pods", &pod);
    response.unwrap().error_for_status().unwrap();
    for (job_type, app, exit_code) in [
        ("read", "old", 0),
        ("read", "odl", 3),
        ("patch", "odl", 3),
        ("delete", "odl", 0),
    ] {
        let object = json!({"kind": "Pod", "labelSelector": {"app": app},
            "objectTemplate": "patch.yml", "patchType": "application/merge-patch+json"});
        let job = json!({"name": "j", "jobType": job_type, "objects": [object]});
        fixture
            .run(json!({"jobs": [job]}), &[])
            .assert_exit_code(exit_code);
        if exit_code == 3 {
            fixture.assert_inconclusive("no Pod matches the labelSelector `app=odl`");
        }
    }
}

#[test]
fn patch_with_metadata_name_is_not_applied_to_other_objects() {
    let patch = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: cm-0}\ndata: {a: b}\n";
    let fixture = Fixture::new(&[("patch.yml", patch)]);
    let create = json!({"name": "make", "namespace": "n", "jobIterations": 2, "objects": [{"objectTemplate": "cm.yml"}]});
    let object = json!({"kind": "ConfigMap", "labelSelector": {"kube-burner.io/job": "make"},
        "objectTemplate": "patch.yml", "patchType": "application/apply-patch+yaml"});
    let apply = json!({"name": "apply", "jobType": "patch", "objects": [object]});
    let output = fixture
        .run(json!({"jobs": [create, apply]}), &[])
        .assert_exit_code(3);
    assert!(
        output
            .text()
            .contains("cannot apply patch.yml to cm-1: the patch sets metadata.name to cm-0"),
        "{}",
        output.stdout
    );
    assert_eq!(succeeded(&fixture.report(), "patch ConfigMap of apply"), 1);
}

/// Matches `removeVolume` in kube-burner's `kubevirt.go`.
#[test]
fn vm_volume_removal_is_attempted_15_times_on_conflict() {
    let vm = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: vm}\nspec:\n\
        \x20 running: true\n  template: {spec: {domain: {devices: {}}}}\n";
    let fixture = Fixture::new(&[("vm.yml", vm)]);
    let create =
        json!({"name": "make", "namespace": "n", "objects": [{"objectTemplate": "vm.yml"}]});
    let remove = json!({"kubeVirtOp": "remove-volume", "labelSelector": {"kube-burner.io/job": "make"},
        "inputVars": {"volumeName": "none"}});
    let operate = json!({"name": "operate", "jobType": "kubevirt", "objects": [remove]});
    fixture
        .run(json!({"jobs": [create, operate]}), &[])
        .assert_exit_code(3);
    assert_eq!(fixture.report()["overall"]["counters"]["retries"], 14);
}

/// A VM has either `running` or `runStrategy`. The job waits for each operation.
#[test]
fn stops_starts_and_restarts_vms() {
    let vm = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: 'vm-{{.Iteration}}'}\nspec:\n\
        \x20 {{if eq .Iteration 0}}runStrategy: Always{{else}}running: true{{end}}\n\
        \x20 template: {spec: {domain: {devices: {}}}}\n";
    let fixture = Fixture::new(&[("vm.yml", vm)]);
    let objects = json!([{"objectTemplate": "vm.yml"}]);
    let create = json!({"name": "make", "namespace": "n", "jobIterations": 2, "objects": objects});
    let operate = |operation: &str| {
        let labels = json!({"kube-burner.io/job": "make"});
        let object = json!({"kubeVirtOp": operation, "labelSelector": labels});
        json!({"name": operation, "jobType": "kubevirt", "maxWaitTimeout": "30s", "objects": [object]})
    };
    let [stop, start, restart] = ["stop", "start", "restart"].map(operate);
    let global = json!({"measurements": [{"name": "vmiLatency"}]});
    let config = json!({"global": global, "jobs": [create, stop, start, restart]});
    fixture.run(config, &[]).assert_exit_code(0);
    let report = fixture.report();
    let ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|distribution| distribution["labels"]["condition"] == "VMReady");
    let counts: Vec<(&str, u64)> = ready
        .map(|distribution| {
            let job = distribution["labels"]["job"].as_str().unwrap();
            (job, distribution["times"]["count"].as_u64().unwrap())
        })
        .collect();
    assert_eq!(counts, [("make", 2), ("start", 2), ("restart", 2)]);
}

/// Follows kube-burner's own `kube-burner-virt-operations.yml`. The job waits for each operation, even if an earlier
/// operation in the same iteration has already made the VMs ready.
#[test]
fn vm_operations_use_kubevirt_subresource_api() {
    let vm = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: vm}\nspec:\n\
        \x20 running: true\n  template: {spec: {domain: {devices: {}}}}\n";
    let claim = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: more}\n\
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}\n";
    let fixture = Fixture::new(&[("vm.yml", vm), ("claim.yml", claim)]);
    let objects =
        json!([{"objectTemplate": "vm.yml"}, {"objectTemplate": "claim.yml", "wait": false}]);
    let create = json!({"name": "make", "namespace": "n", "objects": objects});
    let no_variables = json!({});
    let volume = json!({"volumeName": "more"});
    let operations = [
        ("add-volume", &volume),
        ("remove-volume", &volume),
        ("stop", &no_variables),
        ("start", &no_variables),
        ("restart", &no_variables),
        ("pause", &no_variables),
        ("unpause", &no_variables),
        ("stop", &json!({"force": true})),
        ("start", &json!({"startPaused": true})),
        ("unpause", &no_variables),
    ];
    let operations = operations.map(|(name, variables)| {
        let labels = json!({"kube-burner.io/job": "make"});
        json!({"kubeVirtOp": name, "labelSelector": labels, "inputVars": variables})
    });
    let operate = json!({"name": "operate", "jobType": "kubevirt", "objectWait": true, "waitWhenFinished": false,
        "maxWaitTimeout": "30s", "objects": operations});
    let global = json!({"measurements": [{"name": "vmiLatency"}]});
    fixture
        .run(json!({"global": global, "jobs": [create, operate]}), &[])
        .assert_exit_code(0);
    let report = fixture.report();
    let mut ready = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|distribution| {
            distribution["labels"]["condition"] == "VMReady"
                && distribution["labels"]["job"] == "operate"
        });
    assert_eq!(ready.next().unwrap()["times"]["count"], 3, "{report:#}");
    assert_eq!(succeeded(&report, "unpause machines of operate"), 2);
    let series = report["series"].as_array().unwrap().iter();
    let subresource_series = series.filter(|series| {
        series["name"]
            .as_str()
            .unwrap()
            .contains("subresources.kubevirt.io")
    });
    assert_eq!(subresource_series.count(), 7, "{report:#}");
}
