//! The keyword `x-file-types` of a plugin's manifest: the files that `run FILE` hands to the plugin.
//!
//! The declarations of third-party plugins are untrusted, so their size and their text are validated.

use kperf_runtime::{PluginManifest, World};
use regex::bytes::{Regex, RegexBuilder};
use serde::{Deserialize, de::IgnoredAny};

/// Maximum size of the keyword's value as JSON.
const MAX_DECLARATION_BYTES: usize = 8 << 10;
const MAX_NAME_BYTES: usize = 80;
/// Maximum size of a compiled pattern, which bounds the time to match a byte.
const MAX_PATTERN_BYTES: usize = 16 << 10;

/// An entry of `x-file-types`. A file has this type if it matches `suite`, or else both `keys` and `lines`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileType {
    /// The name of the type, for messages.
    pub name: String,
    /// The top-level keys that a file must all have.
    #[serde(default)]
    pub keys: Vec<String>,
    /// Other keys that are typical of the type. They only select the hint for a file that lacks one of `keys`.
    #[serde(default)]
    pub typical_keys: Vec<String>,
    /// If not empty, one of these matchers must match a line of the file.
    #[serde(default)]
    pub lines: Vec<LineMatcher>,
    /// Set if the file lists several runs.
    pub suite: Option<SuiteKeys>,
    /// Set if the plugin cannot read this type: the next step for the user, in which `{file}` stands for the path.
    pub error: Option<String>,
    /// The configuration key that takes the path of the file. `None` if the file is itself the configuration.
    pub file: Option<String>,
    /// The configuration key that takes template variables.
    pub variables: Option<String>,
    /// The configuration key that takes values addressed by their path in the file.
    pub paths: Option<String>,
    /// The keys of the file at or below which a value is text or a template variable, and so has no fixed numeric type.
    #[serde(default)]
    pub text_keys: Vec<String>,
    /// The configuration key that takes the names of the variables from `--set` and `--variables`.
    pub explicit_variables: Option<String>,
    /// The configuration key that takes the working directory, if paths in the file are relative to that directory.
    pub working_directory: Option<String>,
    /// The environment variables that are passed to templates.
    pub environment: Option<Environment>,
    /// Whether the plugin ignores all YAML documents of `file` but the first.
    #[serde(default)]
    pub single_document: bool,
    /// Whether `yes` is a boolean in these files, as in YAML 1.1.
    #[serde(default)]
    yes_is_true: bool,
    /// The stored manifest of an installed plugin may have this key, and must still load.
    #[serde(default, rename = "results")]
    _results: IgnoredAny,
}

/// Matches a line that contains all strings of `contains` and matches `pattern`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LineMatcher {
    #[serde(default)]
    pub contains: Vec<String>,
    pattern: Option<Pattern>,
    /// Examines only this many lines, not counting blank lines and comments.
    pub first: Option<usize>,
}

/// A regular expression whose character classes are ASCII.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
struct Pattern(Regex);

/// The keys of the entries of a suite.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SuiteKeys {
    /// The key with the name of the run.
    pub name: Option<String>,
    /// The key with the path of the file to run.
    pub file: String,
    /// The key with a list of variable files.
    pub variables: Option<String>,
}

/// The environment variables that are passed to a built-in plugin.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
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

/// Parses the file types of a plugin.
///
/// # Errors
/// A printable description of the problem, if the declaration is malformed.
pub fn file_types(manifest: &PluginManifest) -> Result<Vec<FileType>, String> {
    let Some(declaration) = &manifest.declarations.file_types else {
        return Ok(Vec::new());
    };
    let malformed = |reason: &str| {
        let reason = kperf_text::one_line(reason, 300);
        format!("malformed `x-file-types`: {reason}")
    };
    if !manifest.world.is_generator() && manifest.world != World::Benchmark {
        return Err(malformed("only generators and benchmarks run files"));
    }
    if declaration.to_string().len() > MAX_DECLARATION_BYTES {
        let limit = kperf_text::bytes(MAX_DECLARATION_BYTES as u64);
        return Err(malformed(&format!("it is larger than {limit}")));
    }
    let types: Vec<FileType> = serde_path_to_error::deserialize(declaration)
        .map_err(|error| malformed(&error.to_string()))?;
    for (index, file_type) in types.iter().enumerate() {
        file_type
            .validate()
            .map_err(|reason| malformed(&format!("[{index}]: {reason}")))?;
    }
    Ok(types)
}

/// Returns the distinct names of the file types that a plugin reads.
///
/// # Errors
/// As for [`file_types`].
pub fn file_type_names(manifest: &PluginManifest) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    for file_type in file_types(manifest)? {
        if file_type.error.is_none() && !names.contains(&file_type.name) {
            names.push(file_type.name);
        }
    }
    Ok(names)
}

impl FileType {
    /// The rules for parsing variable files, and the file itself if it is the configuration.
    pub fn yaml_rules(&self) -> yaml::Rules {
        if self.yes_is_true {
            yaml::Rules::Kubernetes
        } else {
            yaml::Rules::Go
        }
    }

    /// Guarantees that the name and the keys are safe to print, and that the type does not match every file.
    fn validate(&self) -> Result<(), String> {
        let name = &self.name;
        if name.is_empty() || *name != kperf_text::one_line(name, MAX_NAME_BYTES) {
            return Err(format!(
                "`name` must be one printable line of 1 to {MAX_NAME_BYTES} bytes"
            ));
        }
        let has_conditions = !self.keys.is_empty() || !self.lines.is_empty();
        if has_conditions == self.suite.is_some() {
            return Err("set either `suite`, or at least one of `keys` and `lines`".to_owned());
        }
        let is_empty = |matcher: &LineMatcher| {
            matcher.pattern.is_none() && matcher.contains.iter().all(String::is_empty)
        };
        if self.lines.iter().any(is_empty) {
            return Err("each entry of `lines` needs `contains` or `pattern`".to_owned());
        }
        let config_keys = [
            &self.file,
            &self.variables,
            &self.paths,
            &self.explicit_variables,
            &self.working_directory,
        ];
        let mut keys = (self.keys.iter())
            .chain(config_keys.into_iter().flatten())
            .chain(self.environment.iter().map(|environment| &environment.into));
        match keys.find(|key| !is_key(key)) {
            Some(key) => Err(format!(
                "the key `{key}` must consist of letters, digits, `_` and `-`"
            )),
            None => Ok(()),
        }
    }
}

/// Returns whether `text` is a key that detection finds without parsing the file.
pub(super) fn is_key(text: &str) -> bool {
    let is_key_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    !text.is_empty() && text.chars().all(is_key_char)
}

impl LineMatcher {
    pub fn matches(&self, line: &str) -> bool {
        self.contains
            .iter()
            .all(|text| line.contains(text.as_str()))
            && (self.pattern.as_ref()).is_none_or(|pattern| pattern.0.is_match(line.as_bytes()))
    }

    pub fn pattern(&self) -> Option<&str> {
        self.pattern.as_ref().map(|pattern| pattern.0.as_str())
    }
}

impl TryFrom<String> for Pattern {
    type Error = regex::Error;

    fn try_from(pattern: String) -> Result<Self, Self::Error> {
        RegexBuilder::new(&pattern)
            .unicode(false)
            .size_limit(MAX_PATTERN_BYTES)
            .build()
            .map(Self)
    }
}
