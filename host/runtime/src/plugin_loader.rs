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
    bindings_v0_1::{
        exports::kperf::{benchmark::benchmark, core::identity},
        kperf::core::vocabulary,
    },
    compilation_cache::{Cache, load_code},
    config_schema::{ConfigError, ConfigProblem, Schema},
    denied_imports,
    error::{Phase, PluginError, PluginErrorDetails},
    inspect::{Inspection, World, inspect_with_limits},
    instance_state::{self, Guest, LinkedComponent},
    limited_subprocess::{SubprocessError, SubprocessRunner, Task},
    limits::Limits,
    wasi::Seed,
    wasmtime_engine::{compile, new_engine, to_epochs},
    wasmtime_errors::PluginIdentity,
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
    subprocess_runner: Option<SubprocessRunner>,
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
                instance_state::sync_linker(&engine)?,
                instance_state::exporter_linker(&engine)?,
                instance_state::benchmark_linker(&engine)?,
                engine,
            ))
        };
        let (sync_linker, exporter_linker, benchmark_linker, engine) =
            start().map_err(|error| {
                PluginError::new(PluginErrorDetails {
                    plugin: "runtime".to_owned(),
                    code: "engine",
                    message: format!("cannot start the WebAssembly runtime: {error:#}"),
                    ..PluginErrorDetails::default()
                })
            })?;
        Ok(Self {
            cache: config.cache_dir.and_then(|dir| Cache::open(dir, &engine)),
            subprocess_runner: config
                .child_program
                .map(|program| SubprocessRunner { program }),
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
        self.load_with(label, bytes, self.subprocess_runner.clone())
    }

    /// Loads a built-in component. It is trusted, so no child process is needed.
    pub fn load_builtin(&self, name: &str, bytes: &[u8]) -> Result<Arc<Plugin>, PluginError> {
        self.load_with(name, bytes, None)
    }

    fn load_with(
        &self,
        label: &str,
        bytes: &[u8],
        subprocess_runner: Option<SubprocessRunner>,
    ) -> Result<Arc<Plugin>, PluginError> {
        let inspection = Arc::new(inspect_with_limits(label, bytes, &self.limits)?);
        let mut identity = PluginIdentity {
            name: label.to_owned(),
            version: None,
            world: inspection.world,
            inspection: Arc::clone(&inspection),
        };
        let component = self.compile(&identity, bytes, subprocess_runner.as_ref())?;
        let link = |linker: &Linker<Guest>, denied_prefixes: &[&str]| {
            let linker = instance_state::with_denied_imports(linker, &component, denied_prefixes)
                .map_err(|error| {
                let message = format!(
                    "the plugin's imports are incompatible with this version of kperf-host: {error}"
                );
                identity.engine_error(Phase::Compile, "link", message, &error)
            })?;
            let prepared = linker.instantiate_pre(&component);
            prepared.map_err(|error| identity.interface_mismatch(Phase::Compile, &error))
        };
        // Also used to run generators and tools, because `describe` may use everything in their worlds.
        let sync_component = link(&self.sync_linker, denied_imports::DENIED_IN_DESCRIBE)?;
        let async_component = match inspection.world {
            World::Exporter => Some(link(&self.exporter_linker, denied_imports::ALWAYS_DENIED)?),
            World::Benchmark => Some(link(&self.benchmark_linker, denied_imports::ALWAYS_DENIED)?),
            _ => None,
        };
        let (info, schema) = self.describe(&identity, &sync_component)?;
        identity.name.clone_from(&info.name);
        identity.version = Some(info.version.clone());
        Ok(Arc::new(Plugin {
            identity,
            info,
            schema,
            subprocess_runner,
            engine: self.engine.clone(),
            limits: Arc::clone(&self.limits),
            sync_component,
            async_component,
        }))
    }

    fn compile(
        &self,
        identity: &PluginIdentity,
        bytes: &[u8],
        subprocess_runner: Option<&SubprocessRunner>,
    ) -> Result<Component, PluginError> {
        let sha256 = &identity.inspection.sha256;
        if let Some(cache) = &self.cache
            && let Some(component) = cache.load(&self.engine, sha256)
        {
            return Ok(component);
        }
        if let Some(announce) = self.before_long_compilation
            && subprocess_runner.is_some()
            && bytes.len() > 1 << 20
        {
            announce(&identity.name, bytes.len());
        }
        let mut process_limits = self.limits.compile;
        process_limits.cpu_seconds +=
            self.limits.compile_seconds_per_mib * (bytes.len() >> 20) as u64;
        let code = match subprocess_runner {
            Some(runner) => runner.run(Task::Compile, bytes, process_limits),
            None => compile(&self.engine, bytes).map_err(SubprocessError::InvalidInput),
        };
        let compile_error = |code, message| identity.error(Phase::Compile, code, message);
        let code = code.map_err(|error| match error {
            SubprocessError::InvalidInput(reason) => {
                let is_async = reason.contains("component model async");
                let error = compile_error("invalid-component", format!("invalid WebAssembly component: {reason}"));
                if is_async {
                    error.with_hint(
                        "kperf-host does not support async functions yet; with componentize-qjs, build with --sync",
                    )
                } else {
                    error
                }
            }
            SubprocessError::LimitExceeded(usage) => compile_error(
                "too-much-to-compile",
                format!(
                    "compilation of the plugin ({} KiB) exceeded a resource limit: it used {usage}",
                    bytes.len().div_ceil(1 << 10)
                ),
            ),
            SubprocessError::Failed(reason) => compile_error("no-compiler", reason),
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
        identity: &PluginIdentity,
        prepared: &LinkedComponent,
    ) -> Result<(PluginManifest, Schema), PluginError> {
        let phase = Phase::Describe;
        let deadline = self.limits.describe_timeout;
        let mut store = Guest::new(&identity.name, &self.limits, Some(Seed::default()))
            .into_store(&self.engine, self.limits.generator_call_bytes);
        store.set_epoch_deadline(to_epochs(deadline));
        let instance = prepared
            .instantiate(&mut store)
            .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?;
        let identity_exports = identity::GuestIndices::new(prepared)
            .and_then(|indices| indices.load(&mut store, &instance))
            .map_err(|error| identity.interface_mismatch(phase, &error))?;
        let raw_info = identity_exports
            .call_describe(&mut store)
            .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?;
        let (mut info, schema) = self
            .check_info(raw_info)
            .map_err(|(code, message)| identity.error(phase, code, message))?;
        instance_state::check_exports(&identity.inspection, prepared, &mut store, &instance)
            .map_err(|error| identity.interface_mismatch(phase, &error))?;
        if identity.world == World::Benchmark {
            let wanted_grants = benchmark::GuestIndices::new(prepared)
                .and_then(|benchmark| benchmark.load(&mut store, &instance))
                .and_then(|benchmark| benchmark.call_wanted_grants(&mut store))
                .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?;
            let grants = wanted_grants.iter().take(64);
            info.wanted_grants = grants.map(|grant| one_line(grant, 300)).collect();
        }
        Ok((info, schema))
    }

    fn check_info(
        &self,
        raw_info: vocabulary::PluginInfo,
    ) -> Result<(PluginManifest, Schema), (&'static str, String)> {
        if !is_plugin_name(&raw_info.name) {
            return Err((
                "malformed-identity",
                format!(
                    "invalid plugin name `{}`: use lower-case words joined by `-` or `_`, at most 64 bytes in total",
                    one_line(&raw_info.name, 80)
                ),
            ));
        }
        if raw_info.version.len() > 64 || semver::Version::parse(&raw_info.version).is_err() {
            return Err((
                "malformed-identity",
                format!(
                    "invalid plugin version `{}`: expected a semantic version such as 1.2.3",
                    one_line(&raw_info.version, 80)
                ),
            ));
        }
        if raw_info.config_schema.len() > self.limits.schema_bytes {
            return Err((
                "invalid-schema",
                format!(
                    "the configuration schema has {} bytes, which exceeds the limit of {}",
                    raw_info.config_schema.len(),
                    kperf_text::bytes(self.limits.schema_bytes as u64)
                ),
            ));
        }
        let schema = Schema::parse(&raw_info.config_schema).map_err(|reason| {
            let reason = one_line(&reason, 300);
            (
                "invalid-schema",
                format!("the configuration schema is {reason}"),
            )
        })?;
        Ok((
            PluginManifest {
                name: raw_info.name,
                version: raw_info.version,
                summary: one_line(&raw_info.summary, 300),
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
pub struct PluginManifest {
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
    pub(crate) identity: PluginIdentity,
    info: PluginManifest,
    schema: Schema,
    /// Validates configurations against a third-party schema in a child process; `None` = validate in this process.
    subprocess_runner: Option<SubprocessRunner>,
    pub(crate) engine: Engine,
    pub(crate) limits: Arc<Limits>,
    pub(crate) sync_component: LinkedComponent,
    pub(crate) async_component: Option<LinkedComponent>,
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
    pub fn manifest(&self) -> &PluginManifest {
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
        self.validate_config(&self.default_config())
            .map(|_| ())
            .map_err(|reason| {
                self.identity
                    .error(Phase::Describe, "invalid-schema", one_line(&reason, 300))
            })
    }

    fn validate_config(&self, config: &Value) -> Result<Vec<ConfigProblem>, String> {
        match &self.subprocess_runner {
            Some(runner) => {
                self.schema
                    .validate_in_subprocess(config, runner, self.limits.check_config)
            }
            None => self.schema.validate(config),
        }
    }

    /// Validates the user's configuration, or the default configuration if there is none, and fills in defaults.
    pub fn resolve_config(&self, config: Option<Value>) -> Result<Value, ConfigError> {
        let is_default = config.is_none();
        let mut config = config.unwrap_or_else(|| self.schema.default_config());
        let mut problems = self.validate_config(&config).unwrap_or_else(|message| {
            vec![ConfigProblem {
                pointer: String::new(),
                message,
            }]
        });
        if problems.is_empty() {
            self.schema.add_defaults(&mut config);
            let properties = &self.info.config_schema["properties"];
            let is_free_form = |key: &str| properties[key]["additionalProperties"] == true;
            let Value::Object(object) = config else {
                return Ok(normalise_integers(config));
            };
            // Templates distinguish floats from integers, so free-form values are left unchanged.
            let entries = object
                .into_iter()
                .map(|(key, value)| match is_free_form(&key) {
                    true => (key, value),
                    false => (key, normalise_integers(value)),
                });
            return Ok(entries.collect());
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
fn normalise_integers(mut config: Value) -> Value {
    const MAX_EXACT_INTEGER: f64 = 9e15;
    match &mut config {
        Value::Number(number) if number.is_f64() => {
            let value = number.as_f64().unwrap_or_default();
            if value.fract() == 0.0 && value.abs() < MAX_EXACT_INTEGER {
                return Value::from(value as i64);
            }
        }
        Value::Array(items) => {
            for item in items {
                *item = normalise_integers(item.take());
            }
        }
        Value::Object(object) => {
            for value in object.values_mut() {
                *value = normalise_integers(value.take());
            }
        }
        _ => {}
    }
    config
}

#[cfg(test)]
mod tests;
