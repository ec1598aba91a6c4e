//! Groups the contents of a report into named summaries.
//!
//! A distribution with the label `measurement` comes from the ClusterLoader2 measurement with that identifier. It goes
//! into a summary with ClusterLoader2's name, `<method>_<identifier>`, where `method` is also a label and defaults to
//! PodStartupLatency. Documents are summaries that the benchmark wrote itself. Everything else goes into one summary
//! named after the benchmark.

use std::collections::BTreeMap;

use kperf_formats::packed;
use kperf_sdk::Failure;

use kperf_sdk::report;

use crate::perf_data::{DataItem, PerfData};

pub(crate) enum Data {
    Latencies(PerfData),
    /// A document from the benchmark, written unchanged.
    Written(String),
    Packed(String),
}

pub(crate) struct Named {
    /// ClusterLoader2's `SummaryName`.
    pub(crate) name: String,
    /// Name of the test, which becomes part of the file name.
    pub(crate) test: String,
    pub(crate) data: Data,
}

/// Order of the items in a summary. ClusterLoader2's order is random; this order is taken from the runs used for
/// comparison.
const ITEM_ORDER: [&str; 5] = [
    "run_to_watch",
    "schedule_to_watch",
    "pod_startup",
    "create_to_schedule",
    "schedule_to_run",
];

/// Returns the summaries of a report, starting with ClusterLoader2's in measurement order.
pub(crate) fn of(whole: &report::Report) -> Result<Vec<Named>, Failure> {
    let (measurements, others): (Vec<_>, Vec<_>) = whole
        .distributions
        .iter()
        .partition(|one| one.label("measurement").is_some());
    let mut named: Vec<Named> = Vec::new();
    for group in by_measurement(measurements) {
        named.extend(measurement(whole, group)?);
    }
    // Job configurations, profiles and alerts belong to kube-burner's output and are not summaries.
    let summaries = whole
        .documents
        .iter()
        .filter(|one| !matches!(&*one.name, "jobConfig" | "pprof" | "alerts"));
    named.extend(summaries.map(|document| Named {
        name: document.name.clone(),
        test: match document.labels.get("test") {
            Some(test) if !test.is_empty() => test.clone(),
            _ => test_name(whole, &[]),
        },
        data: match document.labels.get(packed::LABEL) {
            Some(encoding) if encoding == packed::ENCODING => Data::Packed(document.text.clone()),
            _ => Data::Written(document.text.clone()),
        },
    }));
    let items = if whole.distributions.is_empty() {
        series_items(&whole.series)?
    } else {
        distribution_items(&others)?
    };
    if !items.is_empty() {
        named.push(Named {
            name: benchmark_name(whole),
            test: test_name(whole, &others),
            data: Data::Latencies(PerfData::new(items)),
        });
    }
    Ok(named)
}

/// Groups distributions by measurement, pod set, test and milestone definition.
fn by_measurement(all: Vec<&report::Distribution>) -> Vec<Vec<&report::Distribution>> {
    let key = |one: &report::Distribution| {
        ["method", "measurement", "set", "test", "definition"]
            .map(|label| one.label(label).unwrap_or_default().to_owned())
    };
    let mut groups: Vec<Vec<&report::Distribution>> = Vec::new();
    for one in all {
        let of_one = key(one);
        let known = groups
            .iter_mut()
            .find(|group| group.first().is_some_and(|first| key(first) == of_one));
        match known {
            Some(group) => group.push(one),
            None => groups.push(vec![one]),
        }
    }
    groups
}

fn measurement(
    whole: &report::Report,
    mut group: Vec<&report::Distribution>,
) -> Result<Option<Named>, Failure> {
    let test = test_name(whole, &group);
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
    group.sort_by_key(|one| {
        let place = ITEM_ORDER.iter().position(|known| *known == one.name);
        place.unwrap_or(ITEM_ORDER.len())
    });
    let items = group
        .iter()
        .map(|one| DataItem::new(&one.name, BTreeMap::new(), &one.times))
        .collect::<Result<_, _>>()?;
    Ok(Some(Named {
        name,
        test,
        data: Data::Latencies(PerfData::new(items)),
    }))
}

/// Omits distributions without samples, for which ClusterLoader2 would write a latency of 0.
fn distribution_items(all: &[&report::Distribution]) -> Result<Vec<DataItem>, Failure> {
    all.iter()
        .filter(|one| one.times.count > 0)
        .map(|one| DataItem::new(&one.name, one.labels.clone(), &one.times))
        .collect()
}

/// Uses response times, the appropriate latency to report for a load test.
fn series_items(all: &[report::Series]) -> Result<Vec<DataItem>, Failure> {
    all.iter()
        .filter(|one| one.response_time.count > 0)
        .map(|one| DataItem::new(&one.name, one.labels.clone(), &one.response_time))
        .collect()
}

fn benchmark_name(whole: &report::Report) -> String {
    let benchmark = whole.plugins.iter().find(|one| one.world == "benchmark");
    benchmark.map_or_else(|| "GenericLatency".to_owned(), |one| one.name.clone())
}

/// Returns the test name from the distributions or the run's labels, falling back to the run ID.
fn test_name(whole: &report::Report, group: &[&report::Distribution]) -> String {
    let of_group = group.iter().find_map(|one| one.label("test"));
    of_group
        .filter(|name| !name.is_empty())
        .or_else(|| whole.label("test"))
        .unwrap_or(&whole.run_id)
        .to_owned()
}
