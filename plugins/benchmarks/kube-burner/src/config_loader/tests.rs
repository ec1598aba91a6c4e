//! Tests the loading of kube-burner configurations, from text to jobs and objects.

use crate::{Config, LoadedConfig};
use kperf_sdk::{Failure, benchmark::RunContext};
use serde_json::json;

const FILE: &str = "\
global:
  gc: true
  measurements: [{name: podLatency}]
jobs:
- name: make
  jobIterations: {{.ITERATIONS}}
  qps: 20
  burst: 20
  namespace: density
  preLoadImages: true
  objects:
  - objectTemplate: pod.yml
    replicas: 2
    inputVars: {image: pause, none: }
- name: change
  jobType: patch
  objects:
  - {kind: Pod, objectTemplate: gone.json, patchType: application/json-patch+json, labelSelector: {kube-burner.io/job: make}}
";
const POD: &str = "\
apiVersion: v1
kind: Pod
metadata:
  name: {{.JobName}}-{{.Iteration}}-{{.Replica}}
  labels: {group: \"{{mod .Replica 2}}\"}
spec:
  containers: [{name: c, image: {{.image}}{{if .tag}}:{{.tag}}{{end}}}]
";

fn read(
    config: &serde_json::Value,
    read_file: impl Fn(&str) -> Result<String, Failure> + Sync + 'static,
) -> Result<LoadedConfig, Failure> {
    let config: Config = kperf_sdk::config::parse(&config.to_string())?;
    let context = RunContext {
        run_id: "r-1".to_owned(),
        seed: 1,
        start_unix_us: 0,
        dry_run: false,
        labels: Vec::new(),
    };
    crate::read(&config, &context, Box::leak(Box::new(read_file)))
}

fn load(config: serde_json::Value, pod: &str) -> Result<LoadedConfig, Failure> {
    let pod = pod.to_owned();
    read(&config, move |path| match path {
        "work/density.yml" => Ok(FILE.to_owned()),
        "work/data.yml" => Ok("ITERATIONS: 3".to_owned()),
        // The configuration refers to this file without its directory.
        "work/templates/pod.yml" => Ok(pod.clone()),
        _ => Err(Failure::new("not-found", format!("there is no {path}"))),
    })
}

#[test]
fn renders_config_with_overrides_and_defaults() {
    let source = load(
        json!({
            "config": "work/density.yml", "userData": "work/data.yml",
            "set": {"jobs": {"0": {"qps": 5}}, "global.measurements": []},
        }),
        POD,
    )
    .unwrap();
    let job = &source.file.jobs[0];
    assert_eq!((job.job_iterations, job.qps), (3, 5.0));
    assert!(job.namespaced_iterations && job.wait_when_finished);
    assert!(source.file.global.measurements.is_empty());
    let template = source.templates[0][0].as_ref().unwrap();
    let pods = template.objects("run", 2, 1).unwrap();
    assert_eq!(pods[0]["metadata"]["name"], "make-2-1");
    assert_eq!(pods[0]["metadata"]["labels"]["group"], "1");
    assert_eq!(pods[0]["spec"]["containers"][0]["image"], "pause");
    assert!(source.warnings.is_empty(), "{:?}", source.warnings);
    // kube-burner would not start without the patch file.
    assert!(
        source.missing_patches[0].contains("gone.json"),
        "{:?}",
        source.missing_patches
    );
}

#[test]
fn config_errors_identify_their_cause() {
    let config = json!({"config": "work/density.yml", "variables": {"ITERATIONS": 1}});
    let error = |config: &serde_json::Value, pod: &str| {
        let source = load(config.clone(), pod);
        source
            .and_then(|source| {
                source.templates[0][0]
                    .as_ref()
                    .unwrap()
                    .objects("run", 0, 1)
            })
            .unwrap_err()
            .message
    };
    let missing = error(&config, "a: {{.colour}}");
    assert!(
        missing.contains("pod.yml:1: .colour has no value"),
        "{missing}"
    );
    let nameless = error(&config, "apiVersion: v1\nkind: Pod");
    assert!(nameless.contains("without metadata.name"), "{nameless}");
    let undefined_variable = error(&json!({"config": "work/density.yml"}), POD);
    assert!(
        undefined_variable.contains("ITERATIONS"),
        "{undefined_variable}"
    );
    let mut set = config;
    set["set"] = json!({"jobs.7.qps": 1});
    let out_of_range = error(&set, POD);
    assert!(
        out_of_range.contains("for a list of length 2"),
        "{out_of_range}"
    );
}

#[test]
fn undefined_variable_fails_instead_of_rendering_zero() {
    let rendered = |template: &str| {
        let config = json!({"config": "work/density.yml", "variables": {"ITERATIONS": 1}});
        let source = load(config, template).unwrap();
        let template = source.templates[0][0].as_ref().unwrap();
        template.render("run", 0, 1).map_err(|error| error.message)
    };
    for text in [
        "{{.podReplica | int}}",
        "{{int .podReplica}}",
        "{{$n := .podReplica}}{{add $n 1}}",
        "{{range .names}}{{.}}{{end}}",
    ] {
        let message = rendered(text).unwrap_err();
        assert!(message.contains("has no value"), "{text}: {message}");
    }
    // kube-burner's own examples test variables that are never set.
    let conditional = "{{if not .simple}}a{{end}}{{.tag | default \"b\"}}";
    assert_eq!(rendered(conditional).unwrap(), "ab");
    assert_eq!(rendered("{{.none | int}}").unwrap(), "0");
}

/// Loads and validates a file with these jobs.
fn load_jobs(jobs: serde_json::Value) -> Result<LoadedConfig, Failure> {
    read(
        &json!({"config": "work/sub/jobs.yml"}),
        move |path| match path {
            "work/sub/jobs.yml" => Ok(json!({"jobs": jobs}).to_string()),
            "work/pod.yml" => Ok(POD.to_owned()),
            _ => Err(Failure::new("not-found", format!("there is no {path}"))),
        },
    )
}

#[test]
fn rejects_invalid_jobs_selectors_and_thresholds() {
    let pod = json!([{"objectTemplate": "../pod.yml"}]);
    let with_threshold = |condition: &str, metric: &str| {
        let threshold = json!({"conditionType": condition, "metric": metric, "threshold": "1s"});
        json!([{"name": "a", "objects": pod, "measurements": [{"name": "podLatency", "thresholds": [threshold]}]}])
    };
    for (jobs, path, expected) in [
        (
            json!([{"name": "a", "jobType": "delete", "objects": [{"kind": "Namespace"}]}]),
            "jobs[0].objects[0].labelSelector",
            "is required in a delete job",
        ),
        (
            json!([{"name": "a", "objects": pod}, {"name": "a", "objects": pod}]),
            "jobs[1].name",
            "duplicate job name",
        ),
        (
            json!([{"name": "a", "jobIteration": 5, "objects": pod}]),
            "jobs[0].jobIteration",
            "unknown key",
        ),
        (
            json!([{"name": "a", "churnCycles": 5, "objects": pod}]),
            "jobs[0].churnCycles",
            "churnConfig.cycles",
        ),
        (
            json!([{"name": "a", "jobIterations": 0, "objects": pod}]),
            "jobs[0].jobIterations",
            "greater than 0",
        ),
        (
            json!([{"name": "a", "churnConfig": {"duration": 3600}, "objects": pod}]),
            "jobs[0].churnConfig.duration",
            "has no unit",
        ),
        (
            json!([{"name": "a", "jobType": "patch", "objects": [{"kind": "Pod", "labelSelector": {"a": "b"},
                "objectTemplate": "../pod.yml", "patchType": "merge"}]}]),
            "jobs[0].objects[0].patchType",
            "application/merge-patch+json",
        ),
        (
            json!([{"name": "a", "jobType": "kubevirt", "objects": [{"kubeVirtOp": "add-volume",
                "labelSelector": {"a": "b"}}]}]),
            "jobs[0].objects[0].inputVars.volumeName",
            "is required",
        ),
        (with_threshold("Raedy", "P99"), "conditionType", "Ready"),
        (with_threshold("Ready", "p99"), "metric", "P99"),
    ] {
        let failure = load_jobs(jobs).unwrap_err();
        let key = failure.find_hint("key").unwrap_or_default();
        assert!(key.contains(path), "{key}");
        assert!(failure.message.contains(expected), "{}", failure.message);
    }
    // Unnamed jobs get a generated name, and templates may be in a parent directory.
    let source = load_jobs(json!([{"objects": pod}, {"objects": pod}])).unwrap();
    assert_ne!(source.file.jobs[0].name, source.file.jobs[1].name);
    assert!(source.templates[0][0].is_some());
    assert!(load_jobs(with_threshold("Ready", "P99")).is_ok());
}

#[test]
fn warns_that_deleting_kubernetes_jobs_deletes_their_pods() {
    let jobs = json!({"kind": "Job", "apiVersion": "batch/v1", "labelSelector": {"a": "b"}});
    let source = load_jobs(json!([{"jobType": "delete", "objects": [jobs]}])).unwrap();
    assert!(
        source.warnings[0].starts_with("deleting a Job also deletes its pods"),
        "{:?}",
        source.warnings
    );
}

/// The warning appears even if a key in the file has the same name as the variable.
#[test]
fn warns_about_unused_variable() {
    let variables = json!({"ITERATIONS": 1, "qps": 5});
    let source = load(
        json!({"config": "work/density.yml", "variables": variables}),
        POD,
    )
    .unwrap();
    let is_unused_warning =
        |warning: &String| warning.starts_with("variables that no template uses: qps");
    assert!(
        source.warnings.iter().any(is_unused_warning),
        "{:?}",
        source.warnings
    );
}

/// Renders the objects of the configuration's first template. `files` holds the name and content of each file.
fn objects(files: &'static [(&str, &str)], config: serde_json::Value) -> serde_json::Value {
    let mut config = config;
    config["config"] = json!("config.yml");
    let source = read(&config, move |path| {
        let file = files.iter().find(|(name, _)| *name == path);
        let text = file.map(|(_, text)| (*text).to_owned());
        text.ok_or_else(|| Failure::new("not-found", format!("there is no {path}")))
    });
    let source = source.unwrap();
    assert_eq!(source.warnings, [""; 0]);
    let job = source
        .file
        .jobs
        .iter()
        .position(|job| !job.objects.is_empty());
    let template = source.templates[job.unwrap()][0].as_ref().unwrap();
    template.objects("r-1", 0, 1).unwrap().into()
}

#[test]
fn templates_receive_environment_variables_and_run_id() {
    let files = &[
        (
            "config.yml",
            "jobs:\n- name: a\n  jobIterations: {{.COUNT}}\n  objects:\n  - objectTemplate: cm.yml\n    inputVars: {run: {{.UUID}}, mode: {{env \"MODE\" | default \"fast\"}}}\n",
        ),
        (
            "cm.yml",
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {run: {{.run}}, mode: {{.mode}}, home: {{env \"PLACE\"}}}\n",
        ),
    ];
    let environment = json!({"COUNT": "2", "PLACE": "here"});
    let rendered = objects(files, json!({"environment": environment}));
    assert_eq!(
        rendered[0]["data"],
        json!({"run": "r-1", "mode": "fast", "home": "here"})
    );
}

/// The host searches the files for variable names, so it cannot find a name that a template computes.
#[test]
fn warns_with_line_number_about_computed_environment_variable_name() {
    let warnings_for = |comment: &str| {
        let template = format!(
            "apiVersion: v1\nkind: ConfigMap\n{comment}\nmetadata: {{name: a}}\ndata: {{a: '{{{{env (printf \"X_%s\" .JobName)}}}}'}}\n"
        );
        let source = read(&json!({"config": "config.yml"}), move |path| match path {
            "config.yml" => {
                Ok("jobs: [{name: one, objects: [{objectTemplate: cm.yml}]}]".to_owned())
            }
            _ => Ok(template.clone()),
        });
        source.unwrap().warnings
    };
    let warnings = warnings_for("#");
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    for part in ["cm.yml:5: ", "(X_one)", "{{/* \"X_one\" */}}"] {
        assert!(warnings[0].contains(part), "{warnings:?}");
    }
    assert_eq!(warnings_for("{{/* \"X_one\" */}}"), [""; 0]);
}

#[test]
fn templates_can_read_files_and_call_function_templates() {
    let files = &[
        (
            "config.yml",
            "global: {functionTemplates: [lib/functions.tpl]}\njobs:\n- objects: [{objectTemplate: cm.yml}]\n",
        ),
        ("lib/functions.tpl", "{{define \"who\"}}world{{end}}"),
        ("key.pub", "ssh"),
        (
            "cm.yml",
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {hello: {{template \"who\"}}, key: {{ReadFile \"key.pub\" | b64enc}}}\n",
        ),
    ];
    let rendered = objects(files, json!({}));
    assert_eq!(
        rendered[0]["data"],
        json!({"hello": "world", "key": "c3No"})
    );
}

#[test]
fn resolves_template_paths_relative_to_a_parent_directory() {
    let objects =
        json!([{"objectTemplate": "all/work/sub/pod.yml"}, {"objectTemplate": "pod.yml"}]);
    let source = read(&json!({"config": "sub/jobs.yml"}), move |path| match path {
        "sub/jobs.yml" => {
            Ok(json!({"jobs": [{"qps": -1, "burst": -1, "objects": objects}]}).to_string())
        }
        "sub/pod.yml" => Ok(POD.to_owned()),
        _ => Err(Failure::new("not-found", format!("there is no {path}"))),
    });
    assert!(source.unwrap().templates[0].iter().all(Option::is_some));
}

#[test]
fn parses_yaml_values_like_go() {
    let files = &[
        (
            "config.yml",
            "global:\njobs:\n- &empty\n  name: none\n  jobIterations: 0x2\n  objects:\n- <<: *empty\n  name: 007\n  waitWhenFinished: no\n  namespaceLabels: {version: 1.10, empty: }\n  objects: [{objectTemplate: pod.yml, replicas: , inputVars: {word: yes}}]\n",
        ),
        (
            "pod.yml",
            "apiVersion: v1\nkind: Pod\nmetadata: {name: a, labels: {word: {{.word | quote}}}}\nspec: {mode: 0600, optional: yes}\n",
        ),
    ];
    let rendered = objects(files, json!({}));
    assert_eq!(rendered[0]["metadata"]["labels"]["word"], "yes");
    assert_eq!(rendered[0]["spec"], json!({"mode": 384, "optional": true}));
    let source = read(&json!({"config": "config.yml"}), move |path| {
        let file = files.iter().find(|(name, _)| *name == path);
        Ok(file.unwrap().1.to_owned())
    });
    let job = &source.unwrap().file.jobs[1];
    assert_eq!((job.name.as_str(), job.job_iterations), ("007", 2));
    assert_eq!(
        (job.wait_when_finished, job.objects[0].replicas),
        (false, 1)
    );
    assert_eq!(
        json!(job.namespace_labels),
        json!({"version": "1.10", "empty": ""})
    );
}
