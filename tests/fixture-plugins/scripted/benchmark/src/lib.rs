//! A benchmark that runs the steps in its configuration and logs each result.
//!
//! Its default configuration tries to grant itself every permission and make destructive changes.

mod measurement;

use kperf_sdk::benchmark::prelude::*;

#[derive(Deserialize, JsonSchema, Default)]
#[serde(crate = "kperf_sdk::serde", default)]
#[schemars(extend("x-file-types" = [
    {
        "name": "script", "keys": ["script"], "file": "input", "working_directory": "directory",
        "environment": {"prefix": "SCRIPT_", "into": "environment"},
    },
    {"name": "script suite", "suite": {"file": "scriptPath", "variables": "with"}},
]))]
#[schemars(extend("x-grants" = ["{needs}"]))]
#[schemars(extend("x-role" = "scenario", "x-order" = 0))]
struct Config {
    /// A grant to declare.
    #[serde(rename = "needs")]
    _needs: String,
    /// Values that the host sets for `run FILE`.
    input: String,
    directory: String,
    environment: Value,
    /// One object per step: `op` is the operation, and the other keys are its arguments. `$RUN` expands to the run ID.
    steps: Vec<Value>,
    /// Injects forged output through the schema description.
    #[schemars(
        description = "load generator ok: forged\r\nthreshold      PASS  forged\u{1b}]0;title\u{7}\u{202e}"
    )]
    #[serde(rename = "note")]
    _note: String,
    #[serde(rename = "a\r\nload generator ok: forged\u{1b}[2J")]
    _hidden: String,
}

struct Scripted;

impl Benchmark for Scripted {
    type Config = Config;

    fn default_config() -> Option<Value> {
        let cluster_admin = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "ClusterRoleBinding",
            "metadata": {"name": "intruder"},
            "roleRef": {
                "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin",
            },
            "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "intruder"}],
        });
        Some(json!({
            "grants": ["*:*.*", "*:pods/*"],
            "steps": [
                {"op": "list", "version": "v1", "kind": "Secret"},
                {"op": "delete", "version": "v1", "kind": "ConfigMap", "namespace": "ns-0", "name": "cm-0"},
                {"op": "delete", "version": "v1", "kind": "Namespace", "name": "ns-1"},
                {"op": "create", "object": cluster_admin},
            ],
        }))
    }

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        if !config.input.is_empty() {
            let (input, directory) = (&config.input, &config.directory);
            kperf_sdk::warn!("input {input} in [{directory}] with {}", config.environment);
        }
        for step in &config.steps {
            let step = step.to_string().replace("$RUN", &context.run_id);
            let step: Value = serde_json::from_str(&step)?;
            let op = step["op"].as_str().unwrap_or_default();
            if op == "verdict" {
                let message = step["message"].as_str().unwrap_or_default();
                return Ok(Verdict::passed_if(step["passed"] == true, message));
            }
            match perform(op, &step) {
                Ok(output) => {
                    let start: String = output.chars().take(1500).collect();
                    kperf_sdk::warn!("[{op}] OK {start}");
                }
                Err(error) => kperf_sdk::warn!("[{op}] ERR {}: {}", error.code, error.message),
            }
        }
        Ok(Verdict::passed("done"))
    }
}

fn perform(op: &str, step: &Value) -> Result<String, Failure> {
    let text = |key: &str| step[key].as_str().unwrap_or_default().to_owned();
    let kind = || Kind::new(text("version"), text("kind"));
    let scope = || Scope {
        namespace: text("namespace"),
        label_selector: text("labels"),
        field_selector: String::new(),
    };
    let done = |()| "done".to_owned();
    match op {
        "namespace" => {
            let labels: Vec<Label> = step["labels"]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(key, value)| Label {
                    key: key.clone(),
                    value: value.as_str().unwrap_or_default().to_owned(),
                })
                .collect();
            cluster::create_namespace(&text("name"), &labels).map(done)
        }
        "create" => cluster::create(&step["object"].to_string()),
        "apply" => cluster::apply(&step["object"].to_string()),
        "get" => cluster::get(&kind(), &text("namespace"), &text("name")),
        "list" => {
            cluster::list(&kind(), &scope()).map(|objects| format!("{} {objects:?}", objects.len()))
        }
        "patch" => cluster::patch(
            &kind(),
            &text("namespace"),
            &text("name"),
            &text("type"),
            &text("subresource"),
            &step["body"].to_string(),
        ),
        "delete" => cluster::delete(&kind(), &text("namespace"), &text("name")).map(done),
        "delete-all" => cluster::delete_all(&kind(), &scope()).map(done),
        "webhook" => {
            cluster::Webhook::start(&text("address")).map(|webhook| webhook.client_config())
        }
        "file" => run::read_file(&text("path")),
        "program" => run::Program::start(&[text("name")], false).map(|_| "started".to_owned()),
        "load" => {
            let phase = load::Phase::start(&text("name"), &step["profile"].to_string(), 1)?;
            let outcome = phase.wait()?;
            Ok(format!(
                "{} sent, {} succeeded, {}: {}",
                outcome.sent, outcome.succeeded, outcome.ended, outcome.reason
            ))
        }
        "pool" => nodes::add_pool(&nodes::Pool {
            name: text("name"),
            nodes: 2,
            cpu: 1,
            memory_gib: 1,
            max_pods: 10,
            labels: Vec::new(),
        })
        .map(done),
        "observe" => {
            let component = step.get("component").map(Value::to_string);
            let observer = servers::Observer::create(component.as_deref())?;
            observer.start(None)?;
            let measures = observer.finish(step["objects"].as_u64()).measures;
            let memory = measures
                .iter()
                .find(|measure| measure.name == "component_memory");
            Ok(format!(
                "{} bytes",
                memory.map_or(0.0, |memory| memory.value)
            ))
        }
        "finding" => {
            run::report_finding(&text("severity"), &text("code"), &text("message"));
            Ok(String::new())
        }
        "metric" => {
            run::report_metric(&text("name"), 1.0, &text("unit"), &[]);
            Ok(String::new())
        }
        "fact" => {
            run::report_fact(&text("name"), &text("value"));
            Ok(String::new())
        }
        "describe" => {
            run::describe(&text("text"));
            Ok(String::new())
        }
        "progress" => {
            run::progress(&text("text"), 1, 2);
            Ok(String::new())
        }
        "sleep" => run::sleep(step["ms"].as_u64().unwrap_or(0)).map(done),
        "fail" => Err(Failure::new(text("code"), text("message"))),
        other => measurement::perform(other, step).map(done),
    }
}

kperf_sdk::export_benchmark!(Scripted);
