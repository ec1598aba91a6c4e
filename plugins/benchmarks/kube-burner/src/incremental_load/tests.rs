use serde_json::json;

use super::*;

/// The expected values are those that kube-burner 2.7.3 computes for the same configurations.
#[test]
fn incremental_steps_match_kube_burner() {
    for (pattern, expected) in [
        (
            json!({"type": "linear", "linear": {"minSteps": 4, "stepSize": 5}}),
            &[5, 9, 13, 17, 20][..],
        ),
        (
            json!({"type": "linear", "linear": {"minSteps": 2, "stepSize": 5}}),
            &[5, 10, 15, 20],
        ),
        (
            json!({"type": "linear", "linear": {"minSteps": 3}}),
            &[5, 10, 15, 20],
        ),
        (
            json!({"type": "exponential", "exponential": {"maxIncrease": 6}}),
            &[5, 11, 17, 20],
        ),
        (
            json!({"type": "exponential", "exponential": {"warmupSteps": 2}}),
            &[5, 10, 20],
        ),
    ] {
        let steps =
            json!({"startIterations": 5, "totalIterations": 20, "pattern": pattern.clone()});
        let steps: IncrementalLoad = serde_json::from_value(steps).unwrap();
        assert_eq!(steps.iterations(1), expected, "{pattern}");
    }
    let steps = json!({"startIterations": 1, "totalIterations": 20,
        "pattern": {"type": "exponential", "exponential": {"base": 2}}});
    let steps: IncrementalLoad = serde_json::from_value(steps).unwrap();
    assert_eq!(steps.iterations(1), [1, 5, 13, 20]);
}
