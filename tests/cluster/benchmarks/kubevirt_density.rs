//! The `kubevirt_density` benchmark, with VirtualMachineInstances that kwok simulates.

use kperf_tests::{Kperf, ProcessOutput, kperf, report_assertions::distribution};
use serde_json::Value;

use super::assert_no_leftovers;
use crate::{admin_kubeconfig, kwok_cluster};

pub(crate) const PHASES: [&str; 4] = ["pending", "scheduling", "scheduled", "running"];

/// Builds the arguments that run the example with a shortened final wait and write the report to `r.json`.
pub(crate) fn density_args(kperf: &Kperf, kubeconfig: &str) -> Vec<String> {
    let config = kperf.write_density_workload(|text| {
        assert!(text.contains("waitWhenFinished: 30s"));
        text.replace("waitWhenFinished: 30s", "waitWhenFinished: 100ms")
    });
    let args = [
        "run",
        "--plugin",
        "kubevirt_density",
        "--config",
        config.to_str().unwrap(),
        "--kubeconfig",
        kubeconfig,
        "--output",
        "json=r.json",
    ];
    args.map(str::to_owned).into()
}

pub(crate) fn run(kperf: &Kperf, arguments: &[String]) -> ProcessOutput {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    kperf.run(&arguments).assert_exit_code(0)
}

pub(crate) fn column_values(column: &Value) -> Vec<u64> {
    column
        .as_array()
        .unwrap()
        .iter()
        .map(|number| number.as_u64().unwrap())
        .collect()
}

#[test]
#[ignore = "needs a control plane"]
fn density_example_measures_every_vmi_phase_and_cleans_up() {
    let plane = kwok_cluster::lock_exclusive();
    let kperf = kperf!();
    let kubeconfig = admin_kubeconfig(&plane);
    let output = run(&kperf, &density_args(&kperf, &kubeconfig));
    println!("{}", output.stdout);
    let report = kperf.json("r.json");
    let mut expected = vec!["created_to_running".to_owned(), "deletion".to_owned()];
    expected.extend(PHASES.map(|phase| format!("sent_to_{phase}")));
    for name in expected {
        let latency = distribution(&report, &name);
        assert_eq!(latency["times"]["count"], 100, "{name}: {latency}");
        assert_eq!(latency["missing"], 0, "{name}: {latency}");
    }

    // kwok wrote a timestamp for each phase. The watch event for a phase cannot arrive before that timestamp.
    let table = &report["objects"][0];
    assert_eq!(table["kind"], "VirtualMachineInstance", "{table}");
    let start_unix_us = report["start_unix_us"].as_u64().unwrap();
    let mut previous_us = vec![0; 100];
    for phase in PHASES {
        let milestones = table["milestones"].as_array().unwrap();
        let column = milestones
            .iter()
            .find(|milestone| milestone["name"] == phase)
            .unwrap();
        let received_ns = column_values(&column["received_ns"]);
        let written_us = column_values(&column["api_unix_us"]);
        assert_eq!(received_ns.len(), 100);
        for i in 0..100 {
            let received_us = start_unix_us + received_ns[i] / 1000;
            assert!(
                written_us[i] > 0 && received_us >= written_us[i],
                "{phase}, object {i}: written at {}, received at {received_us}",
                written_us[i]
            );
            assert!(written_us[i] > previous_us[i], "{phase}, object {i}");
        }
        previous_us = written_us;
    }

    // The watch delivers 8 events per instance: created, four phases, deletion requested, succeeded, deleted.
    let metrics = report["metrics"].as_array().unwrap();
    let events = metrics
        .iter()
        .find(|metric| metric["name"] == "watch_events");
    assert_eq!(events.unwrap()["value"], 800.0, "{metrics:#?}");

    assert_no_leftovers(&plane);
    let client = plane.client().unwrap();
    let namespace = "/api/v1/namespaces/kubevirt-density-1";
    assert_eq!(client.get(namespace).unwrap().status, 404);
    kperf.assert_no_leftovers(&kubeconfig, Some(&output.run_id()));
}
