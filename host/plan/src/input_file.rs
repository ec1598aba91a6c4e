//! Detects the format of a run's file, and passes the file to the plugin that declares its type.

mod environment;
mod set_values;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use kperf_input::{
    file_types::{Environment, FileType},
    format_detection::{FileKind, PluginFileType, detect_file_kind, detect_plugin_file_kind},
    overrides::{Override, Overrides},
    plugins::file_access::{FileAccess, parent_dir},
    settings::Origin,
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_runtime::{Plugin, World};
use kperf_text::flag;

use super::{CheckOptions, Input, Resolver, Warning};

/// The definition of a run's workload.
pub(super) enum Source {
    Check(CheckOptions),
    Profile(PathBuf),
    Plugin(Box<PluginInput>),
}

/// A generator or benchmark, and its input.
pub(super) struct PluginInput {
    pub(super) name: String,
    pub(super) config_file: Option<PathBuf>,
    pub(super) overrides: Overrides,
    /// The files that the plugin may read if it is built in.
    pub(super) files: FileAccess,
}

impl Resolver<'_> {
    /// Returns `None` unless the request has exactly one file whose format is unknown. A search detects its own formats.
    pub(super) fn detect_input(&mut self) -> Result<Option<FileKind>, ExitError> {
        let (Input::Files { paths, plugin }, None) = (&self.request.input, &self.request.search)
        else {
            return Ok(None);
        };
        let kind = match (paths.as_slice(), plugin) {
            ([file], Some(name)) => {
                let plugin = self
                    .plugins
                    .load_argument(name)
                    .with_context(|| flag("--plugin", name))
                    .or_exit(Exit::Plugin)?;
                detect_plugin_file_kind(file, name, &plugin, self.plugins.loader())
            }
            ([file], None) => detect_file_kind(file, self.plugins.loader()),
            _ => return Ok(None),
        };
        kind.map(Some).or_exit(Exit::Usage)
    }

    pub(super) fn source(&mut self, kind: Option<FileKind>) -> Result<Source, ExitError> {
        let file = match &self.request.input {
            Input::Check(options) => return Ok(Source::Check(*options)),
            Input::Profile(path) => return Ok(Source::Profile(path.clone())),
            Input::Plugin { name, config } => {
                return Ok(Source::Plugin(Box::new(
                    self.named_plugin(name, config.as_deref())?,
                )));
            }
            Input::Files { paths, .. } => paths.first(),
        };
        let Some((file, kind)) = file.zip(kind) else {
            bail_usage!(
                "nothing to run: specify a file or a plugin, for example `kperf-host run --plugin quorum_list --sim`; the file \
                 can be a load profile or a kube-burner, ClusterLoader2 or perfscale-load-generator workload"
            );
        };
        let path = file.display();
        match kind {
            FileKind::Workload(workload) => Ok(Source::Plugin(Box::new(
                self.workload_input(*workload, file).or_exit(Exit::Usage)?,
            ))),
            FileKind::Profile => Ok(Source::Profile(file.clone())),
            FileKind::RunnerGroup => bail_usage!(
                "{path} is a runner group file; run it with `kperf-host rg run {}`, and add --local N to run it with N runners on this machine",
                flag("--runnergroup", &path)
            ),
            FileKind::Suite { .. } => bail_usage!("{path} is a suite, and suites cannot be nested"),
            FileKind::Rules => bail_usage!(
                "{path} contains Prometheus queries; evaluate them with `kperf-host audit {}`",
                flag("--queries", &path)
            ),
        }
    }

    pub(super) fn named_plugin(
        &self,
        name: &str,
        config_file: Option<&Path>,
    ) -> Result<PluginInput, ExitError> {
        Ok(PluginInput {
            name: name.to_owned(),
            config_file: config_file.map(Path::to_owned),
            overrides: self
                .request
                .parameters
                .to_overrides()
                .or_exit(Exit::Usage)?,
            files: FileAccess::new(
                self.plugins.loader(),
                self.request.files.as_deref(),
                config_file,
            ),
        })
    }

    /// The file is either the plugin's configuration, or the plugin gets its path in a key.
    fn workload_input(
        &mut self,
        workload: PluginFileType,
        file: &Path,
    ) -> anyhow::Result<PluginInput> {
        let mut file_type = workload.file_type;
        let plugin = self.plugins.load(&workload.plugin)?;
        if !plugin.is_trusted() {
            restrict_to_named_file(&mut file_type, &workload.plugin, self.warn);
        }
        let origin = Origin::Other(file.display().to_string());
        let mut root = self.request.files.clone();
        let (mut working_directory, mut input_file) = (None, None);
        // The user's overrides come later, and so take precedence over the environment.
        let declared = file_type.environment.iter();
        let mut overrides =
            Vec::from_iter(declared.flat_map(|declared| environment::read(declared, file)));
        if let (Some(key), Ok(directory)) = (&file_type.working_directory, std::env::current_dir())
        {
            overrides.push(Override::new(
                key,
                directory.to_string_lossy(),
                Origin::Default,
            ));
            // Do not extend an explicit `--files`, and never add `/`, which would expose the whole file system.
            working_directory =
                (root.is_none() && directory.parent().is_some()).then_some(directory);
        }
        self.splits_assignments = file_type.paths.is_some();
        let user_overrides = self.user_overrides(&file_type, &plugin)?;
        overrides.extend(set_values::explicit_variables(&user_overrides, &file_type));
        for item in user_overrides {
            if let Some(message) = set_values::type_warning(&item, &file_type) {
                (self.warn)(Warning::General(message));
            }
            let item = set_values::keep_varied_digits(item, &file_type);
            overrides.extend(environment::type_varied(item, &file_type, self.warn));
        }
        match &file_type.file {
            // The plugin may read a directory, and gets the path of the file within it.
            Some(key) if plugin.is_trusted() || root.is_some() => {
                let root = root.get_or_insert_with(|| default_root(file, plugin.world()));
                overrides.push(Override::new(key, relative_path(file, root)?, origin));
            }
            // Without `--files`, a third-party plugin may read only this file.
            Some(key) => {
                overrides.push(Override::new(
                    key,
                    file.file_name().unwrap_or_default().to_string_lossy(),
                    origin,
                ));
                input_file = Some(file.to_owned());
            }
            // The file is the plugin's configuration.
            None if plugin.is_trusted() => {}
            None => self.check_for_credentials(file)?,
        }
        let config_file = file_type.file.is_none().then_some(file);
        Ok(PluginInput {
            name: workload.plugin,
            config_file: config_file.map(Path::to_owned),
            overrides: Overrides(overrides),
            files: FileAccess::new(self.plugins.loader(), root.as_deref(), config_file)
                .with_working_directory(working_directory)
                .with_input_file(input_file),
        })
    }

    /// Returns `--variables` and `--set`. A name that is not a key of the plugin's configuration applies to the workload.
    fn user_overrides(
        &mut self,
        file_type: &FileType,
        plugin: &Plugin,
    ) -> anyhow::Result<Vec<Override>> {
        let parameters = &self.request.parameters;
        if file_type.file.is_none() && plugin.manifest().declarations.common_keys.is_some() {
            return Ok(parameters.to_overrides()?.0);
        }
        let mut overrides = Vec::new();
        if let Some(prefix) = &file_type.variables {
            let variables = Overrides::read(&parameters.variable_files, file_type.yaml_rules())?;
            overrides.extend(variables.0.into_iter().map(|item| item.below(prefix)));
            self.warn_all(&parameters.changed_digit_warnings(file_type.yaml_rules()));
        } else if !parameters.variable_files.is_empty() {
            bail!(
                "--variables is not supported for a {}: this format has no templates",
                file_type.name
            );
        }
        let mut sets = parameters.sets.0.clone();
        if file_type.paths.is_some() {
            // A varied value is one assignment.
            let split = |item: Override| match item.origin.is_varied() {
                true => vec![item],
                false => item.split_assignments(),
            };
            sets = sets.into_iter().flat_map(split).collect();
        }
        let properties = &plugin.manifest().config_schema["properties"];
        for item in sets {
            let prefix = if item.path.len() > 1 {
                &file_type.paths
            } else {
                &file_type.variables
            };
            overrides.push(match prefix {
                Some(prefix) if properties.get(item.key()).is_none() => item.below(prefix),
                _ => item,
            });
        }
        Ok(overrides)
    }

    /// Rejects a file with the run's credentials. A third-party plugin's declaration, not the user, has selected the file as
    /// that plugin's configuration.
    fn check_for_credentials(&self, file: &Path) -> anyhow::Result<()> {
        self.request.register_credentials();
        let files = FileAccess::new(self.plugins.loader(), None, None)
            .untrusted()
            .with_input_file(Some(file.to_owned()));
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        files
            .read(&name)
            .map(drop)
            .map_err(|failure| anyhow!(failure.message))
    }
}

/// Returns the directory that a built-in plugin may read without `--files`.
fn default_root(file: &Path, world: World) -> PathBuf {
    let directory = parent_dir(file);
    // The workloads of benchmarks reference files in sibling directories.
    let parent = parent_directory(&directory).filter(|_| world == World::Benchmark);
    parent.unwrap_or(directory)
}

/// Returns the path of `file` relative to `directory`, the value of `--files`.
pub(super) fn relative_path(file: &Path, directory: &Path) -> anyhow::Result<String> {
    let (canonical_file, canonical_directory) = (file.canonicalize()?, directory.canonicalize()?);
    let relative = canonical_file
        .strip_prefix(&canonical_directory)
        .map_err(|_| {
            let directory = flag("--files", directory.display());
            anyhow!("{} is not inside {directory}", file.display())
        })?;
    Ok(relative.to_string_lossy().into_owned())
}

/// Removes the declarations that would give a third-party plugin access to more than the file that the user named.
fn restrict_to_named_file(file_type: &mut FileType, plugin: &str, warn: &mut dyn FnMut(Warning)) {
    file_type.working_directory = None;
    if let Some(Environment { into, .. }) = file_type.environment.take() {
        warn(Warning::General(format!(
            "plugin {plugin} requests environment variables, which third-party plugins do not receive; pass values with --set {into}.NAME=VALUE"
        )));
    }
}

/// Returns the parent directory, unless the parent is `/` or `directory` is hidden.
fn parent_directory(directory: &Path) -> Option<PathBuf> {
    let directory = directory.canonicalize().ok()?;
    let parent = directory.parent()?;
    let is_hidden = directory.file_name()?.as_encoded_bytes().starts_with(b".");
    (parent.parent().is_some() && !is_hidden).then(|| parent.to_owned())
}
