//! [`Runtime`] turns the bytes of a component into a [`Plugin`]: it inspects, compiles and links the component, and
//! queries its identity.

use std::{fmt, path::PathBuf, sync::Arc};

use kperf_text::one_line;
use serde_json::Value;
use wasmtime::{
    Engine,
    component::{Component, Linker},
};

use crate::{
    cache::{Cache, load_code},
    call::Identity,
    child::{Children, NoAnswer, Task},
    config::{ConfigError, ConfigProblem, Schema},
    engine::{compile, epochs, new_engine},
    error::{Details, Phase, PluginError},
    guest::{self, Guest, Prepared},
    inspect::{Inspection, World, inspect_within},
    limits::Limits,
    v0_1::{
        exports::kperf::{benchmark::benchmark, core::identity},
        kperf::core::vocabulary,
    },
    wasi::Seed,
    withheld,
};

#[derive(Clone, Debug, Default)]
pub struct RuntimeConfig {
    /// Directory for the compilation cache, which no other user may access; `None` = compile every time.
    pub cache_dir: Option<PathBuf>,
    /// Program to start as a child process; usually this program. Its `main` must call [`crate::run_as_child`] first.
    /// The child compiles third-party plugins and validates their configurations, within [`Limits`]. `None` = do both
    /// in this process, without limits.
    pub child_program: Option<PathBuf>,
    /// Called with the label and size of a third-party component before a compilation that will take seconds.
    pub before_long_compilation: Option<fn(&str, usize)>,
    pub limits: Limits,
}

pub struct Runtime {
    engine: Engine,
    limits: Arc<Limits>,
    cache: Option<Cache>,
    children: Option<Children>,
    before_long_compilation: Option<fn(&str, usize)>,
    sync_linker: Linker<Guest>,
    exporter_linker: Linker<Guest>,
    benchmark_linker: Linker<Guest>,
}

impl fmt::Debug for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runtime").finish_non_exhaustive()
    }
}

impl Runtime {
    /// # Errors
    ///
    /// Fails if this machine cannot run WebAssembly.
    pub fn new(config: RuntimeConfig) -> Result<Self, PluginError> {
        let start = || {
            let engine = new_engine()?;
            Ok::<_, wasmtime::Error>((
                guest::sync_linker(&engine)?,
                guest::exporter_linker(&engine)?,
                guest::benchmark_linker(&engine)?,
                engine,
            ))
        };
        let (sync_linker, exporter_linker, benchmark_linker, engine) =
            start().map_err(|error| {
                PluginError::new(Details {
                    plugin: "runtime".to_owned(),
                    code: "engine",
                    message: format!("cannot start the WebAssembly runtime: {error:#}"),
                    ..Details::default()
                })
            })?;
        Ok(Self {
            cache: config.cache_dir.and_then(|dir| Cache::open(dir, &engine)),
            children: config.child_program.map(|program| Children { program }),
            before_long_compilation: config.before_long_compilation,
            limits: Arc::new(config.limits),
            engine,
            sync_linker,
            exporter_linker,
            benchmark_linker,
        })
    }

    /// Loads a third-party component. `label` identifies its origin in error messages.
    pub fn load(&self, label: &str, bytes: &[u8]) -> Result<Arc<Plugin>, PluginError> {
        self.load_with(label, bytes, self.children.clone())
    }

    /// Loads a built-in component. It is trusted, so no child process is needed.
    pub fn load_bundled(&self, name: &str, bytes: &[u8]) -> Result<Arc<Plugin>, PluginError> {
        self.load_with(name, bytes, None)
    }

    fn load_with(
        &self,
        label: &str,
        bytes: &[u8],
        children: Option<Children>,
    ) -> Result<Arc<Plugin>, PluginError> {
        let inspection = Arc::new(inspect_within(label, bytes, &self.limits)?);
        let mut identity = Identity {
            name: label.to_owned(),
            version: None,
            world: inspection.world,
            inspection: Arc::clone(&inspection),
        };
        let component = self.compile(&identity, bytes, children.as_ref())?;
        let link = |linker: &Linker<Guest>, withheld: &[&str]| {
            let linker = guest::with_refusals(linker, &component, withheld).map_err(|error| {
                let message =
                    format!("the plugin's imports are incompatible with this host: {error}");
                identity.engine_error(Phase::Compile, "link", message, &error)
            })?;
            let prepared = linker.instantiate_pre(&component);
            prepared.map_err(|error| identity.draft(Phase::Compile, &error))
        };
        // Also used to run generators and tools, because `describe` may use everything in their worlds.
        let for_sync = link(&self.sync_linker, withheld::IN_DESCRIBE)?;
        let for_async = match inspection.world {
            World::Exporter => Some(link(&self.exporter_linker, withheld::ALWAYS)?),
            World::Benchmark => Some(link(&self.benchmark_linker, withheld::ALWAYS)?),
            _ => None,
        };
        let (info, schema) = self.describe(&identity, &for_sync)?;
        identity.name.clone_from(&info.name);
        identity.version = Some(info.version.clone());
        Ok(Arc::new(Plugin {
            identity,
            info,
            schema,
            children,
            engine: self.engine.clone(),
            limits: Arc::clone(&self.limits),
            for_sync,
            for_async,
        }))
    }

    fn compile(
        &self,
        identity: &Identity,
        bytes: &[u8],
        children: Option<&Children>,
    ) -> Result<Component, PluginError> {
        let sha256 = &identity.inspection.sha256;
        if let Some(cache) = &self.cache
            && let Some(component) = cache.load(&self.engine, sha256)
        {
            return Ok(component);
        }
        if let Some(announce) = self.before_long_compilation
            && children.is_some()
            && bytes.len() > 1 << 20
        {
            announce(&identity.name, bytes.len());
        }
        let mut bounds = self.limits.compile;
        bounds.cpu_seconds += self.limits.compile_seconds_per_mib * (bytes.len() >> 20) as u64;
        let code = match children {
            Some(children) => children.run(Task::Compile, bytes, bounds),
            None => compile(&self.engine, bytes).map_err(NoAnswer::Refused),
        };
        let refused = |code, message| identity.error(Phase::Compile, code, message);
        let code = code.map_err(|why| match why {
            NoAnswer::Refused(why) => {
                let is_async = why.contains("component model async");
                let error = refused("invalid-component", format!("invalid component: {why}"));
                if is_async {
                    error.with_hint(
                        "this host does not support async functions yet; with componentize-qjs, build with --sync",
                    )
                } else {
                    error
                }
            }
            NoAnswer::TooMuch(what) => refused(
                "too-much-to-compile",
                format!(
                    "compilation of the component ({} KiB) exceeded its limit: it used {what}",
                    bytes.len().div_ceil(1 << 10)
                ),
            ),
            NoAnswer::Failed(why) => refused("no-compiler", why),
        })?;
        let component = load_code(&self.engine, &code).map_err(|error| {
            identity.engine_error(
                Phase::Compile,
                "invalid-code",
                "cannot load the compiled code",
                &error,
            )
        })?;
        if let Some(cache) = &self.cache {
            cache.store(sha256, &code);
        }
        Ok(component)
    }

    fn describe(
        &self,
        identity: &Identity,
        prepared: &Prepared,
    ) -> Result<(PluginInfo, Schema), PluginError> {
        let phase = Phase::Describe;
        let deadline = self.limits.describe_trap;
        let mut store = Guest::new(&identity.name, &self.limits, Some(Seed::default()))
            .into_store(&self.engine, self.limits.generator_call_bytes);
        store.set_epoch_deadline(epochs(deadline));
        let instance = prepared
            .instantiate(&mut store)
            .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?;
        let described = identity::GuestIndices::new(prepared)
            .and_then(|described| described.load(&mut store, &instance))
            .map_err(|error| identity.draft(phase, &error))?;
        let said = described
            .call_describe(&mut store)
            .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?;
        let (mut info, schema) = self
            .check_info(said)
            .map_err(|(code, message)| identity.error(phase, code, message))?;
        guest::check_exports(&identity.inspection, prepared, &mut store, &instance)
            .map_err(|error| identity.draft(phase, &error))?;
        if identity.world == World::Benchmark {
            let wanted_grants = benchmark::GuestIndices::new(prepared)
                .and_then(|benchmark| benchmark.load(&mut store, &instance))
                .and_then(|benchmark| benchmark.call_wanted_grants(&mut store))
                .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?;
            let shown = wanted_grants.iter().take(64);
            info.wanted_grants = shown.map(|grant| one_line(grant, 300)).collect();
        }
        Ok((info, schema))
    }

    fn check_info(
        &self,
        said: vocabulary::PluginInfo,
    ) -> Result<(PluginInfo, Schema), (&'static str, String)> {
        if !is_plugin_name(&said.name) {
            return Err((
                "malformed-identity",
                format!(
                    "invalid plugin name `{}`: use lower-case words joined by `-` or `_`, at most 64 bytes in total",
                    one_line(&said.name, 80)
                ),
            ));
        }
        if said.version.len() > 64 || semver::Version::parse(&said.version).is_err() {
            return Err((
                "malformed-identity",
                format!(
                    "invalid plugin version `{}`: expected a semantic version such as 1.2.3",
                    one_line(&said.version, 80)
                ),
            ));
        }
        if said.config_schema.len() > self.limits.schema_bytes {
            return Err((
                "invalid-schema",
                format!(
                    "the configuration schema has {} bytes, which exceeds the limit of {}",
                    said.config_schema.len(),
                    self.limits.schema_bytes
                ),
            ));
        }
        let schema = Schema::parse(&said.config_schema).map_err(|why| {
            let why = one_line(&why, 300);
            (
                "invalid-schema",
                format!("the configuration schema is {why}"),
            )
        })?;
        Ok((
            PluginInfo {
                name: said.name,
                version: said.version,
                summary: one_line(&said.summary, 300),
                config_schema: schema.document().clone(),
                wanted_grants: Vec::new(),
            },
            schema,
        ))
    }
}

/// Lower-case words of letters and digits, joined by single `-` or `_`.
fn is_plugin_name(name: &str) -> bool {
    name.len() <= 64
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.split(['-', '_']).all(|word| {
            !word.is_empty()
                && word
                    .bytes()
                    .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
        })
}

/// A plugin's description of itself, validated and safe to print.
#[derive(Clone, Debug, PartialEq)]
pub struct PluginInfo {
    /// Lower-case words joined by `-` or `_`.
    pub name: String,
    /// Semantic version.
    pub version: String,
    pub summary: String,
    /// JSON Schema.
    pub config_schema: Value,
    /// The grants that a benchmark requests, unparsed.
    pub wanted_grants: Vec<String>,
}

/// A loaded plugin. Instantiating it is cheap and can be done on any thread.
pub struct Plugin {
    pub(crate) identity: Identity,
    info: PluginInfo,
    schema: Schema,
    /// Validates configurations against a third-party schema in a child process; `None` = validate in this process.
    children: Option<Children>,
    pub(crate) engine: Engine,
    pub(crate) limits: Arc<Limits>,
    pub(crate) for_sync: Prepared,
    pub(crate) for_async: Option<Prepared>,
}

impl fmt::Debug for Plugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Plugin")
            .field("info", &self.info)
            .field("inspection", &self.identity.inspection)
            .finish_non_exhaustive()
    }
}

impl Plugin {
    #[must_use]
    pub fn info(&self) -> &PluginInfo {
        &self.info
    }

    #[must_use]
    pub fn inspection(&self) -> &Inspection {
        &self.identity.inspection
    }

    /// SHA-256 of the component, in lower-case hexadecimal digits.
    #[must_use]
    pub fn sha256(&self) -> &str {
        &self.identity.inspection.sha256
    }

    #[must_use]
    pub fn world(&self) -> World {
        self.identity.world
    }

    /// The default from the schema, or an empty object. Required values may be missing.
    #[must_use]
    pub fn default_config(&self) -> Value {
        self.schema.default_config()
    }

    /// Fails if the plugin's schema is invalid. In that case [`Plugin::resolve_config`] also fails, for every configuration.
    pub fn check_schema(&self) -> Result<(), PluginError> {
        self.problems(&self.default_config())
            .map(|_| ())
            .map_err(|why| {
                self.identity
                    .error(Phase::Describe, "invalid-schema", one_line(&why, 300))
            })
    }

    fn problems(&self, config: &Value) -> Result<Vec<ConfigProblem>, String> {
        match &self.children {
            Some(children) => {
                self.schema
                    .problems_by_child(config, children, self.limits.check_config)
            }
            None => self.schema.problems(config),
        }
    }

    /// Validates the user's configuration, or the default configuration if there is none, and fills in defaults.
    pub fn resolve_config(&self, config: Option<Value>) -> Result<Value, ConfigError> {
        let is_default = config.is_none();
        let mut config = config.unwrap_or_else(|| self.schema.default_config());
        let mut problems = self.problems(&config).unwrap_or_else(|message| {
            vec![ConfigProblem {
                pointer: String::new(),
                message,
            }]
        });
        if problems.is_empty() {
            self.schema.add_defaults(&mut config);
            let properties = &self.info.config_schema["properties"];
            let is_free = |key: &str| properties[key]["additionalProperties"] == true;
            let Value::Object(keys) = config else {
                return Ok(whole_numbers(config));
            };
            // Templates distinguish floats from integers, so free-form values are left unchanged.
            let keys = keys.into_iter().map(|(key, value)| match is_free(&key) {
                true => (key, value),
                false => (key, whole_numbers(value)),
            });
            return Ok(keys.collect());
        }
        if is_default && let Some(first) = problems.first_mut() {
            first.message.push_str(" (no configuration was given)");
        }
        Err(ConfigError {
            plugin: self.info.name.clone(),
            version: self.info.version.clone(),
            problems,
        })
    }
}

/// Converts numbers such as `1.0` to integers. JSON Schema accepts them as integers, but not every language can parse
/// them as such.
fn whole_numbers(mut config: Value) -> Value {
    const MOST_EXACT: f64 = 9e15;
    match &mut config {
        Value::Number(number) if number.is_f64() => {
            let value = number.as_f64().unwrap_or_default();
            if value.fract() == 0.0 && value.abs() < MOST_EXACT {
                return Value::from(value as i64);
            }
        }
        Value::Array(items) => {
            for item in items {
                *item = whole_numbers(item.take());
            }
        }
        Value::Object(keys) => {
            for value in keys.values_mut() {
                *value = whole_numbers(value.take());
            }
        }
        _ => {}
    }
    config
}

#[cfg(test)]
mod tests;
