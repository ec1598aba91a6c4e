//! Builds, merges, evaluates, compares and prints reports.
//!
//! | module | purpose |
//! | --- | --- |
//! | [`histogram`] | converts between engine histograms and report histograms |
//! | [`report_builder`] | builds the report from the measurements of the engine and of benchmarks |
//! | [`interval_buffer`] | stores the intervals of a run of any length |
//! | [`interval_state`] | stores and merges the state of a load in the counters of an interval |
//! | [`series_aggregation`] | aggregates series |
//! | [`series_class`] | stores what the requests of each series are |
//! | [`descriptor`] | describes metrics: their units, directions, aggregations and roles |
//! | [`user_results`] | reports the results of a load by user |
//! | [`workflow_results`] | reports the results of workflows and the counters of generators |
//! | [`response_counts`] | counts the responses whose duration the client and the server measure |
//! | [`traffic_summary`] | ranks the users, user agents and request types of recorded traffic |
//! | [`component_metrics`] | identifies the metrics of observed components |
//! | [`local_processes`] | stores and reads the versions and flags of a local control plane |
//! | [`lower_bound`] | reads the label of a metric that is only a bound |
//! | [`estimate`] | bounds a measured value, and evaluates it |
//! | [`stored_report`] | loads a stored report, and migrates it to the current revision |
//! | [`merge`] | merges the reports of many runners |
//! | [`threshold`] | parses thresholds and evaluates them on a report |
//! | [`overall_result`] | determines the overall result of a run, for the exit code and all outputs |
//! | [`compare`] | detects regressions between runs before and after a change |
//! | [`table`] | tabulates the runs of an experiment |
//! | [`statistics`] | computes confidence intervals for small samples |
//! | [`terminal_summary`] | renders the terminal summary |
//!
//! The report types are defined in `sdk/report`, which exporters use too.

// Makes the build fail early if the WebAssembly target cannot be installed.
use kperf_toolchain as _;

pub mod compare;
pub mod component_metrics;
mod controller_bottlenecks;
pub mod descriptor;
pub mod estimate;
pub mod facts;
pub mod growth;
pub mod histogram;
pub mod interval_buffer;
pub mod interval_state;
mod iteration_counters;
pub mod local_processes;
pub mod lower_bound;
pub mod merge;
pub mod names;
mod ordered_map;
pub mod overall_result;
pub mod report_builder;
pub mod response_counts;
pub mod run_warnings;
pub mod series_aggregation;
pub mod series_class;
pub mod statistics;
pub mod stored_report;
pub mod table;
pub mod terminal_summary;
pub mod threshold;
pub mod traffic_summary;
pub mod user_results;
pub mod workflow_results;
