//! Generates the tables of `docs/reference/metrics.md` and `docs/reference/findings.md`.

use std::collections::BTreeSet;

use kperf_tests::generated_file_checks::assert_sections_current;

use super::{
    model::{FINDINGS, Finding, Location, METRICS, Metric, MetricSection},
    prometheus_names::{EXPORTED, Family, selectors},
    sample_report,
};
use crate::reference::markdown::{code, code_list, escape, table};

#[test]
fn metrics_page_is_current() {
    let sections: String = METRICS.iter().map(metric_section).collect();
    assert_sections_current(
        "docs/reference/metrics.md",
        &[
            ("index", index()),
            ("metrics", sections),
            ("prometheus", exporter_families()),
        ],
    );
}

#[test]
fn findings_page_is_current() {
    let row = |finding: &Finding| {
        [
            code(&finding.code),
            finding.severity.join(", "),
            finding.meaning.clone(),
            finding.fix.clone(),
        ]
    };
    let mut text = String::new();
    for section in FINDINGS.iter() {
        let rows: Vec<_> = section.findings.iter().map(row).collect();
        let table = table(["code", "severity", "meaning", "what to do"], &rows);
        text += &render_section(&section.title, &[&section.notes, &table]);
    }
    assert_sections_current("docs/reference/findings.md", &[("findings", text)]);
}

fn render_section(title: &str, paragraphs: &[&str]) -> String {
    let mut text = format!("## {title}\n\n");
    for paragraph in paragraphs.iter().filter(|paragraph| !paragraph.is_empty()) {
        text += paragraph.trim_end();
        text += "\n\n";
    }
    text
}

fn index() -> String {
    let row = |section: &MetricSection| {
        let anchor = section.title.to_lowercase().replace(' ', "-");
        Some([
            format!("[{}](#{anchor})", section.title),
            section.reported_in.clone()?,
            code(section.example.as_ref()?),
        ])
    };
    let rows: Vec<_> = METRICS.iter().filter_map(row).collect();
    table(["metrics", "available in", "example threshold"], &rows)
}

fn metric_section(section: &MetricSection) -> String {
    let rows: Vec<_> = sample_report::values()
        .filter(|(metric, _)| metric.section.title == section.title)
        .map(|(metric, value)| {
            let tools = metric
                .entry
                .by
                .iter()
                .flatten()
                .filter(|name| *name != "host");
            [
                code(metric.name()),
                unit(metric).to_owned(),
                code_list(&metric.entry.labels),
                metric.entry.meaning.clone(),
                tools
                    .map(|name| name.trim_end_matches("-tcp"))
                    .collect::<Vec<_>>()
                    .join(", "),
                code_list(selectors(metric, value)),
            ]
        })
        .collect();
    let common_labels = match section.labels.as_slice() {
        [] => String::new(),
        labels => format!("Common labels: {}.", code_list(labels)),
    };
    let header = [
        "name",
        "unit",
        "labels",
        "meaning",
        "tools",
        "Prometheus name",
    ];
    render_section(
        &section.title,
        &[&section.notes, &common_labels, &table(header, &rows)],
    )
}

fn unit(metric: Metric) -> &'static str {
    match metric.entry.unit.as_deref() {
        Some(unit) => unit,
        None if metric.is_in(Location::Distributions) => "distribution",
        None if metric.is_in(Location::Run) => "varies",
        None => "",
    }
}

/// Lists the families that are not named after one registered metric, with the exporter's own help texts.
fn exporter_families() -> String {
    let named_after_metrics: BTreeSet<String> = sample_report::values()
        .filter(|(metric, _)| !metric.is_in(Location::Series))
        .flat_map(|(metric, value)| selectors(metric, value))
        .collect();
    let row = |family: &Family| {
        let labels = family.samples[0].labels.iter();
        let keys = labels.filter_map(|pair| pair.split('=').next());
        [
            code(&family.name),
            family.kind.clone(),
            code_list(keys.filter(|key| *key != "le" && !key.starts_with("label_"))),
            escape(&family.help),
        ]
    };
    let rows: Vec<_> = EXPORTED
        .iter()
        .filter(|family| !named_after_metrics.contains(&family.name))
        .map(row)
        .collect();
    table(["name", "type", "labels", "meaning"], &rows)
}
