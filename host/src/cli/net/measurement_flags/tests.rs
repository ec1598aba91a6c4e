use serde_json::json;

use super::*;

#[test]
fn parses_vary_flag_values_as_json_or_strings() {
    let values = |text: &str| parse_axis(text).unwrap().values;
    assert_eq!(values("streams=1,4"), [json!(1), json!(4)]);
    assert_eq!(
        values("congestion=cubic,\"7\""),
        [json!("cubic"), json!("7")]
    );
    assert_eq!(
        values("percentiles=[50,99],[90]"),
        [json!([50, 99]), json!([90])]
    );
    assert_eq!(values("a=\"x,y\",z"), [json!("x,y"), json!("z")]);
    for invalid in ["streams", "=1", "streams=", "streams=1,,2"] {
        assert!(parse_axis(invalid).is_err(), "{invalid}");
    }
}
