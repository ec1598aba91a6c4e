//! The `incident` benchmark: measures the impact of an incident on other clients of an API server, and finds the cause.
//!
//! ```text
//! config (keys and variables) → preflight → provision (objects) → timeline (quiet loads throughout, the incident in the middle)
//! → impact (compares before, during and after) → conclusion (with the cause)
//! ```
//!
//! The input is a [`Config`]. The output is three phases for each quiet load, one phase for each load of the incident,
//! and the following metrics. Per-load metrics have a `load` label.
//!
//! | metric | unit | meaning |
//! | --- | --- | --- |
//! | `incident_begin`, `incident_end` | seconds | time since the start of the run |
//! | `incident_slowdown` | times | median latency during the incident, as a multiple of the baseline |
//! | `incident_recovery` | seconds | time from the end of the incident until the load returned to its baseline |

mod answer;
mod course;
mod file;
mod objects;
mod preflight;
mod preview;
mod scene;
mod suffering;
mod variables;
mod webhook;

use kperf_sdk::benchmark::prelude::*;

use file::{Config, Incident, What};

struct IncidentBenchmark;

impl Benchmark for IncidentBenchmark {
    type Config = Config;

    fn wanted_grants() -> Vec<String> {
        // An incident file may create objects of any kind and send loads as any user.
        let grants = [
            "*:*.*",
            "*:*.rbac.authorization.k8s.io",
            "impersonate:users",
        ];
        grants.map(str::to_owned).to_vec()
    }

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        let incident = Incident::read(&config, &context)?;
        run::describe(&incident.title);
        preflight::check(&incident, context.dry_run)?;
        if context.dry_run {
            preview::declare(&incident);
            for line in plan(&incident) {
                findings::info("dry-run", &line);
            }
            return Ok(Verdict::passed("nothing was created"));
        }
        cluster::create_namespace(&incident.namespace, &[])?;
        let mut defines = false;
        for (at, objects) in incident.objects.iter().enumerate() {
            if defines {
                scene::wait_served(&objects.manifest)?;
            }
            defines |= kind(&objects.manifest) == "CustomResourceDefinition";
            let created = scene::create(&format!("objects {}", at + 1), objects, objects.count(0))?;
            if created.failed > 0 {
                let why = created.messages.first().map_or("", String::as_str);
                let message = format!(
                    "objects[{at}]: cannot create {}: {why}",
                    kperf_text::count(created.failed, "object")
                );
                return Err(Failure::new("objects", message));
            }
        }
        let webhooks = webhook::register(&incident.happens, &incident.namespace)?;
        let course = course::run(&incident, &webhooks)?;
        answer::give(&incident, &course)
    }
}

kperf_sdk::export_benchmark!(IncidentBenchmark);

/// Describes the planned steps for a dry run, one per line.
fn plan(incident: &Incident) -> Vec<String> {
    let times = incident.times;
    let mut lines = Vec::new();
    for objects in &incident.objects {
        lines.push(format!(
            "{} × {}, created before the incident",
            objects.count(0),
            kind(&objects.manifest)
        ));
    }
    for load in &incident.quiet {
        lines.push(format!(
            "{}: a quiet load, sent for {} s before, {} s during and {} s after the incident",
            load.name, times.before, times.during, times.after
        ));
    }
    for one in &incident.happens {
        lines.push(match &one.what {
            What::Load(_) => format!("{}: a load, sent for {} s", one.name, times.during),
            What::Objects(objects) => {
                let count = objects.count(times.during);
                format!(
                    "{}: {count} × {}, deleted at the end of the incident",
                    one.name,
                    kind(&objects.manifest)
                )
            }
            What::Webhook(slow) => {
                let asked = slow.resources.iter().chain(&slow.converts);
                let asked: Vec<&str> = asked.map(String::as_str).collect();
                format!(
                    "{}: a webhook for {} with a delay of {} ms",
                    one.name,
                    asked.join(", "),
                    slow.delay_ms
                )
            }
            What::Command(command) => format!("{}: runs {}", one.name, command.join(" ")),
        });
    }
    lines
}

fn kind(manifest: &Value) -> &str {
    manifest
        .get("kind")
        .and_then(Value::as_str)
        .unwrap_or("object")
}
