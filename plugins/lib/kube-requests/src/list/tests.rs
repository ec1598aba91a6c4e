use super::*;
use kperf_sdk::testing;

/// Returns the path of the requests, and checks that their series is named after it.
fn path<const STALE: bool>(config: Value) -> Result<String, Failure> {
    let opened = testing::open::<List<STALE>>(config)?;
    let (requests, done) = opened.next(3).unwrap();
    assert_eq!((requests.len(), done), (3, false));
    assert_eq!((&*requests[0].method, &*requests[0].body), ("GET", ""));
    assert_eq!(requests[0].series, format!("LIST {}", requests[0].path));
    Ok(requests[0].path.clone())
}

#[test]
fn series_name_and_request_path_match_kperf() {
    let config = json!({
        "group": "apps", "version": "v1", "resource": "deployments", "namespace": "ns1",
        "selector": "app=a", "fieldSelector": "spec.nodeName=n1"
    });
    let collection = "/apis/apps/v1/namespaces/ns1/deployments";
    let selectors = "fieldSelector=spec.nodeName%3Dn1&labelSelector=app%3Da";
    let stale = format!("{collection}?{selectors}&resourceVersion=0&timeout=1m0s");
    assert_eq!(path::<true>(config.clone()).unwrap(), stale);
    let mut page = config;
    page["limit"] = json!(500);
    let quorum = format!("{collection}?{selectors}&limit=500&timeout=1m0s");
    assert_eq!(path::<false>(page).unwrap(), quorum);
}

#[test]
fn all_pages_option_enables_pagination_and_requires_limit() {
    let config = json!({"version": "v1", "resource": "pods", "limit": 5, "allPages": true});
    let opened = testing::open::<List<false>>(config).unwrap();
    assert_eq!(opened.templates[0].kind, "pages");
    let config = json!({"version": "v1", "resource": "pods", "allPages": true});
    let failure = path::<false>(config).unwrap_err();
    assert_eq!(failure.find_hint("key"), Some("allPages"));
}

#[test]
fn default_config_lists_all_pods() {
    let config = List::<false>::default_config().unwrap();
    let quorum = path::<false>(config.clone()).unwrap();
    assert_eq!(quorum, "/api/v1/pods?timeout=1m0s");
    let stale = path::<true>(config).unwrap();
    assert_eq!(stale, "/api/v1/pods?resourceVersion=0&timeout=1m0s");
}

#[test]
fn rejects_invalid_list_config() {
    for (config, key) in [
        (json!({"version": "", "resource": "pods"}), "version"),
        (
            json!({"version": "v1", "resource": "pods", "limit": -1}),
            "limit",
        ),
    ] {
        let failure = path::<false>(config.clone()).unwrap_err();
        assert_eq!(failure.find_hint("key"), Some(key));
        assert_eq!(path::<true>(config).unwrap_err(), failure);
    }
    for config in [
        json!({"version": "v1", "resource": "pods", "labelSelector": "a"}),
        json!({"version": "v1"}),
    ] {
        assert_eq!(path::<false>(config).unwrap_err().code, "invalid-config");
    }
    let page = json!({"version": "v1", "resource": "pods", "limit": 5});
    let failure = path::<true>(page).unwrap_err();
    assert!(
        failure
            .message
            .starts_with("stale list doesn't support pagination option")
    );
    assert_eq!(failure.find_hint("key"), Some("limit"));
}

#[test]
fn accepts_misspelt_kperf_key_seletor_unless_it_conflicts_with_selector() {
    let list_path = |selector: &str, seletor: &str| {
        path::<false>(json!({
            "version": "v1", "resource": "pods", "selector": selector, "seletor": seletor
        }))
    };
    assert_eq!(list_path("a=b", ""), list_path("", "a=b"));
    let both = list_path("a=b", "a=b").unwrap();
    assert_eq!(both, "/api/v1/pods?labelSelector=a%3Db&timeout=1m0s");
    let failure = list_path("a=b", "a=c").unwrap_err();
    assert_eq!(failure.find_hint("key"), Some("seletor"));
}
