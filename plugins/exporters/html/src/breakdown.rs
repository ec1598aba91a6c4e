//! Shows the latency breakdown of each load, as tables and as a stacked chart.

use maud::{Html, html};
use run_result::{Breakdown, Part};

use crate::{
    chart::{Bar, BarGroup, SECONDS, Segment, StackedBars},
    table::{Cell, table},
    units::format_seconds,
};

const TITLE: &str = "Mean latency by component";
const MAX_LOADS: usize = 10;
/// A negative time is drawn only if it is at least this fraction of the longest bar. Smaller ones are noise, and would
/// extend the axis by a whole step.
const MIN_NEGATIVE: f64 = 0.02;

/// Renders nothing if there are no breakdowns.
pub(crate) fn render(breakdowns: &[Breakdown<'_>]) -> Html {
    if breakdowns.is_empty() {
        return html! {};
    }
    let shown = || breakdowns.iter().take(MAX_LOADS);
    let longest = shown()
        .map(|load| load.baseline().unwrap_or(0.0) + load.added().max(0.0))
        .fold(0.0, f64::max);
    let groups = shown().map(|load| bar_group(load, longest * MIN_NEGATIVE));
    let mut note = "Mean time per request, including requests that failed with an HTTP status other than 401, 403 and 429.".to_owned();
    if let omitted @ 1.. = breakdowns.len().saturating_sub(MAX_LOADS) {
        let loads = kperf_text::count(omitted, "more load");
        note.push_str(&format!(" The JSON report has {loads}."));
    }
    let title = match breakdowns {
        [only] if only.is_plain() => "Latency breakdown",
        _ => "Latency breakdown by load",
    };
    let chart = StackedBars {
        title: title.to_owned(),
        groups: groups.collect(),
        note,
    };
    html! {
        div.row { @for breakdown in shown() { (load_table(breakdown)) } }
        (chart)
    }
}

/// Builds the bars of the baseline and of the measured period. If a component got faster, a third bar shows the changes.
fn bar_group(breakdown: &Breakdown<'_>, min_negative: f64) -> BarGroup {
    let bar = |name: &'static str, seconds: fn(&Part) -> f64, text: String| {
        let segments = breakdown.parts.iter().map(|part| Segment {
            name: part.component.title(),
            class: part.component.as_str(),
            seconds: seconds(part),
        });
        let is_drawn =
            |segment: &Segment| segment.seconds >= 0.0 || segment.seconds < -min_negative;
        Bar {
            name,
            segments: segments.filter(is_drawn).collect(),
            text,
        }
    };
    let added = breakdown.added();
    let mut heading = if breakdown.is_plain() {
        ""
    } else {
        breakdown.load
    }
    .to_owned();
    let mut bars = Vec::new();
    if let Some(baseline) = breakdown.baseline() {
        heading.push_str(&format!(": {} per request", format_change(added)));
        let baseline_of = |part: &Part| part.baseline.unwrap_or(0.0);
        bars.push(bar("baseline", baseline_of, format_seconds(baseline)));
        bars.push(bar(
            "measured",
            Part::measured,
            format_seconds(baseline + added),
        ));
        if breakdown
            .parts
            .iter()
            .any(|part| part.added < -min_negative)
        {
            bars.push(bar("change", |part| part.added, format_change(added)));
        }
    } else {
        bars.push(bar("measured", Part::measured, format_seconds(added)));
    }
    if let Some(cause) = breakdown.parts.iter().find(|part| part.is_cause) {
        let (name, share) = (cause.component.title(), cause.share_text());
        heading.push_str(&format!(" · cause: {name} ({share})"));
    }
    BarGroup { heading, bars }
}

fn load_table(breakdown: &Breakdown<'_>) -> Html {
    let has_baseline = breakdown.baseline().is_some();
    let format_added = if has_baseline {
        format_change
    } else {
        format_seconds
    };
    let cells = |baseline: Option<f64>, added: Cell, share: Cell| {
        if has_baseline {
            vec![Cell::value(baseline, SECONDS), added, share]
        } else {
            vec![added, share]
        }
    };
    let parts = breakdown.parts.iter().map(|part| {
        let suffix = if part.is_cause { " (cause)" } else { "" };
        let share = Cell::new(part.share.unwrap_or(0.0), part.share_text());
        let name = format!("{}{suffix}", part.component.title());
        let added = Cell::new(part.added, part.added_text(format_added));
        (name, cells(part.baseline, added, share))
    });
    let total = cells(
        breakdown.baseline(),
        Cell::new(breakdown.added(), format_added(breakdown.added())),
        Cell::new(1.0, String::new()),
    );
    let rows: Vec<_> = parts.chain([("total".to_owned(), total)]).collect();
    let headers: &[&str] = if has_baseline {
        &["component", "baseline", "added", "share"]
    } else {
        &["component", "mean", "share"]
    };
    if breakdown.is_plain() {
        table(TITLE, headers, &rows)
    } else {
        table(&format!("{TITLE}: {}", breakdown.load), headers, &rows)
    }
}

fn format_change(seconds: f64) -> String {
    let sign = if seconds > 0.0 { "+" } else { "" };
    format!("{sign}{}", format_seconds(seconds))
}
