//! Splits a load between the runners of a group.

use kperf_pods::runner_group::Plan;

use crate::{
    input::profile::{ClientCount, Profile},
    load_driver::phases::PreparedPhase,
    process::exit_code::{ExitError, bail_usage},
};

/// With fewer requests in a phase, rounding can change the load of a runner by more than 5%.
const MIN_REQUESTS_PER_RUNNER: f64 = 20.0;

/// Fails if the load cannot be split between this many runners.
pub fn check_split(phases: &[PreparedPhase], runners: u32) -> Result<(), ExitError> {
    for phase in phases {
        let name = kperf_text::line(&phase.config.name);
        if let Some(total) = phase.config.total.filter(|total| *total < runners.into()) {
            bail_usage!(
                "--runners: {name} has a total of {total}, which is less than one request for each runner"
            );
        }
        if let Some(entry) = phase
            .generators
            .iter()
            .find(|entry| entry.plugin.inspection().arrivals)
        {
            bail_usage!(
                "--runners: plugin {} schedules its own requests, so its load cannot be split; use `kperf-host rg run` to send the whole load from each runner",
                entry.plugin.manifest().name
            );
        }
    }
    Ok(())
}

/// Returns a warning if the shares of the runners are too small to add up to the planned load.
pub(super) fn rounding_warning(phases: &[PreparedPhase], runners: u32) -> Option<String> {
    phases.iter().map(|phase| &phase.config).find_map(|phase| {
        let share = phase.pacing.count_by(phase.duration?) / f64::from(runners);
        (runners > 1 && share > 0.0 && share < MIN_REQUESTS_PER_RUNNER).then(|| {
            format!("{}: each runner has only {share:.1} requests to send, so rounding can change the rate and the duration; use fewer runners", kperf_text::line(&phase.name))
        })
    })
}

/// Reduces a profile in normal form to the share of one runner, if the plan splits the load.
pub(super) fn reduce_to_share(profile: &mut Profile, plan: &Plan, runner: u32) {
    let Some(multiple) = plan.total_load else {
        return;
    };
    let runners = i64::from(plan.count);
    let rate_share = |rate: f64| rate * f64::from(multiple) / f64::from(plan.count);
    // The first runners take the remainder.
    let count_share = |count: i64| {
        let total = count.saturating_mul(multiple.into());
        (total / runners + i64::from(i64::from(runner) < total % runners)).max(1)
    };
    for spec in &mut profile.specs {
        spec.rate = spec.rate.map(rate_share);
        for stage in &mut spec.stages {
            stage.rate_per_sec = rate_share(stage.rate_per_sec);
        }
        spec.total = spec.total.map(count_share);
        spec.conns = spec.conns.map(count_share);
        if let Some(ClientCount::Fixed(clients)) = &mut spec.client {
            *clients = count_share(*clients);
        }
    }
}
