//! Tests that merged reports equal a single report of all requests, and that corrupt reports are rejected.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a failure here is a failed test"
)]

mod support;

use std::io::Write as _;

use flate2::{Compression, write::GzEncoder};
use kperf_results::{
    histogram::decode,
    merge::{Merged, Merger, Options, merge_all},
    threshold::{self, ThresholdSpec},
};
use serde_json::{Value, json};
use support::{Exchange, Random, Run, document, exchanges};

const START_US: u64 = 1_795_000_000_000_000;
const LENGTH_NS: u64 = 60_000_000_000;

fn report_json(id: &str, exchanges: &[Exchange]) -> Value {
    document(&Run {
        id,
        start_unix_us: START_US,
        length_ns: LENGTH_NS,
        exchanges,
        derived: false,
    })
}

fn bytes(document: &Value) -> Vec<u8> {
    serde_json::to_vec_pretty(document).unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn merge(documents: &[Value]) -> Merged {
    let mut merger = Merger::new(Options::default());
    for (index, document) in documents.iter().enumerate() {
        merger
            .add(&format!("runner-{index}"), &bytes(document))
            .unwrap();
    }
    merger.finish().unwrap()
}

/// Merges documents, expects the last one to be rejected, and returns the reason.
fn rejection_reason(documents: &[Value]) -> String {
    let mut merger = Merger::new(Options::default());
    let (last, before) = documents.split_last().unwrap();
    for (index, document) in before.iter().enumerate() {
        merger
            .add(&format!("runner-{index}"), &bytes(document))
            .unwrap();
    }
    let error = merger.add("last.json", &bytes(last)).unwrap_err();
    assert!(error.to_string().starts_with("last.json: "), "{error}");
    assert_eq!(merger.report_count(), before.len() as u64);
    error.error.to_string()
}

/// Asserts that two merged reports have the same measurements, regardless of their runners.
#[track_caller]
fn assert_same_measurements(left: &Merged, right: &Merged) {
    let (left, right) = (&left.report, &right.report);
    assert_eq!(left.overall, right.overall);
    assert_eq!(left.series, right.series);
    assert_eq!(left.phases.len(), right.phases.len());
    for (left_phase, right_phase) in left.phases.iter().zip(&right.phases) {
        assert_eq!(left_phase.overall, right_phase.overall);
        assert_eq!(left_phase.series, right_phase.series);
    }
}

fn metric(merged: &Merged, name: &str) -> f64 {
    let value = merged.report.metric(name);
    value.unwrap_or_else(|| panic!("no {name}"))
}

/// However the requests are distributed over runners, the merged report equals the report of a single runner with all requests.
#[test]
fn merged_report_is_independent_of_request_distribution_over_runners() {
    let mut random = Random::new(11);
    for round in 0..6 {
        let count = 1 + random.below(4_000) as usize;
        let requests = exchanges(&mut random, count);
        let single = merge(&[report_json("whole", &requests)]);
        let runners = 1 + random.below(9) as usize;
        let mut parts = vec![Vec::new(); runners];
        for exchange in &requests {
            parts[random.below(runners as u64) as usize].push(*exchange);
        }
        let documents: Vec<Value> = parts
            .iter()
            .enumerate()
            .map(|(index, part)| {
                let mut document = report_json(&format!("run-{round}-{index}"), part);
                // The total is the setting for each runner, and must be the same in all reports.
                document["phases"][0]["settings"]["total"] = "1000".into();
                document
            })
            .collect();
        let merged = merge(&documents);
        assert_same_measurements(&merged, &single);
        assert_eq!(merged.report.overall.sent, count as u64);
        let sum: u64 = merged.runners.iter().map(|runner| runner.sent).sum();
        assert_eq!(sum, count as u64);
    }
}

#[test]
fn merge_is_independent_of_threads_order_and_compression() {
    let mut random = Random::new(5);
    let documents: Vec<Vec<u8>> = (0..23)
        .map(|index| {
            let part = exchanges(&mut random, 300);
            let text = bytes(&report_json(&format!("run-{index}"), &part));
            if index % 2 == 0 { gzip(&text) } else { text }
        })
        .collect();
    let merge_with = |threads: usize, order: &[usize]| {
        let outcome = merge_all(
            Options::default(),
            order,
            threads,
            |index| format!("r{index}"),
            |index, buffer| {
                buffer.extend_from_slice(&documents[*index]);
                Ok(())
            },
        );
        assert!(outcome.rejected.is_empty(), "{:?}", outcome.rejected);
        outcome.merged.unwrap()
    };
    let forward: Vec<usize> = (0..23).collect();
    let backward: Vec<usize> = (0..23).rev().collect();
    let baseline = merge_with(1, &forward);
    for (threads, order) in [(2, &forward), (7, &forward), (64, &forward), (3, &backward)] {
        let other = merge_with(threads, order);
        assert_same_measurements(&baseline, &other);
        assert_eq!(baseline.report.run_id, other.report.run_id);
        assert_eq!(other.runners.len(), 23);
        assert_eq!(other.report.findings.len(), baseline.report.findings.len());
    }
    assert_eq!(baseline.runners[3].name, "r3");
    assert_eq!(
        baseline.report.findings[0].message,
        "a closed loop: service time only (each of 23 runners)"
    );
}

#[test]
fn sums_load_settings_but_not_overlapping_durations() {
    let mut random = Random::new(3);
    let documents: Vec<Value> = (0..3)
        .map(|index| {
            let part = exchanges(&mut random, 100);
            document(&Run {
                id: &format!("run-{index}"),
                start_unix_us: START_US + index * 20_000,
                length_ns: LENGTH_NS - index * 1_000_000_000,
                exchanges: &part,
                derived: true,
            })
        })
        .collect();
    let merged = merge(&documents);
    let phase = &merged.report.phases[0];
    let setting = |name: &str| phase.setting(name).unwrap();
    assert_eq!(setting("rate"), "300");
    assert_eq!(setting("total"), "300");
    assert_eq!(setting("conns"), "30");
    assert_eq!(setting("runners"), "3");
    assert_eq!(setting("content_type"), "json");
    assert_eq!(phase.length_ns, LENGTH_NS);
    assert_eq!(merged.report.length_ns, LENGTH_NS);
    assert_eq!(phase.start_unix_us, START_US);
    assert!((metric(&merged, "start_skew") - 0.04).abs() < 1e-9);
    assert!((metric(&merged, "longest_runner") - 60.0).abs() < 1e-9);
    assert!((metric(&merged, "achieved_rate") - 5.0).abs() < 1e-9);
    assert_eq!(merged.runners[2].start_offset_ns, 40_000_000);
    let phase_metric = |name: &str| {
        let metric = phase.metrics.iter().find(|metric| metric.name == name);
        metric.unwrap().clone()
    };
    assert!((phase_metric("cpu").value - 300.0 * 2e-5).abs() < 1e-12);
    assert!((phase_metric("cpu_per_request").value - 2e-5).abs() < 1e-12);
    assert_eq!(phase_metric("send_lag_p99").labels.len(), 1);
    assert_eq!(merged.report.server, "https://10.0.0.1:443");
}

#[test]
fn rate_excludes_gaps_between_runs() {
    let mut random = Random::new(4);
    let day_us = 86_400_000_000;
    let documents: Vec<Value> = (0..3)
        .map(|day| {
            let part = exchanges(&mut random, 600);
            document(&Run {
                id: &format!("day-{day}"),
                start_unix_us: START_US + day * day_us,
                length_ns: LENGTH_NS,
                exchanges: &part,
                derived: false,
            })
        })
        .collect();
    let merged = merge(&documents);
    assert_eq!(merged.report.length_ns, 3 * LENGTH_NS);
    assert!((metric(&merged, "achieved_rate") - 10.0).abs() < 1e-9);
    assert!(
        merged
            .report
            .findings
            .iter()
            .any(|finding| finding.code == "merge/apart")
    );
}

#[test]
fn missing_runners_are_listed_and_mark_load_generator_degraded() {
    let mut random = Random::new(6);
    let part = exchanges(&mut random, 50);
    let mut merger = Merger::new(Options::default());
    merger
        .add("pod-0", &bytes(&report_json("a", &part)))
        .unwrap();
    merger.add_missing("pod-1", "its container was killed (exit code 137)");
    let error = merger
        .add("pod-2", b"{\"schema\": \"kperf-host/rep")
        .unwrap_err();
    merger.skip(&error);
    let merged = merger.finish().unwrap();
    assert_eq!(merged.report.verdict, "suspect");
    assert_eq!(merged.report.overall.sent, 50);
    let messages: Vec<&str> = merged
        .report
        .findings
        .iter()
        .map(|finding| finding.message.as_str())
        .collect();
    assert_eq!(
        messages[0],
        "pod-1: its container was killed (exit code 137)"
    );
    assert!(
        messages[1].starts_with("pod-2: skipped: truncated or corrupt report"),
        "{messages:?}"
    );
}

#[test]
fn reports_worst_load_generator_status_and_end_reason_with_runner_name() {
    let mut random = Random::new(7);
    let part = exchanges(&mut random, 50);
    let (mut degraded, mut saturated) = (report_json("a", &part), report_json("b", &part));
    degraded["verdict"] = "suspect".into();
    saturated["verdict"] = "invalid".into();
    saturated["ended"] = "interrupted".into();
    saturated["phases"][0]["ended"] = "interrupted".into();
    let merged = merge(&[report_json("c", &part), degraded, saturated]);
    assert_eq!(
        (merged.report.verdict.as_str(), merged.report.ended.as_str()),
        ("invalid", "interrupted")
    );
    let messages: Vec<&str> = merged
        .report
        .findings
        .iter()
        .map(|finding| finding.message.as_str())
        .collect();
    assert_eq!(
        messages[0],
        "runner-2 reported the load generator status `invalid`"
    );
    assert!(
        messages[1].starts_with("runner-2 did not complete (interrupted)"),
        "{messages:?}"
    );
    assert_eq!(merged.report.phases[0].ended, "interrupted");
}

#[test]
fn raw_data_is_merged_in_completion_order() {
    let mut random = Random::new(8);
    let with_raw = |id: &str, random: &mut Random, failure: &str| {
        let part = exchanges(random, 3);
        let mut document = report_json(id, &part);
        document["phases"][0]["raw"] = json!({
            "series": [2, 0, 1],
            "intended_unix_us": [random.below(100), random.below(100), 50],
            "response_ns": [random.below(99_999), 7, 8],
            "service_ns": [1, 2, 3],
            "failure": [0, 1, 0],
            "failures": [{"class": "http", "status": 429, "message": failure}],
        });
        document
    };
    let (first, second) = (
        with_raw("a", &mut random, ""),
        with_raw("b", &mut random, "other"),
    );
    let merged_with = |raw_data: bool, documents: &[&Value]| {
        let mut merger = Merger::new(Options {
            raw_data,
            ..Options::default()
        });
        for (index, document) in documents.iter().enumerate() {
            merger.add(&index.to_string(), &bytes(document)).unwrap();
        }
        merger.finish().unwrap()
    };
    let merged = merged_with(true, &[&first, &second]);
    let raw = merged.report.phases[0].raw.as_ref().unwrap();
    assert_eq!(raw.failures.len(), 2);
    assert_eq!(raw.series.len(), 6);
    let ends: Vec<u64> = raw
        .intended_unix_us
        .iter()
        .zip(&raw.response_ns)
        .map(|(intended, response)| intended * 1_000 + response)
        .collect();
    assert!(ends.is_sorted(), "{ends:?}");
    let mut failures = raw.failure.clone();
    failures.sort_unstable();
    assert_eq!(failures, [0, 0, 0, 0, 1, 2]);
    for (failure, series) in raw.failure.iter().zip(&raw.series) {
        assert_eq!(
            *failure > 0,
            *series == 0,
            "sorting keeps the columns aligned"
        );
    }

    let without_raw = merged_with(false, &[&first, &second]);
    assert!(without_raw.report.phases[0].raw.is_none());
    assert!(
        without_raw
            .report
            .findings
            .iter()
            .any(|finding| finding.message.contains("--raw-data"))
    );
    let plain = report_json("c", &exchanges(&mut random, 3));
    let mixed = merged_with(true, &[&first, &plain]);
    assert!(mixed.report.phases[0].raw.is_none());
    assert!(
        mixed
            .report
            .findings
            .iter()
            .any(|finding| finding.code == "merge/raw-data")
    );
}

#[test]
fn merges_intervals_by_position() {
    let mut random = Random::new(9);
    let with_intervals = |id: &str, random: &mut Random, count: u64| {
        let mut document = report_json(id, &exchanges(random, 30));
        let interval = |index: u64| {
            let mut series = document["phases"][0]["series"][0].clone();
            for field in ["response_time", "service_time"] {
                series[field]
                    .as_object_mut()
                    .unwrap()
                    .remove("hdr_v2_deflate_base64");
            }
            json!({"phase": "load", "index": index, "start_unix_us": START_US + index * 1_000_000,
                "length_ns": 1_000_000_000_u64, "counters": {"sent": 10, "in_flight": 1}, "series": [series]})
        };
        let intervals: Vec<Value> = (0..count).map(interval).collect();
        document["intervals"] = intervals.into();
        document
    };
    let (short, long) = (
        with_intervals("a", &mut random, 2),
        with_intervals("b", &mut random, 3),
    );
    let merged = merge(&[short.clone(), long]);
    assert_eq!(merged.report.intervals.len(), 3);
    let first = &merged.report.intervals[0];
    assert_eq!(
        first.counters,
        kperf_report::counts([("in_flight", 2), ("sent", 20)])
    );
    let times = &first.series[0].response_time;
    assert!(
        times.hdr_v2_deflate_base64.is_empty() && times.count > 0 && times.max_ns >= times.min_ns
    );
    assert_eq!(merged.report.intervals[2].counters["sent"], 10);
    let without = report_json("c", &exchanges(&mut random, 30));
    assert!(merge(&[short, without]).report.intervals.is_empty());
}

#[test]
fn merged_distributions_keep_exact_minimum_and_sum_missing_counts() {
    let mut random = Random::new(10);
    let with_distribution = |id: &str, random: &mut Random, min: u64| {
        let part = exchanges(random, 200);
        let mut document = report_json(id, &part);
        let mut times = document["phases"][0]["series"][0]["service_time"].clone();
        times["min_ns"] = min.into();
        document["distributions"] =
            json!([{"name": "pod_startup", "labels": {"set": "a"}, "times": times, "missing": 2}]);
        document["objects"] = json!([{"name": "pods", "api_version": "v1", "kind": "Pod", "namespaces": ["a", "a"],
            "names": ["x", "y"], "milestones": []}]);
        document
    };
    let merged = merge(&[
        with_distribution("a", &mut random, 123_457),
        with_distribution("b", &mut random, 123_456),
    ]);
    let distribution = &merged.report.distributions[0];
    assert_eq!(
        (distribution.missing, distribution.times.min_ns),
        (4, 123_456)
    );
    assert_eq!(
        decode(&distribution.times).unwrap().len(),
        distribution.times.count
    );
    assert!(merged.report.findings.iter().any(|finding| {
        finding.code == "merge/objects"
            && finding
                .message
                .starts_with("the details of 4 tracked objects")
    }));
}

#[test]
fn rejects_duplicate_mismatched_and_corrupt_reports() {
    let mut random = Random::new(12);
    let part = exchanges(&mut random, 20);
    let first = report_json("a", &part);
    let reject_changed = |change: &dyn Fn(&mut Value)| {
        let mut document = report_json("b", &part);
        change(&mut document);
        rejection_reason(&[first.clone(), document])
    };
    for (expected, change) in [
        (
            "already merged from runner-0",
            &(|document: &mut Value| document["run_id"] = "a".into()) as &dyn Fn(&mut Value),
        ),
        ("rate = 200, but with 100 in runner-0", &|document| {
            document["phases"][0]["settings"]["rate"] = "200".into()
        }),
        ("content_type = protobuf", &|document| {
            document["phases"][0]["settings"]["content_type"] = "protobuf".into();
        }),
        (
            "phases differ from runner-0: found other, expected load",
            &|document| {
                document["phases"][0]["name"] = "other".into();
            },
        ),
        ("ran with plugin quorum_list 0.1.0 (ffff", &|document| {
            document["plugins"][0]["sha256"] = "f".repeat(64).into();
        }),
        (
            "unsupported report schema `kperf-host/report/v2`: expected `kperf-host/report/v1`",
            &|document| {
                document["schema"] = "kperf-host/report/v2".into();
                document["phases"] = "unlike v1".into();
            },
        ),
        (
            "the `sent` counts of the phases sum to 20, but the overall count is 21",
            &|document| document["overall"]["sent"] = 21.into(),
        ),
        ("but the histogram is missing", &|document| {
            let times = &mut document["phases"][0]["series"][0]["response_time"];
            times
                .as_object_mut()
                .unwrap()
                .remove("hdr_v2_deflate_base64");
        }),
        (
            "truncated or corrupt report: missing field `run_id`",
            &|document| {
                document.as_object_mut().unwrap().remove("run_id");
            },
        ),
        ("(no `schema` field)", &|document| {
            *document = json!({"kind": "List"})
        }),
        (
            "kperf's JSON format, which has no histograms",
            &|document| {
                *document = json!({"perSpecResults": [], "aggregated": {}});
            },
        ),
        ("truncated or corrupt report", &|document| {
            *document = json!([1, 2])
        }),
    ] {
        let text = reject_changed(change);
        assert!(text.contains(expected), "`{expected}` is not in `{text}`");
    }
}

#[test]
fn merges_a_load_that_was_split_between_runners_with_a_local_run() {
    let part = exchanges(&mut Random::new(3), 100);
    let (local, mut split) = (report_json("local", &part), report_json("split", &part));
    split["phases"][0]["settings"]["runners"] = "2".into();
    assert_eq!(merge(&[local, split]).report.overall.sent, 200);
}

#[test]
fn mixed_option_allows_merging_reports_of_different_load_profiles() {
    let mut random = Random::new(13);
    let part = exchanges(&mut random, 20);
    let mut other = report_json("b", &part);
    other["phases"][0]["name"] = "other".into();
    other["plugins"][0]["sha256"] = "f".repeat(64).into();
    let mut merger = Merger::new(Options {
        mixed: true,
        ..Options::default()
    });
    merger.add("a", &bytes(&report_json("a", &part))).unwrap();
    merger.add("b", &bytes(&other)).unwrap();
    let merged = merger.finish().unwrap();
    assert_eq!(merged.report.phases.len(), 2);
    assert_eq!(merged.report.plugins.len(), 2);
    assert_eq!(merged.report.series.len(), 3);
    assert_eq!(merged.report.overall.sent, 40);
}

#[test]
fn runners_of_a_group_are_concurrent_although_their_loads_did_not_overlap() {
    let part = exchanges(&mut Random::new(15), 20);
    let runners = [
        ("first-0", 0),
        ("first-1", 1),
        ("second-0", 2),
        ("second-1", 3),
    ]
    .map(|(id, index)| {
        let mut report = document(&Run {
            id,
            start_unix_us: START_US + index * 2 * LENGTH_NS / 1_000,
            length_ns: LENGTH_NS,
            exchanges: &part,
            derived: false,
        });
        report["environment"]["runner-group"] = "group".into();
        report
    });
    let rate = |documents: &[Value]| merge(documents).report.phases[0].settings["rate"].clone();
    assert_eq!(rate(&runners[..2]), "200");
    assert_eq!(rate(&runners), "200");
    assert_eq!(rate(&runners[1..3]), "100");
    let merged_before = merge(&runners[..1]).evaluate(&[], 1).report;
    assert_eq!(rate(&[json!(merged_before), runners[1].clone()]), "200");
}

#[test]
fn peak_of_consecutive_runs_is_their_maximum() {
    let part = exchanges(&mut Random::new(15), 20);
    let run = |id, position: u64, peak: &str| {
        let mut report = document(&Run {
            id,
            start_unix_us: START_US + position * 2 * LENGTH_NS / 1_000,
            length_ns: LENGTH_NS,
            exchanges: &part,
            derived: false,
        });
        report["phases"][0]["settings"]["peak_clients"] = peak.into();
        report
    };
    let peak = |runs: &[Value]| merge(runs).report.phases[0].settings["peak_clients"].clone();
    let (a, b, c) = (run("a", 0, "3"), run("b", 1, "40"), run("c", 1, "5"));
    assert_eq!(peak(&[a.clone(), b.clone()]), "40");
    let merged_before = merge(&[b.clone(), c.clone()]).evaluate(&[], 1).report;
    assert_eq!(peak(&[a.clone(), b, c]), "45");
    assert_eq!(peak(&[a, json!(merged_before)]), "45");
}

#[test]
fn abandoned_requests_fail_an_error_threshold_only_in_a_completed_run() {
    use run_result::ThresholdStatus::{self, Failed, NotEvaluated, Passed};
    let part = exchanges(&mut Random::new(16), 100);
    let mut report = merge(&[report_json("a", &part)]).report;
    report.overall.failed = 40;
    report.overall.errors = kperf_report::counts([
        ("connection/given up after the end of the load", 20),
        ("unknown/aborted", 10),
        ("http/500", 10),
    ]);
    for (ended, expression, expected) in [
        ("completed", "errors ratio < 20%", Failed),
        ("interrupted", "errors ratio < 5%", Failed),
        ("interrupted", "errors ratio < 20%", NotEvaluated),
        ("interrupted", "errors ratio < 50%", Passed),
        ("failed", "errors count <= 10", NotEvaluated),
        ("interrupted", "failed < 10", Failed),
        ("interrupted", "failed <= 10", NotEvaluated),
    ] {
        ended.clone_into(&mut report.ended);
        let results = threshold::evaluate(&report, &[ThresholdSpec::parse(expression).unwrap()]);
        let status = ThresholdStatus::of(&results[0]);
        assert_eq!(status, expected, "{ended}: {results:?}");
    }
}

#[test]
fn interrupted_run_with_fewer_phases_is_merged() {
    let mut random = Random::new(14);
    let part = exchanges(&mut random, 20);
    let mut complete = report_json("a", &part);
    let mut second = complete["phases"][0].clone();
    second["name"] = "load-2".into();
    complete["phases"].as_array_mut().unwrap().push(second);
    complete["overall"]["sent"] = 40.into();
    complete["overall"]["failed"] = (complete["overall"]["failed"].as_u64().unwrap() * 2).into();
    let mut interrupted = report_json("b", &part);
    interrupted["ended"] = "interrupted".into();
    for order in [[&complete, &interrupted], [&interrupted, &complete]] {
        let merged = merge(&order.map(Clone::clone));
        assert_eq!(merged.report.overall.sent, 60);
        assert_eq!(merged.report.phases.len(), 2);
        assert_eq!(merged.report.ended, "interrupted");
    }
    let unfinished_but_completed = report_json("c", &part);
    let reason = rejection_reason(&[complete, unfinished_but_completed]);
    assert!(reason.starts_with("phases differ from"), "{reason}");
}

/// A corrupt document is either rejected or still valid. It never causes a panic, and is never added partially.
#[test]
fn corrupt_reports_are_never_partially_merged() {
    let mut random = Random::new(15);
    let part = exchanges(&mut random, 40);
    let good = bytes(&report_json("good", &part));
    let plain = serde_json::to_vec(&report_json("bad", &part)).unwrap();
    let compressed = gzip(&plain);
    let alone = merge(&[report_json("good", &part)]);
    let mut added = 0;
    for bytes in [&plain, &compressed] {
        for round in 0..50 {
            let offset = random.below(bytes.len() as u64) as usize;
            let mut corrupt = bytes.clone();
            if random.below(2) == 0 {
                corrupt.truncate(offset);
            } else {
                corrupt[offset] ^= 1 << random.below(8);
            }
            let mut merger = Merger::new(Options::default());
            // A flipped bit in a number may give another valid number, which cannot be detected.
            match merger.add("bad", &corrupt) {
                Ok(()) => added += 1,
                Err(error) => {
                    assert_eq!(merger.report_count(), 0, "{error}");
                    merger.add("good", &good).unwrap();
                    if round % 20 == 0 {
                        assert_same_measurements(&merger.finish().unwrap(), &alone);
                    }
                }
            }
        }
    }
    assert!(added < 50, "{added} of 100 corrupt reports were accepted");
}

#[test]
fn rejects_empty_and_non_json_files_with_reason() {
    for (bytes, expected) in [
        (&b""[..], "is empty"),
        (b"  \n", "is empty"),
        (b"total: 5", "truncated or corrupt report"),
        (&[0x1f, 0x8b, 8, 0], "truncated or corrupt gzip data"),
        (&[0xff, 0xfe, 0, 1], "truncated or corrupt report"),
    ] {
        let error = Merger::new(Options::default()).add("x", bytes).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
    assert!(Merger::new(Options::default()).finish().is_none());
}
