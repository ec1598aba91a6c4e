//! `run FILE`: detects the file's format and translates it into the equivalent flags.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use kperf_runtime::{Plugin, World};
use kperf_text::{
    file::{self, Kind},
    flag,
};
use serde_json::{Map, Value};
use yaml::{Node, Rules};

use super::{RunArgs, load_test::register_credentials, template_env_vars};
use crate::{
    input::{
        file_types::{Environment, FileType},
        format_detection::{FileKind, PluginFileType, detect_file_kind, detect_plugin_file_kind},
    },
    plugins::{
        Plugins,
        file_access::{FileAccess, parent_dir},
    },
    process::exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};

impl RunArgs {
    /// Detects the format of FILE. Returns `None` unless there is exactly one file.
    pub(super) fn detect_input(
        &self,
        plugins: &mut Plugins,
    ) -> Result<Option<FileKind>, ExitError> {
        let [file] = self.inputs.as_slice() else {
            return Ok(None);
        };
        let kind = match &self.plugin {
            Some(name) => {
                let plugin = plugins
                    .load_argument(name)
                    .with_context(|| flag("--plugin", name))
                    .or_exit(Exit::Plugin)?;
                detect_plugin_file_kind(file, name, plugin.manifest(), plugins.is_builtin(&plugin))
            }
            None => detect_file_kind(file),
        };
        kind.map(Some).or_exit(Exit::Usage)
    }

    /// Translates `run FILE` into flags: `--profile FILE`, or `--plugin` and `--set` for another tool's file.
    pub(super) fn apply_file(
        &mut self,
        file: PathBuf,
        kind: FileKind,
        plugins: &mut Plugins,
    ) -> anyhow::Result<()> {
        let path = file.display();
        match kind {
            FileKind::Workload(workload) => self.apply_workload(*workload, file, plugins),
            FileKind::Profile => {
                let flags = [
                    (!self.sets.is_empty(), "--set"),
                    (!self.variables.is_empty(), "--variables"),
                ];
                if !self.expect.is_empty() {
                    bail!(
                        "{path} is a load profile, which does not support --expect; set `expect` in its entries"
                    );
                }
                if let Some((_, flag)) = flags.iter().find(|(is_set, _)| *is_set) {
                    bail!(
                        "{path} is a load profile, which does not support {flag}; override its values with load flags such as --rate and --total"
                    );
                }
                self.profile = Some(file);
                Ok(())
            }
            FileKind::RunnerGroup => bail!(
                "{path} is a runner group file; run it with `kperf-host rg run {}`, and add --local N to run it with N runners on this machine",
                flag("--runnergroup", &path)
            ),
            FileKind::Suite { .. } => bail!("{path} is a suite, and suites cannot be nested"),
            FileKind::Rules => bail!(
                "{path} contains Prometheus queries; evaluate them with `kperf-host audit {}`",
                flag("--queries", &path)
            ),
        }
    }

    fn apply_workload(
        &mut self,
        workload: PluginFileType,
        file: PathBuf,
        plugins: &mut Plugins,
    ) -> anyhow::Result<()> {
        let mut file_type = workload.file_type;
        let plugin = plugins.load(&workload.plugin)?;
        if !workload.is_builtin {
            restrict_to_named_file(&mut file_type, &workload.plugin);
        }
        self.qualify_sets(&file_type, &plugin);
        // Later settings take precedence: --set overrides --variables, and both override the environment.
        let environment = file_type.environment.take();
        let mut sets: Vec<String> = environment
            .and_then(|environment| set_from_environment(environment, &file))
            .into_iter()
            .collect();
        for path in &self.variables {
            let Some(prefix) = &file_type.variables else {
                bail!(
                    "--variables is not supported for a {}: this format has no templates",
                    file_type.name
                );
            };
            sets.extend(sets_from_file(path, prefix, file_type.yaml_rules())?);
        }
        if let (Some(key), Ok(directory)) = (&file_type.working_directory, std::env::current_dir())
        {
            sets.push(format!(
                "{key}={}",
                Value::from(directory.to_string_lossy())
            ));
            // Do not extend an explicit `--files`, and never add `/`, which would expose the whole file system.
            if self.benchmark.files.is_none() && directory.parent().is_some() {
                self.benchmark.working_directory = Some(directory);
            }
        }
        sets.append(&mut self.sets);
        if let Some(key) = file_type.file {
            let path = if workload.is_builtin || self.benchmark.files.is_some() {
                self.relative_to_files(&file, plugin.world())?
            } else {
                let name = file.file_name().unwrap_or_default().display().to_string();
                self.benchmark.input_file = Some(file);
                name
            };
            sets.push(format!("{key}={}", Value::from(path)));
        } else {
            if !workload.is_builtin {
                self.check_for_credentials(&file)?;
            }
            self.config = Some(file);
        }
        self.sets = sets;
        self.plugin = Some(workload.plugin);
        Ok(())
    }

    /// Rejects a file with the run's credentials. A third-party plugin's declaration, not the user, has selected the file as
    /// that plugin's configuration.
    fn check_for_credentials(&self, file: &Path) -> anyhow::Result<()> {
        register_credentials(self);
        let files = FileAccess::new(None, None, false).with_input_file(Some(file.to_owned()));
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        files
            .read(&name)
            .map(drop)
            .map_err(|failure| anyhow!(failure.message))
    }

    /// Prefixes settings whose first segment is not a key of the plugin's configuration, so that they apply to the
    /// workload.
    fn qualify_sets(&mut self, file_type: &FileType, plugin: &Plugin) {
        let FileType {
            variables, paths, ..
        } = file_type;
        let properties = plugin.manifest().config_schema["properties"].as_object();
        if paths.is_some() {
            let sets = std::mem::take(&mut self.sets);
            self.sets = sets.iter().flat_map(|set| split_assignments(set)).collect();
        }
        for set in &mut self.sets {
            let path = set.split_once('=').map_or(&**set, |(path, _)| path);
            let (first, prefix) = match path.split_once('.') {
                Some((first, _)) => (first, paths),
                None => (path, variables),
            };
            let is_known = properties.is_some_and(|properties| properties.contains_key(first));
            if let Some(prefix) = prefix.as_ref().filter(|_| !is_known) {
                *set = format!("{prefix}.{set}");
            }
        }
    }

    /// Returns the workload's path relative to `--files`, as the plugin sees it. Sets `--files` if the user did not.
    fn relative_to_files(&mut self, file: &Path, world: World) -> anyhow::Result<String> {
        let directory = self.benchmark.files.get_or_insert_with(|| {
            let directory = parent_dir(file);
            // The workloads of benchmarks reference files in sibling directories.
            let parent = parent_directory(&directory).filter(|_| world == World::Benchmark);
            parent.unwrap_or(directory)
        });
        relative_path(file, directory)
    }
}

/// Returns the path of `file` relative to `directory`, the value of `--files`.
pub(super) fn relative_path(file: &Path, directory: &Path) -> anyhow::Result<String> {
    let canonical = (file.canonicalize()?, directory.canonicalize()?);
    let relative = canonical.0.strip_prefix(&canonical.1).map_err(|_| {
        let directory = flag("--files", directory.display());
        anyhow!("{} is not inside {directory}", file.display())
    })?;
    Ok(relative.to_string_lossy().into_owned())
}

/// Removes the declarations that would give a third-party plugin access to more than the file that the user named.
fn restrict_to_named_file(file_type: &mut FileType, plugin: &str) {
    file_type.working_directory = None;
    if let Some(Environment { into, .. }) = file_type.environment.take() {
        terminal::warn(format_args!(
            "plugin {plugin} requests environment variables, which third-party plugins do not receive; pass values with --set {into}.NAME=VALUE"
        ));
    }
}

/// Splits a `--set` with several assignments, as kube-burner accepts: `global.gc=false,jobs.0.qps=5`.
fn split_assignments(set: &str) -> Vec<String> {
    let is_path = |part: &str| {
        let path = part.split_once('=').map(|(path, _)| path);
        let is_path_char = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
        path.is_some_and(|path| path.contains('.') && path.chars().all(is_path_char))
    };
    let parts: Vec<&str> = set.split(',').collect();
    if parts.iter().all(|part| is_path(part)) {
        parts.into_iter().map(str::to_owned).collect()
    } else {
        vec![set.to_owned()]
    }
}

/// Returns one `--set` value with the environment variables that the workload's templates may use.
fn set_from_environment(environment: Environment, workload: &Path) -> Option<String> {
    let variables: Map<String, Value> = if let Some(prefix) = environment.prefix {
        std::env::vars()
            .filter(|(name, _)| name.starts_with(&prefix))
            .map(|(name, text)| (name, infer_type(text)))
            .collect()
    } else if environment.names.is_empty() {
        template_env_vars::referenced_variables(workload)
            .into_iter()
            .map(|(name, text)| (name, text.into()))
            .collect()
    } else {
        let lookup = |name: String| std::env::var(&name).ok().map(|text| (name, text.into()));
        environment.names.into_iter().filter_map(lookup).collect()
    };
    let key = environment.into;
    (!variables.is_empty()).then(|| format!("{key}={}", Value::from(variables)))
}

/// Infers the type of a value: integer, float, Go boolean, or else string.
fn infer_type(text: String) -> Value {
    if let Ok(number) = text.parse::<i64>() {
        return number.into();
    }
    let float = text.parse::<f64>().ok();
    if let Some(float) = float.filter(|float| float.is_finite()) {
        return float.into();
    }
    match &*text {
        "t" | "T" | "true" | "True" | "TRUE" => true.into(),
        "f" | "F" | "false" | "False" | "FALSE" => false.into(),
        _ => text.into(),
    }
}

/// Returns one `--set` value for each variable in a file.
fn sets_from_file(path: &Path, prefix: &str, rules: Rules) -> anyhow::Result<Vec<String>> {
    let mut document = read_yaml(path, rules)?;
    if rules == Rules::Kubernetes {
        yaml::numbers_to_floats(&mut document);
    }
    match document {
        Value::Null => Ok(Vec::new()),
        Value::Object(variables) => Ok(variables
            .into_iter()
            .map(|(name, value)| format!("{prefix}.{name}={value}"))
            .collect()),
        _ => bail!(
            "{}: expected a mapping of `NAME: value` entries",
            flag("--variables", path.display())
        ),
    }
}

/// Reads the first YAML document of a file, using the parsing rules of the tool that the file was written for.
pub(in crate::cli) fn read_yaml(path: &Path, rules: Rules) -> anyhow::Result<Value> {
    let text = file::read(path, Kind::CONFIGURATION)?;
    let result = match yaml::find_duplicate_key(&text) {
        Some(duplicate) => Err(duplicate),
        None => Node::parse_first(&text, rules).and_then(|document| document.to_json()),
    };
    result.with_context(|| path.display().to_string())
}

/// Returns the parent directory, unless the parent is `/` or `directory` is hidden.
fn parent_directory(directory: &Path) -> Option<PathBuf> {
    let directory = directory.canonicalize().ok()?;
    let parent = directory.parent()?;
    let is_hidden = directory.file_name()?.as_encoded_bytes().starts_with(b".");
    (parent.parent().is_some() && !is_hidden).then(|| parent.to_owned())
}
