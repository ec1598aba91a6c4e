use serde_json::json;

use super::{
    source_map::{item_path, key_path, parent_path},
    *,
};

fn parse(text: &str) -> Result<Document, Problem> {
    Document::parse(text, Path::new("f"), false).map_err(|mut error| error.problems.remove(0))
}

const TEXT: &str = "\
# comment
a: 1
list:
  - x: {y: 'z', \"odd.key[0]\": 2}
  -
    - deep
base: &base {shared: 007}
user:
  <<: *base
  own: true
again: *base
";

#[test]
fn maps_key_paths_to_positions() {
    let document = parse(TEXT).unwrap();
    for (path, expected) in [
        ("", (2, 1)),
        ("a", (2, 1)),
        ("list", (3, 1)),
        ("list[0]", (4, 5)),
        ("list[0].x", (4, 5)),
        ("list[0].x.y", (4, 9)),
        ("list[0].x[\"odd.key[0]\"]", (4, 17)),
        ("list[1][0]", (6, 7)),
        ("user.shared", (7, 14)),
        ("user.own", (10, 3)),
        ("again.shared", (7, 14)),
    ] {
        assert_eq!(document.position(path), Some(expected), "{path}");
    }
    for path in [
        "b",
        "a.b",
        "list[2]",
        "list.x",
        "list[",
        "list[0]x[\"",
        "user..own",
    ] {
        assert!(document.position(path).is_none(), "{path}");
    }
    assert_eq!(document.plain_text("base.shared"), Some("007"));
    assert_eq!(document.plain_text("list[0].x.y"), None);
}

#[test]
fn lenient_mode_uses_the_last_duplicate_unless_both_are_mappings() {
    let lenient = |text| Document::parse(text, Path::new("f"), true);
    let text = "a: 1\nb:\n- {c: 1, c: 2, 3: 4}\na: 2\n";
    let document = lenient(text).unwrap();
    let locations: Vec<_> = document.warnings.iter().map(Problem::location).collect();
    assert_eq!(locations, ["f:3:10: b[0].c", "f:4:1: a"]);
    assert_eq!(
        document.to_json().unwrap(),
        json!({"a": 2, "b": [{"c": 2, "3": 4}]})
    );
    assert_eq!(document.position("a"), Some((4, 1)));
    assert_eq!(parse(text).unwrap_err().path, "b[0].c");
    assert!(lenient("d: {}\nd: {e: 1}\n").is_err());
}

#[test]
fn builds_key_paths_and_finds_their_parents() {
    let path = key_path(
        &key_path(&item_path(&key_path("", "specs"), 3), "odd.key]\"["),
        "end",
    );
    assert_eq!(path, "specs[3][\"odd.key]\\\"[\"].end");
    let mut ancestors = vec![path.as_str()];
    while let Some(next) = parent_path(ancestors.last().unwrap()) {
        ancestors.push(next);
    }
    assert_eq!(
        ancestors,
        [
            path.as_str(),
            "specs[3][\"odd.key]\\\"[\"]",
            "specs[3]",
            "specs",
            ""
        ]
    );
}

#[test]
fn finds_positions_through_nested_yaml_aliases() {
    let mut text = String::from("a0: &a0 [x]\n");
    for level in 1..12 {
        text += &format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1);
    }
    let document = parse(&text).unwrap();
    assert_eq!(document.position("a11[1][0][1]").unwrap(), (9, 9));
}

#[test]
fn rejects_excessive_alias_expansion_with_position() {
    let mut text = String::from("a0: &a0 [x]\n");
    for level in 1..60 {
        text += &format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1);
    }
    let error = parse(&text).unwrap_err();
    assert!((15..25).contains(&error.position.unwrap().0), "{error:?}");
    assert!(error.message.contains("larger than 64 MiB"), "{error:?}");
    // One long string with many aliases.
    let text = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(1000));
    assert_eq!(parse(&text).unwrap_err().position.unwrap().0, 2);
}

#[test]
fn rejects_deep_nesting() {
    for text in [
        "[".repeat(400_000),
        "{a: ".repeat(400_000),
        "- ".repeat(400_000),
        format!("a: 1\n---\n{}", "[".repeat(400_000)),
        format!("a: [\n{}", "[".repeat(400_000)),
    ] {
        let reason = parse(&text).unwrap_err().message;
        assert!(
            reason.contains("more than 100 levels deep") || reason.contains("second document"),
            "{reason}"
        );
    }
    let deep = format!("{}{}", "[".repeat(90), "]".repeat(90));
    assert!(parse(&deep).is_ok());
}

#[test]
fn accepts_empty_input_and_rejects_invalid_aliases() {
    for text in ["", "# only a comment\n", "---\n"] {
        let document = parse(text).unwrap();
        assert!(document.value.is_null(), "{text}");
    }
    assert!(parse("a: *b").is_err());
    assert!(parse("a: &a [*a]").is_err());
}

#[test]
fn rejects_deep_nesting_through_aliases() {
    let nest = |inner| format!("{}{inner}{}", "[".repeat(90), "]".repeat(90));
    let error = parse(&format!("a: &a {}\nb: {}", nest("x"), nest("*a"))).unwrap_err();
    assert!(error.message.contains("levels deep"), "{error}");
}

#[test]
fn values_follow_yaml_1_2() {
    let value = |text: &str| yaml_to_json(&format!("a: {text}")).unwrap()["a"].take();
    for text in
        "yes No on nULL tRUE inf nan 1e999 1:30 2001-01-01 010 -08 1_0 0X1 0B1 0x 1e .e1".split(' ')
    {
        assert_eq!(value(text), json!(text));
    }
    for (text, expected) in [
        ("~", json!(null)),
        ("Null", json!(null)),
        ("&a", json!(null)),
        ("TRUE", json!(true)),
        ("1.30", json!(1.3)),
        ("1e1", json!(10.0)),
        ("+.8", json!(0.8)),
        ("0xB", json!(11)),
        ("-0o10", json!(-8)),
        ("0b11", json!(3)),
        ("18446744073709551615", json!(u64::MAX)),
        ("-9223372036854775808", json!(i64::MIN)),
        ("!!str 1", json!("1")),
        ("!!float 010", json!(10.0)),
        ("!!int '1'", json!(1)),
        ("!!binary aGk=", json!("aGk=")),
        ("|\n  x", json!("x")),
        ("|+\n  x\n\n", json!("x\n\n")),
        ("|\r\n  x\r\n  y\r\n", json!("x\ny\n")),
        ("x\n  y # z", json!("x y")),
        (r#""\e\/\x41\u00e9\N""#, json!("\u{1b}/Aé\u{85}")),
        (
            "[a: b, http://c:1/d?e]",
            json!([{"a": "b"}, "http://c:1/d?e"]),
        ),
        (
            "{b: 1, <<: [{b: 2, c: 2}, {c: 3, d: 3}]}",
            json!({"b": 1, "c": 2, "d": 3}),
        ),
        ("{'<<': {b: 1}}", json!({"b": 1})),
    ] {
        assert_eq!(value(text), expected, "{text:?}");
    }
}

#[test]
fn typed_values_may_be_empty_or_unquoted() {
    type Lists = BTreeMap<String, Vec<String>>;
    let lists: Lists = from_yaml("a:\nb: [1.30, yes]").unwrap();
    assert_eq!(json!(lists), json!({"a": [], "b": ["1.30", "yes"]}));
    let maps: BTreeMap<String, Lists> = from_yaml("a:").unwrap();
    assert_eq!(json!(maps), json!({"a": {}}));
    for (text, expected) in [("a: 1", "a: invalid type"), ("a:\na:", "duplicate key")] {
        let error = from_yaml::<Lists>(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn reads_json_with_tabs_and_surrogate_pairs() {
    let text = "\u{feff}{\n\t\"a\":\"\\ud83d\\ude00\"\n}";
    assert_eq!(yaml_to_json(text).unwrap(), json!({"a": "\u{1f600}"}));
}

#[test]
fn replaced_values_keep_their_position_but_not_their_source_text() {
    let mut document = parse("a: 1.30\nb: $b\n").unwrap();
    document.update(&json!({"a": 1.3, "b": 2}));
    assert_eq!(document.plain_text("a"), Some("1.30"));
    assert_eq!(document.plain_text("b"), None);
    assert_eq!(document.position("b"), Some((2, 1)));
}

#[test]
fn converts_only_manifest_fields_that_cannot_be_strings() {
    let read = |api_version: &str, fields: &str| {
        let manifest = format!("{{apiVersion: {api_version}, kind: K, metadata: {{}}, {fields}}}");
        let list = format!("{{apiVersion: v1, kind: List, metadata: {{}}, items: [{manifest}]}}");
        (yaml_to_json(&list).unwrap(), list)
    };
    for (api_version, fields) in [
        (
            "v1",
            "immutable: yes, secret: {defaultMode: 0400, items: [{mode: 0644}]}",
        ),
        (
            "apps/v1",
            "spec: {replicas: 1_000, paused: off, supplementalGroups: [010]}",
        ),
        ("storage.k8s.io/v1", "allowVolumeExpansion: Yes"),
    ] {
        let (value, text) = read(api_version, fields);
        assert_eq!(value, yaml::documents(&text).unwrap()[0]);
    }
    for (api_version, fields) in [
        ("v1", "data: {readOnly: yes, defaultMode: 0400}"),
        (
            "v1",
            "env: [{name: n, value: 0400}], args: [on], ports: [{port: on}]",
        ),
        ("v1", "immutable: 'yes', defaultMode: !!str 0400"),
        ("example.com/v1", "spec: {readOnly: yes}"),
        ("gateway.networking.k8s.io/v1", "spec: {readOnly: yes}"),
    ] {
        let (value, text) = read(api_version, fields);
        assert_eq!(value, yaml::from_str::<Value>(&text).unwrap());
    }
}
