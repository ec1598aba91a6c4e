//! Finds the keys of the plugin's configuration that do not apply to the test.

use crate::{
    config::Config,
    measurements::{Task, pod_startup},
    test_config::resolved::Test,
};

pub(crate) fn warnings(config: &Config, test: &Test) -> Vec<String> {
    let mut warnings = Vec::new();
    let uses_fallback = test.calls().any(|call| match &call.task {
        Task::PodStartup(pod_startup::Task::Start { thresholds, .. }) => thresholds.uses_fallback(),
        _ => false,
    });
    if config.threshold.is_some() && !uses_fallback {
        let message = "`threshold` has no effect, because no PodStartupLatency measurement lacks its own threshold; \
                       set the threshold in the test config, or the variable that it uses";
        warnings.push(message.to_owned());
    }
    for (key, is_set) in [
        ("overrides", !config.overrides.is_empty()),
        ("skipSteps", !config.skip_steps.is_empty()),
        ("skipMeasurements", !config.skip_measurements.is_empty()),
    ] {
        if is_set && config.test_config.is_none() {
            warnings.push(format!(
                "`{key}` has no effect without `testConfig`; use the keys of `workload`"
            ));
        }
    }
    warnings
}
