//! `rg run` and `rg result`: converts the flags to a request.

use std::{sync::Arc, time::Duration};

use kperf_plan::{GroupRequest, Input, Mode};
use kperf_process::exit_code::{Exit, ExitError, bail_usage};
use kperf_results::threshold::FailureLimit;
use kperf_run::{Invocation, output::live_progress::LiveView};
use kperf_workloads::runner_group::{GroupOptions, Launcher, Placement, Site, Supervision};

use super::{ResultArgs, RunArgs, with_flat_kperf_json};
use crate::cli::{
    EngineArgs, LoadArgs,
    common_flags::parse_each,
    node_affinity_flags,
    run_flags::{CommonArgs, defaults},
};

pub(super) fn run(
    args: RunArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let waits = args.wait || args.local.is_some();
    if args.server.scrape_schedule()?.is_explicit() && !waits {
        bail_usage!(
            "--server-metrics requires --wait or --local: this process must keep running to scrape the server"
        );
    }
    let uris = parse_each(&args.groups, |text| Ok((text.parse()?, text.to_owned())))?;
    let options = GroupOptions {
        affinity: node_affinity_flags::to_map(&args.affinity)
            .into_iter()
            .collect(),
        flow: args.runner_flowcontrol.clone(),
        image: args.runner_image.clone(),
        resources: args.resources.to_overrides(),
        verbosity: args.runner_verbosity,
        ready_timeout: args.ready_timeout,
        count: runner_count(&args)?,
        ..GroupOptions::default()
    };
    let local = args
        .local
        .map(|_| {
            args.place
                .target
                .for_local_runners(&invocation.warnings)
                .map(Arc::new)
        })
        .transpose()?;
    let launcher = Launcher {
        mode: if args.dry_run {
            Mode::Preview
        } else {
            Mode::Execute
        },
        site: match &local {
            Some(target) => Site::Local(Arc::clone(target)),
            None => Site::Cluster {
                namespace: args.place.namespace.clone(),
            },
        },
        supervision: if waits {
            Supervision::Attached
        } else {
            Supervision::Detached
        },
    };
    let common = CommonArgs {
        parameters: args.parameters,
        target: args.place.target,
        thresholds: args.thresholds,
        output: with_flat_kperf_json(args.output),
        labels: args.labels,
        dry_run: args.dry_run,
        timeout: Some(args.timeout),
        cleanup: args.cleanup,
        server: args.server,
        grants: args.grants,
        ..defaults()?
    };
    let mut request = to_request(&common, invocation, args.seed)?;
    request.run.allowed_programs = args.programs.allow;
    request.run.given_flags = args.given.0;
    request.run.parameters.is_lenient = args.lenient;
    request.run.placement = local.map(Placement::Local);
    request.launch(&uris, &options, launcher, live)
}

pub(super) fn result(
    args: ResultArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let common = CommonArgs {
        target: args.place.target,
        output: with_flat_kperf_json(args.output),
        timeout: Some(args.timeout),
        ..defaults()?
    };
    let mut request = to_request(&common, invocation, None)?;
    if !args.wait {
        request.run.timeout = Some(Duration::ZERO);
    }
    request.report(&args.place.namespace, &args.groups, live)
}

fn to_request(
    common: &CommonArgs,
    invocation: &Invocation,
    seed: Option<u64>,
) -> Result<GroupRequest, ExitError> {
    let input = Input::Files {
        paths: Vec::new(),
        plugin: None,
    };
    let mut run = common.to_request(
        invocation,
        input,
        &LoadArgs::default(),
        &EngineArgs::defaults(seed)?,
    )?;
    run.failure_limit = FailureLimit::Off;
    run.is_kperf_command = true;
    run.timeout = run.timeout.filter(|timeout| !timeout.is_zero());
    let outputs = std::mem::take(&mut run.outputs);
    Ok(GroupRequest { run, outputs })
}

fn runner_count(args: &RunArgs) -> Result<Option<u32>, ExitError> {
    match (args.local.flatten(), args.runners) {
        (Some(local), Some(runners)) if local != runners => bail_usage!(
            "--local {local} contradicts --runners {runners}; set the number of runners with only one of these flags"
        ),
        (local, runners) => Ok(local.or(runners)),
    }
}
