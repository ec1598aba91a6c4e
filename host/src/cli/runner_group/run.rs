//! `rg run`: validates and creates runner groups, and optionally waits for them.

use std::{cell::LazyCell, time::Duration};

use anyhow::{Context as _, anyhow, bail};
use kperf_cluster::access::grant::Grant;
use kperf_engine::StopSignal;
use kperf_pods::runner_group::{check_permissions, namespace_exists};
use kperf_results::threshold::ThresholdSpec;

use super::{
    MAX_LOCAL_RUNNERS, RunArgs,
    delete::{DELETE_TIMEOUT, delete_empty_namespace, delete_failed_group},
    lookup::{connect, join_ordered},
    results::{self, PendingGroups},
    setup::with_setup,
};
use crate::{
    cli::{cluster_connection::ClusterConnection, common_flags::parse_each, node_affinity_flags},
    input::{overrides::Overrides, profile::GroupFile},
    load_driver::{dry_run_preview::countdown, required_grants},
    output::live_progress::LiveView,
    plugins::{Plugins, file_access::FileAccess, shorthands},
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    },
    run::{PlannedLoad, signals},
    run_id,
    runner_group::{
        Group, GroupOptions, KindSource, LocalTarget, RunningGroup, SpecUri, prepare,
        start_in_cluster, start_locally,
    },
    server_metrics::Observer,
    target,
};

pub(super) fn run(args: &RunArgs, live: &LiveView) -> Result<Exit, ExitError> {
    if args.server.scrape_schedule()?.is_explicit() && !args.wait && args.local.is_none() {
        bail_usage!(
            "--server-metrics requires --wait or --local: this process must keep running to scrape the server"
        );
    }
    let uris = parse_each(&args.groups, |text| Ok(text.parse::<SpecUri>()?))?;
    let is_config_map = |uri| matches!(uri, &SpecUri::ConfigMap { .. });
    let needs_cluster = args.local.is_none() || uris.iter().any(is_config_map);
    let connection = needs_cluster.then(|| connect(&args.place.target));
    let connection = connection.transpose()?;
    // The launcher sends no load, but local runners share its cache.
    let mut plugins = Plugins::new()
        .or_exit(Exit::Failure)?
        .sending_load(args.local.is_some());
    let groups = prepare_groups(args, &uris, connection.as_ref(), &mut plugins, live)?;
    let names: Vec<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    results::check_outputs(&args.output, &names, &mut plugins)?;
    confirm(args, &groups, connection.as_ref())?;
    if let Some(connection) = connection.filter(|_| args.local.is_none()) {
        check_cluster(args, &groups, &connection)?;
        let stop = signals::new_stop();
        let target = || Ok(connection.resolved.clone());
        let (cluster, namespace) = (&connection.cluster, &args.place.namespace);
        let has_namespace = connection
            .runtime
            .block_on(namespace_exists(cluster, namespace))?;
        let result = with_setup(&groups, target, &stop, live, |groups| {
            run_in_cluster(args, groups, &connection, plugins, &stop, live)
        });
        // `cleanup: true` deletes a group together with the objects of its load.
        let may_be_empty = result.is_err() || groups.iter().any(|group| group.cleanup);
        if !has_namespace && may_be_empty {
            let deleted = delete_empty_namespace(&connection, namespace, DELETE_TIMEOUT, live);
            if let Err(error) = deleted {
                live.warn(error);
            }
        }
        return result;
    }
    let local = args.place.target.for_local_runners()?;
    let stop = signals::new_stop();
    with_setup(
        &groups,
        || target::resolve(local.choice()),
        &stop,
        live,
        |groups| run_locally(args, groups, &local, plugins, &stop, live),
    )
}

/// Prints the target and the confirmation countdown on behalf of the runners, which have no terminal.
fn confirm(
    args: &RunArgs,
    groups: &[Group],
    connection: Option<&ClusterConnection>,
) -> Result<(), ExitError> {
    let choice = args.place.target.choice().or_exit(Exit::Usage)?;
    if !countdown::is_required(&choice) {
        return connection.map_or_else(|| target::announce(&choice), |_| Ok(()));
    }
    let target = match connection {
        Some(connection) => connection.resolved.clone(),
        None => target::resolve(&choice)?,
    };
    groups.iter().for_each(|group| group.setup.print_plan());
    let phases: Vec<_> = groups.iter().flat_map(Group::phases).cloned().collect();
    countdown::confirm_load(&target, &phases, &signals::new_stop())
}

/// Reads and validates the files of all groups.
fn prepare_groups(
    args: &RunArgs,
    uris: &[SpecUri],
    connection: Option<&ClusterConnection>,
    plugins: &mut Plugins,
    live: &LiveView,
) -> Result<Vec<Group>, ExitError> {
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    let (runtime, cluster) = match connection {
        Some(connection) => (&connection.runtime, Some(&connection.cluster)),
        None => (&runtime, None),
    };
    let affinity: Vec<_> = node_affinity_flags::to_map(&args.affinity)
        .into_iter()
        .collect();
    let launch_id = LazyCell::new(|| launch_id(args, connection));
    let mut groups: Vec<Group> = Vec::with_capacity(uris.len());
    for (uri, text) in uris.iter().zip(&args.groups) {
        let file = runtime.block_on(uri.read(cluster, args.lenient, &Overrides::default()));
        let mut file = file.or_exit(Exit::Usage)?;
        if matches!(uri, SpecUri::ConfigMap { .. }) {
            check_untrusted_file(&file, args)
                .with_context(|| text.clone())
                .or_exit(Exit::Usage)?;
            // An untrusted file must not be able to send local files to the cluster.
            file.profile.files = Some(FileAccess::none());
        }
        if file.profile.needs_namespace() && !args.wait && args.local.is_none() {
            bail_usage!(
                "{}: a load with `setup`, `$namespace` or a manifest requires --wait or --local: this process must keep running to delete the run's namespace",
                file.location("loadProfile")
            );
        }
        if file.profile.cleanup && !args.wait && args.local.is_none() {
            bail_usage!(
                "{}: `cleanup: true` requires --wait or --local: this process must keep running to delete the load's objects",
                file.location("loadProfile")
            );
        }
        let options = GroupOptions {
            affinity: affinity.clone(),
            grants: args.grants.grants.clone(),
            enforces_baseline: args.grants.pod_security_baseline,
            flow: args.runner_flowcontrol.clone(),
            image: args.runner_image.clone(),
            resources: args.resources.to_overrides(),
            verbosity: args.runner_verbosity,
            raw_data: args.output.raw_data,
            ready_timeout: args.ready_timeout,
            seed: args.seed,
            count: Some(runner_count(args, &file)?),
            access: None,
            launch_id: Some(launch_id.clone()),
            is_simulator: args.place.target.sim.is_some(),
            kinds: KindSource::Flags(args.place.target.choice().or_exit(Exit::Usage)?),
        };
        let thresholds = file.profile.common.thresholds.clone();
        let group = prepare(file, &uri.default_name(), options, plugins)?;
        if matches!(uri, SpecUri::ConfigMap { .. }) {
            check_untrusted_load(&group).or_exit(Exit::Usage)?;
        }
        if !thresholds.is_empty() {
            PlannedLoad::from_runners(group.phases())
                .check_thresholds(&thresholds)
                .or_exit(Exit::Usage)?;
        }
        live.warn_all(&group.warnings);
        if groups.iter().any(|other| other.name == group.name) {
            bail_usage!(
                "duplicate runner group name {}; set a different `name` in one of the files",
                group.name
            );
        }
        groups.push(group);
    }
    Ok(groups)
}

/// Returns an ID with the server's time. An invalid target is reported later, after the errors in the files.
fn launch_id(args: &RunArgs, connection: Option<&ClusterConnection>) -> String {
    let target = match connection {
        Some(connection) => Some(connection.resolved.clone()),
        None if args.place.target.sim.is_some() => None,
        None => args
            .place
            .target
            .choice()
            .ok()
            .and_then(|choice| target::resolve(&choice).ok()),
    };
    target
        .as_ref()
        .map_or_else(run_id::generate, run_id::from_server_clock)
}

/// The number of runners of a group: from `--local N`, `--runners` or the file.
fn runner_count(args: &RunArgs, file: &GroupFile) -> Result<u32, ExitError> {
    let count = match (args.local.flatten(), args.runners) {
        (Some(local), Some(runners)) if local != runners => {
            bail_usage!(
                "--local {local} contradicts --runners {runners}; set the number of runners with only one of these flags"
            )
        }
        (local, runners) => local.or(runners).unwrap_or(file.count),
    };
    if args.local.is_some() && count > MAX_LOCAL_RUNNERS {
        bail_usage!(
            "--local starts at most {MAX_LOCAL_RUNNERS} runners per group, not {count}; use --runners to start fewer"
        );
    }
    Ok(count)
}

fn run_locally(
    args: &RunArgs,
    groups: &[Group],
    target: &LocalTarget,
    plugins: Plugins,
    stop: &StopSignal,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let mut observer = target.observe(args.server.scrape_schedule()?, &thresholds(groups))?;
    if let Some(observer) = &mut observer {
        observer.wait_until_ready();
    }
    let mut running = Vec::with_capacity(groups.len());
    for group in groups {
        running.push((group.name.clone(), start_locally(group, target)?));
    }
    let pending = PendingGroups {
        running,
        timeout: wait_timeout(args),
        observer,
    };
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    results::wait(pending, &runtime, stop, live).report(&args.output, plugins, stop, live)
}

/// Validates all groups and the user's permissions before anything is created.
fn check_cluster(
    args: &RunArgs,
    groups: &[Group],
    connection: &ClusterConnection,
) -> Result<(), ExitError> {
    let namespace = &args.place.namespace;
    for group in groups {
        group.in_namespace(namespace)?;
    }
    let is_cluster_wide = groups
        .iter()
        .flat_map(|group| &group.grants)
        .any(|grant| grant.namespace().is_none());
    let check = check_permissions(&connection.cluster, namespace, is_cluster_wide);
    Ok(connection.runtime.block_on(check)?)
}

fn run_in_cluster(
    args: &RunArgs,
    groups: &[Group],
    connection: &ClusterConnection,
    plugins: Plugins,
    stop: &StopSignal,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let namespace = &args.place.namespace;
    let ClusterConnection {
        runtime,
        cluster,
        resolved,
    } = connection;
    let mut observer = if args.wait {
        Observer::start(
            &resolved.server,
            false,
            args.server.scrape_schedule()?,
            &thresholds(groups),
        )
    } else {
        None
    };
    if let Some(observer) = &mut observer {
        observer.wait_until_ready();
    }
    let starting = groups.iter().cloned().map(|group| {
        let (cluster, namespace, stop) = (cluster.clone(), namespace.clone(), stop.clone());
        async move { start_in_cluster(&group, &cluster, &namespace, &stop).await }
    });
    let started = runtime.block_on(join_ordered(starting));
    let running = report_started(groups, started, namespace, live)?;
    if !args.wait {
        return Ok(Exit::Success);
    }
    let pending = PendingGroups {
        running,
        timeout: wait_timeout(args),
        observer,
    };
    let merged = results::wait(pending, runtime, stop, live);
    let failed = merged.failed.clone();
    let result = merged.report(&args.output, plugins, stop, live);
    for group in groups.iter().filter(|group| failed.contains(&group.name)) {
        if let Err(error) = delete_failed_group(connection, namespace, group, live) {
            live.warn(format_args!(
                "{error}; run `kperf-host rg delete` to delete runner group {}",
                group.name
            ));
        }
    }
    result
}

/// Prints the groups that were created. Fails if any group could not be created.
fn report_started(
    groups: &[Group],
    started: Vec<Result<RunningGroup, ExitError>>,
    namespace: &str,
    live: &LiveView,
) -> Result<Vec<(String, RunningGroup)>, ExitError> {
    let mut running = Vec::new();
    let mut failure = None;
    for (group, started) in groups.iter().zip(started) {
        match started {
            Ok(started) => {
                live.print_message(&format!(
"created runner group {} in namespace {namespace}: {}, run {}; service account permissions: {}",
group.name,
kperf_text::count(group.bundle.plan.count, "runner"),
group.run(),
required_grants::format_grants(&group.grants).unwrap_or_else(|| "none".to_owned())
));
                running.push((group.name.clone(), started));
            }
            Err(error) => {
                live.print_message(&format!("runner group {}: {error}", group.name));
                failure.get_or_insert(error.exit);
            }
        }
    }
    match failure {
        None => Ok(running),
        Some(exit) => Err(anyhow!(
            "cannot create {} of {} runner groups; any groups that were created keep running",
            groups.len() - running.len(),
            groups.len()
        ))
        .or_exit(exit),
    }
}

/// Checks a group file from a ConfigMap, which is untrusted because others may have written it. Its grants and image
/// must be confirmed by flags, and it must not set a service account or a set-up.
fn check_untrusted_file(file: &GroupFile, args: &RunArgs) -> anyhow::Result<()> {
    if let Some(account) = &file.service_account {
        bail!(
            "the runner group file in the ConfigMap requests service account {account}; to allow this, save the file locally \
             and pass its path to --runnergroup"
        );
    }
    if !file.profile.common.setup.is_empty() {
        bail!(
            "the runner group file in the ConfigMap has a `setup`, which would be applied with your credentials; to allow \
             this, save the file locally and pass its path to --runnergroup"
        );
    }
    let granted = &args.grants.grants;
    let requested = file.grants.iter().chain(&file.profile.common.grants);
    let missing: Vec<&Grant> = requested.filter(|grant| !granted.contains(grant)).collect();
    let mut flags = Vec::new();
    let has_missing_grants = !missing.is_empty();
    if has_missing_grants {
        flags.push(required_grants::format_flags(missing));
    }
    if let Some(image) = file.image.as_ref().filter(|_| args.runner_image.is_none()) {
        flags.push(kperf_text::flag("--runner-image", image));
    }
    if flags.is_empty() {
        return Ok(());
    }
    let unconfirmed = match (has_missing_grants, flags.len()) {
        (false, _) => "a runner image",
        (true, 1) => "plugin grants",
        (true, _) => "plugin grants and a runner image",
    };
    bail!(
        "the runner group file in the ConfigMap requests {unconfirmed}; to allow this, add {}",
        flags.join(" ")
    )
}

/// Rejects the `request` generator in a group file from a ConfigMap: it is built in, so it needs no grants, and it can
/// send any request. Checks the loaded plugins, because a file can name a plugin in several ways.
fn check_untrusted_load(group: &Group) -> anyhow::Result<()> {
    let mut entries = group.phases().iter().flat_map(|phase| &phase.generators);
    match entries
        .find(|entry| entry.is_builtin && entry.plugin.manifest().name == shorthands::REQUEST)
    {
        None => Ok(()),
        Some(entry) => bail!(
            "{}: the runner group file in the ConfigMap uses `request` or `steps`, which can send any request with your \
             permissions; to allow this, save the file locally and pass its path to --runnergroup",
            entry.location
        ),
    }
}

/// Returns the thresholds of all groups, which have already been validated.
fn thresholds(groups: &[Group]) -> Vec<ThresholdSpec> {
    groups
        .iter()
        .flat_map(|group| &group.bundle.plan.thresholds)
        .filter_map(|expression| ThresholdSpec::parse_for_load(expression).ok())
        .collect()
}

fn wait_timeout(args: &RunArgs) -> Option<Duration> {
    Some(args.timeout).filter(|timeout| !timeout.is_zero())
}
