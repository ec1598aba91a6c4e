//! Finds the thresholds that a chart shows as horizontal lines.

use kperf_sdk::report::Report;
use run_result::names::metric;

/// A threshold such as `"GET /version" response p99 <= 1s`.
pub(crate) struct ThresholdLine<'a> {
    expression: &'a str,
    limit: f64,
    /// The last word before the statistic: `response`, `errors`, or the name of a metric or distribution.
    subject: &'a str,
    /// For example `p99`. Empty for a metric.
    pub(crate) statistic: &'a str,
}

/// Returns the thresholds on `subject` with a finite limit.
pub(crate) fn on<'a>(report: &'a Report, subject: &str) -> Vec<ThresholdLine<'a>> {
    let of_run = report.thresholds.iter();
    let of_run = of_run.map(|threshold| (&*threshold.expression, threshold.limit));
    let of_benchmark = report
        .metrics
        .iter()
        .filter(|metric| metric.name == metric::LATENCY_THRESHOLD)
        .filter_map(|metric| Some((metric.label("expression")?, metric.value)));
    let mut lines: Vec<ThresholdLine<'a>> = of_run
        .chain(of_benchmark)
        .filter_map(|(expression, limit)| ThresholdLine::parse(expression, limit))
        .filter(|line| line.subject.replace('-', "_") == subject.replace('-', "_"))
        .collect();
    lines.sort_by(|a, b| a.limit.total_cmp(&b.limit));
    lines.dedup_by_key(|line| line.expression);
    lines
}

/// Returns the limits and labels of the thresholds on the latency of `subject`.
pub(crate) fn latency(report: &Report, subject: &str) -> Vec<(f64, String)> {
    matching(report, subject, |statistic| {
        !matches!(statistic, "" | "count" | "missing")
    })
}

/// Returns the limits and labels of the thresholds on `subject` whose statistic satisfies `is_shown`.
pub(crate) fn matching(
    report: &Report,
    subject: &str,
    is_shown: fn(&str) -> bool,
) -> Vec<(f64, String)> {
    on(report, subject)
        .into_iter()
        .filter(|line| is_shown(line.statistic))
        .map(|line| (line.limit, line.expression.to_owned()))
        .collect()
}

impl<'a> ThresholdLine<'a> {
    fn parse(expression: &'a str, limit: f64) -> Option<Self> {
        const OPERATOR: [char; 3] = ['<', '>', '='];
        let (left, _) = expression.rsplit_once(OPERATOR)?;
        let left = left.trim_end_matches(OPERATOR).trim();
        let (selector, statistic) = left.rsplit_once(' ').unwrap_or((left, ""));
        let selector = selector.trim_end();
        let without_labels = match selector.rsplit_once('{') {
            Some((name, labels)) if labels.ends_with('}') => name,
            _ => selector,
        };
        limit.is_finite().then_some(Self {
            expression,
            limit,
            subject: without_labels.rsplit(' ').next()?.trim_matches('"'),
            statistic,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_subject_and_statistic() {
        for (expression, subject, statistic) in [
            ("response p99 <= 1s", "response", "p99"),
            ("errors  ratio<1%", "errors", "ratio"),
            ("achieved_rate >= 5", "achieved_rate", ""),
            (r#""GET /a?b=c" response max < 1s"#, "response", "max"),
            (r#"pod_startup{set="a b"} p50 < 5s"#, "pod_startup", "p50"),
        ] {
            let line = ThresholdLine::parse(expression, 1.0).unwrap();
            assert_eq!((line.subject, line.statistic), (subject, statistic));
        }
        assert!(ThresholdLine::parse("load p99", 1.0).is_none());
    }
}
