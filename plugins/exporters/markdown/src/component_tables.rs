//! Writes the usage and the cost of each observed component, and the metrics that the user named.

use kperf_sdk::report::{Metric, Report};
use run_result::component::{COLUMNS, Component, STATISTICS};

use crate::{
    document::{
        Column::{Number, Text},
        Document,
    },
    inline,
};

pub(crate) fn write(report: &Report, document: &mut Document) {
    let cell = |metric: Option<&Metric>| {
        metric
            .map(|metric| run_result::format_metric(metric, report, inline::value))
            .unwrap_or_default()
    };
    let (mut usage, mut named) = (Vec::new(), Vec::new());
    for component in Component::from_report(report) {
        let title = [inline::code(&component.title())];
        let cells = COLUMNS.map(|(_, name, statistic)| cell(component.metric(name, statistic)));
        usage.push([&title[..], &cells].concat());
        for (selector, metrics) in component.named_metrics() {
            named.push([&title[..], &[inline::code(&selector)], &metrics.map(cell)].concat());
        }
    }
    let title = [Text("Component")];
    let columns = [&title[..], &COLUMNS.map(|(header, ..)| Number(header))].concat();
    document.table("Components", &columns, &usage);
    let columns = [&title[..], &[Text("Metric")], &STATISTICS.map(Number)].concat();
    document.table("Component metrics", &columns, &named);
}
