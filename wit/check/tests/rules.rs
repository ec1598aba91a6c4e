//! Each rule of `VERSIONING.md` on a small tree: one change at a time.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::{fs, path::Path};

use kperf_wit_check::check;

const DEPENDENCY: &str = "
package t:core@0.1.0;

interface words {
  record label { key: string, value: string }
  enum level { low, high }
  variant shape { dot, line(u32) }
}

/// Provided by the host.
interface log {
  use words.{label, level};
  emit: func(level: level, message: string, fields: list<label>);
  resource file {
    write: func(chunk: list<u8>) -> result<_, label>;
  }
}

/// Exported by plugins.
interface work {
  use words.{label};
  resource source {
    next: func(limit: u32) -> result<list<label>, string>;
  }
  run: func(config: string) -> source;
}
";

const WORLDS: &str = "
package t:plugin@0.1.0;

world worker {
  import t:core/log@0.1.0;
  export t:core/work@0.1.0;
}
";

fn write(directory: &Path, worlds: &str, dependency: &str) {
    fs::create_dir_all(directory.join("deps/core")).unwrap();
    fs::write(directory.join("worlds.wit"), worlds).unwrap();
    fs::write(directory.join("deps/core/core.wit"), dependency).unwrap();
}

/// Findings after replacing `from` by `to` in either file.
fn after(changes: &[(&str, &str)]) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    let (released, present) = (directory.path().join("a"), directory.path().join("b"));
    write(&released, WORLDS, DEPENDENCY);
    let (mut worlds, mut dependency) = (WORLDS.to_owned(), DEPENDENCY.to_owned());
    for (from, to) in changes {
        assert!(
            worlds.contains(from) || dependency.contains(from),
            "nothing to replace: {from}"
        );
        worlds = worlds.replace(from, to);
        dependency = dependency.replace(from, to);
    }
    write(&present, &worlds, &dependency);
    check(&released, &present)
        .unwrap()
        .iter()
        .map(ToString::to_string)
        .collect()
}

const ADDITION: (&str, &str) = ("emit: func(", "enabled: func() -> bool;\n  emit: func(");

#[test]
fn unchanged_wit_has_no_findings() {
    assert!(after(&[]).is_empty());
    let documented = ("/// Provided by the host.", "/// The host provides it.");
    assert!(after(&[documented]).is_empty());
    let renamed_parameter = ("message: string", "text: string");
    assert!(after(&[renamed_parameter]).is_empty());
}

#[test]
fn added_function_requires_only_patch_version_bump() {
    let findings = after(&[ADDITION]);
    assert_eq!(findings.len(), 1, "{findings:?}");
    assert!(
        findings[0].contains("t:core log/enabled: was added"),
        "{findings:?}"
    );
    assert!(findings[0].contains("patch version"), "{findings:?}");
    assert!(
        after(&[
            ADDITION,
            ("core@0.1.0", "core@0.1.1"),
            ("@0.1.0;\n  export", "@0.1.1;\n  export"),
            ("work@0.1.0", "work@0.1.1")
        ])
        .is_empty()
    );
    let interface = (
        "/// Provided",
        "interface more { f: func(); }\n/// Provided",
    );
    assert_eq!(after(&[interface]).len(), 2);
}

#[test]
fn breaking_changes_require_minor_version_bump() {
    let cases = [
        (
            (
                "record label { key: string, ",
                "record label { key: string, more: u32, ",
            ),
            "words/label",
        ),
        (
            (
                "key: string, value: string }",
                "value: string, key: string }",
            ),
            "words/label",
        ),
        (
            ("enum level { low, high }", "enum level { low, mid, high }"),
            "words/level",
        ),
        (("line(u32)", "line(u64)"), "words/shape"),
        (("dot, ", "dot, box, "), "words/shape"),
        (("message: string, ", ""), "log/emit"),
        (
            ("list<label>, string>", "list<label>, label>"),
            "work/[method]source.next",
        ),
        (("run: func(", "start: func("), "work/run"),
        (("run: func(", "stop: func();\n  run: func("), "work/stop"),
        (
            ("next: func(", "skip: func();\n    next: func("),
            "work/[method]source.skip",
        ),
    ];
    for (change, item) in cases {
        // A patch step is not enough.
        for versions in [&[][..], &PATCH] {
            let findings = after(&[&[change], versions].concat());
            let named = format!("t:core {item}: ");
            assert!(
                findings
                    .iter()
                    .any(|f| f.starts_with(&named) && f.contains("bump the minor version")),
                "{item}: {findings:?}"
            );
        }
    }
}

const PATCH: [(&str, &str); 3] = [
    ("core@0.1.0", "core@0.1.1"),
    ("log@0.1.0", "log@0.1.1"),
    ("work@0.1.0", "work@0.1.1"),
];

#[test]
fn reports_removed_interface() {
    let findings = after(&[
        ("  import t:core/log@0.1.0;\n", ""),
        ("interface log {", "interface journal {"),
    ]);
    assert!(
        findings
            .iter()
            .any(|f| f.contains("t:core log: was removed")),
        "{findings:?}"
    );
    assert!(
        findings
            .iter()
            .any(|f| f.contains("t:plugin world worker: lost")),
        "{findings:?}"
    );
}

#[test]
fn accepts_new_world_without_version_bump() {
    let findings = after(&[("world worker {", "world idle {}\n\nworld worker {")]);
    assert_eq!(findings, Vec::<String>::new());
}

#[test]
fn rejects_new_import_in_existing_world() {
    let findings = after(&[(
        "import t:core/log@0.1.0;",
        "import t:core/log@0.1.0;\n  import extra: func();",
    )]);
    assert_eq!(findings.len(), 1, "{findings:?}");
    assert!(
        findings[0].contains("world worker: gained `import extra"),
        "{findings:?}"
    );
}

#[test]
fn minor_version_bump_allows_breaking_changes_but_dependents_must_bump_too() {
    let findings = after(&[
        ("message: string, ", ""),
        ("core@0.1.0", "core@0.2.0"),
        ("log@0.1.0", "log@0.2.0"),
        ("work@0.1.0", "work@0.2.0"),
    ]);
    assert!(
        findings.iter().all(|f| f.starts_with("t:plugin ")),
        "{findings:?}"
    );
    assert_eq!(
        findings.len(),
        1,
        "the worlds name other interfaces now: {findings:?}"
    );
}

#[test]
fn rejects_version_downgrade() {
    let findings = after(&[
        ("core@0.1.0", "core@0.0.9"),
        ("log@0.1.0", "log@0.0.9"),
        ("work@0.1.0", "work@0.0.9"),
    ]);
    assert!(
        findings
            .iter()
            .any(|f| f.contains("was downgraded from 0.1.0 to 0.0.9")),
        "{findings:?}"
    );
}
