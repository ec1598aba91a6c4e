use serde::Deserialize;
use serde_json::json;

use super::*;

#[test]
fn parses_json_surrogate_pair_escapes() {
    let text = r#"{"a\ud83d\ude00": "\\ud83d\\ude00 \ud83d\ude00\u00fc", "b": 1}"#;
    let value: Value = serde_json::from_str(text).unwrap();
    assert_eq!(value["a\u{1f600}"], "\\ud83d\\ude00 \u{1f600}ü");
    assert_eq!(from_str::<Value>(text).unwrap(), value);
    assert_eq!(documents(text).unwrap(), [value]);
    // Without quotes, the escape is plain text.
    let plain = json!({"a": r"\ud83d\ude00"});
    assert_eq!(documents(r"a: \ud83d\ude00").unwrap(), [plain]);
    assert!(documents(r#"a: "\ud83d""#).is_err());
}

#[test]
fn reports_invalid_whitespace_with_position() {
    for (text, expected) in [
        (
            "# Load\nversion:\u{a0} 1\nspecs:\n  - rate: 2\n",
            "line 2, column 9: a no-break space (U+00A0)",
        ),
        (
            "a:\n\u{a0}\u{a0}b: 1\n",
            "line 2, column 1: a no-break space",
        ),
        (
            "a:\n  -\u{a0}b: 1\n    c: 2\n",
            "line 2, column 4: a no-break space",
        ),
        (
            "a:\n  b: 1\n\u{3000}c: 2\n",
            "line 3, column 1: a non-ASCII space (U+3000)",
        ),
    ] {
        let error = documents(text).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{text:?}: {error}");
    }
    let error = documents("a:\n\tb: 1\n").unwrap_err().to_string();
    assert_eq!(
        error,
        "line 2, column 1: a tab is not allowed here; replace it with a regular space"
    );
    // A space would not be a separator here, so the character is part of the string.
    let text = "a: 5\u{a0}€ {\n";
    assert_eq!(documents(text).unwrap(), [json!({"a": "5\u{a0}€ {"})]);
    let error = documents("a: 5\u{a0}€\nb: [").unwrap_err();
    assert!(!error.message.contains("U+00A0"), "{error}");
}

#[test]
fn rejects_excessive_nesting_depth() {
    for (open, close) in [("[", "]"), ("{a: ", "}")] {
        let deep = |levels: usize| {
            let text = format!("b: {}{}", open.repeat(levels), close.repeat(levels));
            documents(&text)
        };
        assert!(deep(100).is_ok());
        let error = deep(200_000).unwrap_err().to_string();
        assert!(
            error.contains("nested more than 128 levels deep"),
            "{error}"
        );
        assert!(error.starts_with("line 1, column "), "{error}");
    }
    // Brackets inside a block scalar do not count.
    let block_scalar = format!("a: |\n  {}\n", "[{".repeat(500));
    let parsed = documents(&block_scalar).unwrap();
    assert_eq!(parsed[0]["a"].as_str().unwrap().len(), 1001);
}

#[test]
fn rejects_exponential_and_recursive_aliases() {
    let mut text = String::from("a0: &a0 [x]\n");
    for level in 1..60 {
        text += &format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1);
    }
    let error = documents(&text).unwrap_err();
    assert!(error.message.contains("too large"), "{error}");
    assert!(documents("a: &a [*a]").is_err());
}

#[test]
fn error_position_is_not_repeated_in_message() {
    let error = documents("a: 1\nb: c: d\n").unwrap_err();
    assert_eq!(error.position.unwrap().0, 2);
    assert!(!error.message.contains("line"), "{error}");
    assert_eq!(documents("---\n---\na: 1\n").unwrap().len(), 1);
}

#[test]
fn parses_multi_document_manifests() {
    let text = "# first\n---\n# nothing\n---   # second\na: 0600\n...\n---\nb: yes\n---\n";
    assert_eq!(
        documents(text).unwrap(),
        [json!({"a": 384}), json!({"b": true})]
    );
    let quoted = "a:\n  b: '[\n  {c}\n]'\n";
    assert_eq!(documents(quoted).unwrap(), [json!({"a": {"b": "[ {c} ]"}})]);
    // A missing line feed at the end of the file is added.
    assert_eq!(documents("a: |\n  b").unwrap(), [json!({"a": "b\n"})]);
}

#[test]
fn locates_values_by_path() {
    let text = "a: 1\njobs:\n  - name: x\n    objects: [{replicas: \"1\"}, {}]\n  -\n";
    for (path, expected) in [
        ("a", Some((1, 4))),
        ("jobs", Some((3, 3))),
        ("jobs[0].name", Some((3, 11))),
        ("jobs[0].objects[0].replicas", Some((4, 26))),
        ("jobs[0].objects[1]", Some((4, 32))),
        ("jobs[0].objects[2]", Some((4, 14))),
        ("jobs[0].objects[9999999999999999999]", Some((4, 14))),
        ("jobs.x", Some((3, 3))),
        ("b", Some((1, 1))),
    ] {
        assert_eq!(locate(text, path), expected, "{path}");
    }
}

#[test]
fn detects_duplicate_keys() {
    for (text, expected) in [
        (
            "a: 1\nb: 2\na: 3\n",
            "line 3, column 1: duplicate key \"a\"",
        ),
        (
            "a: {b: [{c: 1, d: 1.5}, {c: ~, c: true}]}",
            "line 1, column 32: a.b[1]: duplicate key \"c\"",
        ),
        (
            "a: 1\n---\n{b: x, b: y}",
            "line 3, column 8: duplicate key \"b\"",
        ),
    ] {
        assert_eq!(
            find_duplicate_key(text).unwrap().to_string(),
            expected,
            "{text}"
        );
    }
    for text in ["", "a: 1\n---\na: 2\n", "- a: 1\n- a: 1\n", "a: ["] {
        assert_eq!(find_duplicate_key(text), None, "{text}");
    }
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Job {
    name: String,
    count: u32,
    wait: bool,
    labels: std::collections::BTreeMap<String, String>,
    mode: Option<Mode>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Mode {
    Fast,
}

impl Default for Job {
    fn default() -> Self {
        Self {
            name: "job".to_owned(),
            count: 1,
            wait: true,
            labels: [].into(),
            mode: None,
        }
    }
}

#[test]
fn target_type_determines_scalar_interpretation() {
    let text = "{name: 007, count: 1e1, wait: no, labels: {version: 1.10, empty: }, mode: fast}";
    let mut node = Node::parse_first(text, Rules::Go).unwrap();
    node.remove_nulls(&["labels"], &[]);
    let labels = [("version", "1.10"), ("empty", "")];
    let expected = Job {
        name: "007".to_owned(),
        count: 10,
        wait: false,
        labels: labels
            .map(|(key, text)| (key.to_owned(), text.to_owned()))
            .into(),
        mode: Some(Mode::Fast),
    };
    assert_eq!(Job::deserialize(&node).unwrap(), expected);
    let mut node =
        Node::parse_first("{name: , count: ~, wait: null, labels: }", Rules::Go).unwrap();
    node.remove_nulls(&[], &[]);
    assert_eq!(Job::deserialize(&node).unwrap(), Job::default());
    let error = from_str::<Job>("name: a\ncount: many\n").unwrap_err();
    assert_eq!(error.position, Some((2, 8)));
    assert!(error.message.contains("expected u32"), "{error}");
}
