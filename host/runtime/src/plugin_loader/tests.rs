use serde_json::json;

use super::{is_plugin_name, normalise_integers};

#[test]
fn converts_integral_floats_to_integers() {
    let config = json!({"a": 1.0, "b": [2.5, {"c": -3.0}], "d": 1e300});
    let expected = json!({"a": 1, "b": [2.5, {"c": -3}], "d": 1e300});
    assert_eq!(normalise_integers(config), expected);
}

#[test]
fn validates_plugin_names() {
    for good in ["quorum_list", "a", "kperf-json", "v2_list"] {
        assert!(is_plugin_name(good), "{good}");
    }
    for bad in [
        "",
        "2a",
        "A",
        "a b",
        "a__b",
        "a-",
        "-a",
        "a/b",
        "é",
        &"a".repeat(65),
    ] {
        assert!(!is_plugin_name(bad), "{bad}");
    }
}
