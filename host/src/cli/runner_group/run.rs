//! `rg run`: validates and creates runner groups, and optionally waits for them.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use kperf_cluster::access::grant::Grant;
use kperf_pods::group::check_rights;

use super::{
    RunArgs,
    groups::{all, connect},
    results::{self, Waited},
};
use crate::{
    cli::{affinity, cluster::Connected, config::each},
    input::profile::GroupFile,
    load::{access, preview::countdown, target},
    output::live::Live,
    plugins::Plugins,
    process::{
        exit::{Exit, Failed, OrExit as _, bail_usage},
        waiter::Waiter,
    },
    run::signals,
    runner_group::{
        Group, GroupOptions, Running, SpecUri, prepare, start_in_cluster, start_locally,
    },
    servers::Observer,
};

pub(super) fn run(args: &RunArgs, live: &Live) -> Result<Exit, Failed> {
    if args.server.when()?.asked() && !args.wait && args.local.is_none() {
        bail_usage!(
            "--server-metrics requires --wait or --local: this process must keep running to scrape the server"
        );
    }
    let uris = each(&args.groups, |text| Ok(text.parse::<SpecUri>()?))?;
    let is_config_map = |uri| matches!(uri, &SpecUri::ConfigMap { .. });
    let needs_cluster = args.local.is_none() || uris.iter().any(is_config_map);
    let connected = needs_cluster.then(|| connect(&args.place.target));
    let connected = connected.transpose()?;
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let groups = prepared(args, &uris, connected.as_ref(), &mut plugins, live)?;
    let names: Vec<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    results::check_outputs(&args.output, &names, &mut plugins)?;
    confirm(args, &groups, connected.as_ref(), &mut plugins)?;
    match connected {
        Some(connected) if args.local.is_none() => {
            in_cluster(args, &groups, &connected, plugins, live)
        }
        _ => locally(args, &groups, plugins, live),
    }
}

/// Prints the target and the confirmation countdown on behalf of the runners, which have no terminal.
fn confirm(
    args: &RunArgs,
    groups: &[Group],
    connected: Option<&Connected>,
    plugins: &mut Plugins,
) -> Result<(), Failed> {
    let choice = args.place.target.choice().or_exit(Exit::Usage)?;
    if !countdown::is_required(&choice) {
        return connected.map_or_else(|| target::announce(&choice), |_| Ok(()));
    }
    let target = match connected {
        Some(connected) => connected.resolved.clone(),
        None => target::resolve(&choice)?,
    };
    let mut phases = Vec::new();
    for group in groups {
        phases.extend(group.phases(plugins)?);
    }
    countdown::confirm_load(&target, &phases, &signals::stop())
}

/// Reads and validates the files of all groups.
fn prepared(
    args: &RunArgs,
    uris: &[SpecUri],
    connected: Option<&Connected>,
    plugins: &mut Plugins,
    live: &Live,
) -> Result<Vec<Group>, Failed> {
    let waiter = Waiter::new().or_exit(Exit::Failure)?;
    let (waiter, cluster) = match connected {
        Some(connected) => (&connected.waiter, Some(&connected.cluster)),
        None => (&waiter, None),
    };
    let affinity: Vec<_> = affinity::of(&args.affinity).into_iter().collect();
    let mut groups: Vec<Group> = Vec::with_capacity(uris.len());
    for (uri, text) in uris.iter().zip(&args.groups) {
        let file = waiter.wait(uri.read(cluster, args.lenient));
        let file = file.or_exit(Exit::Usage)?;
        if matches!(uri, SpecUri::ConfigMap { .. }) {
            confirmed(&file, args)
                .with_context(|| text.clone())
                .or_exit(Exit::Usage)?;
        }
        let options = GroupOptions {
            affinity: affinity.clone(),
            grants: args.grants.grants.clone(),
            flow: args.runner_flowcontrol.clone(),
            image: args.runner_image.clone(),
            verbosity: args.runner_verbosity,
            raw_data: args.output.raw_data,
            ready_timeout: args.ready_timeout,
            seed: args.seed,
            count: args.local,
            access: None,
            is_simulator: args.place.target.sim.is_some(),
        };
        let group = prepare(file, &uri.default_name(), options, plugins)?;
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

fn locally(
    args: &RunArgs,
    groups: &[Group],
    plugins: Plugins,
    live: &Live,
) -> Result<Exit, Failed> {
    let target = args.place.target.for_local_runners()?;
    let stop = signals::stop();
    let mut observer = target.observe(args.server.when()?)?;
    if let Some(observer) = &mut observer {
        observer.ready();
    }
    let mut running = Vec::with_capacity(groups.len());
    for group in groups {
        running.push((group.name.clone(), start_locally(group, &target)?));
    }
    let waited = Waited {
        running,
        within: within(args),
        observer,
    };
    let waiter = Waiter::new().or_exit(Exit::Failure)?;
    results::wait(waited, &args.output, plugins, &waiter, &stop, live)
}

fn in_cluster(
    args: &RunArgs,
    groups: &[Group],
    connected: &Connected,
    plugins: Plugins,
    live: &Live,
) -> Result<Exit, Failed> {
    let namespace = &args.place.namespace;
    let Connected {
        waiter,
        cluster,
        resolved,
    } = connected;
    // Validate all groups before creating any.
    for group in groups {
        group.in_namespace(namespace)?;
    }
    let everywhere = groups
        .iter()
        .flat_map(|group| &group.grants)
        .any(|grant| grant.namespace().is_none());
    waiter.wait(check_rights(cluster, namespace, everywhere))?;
    let stop = signals::stop();
    let mut observer = if args.wait {
        Observer::begin(&resolved.server, false, args.server.when()?)
    } else {
        None
    };
    if let Some(observer) = &mut observer {
        observer.ready();
    }
    let starting = groups.iter().cloned().map(|group| {
        let (cluster, namespace, stop) = (cluster.clone(), namespace.clone(), stop.clone());
        async move { start_in_cluster(&group, &cluster, &namespace, &stop).await }
    });
    let started = waiter.wait(all(starting));
    let running = say_started(groups, started, namespace, live)?;
    if !args.wait {
        return Ok(Exit::Success);
    }
    let waited = Waited {
        running,
        within: within(args),
        observer,
    };
    results::wait(waited, &args.output, plugins, waiter, &stop, live)
}

/// Prints the groups that were created. Fails if any group could not be created.
fn say_started(
    groups: &[Group],
    started: Vec<Result<Running, Failed>>,
    namespace: &str,
    live: &Live,
) -> Result<Vec<(String, Running)>, Failed> {
    let mut running = Vec::new();
    let mut failure = None;
    for (group, started) in groups.iter().zip(started) {
        match started {
            Ok(started) => {
                live.say(&format!(
"created runner group {} in namespace {namespace}: {}, run {}; service account permissions: {}",
group.name,
kperf_text::count(group.bundle.plan.count, "runner"),
group.run(),
access::listed(&group.grants).unwrap_or_else(|| "none".to_owned())
));
                running.push((group.name.clone(), started));
            }
            Err(failed) => {
                live.say(&format!("runner group {}: {failed}", group.name));
                failure.get_or_insert(failed.exit);
            }
        }
    }
    match failure {
        None => Ok(running),
        Some(exit) => Err(anyhow!(
            "cannot create {} of {} runner groups; any others keep running",
            groups.len() - running.len(),
            groups.len()
        ))
        .or_exit(exit),
    }
}

/// Checks a group file from a ConfigMap, which is untrusted because others may have written it. Its grants and image
/// must be confirmed by flags, and it must not set a service account.
fn confirmed(file: &GroupFile, args: &RunArgs) -> anyhow::Result<()> {
    if let Some(account) = &file.service_account {
        bail!(
            "the group file in the ConfigMap requests service account {account}; to allow this, save it as a local file \
             and pass that file instead"
        );
    }
    let granted = &args.grants.grants;
    let asked = file.grants.iter().chain(&file.profile.grants);
    let missing: Vec<&Grant> = asked.filter(|grant| !granted.contains(grant)).collect();
    let mut flags = Vec::new();
    if !missing.is_empty() {
        flags.push(access::flags(missing));
    }
    if let Some(image) = file.image.as_ref().filter(|_| args.runner_image.is_none()) {
        flags.push(kperf_text::flag("--runner-image", image));
    }
    if flags.is_empty() {
        return Ok(());
    }
    bail!(
        "the group file in the ConfigMap requests grants or an image that you must confirm; to allow this, add {}",
        flags.join(" ")
    )
}

fn within(args: &RunArgs) -> Option<Duration> {
    Some(args.timeout).filter(|timeout| !timeout.is_zero())
}
