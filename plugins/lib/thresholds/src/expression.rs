//! Reads the parts of a threshold expression that the host has validated. Its grammar is in
//! `host/results/src/threshold/parse.rs`.
//!
//! In `response p99 <= 1s over 30s`, the comparison is `response p99 <= 1s`, its bound is `1s`, and the rest are options.

use kperf_formats::go_duration;

const API_SLOS_PRESET: &str = "kubernetes-api-slos";
/// The strictest threshold of [`API_SLOS_PRESET`].
const SINGLE_OBJECT_SLO: &str = "api_call_latency p99 <= 1s";
/// The server-side metrics in seconds that are sums over a period.
const SERVER_TOTALS: [&str; 3] = ["server_cpu", "server_total_cpu", "server_webhook_time"];
/// After one of these words, a name is that of a request type and not of a metric.
const SERIES_KEYWORDS: [&str; 3] = ["response", "service", "errors"];

/// Splits the comparison into words, without labels and operator: `"list pods" response p99 <= 1s` into `"list pods"`,
/// `response`, `p99` and `1s`.
fn words(threshold: &str) -> impl Iterator<Item = &str> {
    let (mut is_quoted, mut is_escaped, mut is_label) = (false, false, false);
    let is_separator = move |c: char| {
        let was_label = is_label;
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            '{' | '}' if !is_quoted => is_label = c == '{',
            _ => {}
        }
        was_label || is_label || !is_quoted && (c.is_whitespace() || matches!(c, '<' | '>' | '='))
    };
    let words = comparison(threshold).split(is_separator);
    words.filter(|word| !word.is_empty())
}

/// Returns the name of the threshold's metric, or `None` for a threshold on a request type. In a name, `-` and `_` are
/// equivalent.
fn metric_name(threshold: &str) -> Option<String> {
    let mut words = words(threshold);
    let name = words.next()?.trim_matches('"');
    let is_series = words
        .next()
        .is_some_and(|word| SERIES_KEYWORDS.contains(&word));
    (!is_series).then(|| name.replace('-', "_"))
}

/// Returns the word that follows the subject: a statistic such as `p99` or `ratio`, or else the bound.
fn statistic(threshold: &str) -> Option<&str> {
    words(threshold)
        .skip(1)
        .find(|word| !SERIES_KEYWORDS.contains(word))
}

/// Returns the quantile of a threshold on a percentile: 0.999 for `p99.9`.
pub fn quantile(threshold: &str) -> Option<f64> {
    let percent: f64 = statistic(threshold)?.strip_prefix('p')?.parse().ok()?;
    Some(percent / 100.0)
}

/// Returns true if the threshold is on the ratio of failed requests, or on a metric that is a ratio.
pub fn is_on_ratio(threshold: &str) -> bool {
    statistic(threshold) == Some("ratio")
        || metric_name(threshold).is_some_and(|name| name.rsplit('_').next() == Some("ratio"))
}

/// Returns true if the threshold is on this metric or distribution.
pub fn is_on(threshold: &str, metric: &str) -> bool {
    metric_name(threshold).is_some_and(|name| name == metric)
}

/// Returns the value that the threshold requires of a label. The values of its labels must not contain commas or braces.
pub fn label<'a>(threshold: &'a str, key: &str) -> Option<&'a str> {
    let (labels, _) = threshold.split_once('{')?.1.split_once('}')?;
    let mut pairs = labels.split(',').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(name, _)| name.trim() == key)?;
    Some(value.trim().trim_matches('"'))
}

/// Returns true if `family` is the first word in the name of the threshold's metric.
fn is_on_family(threshold: &str, family: &str) -> bool {
    metric_name(threshold).is_some_and(|name| name.split('_').next() == Some(family))
}

/// Returns true if the threshold is on an observed component. A quoted name never refers to a component.
pub fn is_on_components(threshold: &str) -> bool {
    is_on_family(threshold, "component") && !threshold.trim_start().starts_with('"')
}

/// Returns true if the threshold is on a metric of the API servers.
pub fn is_on_servers(threshold: &str) -> bool {
    is_on_family(threshold, "server")
}

/// Returns true if the threshold is on the iterations of workflows.
pub fn is_on_workflows(threshold: &str) -> bool {
    is_on_family(threshold, "workflow")
}

/// Returns the position of the window or the abort that follows the comparison.
fn options_start(threshold: &str) -> Option<usize> {
    let bound_start = threshold.rfind(['<', '>', '=']).unwrap_or(0);
    let offsets = ["over", "abort"].map(|keyword| threshold.get(bound_start..)?.find(keyword));
    Some(bound_start + offsets.into_iter().flatten().min()?)
}

/// Returns true if the threshold has a window or an abort.
pub fn has_options(threshold: &str) -> bool {
    options_start(threshold).is_some()
}

/// Returns the threshold without its options. A preset becomes its strictest threshold.
pub fn comparison(threshold: &str) -> &str {
    let comparison = options_start(threshold).and_then(|end| threshold.get(..end));
    match comparison.unwrap_or(threshold).trim() {
        API_SLOS_PRESET => SINGLE_OBJECT_SLO,
        comparison => comparison,
    }
}

/// Returns true if the threshold has an abort.
pub fn can_abort(threshold: &str) -> bool {
    let options = options_start(threshold).and_then(|start| threshold.get(start..));
    options.is_some_and(|options| options.split_whitespace().any(|word| word == "abort"))
}

/// Returns true if the operator is `<` or `<=`.
pub fn is_upper_bound(threshold: &str) -> bool {
    let after_names = comparison(threshold).rsplit('"').next();
    after_names.is_some_and(|text| text.contains('<'))
}

/// Returns the bound of a threshold in seconds, if it has a unit of time and is no total, such as the servers' CPU time.
pub fn latency_bound(threshold: &str) -> Option<f64> {
    let has_time_unit = comparison(threshold).ends_with(['s', 'm', 'h']);
    let is_total = SERVER_TOTALS.iter().any(|name| is_on(threshold, name));
    Some(parse_bound(threshold)).filter(|bound| has_time_unit && !is_total && bound.is_finite())
}

/// Returns the bound of a threshold in its base unit, or NaN if it cannot be parsed.
pub fn parse_bound(threshold: &str) -> f64 {
    let bound = comparison(threshold)
        .rsplit(['<', '>', '='])
        .next()
        .unwrap_or_default();
    let bound = bound.replace(' ', "");
    let percent = bound
        .strip_suffix('%')
        .and_then(|digits| digits.parse().ok());
    // A component's limit is no latency, and its `m` may stand for millicores.
    let duration = || {
        go_duration::parse(&bound)
            .ok()
            .filter(|_| !is_on_components(threshold))
    };
    percent
        .map(|percent: f64| percent / 100.0)
        .or_else(|| bound.parse().ok())
        .or_else(|| duration().map(|ns| ns as f64 / 1e9))
        .unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_no_latency() {
        assert_eq!(latency_bound("server_latency p99 < 2s"), Some(2.0));
        assert_eq!(latency_bound("server_cpu<1m"), None);
        assert_eq!(latency_bound("server-cpu<1m"), None);
    }

    #[test]
    fn words_exclude_labels_and_keep_quoted_names() {
        let threshold = r#""list \" p50"{a="} p90", b="<"} response p99.9>=1s over 5s"#;
        let expected = [r#""list \" p50""#, "response", "p99.9", "1s"];
        assert_eq!(Vec::from_iter(words(threshold)), expected);
        assert!(!is_upper_bound(threshold));
        assert!(is_upper_bound("response p99 <= 1s"));
    }

    #[test]
    fn finds_metric_in_any_spelling_but_not_in_labels() {
        for (threshold, expected) in [
            ("pod_startup p99 < 5s", true),
            (" pod-startup{part=\"a\"} p99<5s", true),
            ("\"pod_startup\" p99 < 5s", true),
            ("component_metric{metric=\"pod_startup\"} max < 1", false),
            ("pod_startup response p99 < 1s", false),
        ] {
            assert_eq!(is_on(threshold, "pod_startup"), expected, "{threshold}");
        }
    }

    #[test]
    fn request_type_is_no_metric() {
        assert!(is_on_components("component-cpu max < 500m"));
        assert!(!is_on_components("component-list response p99 < 1s"));
        assert!(is_on_servers("server_cpu < 1s"));
        assert!(!is_on_servers("server-version errors ratio < 1%"));
        assert!(is_on_workflows("workflow_error_ratio < 1%"));
        assert!(!is_on_workflows("workflow-list service p99 < 1s"));
    }

    #[test]
    fn finds_abort_only_in_options() {
        assert!(can_abort("reached p99 < 1s over 5s\tabort after 1m"));
        assert!(!can_abort("\"list abort\" response p99 < 1s over 5s"));
    }
}
