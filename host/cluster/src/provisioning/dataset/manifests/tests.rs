use serde_json::json;

use super::*;

#[test]
fn object_has_kperf_compatible_name_and_labels_and_requested_size() {
    let mut spec = DataSpec::new(DataKind::ConfigMap, "x");
    spec.size = 123;
    let object = manifest(&spec, 3, PodSecurity::Restricted);
    assert_eq!(object["metadata"]["name"], "runkperf-cm-x-3");
    assert_eq!(
        object["metadata"]["labels"],
        json!({"app": "runkperf", "cmName": "x", "ownerID": "0"})
    );
    let text = object["data"]["data"].as_str().unwrap();
    assert_eq!(text.len(), 123);
    assert!(text.bytes().all(|b| b.is_ascii_alphabetic()));
}

#[test]
fn payload_size_round_trips_for_every_kind() {
    for kind in DataKind::ALL {
        if kind == DataKind::DaemonSet {
            continue;
        }
        for size in [1, 10, 11, 5000] {
            let mut spec = DataSpec::new(kind, "x");
            spec.size = size;
            assert_eq!(
                payload_bytes(kind, &manifest(&spec, 0, PodSecurity::Restricted)),
                size
            );
        }
    }
}

#[test]
fn payloads_are_distinct_and_deterministic() {
    let spec = DataSpec::new(DataKind::ConfigMap, "x");
    assert_eq!(
        manifest(&spec, 1, PodSecurity::Restricted),
        manifest(&spec, 1, PodSecurity::Restricted)
    );
    assert_ne!(payload(&spec, 1), payload(&spec, 2));
    assert_ne!(
        payload(&spec, 1),
        payload(&DataSpec::new(DataKind::ConfigMap, "y"), 1)
    );
}
