use super::*;

#[test]
fn parses_apf_priority_level_and_precedence_like_kperf() {
    let flow: FlowControl = "exempt:5".parse().unwrap();
    assert_eq!(
        (flow.priority_level.as_str(), flow.precedence),
        ("exempt", 5)
    );
    assert_eq!(FlowControl::default().to_string(), "workload-low:1000");
    for bad in ["", "exempt", ":5", "exempt:", "exempt:x", "a:b:5"] {
        let error = bad.parse::<FlowControl>().unwrap_err();
        assert!(
            error.starts_with("expected PriorityLevel:MatchingPrecedence format, but got"),
            "{error}"
        );
    }
    "exempt:0".parse::<FlowControl>().unwrap_err();
}

#[test]
fn validates_owner_references_and_runner_group_names() {
    let owner: Owner = "apps/v1:Deployment:d:123-4".parse().unwrap();
    assert_eq!(owner.reference().api_version, "apps/v1");
    for bad in ["", "v1:Pod:p", "v1:Pod:p:", "v1:Pod:p:u:x"] {
        bad.parse::<Owner>().unwrap_err();
    }
    for good in ["a", "list-1", &"a".repeat(40)] {
        check_name(good).unwrap();
    }
    for bad in ["", "1a", "-a", "a-", "A", "a_b", "a.b", &"a".repeat(41)] {
        check_name(bad).unwrap_err();
    }
}
