//! Splits a load between the runners of a group.

use kperf_engine::config::ArrivalProcess;
use kperf_input::profile::{CountOrAuto, Profile};
use kperf_pods::runner_group::Plan;
use kperf_process::exit_code::{ExitError, bail_usage};

use crate::load::phases::PreparedPhase;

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

/// Returns a warning for each number that the user has set, and that is too low to be split. The runners share
/// `copies` times the clients of the profile.
pub fn split_warnings(
    profile: &Profile,
    phases: &[PreparedPhase],
    copies: u32,
    runners: u32,
) -> Vec<String> {
    let clients = profile
        .specs
        .iter()
        .filter_map(|spec| profile.flags.client.or(spec.client)?.fixed())
        .map(|clients| clients.saturating_mul(copies.into()));
    let watches = phases.iter().filter_map(PreparedPhase::min_held_watches);
    [("client", clients.min()), ("held watch", watches.min().map(i64::from))]
        .into_iter()
        .filter_map(|(noun, count)| {
            let count = count.filter(|count| (1..runners.into()).contains(count))?;
            Some(format!("--runners: each runner needs a {noun}, so the load has {runners} instead of {count}; use fewer runners"))
        })
        .collect()
}

/// Makes the runners of a split load take turns. With equal schedules, their requests would arrive in bursts.
pub(super) fn interleave(phases: &mut [PreparedPhase], plan: &Plan, runner: u32) {
    for phase in phases {
        if plan.total_load.is_some() && phase.config.arrivals == ArrivalProcess::Uniform {
            phase.config.arrivals = ArrivalProcess::Interleaved {
                index: runner,
                count: plan.count,
            };
        }
    }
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
        for count in [&mut spec.conns, &mut spec.client] {
            if let Some(CountOrAuto::Fixed(count)) = count {
                *count = count_share(*count);
            }
        }
    }
}
