use std::path::PathBuf;

use kperf_runtime::{PluginManifest, World};
use serde_json::{Value, json};

use super::*;
use crate::file_types::file_type_names;

fn manifest(types: Value) -> PluginManifest {
    PluginManifest {
        name: "theirs".to_owned(),
        ..PluginManifest::from_schema(json!({"x-file-types": types}), World::Benchmark)
    }
}

/// The built-in types, and one type for each installed plugin.
fn types_with(installed: &[(&str, Value)]) -> Vec<PluginFileType> {
    let mut types = catalog_types(&PluginLoader::default());
    types.retain(|declared| declared.is_builtin);
    for (plugin, file_type) in installed {
        let entry = CatalogEntry {
            name: (*plugin).to_owned(),
            manifest: Arc::new(manifest(json!([file_type]))),
            is_builtin: false,
        };
        types.extend(PluginFileType::declared_by(&entry).unwrap());
    }
    types
}

fn selected_name(types: &[PluginFileType], text: &str) -> anyhow::Result<Option<String>> {
    let selected = select_type(types, &FileHead::new(text.to_owned()), Path::new("f"))?;
    Ok(selected.map(|declared| declared.file_type.name.clone()))
}

#[test]
fn detects_top_level_keys() {
    let keys = |text: &str| FileHead::new(text.to_owned()).keys().to_vec();
    let text = "{{$n := 1}}\n# a: b\nname: x\n  inner: y\n\"steps\":\n- phases: z\n{{if $n}}\ntuningSets:\n{{end}}\n";
    assert_eq!(keys(text), ["name", "steps", "tuningSets"]);
    assert_eq!(keys("{\"jobs\": []}"), ["jobs"]);
    assert_eq!(keys("{name: x, steps: [{name: y}]}\n"), ["name", "steps"]);
    assert_eq!(keys("{\"a\": 1}\n{\"b\": 1}\n"), ["a"]);
    for prefix in ["\n", "\": 1}\n", "1}\n\n", "# a\n"] {
        let text = format!("{prefix}{{\"b\": 1}}\n{{\"b\": 2}}\n");
        assert_eq!(keys(&text), ["b"], "{prefix}");
    }
}

#[test]
fn builtin_declarations_are_well_formed() {
    for entry in PluginLoader::default().catalog().entries() {
        assert_eq!(file_types(&entry.manifest).err(), None, "{}", entry.name);
    }
}

#[test]
fn builtin_types_match_logs_and_suites() {
    let types = types_with(&[]);
    let audit_log = Some("Kubernetes audit log");
    for (text, expected) in [
        ("# a\n\nods\n0.5 GET /api 1\n", Some("request trace")),
        ("a\nb\n0.5 GET /api 1\n", None),
        ("a GET b", None),
        (
            r#""m": "{\"auditID\":\"a\",\"requestURI\":\"/\"}""#,
            audit_log,
        ),
        (r#"{"Time":1,"AuditId":"a","RequestUri":"/"}"#, audit_log),
        (r#"{"jobs":1,"protoPayload":"io.k8s.core"}"#, audit_log),
        (
            r#"Time,"AuditId",Stage,RequestUri"#,
            Some("table of AKS audit events"),
        ),
        (
            "jobs:\n- name: \"io.k8s.a\"\n",
            Some("kube-burner configuration"),
        ),
        ("- configPath: a\n", Some("ClusterLoader2 test suite")),
        ("- configPath: a\n- other: b\n", None),
    ] {
        let name = selected_name(&types, text).unwrap();
        assert_eq!(name.as_deref(), expected, "{text}");
    }
}

#[test]
fn installed_plugins_neither_shadow_builtin_types_nor_each_other() {
    let types = types_with(&[
        (
            "first",
            json!({"name": "A", "lines": [{"pattern": "^[aj]"}]}),
        ),
        ("second", json!({"name": "B", "keys": ["b"]})),
    ]);
    let name = |text| selected_name(&types, text).unwrap().unwrap();
    assert_eq!(name("jobs:\nb:\n"), "kube-burner configuration");
    assert_eq!(name("a:\n"), "A");
    assert_eq!(name("b:\n"), "B");
    let error = selected_name(&types, "a:\nb:\n").unwrap_err().to_string();
    assert!(error.contains("first (A) and second (B)"), "{error}");
    assert!(error.contains("--plugin"), "{error}");
}

#[test]
fn finds_collisions_with_builtin_types() {
    let conflict = |mut file_type: Value| {
        let fields = file_type.as_object_mut().unwrap();
        fields.entry("name").or_insert("mine".into());
        conflicting_builtin_type(&manifest(json!([file_type])), &PluginLoader::default())
    };
    for (file_type, builtin) in [
        (json!({"keys": ["specs", "a"]}), "`load profile`"),
        (json!({"keys": ["version"]}), "`load profile`"),
        (json!({"keys": ["jobs", "a"]}), "plugin kube_burner"),
        (json!({"keys": ["incident"]}), "plugin incident"),
        (
            json!({"name": "Incident", "keys": ["a"]}),
            "plugin incident",
        ),
        (
            json!({"lines": [{"contains": ["auditID"]}]}),
            "plugin replay",
        ),
        (json!({"suite": {"file": "configPath"}}), "test suite"),
    ] {
        let message = conflict(file_type).unwrap();
        assert!(message.contains(builtin), "{message}");
    }
    for file_type in [
        json!({"keys": ["outage", "quiet"]}),
        json!({"keys": ["version", "outage"]}),
        json!({"lines": [{"pattern": "^HAR "}]}),
        json!({"suite": {"file": "path"}}),
    ] {
        assert_eq!(conflict(file_type), None);
    }
}

#[test]
fn rejects_malformed_declarations() {
    for (file_type, reason) in [
        (json!({"name": "a"}), "at least one of"),
        (json!({"name": "a", "kyes": ["a"]}), "unknown field `kyes`"),
        (json!({"name": "a\u{1b}[2J", "keys": ["a"]}), "printable"),
        (json!({"name": "a", "keys": ["a"], "file": "b=c"}), "`b=c`"),
        (json!({"name": "a", "lines": [{}]}), "needs `contains`"),
        (
            json!({"name": "a", "lines": [{"pattern": "("}]}),
            "unclosed",
        ),
        (
            json!({"name": "a", "lines": [{"pattern": "a{9999}"}]}),
            "limit",
        ),
        (json!({"name": "a", "keys": vec!["a"; 9999]}), "larger than"),
    ] {
        let error = file_type_names(&manifest(json!([file_type]))).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn accepts_keyword_of_earlier_releases() {
    let schema = json!({"recognises": [{"name": "a", "keys": ["b"], "results": ["c"]}]});
    let manifest = PluginManifest::from_schema(schema, World::Benchmark);
    assert_eq!(file_type_names(&manifest).unwrap(), ["a"]);
}

#[test]
fn suite_entries_have_optional_names_and_variables() {
    let keys = json!({"name": "id", "file": "path", "variables": "with"});
    let text = "- {id: 100, path: a, with: [b]}\n- {id: '', path: c, with: null}\n";
    let test = |name: Option<&str>, file: &str, variable_files: Vec<PathBuf>| SuiteTest {
        name: name.map(str::to_owned),
        file: file.into(),
        variable_files,
    };
    assert_eq!(
        suite::parse(text, &serde_json::from_value(keys).unwrap()).unwrap(),
        [
            test(Some("100"), "a", vec!["b".into()]),
            test(None, "c", vec![])
        ]
    );
}
