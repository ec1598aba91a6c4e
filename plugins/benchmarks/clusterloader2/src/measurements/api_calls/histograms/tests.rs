use super::*;

fn answered(verb: &str, group: &str, scope: &str, times: &[(f64, u64)]) -> Answered {
    Answered {
        verb: verb.to_owned(),
        group: group.to_owned(),
        resource: "pods".to_owned(),
        subresource: String::new(),
        scope: scope.to_owned(),
        times: times
            .iter()
            .map(|&(at_most_seconds, count)| Bucket {
                at_most_seconds,
                count,
            })
            .collect(),
    }
}

fn limits() -> Limits {
    Limits {
        summary: String::new(),
        are_enforced: true,
        is_simple: true,
        allowed_slow: 0,
        single_ns: SEC,
        custom: Vec::new(),
    }
}

#[test]
fn percentiles_are_prometheus() {
    let times = [(0.1, 50), (1.0, 90), (2.0, 100), (f64::INFINITY, 100)];
    let all = measured(&[
        answered("POST", "", "resource", &times),
        answered("WATCH", "", "cluster", &times),
        answered("GET", "a", "resource", &[(1.0, 1), (f64::INFINITY, 2)]),
        answered("GET", "b", "resource", &[(1.0, 1), (f64::INFINITY, 2)]),
    ]);
    // Sorted slowest first. Resources with the same name in two API groups are summed.
    let [post, get] = &all[..] else {
        panic!("{all:?}");
    };
    assert_eq!(post.percentiles_ns, [100_000_000, SEC, 1_900_000_000]);
    assert_eq!((post.count, post.slow), (100, 10));
    assert_eq!((get.count, get.slow), (4, 2));
    assert_eq!(get.percentiles_ns, [SEC, SEC, SEC]);
    assert!(!limits().allow(post) && limits().allow(get));
}

#[test]
fn slow_is_what_kubernetes_does_not_promise() {
    let times = [(1.0, 1), (5.0, 2), (30.0, 3), (f64::INFINITY, 4)];
    let slow = |verb, scope| measured(&[answered(verb, "", scope, &times)])[0].slow;
    assert_eq!(slow("GET", "resource"), 3);
    assert_eq!(slow("LIST", "namespace"), 2);
    assert_eq!(slow("LIST", "cluster"), 1);
}

#[test]
fn no_watch_list_is_slow() {
    let slow = |verb: &str| {
        let call = ApiCall {
            resource: "pods".to_owned(),
            verb: verb.to_owned(),
            scope: "cluster".to_owned(),
            ..ApiCall::default()
        };
        let mut all = ByPrometheus::default();
        all.latency(&call, "0.99", 2.0);
        all.count(&call, 3.0);
        let all = all.finish();
        let [one] = &all[..] else {
            panic!("expected exactly one kind of call");
        };
        assert_eq!((one.count, one.percentiles_ns), (3, [0, 0, 2 * SEC]));
        one.slow
    };
    assert_eq!((slow("WATCHLIST"), slow("LIST")), (0, 3));
}

#[test]
fn a_test_may_have_limits_of_its_own() {
    let one = &measured(&[answered("LIST", "", "cluster", &[(60.0, 100)])])[0];
    assert!(!limits().allow(one));
    let few = Limits {
        allowed_slow: 100,
        ..limits()
    };
    assert!(few.allow(one));
    let custom = Limits {
        custom: vec![(one.call.clone(), 60 * SEC)],
        ..limits()
    };
    assert!(custom.allow(one));
}
