//! The benchmark `incident`: who suffers when something happens to an API server, how much, and because of what?
//!
//! ```text
//! file (keys and variables) → preflight → scene (objects) → course (quiet loads all the time, the incident in the middle)
//! → suffering (before, during and after compared) → answer (with the cause)
//! ```
//!
//! Input: a [`Config`]. Output: three phases for each quiet load, one for each load of the incident, and these metrics, with the
//! load as a label where they are about one:
//!
//! | metric | unit | meaning |
//! | --- | --- | --- |
//! | `incident_begin`, `incident_end` | seconds | from the start of the run |
//! | `incident_slowdown` | times | the median time during the incident, as a multiple of that before |
//! | `incident_recovery` | seconds | from the end of the incident until the load was as before |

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
        // Files may name objects of any kind, and users in whose names loads are sent.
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
                    "objects[{at}]: {} could not be created: {why}",
                    created.failed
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

/// What would be done, a line each.
fn plan(incident: &Incident) -> Vec<String> {
    let times = incident.times;
    let mut lines = Vec::new();
    for objects in &incident.objects {
        lines.push(format!(
            "{} × {} before",
            objects.count(0),
            kind(&objects.manifest)
        ));
    }
    for load in &incident.quiet {
        lines.push(format!(
            "{} all the time, for {} s before, {} s during and {} s after the incident",
            load.name, times.before, times.during, times.after
        ));
    }
    for one in &incident.happens {
        lines.push(match &one.what {
            What::Load(_) => format!("{}: a load for {} s", one.name, times.during),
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
                    "{}: a webhook for {} takes {} ms",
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
