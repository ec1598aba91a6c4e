//! Renders a [`TrafficSummary`]. Names are long, so they come last in each row, as in `ps`.

use unicode_width::UnicodeWidthChar as _;

use super::{
    layout::{Field, Layout, Style, WIDTH},
    number_format::{self, NO_VALUE},
    sanitise_and_wrap::{clean, quote_keywords, width},
};
use crate::{
    report_builder::per_second,
    traffic_summary::{Cost, CostRow, Ranking, TrafficSummary},
};

const HEADERS: [&str; 6] = ["share", "count", "time", "mean", "errors", "429"];
const GAP: &str = "  ";
/// Minimum width of the name column, whatever the width of the values.
const MIN_NAME_WIDTH: usize = 10;

/// Renders the totals, and the first `limit` rows of each table for each ranking.
pub fn render_traffic(summary: &TrafficSummary, rankings: &[Ranking], limit: usize) -> String {
    let mut out = Layout::new(Style::default());
    out.fields(&total_fields(summary));
    let mut text = out.into_text();
    for (subject, rows) in [
        ("Users", &summary.users),
        ("User agents", &summary.user_agents),
        ("Request types", &summary.request_types),
        ("Impersonators", &summary.impersonators),
    ] {
        for &ranking in rankings {
            let rows = ranking.top(rows, limit);
            if !rows.is_empty() {
                text.push_str(&table(subject, ranking, &rows, &summary.total));
            }
        }
    }
    text.trim_end().to_owned() + "\n"
}

fn total_fields(summary: &TrafficSummary) -> Vec<Field> {
    let total = &summary.total;
    let [requests, long_running, errors, rejected] = [
        total.requests,
        total.long_running,
        total.errors,
        total.rejected,
    ]
    .map(number_format::count);
    let counts = match summary.length_ns {
        0 => requests,
        length_ns => format!(
            "{requests} in {} ({} req/s)",
            number_format::nanoseconds(length_ns),
            number_format::rate(per_second(total.requests, length_ns))
        ),
    };
    let time = match total.mean_ns {
        None => "not recorded".to_owned(),
        Some(mean_ns) => {
            let [sum, mean, max] =
                [total.time_ns, mean_ns, total.max_ns].map(number_format::nanoseconds);
            format!("{sum} in total, mean {mean}, max {max}")
        }
    };
    let mut fields = vec![
        Field::new("Requests", counts),
        Field::new("Server time", time),
    ];
    if total.long_running > 0 {
        let requests = kperf_text::count(long_running, "long-running request");
        fields.push(Field::new(
            "",
            format!("excludes {requests} (watch, exec, log, proxy)"),
        ));
    }
    fields.push(Field::new(
        "Errors",
        format!("{errors}, including {rejected} x HTTP 429"),
    ));
    let skipped = summary.skipped.iter();
    let skipped: Vec<String> = skipped
        .map(|(reason, count)| format!("{} x {reason}", number_format::count(*count)))
        .collect();
    fields.push(Field::new("Skipped", skipped.join(", ")));
    if summary.approximate {
        let note =
            "too many distinct names to count all of them: the values of a row may be too low";
        fields.push(Field::new("Note", note));
    }
    fields
}

fn table(subject: &str, ranking: Ranking, rows: &[&CostRow], total: &Cost) -> String {
    let key = match ranking {
        Ranking::Time => "time",
        Ranking::Count => "count",
        Ranking::Errors => "errors",
    };
    let mut lines = vec![(HEADERS.map(str::to_owned), "name".to_owned())];
    lines.extend(
        rows.iter()
            .map(|row| (cells(&row.cost, ranking, total), clean(&row.name))),
    );
    let mut widths = [0; HEADERS.len()];
    for (cells, _) in &lines {
        for (column, cell) in widths.iter_mut().zip(cells) {
            *column = width(cell).max(*column);
        }
    }
    let mut text = format!("{subject} by {key}\n");
    for (cells, name) in &lines {
        let cells = cells.iter().zip(widths);
        let mut prefix: String = cells
            .map(|(cell, column)| format!("{GAP}{cell:>column$}"))
            .collect();
        let indent = prefix.len();
        // Leave space for the quotes around a keyword.
        let available = WIDTH.saturating_sub(indent + GAP.len() + 2);
        for part in split(name, available.max(MIN_NAME_WIDTH)) {
            let line = format!("{prefix}{GAP}{}", quote_keywords(part));
            text.push_str(line.trim_end());
            text.push('\n');
            prefix = " ".repeat(indent);
        }
    }
    text + "\n"
}

fn cells(cost: &Cost, ranking: Ranking, total: &Cost) -> [String; 6] {
    let time = |ns: Option<u64>| ns.map_or_else(|| NO_VALUE.to_owned(), number_format::nanoseconds);
    [
        format!("{:.1}%", 100.0 * ranking.share(cost, total)),
        number_format::count(cost.requests),
        time((cost.timed > 0).then_some(cost.time_ns)),
        time(cost.mean_ns),
        number_format::count(cost.errors),
        number_format::count(cost.rejected),
    ]
}

/// Splits a name into parts of at most `columns` columns, after a separator if possible. Returns at least one part.
fn split(name: &str, columns: usize) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut rest = name;
    loop {
        let mut used = 0;
        let overflow = rest.char_indices().find(|(_, c)| {
            used += c.width().unwrap_or(0);
            used > columns
        });
        let Some((end, _)) = overflow else {
            parts.push(rest);
            return parts;
        };
        let separator = rest.split_at(end).0.rfind([' ', ':', '/', '.']);
        let (part, tail) = rest.split_at(separator.map_or(end, |offset| offset + 1));
        parts.push(part);
        rest = tail.trim_start();
    }
}
