use super::*;

#[test]
fn job_manifest_has_node_pool_affinity_and_optional_ttl() {
    let mut job = JobParams {
        namespace: "n",
        name: "batchjobs",
        pods: 100,
        parallelism: 10,
        pool: "node10job1pod100",
        ttl_seconds: None,
    };
    let manifest = job.manifest();
    assert_eq!(manifest["spec"]["completions"], 100);
    let pod = &manifest["spec"]["template"]["spec"];
    assert_eq!(pod["restartPolicy"], "Never");
    let affinity = pod["affinity"].to_string();
    assert!(affinity.contains("node10job1pod100"), "{affinity}");
    assert!(manifest["spec"].get("ttlSecondsAfterFinished").is_none());
    job.ttl_seconds = Some(0);
    assert_eq!(job.manifest()["spec"]["ttlSecondsAfterFinished"], 0);
}
