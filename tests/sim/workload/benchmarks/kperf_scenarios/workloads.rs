//! The nine scenarios: the requests that they send, and their background workloads.

use kperf_tests::kperf;
use serde_json::{Value, json};

use super::bench;

#[test]
fn scenario_runs_without_a_cluster_using_sim_flag() {
    let kperf = kperf!();
    let output = kperf
        .run(&["bench", "node10_job1_pod100", "--sim", "--total", "60"])
        .assert_exit_code(0);
    let document: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(document["result"]["total"], 60);
    assert_eq!(document["loadSpec"]["count"], 1);
    assert!(
        document["description"]
            .as_str()
            .unwrap()
            .contains("10 virtual nodes")
    );
    assert!(!output.stderr.contains("grants"), "{}", output.stderr);
    output.assert_stderr_contains(&["deleted node pool node10job1pod100"]);
}

#[test]
fn single_job_scenarios_complete_background_jobs() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let pod100 = bench(&kperf, &sim, "node10_job1_pod100", &["--total", "100"]);
    assert_eq!(pod100.request_counts(), (100, 0));
    assert!(pod100.metric("jobs_completed") >= 1.0);
    let spec = &pod100.result["loadSpec"]["loadProfile"]["specs"][0];
    assert_eq!((&spec["rate"], &spec["conns"]), (&json!(10), &json!(10)));

    let pod3k = bench(
        &kperf,
        &sim,
        "node100_job1_pod3k",
        &[
            "--total",
            "60",
            "--pods=60",
            "--runners",
            "4",
            "--content-type",
            "protobuf",
        ],
    );
    assert_eq!(pod3k.request_counts(), (240, 0));
    assert!(pod3k.metric("jobs_completed") >= 1.0);
    assert_eq!(pod3k.result["loadSpec"]["count"], 4);

    // The Job does not exist between two deployments, so reads of it may fail.
    let pod1k = bench(
        &kperf,
        &sim,
        "node10_job1_pod1k",
        &[
            "--total",
            "80",
            "--pods",
            "50",
            "--cpu",
            "16",
            "--memory",
            "32",
            "--max-pods",
            "50",
        ],
    );
    let (succeeded, failed) = pod1k.request_counts();
    assert_eq!(succeeded + failed as u64, 800);
    for error in pod1k.result["result"]["errors"]
        .as_array()
        .into_iter()
        .flatten()
    {
        assert_eq!(error["code"], 404, "{error}");
        assert!(
            error["url"].as_str().unwrap().contains("/jobs/batchjobs"),
            "{error}"
        );
    }
    assert!(pod1k.metric("jobs_completed") >= 1.0);
}

#[test]
fn job10_scenario_completes_ten_background_jobs() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let run = bench(
        &kperf,
        &sim,
        "node100_job10_pod10k",
        &["--total", "50", "--pods-per-job", "40"],
    );
    assert_eq!(run.request_counts(), (500, 0));
    assert_eq!(run.metric("jobs_begun"), 10.0);
    assert_eq!(run.metric("jobs_completed"), 10.0);
}

#[test]
fn pod10k_scenario_restarts_deployments_during_load() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let restarts = bench(
        &kperf,
        &sim,
        "node100_pod10k",
        &[
            "--total",
            "60",
            "--deployments",
            "4",
            "--pods",
            "200",
            "--interval",
            "200ms",
            "--padding-bytes",
            "2048",
        ],
    );
    assert_eq!(restarts.request_counts(), (600, 0));
    assert!(restarts.metric("restarts_completed") >= 1.0);
    let info = &restarts.result["info"];
    assert_eq!(info["interval"], "200ms");
    let size = info["podSizeInBytes"].as_u64().unwrap();
    assert!(size >= 2048 && size.is_multiple_of(1024), "{size}");
}

/// The pod size is measured on one pod, because a list of all pods would be too large for one response.
#[test]
fn measures_pod_size_with_large_padding() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let large = bench(
        &kperf,
        &sim,
        "node100_pod10k",
        &[
            "--total",
            "2",
            "--runners",
            "1",
            "--deployments",
            "1",
            "--pods",
            "110",
            "--nodes",
            "10",
            "--padding-bytes",
            "180000",
        ],
    );
    assert_eq!(large.request_counts(), (2, 0));
    let size = large.result["info"]["podSizeInBytes"].as_u64().unwrap();
    assert!(size >= 175 * 1024, "{size}");
}

#[test]
fn configmap_scenarios_list_and_update_objects() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let lists = bench(
        &kperf,
        &sim,
        "list_configmaps",
        &[
            "--duration",
            "2",
            "--configmap-amount",
            "50",
            "--size",
            "500",
            "--group-size",
            "10",
        ],
    );
    assert_eq!(lists.sent("create ConfigMaps"), 50);
    let (succeeded, failed) = lists.request_counts();
    assert!(succeeded > 100 && failed == 0, "{succeeded} {failed}");
    assert_eq!(lists.result["info"]["configmapSizeInBytes"], 500);
    let time = lists.result["info"]["runningTime"].as_str().unwrap();
    let seconds: f64 = time.strip_suffix('s').unwrap().parse().unwrap();
    // The requested duration is two seconds.
    assert!(seconds >= 1.0, "{time}");

    let updates = bench(
        &kperf,
        &sim,
        "read_update",
        &[
            "--total",
            "30",
            "--read-update-configmap-total",
            "20",
            "--read-ratio",
            "0.25",
        ],
    );
    assert_eq!(updates.request_counts(), (300, 0));
    assert_eq!(updates.metric("watches"), 20.0);
    // A patch that changes nothing produces no watch event.
    let patches = {
        let series = updates.report["series"].as_array().unwrap().iter();
        let patches = series.filter(|series| series["name"].as_str().unwrap().starts_with("PATCH"));
        patches
            .map(|series| series["sent"].as_f64().unwrap())
            .sum::<f64>()
    };
    let events = updates.metric("watch_events") - 20.0;
    assert!(
        events > patches * 0.5 && events <= patches,
        "{patches} patches, {events} events"
    );
}

/// kperf defaults to the `default` namespace. Here, the run creates and deletes the namespace.
#[test]
fn read_update_scenario_rejects_existing_namespace() {
    kperf!()
        .run(&[
            "bench",
            "read_update",
            "--sim",
            "--total",
            "5",
            "--read-update-namespace",
            "default",
        ])
        .assert_exit_code(5)
        .assert_stderr_contains(&["already", "must be a new namespace"]);
}

#[test]
fn cilium_scenario_creates_and_deletes_custom_resources() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let flags = [
        "--total",
        "100",
        "--runners",
        "1",
        "--num-cilium-identities",
        "40",
        "--num-cilium-endpoints",
        "30",
    ];
    let lists = bench(&kperf, &sim, "cilium_cr_list", &flags);
    assert_eq!(lists.request_counts(), (100, 0));
    assert_eq!(lists.sent("create ciliumidentities"), 40);
    assert_eq!(lists.sent("create ciliumendpoints"), 30);
    assert_eq!(lists.result["info"]["numCiliumIdentities"], 40);
    // The second run would fail if a CRD were left over.
    let _ = bench(&kperf, &sim, "cilium_cr_list", &flags);
}

#[test]
fn timeseries_replay_combines_phases_in_one_result() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let series = bench(
        &kperf,
        &sim,
        "timeseries_replay",
        &["--duration", "3", "--runners", "2"],
    );
    let specs = &series.result["loadSpec"]["loadProfile"]["specs"];
    assert_eq!(specs.as_array().unwrap().len(), 3);
    let (succeeded, failed) = series.request_counts();
    assert_eq!(failed, 0);
    assert_eq!(series.sent("load-"), succeeded);
    // The burst phase has its full rate from each of the two runners.
    let phases = series.report["phases"].as_array().unwrap();
    let rates = phases.iter().map(|phase| {
        assert!(phase["overall"]["sent"].as_u64() > Some(0), "{phase:#}");
        let settings = &phase["settings"];
        settings["rate"]
            .as_str()
            .unwrap_or_else(|| panic!("{settings:#}"))
    });
    assert_eq!(rates.collect::<Vec<_>>(), ["20", "200", "50"]);
}
