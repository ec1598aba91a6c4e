//! Renders the usage and the cost of each observed component, and the metrics that the user named.

use kperf_sdk::report::{Metric, Report};
use maud::{Html, html};
use run_result::{
    component::{COLUMNS, Component, STATISTICS},
    format_metric,
    per_object::{PerObject, REQUESTS_TITLE},
};

use crate::{
    table::{Cell, table},
    units::format_value,
};

type Row<'a> = (String, Vec<Option<&'a Metric>>);

pub(crate) fn render(report: &Report) -> Html {
    let (mut usage, mut named) = (Vec::new(), Vec::new());
    for component in Component::listed(report) {
        let title = component.title();
        for (selector, metrics) in component.named_metrics() {
            named.push((format!("{title}: {selector}"), metrics.to_vec()));
        }
        let metrics = COLUMNS.map(|(_, name, statistic)| component.metric(name, statistic));
        usage.push((title, metrics.to_vec()));
    }
    html! {
        (metric_table("Components", "Component", &COLUMNS.map(|(header, ..)| header), &usage, report))
        (metric_table("Component metrics", "Metric", &STATISTICS, &named, report))
    }
}

pub(crate) fn per_object_tables(report: &Report) -> Html {
    let costs = PerObject::from_report(report);
    let totals = costs.totals(format_value).into_iter();
    let totals = totals.map(|cost| (cost.name, vec![Cell::new(cost.value, cost.text)]));
    let requests = costs.requests(format_value).into_iter().map(|cost| {
        let cells = vec![Cell::new(cost.value, cost.text), Cell::text(&cost.errors)];
        (cost.name, cells)
    });
    html! {
        (table(&costs.title(), &["Cost", "Value"], &Vec::from_iter(totals)))
        (table(REQUESTS_TITLE, &["Request", "Per object", "Errors"], &Vec::from_iter(requests)))
    }
}

/// Omits the columns without values.
fn metric_table(
    title: &str,
    name_header: &str,
    headers: &[&str],
    rows: &[Row<'_>],
    report: &Report,
) -> Html {
    let has_values = |column: &usize| rows.iter().any(|(_, metrics)| metrics[*column].is_some());
    let columns = || (0..headers.len()).filter(has_values);
    let rows = rows.iter().map(|(name, metrics)| {
        let cells = columns().map(|column| match metrics[column] {
            Some(metric) => Cell::new(metric.value, format_metric(metric, report, format_value)),
            None => Cell::value(None, ""),
        });
        (name.clone(), cells.collect())
    });
    let mut shown_headers = vec![name_header];
    shown_headers.extend(columns().map(|column| headers[column]));
    table(title, &shown_headers, &Vec::from_iter(rows))
}
