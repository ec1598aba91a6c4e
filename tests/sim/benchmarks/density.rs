//! Workloads of perfscale-load-generator.

use std::path::Path;

use kperf_tests::{kperf, report::distribution};
use serde_json::json;

/// Runs the upstream example, unchanged except for its final wait. Checks the histogram of each phase, and the cleanup.
#[test]
fn kubevirt_density_on_the_simulator() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=20,pods=0,kubevirt=true"]);
    let config =
        kperf.density(|text| text.replace("waitWhenFinished: 30s", "waitWhenFinished: 100ms"));
    let ran = kperf
        .run(&[
            "run",
            "--plugin",
            "kubevirt_density",
            "--config",
            config.to_str().unwrap(),
            "--kubeconfig",
            sim.kubeconfig(),
            "--output",
            "json=r.json",
        ])
        .expect(0);
    let report = kperf.json("r.json");
    for name in [
        "sent_to_created",
        "sent_to_scheduling",
        "sent_to_scheduled",
        "sent_to_running",
        "created_to_running",
        "deletion",
    ] {
        let found = distribution(&report, name);
        assert_eq!(found["times"]["count"], 100, "{name}");
    }
    // The phases are reached in order.
    let p50 = |name: &str| {
        let p50 = &distribution(&report, name)["times"]["percentiles_ns"]["p50"];
        p50.as_u64().unwrap_or_else(|| panic!("{name}: {p50}"))
    };
    assert!(p50("sent_to_scheduling") <= p50("sent_to_scheduled"));
    assert!(p50("sent_to_scheduled") <= p50("sent_to_running"));
    let table = &report["objects"][0];
    assert_eq!(table["kind"], "VirtualMachineInstance", "{table}");
    kperf.assert_clean(sim.kubeconfig(), Some(&ran.run_id()));

    // A dry run prints the plan and creates nothing.
    let dry = kperf
        .run(&[
            "run",
            "--plugin",
            "kubevirt_density",
            "--config",
            config.to_str().unwrap(),
            "--kubeconfig",
            sim.kubeconfig(),
            "--dry-run",
        ])
        .expect(0);
    assert!(dry.stdout.contains("kubevirt-density-1"), "{}", dry.stdout);
    kperf.assert_clean(sim.kubeconfig(), None);

    // Without KubeVirt, the kind is unknown and the run fails.
    let plain = kperf.sim(&[]);
    kperf
        .run(&[
            "run",
            "--plugin",
            "kubevirt_density",
            "--config",
            config.to_str().unwrap(),
            "--kubeconfig",
            plain.kubeconfig(),
        ])
        .expect(5);
    kperf.assert_clean(plain.kubeconfig(), None);
}

/// Covers options that take effect only at run time (iterations, a namespace per iteration, a short timeout), and
/// invalid configurations.
#[test]
fn options_of_a_density_workload() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=20,pods=0,kubevirt=true"]);
    let run = |config: &Path, code: i32| {
        kperf
            .run(&[
                "run",
                "--plugin",
                "kubevirt_density",
                "--config",
                config.to_str().unwrap(),
                "--kubeconfig",
                sim.kubeconfig(),
                "--output",
                "json=r.json",
            ])
            .expect(code)
    };
    let quick = |text: String| {
        text.replace("waitWhenFinished: 30s", "waitWhenFinished: 0")
            .replace("replicas: 100", "replicas: 5")
            .replace("qps: 20", "qps: 0")
    };
    let iterated = kperf.density(|text| {
        quick(text)
            .replace("iterationCount: 1", "iterationCount: 3")
            .replace("iterationInterval: 0", "iterationInterval: 200ms")
            .replace("namespacedIterations: false", "namespacedIterations: true")
    });
    let ran = run(&iterated, 0);
    let report = kperf.json("r.json");
    let running: Vec<_> = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|d| d["name"] == "sent_to_running")
        .collect();
    assert_eq!(running.len(), 3);
    assert!(running.iter().all(|d| d["times"]["count"] == 5));
    kperf.assert_clean(sim.kubeconfig(), Some(&ran.run_id()));

    // Without `iterationCleanup`, the host cleans up at the end of the run.
    let kept = kperf.density(|text| {
        quick(text)
            .replace("iterationCount: 1", "iterationCount: 2")
            .replace("namespacedIterations: false", "namespacedIterations: true")
            .replace("iterationCleanup: true", "iterationCleanup: false")
    });
    let ran = run(&kept, 0);
    kperf.assert_clean(sim.kubeconfig(), Some(&ran.run_id()));

    // The host tracks a deleted namespace until it is gone, and the next iteration needs the same namespace.
    let raced = kperf.density(|text| {
        quick(text)
            .replace("iterationCount: 1", "iterationCount: 2")
            .replace(
                "iterationDeletionWait: true",
                "iterationDeletionWait: false",
            )
    });
    let ran = run(&raced, 0);
    let report = kperf.json("r.json");
    let all = report["distributions"].as_array().unwrap();
    let running: Vec<_> = all
        .iter()
        .filter(|d| d["name"] == "sent_to_running")
        .map(|d| (&d["labels"]["iteration"], &d["times"]["count"]))
        .map(|(iteration, count)| (iteration.as_str().unwrap(), count.as_u64().unwrap()))
        .collect();
    assert_eq!(running, [("1", 5), ("2", 5)]);
    assert!(all.iter().all(|d| d["name"] != "deletion"), "{all:#?}");
    kperf.assert_clean(sim.kubeconfig(), Some(&ran.run_id()));

    // Workloads with the same name and namespace do not count each other's remaining objects.
    let workload = |prefix: &str, replicas: u32| {
        format!(
            "- name: same\n  iterationCreationWait: true\n  objects:\n  - replicas: {replicas}\n    \
             inputVars: {{namespace: same}}\n    objectTemplate: |\n      apiVersion: v1\n      kind: ConfigMap\n      \
             metadata: {{name: \"{prefix}-{{{{.replica}}}}\", namespace: \"{{{{.namespace}}}}\"}}\n"
        )
    };
    let alike = kperf.write(
        "alike.yaml",
        &format!("workloads:\n{}{}", workload("a", 3), workload("b", 2)),
    );
    let ran = run(&alike, 0);
    let report = kperf.json("r.json");
    let created: Vec<_> = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|d| d["name"] == "sent_to_created")
        .map(|d| {
            (
                &d["labels"]["workload"],
                &d["times"]["count"],
                &d["missing"],
            )
        })
        .collect();
    let expected = json!([["same[0]", 3, 0], ["same[1]", 2, 0]]);
    assert_eq!(json!(created), expected);
    kperf.assert_clean(sim.kubeconfig(), Some(&ran.run_id()));

    // Cluster-scoped kinds need grants. With the grants, they are measured and deleted like other kinds.
    let global = kperf.write(
        "global.yaml",
        "workloads:\n- name: global\n  iterationCreationWait: true\n  iterationCleanup: true\n  \
         iterationDeletionWait: true\n  objects:\n  - replicas: 3\n    inputVars: {namespace: global}\n    \
         objectTemplate: |\n      apiVersion: scheduling.k8s.io/v1\n      kind: PriorityClass\n      \
         metadata: {name: \"global-{{.replica}}\"}\n      value: 1\n",
    );
    let refused = run(&global, 5);
    let said = format!("{}{}", refused.stdout, refused.stderr);
    assert!(said.contains("are cluster-scoped, but namespace"), "{said}");
    kperf.assert_clean(sim.kubeconfig(), None);
    let ran = kperf
        .run(&[
            "run",
            "--plugin",
            "kubevirt_density",
            "--config",
            global.to_str().unwrap(),
            "--kubeconfig",
            sim.kubeconfig(),
            "--grant",
            "list,watch,create,deletecollection:priorityclasses.scheduling.k8s.io",
            "--output",
            "json=r.json",
        ])
        .expect(0);
    let report = kperf.json("r.json");
    for name in ["sent_to_created", "deletion"] {
        assert_eq!(distribution(&report, name)["times"]["count"], 3, "{name}");
    }
    kperf.assert_clean(sim.kubeconfig(), Some(&ran.run_id()));

    // No VM can start within 1 ms: the run fails, reports the VMs that did not start, and cleans up.
    let hasty =
        kperf.density(|text| quick(text).replace("maxWaitTimeout: 30m", "maxWaitTimeout: 1ms"));
    let ran = run(&hasty, 3);
    assert!(
        ran.stdout
            .contains("of 5 VirtualMachineInstance ran within"),
        "{}",
        ran.stdout
    );
    kperf.assert_clean(sim.kubeconfig(), Some(&ran.run_id()));

    let wrong = kperf.density(|text| quick(text).replace("replicas:", "replica:"));
    run(&wrong, 2).says(&["density.yaml", "replica"]);
    let nothing = kperf
        .density(|text| quick(text).replace("templates/vmi-ephemeral.yaml", "templates/none.yaml"));
    let ran = run(&nothing, 5);
    assert!(ran.stdout.contains("templates/none.yaml"), "{}", ran.stdout);
    let unnamed =
        kperf.density(|text| quick(text).replace("namespace: kubevirt-density", "other: 1"));
    let ran = run(&unnamed, 2);
    assert!(ran.stdout.contains("inputVars.namespace"), "{}", ran.stdout);

    // The other version of the file format: a steady state with churn.
    let steady = kperf.write(
        "steady.yaml",
        "name: steady\ntype: steady-state\ncount: 4\nchurn: 2\nminChurnSleep: 300ms\ntimeout: 2s\n\
         object:\n  templateFile: templates/vmi-ephemeral.yaml\n  inputVars:\n    namespace: steady\n    \
         containerPrefix: \"\"\n    containerImg: cirros\n    containerTag: \"\"\n",
    );
    let ran = run(&steady, 0);
    let report = kperf.json("r.json");
    let cycles = report["metrics"].as_array().unwrap();
    let cycles = cycles.iter().find(|m| m["name"] == "churn_cycles").unwrap();
    assert!(cycles["value"].as_f64().unwrap() >= 1.0, "{cycles}");
    kperf.assert_clean(sim.kubeconfig(), Some(&ran.run_id()));
}
