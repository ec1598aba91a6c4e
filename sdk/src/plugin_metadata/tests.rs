use super::*;

struct Sample;

impl Identity for Sample {
    const NAME: &'static str = crate::__identity!(name, summary = "s", name = "n");
    const VERSION: &'static str = "1.2.3";
    const SUMMARY: &'static str = crate::__identity!(summary, summary = "s", name = "n");
}

#[test]
fn macro_arguments_override_cargo_manifest() {
    let info = describe::<Sample>(serde_json::json!({"type": "object"}));
    assert_eq!((info.name.as_str(), info.summary.as_str()), ("n", "s"));
    assert_eq!(info.version, "1.2.3");
    assert_eq!(info.config_schema, r#"{"type":"object"}"#);
    assert_eq!(crate::__identity!(name), "kperf-sdk");
    assert_eq!(crate::__identity!(name, summary = "s"), "kperf-sdk");
    assert_eq!(crate::__identity!(summary), env!("CARGO_PKG_DESCRIPTION"));
}
