use super::*;

#[test]
fn pod_patterns_override_default_allowed_restarts() {
    let restarts = |pod: &str, restart_count| ContainerRestarts {
        container: "c".to_owned(),
        pod: pod.to_owned(),
        namespace: "n".to_owned(),
        restart_count,
    };
    let containers = [
        restarts("dns-1.a", 2),
        restarts("dns-2.b", 2),
        restarts("x", 1),
    ];
    let allowed = AllowedRestarts {
        default: 0,
        by_pod: vec![("dns-*.a".to_owned(), 2), ("*x*".to_owned(), 1)],
    };
    assert_eq!(
        allowed.violations(&containers),
        ["container c of pod n/dns-2.b restarted 2 times, which exceeds the threshold of 0"]
    );
}
