use super::*;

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
    let root = scan(TEXT).unwrap().root.unwrap();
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
        assert_eq!(
            root.find(path).map(|found| found.0),
            Some(expected),
            "{path}"
        );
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
        assert!(root.find(path).is_none(), "{path}");
    }
    assert_eq!(
        root.find("base.shared").unwrap().1.plain_text(),
        Some("007")
    );
    assert_eq!(root.find("list[0].x.y").unwrap().1.plain_text(), None);
}

#[test]
fn detects_duplicate_keys() {
    let positions = scan("a: 1\nb:\n- {c: 1, c: 2}\na: 2\nd: {}\nd: {e: 1}\n").unwrap();
    let duplicate = |position, path: &str, first_line, are_maps| DuplicateKey {
        position,
        path: path.to_owned(),
        first_line,
        are_maps,
    };
    assert_eq!(
        positions.duplicates,
        [
            duplicate((3, 10), "b[0].c", 3, false),
            duplicate((4, 1), "a", 1, false),
            duplicate((6, 1), "d", 5, true),
        ]
    );
    assert_eq!(positions.root.unwrap().find("a").unwrap().0, (4, 1));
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
    let root = scan(&text).unwrap().root.unwrap();
    assert_eq!(root.find("a11[1][0][1]").unwrap().0, (9, 9));
}

#[test]
fn rejects_excessive_alias_expansion_with_position() {
    let mut text = String::from("a0: &a0 [x]\n");
    for level in 1..60 {
        text += &format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1);
    }
    let error = scan(&text).unwrap_err();
    assert!((15..25).contains(&error.position.0), "{error:?}");
    assert!(error.reason.contains("larger than 64 MiB"), "{error:?}");
    // One long string with many aliases.
    let text = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(1000));
    assert_eq!(scan(&text).unwrap_err().position.0, 2);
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
        let reason = scan(&text).unwrap_err().reason;
        assert!(
            reason.contains("more than 100 levels deep") || reason.contains("second document"),
            "{reason}"
        );
    }
    let deep = format!("{}{}", "[".repeat(90), "]".repeat(90));
    assert!(scan(&deep).is_ok());
}

#[test]
fn accepts_empty_input_and_rejects_invalid_aliases() {
    for text in ["", "# only a comment\n", "---\n"] {
        let root = scan(text).unwrap().root;
        assert!(root.is_none_or(|root| root.find("a").is_none()), "{text}");
    }
    assert!(scan("a: *b").is_err());
    assert!(scan("a: &a [*a]").is_err());
}
