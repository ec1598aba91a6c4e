//! The `incident` benchmark: measures the impact of an incident on other clients of an API server, and finds the cause.
//!
//! ```text
//! config (keys and variables) → preflight → set-up (by the host) → timeline (measured loads throughout, the incident in the middle)
//! → load_result (impact, recovery and diagnosis of each load) → run_result (the conclusion)
//! ```
//!
//! The input is a [`Config`]. The output is three phases for each measured load, one phase for each load of the incident,
//! and the following metrics. Per-load metrics have a `load` label.
//!
//! | metric | unit | meaning |
//! | --- | --- | --- |
//! | `incident_begin`, `incident_end` | seconds | time since the start of the run |
//! | `incident_degraded` | count | 1 if the load was degraded, otherwise 0 |
//! | `impact_…` | | p50, p99, error ratio, requests never sent and longest gap of each period; label `phase` |
//! | `added_latency`, `baseline_latency`, `latency_cause` | | the breakdown; see `run.report-diagnosis` |
//! | `incident_slowdown` | times | median latency during the incident, as a multiple of the baseline |
//! | `incident_recovery` | seconds | time from the end of the incident until the load returned to its baseline |
//! | `latency_threshold` | seconds | the limit of a measured load's latency threshold; labels `load` and `expression` |

mod config;
mod dry_run_preview;
mod load_kinds;
mod load_result;
mod load_thresholds;
mod load_variables;
mod names;
mod objects_config;
mod period_boundary;
mod preflight;
mod provision_objects;
mod recovery;
mod run_result;
mod slow_webhooks;
mod timeline;

use kperf_sdk::benchmark::prelude::*;

use config::{Config, DisruptionKind, Incident};

use crate::names::code;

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
        let mut incident = Incident::from_config(&config, &context)?;
        for disruption in &mut incident.disruptions {
            if let DisruptionKind::Objects(objects) = &mut disruption.kind {
                objects.set_default_namespace(&incident.namespace);
            }
        }
        run::describe(&incident.title);
        preflight::check(&incident, context.dry_run)?;
        dry_run_preview::declare(&incident, context.dry_run);
        if context.dry_run {
            for line in describe_plan(&incident) {
                findings::info(code::DRY_RUN, &line);
            }
            return Ok(Verdict::passed("nothing was created"));
        }
        incident.loads.iter().for_each(load_thresholds::announce);
        run::start_setup();
        run::apply_setup()?;
        let webhooks =
            slow_webhooks::register(&incident.disruptions, &incident.namespace, &context.run_id)?;
        let timeline = timeline::run(&incident, &webhooks)?;
        run_result::conclude(&incident, &timeline)
    }
}

kperf_sdk::export_benchmark!(IncidentBenchmark);

/// Describes the planned steps for a dry run, one per line.
fn describe_plan(incident: &Incident) -> Vec<String> {
    let periods = incident.periods;
    let mut lines = Vec::new();
    for load in &incident.loads {
        lines.push(format!(
            "{}: a measured load, sent for {} s before, {} s during and {} s after the incident",
            load.name, periods.before, periods.during, periods.after
        ));
    }
    for disruption in &incident.disruptions {
        lines.push(match &disruption.kind {
            DisruptionKind::Load(_) => {
                format!(
                    "{}: a disruptive load, sent for up to {} s",
                    disruption.name, periods.during
                )
            }
            DisruptionKind::Objects(objects) => {
                let count = objects.count(periods.during);
                format!(
                    "{}: {count} × {}, deleted at the end of the incident",
                    disruption.name,
                    kind(&objects.manifest)
                )
            }
            DisruptionKind::Webhook(webhook) => {
                let resources: Vec<&str> = webhook
                    .resources
                    .iter()
                    .chain(&webhook.converts)
                    .map(String::as_str)
                    .collect();
                format!(
                    "{}: a webhook for {} with a delay of {} ms",
                    disruption.name,
                    resources.join(", "),
                    webhook.delay_ms
                )
            }
            DisruptionKind::Command(command) => {
                format!("{}: runs {}", disruption.name, command.join(" "))
            }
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
