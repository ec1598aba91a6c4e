//! The registry of metrics and finding codes in `docs/metrics_and_findings/`. The reference pages are generated from
//! it, and tests compare it with the sources, the threshold parser and real reports.
//!
//! Prometheus names are not part of the registry. They are read from the output of the `pushgateway` exporter.

mod model;
mod pages;
mod prometheus_names;
mod real_reports;
mod sample_report;
mod source_comparison;
mod thresholds;
mod warnings;
