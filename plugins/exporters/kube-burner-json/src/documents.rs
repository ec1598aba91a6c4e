//! Builds the documents that kube-burner indexes from the report of a `kube_burner` benchmark run.
//!
//! | document | source | file |
//! | --- | --- | --- |
//! | `jobSummary` | metrics `job_elapsed`, `job_start` and `job_problems` with the label `job`; `step_start` and `step_elapsed` for steps | `jobSummary.json` |
//! | `podLatencyQuantilesMeasurement` and similar | distributions with the labels `job` and `condition` | `<document>-<job>.json` |
//! | metrics profile documents, named after the metric | other metrics with the label `job`, averaged over the job | `<metric>.json` |
//! | `alert` | `alerts` documents with the label `job`, or else the findings | `alert.json` |
//! | `podLatencyMeasurement` and similar, one per object | documents of the same name with the label `job`, which `reportObjects` adds to the report | `<document>-<job>.json` |
//!
//! kube-burner writes latencies in whole milliseconds, except for services. This exporter also writes each latency in
//! nanoseconds: `P99` and `P99Ns`.

mod job_summaries;

use std::collections::BTreeMap;

use kperf_formats::rfc3339;
use kperf_sdk::report;
use run_result::names::metric;
use serde_json::{Value, json};

pub(crate) use self::job_summaries::failed_start;
use self::job_summaries::{add_run_failure, job_summary, split_by_step};
use crate::alerts;

/// Maps the benchmark's distribution names to kube-burner's document names.
const LATENCY_DOCUMENTS: [(&str, &str); 11] = [
    (
        metric::POD_LATENCY.as_str(),
        "podLatencyQuantilesMeasurement",
    ),
    (
        metric::VMI_LATENCY.as_str(),
        "vmiLatencyQuantilesMeasurement",
    ),
    (
        metric::VMIM_LATENCY.as_str(),
        "vmimLatencyQuantilesMeasurement",
    ),
    (
        metric::JOB_LATENCY.as_str(),
        "jobLatencyQuantilesMeasurement",
    ),
    (
        metric::PVC_LATENCY.as_str(),
        "pvcLatencyQuantilesMeasurement",
    ),
    (metric::DV_LATENCY.as_str(), "dvLatencyQuantilesMeasurement"),
    (
        metric::CUDN_LATENCY.as_str(),
        "cudnLatencyQuantilesMeasurement",
    ),
    (
        metric::NODE_LATENCY.as_str(),
        "nodeLatencyQuantilesMeasurement",
    ),
    (
        metric::NETPOL_LATENCY.as_str(),
        "netpolLatencyQuantilesMeasurement",
    ),
    (
        metric::SVC_LATENCY.as_str(),
        "svcLatencyQuantilesMeasurement",
    ),
    (
        metric::VS_LATENCY.as_str(),
        "volumeSnapshotLatencyQuantilesMeasurement",
    ),
];

/// Name of the document with a job's configuration, which is embedded in `jobSummary`.
const JOB_CONFIG: &str = "jobConfig";

/// Field that holds the ID of an `incrementalLoad` step.
const STEP_ID_FIELD: &str = "incrementalLoadUUID";

/// Metrics produced by the benchmark itself, as opposed to a user's metrics profile.
const BUILT_IN_METRICS: [&str; 13] = [
    metric::OBJECTS_WITHOUT_TIMES.as_str(),
    metric::JOB_START.as_str(),
    metric::JOB_ELAPSED.as_str(),
    metric::JOB_PROBLEMS.as_str(),
    metric::STEP_START.as_str(),
    metric::STEP_ELAPSED.as_str(),
    metric::CREATION_RATE.as_str(),
    "operations",
    metric::CHURN_CYCLES.as_str(),
    metric::CHURN_START.as_str(),
    metric::CHURN_END.as_str(),
    metric::WATCH_EVENTS.as_str(),
    metric::WATCH_RECONNECTS.as_str(),
];

/// Cluster metadata that kube-burner queries before the run, by key in the report's environment.
const CLUSTER_METADATA: [&str; 2] = ["k8sVersion", "totalNodes"];

/// Documents by file name, without the extension.
pub(crate) type Files = BTreeMap<String, Vec<Value>>;

pub(crate) fn from_report(report: &report::Report) -> Files {
    let mut files = Files::new();
    add_job_summaries(report, &mut files);
    add_profile_metrics(report, &mut files);
    restore_metric_names(report, &mut files);
    let has_jobs = !files.is_empty();
    if has_jobs {
        add_component_metrics(report, &mut files);
        add_alerts(report, &mut files);
    } else if is_audit(report) {
        add_audit_metrics(report, &mut files);
    }

    add_latency_quantiles(report, &mut files);
    add_object_documents(report, &mut files);
    remove_skipped_jobs(&mut files);
    add_cluster_metadata(report, &mut files);
    files
}

fn add_job_summaries(report: &report::Report, files: &mut Files) {
    let elapsed = report
        .metrics
        .iter()
        .filter(|metric| metric.name == metric::JOB_ELAPSED);
    for elapsed in elapsed {
        let file = files.entry("jobSummary".to_owned()).or_default();
        file.extend(split_by_step(report, elapsed, job_summary(report, elapsed)));
    }
    if let Some(summaries) = files.get_mut("jobSummary") {
        add_run_failure(report, summaries);
    }
}

fn add_profile_metrics(report: &report::Report, files: &mut Files) {
    let profile_metrics = report
        .metrics
        .iter()
        .filter(|metric| !BUILT_IN_METRICS.contains(&&*metric.name));
    for (metric, end_ns) in
        profile_metrics.filter_map(|metric| Some((metric, metric_job_end_ns(report, metric)?)))
    {
        let file = files.entry(metric.name.clone()).or_default();
        file.push(metric_document(report, metric, end_ns));
    }
}

/// Returns the end of the job that a metric belongs to, or `None` if it belongs to no job.
fn metric_job_end_ns(report: &report::Report, metric: &report::Metric) -> Option<u64> {
    job_end_ns(report, metric.labels.get("job")?)
}

/// The report of `audit` has only the results of its queries.
fn is_audit(report: &report::Report) -> bool {
    let is_network = run_result::network::main_metric(report).is_some();
    !is_network && report.phases.is_empty() && report.distributions.is_empty()
}

fn add_audit_metrics(report: &report::Report, files: &mut Files) {
    for metric in &report.metrics {
        let mut document = metric_document(report, metric, report.length_ns);
        (document["jobName"], document["labels"]) = (
            json!("kube-burner-indexing"),
            json!(BTreeMap::from_iter(series_labels(metric))),
        );
        files.entry(metric.name.clone()).or_default().push(document);
    }
}

/// Components are observed during the whole run, so their documents belong to no job.
fn add_component_metrics(report: &report::Report, files: &mut Files) {
    for metric in &report.metrics {
        if run_result::component::covers(metric) && metric_job_end_ns(report, metric).is_none() {
            let file = files.entry(metric.name.clone()).or_default();
            file.push(metric_document(report, metric, report.length_ns));
        }
    }
}

fn add_alerts(report: &report::Report, files: &mut Files) {
    for alert in alerts::from_report(report) {
        let file = files.entry("alert".to_owned()).or_default();
        file.push(json!({
            "metricName": "alert",
            "uuid": report.run_id,
            "timestamp": timestamp(report, job_end_ns(report, alert.job).unwrap_or(report.length_ns)),
            "severity": alert.severity.as_str(),
            "description": alert.description,
        }));
    }
}

fn add_latency_quantiles(report: &report::Report, files: &mut Files) {
    for distribution in &report.distributions {
        let entry = LATENCY_DOCUMENTS
            .iter()
            .find(|(name, _)| *name == distribution.name);
        let (Some((_, document)), Some(job)) = (entry, distribution.label("job")) else {
            continue;
        };
        if distribution.times.count > 0 {
            let file = files.entry(format!("{document}-{job}")).or_default();
            file.push(quantiles_document(report, document, job, distribution));
        }
    }
}

fn add_object_documents(report: &report::Report, files: &mut Files) {
    for document in report
        .documents
        .iter()
        .filter(|document| document.name != JOB_CONFIG && document.name != alerts::DOCUMENT)
    {
        let object_documents = serde_json::from_str::<Vec<Value>>(&document.text);
        if let (Some(job), Ok(mut object_documents)) =
            (document.labels.get("job"), object_documents)
        {
            if let Some(step) = step_id(report, &document.labels) {
                for object in &mut object_documents {
                    object["metadata"][STEP_ID_FIELD] = (&*step).into();
                }
            }
            let file = files.entry(format!("{}-{job}", document.name));
            file.or_default().extend(object_documents);
        }
    }
}

fn add_cluster_metadata(report: &report::Report, files: &mut Files) {
    for key in CLUSTER_METADATA {
        let Some(text) = report.environment.get(key) else {
            continue;
        };
        let value = text
            .parse::<u64>()
            .map_or_else(|_| json!(text), Value::from);
        for (name, documents) in files.iter_mut() {
            for document in documents {
                let target = match &**name {
                    "jobSummary" => document,
                    _ => &mut document["metadata"],
                };
                target[key] = value.clone();
            }
        }
    }
}

/// Removes the documents of jobs with `skipIndexing`.
fn remove_skipped_jobs(files: &mut Files) {
    let summaries = files.get("jobSummary").into_iter().flatten();
    let configs = summaries.map(|summary| &summary[JOB_CONFIG]);
    let skipped: Vec<Value> = configs
        .filter(|config| config["skipIndexing"] == true)
        .map(|config| config["name"].clone())
        .collect();
    files.retain(|_, documents| {
        documents.retain(|document| {
            !skipped.contains(&document["jobName"])
                && !skipped.contains(&document[JOB_CONFIG]["name"])
        });
        !documents.is_empty()
    });
}

/// Inserts a latency in whole milliseconds and in nanoseconds.
fn insert_latency(document: &mut Value, name: &str, ns: u64) {
    document[name] = ((ns + 500_000) / 1_000_000).into();
    document[format!("{name}Ns")] = ns.into();
}

/// Formats an offset from the start of the run as a timestamp in Go's format.
fn timestamp(report: &report::Report, offset_ns: u64) -> String {
    let unix_us = report.start_unix_us.saturating_add(offset_ns / 1000);
    rfc3339::format_nanos(u128::from(unix_us) * 1_000)
}

/// Returns the end of a job, in nanoseconds since the start of the run.
fn job_end_ns(report: &report::Report, job: &str) -> Option<u64> {
    let job_metric = |name: &str| {
        let mut metrics = report.metrics.iter().filter(|metric| metric.name == name);
        let found =
            metrics.find(|metric| metric.labels.get("job").is_some_and(|label| label == job))?;
        Some(found.value)
    };
    Some(((job_metric(metric::JOB_START)? + job_metric(metric::JOB_ELAPSED)?) * 1e9) as u64)
}

/// Restores the hyphens in the names of a metrics profile.
fn restore_metric_names(report: &report::Report, files: &mut Files) {
    let listed = report
        .documents
        .iter()
        .find(|document| document.name == "metricNames");
    let names = listed.and_then(|listed| serde_json::from_str::<Vec<String>>(&listed.text).ok());
    for name in names.unwrap_or_default() {
        if let Some(mut documents) = files.remove(&name.replace('-', "_")) {
            for document in &mut documents {
                document["metricName"] = name.as_str().into();
            }
            files.insert(name, documents);
        }
    }
}

/// kube-burner omits the name of a series.
fn series_labels(metric: &report::Metric) -> impl Iterator<Item = (&String, &String)> {
    metric.labels.iter().filter(|(key, _)| *key != "__name__")
}

fn metric_document(report: &report::Report, metric: &report::Metric, end_ns: u64) -> Value {
    let labels = series_labels(metric).filter(|(key, _)| *key != "job");
    // In the report, `job` is the kube-burner job, so the Prometheus `job` label is stored as `series_job`.
    let labels = labels.map(|(key, value)| (if key == "series_job" { "job" } else { key }, value));
    json!({
        "metricName": metric.name,
        "uuid": report.run_id,
        "timestamp": timestamp(report, end_ns),
        "jobName": metric.labels.get("job"),
        "labels": labels.collect::<BTreeMap<_, _>>(),
        "value": metric.value,
    })
}

/// Returns the step ID, if the labels identify a step.
fn step_id(report: &report::Report, labels: &report::Labels) -> Option<String> {
    let (job, iterations) = (labels.get("job")?, labels.get("iterations")?);
    Some(format!("{}-{job}-{iterations}", report.run_id))
}

/// Returns the configuration of a job, or `None` if the report has no such document, as after a merge.
fn job_config(report: &report::Report, job: &str) -> Option<Value> {
    let mut documents = report.documents.iter();
    let is_job_config = |document: &&report::Document| {
        document.name == JOB_CONFIG && document.labels.get("job").is_some_and(|name| name == job)
    };
    serde_json::from_str(&documents.find(is_job_config)?.text).ok()
}

fn quantiles_document(
    report: &report::Report,
    document: &str,
    job: &str,
    distribution: &report::Distribution,
) -> Value {
    let mut quantiles = json!({
        "metricName": document,
        "uuid": report.run_id,
        "timestamp": timestamp(report, report.length_ns),
        "jobName": job,
        "quantileName": match distribution.label("condition").unwrap_or_default() {
            "LoadBalancer" => "IPAssigned",
            condition => condition.trim_start_matches("VirtualMachineInstanceMigration"),
        },
    });
    let histogram = &distribution.times;
    let quantile = |q| histogram.quantile_ns(q).unwrap_or(0);
    for (name, ns) in [
        ("P99", quantile(0.99)),
        ("P95", quantile(0.95)),
        ("P50", quantile(0.5)),
        ("min", histogram.min_ns),
        ("max", histogram.max_ns),
        ("avg", histogram.mean_ns as u64),
    ] {
        insert_latency(&mut quantiles, name, ns);
        if distribution.name == metric::SVC_LATENCY {
            quantiles[name] = ns.into();
        }
    }
    // An incremental load has quantiles for each step.
    if let Some(iterations) = distribution.label("iterations") {
        quantiles["jobIterations"] = iterations.parse::<u64>().unwrap_or(0).into();
        quantiles["metadata"][STEP_ID_FIELD] = step_id(report, &distribution.labels).into();
    }
    quantiles
}
