//! Prepares the phases of a profile: loads the plugins and validates their configurations. Every error names its line.

use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use http::HeaderValue;
use kperf_engine::{
    config::Growth,
    request::{ExchangeKind, ExpectedStatuses},
};
use kperf_generator::{Generator, SharedInstances};
use kperf_input::{
    plugins::{Plugins, file_access::FileAccess, lockfile::Lock, suggest_only},
    profile::{self, KeyError, Profile, ProfileError, ResolvedProfile},
    units,
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_runtime::{DataFiles, OpenContext, World};
use tracing::subscriber::NoSubscriber;

use crate::load::{
    generator_request_source::WeightedGenerator,
    kind_discovery::{EntryDiscovery, KindCache},
    object_hints::{self, ObjectHints},
    phases::PreparedPhase,
};

/// The profile and the entry from which a generator was loaded, for the locations of later errors.
#[derive(Debug)]
pub struct EntryOrigin {
    profile: Arc<Profile>,
    entry: profile::RequestSpec,
}

/// Loads the plugin of every entry and validates its configuration. Invalid keys are reported with their lines.
pub fn prepare_phases(
    profile: &Profile,
    resolved: &ResolvedProfile,
    plugins: &mut Plugins,
) -> Result<Vec<PreparedPhase>, ExitError> {
    let profile = &*profile.with_variables();
    let mut phases = Vec::with_capacity(resolved.phases.len());
    let mut instances = SharedInstances::default();
    let files = profile.files(plugins.loader());
    let lock = profile.lock().or_exit(Exit::Usage)?;
    let printer = plugins.loader().warnings().clone();
    let kinds = Arc::new(KindCache::new(printer.clone()));
    let mut shared_profile = None;
    for (spec, config) in profile.specs.iter().zip(&resolved.phases) {
        let mut generators = Vec::with_capacity(spec.entries.len());
        for entry in &spec.entries {
            let mut loaded = load_generator(
                profile,
                entry,
                (&files, &lock, &kinds),
                plugins,
                &mut instances,
            )?;
            loaded.origin = loaded.discovery.is_used().then(|| {
                let profile = shared_profile.get_or_insert_with(|| Arc::new(profile.clone()));
                Arc::new(EntryOrigin {
                    profile: Arc::clone(profile),
                    entry: entry.clone(),
                })
            });
            // The profile parser has already validated the characters.
            loaded.user = spec
                .user
                .as_ref()
                .and_then(|user| HeaderValue::from_str(user).ok());
            generators.push(loaded);
        }
        generators.retain(|entry| entry.shares > 0);
        let self_scheduled = generators
            .iter()
            .find(|entry| entry.plugin.inspection().arrivals);
        if let Some(entry) = self_scheduled.filter(|_| generators.len() > 1) {
            let (location, name) = (&entry.location, &entry.plugin.manifest().name);
            return Err(anyhow!(
                "{location}: plugin `{name}` schedules its own requests and cannot be mixed with other generators; move the plugin to a separate spec"
            ))
            .or_exit(Exit::Usage);
        }
        if let Some(entry) = self_scheduled.filter(|_| spec.shapes_arrivals()) {
            let (location, name) = (&entry.location, &entry.plugin.manifest().name);
            return Err(anyhow!(
                "{location}: plugin `{name}` schedules its own requests; remove `stages` and `arrivals` from this spec"
            ))
            .or_exit(Exit::Usage);
        }
        if config.growth != Growth::Fixed
            && !config.pacing.is_open_loop()
            && self_scheduled.is_none()
        {
            let location = match profile.flags.client {
                Some(_) => "--client".to_owned(),
                None => profile.location(&format!("{}.client", spec.path)),
            };
            return Err(Exit::Usage.with_error(anyhow!(
                "{location}: `auto` requires an open loop; set a rate, or a number of clients"
            )));
        }
        // A warm-up sends the beginning of the stages, and cannot outlast them.
        let max_warm_up = config.duration.filter(|_| !spec.stages.is_empty());
        let warm_up = profile
            .warm_up
            .map(|warm_up| warm_up.min(max_warm_up.unwrap_or(warm_up)));
        let own_connections = resolved.load_connections.get(phases.len()).copied();
        phases.push(PreparedPhase {
            config: config.clone(),
            // Only the first phase of a load warms up. Each concurrent load has its own connections and one phase.
            warm_up: warm_up.filter(|_| phases.is_empty() || own_connections.is_some()),
            own_connections,
            content_type: resolved.connections(phases.len()).content_type,
            has_auto_conns: resolved.connections(phases.len()).is_auto,
            generators,
        });
    }
    let is_repeated = false;
    printer.warn_all(object_hints::repetition_warnings(&phases, is_repeated));
    Ok(phases)
}

/// Loads the plugin of an entry and validates its configuration.
fn load_generator(
    profile: &Profile,
    entry: &profile::RequestSpec,
    (files, lock, kinds): (&FileAccess, &Lock, &Arc<KindCache>),
    plugins: &mut Plugins,
    instances: &mut SharedInstances,
) -> Result<WeightedGenerator, ExitError> {
    let name = entry.plugin.name();
    let location = if profile.is_from_file() {
        profile.location(&entry.path)
    } else {
        kperf_text::flag("--plugin", &name)
    };
    let plugin = plugins
        .load(&name)
        .map_err(|error| suggest_only(error, World::is_generator))
        .with_context(|| location.clone())
        .or_exit(Exit::Plugin)?;
    if entry.is_lockable(plugins.loader()) {
        lock.check(entry.written_name(), &plugin)
            .with_context(|| location.clone())
            .or_exit(Exit::Plugin)?;
    }
    if !plugin.world().is_generator() {
        return Err(Exit::Usage.with_error(anyhow!(
                "{location}: `{name}` is {}, but a load test needs a generator plugin (use exporters with --output, benchmarks with --plugin, \
                 and network tools with `kperf-host net`)",
                plugin.world().with_article()
            )));
    }
    // A plugin without a configuration uses its default. kperf's request kinds always have a configuration, so keys
    // that kperf requires are required here too.
    let config = units::resolve_config(&plugin, entry.config.clone())
        .map_err(|error| {
            profile.key_errors(
                entry,
                error.problems.iter().map(|problem| KeyError {
                    pointer: problem.pointer.clone(),
                    message: problem.message.clone(),
                }),
            )
        })
        .map_err(|error| with_flag_context(profile, &name, error))
        .or_exit(Exit::Usage)?;
    let files: Arc<dyn DataFiles> = Arc::new(files.for_generator(&plugin));
    let statuses = entry.expect.iter().flat_map(|pattern| pattern.statuses());
    let expect = (!entry.expect.is_empty()).then(|| ExpectedStatuses::new(statuses));
    let expect = expect
        .transpose()
        .map_err(|reason| anyhow!("{location}: {reason}"))
        .or_exit(Exit::Usage)?;
    let mut generator = WeightedGenerator {
        shares: entry.shares,
        files,
        plugin,
        config,
        location,
        is_from_file: profile.is_from_file(),
        impersonates: false,
        only_holds_watches: false,
        expects_denial: false,
        object_hints: ObjectHints::default(),
        user: None,
        name: entry.name.clone(),
        expect,
        discovery: Arc::new(EntryDiscovery::new(Arc::clone(kinds))),
        origin: None,
        runner: None,
        is_split: false,
        scope: profile.scope.clone(),
    };
    let opened = open_once(profile, entry, &generator, instances)?;
    generator.impersonates = opened.impersonates();
    let mut kinds = opened.templates().iter().map(|template| template.kind);
    generator.only_holds_watches =
        !opened.owns_arrivals() && kinds.all(ExchangeKind::is_whole_phase_watch);
    let mut expected = opened
        .templates()
        .iter()
        .flat_map(|template| &template.expect);
    generator.expects_denial = expected.any(|statuses| statuses.contains(403));
    generator.object_hints = ObjectHints::new(&opened);
    Ok(generator)
}

/// Opens the generators that use discovery again, because their first `open` was based on guesses.
pub(super) fn revalidate<'a>(
    generators: impl Iterator<Item = &'a WeightedGenerator>,
) -> Result<(), ExitError> {
    let mut instances = SharedInstances::default();
    // The generators have already printed their warnings.
    tracing::subscriber::with_default(NoSubscriber::new(), || {
        for generator in generators {
            if let Some(origin) = &generator.origin {
                open_once(&origin.profile, &origin.entry, generator, &mut instances)?;
            }
        }
        Ok(())
    })
}

/// Converts a key path from a plugin, such as `shares.create` or `steps[2].name`, to a JSON pointer.
fn to_json_pointer(key: &str) -> String {
    let key = key.replace('~', "~0").replace('/', "~1");
    let segments = key
        .split(['.', '['])
        .filter(|segment| !segment.is_empty())
        .map(|segment| segment.strip_suffix(']').unwrap_or(segment));
    segments.map(|segment| format!("/{segment}")).collect()
}

/// Opens a generator once, so that configuration errors are reported with their lines before any connection is made.
fn open_once(
    profile: &Profile,
    entry: &profile::RequestSpec,
    loaded: &WeightedGenerator,
    instances: &mut SharedInstances,
) -> Result<Generator, ExitError> {
    let written = entry.config.iter().filter_map(|config| config.as_object());
    let written_keys: Vec<&str> = written.flatten().map(|(key, _)| key.as_str()).collect();
    let context = OpenContext {
        shards: 1,
        // Only this call has these labels, so that a generator can print its warnings once, before the run.
        labels: vec![
            ("preflight", "true").into(),
            ("written-keys", written_keys.join(",")).into(),
        ],
        files: Some(Arc::clone(&loaded.files)),
        ..OpenContext::default()
    };
    let error = match loaded.open(context, instances) {
        Ok(generator) => return Ok(generator),
        Err(error) => error,
    };
    let details = error.details();
    let config_error = details
        .plugin_message
        .clone()
        .filter(|_| details.plugin_code.as_deref() == Some("invalid-config"));
    if let Some(message) = config_error {
        let problem = KeyError {
            pointer: details
                .config_key
                .as_ref()
                .map(|key| to_json_pointer(key))
                .unwrap_or_default(),
            message,
        };
        let error = with_flag_context(
            profile,
            &entry.plugin.name(),
            profile.key_errors(entry, [problem]),
        );
        return Err(Exit::Usage.with_error(error));
    }
    let prefix = if profile.is_from_file() {
        format!("{}: ", profile.location(&entry.path))
    } else {
        String::new()
    };
    Err(Exit::Plugin.with_error(anyhow!("{prefix}{error}")))
}

/// Adds the relevant flags to an error if the profile is not from a file.
fn with_flag_context(profile: &Profile, plugin: &str, error: ProfileError) -> anyhow::Error {
    if profile.is_from_file() {
        error.into()
    } else if let Some(file) = &profile.config_file {
        let file = file.display();
        anyhow!("configuration of plugin `{plugin}` ({file}, --set): {error}")
    } else {
        anyhow!("configuration of plugin `{plugin}` (--set, --config): {error}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_plugin_keys_to_json_pointers() {
        for (key, expected) in [
            ("shares", "/shares"),
            ("shares.create", "/shares/create"),
            ("steps[2].name", "/steps/2/name"),
            ("a/b", "/a~1b"),
            ("", ""),
        ] {
            assert_eq!(to_json_pointer(key), expected);
        }
    }
}
