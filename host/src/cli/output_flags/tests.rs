use serde_json::json;

use super::*;

#[test]
fn key_value_settings_parse_as_json_or_fall_back_to_strings() {
    let mut object = Map::new();
    for setting in [
        "limit=500",
        "namespace=ns-1",
        "virtualNodes=true",
        "grouping.zone=a/b",
        "selector=app=sim",
        "name=\"7\"",
    ] {
        assign(&mut object, setting).unwrap();
    }
    assert_eq!(
        Value::Object(object),
        json!({
            "limit": 500, "namespace": "ns-1", "virtualNodes": true,
            "grouping": {"zone": "a/b"}, "selector": "app=sim", "name": "7",
        })
    );
}

#[test]
fn multiple_runs_get_distinct_output_paths() {
    let outputs = ["json=out/r.json", "junit=out/", "perf-data", "json=plain"];
    let args = OutputArgs {
        outputs: outputs.map(str::to_owned).to_vec(),
        ..OutputArgs::default()
    };
    let actual = args.for_run(2, "tests/my load.yaml").outputs;
    let expected = [
        "json=out/r-2-my-load.json",
        "junit=out/2-my-load/",
        "perf-data",
        "json=plain-2-my-load",
    ];
    assert_eq!(actual, expected);
}

#[test]
fn rejects_malformed_key_value_settings() {
    let mut object = Map::new();
    assert!(
        assign(&mut object, "limit")
            .unwrap_err()
            .to_string()
            .contains("KEY=VALUE")
    );
    assert!(
        assign(&mut object, "=1")
            .unwrap_err()
            .to_string()
            .contains("empty key")
    );
    assert!(
        assign(&mut object, "a..b=1")
            .unwrap_err()
            .to_string()
            .contains("empty key")
    );
    assign(&mut object, "a=1").unwrap();
    assert!(
        assign(&mut object, "a.b=1")
            .unwrap_err()
            .to_string()
            .contains("is not an object")
    );
}
