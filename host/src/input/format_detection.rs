//! Detects the format of a file from its content, so that one command can run any supported file.
//!
//! Many files are templates, which are not valid YAML until they are rendered. Detection therefore only uses unindented
//! keys.

use std::{
    fs::File,
    io::{BufRead as _, BufReader, Read as _},
    os::unix::fs::FileTypeExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use kperf_runtime::Plugin;
use kperf_text::file::{self, FileError, FileErrorKind};
use serde::Deserialize;
use serde_json::Value;

use crate::{input::profile, plugins::Plugins};

/// The built-in plugins whose schema has the keyword `recognises`; a test verifies this list. Detection loads no other
/// plugins.
const FORMAT_PLUGINS: [&str; 6] = [
    "kube_burner",
    "pod_startup_latency",
    "kubevirt_density",
    "incident",
    "operator",
    "replay",
];
/// Maximum number of bytes that detection reads. A log can be arbitrarily long.
const MAX_HEAD_BYTES: u64 = 4 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A load profile, for `run`.
    Profile,
    /// A runner group, for `rg run`.
    RunnerGroup,
    /// Metric rules, for `audit`.
    Rules,
    /// A ClusterLoader2 test suite. The tests run sequentially.
    Suite(Vec<SuiteTest>),
    /// A file that a plugin reads.
    Workload(Workload),
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SuiteTest {
    /// Empty if the test has no name.
    #[serde(default)]
    pub identifier: String,
    pub config_path: PathBuf,
    /// Files with template variables. Later files take precedence.
    #[serde(default)]
    pub override_paths: Vec<PathBuf>,
}

/// A file that a plugin reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Workload {
    /// The benchmark or generator.
    pub plugin: String,
    /// The name of the file format, for messages.
    pub name: String,
    /// The configuration key that takes the path of the file. `None` if the file is itself the configuration.
    pub key: Option<String>,
    /// The configuration key that takes template variables.
    pub variables: Option<String>,
    /// The configuration key that takes values addressed by their path in the file.
    pub paths: Option<String>,
    /// The configuration key that takes the working directory, if paths in the file are relative to that directory.
    pub working_directory: Option<String>,
    /// The environment variables that are passed to templates.
    pub environment: Option<Environment>,
    /// The YAML rules for parsing variable files.
    pub rules: yaml::Rules,
}

/// An entry of the keyword `recognises` in a plugin's schema. See [`Workload`] for the fields.
#[derive(Debug, Deserialize)]
struct FormatDeclaration {
    name: String,
    /// The top-level keys that a file must all have.
    keys: Vec<String>,
    /// Other keys that are typical of the format. They only select the hint for a file that lacks one of `keys`.
    #[serde(default)]
    typical_keys: Vec<String>,
    /// The names of all metrics and distributions that the plugin reports. Empty if they depend on the file.
    #[serde(default)]
    results: Vec<String>,
    /// [`Workload::key`].
    file: Option<String>,
    environment: Option<Environment>,
    variables: Option<String>,
    paths: Option<String>,
    working_directory: Option<String>,
    /// Whether `yes` is a boolean in these files, as in YAML 1.1.
    #[serde(default)]
    yes_is_true: bool,
}

/// The environment variables that are passed to a plugin.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Environment {
    /// Selects the variables whose names start with this prefix.
    pub prefix: Option<String>,
    /// Selects variables by name. With neither names nor a prefix, the variables that the workload's templates
    /// reference are selected.
    #[serde(default)]
    pub names: Vec<String>,
    /// The configuration key that takes the variables.
    pub into: String,
}

/// Detects the format of a file. If no command supports the file, the error names the closest format.
pub fn detect_file_kind(path: &Path, plugins: &mut Plugins) -> anyhow::Result<FileKind> {
    let display_path = path.display();
    // Reading a pipe here would consume the data before the actual parser runs.
    if std::fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_fifo()) {
        bail!(
            "{display_path} is a pipe, which can be read only once: write it to a file first or, if it is a load profile, pass it with --profile"
        );
    }
    let text = read_head(path).map_err(|problem| FileError {
        path: path.to_owned(),
        problem,
    })?;
    if let Some(suite) = parse_suite(&text, path)? {
        return Ok(FileKind::Suite(suite));
    }
    let keys = top_level_keys(&text);
    let has = |key: &str| keys.iter().any(|candidate| candidate == key);
    if has("loadProfile") {
        return Ok(FileKind::RunnerGroup);
    }
    if has("specs") || has("spec") && !has("kind") {
        return Ok(FileKind::Profile);
    }
    if has("schema") && has("run_id") {
        bail!("{display_path} is a report, not an input file; render it with `kperf-host report`");
    }
    let is_rule = |line: &str| {
        ["- query:", "- expr:", "- metricName:"]
            .iter()
            .any(|key| line.starts_with(key))
    };
    if has("queries") || has("thresholdExpectations") || text.lines().any(is_rule) {
        return Ok(FileKind::Rules);
    }
    if text.lines().next().is_some_and(is_aks_header) {
        bail!(
            "{display_path} is a table of AKS audit events: export them as JSON, with `az monitor log-analytics query … | jq -c '.[]'`"
        );
    }
    if let Some(log) = detect_log(&text) {
        return Ok(FileKind::Workload(log));
    }
    let markers = ["\"auditID\"", "\"AuditId\"", "\"io.k8s."];
    if markers.iter().any(|marker| text.contains(marker)) {
        let jq_filter = if has("items") {
            ".items[]"
        } else if text.trim_start().starts_with('[') {
            ".[]"
        } else {
            "."
        };
        bail!(
            "{display_path} has audit events that span several lines; expected one event per line: convert the file with \
             `jq -c '{jq_filter}' {display_path}`"
        );
    }
    let hint = match detect_workload(&keys, plugins)? {
        Ok(workload) => return Ok(FileKind::Workload(workload)),
        Err(hint) => hint,
    };
    if has("apiVersion") && has("kind") {
        bail!(
            "{display_path} is a Kubernetes manifest: create it with `kubectl apply -f`; to benchmark many such objects, use it as the \
             template of a workload (see examples/workloads)"
        );
    }
    if has("version") {
        // The profile parser gives the best description of the missing keys.
        return Ok(FileKind::Profile);
    }
    match hint.or_else(|| suggest_key(&keys, plugins)) {
        Some(hint) => bail!("cannot detect the format of {display_path}; {hint}"),
        None if !keys.is_empty() && keys.iter().all(|key| is_variable(key)) => bail!(
            "{display_path} contains template variables: pass it with `{}`, together with the file whose templates use them",
            kperf_text::flag("--variables", &display_path)
        ),
        None => bail!(
            "cannot detect the format of {display_path}: expected `specs` (load profile), `loadProfile` (runner group), `workloads` \
             (perfscale-load-generator), `steps` (ClusterLoader2), `jobs` (kube-burner), or one event per line (audit log)"
        ),
    }
}

fn detect_log(text: &str) -> Option<Workload> {
    let name = if first_lines(text).any(is_trace_line) {
        "request trace"
    } else if text.lines().any(is_audit_event) {
        "Kubernetes audit log"
    } else {
        return None;
    };
    Some(Workload {
        plugin: "replay".to_owned(),
        name: name.to_owned(),
        key: Some("log".to_owned()),
        variables: None,
        paths: None,
        working_directory: None,
        environment: None,
        rules: yaml::Rules::Go,
    })
}

/// Finds the workload format whose keys are all present. Otherwise returns a hint that names a missing key of the
/// closest format.
fn detect_workload(
    keys: &[String],
    plugins: &mut Plugins,
) -> anyhow::Result<Result<Workload, Option<String>>> {
    let mut nearest: Option<(usize, String)> = None;
    for plugin_name in FORMAT_PLUGINS {
        let plugin = plugins.load(plugin_name)?;
        for format in declared_formats(&plugin) {
            let matched = format.keys.iter().filter(|key| keys.contains(key)).count();
            if matched == format.keys.len() {
                return Ok(Ok(Workload {
                    plugin: plugin_name.to_owned(),
                    name: format.name,
                    key: format.file,
                    variables: format.variables,
                    paths: format.paths,
                    working_directory: format.working_directory,
                    environment: format.environment,
                    rules: if format.yes_is_true {
                        yaml::Rules::Kubernetes
                    } else {
                        yaml::Rules::Go
                    },
                }));
            }
            let typical = format
                .typical_keys
                .iter()
                .filter(|key| keys.contains(key))
                .count();
            // A single typical key, such as `count`, may belong to any format.
            let matched = matched + if typical > 1 { typical } else { 0 };
            if matched > nearest.as_ref().map_or(0, |(best, _)| *best) {
                let missing = format
                    .keys
                    .iter()
                    .find(|key| !keys.contains(key))
                    .map_or("", String::as_str);
                nearest = Some((
                    matched,
                    format!("{} also needs `{missing}`", with_article(&format.name)),
                ));
            }
        }
    }
    Ok(Err(nearest.map(|(_, hint)| hint)))
}

/// Prefixes the name of a format with `a` or `an`.
pub fn with_article(name: &str) -> String {
    let starts_with_vowel = name.starts_with(['a', 'e', 'i', 'o', 'u']);
    let article = if starts_with_vowel { "an" } else { "a" };
    format!("{article} {name}")
}

/// Suggests a correction for a misspelt top-level key.
fn suggest_key(keys: &[String], plugins: &mut Plugins) -> Option<String> {
    let mut known = vec![
        ("specs".to_owned(), "load profile".to_owned()),
        ("loadProfile".to_owned(), "runner group".to_owned()),
    ];
    for plugin_name in FORMAT_PLUGINS {
        let formats = declared_formats(&*plugins.load(plugin_name).ok()?);
        known.extend(formats.into_iter().flat_map(|format| {
            let name = format.name;
            format.keys.into_iter().map(move |key| (key, name.clone()))
        }));
    }
    let pairs = keys
        .iter()
        .flat_map(|key| known.iter().map(move |known| (key, known)));
    pairs
        .map(|(key, known)| (strsim::damerau_levenshtein(key, &known.0), key, known))
        .filter(|(distance, key, _)| (1..=2).contains(distance) && key.len() > 3)
        .min_by_key(|(distance, ..)| *distance)
        .map(|(_, key, (suggestion, name))| {
            format!(
                "did you mean `{suggestion}` (as in {}) instead of `{key}`?",
                with_article(name)
            )
        })
}

/// Returns whether `key` looks like a variable name, such as `CL2_NODES`.
fn is_variable(key: &str) -> bool {
    key.chars().any(char::is_uppercase) && !key.chars().any(char::is_lowercase)
}

fn parse_suite(text: &str, path: &Path) -> anyhow::Result<Option<Vec<SuiteTest>>> {
    if !text.contains("configPath") {
        return Ok(None);
    }
    let Ok(mut tests) = profile::from_yaml::<Vec<SuiteTest>>(text) else {
        return Ok(None);
    };
    let suite_path = std::path::absolute(path)?;
    for test in &mut tests {
        let paths = std::iter::once(&mut test.config_path).chain(&mut test.override_paths);
        for path in paths {
            *path = resolve_suite_path(path, &suite_path)?;
        }
    }
    Ok(Some(tests))
}

/// Paths in a suite are relative to the directory in which ClusterLoader2 is started: the current directory, or an
/// ancestor of the suite file.
fn resolve_suite_path(path: &Path, suite: &Path) -> anyhow::Result<PathBuf> {
    let in_ancestors = suite
        .ancestors()
        .skip(1)
        .map(|directory| directory.join(path));
    std::iter::once(path.to_owned())
        .chain(in_ancestors)
        .find(|path| path.is_file())
        .with_context(|| {
            format!(
                "{}: cannot find {} in the current directory or in any parent directory of the suite",
                suite.display(),
                path.display()
            )
        })
}

/// Matches lines that start with `TIME METHOD PATH`.
fn is_trace_line(line: &str) -> bool {
    let mut words = line.split_whitespace().skip(1);
    let method = words.next().unwrap_or_default();
    let is_method = ["GET", "POST", "PUT", "PATCH", "DELETE"].contains(&method);
    is_method && words.next().is_some_and(|path| path.starts_with('/'))
}

/// Matches an audit event, even if it is prefixed with a node name or wrapped in a cloud provider's log record.
fn is_audit_event(line: &str) -> bool {
    [
        ["auditID", "requestURI"],
        ["AuditId", "RequestUri"],
        ["protoPayload", "io.k8s."],
    ]
    .iter()
    .any(|words| words.iter().all(|word| line.contains(word)))
}

/// Matches the header line of the `AKSAudit` table of Azure Log Analytics, exported as CSV.
fn is_aks_header(line: &str) -> bool {
    let has = |name| {
        line.split(',')
            .any(|column| column.trim_matches('"') == name)
    };
    has("AuditId") && has("RequestUri")
}

/// Returns whether the plugin's configuration is also the input file of a tool that parses YAML by Kubernetes' rules.
pub fn uses_kubernetes_yaml_rules(plugin: &Plugin) -> bool {
    declared_formats(plugin)
        .into_iter()
        .any(|format| format.file.is_none() && format.yes_is_true)
}

/// Returns the names of the plugin's metrics and distributions, or nothing if the plugin does not declare them.
pub fn declared_results(plugin: &Plugin) -> Vec<String> {
    let formats = declared_formats(plugin).into_iter();
    formats.flat_map(|format| format.results).collect()
}

fn declared_formats(plugin: &Plugin) -> Vec<FormatDeclaration> {
    let schema = &plugin.manifest().config_schema;
    let declarations = schema.get("recognises").cloned().unwrap_or_default();
    serde_json::from_value(declarations).unwrap_or_default()
}

/// logrotate's `copytruncate` leaves zero bytes at the start of a log, often gigabytes of them. They are skipped before
/// every run, so they are compared in whole blocks for speed.
const ZEROS: [u8; 8 << 10] = [0; 8 << 10];

/// Reads the whole file, or the whole lines within [`MAX_HEAD_BYTES`].
fn read_head(path: &Path) -> Result<String, FileErrorKind> {
    let mut bytes = Vec::new();
    let mut file = BufReader::new(file::stream(File::open(path)?)?);
    loop {
        let block = file.fill_buf()?;
        let zeros = if ZEROS.starts_with(block) {
            block.len()
        } else {
            block.iter().take_while(|byte| **byte == 0).count()
        };
        if zeros == 0 {
            break;
        }
        file.consume(zeros);
    }
    file.take(MAX_HEAD_BYTES).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == MAX_HEAD_BYTES {
        let end = bytes.iter().rposition(|&byte| byte == b'\n');
        bytes.truncate(end.unwrap_or(bytes.len()));
    }
    // The output of `tail -c` may start in the middle of a character.
    let is_continuation_byte = |byte: &&u8| (0x80..0xc0).contains(*byte);
    let start = bytes
        .iter()
        .take(3)
        .take_while(is_continuation_byte)
        .count();
    let text = kperf_text::decode(bytes.get(start..).unwrap_or_default())?;
    if text.trim_ascii().is_empty() {
        return Err(FileErrorKind::Empty);
    }
    Ok(text.into_owned())
}

/// The lines that identify a log's format. The first line may be truncated.
fn first_lines(text: &str) -> impl Iterator<Item = &str> {
    let has_content = |line: &&str| !line.trim_ascii().is_empty() && !line.starts_with('#');
    text.lines().filter(has_content).take(2)
}

/// The top-level keys of a file, as far as single lines reveal them. For a JSON log, the keys of its first complete
/// line.
fn top_level_keys(text: &str) -> Vec<String> {
    let mut objects = std::iter::once(text)
        .chain(first_lines(text))
        .map(serde_json::from_str);
    if let Some(Ok(Value::Object(map))) =
        objects.find(|parsed| matches!(parsed, Ok(Value::Object(_))))
    {
        return map.keys().cloned().collect();
    }
    // A single brace starts a YAML flow mapping; two braces start a template action.
    if text.trim_start().starts_with('{')
        && let Ok(Value::Object(map)) = profile::yaml_to_json(text)
    {
        return map.keys().cloned().collect();
    }
    let key = |line: &str| {
        let (key, _) = line.split_once(':')?;
        let key = key.trim_end().trim_matches(['"', '\'']);
        let is_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
        (!key.is_empty() && key.chars().all(is_word)).then(|| key.to_owned())
    };
    text.lines().filter_map(key).collect()
}

#[cfg(test)]
mod tests;
