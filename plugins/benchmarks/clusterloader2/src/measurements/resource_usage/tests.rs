use std::sync::Arc;

use serde_json::json;

use super::*;

#[test]
fn checks_usage_against_resource_constraints_file() {
    let read = |path: &str| match path {
        "dir/limits.yaml" => Ok(
            "etcd:\n  cpuConstraint: {{if gt .Nodes 4}}2{{else}}0.5{{end}}\n\
             other:\n  memoryConstraint: 1000\n"
                .to_owned(),
        ),
        _ => Err("there is no such file".to_owned()),
    };
    let variables = Map::from_iter([("Nodes".to_owned(), 4.into())]);
    let sources = Sources::new(Arc::new(read), "dir", 1, variables);
    let usage = |file: &str| {
        let params = json!({"resourceConstraints": file});
        let mut usage = UsageConfig::read(&mut Fields::new(&params, "").unwrap()).unwrap();
        usage
            .read_constraints(&sources, &mut Vec::new())
            .map(|()| usage)
    };
    let container = |name: &str| ContainerUsage {
        name: name.to_owned(),
        cpu: 0.75,
        memory: 2000,
    };
    let containers = [
        container("a/etcd"),
        container("b/other"),
        container("c/third"),
    ];
    assert_eq!(
        usage("limits.yaml").unwrap().violations(&containers),
        [
            "a/etcd uses 0.75 cores, which exceeds the threshold of 0.5 cores",
            "b/other uses 2000 bytes, which exceeds the threshold of 1000 bytes"
        ]
    );
    assert!(usage("").unwrap().violations(&containers).is_empty());
    assert!(usage("none.yaml").is_err());
}

/// Matches `ComputePercentiles` in ClusterLoader2's `resource.go`.
#[test]
fn computes_usage_percentiles_from_kubelet_stats() {
    let mut kubelets = KubeletScraper::default();
    for (cpu, memory) in [(250_000_000, 3072), (1_500_000_000, 1024), (1000, 2048)] {
        let container = json!({"name": "kubelet", "cpu": {"usageNanoCores": cpu}, "memory": {"workingSetBytes": memory}});
        let summary = json!({"node": {"systemContainers": [container, {"name": "without-stats"}]}});
        kubelets.add("a", summary.to_string().as_bytes());
    }
    let usage_at = |percent| {
        let usages = kubelets.percentile(percent);
        (
            usages.len(),
            usages[0].name.clone(),
            usages[0].cpu,
            usages[0].memory,
        )
    };
    assert_eq!(usage_at(50), (1, "a/kubelet".to_owned(), 0.25, 2048));
    assert_eq!(usage_at(99), (1, "a/kubelet".to_owned(), 1.5, 3072));
}
