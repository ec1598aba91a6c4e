//! The Jobs in `examples/in-cluster`, run with the commands of the manual. Their namespace enforces `restricted`.

use std::fs;

use kperf_tests::{
    Kperf, kperf, repo_root,
    report_assertions::{assert_matches_schema, distribution},
    require_programs,
};
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, images, under_both_policies},
    shell,
};

const BENCHMARK_PODS: u64 = 3;

/// Returns the manual's command that contains `word`, adapted to an example and its overlay.
fn documented_command(word: &str, example: &str) -> String {
    let page = fs::read_to_string(repo_root().join("docs/guides/real-clusters.md")).unwrap();
    let (_, section) = page
        .split_once("## Run inside the cluster as a Job")
        .unwrap();
    let is_wanted = |line: &&str| line.starts_with("    ") && line.contains(word);
    let command = section.lines().find(is_wanted).unwrap();
    command
        .replace("examples/in-cluster/", "overlays/")
        .replace("load", example)
}

/// Writes an overlay that sets the image, in addition to the fields of `kustomization`.
fn write_overlay(kperf: &Kperf, example: &str, mut kustomization: Value) {
    // Kustomize accepts only relative paths.
    let base = repo_root().join("examples/in-cluster").join(example);
    std::os::unix::fs::symlink(base, kperf.path(example)).unwrap();
    let (name, tag) = images::KPERF_HOST.rsplit_once(':').unwrap();
    kustomization["resources"] = json!([format!("../../{example}")]);
    kustomization["images"] = json!([{"name": "kperf-host", "newName": name, "newTag": tag}]);
    let path = format!("overlays/{example}/kustomization.yaml");
    kperf.write(&path, &kustomization.to_string());
}

fn write_overlays(kperf: &Kperf) {
    let profile = repo_root().join("examples/in-cluster/load/profile.yaml");
    let profile = fs::read_to_string(profile).unwrap();
    kperf.write(
        "overlays/load/profile.yaml",
        &profile.replace("duration: 60", "total: 100"),
    );
    let generator =
        json!({"name": "kperf-profile", "behavior": "replace", "files": ["profile.yaml"]});
    write_overlay(kperf, "load", json!({"configMapGenerator": [generator]}));

    let patch = json!([{
        "op": "add",
        "path": "/spec/template/spec/containers/0/args/-",
        "value": format!("--set=workload.pods={BENCHMARK_PODS}"),
    }]);
    let patch = json!({"target": {"kind": "Job"}, "patch": patch.to_string()});
    write_overlay(kperf, "benchmark", json!({"patches": [patch]}));
}

under_both_policies!(reports_can_be_fetched_as_documented);
fn reports_can_be_fetched_as_documented(cluster: &Cluster) {
    require_programs(&["bash", "jq"]);
    let kperf = kperf!();
    write_overlays(&kperf);
    let run = |word: &str, example: &str| {
        shell::run(cluster, &kperf, &documented_command(word, example)).stdout
    };
    let examples = ["load", "benchmark"];
    for example in examples {
        run(" apply ", example);
    }
    let [load, benchmark] = examples.map(|example| {
        run(" wait ", example);
        let log = run(" logs ", example);
        assert!(!log.contains("kperf-host/report/v1"), "{log}");
        run(" get configmap ", example);
        let result: Value = serde_json::from_str(&run(" jq ", example)).unwrap();
        let report = kperf.json("report.json");
        assert_eq!(result["outcome"], report["answer"]["outcome"]);
        assert_matches_schema(&report);
        report
    });
    // The examples share their namespace, so the second `delete` finds only its cluster-wide objects.
    let delete = |example| documented_command(" delete ", example) + " --ignore-not-found";
    shell::run(cluster, &kperf, &examples.map(delete).join("\n"));

    assert_eq!(load["answer"]["outcome"], "measured");
    assert_eq!(load["overall"]["failed"], 0);
    assert_eq!(load["overall"]["succeeded"], 100);
    // On a busy machine, the pods may exceed the benchmark's threshold of 5 s.
    let outcome = benchmark["answer"]["outcome"].as_str().unwrap();
    assert!(["passed", "missed"].contains(&outcome), "{outcome}");
    let startup = &distribution(&benchmark, "pod_startup")["times"];
    assert_eq!(startup["count"], BENCHMARK_PODS, "{startup}");
}
