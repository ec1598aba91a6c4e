//! Any route: the server receives the same bytes for a value in the file, in `--variables`, in `--set` and in `--vary`.
//!
//! Each row sends one Service. It has every value in an annotation, inside the text of another, and as a `targetPort`.

use std::collections::BTreeMap;

use kperf_tests::{ChildProcess, Kperf, kperf};
use serde_json::{Value, json};

use super::{Violations, audit_log::AuditLog, check_rows};

const VALUES: [&str; 10] = [
    "1.30", "010", "1e3", "off", "False", "null", "", DIGITS, "a,b", "$x",
];
const DIGITS: &str = "99999999999999999999";
/// What a Go template prints for null.
const NIL: &str = "<no value>";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Place {
    Setup,
    SetupFile,
    Request,
    RequestFile,
    RunnerRequestFile,
    Operator,
    OperatorFile,
    Incident,
    KubeBurner,
    ClusterLoader2,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Route {
    /// For the templates of other tools, which declare no variables, the environment.
    File,
    Variables,
    Set,
    Vary,
}

/// The last element is the default that the route overrides.
type Row = (Place, Route, &'static str);

impl Place {
    fn is_template(self) -> bool {
        matches!(self, Self::KubeBurner | Self::ClusterLoader2)
    }
}

/// ClusterLoader2 reads only the environment variables with this prefix.
fn name(index: usize) -> String {
    format!("CL2_V{index}")
}

/// Joins one entry for each value, which `entry` builds from the variable's name and the value.
fn entries(entry: impl Fn(&str, &str) -> String) -> String {
    let entries = VALUES
        .iter()
        .enumerate()
        .map(|(index, value)| entry(&name(index), value));
    entries.collect()
}

/// `reference` is the syntax of a variable, with `NAME` in place of its name.
fn service(reference: &str, quote: &str) -> String {
    let annotations = entries(|name, _| {
        let reference = reference.replace("NAME", name);
        format!("    {name}: {quote}{reference}{quote}\n    {name}-inside: \"({reference})\"\n")
    });
    let ports =
        entries(|name, _| format!("    - targetPort: {}\n", reference.replace("NAME", name)));
    format!(
        "apiVersion: v1\nkind: Service\nmetadata:\n  name: NAME\n  annotations:\n{annotations}spec:\n  ports:\n{ports}"
    )
}

fn write_template(kperf: &Kperf, place: Place) {
    let (object_name, file) = if place == Place::KubeBurner {
        let inputs = entries(|name, _| format!("{name}: '{{{{.{name}}}}}', "));
        let objects =
            format!("[{{objectTemplate: service.yaml, replicas: 1, inputVars: {{{inputs}}}}}]");
        let job = "name: a\n    namespace: a\n    jobIterations: 1\n    preLoadImages: false";
        ("a", format!("jobs:\n  - {job}\n    objects: {objects}"))
    } else {
        let file = "
name: a
namespace: {number: 1}
tuningSets: [{name: steady, qpsLoad: {qps: 50}}]
steps:
  - phases:
      - namespaceRange: {min: 1, max: 1}
        replicasPerNamespace: 1
        tuningSet: steady
        objectBundle: [{basename: a, objectTemplatePath: service.yaml}]
";
        ("{{.Name}}", file.to_owned())
    };
    kperf.write(
        "service.yaml",
        &service("{{.NAME}}", "\"").replace("NAME", object_name),
    );
    kperf.write("test.yaml", &file);
}

fn write_own_file(kperf: &Kperf, place: Place, variables: &str) {
    let manifest = service("$NAME", "").replace("NAME", "a-$index");
    kperf.write("service.yaml", &manifest);
    let source = match place {
        Place::Setup | Place::Request | Place::Operator | Place::Incident => {
            format!("manifest:\n  {}", manifest.replace('\n', "\n  "))
        }
        _ => "file: service.yaml".to_owned(),
    };
    let nested = |indent: usize| source.replace('\n', &format!("\n{:indent$}", ""));
    let requests = "requests: [request: {path: /version}]";
    let keys = match place {
        Place::Setup | Place::SetupFile => {
            format!(
                "version: 1\nspecs: [{{total: 1, {requests}}}]\nsetup:\n- {}",
                nested(2)
            )
        }
        Place::Operator | Place::OperatorFile => {
            format!("operator: a\ncount: 1\nready: {{field: /metadata/uid}}\n{source}")
        }
        Place::Incident => format!(
            "incident: a\nperiods: {{before: 8s, during: 8s, after: 8s}}\nloads: [{{name: a, rate: 5, {requests}}}]\n\
             disruptions:\n- name: b\n  {}",
            nested(2)
        ),
        _ => format!(
            "version: 1\nspecs:\n- total: 1\n  requests:\n  - request:\n      verb: create\n      {}",
            nested(6)
        ),
    };
    kperf.write("test.yaml", &format!("variables:\n{variables}{keys}"));
}

/// Runs the row, and returns the Service that the server received.
fn received_service(&(place, route, default): &Row, violations: &mut Violations) -> Value {
    let kperf = kperf!();
    let yaml = entries(|name, value| match value {
        "" => format!("  {name}: ''\n"),
        _ => format!("  {name}: {value}\n"),
    });
    kperf.write("values.yaml", &yaml);
    match route {
        _ if place.is_template() => write_template(&kperf, place),
        Route::File => write_own_file(&kperf, place, &yaml),
        _ => write_own_file(
            &kperf,
            place,
            &entries(|name, _| format!("  {name}: {default}\n")),
        ),
    }
    let sim = kperf.start_sim(&["--objects", "nodes=1,pods=0", "--audit-log", "audit.log"]);
    let mut command = kperf.command(&[
        "run",
        "test.yaml",
        "--server-metrics=off",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    if place == Place::RunnerRequestFile {
        command.args(["--runners=1", "--local"]);
    }
    if route == Route::Variables {
        command.arg("--variables=values.yaml");
    }
    if route == Route::Vary {
        // The comma after each value makes it a list, even if the value is empty.
        command.arg("--lenient");
    }
    for (index, value) in VALUES.into_iter().enumerate() {
        let name = name(index);
        match route {
            Route::File if place.is_template() => command.env(name, value),
            Route::File | Route::Variables => continue,
            Route::Set => command.arg(format!("--set={name}={value}")),
            Route::Vary if value.contains(',') => {
                command.arg(format!("--vary={name}={}", json!([value])))
            }
            Route::Vary => command.arg(format!("--vary={name}={value},")),
        };
    }
    violations.record(&ChildProcess::start(command).wait());
    let mut log = AuditLog::open(&kperf.path("audit.log"));
    let request = log
        .read()
        .iter()
        .find(|request| request.body["kind"] == "Service");
    request
        .map(|request| request.body.clone())
        .unwrap_or_default()
}

/// Other tools parse the values before their templates print them.
fn expected_texts(place: Place, route: Route) -> [&'static str; 10] {
    let [version, octal, exponent, off, word, null] = match (place, route) {
        (Place::KubeBurner, Route::Variables) => ["1.3", "8", "1000", "off", "false", NIL],
        (Place::ClusterLoader2, Route::Variables) => ["1.3", "8", "1000", "false", "false", NIL],
        (Place::KubeBurner | Place::ClusterLoader2, Route::Set) => {
            ["1.3", "010", "1000", "off", "False", NIL]
        }
        (Place::ClusterLoader2, Route::File) => ["1.3", "10", "1000", "off", "false", "null"],
        (Place::ClusterLoader2, Route::Vary) => ["1.3", "10", "1000", "false", "false", "null"],
        _ => return VALUES,
    };
    [
        version, octal, exponent, off, word, null, "", "1e+20", "a,b", "$x",
    ]
}

/// What kubectl sends for the unquoted text, except that a variable of our own files can name a port `off`.
fn expected_port(place: Place, text: &str) -> Value {
    match text {
        "1.30" | "1.3" => json!(1.3),
        "010" | "8" => json!(8),
        "10" => json!(10),
        "1e3" | "1000" => json!(1000),
        DIGITS | "1e+20" => json!(1e20),
        "null" => Value::Null,
        "" if place.is_template() => Value::Null,
        "off" | "False" | "false" if place.is_template() => json!(false),
        _ => json!(text),
    }
}

fn check(row: &Row, violations: &mut Violations) {
    let &(place, route, _) = row;
    let service = received_service(row, violations);
    let annotations = &service["metadata"]["annotations"];
    for (index, text) in expected_texts(place, route).into_iter().enumerate() {
        // In YAML and in `--set`, null is the absence of a value.
        let is_absent = text == "null" && route != Route::Vary && !place.is_template();
        let name = name(index);
        let actual = json!({
            "string": annotations[&name],
            "inside": annotations[format!("{name}-inside")],
            "port": service["spec"]["ports"][index]["targetPort"],
        });
        let expected = json!({
            "string": (!is_absent).then_some(text),
            "inside": format!("({text})"),
            "port": expected_port(place, text),
        });
        violations.require_eq(VALUES[index], actual.to_string(), expected.to_string());
    }
}

#[test]
fn server_receives_the_same_bytes_on_every_route() {
    use Place::*;
    use Route::*;
    let places = [
        Setup,
        SetupFile,
        Request,
        RequestFile,
        RunnerRequestFile,
        Operator,
        OperatorFile,
        Incident,
        KubeBurner,
        ClusterLoader2,
    ];
    let mut rows = Vec::new();
    for place in places {
        for route in [File, Variables, Set, Vary] {
            let has_default = route != File && !place.is_template();
            let defaults: &[&str] = if has_default {
                &["http", "1.29"]
            } else {
                &[""]
            };
            rows.extend(defaults.iter().map(|default| (place, route, *default)));
        }
    }
    let sample = [
        (Setup, File, ""),
        (SetupFile, Vary, "1.29"),
        (Request, Variables, "http"),
        (RunnerRequestFile, Set, "1.29"),
        (Operator, Set, "http"),
        (OperatorFile, Vary, "http"),
        (KubeBurner, Vary, ""),
        (ClusterLoader2, Vary, ""),
    ];
    check_rows(&rows, &sample, check);
}

/// Returns the number of a check's patches in each namespace, as the server has received them.
fn patches_of_check(flag: &str, violations: &mut Violations) -> BTreeMap<String, usize> {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,pods=0", "--audit-log", "audit.log"]);
    let mut command = kperf.command(&["check", "--seed=1", "--kubeconfig", sim.kubeconfig()]);
    command.args(
        ["scale=2", "duration=2s", "namespace=ns-0"].map(|setting| format!("{flag}{setting}")),
    );
    violations.record(&ChildProcess::start(command).wait());
    let mut log = AuditLog::open(&kperf.path("audit.log"));
    let mut patches = BTreeMap::new();
    for request in log.read().iter().filter(|request| request.verb == "patch") {
        let namespace = request.uri.split('/').nth(4).unwrap_or_default();
        *patches.entry(namespace.to_owned()).or_default() += 1;
    }
    patches
}

/// The check has no file and no variables, so its settings are flags or varied values.
#[test]
fn check_sends_the_same_load_on_every_route() {
    let rows = ["--vary="];
    check_rows(&rows, &rows, |flag, violations| {
        let expected = patches_of_check("--", violations);
        violations.require(expected.keys().eq(["ns-0"]), "the patches are not in ns-0");
        let varied = patches_of_check(flag, violations);
        // A busy machine may drop the last arrivals. Each setting would change the number much more.
        let is_similar = |(namespace, count): (&String, &usize)| {
            expected
                .get(namespace)
                .is_some_and(|expected| expected.abs_diff(*count) < expected / 5)
        };
        let is_same_load = !varied.is_empty() && varied.iter().all(is_similar);
        violations.require(
            is_same_load,
            format_args!("patches: {varied:?} instead of {expected:?}"),
        );
    });
}
