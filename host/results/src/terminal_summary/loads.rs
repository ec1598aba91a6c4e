//! Renders the settings of a load, the totals of all loads, and the status of the load generator.

use std::cmp::Reverse;

use kperf_engine::phase_result::counter;
use kperf_report::{Counts, Phase, Report, Series};
use run_result::{
    GeneratorState, describe_successes,
    rates::{self, Rates, has_workflows},
    workflow,
};

use super::{
    layout::{Field, Layout, Row, Table, Tone},
    number_format, server_metrics,
};
use crate::{estimate::GeneratorEffect, names::metric, report_builder::per_second};

const MAX_ERROR_CLASSES: usize = 6;
const MAX_SERVER_MESSAGES: usize = 3;
const MAX_GENERATOR_COUNTERS: usize = 8;
const MAX_SERIES: usize = 8;

/// The counters that are shown unless they are 0, with their descriptions.
const COUNTERS: [(&str, &str); 7] = [
    (counter::LATE, "sent late"),
    (counter::DROPPED, "dropped"),
    (counter::RETRIES, "retried"),
    (counter::RESENT, "resent"),
    (counter::GOAWAYS, "x GOAWAY"),
    (counter::REDIALS, "x reconnected"),
    (counter::FEED_STARVED, "x waited for the generator plugin"),
];

/// Returns the phases that are not bulk operations.
pub(super) fn loads(report: &Report) -> Vec<&Phase> {
    report
        .phases
        .iter()
        .filter(|phase| !phase.is_bulk())
        .collect()
}

fn single_load(report: &Report) -> Option<&Phase> {
    match loads(report).as_slice() {
        [load] => Some(load),
        _ => None,
    }
}

/// Describes the load, if the run has exactly one.
pub(super) fn setup_fields(report: &Report, verbose: bool) -> Vec<Field> {
    let Some(load) = single_load(report) else {
        return Vec::new();
    };
    let setting = |name: &str| load.setting(name).unwrap_or("?");
    let count = |name, noun| kperf_text::count(number_format::group_digits(setting(name)), noun);
    let duration = number_format::nanoseconds(rates::arrival_ns(load));
    let rate_unit = if has_workflows(load) {
        "iterations/s"
    } else {
        "req/s"
    };
    let pacing = match setting("rate") {
        "0" => format!("closed loop for {duration}"),
        "replay" => format!("arrival times from the generator plugin for {duration}"),
        rate => format!(
            "{} {rate_unit} for {duration}, open loop",
            number_format::group_digits(rate)
        ),
    };
    let shape = load.setting("stages").map_or("", |_| "stages up to ");
    let arrivals = match load.setting("arrivals") {
        Some("poisson") => ", Poisson arrivals",
        _ => "",
    };
    let (clients, connections) = match load.setting("peak_clients") {
        Some(_) => (
            format!("peak of {}", count("peak_clients", "client")),
            count("peak_conns", "connection"),
        ),
        None => (count("clients", "client"), count("conns", "connection")),
    };
    // Only watches extend a load beyond its completion period.
    let is_held = load.length_ns > rates::completion_ns(load).saturating_mul(2);
    let watches = match is_held {
        true => format!(
            ", watches held for {}",
            number_format::nanoseconds(load.length_ns)
        ),
        false => String::new(),
    };
    let mut fields = vec![Field::new(
        "Load",
        format!(
            "{shape}{pacing}{arrivals}{watches}, {clients}, {connections}, {}",
            setting("http")
        ),
    )];
    if let [series] = load.series.as_slice() {
        fields.push(Field::new("", &series.name));
    }
    if verbose {
        let threads = count("shards", "thread");
        let details = format!(
            "phase {}, {threads} ({}), tick {}, coalescing window {}, seed {}",
            load.name,
            setting("shards_reason"),
            setting("tick"),
            setting("pile_up"),
            setting("seed"),
        );
        fields.push(Field::new("Settings", details));
    }
    fields
}

/// Writes the request counts and the latencies of the only load, or of all phases together.
pub(super) fn write_totals(report: &Report, out: &mut Layout) {
    let load = single_load(report);
    let (overall, series) = match load {
        Some(load) => (&load.overall, &load.series),
        None if loads(report).is_empty() => return,
        None => (&report.overall, &report.series),
    };
    let mut fields = request_fields(report, overall, out);
    fields.extend(load.map(|load| rate_fields(load, out)).unwrap_or_default());
    if report.phases.iter().any(rates::is_concurrent) {
        let rate = describe_rates(Rates::from_report(report));
        fields.push(Field::new(
            "Rate",
            format!("{rate} ({} concurrent loads)", report.phases.len()),
        ));
    }
    fields.push(generator_counter_field(report, out));
    out.fields(&fields);
    // The loads of a benchmark differ on purpose, so their combined latency means little.
    if load.is_some() || !run_result::is_benchmark(report) || out.is_verbose() {
        write_latency(report, overall, out);
        // If each load has one request type, the table of the loads has the same rows.
        if out.is_verbose() || loads(report).iter().any(|load| load.series.len() > 1) {
            write_series(series, out);
        }
    }
}

fn request_fields(report: &Report, overall: &Series, out: &Layout) -> Vec<Field> {
    let unsent = run_result::failed_before_sending(overall);
    let failed_requests = overall.failed - unsent;
    let [sent, succeeded, failed] =
        [overall.sent, overall.succeeded, failed_requests].map(number_format::count);
    let mut counts = format!("{sent} sent, {succeeded} succeeded, {failed} failed");
    if failed_requests > 0 {
        let ratio = failed_requests as f64 / overall.sent.max(1) as f64;
        counts.push_str(&format!(" ({})", number_format::value(ratio, "ratio")));
    }
    let mut fields = vec![Field::new("Requests", counts)];
    if unsent > 0 {
        let text = format!(
            "{} more failed before being sent",
            number_format::count(unsent)
        );
        fields.push(Field::new("", text).with_tone(Tone::Caution));
    }
    let loads = loads(report);
    let counters = COUNTERS.iter().filter_map(|(name, description)| {
        let counts = loads.iter().map(|load| load.counter(name));
        let count = counts.fold(0, u64::saturating_add);
        // A few late requests are normal, and the status of the load generator covers them.
        let is_shown = count > 0 && (*name != counter::LATE || out.is_verbose());
        is_shown.then(|| format!("{} {description}", number_format::count(count)))
    });
    fields.push(Field::new("", counters.collect::<Vec<_>>().join(", ")));
    fields.push(Field::new(
        "Statuses",
        describe_successes(overall, number_format::count),
    ));
    fields.extend(error_fields(report, overall, out));
    fields
}

pub(super) fn error_fields(report: &Report, overall: &Series, out: &Layout) -> Vec<Field> {
    let mut fields = Vec::new();
    for (index, text) in describe_errors(report, &overall.errors, out)
        .into_iter()
        .enumerate()
    {
        let label = if index == 0 { "Errors" } else { "" };
        fields.push(Field::new(label, text).with_tone(Tone::Caution));
    }
    fields.extend(server_message_fields(report, out));
    fields
}

fn server_message_fields(report: &Report, out: &Layout) -> Vec<Field> {
    let messages: Vec<&str> = run_result::server_messages(report).collect();
    let shown = messages.iter().take(out.limit(MAX_SERVER_MESSAGES));
    let mut fields: Vec<Field> = shown
        .enumerate()
        .map(|(index, message)| Field::new(if index == 0 { "Messages" } else { "" }, *message))
        .collect();
    if let omitted @ 1.. = messages.len() - fields.len() {
        fields.push(Field::new("", format!("({omitted} more with -v)")));
    }
    fields
}

/// Lists the counters of generator plugins: `1,200 x hit, 3 x miss`.
fn generator_counter_field(report: &Report, out: &Layout) -> Field {
    let counters = workflow::generator_counters(&report.metrics);
    let texts = counters
        .iter()
        .map(|(name, count)| format!("{} x {name}", number_format::count(*count)));
    let texts = out.abridge(texts, MAX_GENERATOR_COUNTERS);
    Field::new("Counters", texts.join(", "))
}

/// Describes the most frequent classes of errors, such as `40 x HTTP 429 (too many requests)`.
pub(super) fn describe_errors(report: &Report, errors: &Counts, out: &Layout) -> Vec<String> {
    let mut classes: Vec<(&String, &u64)> = errors.iter().collect();
    classes.sort_by_key(|(_, count)| Reverse(**count));
    let texts = classes.into_iter().map(|(class, count)| {
        let count = number_format::count(*count);
        format!("{count} x {}", describe_class(report, class))
    });
    out.abridge(texts, MAX_ERROR_CLASSES)
}

fn describe_class(report: &Report, class: &str) -> String {
    let Some(status) = class.strip_prefix("http/") else {
        return class.to_owned();
    };
    let meaning = match status {
        "401" => "unauthorized",
        "403" => "forbidden",
        "404" => "not found",
        "409" => "conflict",
        "410" => "gone",
        "429" if server_metrics::has_rejections(report) => "rejected by API Priority and Fairness",
        "429" => "too many requests",
        "500" => "internal server error",
        "503" => "service unavailable",
        "504" => "gateway timeout",
        _ => return format!("HTTP {status}"),
    };
    format!("HTTP {status} ({meaning})")
}

fn describe_rates(rates: Rates) -> String {
    format!(
        "{}, {} received",
        rates.describe(|rate| format!("{} req/s", number_format::rate(rate))),
        number_format::value(rates.received_bytes, "bytes-per-second")
    )
}

fn rate_fields(load: &Phase, out: &Layout) -> Vec<Field> {
    let received = load.overall.received_bytes;
    let mut rate = describe_rates(Rates::from_phases(&[load]));
    if let Some(iterations) = load.metric(metric::ITERATION_RATE) {
        rate = format!("{} iterations/s, {rate}", number_format::rate(iterations));
    }
    let uncompressed = load.overall.counters.get(counter::UNCOMPRESSED_BYTES);
    if let Some(&bytes) = uncompressed.filter(|bytes| **bytes != received && out.is_verbose()) {
        let bytes = number_format::value(
            per_second(bytes, rates::receiving_ns(load)),
            "bytes-per-second",
        );
        rate.push_str(&format!(" ({bytes} uncompressed)"));
    }
    let mut fields = vec![Field::new("Rate", rate)];
    if let waits @ 1.. = load.counter(counter::STREAM_WAITS) {
        let [p50, p99, max] = [
            metric::STREAM_WAIT_P50,
            metric::STREAM_WAIT_P99,
            metric::STREAM_WAIT_MAX,
        ]
        .map(|name| number_format::seconds(load.metric(name).unwrap_or_default()));
        let waits = kperf_text::count(number_format::count(waits), "request");
        let text = format!("{waits} waited for a stream: p50 {p50}, p99 {p99}, max {max}");
        fields.push(Field::new("Streams", text));
    }
    fields
}

fn write_latency(report: &Report, overall: &Series, out: &mut Layout) {
    if overall.response_time.count == 0 {
        return;
    }
    let (headers, quantiles): (&[&str], &[f64]) = if out.is_verbose() {
        (
            &["min", "p50", "p90", "p95", "p99", "p99.9", "max"],
            &[0.0, 0.5, 0.9, 0.95, 0.99, 0.999, 1.0],
        )
    } else {
        (&["p50", "p90", "p99", "max"], &[0.5, 0.9, 0.99, 1.0])
    };
    let cells = |histogram| Some(number_format::quantiles(histogram, quantiles));
    // A verbose summary has a table of the server-side latencies.
    let server_side =
        server_metrics::single_latency(report, quantiles).filter(|_| !out.is_verbose());
    let rows = [
        (
            "response",
            cells(&overall.response_time),
            "from scheduled send",
        ),
        ("service", cells(&overall.service_time), "from actual send"),
        ("server-side", server_side, "from /metrics"),
    ];
    let rows = rows.into_iter().filter_map(|(name, cells, remark)| {
        Some(Row {
            remark: remark.to_owned(),
            ..Row::new(name, cells?)
        })
    });
    let mut table = Table::new("Latency", headers, rows);
    table.drop_remarks_unless_they_fit();
    out.table(&table);
    out.end_block();
}

/// Writes the response time of each kind of request, the most frequent first.
fn write_series(series: &[Series], out: &mut Layout) {
    if series.len() < 2 {
        return;
    }
    let mut series: Vec<&Series> = series.iter().collect();
    series.sort_by_key(|series| Reverse(series.sent));
    let rows = series.iter().map(|series| {
        let counts = [series.sent, series.failed].map(number_format::count);
        let latencies = number_format::quantiles(&series.response_time, &[0.5, 0.99]);
        Row {
            remark: describe_successes(series, number_format::count),
            ..Row::new(&series.name, counts.into_iter().chain(latencies))
        }
    });
    let table = Table::new("By request type", &["sent", "failed", "p50", "p99"], rows);
    out.limited_table(table, MAX_SERIES);
}

pub(super) fn generator_fields(report: &Report, verbose: bool) -> Vec<Field> {
    let status = GeneratorState::of(report);
    let is_ok = status == Some(GeneratorState::Ok);
    if report.phases.is_empty() || is_ok && loads(report).is_empty() && !verbose {
        return Vec::new();
    }
    let metric = |name| Some(number_format::seconds(single_load(report)?.metric(name)?));
    let lag = run_result::send_lag_remark(report, number_format::seconds);
    let is_delivered = GeneratorEffect::of(report).is_some_and(|effect| effect.is_load_delivered());
    let (text, tone) = match status {
        Some(GeneratorState::Ok) => (format!("ok{lag}"), Tone::Plain),
        Some(GeneratorState::Degraded) => (format!("degraded{lag}"), Tone::Caution),
        Some(GeneratorState::ServerBehind) => (
            "latency is underestimated, because requests were never sent".to_owned(),
            Tone::Caution,
        ),
        Some(GeneratorState::Failed) => ("a generator plugin failed".to_owned(), Tone::Bad),
        Some(GeneratorState::Saturated) if is_delivered => (
            format!("saturated{lag}, but the load was delivered"),
            Tone::Caution,
        ),
        Some(GeneratorState::Saturated) => (
            format!("saturated{lag}: metrics are not reliable"),
            Tone::Bad,
        ),
        _ => (
            "unknown status: metrics are not reliable".to_owned(),
            Tone::Bad,
        ),
    };
    let mut fields = vec![Field::new("Load generator", text).with_tone(tone)];
    if let Some(cpu) = metric(metric::CPU_PER_REQUEST).filter(|_| verbose) {
        let lag = metric(metric::SEND_LAG_P50)
            .map_or_else(String::new, |lag| format!(", send lag p50 {lag}"));
        fields.push(Field::new("", format!("{cpu} CPU per request{lag}")));
    }
    fields
}
