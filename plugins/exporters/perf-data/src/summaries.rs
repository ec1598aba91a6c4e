//! Groups the contents of a report into named summaries.
//!
//! A distribution with the label `measurement` comes from the ClusterLoader2 measurement with that identifier. It goes
//! into a summary with ClusterLoader2's name, `<method>_<identifier>`, where `method` is also a label and defaults to
//! PodStartupLatency. Documents are summaries that the benchmark wrote itself. Everything else goes into one summary
//! named after the benchmark.

use std::collections::BTreeMap;

use kperf_formats::gzip_base64;
use kperf_sdk::Failure;

use kperf_sdk::report;
use run_result::names::metric;

use crate::format::{DataItem, PerfData};

pub(crate) enum SummaryData {
    Latencies(PerfData),
    /// A document from the benchmark, written unchanged.
    Document(String),
    /// A document from the benchmark that is compressed with gzip and encoded in base64. It is unpacked when written.
    Packed(String),
}

pub(crate) struct Summary {
    /// ClusterLoader2's `SummaryName`.
    pub(crate) name: String,
    /// Name of the test, which becomes part of the file name.
    pub(crate) test: String,
    pub(crate) data: SummaryData,
}

/// Order of the items in a summary. ClusterLoader2's order is random; this order is taken from the runs used for
/// comparison.
const ITEM_ORDER: [&str; 5] = [
    metric::RUN_TO_WATCH.as_str(),
    metric::SCHEDULE_TO_WATCH.as_str(),
    metric::POD_STARTUP.as_str(),
    metric::CREATE_TO_SCHEDULE.as_str(),
    metric::SCHEDULE_TO_RUN.as_str(),
];

/// Returns the summaries of a report, starting with ClusterLoader2's in measurement order.
pub(crate) fn from_report(report: &report::Report) -> Result<Vec<Summary>, Failure> {
    let (measurements, others): (Vec<_>, Vec<_>) = report
        .distributions
        .iter()
        .partition(|distribution| distribution.label("measurement").is_some());
    let mut summaries: Vec<Summary> = Vec::new();
    for group in group_by_measurement(measurements) {
        summaries.extend(measurement_summary(report, group)?);
    }
    // Job configurations, profiles and alerts belong to kube-burner's output and are not summaries.
    // The other documents describe the report itself.
    let documents = report.documents.iter().filter(|document| {
        !matches!(
            &*document.name,
            "jobConfig"
                | "pprof"
                | "kube-burner-alerts"
                | "comparison"
                | "whole-seconds"
                | kperf_formats::finding_subjects::DOCUMENT
                | kperf_formats::missing_samples::DOCUMENT
                | run_result::THRESHOLD_CODE_DOCUMENT
        ) && !run_result::is_host_document(document)
            && run_result::time_series::Timeline::from_document(document).is_none()
    });
    summaries.extend(documents.map(|document| Summary {
        name: document.name.clone(),
        test: match document.labels.get("test") {
            Some(test) if !test.is_empty() => test.clone(),
            _ => test_name(report, &[]),
        },
        data: match document.labels.get(gzip_base64::LABEL) {
            Some(encoding) if encoding == gzip_base64::ENCODING => {
                SummaryData::Packed(document.text.clone())
            }
            _ => SummaryData::Document(document.text.clone()),
        },
    }));
    let items = if report.distributions.is_empty() {
        series_items(&report.series)?
    } else {
        distribution_items(&others)?
    };
    if !items.is_empty() {
        summaries.push(Summary {
            name: benchmark_name(report),
            test: test_name(report, &others),
            data: SummaryData::Latencies(PerfData::new(items)),
        });
    }
    Ok(summaries)
}

/// Groups distributions by measurement, pod set, test and milestone definition.
fn group_by_measurement(
    distributions: Vec<&report::Distribution>,
) -> Vec<Vec<&report::Distribution>> {
    let key = |distribution: &report::Distribution| {
        ["method", "measurement", "set", "test", "definition"]
            .map(|label| distribution.label(label).unwrap_or_default().to_owned())
    };
    let mut groups: Vec<Vec<&report::Distribution>> = Vec::new();
    for distribution in distributions {
        let group_key = key(distribution);
        let existing = groups
            .iter_mut()
            .find(|group| group.first().is_some_and(|first| key(first) == group_key));
        match existing {
            Some(group) => group.push(distribution),
            None => groups.push(vec![distribution]),
        }
    }
    groups
}

fn measurement_summary(
    report: &report::Report,
    mut group: Vec<&report::Distribution>,
) -> Result<Option<Summary>, Failure> {
    let test = test_name(report, &group);
    let Some(first) = group.first() else {
        return Ok(None);
    };
    let name = format!(
        "{}{}_{}",
        first.label("set").unwrap_or_default(),
        first.label("method").unwrap_or("PodStartupLatency"),
        first.label("measurement").unwrap_or_default()
    );
    // The sort is stable, so items that are not in `ITEM_ORDER` come last in their original order.
    group.sort_by_key(|distribution| {
        let position = ITEM_ORDER
            .iter()
            .position(|name| *name == distribution.name);
        position.unwrap_or(ITEM_ORDER.len())
    });
    let items = group
        .iter()
        .map(|distribution| DataItem::new(&distribution.name, BTreeMap::new(), &distribution.times))
        .collect::<Result<_, _>>()?;
    Ok(Some(Summary {
        name,
        test,
        data: SummaryData::Latencies(PerfData::new(items)),
    }))
}

/// Omits distributions without samples, for which ClusterLoader2 would write a latency of 0.
fn distribution_items(distributions: &[&report::Distribution]) -> Result<Vec<DataItem>, Failure> {
    distributions
        .iter()
        .filter(|distribution| distribution.times.count > 0)
        .map(|distribution| {
            DataItem::new(
                &distribution.name,
                distribution.labels.clone(),
                &distribution.times,
            )
        })
        .collect()
}

/// Uses response times, the appropriate latency to report for a load test.
fn series_items(series: &[report::Series]) -> Result<Vec<DataItem>, Failure> {
    series
        .iter()
        .filter(|series| series.response_time.count > 0)
        .map(|series| DataItem::new(&series.name, series.labels.clone(), &series.response_time))
        .collect()
}

fn benchmark_name(report: &report::Report) -> String {
    let benchmark = report
        .plugins
        .iter()
        .find(|plugin| plugin.world == "benchmark");
    benchmark.map_or_else(|| "GenericLatency".to_owned(), |plugin| plugin.name.clone())
}

/// Returns the test name from the distributions or the run's labels, falling back to the run ID.
fn test_name(report: &report::Report, group: &[&report::Distribution]) -> String {
    let group_test = group
        .iter()
        .find_map(|distribution| distribution.label("test"));
    group_test
        .filter(|name| !name.is_empty())
        .or_else(|| report.label("test"))
        .unwrap_or(&report.run_id)
        .to_owned()
}
