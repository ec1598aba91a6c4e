use super::*;

#[test]
fn pods_may_have_limits_of_their_own() {
    let restarts = |pod: &str, restart_count| ContainerRestarts {
        container: "c".to_owned(),
        pod: pod.to_owned(),
        namespace: "n".to_owned(),
        restart_count,
    };
    let all = [
        restarts("dns-1.a", 2),
        restarts("dns-2.b", 2),
        restarts("x", 1),
    ];
    let allowed = AllowedRestarts {
        default: 0,
        by_pod: vec![("dns-*.a".to_owned(), 2), ("*x*".to_owned(), 1)],
    };
    assert_eq!(
        allowed.violations(&all),
        ["container c of pod n/dns-2.b restarted 2 times, which exceeds the threshold of 0"]
    );
}
