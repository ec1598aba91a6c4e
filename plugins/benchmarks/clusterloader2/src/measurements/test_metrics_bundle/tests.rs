use super::*;

fn metrics(restarts: u64) -> SystemPodMetrics {
    let pod = json!({
        "metadata": {"name": "etcd"},
        "spec": {"containers": [{"name": "etcd", "image": "registry.example.org/a/etcd:3.6@sha256:0"}]},
        "status": {"containerStatuses": [{
            "name": "etcd", "image": "sha256:1", "restartCount": restarts,
            "lastState": {"terminated": {"exitCode": 1, "reason": "Error", "startedAt": "2024-07-29T19:29:52Z"}},
        }]},
    });
    SystemPodMetrics {
        pods: vec![parse_system_pod(&pod.to_string())],
    }
}

#[test]
fn restart_thresholds_count_only_restarts_since_measurement_start() {
    let before = restart_counts(&metrics(3));
    let mut current = metrics(5);
    subtract_restarts(&mut current, &before);
    let container = &current.pods[0].containers[0];
    assert_eq!(container.image, "a/etcd");
    assert_eq!(container.restart_count, 2);
    assert_eq!(
        container.last_restart_reason,
        "&ContainerStateTerminated{ExitCode:1,Signal:0,Reason:Error,Message:,StartedAt:2024-07-29 19:29:52 +0000 UTC,\
         FinishedAt:0001-01-01 00:00:00 +0000 UTC,ContainerID:,}"
    );
    let limits = |by_container: &[(&str, u64)]| RestartLimits {
        by_container: by_container
            .iter()
            .map(|(name, limit)| ((*name).to_owned(), *limit))
            .collect(),
        are_checked: true,
        are_enforced: true,
    };
    assert_eq!(
        limits(&[]).violations(&current),
        ["container etcd of pod etcd restarted 2 times, which exceeds the threshold of 0"]
    );
    assert!(limits(&[("default", 2)]).violations(&current).is_empty());
    assert_eq!(
        limits(&[("default", 2), ("etcd", 1)])
            .violations(&current)
            .len(),
        1
    );
}
