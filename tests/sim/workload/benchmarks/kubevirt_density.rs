//! Workloads of perfscale-load-generator.

use std::path::Path;

use kperf_control_plane::Client;
use kperf_tests::{kperf, report_assertions::distribution};
use serde_json::json;

/// Runs the upstream example, unchanged except for its final wait. Checks the histogram of each phase, and the cleanup.
#[test]
fn kubevirt_density_measures_vmi_phases_and_cleans_up() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=20,pods=0,kubevirt=true"]);
    let config = kperf.write_density_workload(|text| {
        text.replace("waitWhenFinished: 30s", "waitWhenFinished: 100ms")
    });
    let output = kperf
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
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    for name in [
        "sent_to_created",
        "sent_to_scheduling",
        "sent_to_scheduled",
        "sent_to_running",
        "sent_to_ready",
        "created_to_running",
        "deletion",
    ] {
        let phase = distribution(&report, name);
        assert_eq!(phase["times"]["count"], 100, "{name}");
    }
    // The phases are reached in order.
    let p50 = |name: &str| {
        let p50 = &distribution(&report, name)["times"]["percentiles_ns"]["p50"];
        p50.as_u64().unwrap_or_else(|| panic!("{name}: {p50}"))
    };
    assert!(p50("sent_to_scheduling") <= p50("sent_to_scheduled"));
    assert!(p50("sent_to_scheduled") <= p50("sent_to_running"));
    assert!(p50("sent_to_running") <= p50("sent_to_ready"));
    // The transition time of Ready is that of the launcher pod, so it must not be used.
    let ready = distribution(&report, "created_to_ready");
    assert!(ready["labels"]["clock"].is_null());
    // On a busy machine, the two events may arrive together.
    let counts = [&ready["times"]["count"], &ready["missing"]];
    assert_eq!(
        counts
            .map(|count| count.as_u64().unwrap_or(0))
            .iter()
            .sum::<u64>(),
        100
    );
    let table = &report["objects"][0];
    assert_eq!(table["kind"], "VirtualMachineInstance", "{table}");
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // A dry run prints the plan and creates nothing.
    let dry_run = kperf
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
        .assert_exit_code(0);
    assert!(
        dry_run.stdout.contains("kubevirt-density-1"),
        "{}",
        dry_run.stdout
    );
    kperf.assert_no_leftovers(sim.kubeconfig(), None);

    // Without KubeVirt, the kind is unknown and the run fails.
    let plain = kperf.start_sim(&[]);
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
        .assert_exit_code(5);
    kperf.assert_no_leftovers(plain.kubeconfig(), None);
}

/// Covers options that take effect only at run time (iterations, a namespace per iteration, a short timeout), and
/// invalid configurations.
#[test]
fn density_workload_applies_and_validates_options() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=20,pods=0,kubevirt=true"]);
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
            .assert_exit_code(code)
    };
    let quick = |text: String| {
        text.replace("waitWhenFinished: 30s", "waitWhenFinished: 0")
            .replace("replicas: 100", "replicas: 5")
            .replace("qps: 20", "qps: 0")
    };
    let iterated = kperf.write_density_workload(|text| {
        quick(text)
            .replace("iterationCount: 1", "iterationCount: 3")
            .replace("iterationInterval: 0", "iterationInterval: 200ms")
            .replace("namespacedIterations: false", "namespacedIterations: true")
    });
    let output = run(&iterated, 0);
    let report = kperf.json("r.json");
    let running: Vec<_> = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["name"] == "sent_to_running")
        .collect();
    assert_eq!(running.len(), 3);
    assert!(running.iter().all(|entry| entry["times"]["count"] == 5));
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // Without `iterationCleanup`, the host cleans up at the end of the run.
    let without_cleanup = kperf.write_density_workload(|text| {
        quick(text)
            .replace("iterationCount: 1", "iterationCount: 2")
            .replace("namespacedIterations: false", "namespacedIterations: true")
            .replace("iterationCleanup: true", "iterationCleanup: false")
    });
    let output = run(&without_cleanup, 0);
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // The host tracks a deleted namespace until it is gone, and the next iteration needs the same namespace.
    let raced = kperf.write_density_workload(|text| {
        quick(text)
            .replace("iterationCount: 1", "iterationCount: 2")
            .replace(
                "iterationDeletionWait: true",
                "iterationDeletionWait: false",
            )
    });
    let output = run(&raced, 0);
    let report = kperf.json("r.json");
    let distributions = report["distributions"].as_array().unwrap();
    let running: Vec<_> = distributions
        .iter()
        .filter(|entry| entry["name"] == "sent_to_running")
        .map(|entry| (&entry["labels"]["iteration"], &entry["times"]["count"]))
        .map(|(iteration, count)| (iteration.as_str().unwrap(), count.as_u64().unwrap()))
        .collect();
    assert_eq!(running, [("1", 5), ("2", 5)]);
    assert!(
        distributions
            .iter()
            .all(|entry| entry["name"] != "deletion"),
        "{distributions:#?}"
    );
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // Workloads with the same name and namespace do not count each other's remaining objects.
    let workload = |prefix: &str, replicas: u32| {
        format!(
            "- name: same\n  iterationCreationWait: true\n  objects:\n  - replicas: {replicas}\n    \
             inputVars: {{namespace: same}}\n    objectTemplate: |\n      apiVersion: v1\n      kind: ConfigMap\n      \
             metadata: {{name: \"{prefix}-{{{{.replica}}}}\", namespace: \"{{{{.namespace}}}}\"}}\n"
        )
    };
    let same_name = kperf.write(
        "alike.yaml",
        &format!("workloads:\n{}{}", workload("a", 3), workload("b", 2)),
    );
    let output = run(&same_name, 0);
    let report = kperf.json("r.json");
    let created: Vec<_> = report["distributions"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["name"] == "sent_to_created")
        .map(|entry| {
            (
                &entry["labels"]["workload"],
                &entry["times"]["count"],
                &entry["missing"],
            )
        })
        .collect();
    let expected = json!([["same[0]", 3, 0], ["same[1]", 2, 0]]);
    assert_eq!(json!(created), expected);
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // Cluster-scoped kinds need grants. With the grants, they are measured and deleted like other kinds.
    let global = kperf.write(
        "global.yaml",
        "workloads:\n- name: global\n  iterationCreationWait: true\n  iterationCleanup: true\n  \
         iterationDeletionWait: true\n  objects:\n  - replicas: 3\n    inputVars: {namespace: global}\n    \
         objectTemplate: |\n      apiVersion: scheduling.k8s.io/v1\n      kind: PriorityClass\n      \
         metadata: {name: \"global-{{.replica}}\"}\n      value: 1\n",
    );
    let denied = run(&global, 5);
    let text = denied.text();
    assert!(
        text.contains("deletecollection:priorityclasses.scheduling.k8s.io"),
        "{text}"
    );
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
    let output = kperf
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
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    for name in ["sent_to_created", "deletion"] {
        assert_eq!(distribution(&report, name)["times"]["count"], 3, "{name}");
    }
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // No node matches the VMs: the run fails, reports the VMs that did not start, and cleans up.
    let short_timeout = kperf.write_density_workload(|text| {
        quick(text).replace("maxWaitTimeout: 30m", "maxWaitTimeout: 1ms")
    });
    let template = "templates/vmi-ephemeral.yaml";
    let vmi = std::fs::read_to_string(kperf.path(template)).unwrap();
    let (head, spec) = vmi.split_once("\nspec:\n").unwrap();
    kperf.write(
        template,
        &format!("{head}\nspec:\n  nodeSelector: {{pool: none}}\n{spec}"),
    );
    let output = run(&short_timeout, 3);
    assert!(
        output
            .text()
            .contains("of 5 VirtualMachineInstance objects were running within"),
        "{}",
        output.stdout
    );
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // VMIs that cannot be scheduled count as missing, although no VMI has a sample.
    let unschedulable = kperf.write(
        "unschedulable.yaml",
        "workloads:\n- name: pending\n  iterationCreationWait: true\n  maxWaitTimeout: 100ms\n  objects:\n  - replicas: 2\n    \
         inputVars: {namespace: pending}\n    objectTemplate: |\n      apiVersion: kubevirt.io/v1\n      \
         kind: VirtualMachineInstance\n      metadata: {name: \"vmi-{{.replica}}\"}\n      spec: {nodeSelector: {pool: none}}\n",
    );
    run(&unschedulable, 3);
    let report = kperf.json("r.json");
    for name in ["sent_to_running", "sent_to_ready"] {
        assert_eq!(distribution(&report, name)["missing"], 2, "{name}");
    }

    let misspelt =
        kperf.write_density_workload(|text| quick(text).replace("replicas:", "replica:"));
    run(&misspelt, 2).assert_stderr_contains(&["density.yaml", "replica"]);
    let missing_template = kperf.write_density_workload(|text| {
        quick(text).replace("templates/vmi-ephemeral.yaml", "templates/none.yaml")
    });
    let output = run(&missing_template, 2).text();
    assert!(output.contains("templates/none.yaml"), "{output}");
    let missing_namespace = kperf.write_density_workload(|text| {
        quick(text).replace("namespace: kubevirt-density", "other: 1")
    });
    let output = run(&missing_namespace, 2);
    assert!(
        output.stdout.contains("inputVars.namespace"),
        "{}",
        output.stdout
    );

    // The other version of the file format: a steady state with churn.
    let steady = kperf.write(
        "steady.yaml",
        "name: steady\ntype: steady-state\ncount: 4\nchurn: 2\nminChurnSleep: 300ms\ntimeout: 2s\n\
         object:\n  templateFile: templates/vmi-ephemeral.yaml\n  inputVars:\n    namespace: steady\n    \
         containerPrefix: \"\"\n    containerImg: cirros\n    containerTag: \"\"\n",
    );
    let output = run(&steady, 0);
    let report = kperf.json("r.json");
    let cycles = report["metrics"].as_array().unwrap();
    let cycles = cycles
        .iter()
        .find(|metric| metric["name"] == "churn_cycles")
        .unwrap();
    assert!(cycles["value"].as_f64().unwrap() >= 1.0, "{cycles}");
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));
}

#[test]
fn keep_leaves_the_objects_of_a_burst() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,pods=0"]);
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let object = "{apiVersion: v1, kind: ConfigMap, metadata: {name: 's-{{.replica}}', labels: {app: burst}}}";
    kperf.write("object.yaml", object);
    let burst = "name: b\ntype: burst\ncount: 2\nobject: {templateFile: object.yaml, inputVars: {namespace: burst}}";
    kperf.write("burst.yaml", burst);
    for (flags, remaining) in [(&[][..], 0), (&["--keep"], 2)] {
        let command = ["run", "burst.yaml", "--kubeconfig", sim.kubeconfig()];
        kperf
            .run(&[&command[..], flags].concat())
            .assert_exit_code(0);
        let list = client
            .get("/api/v1/configmaps?labelSelector=app%3Dburst")
            .unwrap();
        assert_eq!(list.json()["items"].as_array().unwrap().len(), remaining);
    }
}
