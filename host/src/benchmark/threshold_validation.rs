//! Rejects thresholds that can match no result of a benchmark, before the benchmark starts.

use anyhow::bail;
use kperf_results::threshold::ThresholdSpec;
use kperf_runtime::Plugin;

use super::retry_report;
use crate::terminal::did_you_mean::closest_match;

/// Fails if the plugin declares its results, and a threshold names neither one of them nor a result of the host.
pub(super) fn check(plugin: &Plugin, thresholds: &[ThresholdSpec]) -> anyhow::Result<()> {
    let results = &plugin.manifest().declarations.results;
    if results.is_empty() {
        return Ok(());
    }
    for threshold in thresholds {
        let name = threshold
            .unknown_load_metric()
            .map(|name| name.replace('-', "_"));
        let is_unknown =
            |name: &String| !results.contains(name) && name != retry_report::API_RETRIES;
        let Some(name) = name.filter(is_unknown) else {
            continue;
        };
        let hint = closest_match(&name, results.iter().map(String::as_str)).map_or_else(
            || format!("it measures {}", results.join(", ")),
            |closest| format!("did you mean `{closest}`?"),
        );
        let location = threshold
            .location()
            .map_or_else(String::new, |location| format!("{location}: "));
        bail!(
            "{location}the threshold `{}` can never pass: the benchmark does not measure `{}`; {}",
            kperf_text::line(threshold.expression()),
            kperf_text::line(&name),
            kperf_text::line(&hint)
        );
    }
    Ok(())
}
