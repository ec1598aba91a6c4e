use super::*;
use kperf_sdk::testing;

/// Returns the path of the requests, and checks that their series is named after it.
fn path<const STALE: bool>(config: Value) -> String {
    let opened = testing::open::<Get<STALE>>(config).unwrap();
    let (requests, _) = opened.next(2).unwrap();
    assert_eq!(requests.len(), 2);
    assert_eq!(requests[0].method, "GET");
    assert_eq!(requests[0].series, format!("GET {}", requests[0].path));
    requests[0].path.clone()
}

#[test]
fn series_name_and_request_path_match_kperf() {
    let node = json!({"version": "v1", "resource": "nodes", "name": "n1"});
    let pod = json!({"version": "v1", "resource": "pods", "namespace": "ns1", "name": "p1"});
    let stale = "?resourceVersion=0&timeout=1m0s";
    assert_eq!(path::<false>(node.clone()), "/api/v1/nodes/n1?timeout=1m0s");
    assert_eq!(path::<true>(node), format!("/api/v1/nodes/n1{stale}"));
    let pods = "/api/v1/namespaces/ns1/pods/p1";
    assert_eq!(path::<false>(pod.clone()), format!("{pods}?timeout=1m0s"));
    assert_eq!(path::<true>(pod), format!("{pods}{stale}"));
}

#[test]
fn default_configs_are_valid() {
    let quorum = path::<false>(Get::<false>::default_config().unwrap());
    assert_eq!(quorum, "/api/v1/namespaces/ns-0/pods/pod-0?timeout=1m0s");
    let stale = path::<true>(Get::<true>::default_config().unwrap());
    assert_eq!(stale, "/api/v1/nodes/node-0?resourceVersion=0&timeout=1m0s");
}

#[test]
fn rejects_invalid_config_with_kperf_messages() {
    for (version, resource, name, message) in [
        ("v1", "nodes", "", "name is required"),
        ("", "nodes", "a", "kube metadata: version is required"),
        ("v1", "", "a", "kube metadata: resource is required"),
    ] {
        let config = json!({"version": version, "resource": resource, "name": name});
        let failure = testing::open::<Get<false>>(config).err().unwrap();
        assert_eq!(
            (failure.code.as_str(), failure.message.as_str()),
            ("invalid-config", message)
        );
    }
}
