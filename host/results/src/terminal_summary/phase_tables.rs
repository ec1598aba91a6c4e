//! Renders tables with one row per phase: several loads, the steps of a search, and bulk operations.

use std::collections::{HashMap, HashSet};

use kperf_report::{Counts, Phase, Report};
use run_result::{
    Impact, Step,
    rates::{Rates, measured},
};

use super::{
    layout::{Layout, Row, Table, Tone},
    loads::{describe_errors, loads},
    number_format::{self, NO_VALUE},
};
use crate::{
    histogram::DecodeCache, ordered_map::OrderedMap, report_builder::per_second,
    series_aggregation::HistogramSum,
};

const HEADERS: [&str; 5] = ["sent", "failed", "req/s", "p50", "p99"];
/// The index of the column `dropped`, which steps have if any of them dropped requests.
const DROPPED_COLUMN: usize = 2;
const QUANTILES: [f64; 2] = [0.5, 0.99];
const MAX_TITLE_CHARS: usize = 24;
const MAX_ROWS: usize = 16;
const MAX_STEPS: usize = 40;
/// A gap between successful responses is shown if it lasts this many seconds, and [`MIN_GAP_REQUESTS`] requests.
const MIN_GAP_SECONDS: f64 = 1.0;
const MIN_GAP_REQUESTS: f64 = 3.0;

/// Writes the steps, and the other loads if the run has several.
pub(super) fn write_loads(report: &Report, out: &mut Layout) {
    let steps = Step::from_report(report);
    let impacts = Impact::by_phase(report);
    let phases_by_name: HashMap<_, _> = group_by_name(&report.phases, &[]).into_iter().collect();
    let latency_name = Step::latency_name(report);
    let has_drops = steps.iter().any(|step| step.dropped(report) > 0);
    let rows = steps.iter().map(|step| {
        let phases = phases_by_name.get(step.name).map_or(&[][..], Vec::as_slice);
        let mut cells = cells(phases, impacts.get(step.name));
        if latency_name.is_some() {
            cells.truncate(HEADERS.len() - QUANTILES.len());
            let times = step
                .latency(report, latency_name)
                .cloned()
                .unwrap_or_default();
            cells.extend(number_format::quantiles(&times, &QUANTILES));
        }
        if has_drops {
            cells.insert(DROPPED_COLUMN, number_format::count(step.dropped(report)));
        }
        Row {
            // Lower case, because only a threshold row may start with `PASS` or `FAIL`.
            status: Some(match step.passed {
                true => ("pass", Tone::Good),
                false if step.is_inconclusive => ("?", Tone::Caution),
                false => ("fail", Tone::Bad),
            }),
            detail: step.reason.to_owned(),
            ..Row::new(step.name, cells)
        }
    });
    let title = latency_name.map_or_else(
        || "Steps".to_owned(),
        |name| format!("Steps ({})", kperf_text::one_line(name, MAX_TITLE_CHARS)),
    );
    let mut headers = HEADERS.to_vec();
    if has_drops {
        headers.insert(DROPPED_COLUMN, "dropped");
    }
    out.limited_table(Table::new(&title, &headers, rows), MAX_STEPS);
    let loads = loads(report);
    if loads.len() > 1 {
        let groups = group_by_name(loads, &steps);
        let rows = groups.iter().map(|(name, phases)| {
            let impact = impacts.get(name);
            Row {
                detail: match (phases.as_slice(), impact) {
                    ([phase], Some(impact)) => describe_stall(phase, impact),
                    _ => String::new(),
                },
                ..Row::new(*name, cells(phases, impact))
            }
        });
        out.limited_table(Table::new("Loads", &HEADERS, rows), MAX_ROWS);
    }
}

pub(super) fn write_bulks(report: &Report, out: &mut Layout) {
    let (setup, others) = measured::split_setup(report);
    let is_verbose = out.is_verbose();
    let is_listed = |phase: &Phase| is_verbose || measured::is_listed(report, phase);
    let bulks = others.iter().filter(|phase| phase.is_bulk());
    let steps = Step::from_report(report);
    let is_step = |phase: &Phase| steps.iter().any(|step| step.name == phase.name);
    let has_bulk_steps = bulks.clone().any(is_step);
    let mut groups = group_by_name(bulks, &steps);
    groups.retain(|(_, phases)| phases.iter().copied().any(is_listed));
    if setup.iter().any(is_listed) {
        groups.insert(0, (measured::SETUP, setup.iter().collect()));
    }
    // The other writes of each step would displace the result of a search.
    if has_bulk_steps && !out.is_verbose() {
        groups.retain(|(_, phases)| phases.iter().any(|phase| phase.overall.failed > 0));
    }
    let rows = groups.iter().map(|(name, phases)| {
        let mut errors = Counts::new();
        for (class, count) in phases.iter().flat_map(|phase| &phase.overall.errors) {
            let total = errors.entry(class.clone()).or_default();
            *total = total.saturating_add(*count);
        }
        Row {
            detail: describe_errors(report, &errors, out).join(", "),
            ..Row::new(*name, cells(phases, None))
        }
    });
    let table = Table::new("Bulk operations", &HEADERS, rows);
    out.limited_table(table, MAX_ROWS);
}

/// Groups the phases that are not steps by name, because a benchmark may repeat a phase hundreds of times.
fn group_by_name<'a>(
    phases: impl IntoIterator<Item = &'a Phase>,
    steps: &[Step<'_>],
) -> Vec<(&'a str, Vec<&'a Phase>)> {
    let step_names: HashSet<&str> = steps.iter().map(|step| step.name).collect();
    let mut groups: OrderedMap<&str, Vec<&Phase>> = OrderedMap::default();
    for phase in phases {
        if !step_names.contains(phase.name.as_str())
            && let Some(group) = groups.entry(&phase.name, usize::MAX)
        {
            group.push(phase);
        }
    }
    groups.entries
}

/// Describes the requests that were never sent, and an unusually long gap between responses. Empty if there are neither.
fn describe_stall(phase: &Phase, impact: &Impact) -> String {
    let scheduled = phase.overall.sent.saturating_add(impact.never_sent);
    let rate = per_second(scheduled, phase.length_ns);
    let gap = impact
        .max_gap
        .filter(|gap| *gap >= MIN_GAP_SECONDS && gap * rate >= MIN_GAP_REQUESTS)
        .map(|gap| format!("no successful response for {}", number_format::seconds(gap)));
    let never_sent = (impact.never_sent > 0)
        .then(|| format!("{} never sent", number_format::count(impact.never_sent)));
    let facts: Vec<String> = never_sent.into_iter().chain(gap).collect();
    facts.join(", ")
}

/// Returns the cells for the sum of the phases. The percentiles of `impact` take precedence, because they include the
/// requests that were never sent.
fn cells(phases: &[&Phase], impact: Option<&Impact>) -> Vec<String> {
    if phases.is_empty() {
        return vec![NO_VALUE.to_owned(); HEADERS.len()];
    }
    let sum = |count: fn(&Phase) -> u64| {
        let counts = phases.iter().map(|phase| count(phase));
        counts.fold(0, u64::saturating_add)
    };
    let sent = sum(|phase| phase.overall.sent);
    let mut cells = vec![
        number_format::count(sent),
        number_format::count(sum(|phase| phase.overall.failed)),
        number_format::rate(Rates::from_phases(phases).throughput),
    ];
    match (phases, impact) {
        ([_], Some(impact)) => cells.extend(
            [impact.p50, impact.p99]
                .map(|time| time.map_or_else(|| NO_VALUE.to_owned(), number_format::seconds)),
        ),
        // An impact has no histogram to merge.
        (_, Some(_)) => {}
        (_, None) => {
            let mut times = HistogramSum::default();
            for phase in phases {
                times.add(&phase.overall.response_time, &DecodeCache::default());
            }
            cells.extend(number_format::quantiles(&times.finish(), &QUANTILES));
        }
    }
    cells.resize(HEADERS.len(), NO_VALUE.to_owned());
    cells
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::histogram::histogram;

    #[test]
    fn merges_percentiles_of_several_phases() {
        let [fast, slow] = [(10_000_000_u64, 3), (200_000_000, 1)].map(|(ns, count)| {
            let mut phase = Phase::default();
            phase.overall.response_time = histogram(&std::iter::repeat_n(ns, count).collect());
            phase
        });
        assert_eq!(cells(&[&slow, &fast], None)[3..], ["10.0 ms", "200 ms"]);
    }
}
