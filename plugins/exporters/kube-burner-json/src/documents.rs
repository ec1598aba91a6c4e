//! Builds the documents that kube-burner indexes from the report of a `kube_burner` benchmark run.
//!
//! | document | source | file |
//! | --- | --- | --- |
//! | `jobSummary` | metrics `job_elapsed`, `job_start` and `job_problems` with the label `job`; `step_start` and `step_elapsed` for steps | `jobSummary.json` |
//! | `podLatencyQuantilesMeasurement` and similar | distributions with the labels `job` and `condition` | `<document>-<job>.json` |
//! | metrics profile documents, named after the metric | other metrics with the label `job`, averaged over the job | `<metric>.json` |
//! | `alert` | `alerts` documents with the label `job`; findings in reports of earlier releases | `alert.json` |
//! | `podLatencyMeasurement` and similar, one per object | documents of the same name with the label `job`, which `reportObjects` adds to the report | `<document>-<job>.json` |
//!
//! kube-burner writes latencies in whole milliseconds, except for services. This exporter also writes each latency in
//! nanoseconds: `P99` and `P99Ns`.

use std::collections::BTreeMap;

use kperf_formats::rfc3339;
use kperf_sdk::report::{self, Severity};
use serde_json::{Value, json};

use crate::alerts;

/// Maps the benchmark's distribution names to kube-burner's document names.
const LATENCIES: [(&str, &str); 11] = [
    ("pod_latency", "podLatencyQuantilesMeasurement"),
    ("vmi_latency", "vmiLatencyQuantilesMeasurement"),
    ("vmim_latency", "vmimLatencyQuantilesMeasurement"),
    ("job_latency", "jobLatencyQuantilesMeasurement"),
    ("pvc_latency", "pvcLatencyQuantilesMeasurement"),
    ("dv_latency", "dvLatencyQuantilesMeasurement"),
    ("cudn_latency", "cudnLatencyQuantilesMeasurement"),
    ("node_latency", "nodeLatencyQuantilesMeasurement"),
    ("netpol_latency", "netpolLatencyQuantilesMeasurement"),
    (OF_SERVICES, "svcLatencyQuantilesMeasurement"),
    ("vs_latency", "volumeSnapshotLatencyQuantilesMeasurement"),
];

/// kube-burner writes service latencies in nanoseconds and all other latencies in milliseconds.
const OF_SERVICES: &str = "svc_latency";

/// Name of the document with a job's configuration, which is embedded in `jobSummary`.
const CONFIG: &str = "jobConfig";

/// Field that holds the ID of an `incrementalLoad` step.
const STEP: &str = "incrementalLoadUUID";

/// Metrics produced by the benchmark itself, as opposed to a user's metrics profile.
const OWN: [&str; 13] = [
    "objects_without_times",
    "job_start",
    "job_elapsed",
    "job_problems",
    "step_start",
    "step_elapsed",
    "creation_rate",
    "operations",
    "churn_cycles",
    "churn_start",
    "churn_end",
    "watch_events",
    "watch_reconnects",
];

/// Cluster metadata that kube-burner queries before the run, by key in the report's environment.
const OF_CLUSTER: [&str; 2] = ["k8sVersion", "totalNodes"];

/// Maps pod milestones to field names in a pod's document.
const OF_PODS: [(&str, &str); 6] = [
    ("PodScheduled", "schedulingLatency"),
    ("PodReadyToStartContainers", "readyToStartContainersLatency"),
    ("Initialized", "initializedLatency"),
    ("ContainersReady", "containersReadyLatency"),
    ("Ready", "podReadyLatency"),
    ("ContainersStarted", "containersStartedLatency"),
];

/// Documents by file name, without the extension.
pub(crate) type Files = BTreeMap<String, Vec<Value>>;

pub(crate) fn of(whole: &report::Report) -> Files {
    let mut files = Files::new();
    let elapsed = whole.metrics.iter().filter(|one| one.name == "job_elapsed");
    for elapsed in elapsed {
        let file = files.entry("jobSummary".to_owned()).or_default();
        file.extend(with_steps(whole, elapsed, job_summary(whole, elapsed)));
    }
    let of_profiles = whole
        .metrics
        .iter()
        .filter(|one| !OWN.contains(&&*one.name));
    let end_of = |one: &report::Metric| end_of_job(whole, one.labels.get("job")?);
    for (one, end_ns) in of_profiles.filter_map(|one| Some((one, end_of(one)?))) {
        let file = files.entry(one.name.clone()).or_default();
        file.push(metric(whole, one, end_ns));
    }
    let has_jobs = !files.is_empty();
    for alert in alerts::from_report(whole).into_iter().filter(|_| has_jobs) {
        let file = files.entry("alert".to_owned()).or_default();
        file.push(json!({
            "metricName": "alert",
            "uuid": whole.run_id,
            "timestamp": at(whole, end_of_job(whole, alert.job).unwrap_or(whole.length_ns)),
            "severity": alert.severity.as_str(),
            "description": alert.description,
        }));
    }
    for one in &whole.distributions {
        let known = LATENCIES.iter().find(|(name, _)| *name == one.name);
        let (Some((_, document)), Some(job)) = (known, one.label("job")) else {
            continue;
        };
        if one.times.count > 0 {
            let file = files.entry(format!("{document}-{job}")).or_default();
            file.push(quantiles(whole, document, job, one));
        }
    }
    for document in whole
        .documents
        .iter()
        .filter(|one| one.name != CONFIG && one.name != alerts::DOCUMENT)
    {
        let of_objects = serde_json::from_str::<Vec<Value>>(&document.text);
        if let (Some(job), Ok(mut of_objects)) = (document.labels.get("job"), of_objects) {
            if let Some(step) = step_id(whole, &document.labels) {
                for one in &mut of_objects {
                    one["metadata"][STEP] = (&*step).into();
                }
            }
            let file = files.entry(format!("{}-{job}", document.name));
            file.or_default().extend(of_objects);
        }
    }
    // Reports of the first release have no documents, so build them from the object tables.
    let tables = whole.objects.iter().filter(|_| whole.documents.is_empty());
    for table in tables {
        if let Some(job) = table.name.strip_prefix("podLatency of ") {
            let pods = (0..table.names.len()).filter_map(|row| pod(whole, job, table, row));
            let file = files.entry(format!("podLatencyMeasurement-{job}"));
            file.or_default().extend(pods);
        }
    }
    leave_out_skipped(&mut files);
    for fact in OF_CLUSTER {
        let Some(text) = whole.environment.get(fact) else {
            continue;
        };
        let value = text
            .parse::<u64>()
            .map_or_else(|_| json!(text), Value::from);
        for (name, documents) in &mut files {
            for document in documents {
                let place = match &**name {
                    "jobSummary" => document,
                    _ => &mut document["metadata"],
                };
                place[fact] = value.clone();
            }
        }
    }
    files
}

/// Removes the documents of jobs with `skipIndexing`.
fn leave_out_skipped(files: &mut Files) {
    let summaries = files.get("jobSummary").into_iter().flatten();
    let configs = summaries.map(|summary| &summary[CONFIG]);
    let skipped = configs.filter(|config| config["skipIndexing"] == true);
    let skipped: Vec<Value> = skipped.map(|config| config["name"].clone()).collect();
    files.retain(|_, documents| {
        documents.retain(|one| {
            !skipped.contains(&one["jobName"]) && !skipped.contains(&one[CONFIG]["name"])
        });
        !documents.is_empty()
    });
}

/// Builds the document for a pod. Returns `None` if its creation was not observed.
fn pod(
    whole: &report::Report,
    job: &str,
    table: &report::ObjectTable,
    row: usize,
) -> Option<Value> {
    let received_ns = |name: &str| {
        let mut milestones = table.milestones.iter();
        let found = milestones.find(|milestone| milestone.name == name)?;
        found.received_ns.get(row).copied().filter(|ns| *ns > 0)
    };
    let created_ns = received_ns("created")?;
    let mut document = json!({
        "metricName": "podLatencyMeasurement",
        "uuid": whole.run_id,
        "timestamp": at(whole, created_ns),
        "jobName": job,
        "namespace": table.namespaces.get(row),
        "podName": table.names.get(row),
    });
    for (milestone, name) in OF_PODS {
        // A milestone observed in the same event as the creation has no measurable latency.
        if let Some(reached_ns) = received_ns(milestone).filter(|ns| *ns != created_ns) {
            put(&mut document, name, reached_ns.saturating_sub(created_ns));
        }
    }
    Some(document)
}

/// Inserts a latency in whole milliseconds and in nanoseconds.
fn put(document: &mut Value, name: &str, ns: u64) {
    document[name] = ((ns + 500_000) / 1_000_000).into();
    document[format!("{name}Ns")] = ns.into();
}

/// Formats an offset from the start of the run as a timestamp in Go's format.
fn at(whole: &report::Report, after_ns: u64) -> String {
    let unix_us = whole.start_unix_us.saturating_add(after_ns / 1000);
    rfc3339::text(u128::from(unix_us) * 1_000)
}

/// Returns the end of a job, in nanoseconds since the start of the run.
fn end_of_job(whole: &report::Report, job: &str) -> Option<u64> {
    let of_job = |name: &str| {
        let mut metrics = whole.metrics.iter().filter(|known| known.name == name);
        let found = metrics.find(|known| known.labels.get("job").is_some_and(|own| own == job))?;
        Some(found.value)
    };
    Some(((of_job("job_start")? + of_job("job_elapsed")?) * 1e9) as u64)
}

fn metric(whole: &report::Report, one: &report::Metric, end_ns: u64) -> Value {
    let labels = one.labels.iter().filter(|(key, _)| *key != "job");
    // In the report, `job` is the kube-burner job, so the Prometheus `job` label is stored as `series_job`.
    let labels = labels.map(|(key, value)| (if key == "series_job" { "job" } else { key }, value));
    json!({
        "metricName": one.name,
        "uuid": whole.run_id,
        "timestamp": at(whole, end_ns),
        "jobName": one.labels.get("job"),
        "labels": labels.collect::<BTreeMap<_, _>>(),
        "value": one.value,
    })
}

fn job_summary(whole: &report::Report, elapsed: &report::Metric) -> Value {
    let of_same = |name: &str| {
        let mut metrics = whole.metrics.iter();
        let found = metrics.find(|one| one.name == name && one.labels == elapsed.labels);
        found.map_or(0.0, |one| one.value)
    };
    let label = |name: &str| elapsed.labels.get(name).map_or("", String::as_str);
    let number = |name: &str| label(name).parse::<f64>().unwrap_or(0.0);
    let (start, problems) = (of_same("job_start"), of_same("job_problems"));
    let ns = |seconds: f64| (seconds * 1e9) as u64;
    let mut summary = json!({
        "metricName": "jobSummary",
        "uuid": whole.run_id,
        "timestamp": at(whole, ns(start)),
        "endTimestamp": at(whole, ns(start + elapsed.value)),
        "elapsedTime": elapsed.value,
        "passed": problems <= 0.0,
        "version": format!("kperf-host {}", whole.host_version),
        "jobConfig": config(whole, label("job")).unwrap_or_else(|| json!({
            "name": label("job"),
            "jobType": label("type"),
            "jobIterations": number("iterations") as u64,
            "qps": number("qps"),
            "burst": number("burst") as u64,
        })),
    });
    let errors: Vec<String> = alerts::from_report(whole)
        .into_iter()
        .filter(|alert| alert.job == label("job") && alert.severity == Severity::Error)
        .map(|alert| alert.description)
        .collect();
    if !errors.is_empty() {
        summary["passed"] = false.into();
        summary["executionErrors"] = errors.join(", ").into();
    }
    for (metric, name) in [
        ("churn_start", "churnStartTimestamp"),
        ("churn_end", "churnEndTimestamp"),
    ] {
        let mut metrics = whole.metrics.iter().filter(|one| one.name == metric);
        if let Some(moment) = metrics.find(|one| one.labels.get("job") == elapsed.labels.get("job"))
        {
            summary[name] = at(whole, ns(moment.value)).into();
        }
    }
    summary
}

/// Splits the summary of an incremental job into a document per step, plus documents for the periods before the first
/// step and after the last.
fn with_steps(whole: &report::Report, elapsed: &report::Metric, summary: Value) -> Vec<Value> {
    let of_job = |name: &'static str| {
        let metrics = whole.metrics.iter().filter(move |one| one.name == name);
        metrics.filter(|one| one.labels.get("job") == elapsed.labels.get("job"))
    };
    let during = |start: f64, end: f64| {
        let mut part = summary.clone();
        part["timestamp"] = at(whole, (start * 1e9) as u64).into();
        part["endTimestamp"] = at(whole, (end * 1e9) as u64).into();
        part["elapsedTime"] = (end - start).into();
        part
    };
    let start = of_job("job_start").next().map_or(0.0, |one| one.value);
    let (mut parts, mut last_end) = (Vec::new(), start);
    for (step, length) in of_job("step_start").zip(of_job("step_elapsed")) {
        if parts.is_empty() {
            parts.push(during(start, step.value));
        }
        last_end = step.value + length.value;
        let mut part = during(step.value, last_end);
        part[STEP] = step_id(whole, &step.labels).into();
        let iterations = step.labels.get("iterations");
        let iterations = iterations.and_then(|text| text.parse::<u64>().ok());
        part["jobConfig"]["jobIterations"] = iterations.into();
        parts.push(part);
    }
    if parts.is_empty() {
        return vec![summary];
    }
    parts.push(during(last_end, start + elapsed.value));
    parts
}

/// Returns the step ID, if the labels identify a step.
fn step_id(whole: &report::Report, labels: &report::Labels) -> Option<String> {
    let (job, iterations) = (labels.get("job")?, labels.get("iterations")?);
    Some(format!("{}-{job}-{iterations}", whole.run_id))
}

/// Returns the configuration of a job, or `None` for reports of the first release.
fn config(whole: &report::Report, job: &str) -> Option<Value> {
    let mut documents = whole.documents.iter();
    let is_own = |one: &&report::Document| {
        one.name == CONFIG && one.labels.get("job").is_some_and(|name| name == job)
    };
    serde_json::from_str(&documents.find(is_own)?.text).ok()
}

fn quantiles(
    whole: &report::Report,
    document: &str,
    job: &str,
    one: &report::Distribution,
) -> Value {
    let mut quantiles = json!({
        "metricName": document,
        "uuid": whole.run_id,
        "timestamp": at(whole, whole.length_ns),
        "jobName": job,
        "quantileName": match one.label("condition").unwrap_or_default() {
            "LoadBalancer" => "IPAssigned",
            condition => condition.trim_start_matches("VirtualMachineInstanceMigration"),
        },
    });
    let times = &one.times;
    let quantile = |q| times.quantile_ns(q).unwrap_or(0);
    for (name, ns) in [
        ("P99", quantile(0.99)),
        ("P95", quantile(0.95)),
        ("P50", quantile(0.5)),
        ("min", times.min_ns),
        ("max", times.max_ns),
        ("avg", times.mean_ns as u64),
    ] {
        put(&mut quantiles, name, ns);
        if one.name == OF_SERVICES {
            quantiles[name] = ns.into();
        }
    }
    // An incremental load has quantiles for each step.
    if let Some(iterations) = one.label("iterations") {
        quantiles["jobIterations"] = iterations.parse::<u64>().unwrap_or(0).into();
        quantiles["metadata"][STEP] = step_id(whole, &one.labels).into();
    }
    quantiles
}
