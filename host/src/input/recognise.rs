//! What a file is, by what is in it: whatever people bring, one command runs it.
//!
//! Many files are templates, which are no YAML before they are rendered. So only the keys at the left edge are looked at.

use std::{
    fs::File,
    io::{BufRead as _, BufReader, Read as _},
    os::unix::fs::FileTypeExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use kperf_runtime::Plugin;
use kperf_text::file::{self, FileError, Problem};
use serde::Deserialize;
use serde_json::Value;

use crate::{input::profile, plugins::Plugins};

/// Bundled plugins whose schema has `recognises`; a test holds this to be true. Others are not loaded to look.
const READERS: [&str; 5] = [
    "kube_burner",
    "pod_startup_latency",
    "kubevirt_density",
    "incident",
    "replay",
];
/// What is looked at of a log, which may be of any length.
const BEGINNING_BYTES: u64 = 4 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A load profile, for `run`.
    Profile,
    /// A runner group, for `rg run`.
    RunnerGroup,
    /// Rules about metrics, for `audit`.
    Rules,
    /// Tests of ClusterLoader2, run one after another.
    Suite(Vec<SuiteTest>),
    /// What a plugin reads.
    Workload(Workload),
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SuiteTest {
    /// Empty if the test has no name.
    #[serde(default)]
    pub identifier: String,
    pub config_path: PathBuf,
    /// Files with variables for its templates; later ones win.
    #[serde(default)]
    pub override_paths: Vec<PathBuf>,
}

/// A file that a plugin reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Workload {
    /// The benchmark or generator.
    pub plugin: String,
    /// What such a file is called.
    pub name: String,
    /// The key of the configuration that names the file; none if the file is the configuration.
    pub key: Option<String>,
    /// The key of the configuration for variables of the file's templates.
    pub variables: Option<String>,
    /// The key of the configuration for values by their path in the file.
    pub paths: Option<String>,
    /// The key of the configuration for the working directory, if the file's paths are relative to that directory.
    pub working_directory: Option<String>,
    /// Which of the environment's variables are for its templates.
    pub environment: Option<Environment>,
    /// How its files with variables are read.
    pub rules: yaml::Rules,
}

/// An entry of the keyword `recognises` in a plugin's schema. [`Workload`] explains the fields.
#[derive(Debug, Deserialize)]
struct Recognises {
    name: String,
    /// Keys that it has at its top, all of them.
    keys: Vec<String>,
    /// [`Workload::key`].
    file: Option<String>,
    environment: Option<Environment>,
    variables: Option<String>,
    paths: Option<String>,
    working_directory: Option<String>,
    /// True if `yes` means true in its files, as in YAML 1.1.
    #[serde(default)]
    yes_is_true: bool,
}

/// Variables of the environment that a plugin is told.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Environment {
    /// How their names begin.
    pub prefix: Option<String>,
    /// Their names. Without any, and without a prefix, those that the workload's templates name.
    #[serde(default)]
    pub names: Vec<String>,
    /// The key of the configuration that takes them.
    pub into: String,
}

/// Finds out what kind of file this is. For a file that no command takes, the error names the nearest kind.
pub fn recognise(path: &Path, plugins: &mut Plugins) -> anyhow::Result<FileKind> {
    let shown = path.display();
    // Reading a pipe here would leave nothing for the reader of the file's kind.
    if std::fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo()) {
        bail!(
            "{shown} is a pipe, which can be read only once: write it to a file first, or give a load profile with --profile"
        );
    }
    let text = beginning(path).map_err(|problem| FileError {
        path: path.to_owned(),
        problem,
    })?;
    if let Some(suite) = suite(&text, path)? {
        return Ok(FileKind::Suite(suite));
    }
    let keys = keys(&text);
    let has = |key: &str| keys.iter().any(|known| known == key);
    if has("loadProfile") {
        return Ok(FileKind::RunnerGroup);
    }
    if has("specs") || has("spec") && !has("kind") {
        return Ok(FileKind::Profile);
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
            "{shown} is a table of audit events: export them as JSON, with `az monitor log-analytics query … | jq -c '.[]'`"
        );
    }
    if let Some(log) = log(&text) {
        return Ok(FileKind::Workload(log));
    }
    let words = ["\"auditID\"", "\"AuditId\"", "\"io.k8s."];
    if words.iter().any(|word| text.contains(word)) {
        let each = if has("items") {
            ".items[]"
        } else if text.trim_start().starts_with('[') {
            ".[]"
        } else {
            "."
        };
        bail!(
            "{shown} has audit events on several lines each: they are read one on a line, as `jq -c '{each}' {shown}` writes them"
        );
    }
    let nearest = match workload(&keys, plugins)? {
        Ok(workload) => return Ok(FileKind::Workload(workload)),
        Err(nearest) => nearest,
    };
    if has("apiVersion") && has("kind") {
        bail!(
            "{shown} is a Kubernetes manifest: `kubectl apply -f` creates it; to measure many such objects, name it as the \
             template of a workload (see examples/workloads)"
        );
    }
    if has("version") {
        // Its own reader says best what is missing.
        return Ok(FileKind::Profile);
    }
    match nearest.or_else(|| misspelt(&keys, plugins)) {
        Some(nearest) => bail!("{shown} is no file that kperf-host knows; {nearest}"),
        None if !keys.is_empty() && keys.iter().all(|key| is_variable(key)) => bail!(
            "{shown} holds variables for templates: give it with `{}`, beside the file whose templates read them",
            kperf_text::flag("--variables", &shown)
        ),
        None => bail!(
            "{shown} is no file that kperf-host knows: load profiles have `specs`, runner groups `loadProfile`, workloads \
             `workloads` (perfscale-load-generator), `steps` (ClusterLoader2) or `jobs` (kube-burner), audit logs an event on \
             each line"
        ),
    }
}

fn log(text: &str) -> Option<Workload> {
    let name = if first_lines(text).any(is_trace) {
        "trace of requests"
    } else if text.lines().any(is_event) {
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

/// The workload that has all keys of its kind, else what the nearest kind has that the file lacks.
fn workload(
    keys: &[String],
    plugins: &mut Plugins,
) -> anyhow::Result<Result<Workload, Option<String>>> {
    let mut nearest: Option<(usize, String)> = None;
    for reader in READERS {
        let plugin = plugins.load(reader)?;
        for known in recognised(&plugin) {
            let found = known.keys.iter().filter(|key| keys.contains(key)).count();
            if found == known.keys.len() {
                return Ok(Ok(Workload {
                    plugin: reader.to_owned(),
                    name: known.name,
                    key: known.file,
                    variables: known.variables,
                    paths: known.paths,
                    working_directory: known.working_directory,
                    environment: known.environment,
                    rules: if known.yes_is_true {
                        yaml::Rules::Kubernetes
                    } else {
                        yaml::Rules::Go
                    },
                }));
            }
            if found > nearest.as_ref().map_or(0, |(most, _)| *most) {
                let missing = known.keys.iter().find(|key| !keys.contains(key));
                let missing = missing.map_or("", String::as_str);
                nearest = Some((found, format!("a {} has `{missing}` too", known.name)));
            }
        }
    }
    Ok(Err(nearest.map(|(_, nearest)| nearest)))
}

/// What a key may have been meant to be.
fn misspelt(keys: &[String], plugins: &mut Plugins) -> Option<String> {
    let mut known = vec![
        ("specs".to_owned(), "load profile".to_owned()),
        ("loadProfile".to_owned(), "runner group".to_owned()),
    ];
    for reader in READERS {
        let formats = recognised(&*plugins.load(reader).ok()?);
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
        .map(|(_, key, (meant, name))| {
            format!("`{key}` may be meant to be `{meant}`, as in a {name}")
        })
}

/// True for names such as `CL2_NODES`.
fn is_variable(key: &str) -> bool {
    key.chars().any(char::is_uppercase) && !key.chars().any(char::is_lowercase)
}

fn suite(text: &str, path: &Path) -> anyhow::Result<Option<Vec<SuiteTest>>> {
    if !text.contains("configPath") {
        return Ok(None);
    }
    let Ok(mut tests) = profile::from_yaml::<Vec<SuiteTest>>(text) else {
        return Ok(None);
    };
    let folder = std::path::absolute(path)?;
    for test in &mut tests {
        let paths = std::iter::once(&mut test.config_path).chain(&mut test.override_paths);
        for path in paths {
            *path = found(path, &folder)?;
        }
    }
    Ok(Some(tests))
}

/// Suites name files from the folder in which ClusterLoader2 is started: this one, or one above the suite.
fn found(path: &Path, suite: &Path) -> anyhow::Result<PathBuf> {
    let above = suite.ancestors().skip(1).map(|folder| folder.join(path));
    std::iter::once(path.to_owned())
        .chain(above)
        .find(|path| path.is_file())
        .with_context(|| {
            format!(
                "{}: there is no {}, neither here nor from a folder above the suite",
                suite.display(),
                path.display()
            )
        })
}

/// `TIME METHOD PATH`, and more.
fn is_trace(line: &str) -> bool {
    let mut words = line.split_whitespace().skip(1);
    let method = words.next().unwrap_or_default();
    let is_method = ["GET", "POST", "PUT", "PATCH", "DELETE"].contains(&method);
    is_method && words.next().is_some_and(|path| path.starts_with('/'))
}

/// An event of an audit log, also behind a node's name or within the record of a cloud's log.
fn is_event(line: &str) -> bool {
    [
        ["auditID", "requestURI"],
        ["AuditId", "RequestUri"],
        ["protoPayload", "io.k8s."],
    ]
    .iter()
    .any(|words| words.iter().all(|word| line.contains(word)))
}

/// The first line of `AKSAudit` from Azure's Log Analytics, exported as CSV.
fn is_aks_header(line: &str) -> bool {
    let has = |name| line.split(',').any(|one| one.trim_matches('"') == name);
    has("AuditId") && has("RequestUri")
}

/// True if a configuration of the plugin is also the file of a tool that reads YAML as Kubernetes does.
pub fn is_read_as_by_kubernetes(plugin: &Plugin) -> bool {
    let mut known = recognised(plugin).into_iter();
    known.any(|known| known.file.is_none() && known.yes_is_true)
}

fn recognised(plugin: &Plugin) -> Vec<Recognises> {
    let schema = &plugin.info().config_schema;
    let given = schema.get("recognises").cloned().unwrap_or_default();
    serde_json::from_value(given).unwrap_or_default()
}

/// `copytruncate` of logrotate leaves zero bytes where a log was before, often gigabytes. Whole blocks are compared, as they
/// are looked at before each run.
const ZEROS: [u8; 8 << 10] = [0; 8 << 10];

/// All of a file, or as many whole lines as are looked at.
fn beginning(path: &Path) -> Result<String, Problem> {
    let mut bytes = Vec::new();
    let mut file = BufReader::new(file::stream(File::open(path)?)?);
    loop {
        let page = file.fill_buf()?;
        let zeros = if ZEROS.starts_with(page) {
            page.len()
        } else {
            page.iter().take_while(|byte| **byte == 0).count()
        };
        if zeros == 0 {
            break;
        }
        file.consume(zeros);
    }
    file.take(BEGINNING_BYTES).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == BEGINNING_BYTES {
        let end = bytes.iter().rposition(|&byte| byte == b'\n');
        bytes.truncate(end.unwrap_or(bytes.len()));
    }
    // `tail -c` of a log may begin within a character.
    let is_rest = |byte: &&u8| (0x80..0xc0).contains(*byte);
    let rest = bytes.iter().take(3).take_while(is_rest).count();
    let text = kperf_text::decode(bytes.get(rest..).unwrap_or_default())?;
    if text.trim_ascii().is_empty() {
        return Err(Problem::Empty);
    }
    Ok(text.into_owned())
}

/// Lines that show what a log is. The very first may be cut.
fn first_lines(text: &str) -> impl Iterator<Item = &str> {
    let has_words = |line: &&str| !line.trim_ascii().is_empty() && !line.starts_with('#');
    text.lines().filter(has_words).take(2)
}

/// The keys at the top of a file, as far as lines show them; of a log in JSON, those of its first whole line.
fn keys(text: &str) -> Vec<String> {
    let objects = std::iter::once(text).chain(first_lines(text));
    let mut objects = objects.map(serde_json::from_str);
    if let Some(Ok(Value::Object(map))) = objects.find(|one| matches!(one, Ok(Value::Object(_)))) {
        return map.keys().cloned().collect();
    }
    // YAML in one pair of braces; two begin a template.
    if text.trim_start().starts_with('{')
        && let Ok(Value::Object(map)) = profile::yaml_value(text)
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
