//! The grants that `plugin inspect` shows: those that a plugin declares, and those found by sampling a generator.
//!
//! A manifest declares grants in two places: `x-grants` has patterns that may depend on the configuration, and
//! `wanted-grants` is a fixed list.

use std::{path::Path, sync::Arc};

use kperf_cluster::access::{
    authorization_gate::Access,
    grant::{self, Grant},
    policy::Policy,
};
use kperf_input::{
    benchmark_file,
    overrides::Overrides,
    plugins::{PluginLoader, file_access::FileAccess},
    units,
};
use kperf_plan::generator_config;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_runtime::Plugin;
use kperf_workloads::load::{
    declared_grants, generator_request_source::WeightedGenerator, required_grants,
};
use serde_json::Value;

use crate::cli::common_flags::parse_distinct_sets;

/// A resource that is granted in more namespaces is shown as granted in all namespaces.
const MAX_LISTED_NAMESPACES: usize = 5;

/// Resolves the configuration from `--config` and `--set` as a run does. Returns `None` if neither flag is given.
pub(super) fn given_config(
    plugin: &Plugin,
    file: Option<&Path>,
    sets: &[String],
    loader: &PluginLoader,
) -> Result<Option<Value>, ExitError> {
    if file.is_none() && sets.is_empty() {
        return Ok(None);
    }
    let overrides = parse_distinct_sets(sets)?;
    if !plugin.world().is_generator() {
        let files = FileAccess::new(loader, None, file);
        return Ok(Some(
            benchmark_file::read(plugin, file, &overrides, &Overrides::default(), &files)?.config,
        ));
    }
    let config = generator_config::read(plugin, file, &overrides, &mut Default::default())?;
    let config = units::resolve_config(plugin, config);
    config.map(Some).or_exit(Exit::Usage)
}

/// The grants that a plugin requires.
pub(super) struct RequiredGrants {
    /// `None` if the grants depend on a configuration that has no default.
    pub(super) grants: Option<Vec<Grant>>,
    /// The errors in the plugin's declarations.
    pub(super) malformed: Vec<String>,
    /// The reason why `grants` may be incomplete.
    pub(super) caveat: Option<&'static str>,
}

impl RequiredGrants {
    /// Uses the default configuration if `config` is `None`.
    pub(super) fn for_plugin(plugin: &Arc<Plugin>, config: Option<Value>) -> Self {
        let manifest = plugin.manifest();
        let config = config.or_else(|| plugin.resolve_config(None).ok());
        let mut malformed = Vec::new();
        let patterns = manifest.declarations.grants.clone().and_then(Result::ok);
        // Braces in a pattern are a placeholder, which only a configuration can fill.
        let needs_config = config.is_none()
            && patterns
                .iter()
                .flatten()
                .any(|pattern| pattern.contains('{'));
        let mut declared = Vec::new();
        if !needs_config {
            match declared_grants::resolve(manifest, config.as_ref().unwrap_or(&Value::Null), None)
            {
                Ok(grants) => declared = grants.unwrap_or_default(),
                Err(error) => malformed.push(error.to_string()),
            }
        }
        for text in &manifest.wanted_grants {
            match text.parse::<Grant>() {
                Ok(grant) => declared.push(grant),
                Err(error) => malformed.push(error.to_string()),
            }
        }
        let inspection = plugin.inspection();
        let caveat = if needs_config {
            Some(
                "the plugin declares grants that depend on its configuration; pass --config or --set",
            )
        } else if !plugin.is_trusted()
            && patterns.is_none()
            && (inspection.feedback || inspection.workflows)
        {
            Some("the generator reacts to responses and declares no grants (`x-grants`)")
        } else {
            None
        };
        let grants = if plugin.world().is_generator() {
            generator_grants(plugin, config, &declared)
        } else {
            Some(declared).filter(|declared| !needs_config || !declared.is_empty())
        };
        Self {
            // With an invalid declaration, an empty list does not mean that the plugin needs nothing.
            grants: grants.filter(|grants| !grants.is_empty() || malformed.is_empty()),
            malformed,
            caveat,
        }
    }

    /// Merges the grants into a minimal list. Namespaces that a generator picks at random become one grant that covers
    /// all of them.
    pub(super) fn merged(&self) -> Option<Vec<Grant>> {
        Some(grant::merge_grants(
            self.grants.as_ref()?,
            MAX_LISTED_NAMESPACES,
        ))
    }

    /// The lines that follow the grants.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let caveat = self
            .caveat
            .map(|reason| format!("this list may be incomplete: {reason}"));
        self.malformed.iter().cloned().chain(caveat)
    }
}

/// Combines the declared grants with those that a sample of the requests needs. Returns `None` if neither is known.
fn generator_grants(
    plugin: &Arc<Plugin>,
    config: Option<Value>,
    declared: &[Grant],
) -> Option<Vec<Grant>> {
    let mut grants = Policy::default().missing_grants(declared);
    let sampled = config.and_then(|config| {
        let generator = WeightedGenerator {
            shares: 1,
            plugin: Arc::clone(plugin),
            config,
            files: Arc::new(FileAccess::none()),
            location: plugin.manifest().name.clone(),
            is_from_file: false,
            // No requests are sent.
            impersonates: false,
            only_holds_watches: false,
            expects_denial: false,
            object_hints: Default::default(),
            user: None,
            name: None,
            expect: None,
            discovery: Arc::default(),
            origin: None,
            runner: None,
            is_split: false,
            scope: Default::default(),
        };
        required_grants::missing_grants(&generator, &Access::default()).ok()
    });
    if sampled.is_none() && grants.is_empty() {
        return None;
    }
    grants.extend(sampled.unwrap_or_default().grants);
    required_grants::remove_redundant(&mut grants);
    Some(grants.into_iter().collect())
}
