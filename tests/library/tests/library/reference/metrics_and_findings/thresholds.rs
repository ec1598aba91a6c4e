//! Checks that thresholds can refer to the registered metrics as the reference describes.

use std::collections::BTreeSet;

use kperf_results::{
    descriptor::{
        self, Descriptors,
        host_metrics::{self, Source},
    },
    threshold::{self, ThresholdSpec},
};
use kperf_tests::kperf;

use super::{
    model::{Location, METRICS, Metric, is_instance, metrics},
    sample_report,
};
use crate::reference::builtin_plugins;

/// Stands for one counter per HTTP status.
const STATUS_COUNTER: &str = "status_NNN";

fn statistic(metric: Metric) -> &'static str {
    match metric.name() {
        "errors" => "ratio",
        "response" | "service" => "count",
        _ if metric.is_in(Location::Distributions) => "missing",
        _ => "",
    }
}

fn is_load_metric(metric: &Metric) -> bool {
    metric.section.reported_in.as_deref() == Some("load tests")
        && !metric.is_in(Location::Intervals)
}

#[test]
fn threshold_parser_knows_exactly_the_registered_load_metrics() {
    let registered: BTreeSet<&str> = metrics()
        .filter(|metric| is_load_metric(metric) && statistic(*metric).is_empty())
        .map(Metric::name)
        .filter(|name| *name != STATUS_COUNTER)
        .collect();
    assert_eq!(registered, host_metrics::names(Source::Load).collect());
}

/// Reports with and without stored descriptors must give the same results.
#[test]
fn benchmarks_declare_the_descriptors_of_their_released_metrics() {
    for plugin in builtin_plugins::of_kind("benchmark") {
        let keyword = &plugin.schema["x-metrics"];
        let results: Vec<String> =
            serde_json::from_value(plugin.schema["x-results"].clone()).unwrap();
        descriptor::validate(keyword, |name| results.iter().any(|result| result == name)).unwrap();
        let declared = Descriptors::from_declaration(keyword);
        for result in results
            .iter()
            .filter(|name| !name.starts_with("component:"))
            // Every report with these metrics has their descriptors.
            .filter(|name| {
                ![
                    "objects_failed",
                    "objects_unfinished",
                    "backlog_growth",
                    "controller_reconciles_per_object",
                    "controller_conflicts_per_object",
                    "controller_api_calls_per_object",
                    "restart_to_served",
                    "restart_to_recovered",
                ]
                .contains(&name.as_str())
            })
        {
            // Only the latencies of a tracker have states, and other origins than `sent`.
            let states: &[&str] = match result.ends_with("_to_*") {
                true => &["running", "ready", "containers_ready"],
                false => &["ingress"],
            };
            for name in states.iter().map(|state| result.replace('*', state)) {
                let [mut declared, mut released] =
                    [&declared, Descriptors::defaults()].map(|table| table.get(&name).clone());
                if !name.starts_with("created_to_") {
                    (declared.part_of, released.part_of) = (None, None);
                }
                // Only a report with stored descriptors has the block `Per object`.
                declared.per_object = None;
                assert_eq!(declared, released, "{}: {name}", plugin.name);
            }
        }
    }
}

#[test]
fn thresholds_can_use_every_registered_metric() {
    for section in METRICS.iter() {
        let values =
            || sample_report::values().filter(|(metric, _)| metric.section.title == section.title);
        let mut report = sample_report::build(values());
        // The results of workflows are read by name.
        for metric in &mut report.metrics {
            metric.labels.insert("name".to_owned(), "sample".to_owned());
        }
        for (metric, _) in values().filter(|(metric, _)| !metric.is_in(Location::Intervals)) {
            let name = metric.name().replace(STATUS_COUNTER, "status_409");
            let expression = format!("{name} {} >= 0", statistic(metric));
            let spec = ThresholdSpec::parse(&expression).unwrap();
            assert!(
                !is_load_metric(&metric) || spec.is_load_threshold(),
                "{expression}"
            );
            let evaluated = threshold::evaluate(&report, &[spec]);
            assert!(evaluated[0].measured.is_some(), "{expression}");
        }
    }
}

#[test]
fn threshold_check_knows_the_registered_units() {
    let is_checked =
        |metric: &Metric| is_load_metric(metric) || metric.name().starts_with("server_");
    for metric in metrics().filter(|metric| is_checked(metric) && statistic(*metric).is_empty()) {
        for (suffix, unit) in [("s", "seconds"), ("%", "ratio"), ("Mi", "bytes")] {
            let expression = format!("{} < 1{suffix}", metric.name());
            let spec = ThresholdSpec::parse(&expression).unwrap();
            let has_unit = metric.entry.unit.as_deref() == Some(unit);
            assert_eq!(spec.unit_problem().is_none(), has_unit, "{expression}");
        }
    }
}

#[test]
fn wrong_units_and_labels_are_rejected_before_the_run() {
    let load = ["run", "--plugin", "stale_get", "--total", "1"];
    for command in [&load[..], &["bench", "list_configmaps"]] {
        for (threshold, problem) in [
            ("status_429 < 1%", "change or remove the unit"),
            (r#"response{nmae="get"} p99 < 1s"#, "no label `nmae`"),
            (r#"server_latency{vreb="GET"} < 1s"#, "no label `vreb`"),
        ] {
            let args = [command, &["--sim", "--dry-run", "--threshold", threshold]].concat();
            let output = kperf!().run(&args).assert_exit_code(2);
            output.assert_stderr_contains(&[problem]);
        }
    }
}

#[test]
fn example_thresholds_fit_their_metrics() {
    for section in METRICS.iter() {
        let Some(example) = &section.example else {
            continue;
        };
        let spec = ThresholdSpec::parse(example).unwrap();
        let name = example.split([' ', '{']).next().unwrap();
        let metric = section
            .metrics()
            .find(|metric| is_instance(name, metric.name()));
        let metric = metric.unwrap_or_else(|| panic!("{example}: unknown metric"));
        for selector in example.split(['{', ',']).skip(1) {
            assert!(
                metric.has_label(selector.split('=').next().unwrap()),
                "{example}"
            );
        }
        if statistic(metric).is_empty() {
            let unit = metric.entry.unit.as_deref().unwrap_or("count");
            assert_eq!(spec.unit_mismatch(unit), None, "{example}");
        }
    }
}

#[test]
fn benchmarks_declare_exactly_their_registered_metrics() {
    for plugin in builtin_plugins::of_kind("benchmark") {
        let sources: &[&str] = match plugin.name {
            "incident" => &["incident"],
            "kube_burner" => &["kube-burner", "workload"],
            "kubevirt_density" => &["perfscale", "workload"],
            "operator" => &["operator-workload"],
            "pod_startup_latency" => &["clusterloader2"],
            "search" => &["search", "operator-workload"],
            _ => &["kperf-scenarios"],
        };
        let is_reported = |metric: &Metric| match metric.name() {
            "latency_threshold" => matches!(plugin.name, "incident" | "search"),
            _ => metric
                .by()
                .iter()
                .any(|source| sources.contains(&source.as_str())),
        };
        let registered: BTreeSet<String> = metrics()
            .filter(is_reported)
            .map(|metric| {
                metric
                    .name()
                    .replace("ORIGIN", "sent")
                    .replace("STATE", "*")
                    .replace("TYPE", "*")
            })
            .collect();
        let mut declared: BTreeSet<String> =
            serde_json::from_value(plugin.schema["x-results"].clone()).unwrap();
        declared.retain(|name| !name.starts_with("component:"));
        if plugin.schema["x-milestones"].is_object() {
            declared.extend(["create_to_NAME", "PREVIOUS_to_NAME"].map(str::to_owned));
        }
        assert_eq!(declared, registered, "{}", plugin.name);
    }
}

#[test]
fn benchmarks_accept_thresholds_on_every_metric_of_the_host() {
    let flags: Vec<String> = metrics()
        .filter(|metric| metric.by().iter().any(|source| source == "host"))
        .filter(|metric| metric.section.reported_in.is_some() && !metric.is_in(Location::Intervals))
        .filter(|metric| !metric.name().starts_with("network_"))
        .filter(|metric| !metric.name().starts_with("component_"))
        // These need a started program. The module `restarted_programs` has a benchmark with thresholds on them.
        .filter(|metric| !host_metrics::has(Source::Program, metric.name()))
        .map(|metric| {
            format!(
                "--threshold={} {} >= 0",
                metric.name().replace(STATUS_COUNTER, "status_409"),
                statistic(metric)
            )
        })
        .collect();
    let mut args = vec!["bench", "list_configmaps", "--sim", "--dry-run"];
    args.extend(flags.iter().map(String::as_str));
    kperf!().run(&args).assert_exit_code(0);
}
