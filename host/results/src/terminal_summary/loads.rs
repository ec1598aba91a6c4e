//! Renders loads and bulk operations: a single load in detail, several loads as a table.

use kperf_engine::phase_result::counter;
use kperf_report as report;
use kperf_text::{TextBuilder, bytes, seconds, time};

use super::{indented, name_column_width, quantile_columns};
use crate::report_builder::per_second;

/// Maximum number of rows in a table. The last rows are shown, because the result of a search is in its last loads.
const MAX_ROWS: usize = 16;
const MAX_ERRORS: usize = 6;
/// Maximum number of series to show for a single load.
const MAX_SERIES: usize = 12;

pub(super) fn write_loads(report: &report::Report, out: &mut TextBuilder) {
    let loads: Vec<&report::Phase> = report
        .phases
        .iter()
        .filter(|phase| !phase.is_bulk())
        .collect();
    match loads.as_slice() {
        [] => {}
        [load] => write_phase(report, load, out),
        several => {
            write_table("loads", several, out);
            writeln!(out, "all phases");
            write_requests(&report.overall, report.length_ns, out);
            write_latency(&report.overall, out);
            writeln!(out);
        }
    }
}

pub(super) fn write_bulks(report: &report::Report, out: &mut TextBuilder) {
    let bulks: Vec<&report::Phase> = report
        .phases
        .iter()
        .filter(|phase| phase.is_bulk())
        .collect();
    write_table("bulk operations", &bulks, out);
}

fn write_phase(report: &report::Report, phase: &report::Phase, out: &mut TextBuilder) {
    let setting = |name: &str| phase.setting(name).unwrap_or("?");
    let metric = |name: &str| phase.metric(name);
    let server = match report.server.as_str() {
        // Merged reports with different servers.
        "" => "multiple servers",
        server => server,
    };
    let simulator = if report.is_simulated() {
        "the simulator, "
    } else {
        ""
    };
    writeln!(out, "phase {} against {simulator}{server}", phase.name);
    write_load(&setting, out);
    write_requests(&phase.overall, phase.length_ns, out);
    let received = phase.overall.received_bytes;
    let uncompressed = phase.overall.counters.get(counter::UNCOMPRESSED_BYTES);
    let uncompressed = uncompressed
        .filter(|count| **count != received)
        .map(|count| format!(" ({} uncompressed)", bytes(*count)));
    writeln!(
        out,
        "  rate         {:.1} req/s achieved, {} received{}",
        metric("achieved_rate").unwrap_or(0.0),
        bytes(received),
        uncompressed.unwrap_or_default()
    );
    let nonzero_counters: Vec<String> = [
        "late",
        "dropped",
        "retries",
        "goaways",
        "redials",
        "resent",
        "feed_starved",
    ]
    .iter()
    .filter(|name| phase.counter(name) > 0)
    .map(|name| format!("{} {}", phase.counter(name), name.replace('_', " ")))
    .collect();
    if !nonzero_counters.is_empty() {
        writeln!(out, "  counters     {}", nonzero_counters.join(", "));
    }
    if let Some(cpu) = metric("cpu_per_request") {
        let lag = match (metric("send_lag_p50"), metric("send_lag_p99")) {
            (Some(p50), Some(p99)) => {
                format!(", send lag p50 {} p99 {}", seconds(p50), seconds(p99))
            }
            _ => String::new(),
        };
        writeln!(
            out,
            "  client       {} CPU per request{lag}, tick {}, coalescing window {}",
            seconds(cpu),
            setting("tick"),
            setting("pile_up")
        );
    }
    write_stream_wait(phase, out);
    write_latency(&phase.overall, out);
    write_errors(phase, out);
    write_series(phase, out);
    writeln!(out);
}

fn write_stream_wait(phase: &report::Phase, out: &mut TextBuilder) {
    let count = phase.counter(counter::STREAM_WAITS);
    if count > 0 {
        let [p50, p99, max] = ["stream_wait_p50", "stream_wait_p99", "stream_wait_max"]
            .map(|name| seconds(phase.metric(name).unwrap_or_default()));
        writeln!(
            out,
            "  stream wait  {count} of {} requests; p50 {p50}, p99 {p99}, max {max}",
            phase.overall.sent
        );
    }
}

fn write_requests(series: &report::Series, length_ns: u64, out: &mut TextBuilder) {
    writeln!(
        out,
        "  requests     {} sent, {} succeeded, {} failed in {}",
        series.sent,
        series.succeeded,
        series.failed,
        time(length_ns)
    );
}

fn write_errors(phase: &report::Phase, out: &mut TextBuilder) {
    if !phase.overall.errors.is_empty() {
        writeln!(out, "  errors");
        let mut errors: Vec<(&String, &u64)> = phase.overall.errors.iter().collect();
        errors.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        for (class, count) in errors.into_iter().take(MAX_ERRORS) {
            writeln!(out, "    {count:>9}  {class}");
        }
        super::write_omitted(phase.overall.errors.len(), MAX_ERRORS, "error classes", out);
    }
}

fn write_series(phase: &report::Phase, out: &mut TextBuilder) {
    if phase.series.len() > 1 {
        writeln!(out, "  by request type (response time)");
        writeln!(
            out,
            "    {:>9} {:>7} {:>9} {:>9} {:>9}  series",
            "sent", "failed", "p50", "p99", "max"
        );
        for series in phase.series.iter().take(MAX_SERIES) {
            writeln!(
                out,
                "    {:>9} {:>7}{}  {}",
                series.sent,
                series.failed,
                quantile_columns(&series.response_time, &[0.5, 0.99, 1.0]),
                series.name,
            );
        }
        super::write_omitted(phase.series.len(), MAX_SERIES, "series", out);
    } else if let Some(series) = phase.series.first() {
        writeln!(out, "  request      {}", series.name);
    }
}

fn write_load<'a>(setting: &impl Fn(&str) -> &'a str, out: &mut TextBuilder) {
    writeln!(
        out,
        "  load         {}{}, {}, {}, {}, {} ({}), seed {}",
        match setting("runners") {
            "?" => String::new(),
            runners => format!("{}, in total ", kperf_text::count(runners, "runner")),
        },
        match setting("rate") {
            "0" => "closed loop".to_owned(),
            "replay" => "arrival times from the generator plugin".to_owned(),
            rate => format!("{rate} req/s open loop"),
        },
        kperf_text::count(setting("conns"), "connection"),
        kperf_text::count(setting("clients"), "client"),
        setting("http"),
        kperf_text::count(setting("shards"), "thread"),
        setting("shards_reason"),
        setting("seed"),
    );
}

fn write_latency(series: &report::Series, out: &mut TextBuilder) {
    writeln!(
        out,
        "  latency      {:>9} {:>9} {:>9} {:>9} {:>9} {:>9} {:>9}",
        "min", "p50", "p90", "p95", "p99", "p99.9", "max"
    );
    for (name, histogram) in [
        ("response", &series.response_time),
        ("service", &series.service_time),
    ] {
        let columns = quantile_columns(histogram, &[0.0, 0.5, 0.9, 0.95, 0.99, 0.999, 1.0]);
        writeln!(out, "    {name:<10}{columns}");
    }
}

/// Writes a table with one row per phase name. Phases with the same name are summed, because a benchmark may have
/// hundreds.
fn write_table(title: &str, phases: &[&report::Phase], out: &mut TextBuilder) {
    let mut names: Vec<&str> = Vec::new();
    for phase in phases {
        if !names.contains(&phase.name.as_str()) {
            names.push(&phase.name);
        }
    }
    if names.is_empty() {
        return;
    }
    let width = name_column_width(names.iter().copied());
    writeln!(
        out,
        "{title:<width$} {:>8} {:>7} {:>7} {:>10} {:>9} {:>9} {:>9}",
        "sent", "failed", "late", "req/s", "p50", "p99", "max"
    );
    for name in names.iter().skip(names.len().saturating_sub(MAX_ROWS)) {
        let same_name: Vec<&report::Phase> = phases
            .iter()
            .copied()
            .filter(|phase| phase.name == *name)
            .collect();
        let sum = |count: fn(&report::Phase) -> u64| {
            same_name.iter().map(|phase| count(phase)).sum::<u64>()
        };
        let sent = sum(|phase| phase.overall.sent);
        // Percentiles cannot be summed. The report has them for each phase.
        let latencies = match same_name.as_slice() {
            [phase] => quantile_columns(&phase.overall.response_time, &[0.5, 0.99, 1.0]),
            _ => format!(" {:>9}", "-").repeat(3),
        };
        writeln!(
            out,
            "{:<width$} {sent:>8} {:>7} {:>7} {:>10.1}{latencies}",
            indented(name),
            sum(|phase| phase.overall.failed),
            sum(|phase| phase.counter("late")),
            per_second(sent, sum(|phase| phase.length_ns)),
        );
    }
    super::write_omitted(names.len(), MAX_ROWS, title, out);
    let mut errors: Vec<(&str, &String, &u64)> = phases
        .iter()
        .flat_map(|phase| {
            phase
                .overall
                .errors
                .iter()
                .map(|(class, count)| (phase.name.as_str(), class, count))
        })
        .collect();
    errors.sort_by_key(|(_, _, count)| std::cmp::Reverse(**count));
    for (phase, class, count) in errors.iter().take(MAX_ERRORS) {
        writeln!(out, "  {phase}: {count} {class}");
    }
    super::write_omitted(errors.len(), MAX_ERRORS, "error classes", out);
    writeln!(out);
}
