//! Merges the raw per-request data of all runners, ordered by completion time.

use anyhow::ensure;
use kperf_report::{Exchanges, FailedExchange};

/// Checks that all columns have the same length, and that each exchange belongs to an existing series.
pub(super) fn check(raw: &Exchanges, series: usize) -> anyhow::Result<()> {
    let rows = raw.series.len();
    let columns = [
        raw.intended_unix_us.len(),
        raw.response_ns.len(),
        raw.service_ns.len(),
        raw.failure.len(),
    ];
    let is_below =
        |indices: &[u32], end: usize| indices.iter().all(|index| (*index as usize) < end);
    ensure!(
        columns == [rows; 4],
        "corrupt report: the raw data columns have different lengths"
    );
    ensure!(
        is_below(&raw.series, series),
        "corrupt report: the raw data refers to an unknown request type"
    );
    ensure!(
        is_below(&raw.failure, raw.failures.len() + 1),
        "corrupt report: the raw data refers to an unknown error"
    );
    Ok(())
}

/// Adds the exchanges of a report. `series` maps its series to those of the merged report.
pub(super) fn add(sum: &mut Exchanges, raw: Exchanges, series: &[usize]) {
    let mut intern = |failure: FailedExchange| {
        let index = sum
            .failures
            .iter()
            .position(|existing| *existing == failure)
            .unwrap_or_else(|| {
                sum.failures.push(failure);
                sum.failures.len() - 1
            });
        index as u32 + 1
    };
    let mut failures = vec![0];
    failures.extend(raw.failures.into_iter().map(&mut intern));
    let map_series = |index: u32| {
        series
            .get(index as usize)
            .map_or(0, |mapped| *mapped as u32)
    };
    let map_failure = |index: u32| failures.get(index as usize).copied().unwrap_or(0);
    sum.series.extend(raw.series.into_iter().map(map_series));
    sum.intended_unix_us.extend(raw.intended_unix_us);
    sum.response_ns.extend(raw.response_ns);
    sum.service_ns.extend(raw.service_ns);
    sum.failure.extend(raw.failure.into_iter().map(map_failure));
}

pub(super) fn sort(raw: &mut Exchanges) {
    fn sorted<T: Copy>(column: &[T], order: &[(u128, usize)]) -> Vec<T> {
        let rows = order.iter().filter_map(|(_, row)| column.get(*row));
        rows.copied().collect()
    }
    let times = raw.intended_unix_us.iter().zip(&raw.response_ns);
    let ends = times.map(|(scheduled_us, response_ns)| {
        u128::from(*scheduled_us) * 1_000 + u128::from(*response_ns)
    });
    let mut order: Vec<(u128, usize)> = ends.zip(0..).collect();
    order.sort_unstable();
    raw.series = sorted(&raw.series, &order);
    raw.intended_unix_us = sorted(&raw.intended_unix_us, &order);
    raw.response_ns = sorted(&raw.response_ns, &order);
    raw.service_ns = sorted(&raw.service_ns, &order);
    raw.failure = sorted(&raw.failure, &order);
}
