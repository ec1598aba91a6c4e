//! Prepares the phases of a profile: loads the plugins and validates their configurations. Every error names its line.

use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use http::HeaderValue;
use kperf_runtime::{DataFiles, OpenContext, SharedInstances};

use crate::{
    input::profile::{self, KeyError, Profile, ProfileError, Resolved},
    load::{phases::PhaseSpec, source::Entry},
    plugins::{Plugins, files::Files, lock::Lock},
    process::exit::{Exit, Failed, OrExit as _},
};

/// Loads the plugin of every entry and validates its configuration. Invalid keys are reported with their lines.
pub fn specs(
    profile: &Profile,
    resolved: &Resolved,
    plugins: &mut Plugins,
) -> Result<Vec<PhaseSpec>, Failed> {
    let mut specs = Vec::with_capacity(resolved.phases.len());
    let mut instances = SharedInstances::default();
    let files = profile.files();
    let lock = profile.lock().or_exit(Exit::Usage)?;
    for (spec, plan) in profile.specs.iter().zip(&resolved.phases) {
        let mut entries = Vec::with_capacity(spec.entries.len());
        for entry in &spec.entries {
            let mut loaded = load(profile, entry, (&files, &lock), plugins, &mut instances)?;
            // The profile parser has already validated the characters.
            loaded.user = spec
                .user
                .as_ref()
                .and_then(|user| HeaderValue::from_str(user).ok());
            entries.push(loaded);
        }
        entries.retain(|entry| entry.shares > 0);
        let with_times = entries.iter().find(|one| one.plugin.inspection().arrivals);
        if let Some(one) = with_times.filter(|_| entries.len() > 1) {
            let (place, name) = (&one.place, &one.plugin.info().name);
            return Err(anyhow!(
                "{place}: {name} schedules its own requests and cannot be mixed with other generators; move it to a separate spec"
            ))
            .or_exit(Exit::Usage);
        }
        specs.push(PhaseSpec {
            plan: plan.clone(),
            warm_up: profile.warm_up.filter(|_| specs.is_empty()),
            entries,
        });
    }
    Ok(specs)
}

/// Loads the plugin of an entry and validates its configuration.
fn load(
    profile: &Profile,
    entry: &profile::Entry,
    (files, lock): (&Files, &Lock),
    plugins: &mut Plugins,
    instances: &mut SharedInstances,
) -> Result<Entry, Failed> {
    let name = entry.plugin.name();
    let place = if profile.is_from_file() {
        profile.place(&entry.path)
    } else {
        kperf_text::flag("--plugin", &name)
    };
    let plugin = plugins
        .load(&name)
        .with_context(|| place.clone())
        .or_exit(Exit::Plugin)?;
    if entry.is_locked() {
        lock.check(entry.written(), &plugin)
            .with_context(|| place.clone())
            .or_exit(Exit::Plugin)?;
    }
    if !plugin.world().is_generator() {
        return Err(Exit::Usage.because(anyhow!(
                "{place}: `{name}` is {}, but a load needs a generator (use exporters with --output, benchmarks with --plugin, \
                 and tools with `net`)",
                plugin.world().in_words()
            )));
    }
    // A plugin without a configuration uses its default. kperf's request kinds always have a configuration, so keys
    // that kperf requires are required here too.
    let config = plugin
        .resolve_config(entry.config.clone())
        .map_err(|error| {
            profile.key_errors(
                entry,
                error.problems.iter().map(|problem| KeyError {
                    pointer: problem.pointer.clone(),
                    message: problem.message.clone(),
                }),
            )
        })
        .map_err(|error| of_flags(profile, &name, error))
        .or_exit(Exit::Usage)?;
    let is_bundled = plugins.is_bundled(&plugin);
    let files: Arc<dyn DataFiles> = Arc::new(files.for_plugin(is_bundled));
    let mut checked = Entry {
        shares: entry.shares,
        is_bundled,
        files,
        plugin,
        config,
        place,
        is_from_file: profile.is_from_file(),
        impersonates: false,
        user: None,
    };
    checked.impersonates = open_once(profile, entry, &checked, instances)?;
    Ok(checked)
}

/// Converts a key path from a plugin, such as `shares.create` or `steps[2].name`, to a JSON pointer.
fn pointer(key: &str) -> String {
    let key = key.replace('~', "~0").replace('/', "~1");
    let steps = key.split(['.', '[']);
    let steps = steps.map(|step| step.strip_suffix(']').unwrap_or(step));
    steps.map(|step| format!("/{step}")).collect()
}

/// Opens a generator once, so that configuration errors are reported with their lines before any connection is made.
/// Returns whether the generator impersonates other users.
fn open_once(
    profile: &Profile,
    entry: &profile::Entry,
    checked: &Entry,
    instances: &mut SharedInstances,
) -> Result<bool, Failed> {
    let context = OpenContext {
        shards: 1,
        // Only this call has the label, so that a generator can print its warnings once, before the run.
        labels: vec![("preflight", "true").into()],
        files: Some(Arc::clone(&checked.files)),
        ..OpenContext::default()
    };
    let error = match checked.open(context, instances) {
        Ok(generator) => return Ok(generator.impersonates()),
        Err(error) => error,
    };
    let details = error.details();
    let refused = details
        .plugin_message
        .clone()
        .filter(|_| details.plugin_code.as_deref() == Some("invalid-config"));
    if let Some(message) = refused {
        let problem = KeyError {
            pointer: details
                .config_key
                .as_ref()
                .map(|key| pointer(key))
                .unwrap_or_default(),
            message,
        };
        let error = of_flags(
            profile,
            &entry.plugin.name(),
            profile.key_errors(entry, [problem]),
        );
        return Err(Exit::Usage.because(error));
    }
    let place = if profile.is_from_file() {
        format!("{}: ", profile.place(&entry.path))
    } else {
        String::new()
    };
    Err(Exit::Plugin.because(anyhow!("{place}{error}")))
}

/// Adds the relevant flags to an error if the profile is not from a file.
fn of_flags(profile: &Profile, plugin: &str, error: ProfileError) -> anyhow::Error {
    if profile.is_from_file() {
        error.into()
    } else {
        anyhow!("configuration of plugin `{plugin}` (--set, --config): {error}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_plugins_lead_to_where_they_were_written() {
        for (key, expected) in [
            ("shares", "/shares"),
            ("shares.create", "/shares/create"),
            ("steps[2].name", "/steps/2/name"),
            ("a/b", "/a~1b"),
        ] {
            assert_eq!(pointer(key), expected);
        }
    }
}
