//! Renders one line for each observed component, and the metrics that the user named.

use kperf_report::Report;
use run_result::{
    component::{Column, Component, STATISTICS},
    format_metric,
    names::metric,
};

use super::{
    layout::{Layout, Row, Table, Tone},
    number_format::{self, NO_VALUE},
};

const MAX_ROWS: usize = 20;
const PER_OBJECT: Column = ("CPU/object", metric::COMPONENT_CPU_PER_OBJECT, None);
const PER_REQUEST: Column = ("CPU/request", metric::COMPONENT_CPU_PER_REQUEST, None);

pub(super) fn write(report: &Report, out: &mut Layout) {
    let mut components = match out.is_verbose() {
        true => Component::from_report(report),
        false => Component::listed(report),
    };
    let has_objects = run_result::named(report, PER_OBJECT.1).next().is_some();
    let columns = [
        ("CPU cores", metric::COMPONENT_CPU, Some("mean")),
        ("peak", metric::COMPONENT_CPU, Some("max")),
        ("memory", metric::COMPONENT_MEMORY, Some("mean")),
        ("peak", metric::COMPONENT_MEMORY, Some("max")),
        if has_objects { PER_OBJECT } else { PER_REQUEST },
    ];
    let rows = components.iter().map(|component| {
        let cell = |(_, name, statistic): Column| match component.metric(name, statistic) {
            Some(metric) => format_metric(metric, report, format_value),
            None => NO_VALUE.to_owned(),
        };
        let mut row = Row::new(component.title(), columns.map(cell));
        let instances = component.metric(metric::COMPONENT_INSTANCES, None);
        if let Some(instances) = instances.filter(|instances| instances.value > 1.0) {
            row.remark = format!("sum of {}", instances.value);
        }
        row
    });
    let headers = columns.map(|(header, ..)| header);
    out.limited_table(Table::new("Components", &headers, rows), MAX_ROWS);
    components.retain(|component| component.part.is_none() || out.is_verbose());
    let rows = components
        .iter()
        .flat_map(|component| metric_rows(component, report));
    out.limited_table(Table::new("Component metrics", &[], rows), MAX_ROWS);
}

fn metric_rows(component: &Component<'_>, report: &Report) -> impl Iterator<Item = Row> {
    let title = component.title();
    component.named_metrics().map(move |(selector, metrics)| {
        let values = STATISTICS.iter().zip(metrics).filter_map(|(name, metric)| {
            let value = format_metric(metric?, report, format_value);
            Some(format!("{name} {value}"))
        });
        Row {
            group: Some((title.clone(), Tone::Plain)),
            remark: Vec::from_iter(values).join(", "),
            ..Row::new(selector, [])
        }
    })
}

fn format_value(value: f64, unit: &str) -> String {
    match unit {
        "cores" => format!("{value:.3}"),
        _ => number_format::value(value, unit),
    }
}
