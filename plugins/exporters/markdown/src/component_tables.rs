//! Writes the usage and the cost of each observed component, and the metrics that the user named.

use kperf_sdk::report::{Metric, Report};
use run_result::{
    component::{COLUMNS, Component, STATISTICS},
    per_object::{PerObject, REQUESTS_TITLE},
};

use crate::{
    document::{
        Column::{Number, Text},
        Document,
    },
    inline,
};

fn write_per_object(report: &Report, document: &mut Document) {
    let costs = PerObject::from_report(report);
    let totals = costs.totals(inline::value).into_iter();
    let rows = Vec::from_iter(totals.map(|cost| vec![inline::message(&cost.name), cost.text]));
    let title = inline::message(&costs.title());
    document.table(&title, &[Text("Cost"), Number("Value")], &rows);

    let rows = costs.requests(inline::value).into_iter().map(|cost| {
        let errors = inline::message(&cost.errors);
        vec![inline::message(&cost.name), cost.text, errors]
    });
    let columns = [Text("Request"), Number("Per object"), Text("Errors")];
    document.table(REQUESTS_TITLE, &columns, &Vec::from_iter(rows));
}

pub(crate) fn write(report: &Report, document: &mut Document) {
    write_per_object(report, document);
    let cell = |metric: Option<&Metric>| {
        metric
            .map(|metric| run_result::format_metric(metric, report, inline::value))
            .unwrap_or_default()
    };
    let (mut usage, mut named) = (Vec::new(), Vec::new());
    for component in Component::listed(report) {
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
