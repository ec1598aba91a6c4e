//! Tests the values that the charts plot.

use kperf_sdk::serde_json::json;

use super::*;
use crate::{
    chart::{Chart, Point},
    search::Search,
    stalls::Span,
    status::Status,
};

/// Builds one-second intervals from `start_ms`, with these numbers of successful requests.
fn intervals(phase: &str, start_ms: u64, counts: &[u64]) -> Vec<report::Interval> {
    let interval = |(second, count): (u64, &u64)| report::Interval {
        phase: phase.to_owned(),
        start_unix_us: (start_ms + second * 1000) * 1000,
        length_ns: 1_000_000_000,
        series: vec![series("GET /", *count, 0)],
        ..report::Interval::default()
    };
    (0..).zip(counts).map(interval).collect()
}

fn report_with(phases: &[Vec<report::Interval>]) -> Report {
    let mut intervals = phases.concat();
    intervals.sort_by_key(|interval| interval.start_unix_us);
    Report {
        intervals,
        ..stalled_report()
    }
}

fn time_chart(report: &Report, title: &str) -> Chart {
    let mut charts = time_charts::of_run(report).into_iter();
    charts.find(|chart| chart.title.starts_with(title)).unwrap()
}

/// Returns the name and the values of each throughput line.
fn throughput(report: &Report) -> Vec<(String, Vec<f64>)> {
    let round = |(_, rate): Point| (rate * 1e6).round() / 1e6;
    let lines = time_chart(report, "Throughput").lines.into_iter();
    lines
        .map(|line| (line.name.clone(), line.values().map(round).collect()))
        .collect()
}

#[test]
fn concurrent_loads_have_one_throughput_line_each() {
    let report = report_with(&[
        intervals("reads", 0, &[20, 21, 19, 20]),
        intervals("lists", 1250, &[500, 510]),
    ]);
    let lines = time_chart(&report, "Throughput").lines;
    let lines: Vec<(&str, &[Point])> = lines
        .iter()
        .map(|line| (&*line.name, &*line.points))
        .collect();
    let reads = [(0.5, 20.0), (1.5, 21.0), (2.5, 19.0), (3.5, 20.0)];
    let lists = [(1.75, 500.0), (2.75, 510.0)];
    assert_eq!(lines, [("reads", &reads[..]), ("lists", &lists[..])]);
}

#[test]
fn sequential_phases_share_a_line_that_is_interrupted_by_pauses() {
    let report = report_with(&[
        intervals("warm", 0, &[5, 5]),
        intervals("spike", 2000, &[50]),
        intervals("cool", 6000, &[5]),
    ]);
    let expected = [("succeeded".to_owned(), vec![5.0, 5.0, 50.0, 5.0])];
    assert_eq!(throughput(&report), expected);
    let points = &time_chart(&report, "Throughput").lines[0].points;
    assert!(points[3].1.is_nan(), "{points:?}");
}

#[test]
fn incident_joins_the_periods_of_a_load_and_adds_late_responses() {
    let mut report = report_with(&[
        intervals("reads before", 0, &[20, 20]),
        // The last responses of this period arrive during the next period.
        intervals("reads during", 2000, &[5, 5, 30]),
        intervals("reads after", 4050, &[20, 20]),
        intervals("storm", 2100, &[700, 800]),
    ]);
    report.metrics = vec![
        metric("incident_begin", 2.0, "seconds", &[]),
        metric("incident_end", 4.0, "seconds", &[]),
    ];
    let expected = [
        ("reads".to_owned(), vec![20.0, 20.0, 5.0, 5.0, 50.0, 20.0]),
        ("storm".to_owned(), vec![700.0, 800.0]),
    ];
    assert_eq!(throughput(&report), expected);
    let incident = Span {
        start: 2.0,
        end: 4.0,
    };
    assert_eq!(time_chart(&report, "Response").bands[0].span, incident);
}

fn add_bulk(report: &mut Report, name: &str, start_ms: u64, length_ms: u64, counts: &[u64]) {
    report.phases.push(report::Phase {
        name: name.to_owned(),
        start_unix_us: start_ms * 1000,
        settings: labels([("kind", "bulk")]),
        overall: series("overall", 1, 0),
        ..report::Phase::default()
    });
    for mut interval in intervals(name, start_ms, counts) {
        interval.length_ns = length_ms * 1_000_000;
        report.intervals.push(interval);
    }
}

#[test]
fn concurrent_and_short_bulks_share_one_line_of_requests_per_second() {
    let mut report = report_with(&[intervals("load", 0, &[5, 5, 5])]);
    for (name, start_ms) in [("a", 0), ("b", 200), ("c", 500)] {
        add_bulk(&mut report, name, start_ms, 1000, &[10, 10]);
    }
    add_bulk(&mut report, "d", 5000, 2, &[1]);
    add_bulk(&mut report, "e", 5010, 2, &[3]);
    let expected = [
        ("load".to_owned(), vec![5.0, 5.0, 5.0]),
        ("bulk operations".to_owned(), vec![23.0, 30.0, 7.0, 4.0]),
    ];
    assert_eq!(throughput(&report), expected);
}

#[test]
fn consecutive_bulks_at_one_rate_have_a_level_line() {
    let mut report = report_with(&[]);
    add_bulk(&mut report, "a", 0, 600, &[6]);
    add_bulk(&mut report, "b", 600, 1000, &[10, 10]);
    add_bulk(&mut report, "c", 2600, 400, &[4]);
    assert_eq!(throughput(&report)[0].1, [10.0; 3]);
}

#[test]
fn chart_names_a_phase_without_intervals() {
    let mut report = stalled_report();
    assert!(time_chart(&report, "Throughput").notes.is_empty());
    add_bulk(&mut report, "delete", 2000, 1000, &[]);
    let notes = time_chart(&report, "Throughput").notes;
    assert_eq!(notes, ["The charts omit the requests of delete."]);
}

#[test]
fn bulk_does_not_hide_the_stall_of_a_load() {
    let mut report = stalled_report();
    let expected = stalls::detect(&report);
    add_bulk(
        &mut report,
        "writes",
        500,
        1000,
        &[50, 50, 0, 50, 50, 50, 50, 50],
    );
    assert_eq!(stalls::detect(&report), expected);
}

#[test]
fn throughput_skips_short_final_interval() {
    let mut report = report_with(&[intervals("load", 0, &[100, 100, 3])]);
    report.intervals[2].length_ns = 5_000_000;
    assert_eq!(throughput(&report)[0].1, [100.0, 100.0]);
}

#[test]
fn throughput_skips_only_intervals_far_below_the_median_length() {
    let point_count = |lengths_ms: &[u64]| {
        let mut report = report_with(&[]);
        let mut start_ms = 0;
        for length_ms in lengths_ms {
            let mut next = intervals("load", start_ms, &[100]);
            next[0].length_ns = length_ms * 1_000_000;
            report.intervals.extend(next);
            start_ms += length_ms;
        }
        throughput(&report)[0].1.len()
    };
    assert_eq!(point_count(&[1000, 2100, 1, 900, 1000, 1000]), 5);
    assert_eq!(point_count(&[1000, 5]), 1);
}

#[test]
fn latency_chart_has_threshold_line_log_scale_and_wall_clock_times() {
    let mut report = stalled_report();
    report.start_unix_us = 3_600_000_000;
    for interval in &mut report.intervals {
        interval.start_unix_us += report.start_unix_us;
    }
    report.thresholds[0].limit = 0.1;
    report.thresholds[0].expression = "response p95 < 100ms".to_owned();
    report.intervals[6].series[0].response_time = histogram(5000);
    let chart = time_chart(&report, "Response");
    let names: Vec<&str> = chart.lines.iter().map(|line| &*line.name).collect();
    assert_eq!(names, ["p50", "p90", "p95", "p99"]);
    // The axis runs from 2 ms to 5 s.
    let parts = [
        r#"class="threshold" style="bottom:50.0%""#,
        "</i>response p95 &lt; 100ms</span>",
        "log scale",
        "01:00:04<small>4 s<",
    ];
    assert_contains(&render_html(report, Vec::new()), &parts);
}

fn step_results(report: &Report) -> Vec<(f64, Status)> {
    let results = Search::from_report(report).unwrap().chart().results;
    let results = results.into_iter();
    results.map(|((rate, _), status)| (rate, status)).collect()
}

#[test]
fn search_marks_each_step_and_the_highest_passing_rate() {
    let mut report = released_report("2026-12-26", "search");
    let pass = (11.3, Status::Pass);
    let step = |name, result, reason| {
        let labels = [("step", name), ("result", result), ("reason", reason)];
        metric("search_step", 11.3, "requests-per-second", &labels)
    };
    let expression = [("expression", "response p99 < 1s")];
    report.metrics.extend([
        step("11.3/s", "fail", "too slow"),
        step("11.3/s again", "pass", ""),
        metric("latency_threshold", 1.0, "seconds", &expression),
    ]);
    assert_eq!(step_results(&report), [(11.3, Status::Fail), pass]);
    let parts = [
        "highest passing step: 11.3 req/s",
        "failed at 16 req/s",
        r#"<td>11.3/s</td><td class="fail">FAIL</td>"#,
        ">too slow</td>",
        "</i>response p99 &lt; 1s</span>",
    ];
    assert_contains(&render_html(report, Vec::new()), &parts);
}

#[test]
fn comparison_plots_confidence_intervals_and_overlays_runs() {
    let run = |side: &str| Report {
        labels: labels([("side", side), ("file", &*format!("{side}/1"))]),
        ..stalled_report()
    };
    let change = |measure, verdict, [change, low, high]: [f64; 3]| {
        let labels = [
            ("number", "load"),
            ("measure", measure),
            ("verdict", verdict),
        ];
        [
            metric("before", 0.01, "seconds", &labels),
            metric("after", 0.01 * (1.0 + change), "seconds", &labels),
            metric("change", change, "ratio", &labels),
            metric("change_low", low, "ratio", &labels),
            metric("change_high", high, "ratio", &labels),
        ]
    };
    let comparison = Report {
        answer: report::Answer::new(report::Outcome::Failed, "regression: load p99 +30 %"),
        metrics: [
            change("p50", "cannot tell", [0.0, -0.2, f64::MAX]),
            change("p99", "worse", [0.3, 0.2, 0.4]),
        ]
        .concat(),
        ..Report::default()
    };
    // The axis runs from -20% to 60%, and cuts off the unbounded interval.
    let parts = [
        ">Regression: load p99 +30 %</p>",
        r#"class="interval" style="left:50.0%;width:25.0%""#,
        r#"class="mean" style="left:62.5%""#,
        r#"class="interval open-high" style="left:0.0%;width:100.0%""#,
        "+30% regression",
        "</i>before</span>",
        ">after/1</td>",
    ];
    let page = render_html(comparison, vec![run("before"), run("after")]);
    assert_contains(&page, &parts);
}

#[test]
fn ramp_plots_latency_by_planned_rate_and_has_no_stall() {
    let mut report = report_with(&[intervals("ramp", 0, &[2, 102, 200, 200, 150, 50, 1])]);
    for (interval, ms) in report.intervals.iter_mut().zip([1, 2, 8, 8, 9, 3, 99]) {
        interval.series[0].response_time = histogram(ms);
        interval.counters.insert("intended".to_owned(), 1);
    }
    report.phases = vec![report::Phase {
        name: "ramp".to_owned(),
        settings: labels([("stages", "1s:2,1s:100,2s:100,2s:0"), ("runners", "2")]),
        ..report::Phase::default()
    }];
    let charts = ramp_charts::latency_by_offered_rate(&report);
    let line = |name: &str| {
        let mut lines = charts[0].lines.iter();
        lines.find(|line| line.name == name).unwrap().points.clone()
    };
    assert_eq!(
        line("p99"),
        [(2.0, 0.00099), (102.0, 0.00198), (200.0, 0.00792)]
    );
    assert_eq!(
        line("p99 after the peak"),
        [(50.0, 0.00297), (150.0, 0.00891)]
    );
    assert_eq!(stalls::detect(&report), []);
}

/// Adds the CPU usage and the memory of two components. The first two seconds have a spike.
fn observed_report() -> Report {
    let mut report = stalled_report();
    let mut series = Vec::new();
    for (component, value) in [("<a>", 1.0), ("b", 4.0)] {
        for (name, unit) in [("component_cpu", "cores"), ("component_memory", "bytes")] {
            let points = [(0.0, 10.0), (6.0, 1.0), (8.0, 1.0)]
                .map(|(at, factor)| [at, at + 2.0, value, value * factor]);
            let labels = json!({"component": component});
            series.push(json!({"name": name, "unit": unit, "labels": labels, "points": points}));
            let labels = [("component", component), ("statistic", "max")];
            report.metrics.push(metric(name, value, unit, &labels));
        }
    }
    report.documents.push(report::Document {
        name: "timeline".to_owned(),
        labels: report::Labels::new(),
        text: json!({"series": series, "events": []}).to_string(),
    });
    report
}

#[test]
fn tables_precede_their_charts() {
    let page = render_html(observed_report(), Vec::new());
    let parts = [
        "<h2>Latency by request type",
        "<strong>Response time",
        "<h2>Components",
        r#"class="multiples""#,
        "<strong>&lt;a&gt;: CPU",
        "<strong>b: CPU",
        "<strong>&lt;a&gt;: memory",
    ];
    assert!(parts.map(|part| page.find(part).expect(part)).is_sorted());
    for name in ["benchmark", "incident", "search", "network"] {
        let page = render_html(released_report("2026-12-26", name), Vec::new());
        assert!(
            page.find("<table").unwrap() < page.find("<figure").unwrap(),
            "{name}"
        );
    }
}

#[test]
fn components_share_the_y_axis_of_a_quantity() {
    for title in ["<a>: memory", "b: memory"] {
        assert_eq!(time_chart(&observed_report(), title).y_extent, [40.0]);
    }
}

#[test]
fn time_axis_omits_a_long_setup() {
    let report = Report {
        intervals: intervals("load", 6000, &[5; 4]),
        phases: vec![
            report::Phase {
                settings: labels([("setup", "true")]),
                ..report::Phase::default()
            },
            report::Phase {
                start_unix_us: 6_000_000,
                ..report::Phase::default()
            },
        ],
        ..observed_report()
    };
    let memory = time_chart(&report, "b: memory");
    assert_eq!(memory.lines[0].points, [(8.0, 4.0), (10.0, 4.0)]);
    assert_eq!(memory.y_extent, [4.0]);
    let parts = [
        r#"data-offset="6" data-seconds="4""#,
        r#""left:0.0%">00:00:06<small>6 s<"#,
        "The charts omit 6 s of set-up.",
    ];
    assert_contains(&render_html(report.clone(), Vec::new()), &parts);
    assert!(!render_html(observed_report(), Vec::new()).contains("set-up"));

    let compared = time_charts::of_comparison(&[report, observed_report()]);
    let starts = compared[0].lines.iter().map(|line| line.points[0].0);
    assert_eq!(Vec::from_iter(starts), [0.5, 0.5]);
}
