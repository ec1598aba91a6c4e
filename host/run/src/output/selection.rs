//! Resolves `--output NAME[=DEST]` and `--output-set NAME.KEY=VALUE` to exporters with their configurations and destinations.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use kperf_input::{
    overrides::{Override, Overrides},
    plugins::{Plugins, is_reference, shorthands, suggest_only},
    warning::Warning,
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_runtime::World;
use kperf_text::flag;

use super::{
    run_exporters::{ExportTarget, INPUT_NAME_FACT},
    sink::{Destination, DestinationError, is_job_summary, is_stream},
    url_redaction::{is_url, redact_urls},
};

/// The outputs of a command, as written.
#[derive(Clone, Debug, Default)]
pub struct OutputSelection {
    /// `NAME[=DEST]`.
    pub outputs: Vec<String>,
    /// `NAME.KEY=VALUE`.
    pub settings: Vec<String>,
    /// The number and the name of one of several runs of a command. A run of a suite follows the suite's own entry.
    pub runs: Vec<(usize, String)>,
}

impl OutputSelection {
    /// Returns the outputs for one of several runs.
    pub fn for_run(&self, number: usize, run: &str) -> Self {
        let name: String = Path::new(run)
            .file_stem()
            .map_or(run.into(), |stem| stem.to_string_lossy())
            .replace(|c: char| !c.is_alphanumeric(), "-");
        let mut selection = self.clone();
        selection.runs.push((number, format!("{number}-{name}")));
        selection
    }

    /// Returns a warning for each key that has several values. A setting applies to all outputs of its exporter.
    pub fn replaced_settings(&self) -> Vec<Warning> {
        let warning = |key| {
            format!(
                "--output-set {key} has several values, and the last applies to all outputs of the exporter; \
                 to write another variant, export the saved report with `kperf-host report`"
            )
        };
        repeated_keys(&self.settings)
            .into_iter()
            .map(warning)
            .map(Warning::Ignored)
            .collect()
    }

    /// Loads the exporters and validates their configurations and destinations.
    pub fn prepare(&self, plugins: &mut Plugins) -> Result<Vec<ExportTarget>, ExitError> {
        let mut settings = self.unused_settings();
        let outputs = self
            .outputs
            .iter()
            .map(|text| self.load(text, &mut settings, plugins))
            .collect::<Result<Vec<_>, _>>()?;
        check_settings(&settings, &outputs).or_exit(Exit::Usage)?;
        check_destinations(&outputs).or_exit(Exit::Usage)?;
        Ok(outputs)
    }

    /// Returns the valid outputs that need no registry, which might never respond.
    pub fn prepare_local(&self, plugins: &mut Plugins) -> Vec<ExportTarget> {
        self.outputs
            .iter()
            .filter(|text| !is_reference(text))
            .filter_map(|text| self.load(text, &mut self.unused_settings(), plugins).ok())
            .collect()
    }

    fn unused_settings(&self) -> Vec<Setting<'_>> {
        self.settings
            .iter()
            .map(|text| Setting {
                text,
                is_used: false,
            })
            .collect()
    }

    fn load(
        &self,
        text: &str,
        settings: &mut [Setting<'_>],
        plugins: &mut Plugins,
    ) -> Result<ExportTarget, ExitError> {
        let mut output = load_exporter(text, settings, plugins)?;
        for (number, name) in &self.runs {
            separate_run(&mut output.destination, *number, name);
        }
        if output.name.ends_with(".wasm") {
            protect_inputs([&output], &[PathBuf::from(&output.name)])?;
        }
        if !self.runs.is_empty() {
            let names = Vec::from_iter(self.runs.iter().map(|(_, name)| name.as_str()));
            output
                .facts
                .push((INPUT_NAME_FACT.to_owned(), names.join("-")));
        }
        Ok(output)
    }
}

/// Gives one of several runs its own destination. A file gets the run's name as a suffix, a directory gets a
/// subdirectory, and a ConfigMap key gets the number as a prefix. All runs append to the same job summary or stream.
fn separate_run(destination: &mut Destination, number: usize, name: &str) {
    match destination {
        Destination::File(path) if !is_job_summary(path) && !is_stream(path) => {
            let stem = path.file_stem().unwrap_or_default().to_string_lossy();
            let file = match path.extension() {
                Some(extension) => format!("{stem}-{name}.{}", extension.to_string_lossy()),
                None => format!("{stem}-{name}"),
            };
            path.set_file_name(file);
        }
        Destination::Directory(path) => path.push(format!("{name}/")),
        Destination::ConfigMap(config_map) => config_map.key.insert_str(0, &format!("{number}-")),
        Destination::File(_) | Destination::Stdout | Destination::Http(_) => {}
    }
}

/// Returns the keys to which a list of `KEY=VALUE` gives different values.
pub fn repeated_keys(assignments: &[String]) -> Vec<&str> {
    let mut values = BTreeMap::<&str, BTreeSet<&str>>::new();
    for (key, value) in assignments.iter().filter_map(|text| text.split_once('=')) {
        values.entry(key).or_default().insert(value);
    }
    values.retain(|_, values| values.len() > 1);
    values.into_keys().collect()
}

/// One `--output-set NAME.KEY=VALUE`.
struct Setting<'a> {
    text: &'a str,
    is_used: bool,
}

/// Loads an exporter and applies the settings that start with its name.
fn load_exporter(
    text: &str,
    settings: &mut [Setting<'_>],
    plugins: &mut Plugins,
) -> Result<ExportTarget, ExitError> {
    let (name, destination_text) = text.split_once('=').unwrap_or((text, "-"));
    if is_url(name) || redact_urls(name) != name {
        bail_usage!(
            "{}: expected EXPORTER=URL, for example --output pushgateway=URL",
            flag("--output", redact_urls(text))
        );
    }
    let output = flag("--output", name);
    let parse_destination = |parse: fn(&str) -> Result<Destination, DestinationError>| {
        parse(destination_text)
            .with_context(|| output.clone())
            .or_exit(Exit::Usage)
    };
    let mut destination = parse_destination(Destination::parse)?;
    let plugin = plugins
        .load_argument(name)
        .map_err(|error| suggest_only(error, |world| world == World::Exporter))
        .with_context(|| {
            let is_plugin_name =
                name.contains(".wasm") || is_reference(name) || !name.contains(['.', '/']);
            if is_plugin_name || text.contains('=') {
                return output.clone();
            }
            let example = flag("--output", format!("{}={name}", shorthands::REPORT));
            format!(
                "{output}: if this is the destination, add the exporter's name, as in {example}"
            )
        })
        .or_exit(Exit::Plugin)?;
    if plugin.world() != World::Exporter {
        bail_usage!(
            "{output}: `{}` is a {}, not an exporter; pass generators and benchmarks to --plugin",
            plugin.manifest().name,
            plugin.world()
        );
    }
    if plugin.manifest().declarations.accepts_address {
        destination = parse_destination(Destination::parse_with_address)?;
    }
    let mut overrides = Overrides::default();
    // Settings for a plugin that is loaded from a file may also use the plugin's own name.
    let own_name = &plugin.manifest().name;
    let names = [
        name,
        own_name,
        &own_name.replace('_', "-"),
        &own_name.replace('-', "_"),
    ];
    for setting in settings {
        let key = names
            .iter()
            .find_map(|name| setting.text.strip_prefix(name)?.strip_prefix('.'));
        let Some(key) = key else { continue };
        let origin = flag("--output-set", redact_urls(setting.text));
        let item = Override::parse(key)
            .context(origin.clone())
            .or_exit(Exit::Usage)?;
        overrides.0.push(item.at(origin));
        setting.is_used = true;
    }
    let config = (!overrides.is_empty())
        .then(|| overrides.apply(plugin.default_config(), &plugin.manifest().config_schema))
        .transpose()
        .map_err(redact_error)
        .or_exit(Exit::Usage)?;
    let config = plugin
        .resolve_config(config)
        .map_err(redact_error)
        .with_context(|| format!("{output}: invalid configuration (--output-set)"))
        .or_exit(Exit::Usage)?;
    Ok(ExportTarget {
        name: name.to_owned(),
        plugin,
        config,
        destination,
        facts: Vec::new(),
    })
}

/// Redacts URLs in an error. Users may mistakenly pass a destination to `--output-set`, whose errors quote the value.
fn redact_error(error: impl std::fmt::Display) -> anyhow::Error {
    anyhow::Error::msg(redact_urls(&format!("{error:#}")))
}

fn check_settings(settings: &[Setting<'_>], outputs: &[ExportTarget]) -> anyhow::Result<()> {
    let Some(unused) = settings.iter().find(|setting| !setting.is_used) else {
        return Ok(());
    };
    let mut names: Vec<&str> = outputs
        .iter()
        .map(|output| output.plugin.manifest().name.as_str())
        .collect();
    if names.is_empty() {
        names.push("the name of an --output");
    }
    bail!(
        "{}: no --output has that name; expected NAME.KEY=VALUE, where NAME is {}",
        flag("--output-set", redact_urls(unused.text)),
        names.join(" or ")
    )
}

fn check_destinations(outputs: &[ExportTarget]) -> anyhow::Result<()> {
    let defaults_to_stdout =
        |output: &&ExportTarget| matches!(output.destination, Destination::Stdout);
    let on_stdout = outputs.iter().filter(defaults_to_stdout).count();
    if on_stdout > 1 {
        bail!(
            "{on_stdout} outputs write to stdout, but only one may; give the others a destination (--output NAME=FILE)"
        );
    }
    if let Some((first, second)) = find_file_conflict(outputs) {
        bail!(
            "{} and {} both write to {}; the second would overwrite the first",
            flag("--output", &first.name),
            flag("--output", &second.name),
            second.destination
        );
    }
    Ok(())
}

/// Rejects an output whose destination is one of the files that the command reads. `-` stands for standard input.
pub fn protect_inputs<'a>(
    outputs: impl IntoIterator<Item = &'a ExportTarget>,
    inputs: &[PathBuf],
) -> Result<(), ExitError> {
    for output in outputs {
        if let Destination::File(path) = &output.destination {
            protect_inputs_from(&flag("--output", &output.name), path, inputs)?;
        }
    }
    Ok(())
}

/// Like [`protect_inputs`], for the destination of any flag.
pub fn protect_inputs_from(flag: &str, path: &Path, inputs: &[PathBuf]) -> Result<(), ExitError> {
    let destination = normalise_path(path);
    let is_destination = |input: &PathBuf| match input.to_str() {
        Some("-") => normalise_path(Path::new("/dev/stdin")) == destination,
        _ => normalise_path(input) == destination,
    };
    if destination.is_file() && inputs.iter().any(is_destination) {
        bail_usage!(
            "{flag} would overwrite the input file {}; choose another destination",
            path.display()
        );
    }
    Ok(())
}

fn find_file_conflict(outputs: &[ExportTarget]) -> Option<(&ExportTarget, &ExportTarget)> {
    let files: Vec<_> = outputs
        .iter()
        .filter_map(|output| match &output.destination {
            Destination::File(path) => Some((output, normalise_path(path))),
            Destination::ConfigMap(config_map) => Some((output, config_map.to_string().into())),
            _ => None,
        })
        .collect();
    files
        .iter()
        .enumerate()
        .find_map(|(index, (output, file))| {
            files
                .iter()
                .take(index)
                .find(|(_, earlier)| earlier == file)
                .map(|(earlier, _)| (*earlier, *output))
        })
}

/// Returns the absolute path, with symlinks resolved as far as it exists, so that `a.json` and `./b/../a.json` compare
/// equal.
fn normalise_path(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    if let Ok(real) = path.canonicalize() {
        return real;
    }
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) => normalise_path(parent).join(name),
        // The path ends in `..`, after a directory that does not exist yet.
        (Some(parent), None) => {
            let mut path = normalise_path(parent);
            path.pop();
            path
        }
        _ => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn multiple_runs_get_distinct_output_paths() {
        let selection = OutputSelection::default().for_run(2, "tests/my load.yaml");
        let (number, name) = &selection.runs[0];
        for (text, expected) in [
            ("out/r.json", "out/r-2-my-load.json"),
            ("out/", "out/2-my-load/"),
            ("-", "-"),
            ("plain", "plain-2-my-load"),
        ] {
            let mut destination = Destination::parse(text).unwrap();
            separate_run(&mut destination, *number, name);
            assert_eq!(destination, Destination::parse(expected).unwrap());
        }
    }
}
