//! Builds, merges, evaluates, compares and prints reports.
//!
//! | module | purpose |
//! | --- | --- |
//! | [`histogram`] | converts between engine histograms and report histograms |
//! | [`report_builder`] | builds the report from the measurements of the engine and of benchmarks |
//! | [`intervals`] | stores the intervals of a run of any length |
//! | [`aggregate`] | aggregates series |
//! | [`merge`] | merges the reports of many runners |
//! | [`threshold`] | parses thresholds and evaluates them on a report |
//! | [`conclusion`] | determines the overall result of a run, for the exit code and all outputs |
//! | [`compare`] | detects regressions between runs before and after a change |
//! | [`statistics`] | computes confidence intervals for small samples |
//! | [`terminal`] | renders the terminal summary |
//!
//! The report types are defined in `sdk/report`, which exporters use too.

pub mod aggregate;
pub mod compare;
pub mod conclusion;
pub mod histogram;
pub mod intervals;
pub mod merge;
mod ordered_map;
pub mod report_builder;
pub mod statistics;
pub mod terminal;
pub mod threshold;
