use serde_json::json;

use super::*;

#[test]
fn values_are_json_where_they_read_as_such() {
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
fn several_runs_have_results_of_their_own() {
    let given = ["json=out/r.json", "junit=out/", "perf-data", "json=plain"];
    let args = OutputArgs {
        outputs: given.map(str::to_owned).to_vec(),
        ..OutputArgs::default()
    };
    let of_one = args.of_one(2, "tests/my load.yaml").outputs;
    let expected = [
        "json=out/r-2-my-load.json",
        "junit=out/2-my-load/",
        "perf-data",
        "json=plain-2-my-load",
    ];
    assert_eq!(of_one, expected);
}

#[test]
fn bad_settings_say_why() {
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
