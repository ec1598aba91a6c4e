use super::*;
use kperf_sdk::testing;

#[test]
fn series_name_and_request_path_match_kperf() {
    let config = json!({
        "namespace": "ns1", "name": "p1", "container": "c", "tailLines": 100, "limitBytes": 4096
    });
    let opened = testing::open::<GetPodLog>(config).unwrap();
    let path =
        "/api/v1/namespaces/ns1/pods/p1/log?container=c&limitBytes=4096&tailLines=100&timeout=1m0s";
    let (requests, _) = opened.next(1).unwrap();
    assert_eq!(requests[0].series, format!("POD_LOG {path}"));
    assert_eq!(
        (requests[0].method.as_str(), requests[0].path.as_str()),
        ("GET", path)
    );
}

#[test]
fn omits_unset_query_parameters() {
    let config = json!({"namespace": "a", "name": "b", "tailLines": 0, "limitBytes": null});
    let opened = testing::open::<GetPodLog>(config).unwrap();
    assert_eq!(
        opened.templates[0].path,
        "/api/v1/namespaces/a/pods/b/log?tailLines=0&timeout=1m0s"
    );
}

#[test]
fn rejects_empty_and_unknown_config_fields() {
    for (config, key) in [
        (json!({"namespace": "", "name": "b"}), "namespace"),
        (json!({"namespace": "a", "name": ""}), "name"),
    ] {
        let failure = testing::open::<GetPodLog>(config).err().unwrap();
        assert_eq!(failure.message, format!("{key} is required"));
        assert_eq!(failure.find_hint("key"), Some(key));
    }
    let config = json!({"namespace": "a", "name": "b", "version": "v1"});
    assert!(testing::open::<GetPodLog>(config).is_err());
}

#[test]
fn default_config_is_valid() {
    testing::open::<GetPodLog>(GetPodLog::default_config().unwrap()).unwrap();
}
