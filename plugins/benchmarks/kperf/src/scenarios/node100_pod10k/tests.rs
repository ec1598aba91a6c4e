use super::*;

#[test]
fn intervals() {
    assert_eq!(milliseconds("10s").unwrap(), 10_000);
    assert_eq!(milliseconds("500ms").unwrap(), 500);
    for wrong in ["", "10", "0s", "s", "1d", "99999999999999999999s"] {
        assert_eq!(
            milliseconds(wrong).unwrap_err().code,
            "invalid-config",
            "{wrong}"
        );
    }
}

#[test]
fn a_deployment_has_settled_when_no_old_pod_is_left() {
    let mut deployment = json!({
        "metadata": {"generation": 2},
        "spec": {"replicas": 3},
        "status": {"observedGeneration": 2, "replicas": 3, "updatedReplicas": 3, "availableReplicas": 3},
    });
    assert!(is_settled(&deployment));
    deployment["status"]["replicas"] = json!(4);
    assert!(!is_settled(&deployment));
    deployment["status"]["replicas"] = json!(3);
    deployment["metadata"]["generation"] = json!(3);
    assert!(!is_settled(&deployment));
}

#[test]
fn deployments_have_all_pods_together() {
    let config = Config {
        deployments: 3,
        pods: 11,
        ..Config::default()
    };
    let all: Vec<u32> = (0..3).map(|number| config.replicas(number)).collect();
    assert_eq!(all, [4, 4, 3]);
}

#[test]
fn padding_is_an_annotation_of_the_pods() {
    let deployment = manifest(1, 5, "xxx");
    let template = &deployment["spec"]["template"]["metadata"];
    assert_eq!(template["annotations"]["data"], "xxx");
    assert_eq!(
        deployment["spec"]["strategy"]["rollingUpdate"]["maxSurge"],
        100
    );
    let bare = manifest(1, 5, "");
    assert!(
        bare["spec"]["template"]["metadata"]
            .get("annotations")
            .is_none()
    );
}

#[test]
fn interval_is_one_integer_with_a_unit() {
    for (text, ms) in [("1m", 60_000), ("2h", 7_200_000)] {
        assert_eq!(milliseconds(text).unwrap(), ms, "{text}");
    }
    for text in ["1.5s", "1m30s", "+1s", "5000us"] {
        assert!(milliseconds(text).is_err(), "{text}");
    }
}
