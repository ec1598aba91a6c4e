//! Checks that the JSON Schemas agree with the parsers.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use kperf_input::profile;
use kperf_tests::{kperf, repo_root};
use serde_json::{Value, json};

use super::{file_schemas, profile_schema};

struct Validator {
    schemas: boon::Schemas,
    indices: BTreeMap<&'static str, boon::SchemaIndex>,
}

impl Validator {
    fn new() -> Self {
        let (mut compiler, mut schemas) = (boon::Compiler::new(), boon::Schemas::new());
        let indices = file_schemas::all().map(|(format, schema)| {
            compiler.add_resource(format, schema).unwrap();
            (format, compiler.compile(format, &mut schemas).unwrap())
        });
        Self {
            schemas,
            indices: indices.into(),
        }
    }

    fn validate(&self, format: &str, text: &str) -> Result<(), String> {
        let document = profile::yaml_to_json(text).unwrap();
        let result = self.schemas.validate(&document, self.indices[format]);
        result.map_err(|error| format!("{error:#}"))
    }
}

/// Returns the YAML files in a directory that have one of the formats, each with its format and text.
fn input_files(directory: &Path) -> Vec<(PathBuf, &'static str, String)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir()
            && !["target", "languages"]
                .iter()
                .any(|name| path.ends_with(name))
        {
            files.extend(input_files(&path));
        } else if path
            .extension()
            .is_some_and(|extension| extension == "yaml")
        {
            let text = fs::read_to_string(&path).unwrap();
            files.extend(detect_format(&text).map(|format| (path, format, text)));
        }
    }
    files
}

fn detect_format(text: &str) -> Option<&'static str> {
    let markers = [
        ("loadProfile:", "runner-group"),
        ("version:", "load-profile"),
        ("incident:", "incident"),
        ("operator:", "operator"),
        ("queries:", "queries"),
        ("benchmark:", "network-measurement"),
    ];
    let has_key = |key: &str| text.lines().any(|line| line.starts_with(key));
    markers
        .into_iter()
        .find(|(key, _)| has_key(key))
        .map(|(_, format)| format)
}

#[test]
fn examples_and_released_files_are_valid() {
    let validator = Validator::new();
    let directories = [
        "examples",
        "tests/data/released",
        "tests/data/originals/kperf",
    ];
    let files = directories
        .map(|directory| input_files(&repo_root().join(directory)))
        .concat();
    for (path, format, text) in &files {
        if let Err(error) = validator.validate(format, text) {
            panic!("{}: {error}", path.display());
        }
    }
    for format in validator.indices.keys() {
        assert!(
            files.iter().any(|file| file.1 == *format),
            "no {format} file was found"
        );
    }
}

#[test]
fn examples_name_the_schema_of_their_format() {
    for (path, format, text) in input_files(&repo_root().join("examples")) {
        let Some(target) = text
            .lines()
            .find_map(|line| line.strip_prefix("# yaml-language-server: $schema="))
        else {
            continue;
        };
        let depth = path.strip_prefix(repo_root()).unwrap().iter().count() - 1;
        let expected = format!("{}docs/schemas/{format}.schema.json", "../".repeat(depth));
        assert_eq!(target, expected, "{}", path.display());
    }
}

const PROFILE: &str = "\
version: 1
description: every key
warmUp: 1m30s
thresholds: ['response p99 < 1s']
grants: ['list:pods']
specs:
  - name: reads
    as: tenant
    rate: 30/m
    duration: 2
    conns: 2
    client: 4
    contentType: protobuf
    disableHTTP2: true
    maxRetries: 1
    requests:
      - {shares: 1, staleList: {version: v1, resource: pods, seletor: a=b}}
      - {shares: 2, plugin: watch, config: {version: v1, resource: nodes, holdSeconds: 2s}}
      - {shares: 1, postDel: {version: v1, resource: pods, namespace: a, deleteRatio: 10%}}
      - {shares: 1, name: missing, expect: [404, 2xx], plugin: stale_get}
      - request: {name: version, method: GET, path: /version, expect: 200}
      - name: poll
        variables: {probe: readyz}
        steps: [{name: first, path: /$probe}, {think: 10ms}, {name: second, path: /livez}]
";

const RUNNER_GROUP: &str = "\
count: 2
name: group
image: example.com/kperf-host
imagePullPolicy: Never
nodeAffinity: {pool: [load]}
serviceAccount: runner
ownerReference: v1:ConfigMap:owner:1234
tolerations: [{operator: Exists}]
resources: {requests: {cpu: 1, memory: 64Mi}}
labels: {team: load}
grants: ['list:pods']
readyTimeout: 90s
reportParts: 2
loadProfile: {version: 1, spec: {total: 1, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}}
";

const INCIDENT: &str = "\
incident: every key
variables: {clients: 2, seconds: 9}
periods: {before: 8s, during: $seconds, after: 10}
disposable: true
thresholds: ['errors ratio < 5%']
setup:
  - {count: 2, rate: 5, payload: 9, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: c-$index}, data: {a: $payload}}}
loads:
  - name: reads
    client: $clients
    thresholds: ['response p99 < 1s']
    requests: [{shares: 1, quorumList: {version: v1, resource: pods, limit: $clients}}]
disruptions:
  - {name: lists, conns: 1, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}
  - {name: secrets, rate: 1, manifest: {apiVersion: v1, kind: Secret, metadata: {name: s-$index}}}
  - {name: slow, webhook: {delay: 50ms, resources: [configmaps]}}
  - {name: restart, command: ['true']}
";

/// Asserts that both the schema and `validate` accept `text`, and reject it after each of the replacements.
#[track_caller]
fn assert_parser_agrees(format: &str, text: &str, mistakes: &[(&str, &str)]) {
    let (kperf, validator) = (kperf!(), Validator::new());
    let parse = |text: &str| {
        kperf.write("input.yaml", text);
        kperf.run(&["validate", "input.yaml"])
    };
    validator.validate(format, text).unwrap();
    parse(text).assert_exit_code(0);
    for (correct, mistake) in mistakes {
        let text = text.replacen(correct, mistake, 1);
        assert!(
            validator.validate(format, &text).is_err(),
            "the schema accepts `{mistake}`"
        );
        assert_eq!(parse(&text).code, Some(2), "the parser accepts `{mistake}`");
    }
}

#[test]
fn profile_schema_and_parser_reject_the_same_mistakes() {
    let mistakes = [
        ("version: 1", "version: 2"),
        ("warmUp", "warmUpp"),
        ("conns", "cons"),
        ("30/m", "30/month"),
        ("duration: 2", "duration: 2 days"),
        ("client: 4", "client: 1000001"),
        ("protobuf", "proto"),
        ("staleList", "stalelist"),
        ("seletor", "labelSelektor"),
        ("resource: pods, s", "s"),
        ("holdSeconds", "holdSecond"),
        ("2xx", "7xx"),
        ("method:", "methd:"),
        ("think:", "thinks:"),
        ("shares: 1,", "shares: 1, plugin: watch,"),
        ("shares: 1,", "shares: 1, config: {},"),
    ];
    assert_parser_agrees("load-profile", PROFILE, &mistakes);
}

#[test]
fn runner_group_schema_and_parser_reject_the_same_mistakes() {
    let mistakes = [
        ("count: 2", "count: 0"),
        ("nodeAffinity", "nodeAfinity"),
        ("[load]", "load"),
        ("Never", "never"),
        ("total", "totals"),
    ];
    assert_parser_agrees("runner-group", RUNNER_GROUP, &mistakes);
}

#[test]
fn incident_schema_and_parser_reject_the_same_mistakes() {
    let mistakes = [
        ("disruptions", "disruption"),
        ("before", "befor"),
        ("payload", "payloads"),
        ("    thresholds", "    threshold"),
        ("client: $clients", "client: clients"),
        ("conns: 1", "duration: 1"),
        ("name: slow, ", ""),
        ("delay", "delays"),
    ];
    assert_parser_agrees("incident", INCIDENT, &mistakes);
}

#[test]
fn spec_defaults_are_those_of_the_parser() {
    let resolve = |spec: &Value| {
        let text = json!({"version": 1, "specs": [spec]}).to_string();
        let parsed = profile::parse(&text, Path::new("profile.yaml"), false).unwrap();
        format!("{:?}", parsed.profile.resolve().unwrap())
    };
    let minimal = json!({"requests": [{"shares": 1, "plugin": "stale_list"}]});
    let mut explicit = minimal.clone();
    for (key, schema) in profile_schema::spec()["properties"].as_object().unwrap() {
        if let Some(default) = schema.get("default") {
            explicit[key] = default.clone();
        }
    }
    assert_eq!(resolve(&explicit), resolve(&minimal));
}

/// Returns the JSON pointers of all values below `value`.
fn pointers_below(pointer: &str, value: &Value) -> Vec<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Array(items) => items
            .iter()
            .enumerate()
            .map(|(index, item)| (format!("{pointer}/{index}"), item))
            .collect(),
        Value::Object(map) => map
            .iter()
            .map(|(key, item)| (format!("{pointer}/{key}"), item))
            .collect(),
        _ => Vec::new(),
    };
    children
        .into_iter()
        .flat_map(|(pointer, child)| pointers_below(&pointer, child).into_iter().chain([pointer]))
        .collect()
}

#[test]
fn schemas_accept_the_common_keys_and_a_variable_for_any_value() {
    let common = json!({
        "variables": {"name": 1},
        "setup": [{"file": "a.yaml", "count": 2}, {"wait": "1s"}],
        "thresholds": [{"expression": "errors ratio < 1%", "window": "5s", "abortOnFail": true}],
        "grants": ["list:pods"],
    });
    let operator = "{operator: a, file: a.yaml, count: 2, rate: 5, ready: {condition: Ready}}";
    let validator = Validator::new();
    for (format, text) in [
        ("load-profile", PROFILE),
        ("runner-group", RUNNER_GROUP),
        ("incident", INCIDENT),
        ("operator", operator),
    ] {
        let mut file = profile::yaml_to_json(text).unwrap();
        file.as_object_mut()
            .unwrap()
            .extend(common.as_object().unwrap().clone());
        for pointer in pointers_below("", &file) {
            let mut file = file.clone();
            *file.pointer_mut(&pointer).unwrap() = json!("$name");
            assert_eq!(
                validator.validate(format, &file.to_string()),
                Ok(()),
                "{format}: {pointer}"
            );
        }
    }
}

/// Runners receive their profile in normal form.
#[test]
fn normal_form_preserves_strings() {
    let parse = |text: &str| {
        profile::parse(text, Path::new("p.yaml"), false)
            .unwrap()
            .profile
    };
    for text in [
        "a\u{2028}b",
        "a\u{85}b",
        "a\n\u{2029}b",
        " a\n\tb\n\n",
        "\n",
        "0400",
        "0X1",
        "1e3",
        "\u{feff}\u{1b}",
    ] {
        let config = json!({"key": text});
        let spec = json!({"requests": [{"shares": 1, "plugin": "any", "config": config}]});
        let profile = parse(&json!({"version": 1, "specs": [spec]}).to_string());
        let normal_form = profile.to_yaml(&profile.resolve().unwrap()).unwrap();
        assert_eq!(parse(&normal_form).specs[0].entries[0].config, Some(config));
    }
}
