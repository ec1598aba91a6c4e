use super::*;

#[test]
fn parses_intervals_and_rejects_invalid_values() {
    assert_eq!(parse_interval_ms("10s").unwrap(), 10_000);
    assert_eq!(parse_interval_ms("500ms").unwrap(), 500);
    for invalid in ["", "10", "0s", "s", "1d", "99999999999999999999s"] {
        assert_eq!(
            parse_interval_ms(invalid).unwrap_err().code,
            "invalid-config",
            "{invalid}"
        );
    }
}

#[test]
fn rollout_completes_when_no_old_pods_remain() {
    let mut deployment = json!({
        "metadata": {"generation": 2},
        "spec": {"replicas": 3},
        "status": {"observedGeneration": 2, "replicas": 3, "updatedReplicas": 3, "availableReplicas": 3},
    });
    assert!(is_rollout_complete(&deployment));
    deployment["status"]["replicas"] = json!(4);
    assert!(!is_rollout_complete(&deployment));
    deployment["status"]["replicas"] = json!(3);
    deployment["metadata"]["generation"] = json!(3);
    assert!(!is_rollout_complete(&deployment));
}

#[test]
fn distributes_pods_evenly_across_deployments() {
    let config = Config {
        deployments: 3,
        pods: 11,
        ..Config::default()
    };
    let replicas: Vec<u32> = (0..3).map(|index| config.replicas(index)).collect();
    assert_eq!(replicas, [4, 4, 3]);
}

#[test]
fn padding_is_added_as_pod_annotation() {
    let deployment = manifest(1, 5, "xxx");
    let template = &deployment["spec"]["template"]["metadata"];
    assert_eq!(template["annotations"]["data"], "xxx");
    assert_eq!(
        deployment["spec"]["strategy"]["rollingUpdate"]["maxSurge"],
        100
    );
    let unpadded = manifest(1, 5, "");
    assert!(
        unpadded["spec"]["template"]["metadata"]
            .get("annotations")
            .is_none()
    );
}

#[test]
fn interval_is_a_go_duration_of_at_least_1ms() {
    for (text, ms) in [("2h", 7_200_000), ("1.5s", 1_500), ("1m30s", 90_000)] {
        assert_eq!(parse_interval_ms(text).unwrap(), ms, "{text}");
    }
    for text in ["-1s", "500us"] {
        assert!(parse_interval_ms(text).is_err(), "{text}");
    }
}
