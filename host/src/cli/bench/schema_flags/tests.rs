use serde_json::json;

use super::*;

#[test]
fn converts_config_keys_to_kebab_case_flags() {
    for (key, flag) in [
        ("total", "total"),
        ("maxPods", "max-pods"),
        ("numCiliumIdentities", "num-cilium-identities"),
        ("read_ratio", "read-ratio"),
    ] {
        assert_eq!(to_kebab_case(key), flag);
    }
}

#[test]
fn flag_values_follow_schema_types() {
    let schema = json!({"properties": {
        "a": {"type": "integer", "description": "How\nmany.", "default": 5},
        "b": {"type": ["string", "null"]},
        "c": {"type": "boolean"},
        "d": {"enum": ["json", "protobuf"]},
        "e": {"type": "object"},
        "f": {"type": "array"},
        "g h": {"type": "string"},
    }});
    let flags = schema_flags(&schema);
    let keys: Vec<&str> = flags.iter().map(|flag| flag.key.as_str()).collect();
    assert_eq!(keys, ["a", "b", "c", "d"]);
    let arg = flags[0].to_arg(60);
    assert_eq!(arg.get_help().unwrap().to_string(), "How many [default: 5]");
    assert_eq!(
        arg.get_long_help().unwrap().to_string(),
        "How many. [default: 5]"
    );
    assert_eq!(flags[0].parse_value("7"), json!(7));
    assert_eq!(flags[0].parse_value("seven"), json!("seven"));
    assert_eq!(flags[1].parse_value("7"), json!("7"));
    assert_eq!(flags[2].parse_value("false"), json!(false));
    assert_eq!(flags[3].parse_value("json"), json!("json"));
    assert_eq!(flags[3].choices, ["json", "protobuf"]);
}

#[test]
fn flags_of_the_host_are_reserved() {
    let schema =
        json!({"properties": {"observe": {"type": "integer"}, "repeat": {"type": "integer"}}});
    let matches =
        command("test", "", &schema).get_matches_from(["bench", "--observe=x.yaml", "--repeat=3"]);
    assert_eq!(to_overrides(&schema, &matches), []);
    assert_eq!(matches.get_one::<String>("observe").unwrap(), "x.yaml");
}
