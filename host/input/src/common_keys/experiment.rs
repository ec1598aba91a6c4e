//! Reads `experiment`. The key is read before the rest of the file, because each variant resolves the file anew.
//!
//! A *factor* is a varied name, a *level* one of its values, and a *variant* one combination of levels.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use kperf_text::file::{self, Kind};
use kperf_variables::{to_text, with_text, written_text};
use serde_json::{Map, Value};

use crate::{
    document::{
        Document, FieldReader, Problem, ProfileError, get_non_null,
        source_map::{item_path, key_path},
    },
    keys::{Key, Type, keys},
    overrides::{Override, Overrides},
    plugins::file_access::parent_dir,
    settings::Origin,
    variables::Format,
    yaml_value::{Mapping, Yaml},
};

pub const KEY: &str = "experiment";
pub const MAX_RUNS: usize = 10_000;

const COMMANDS: Type = Type::List(&Type::Any);

pub const EXPERIMENT_KEYS: &[Key] = keys! {
    /// The values of each variable, key or flag that varies. Every combination is a variant. Instead of a list, a mapping
    /// gives names to sets of values that vary together.
    "vary": Map(&AnyOf(&[NonEmptyList(&Any), Map(&Map(&Any))]));
    /// Number of runs of each variant. An experiment has at most 10,000 runs. Without this key, a gate repeats until it
    /// has decided, at most 20 times.
    "repeat": Range(1, MAX_RUNS as i64), default("1");
    /// A program and its arguments, or a list of such commands, to run before each run. Needs `--allow PROGRAM`.
    "before": COMMANDS;
    /// Like `before`, but runs after each run's cleanup, also after a failure or Ctrl-C.
    "after": COMMANDS;
    /// Time limit of each command, and of the wait until the target is ready after `before`.
    "commandTimeout": Duration, default("10m");
    /// The columns of the table: thresholds without a limit, such as `response p99`.
    "columns": List(&String);
    /// The value that the other variants are compared with, as `NAME=VALUE`.
    "baseline": String;
    /// The tolerated regression, such as `5%` or `p99 10%`. Makes the experiment a regression gate.
    "tolerance": AnyOf(&[String, List(&String)]);
};

/// An experiment as written, in a file or in flags.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ExperimentSpec {
    pub factors: Vec<FactorSpec>,
    pub repeat: Option<usize>,
    pub before: Vec<CommandSpec>,
    pub after: Vec<CommandSpec>,
    pub command_timeout: Option<Duration>,
    pub columns: Vec<String>,
    pub baseline: Option<String>,
    pub tolerances: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct FactorSpec {
    pub name: String,
    pub levels: Vec<Level>,
    /// The position in a file. `None` for a flag.
    pub location: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Level {
    pub label: String,
    /// Variables, keys and flags. Their origin is that of the factor.
    pub settings: Vec<Override>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CommandSpec {
    /// The program and its arguments.
    pub words: Vec<String>,
    pub directory: PathBuf,
    /// The position in a file. `None` for a flag, whose program needs no `--allow`.
    pub location: Option<String>,
}

/// The keys of `experiment` that hold commands.
pub const COMMAND_KEYS: [&str; 2] = ["before", "after"];

impl CommandSpec {
    pub fn program(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }
}

impl From<Override> for Level {
    fn from(setting: Override) -> Self {
        Self {
            label: setting.text(),
            settings: vec![setting],
        }
    }
}

/// Returns the number or the boolean that the label of a level spells: `True` and `true` are the same value.
pub fn parse_level(label: &str) -> Option<Value> {
    let document = Document::parse(label, Path::new(KEY), false).ok()?;
    let value = document.to_json().ok()?;
    (value.is_number() || value.is_boolean()).then_some(value)
}

/// The parts of a file that an experiment needs.
#[derive(Debug, Default)]
pub struct ExperimentFile {
    pub spec: Option<ExperimentSpec>,
    /// The declared variables, including overrides. They may still refer to each other.
    pub variables: Map<String, Value>,
    pub written: Yaml,
    pub warnings: Vec<Problem>,
}

impl ExperimentFile {
    pub fn read(path: &Path, overrides: &Overrides, lenient: bool) -> Result<Self, ProfileError> {
        let mut document = Document::parse_plain(&file::read(path, Kind::PROFILE)?, path, lenient)?;
        let written = document.value.clone();
        // The other overrides are applied when a variant is resolved.
        let keys = vec![KEY, "variables"];
        let mut overrides = overrides.clone();
        overrides.0.retain(|item| {
            keys.contains(&item.key()) || written["variables"].get(item.key()).is_some()
        });
        let variables = Format::without_plugin(keys)
            .resolve(&mut document, &overrides)?
            .written;
        let mut reader = FieldReader::new(&document, lenient);
        // Each variant reports the warnings about the whole file.
        reader.warnings.clear();
        let spec = reader
            .mapping(KEY, &document.value[KEY])
            .map(|map| reader.experiment(map, &written[KEY]));
        if !reader.problems.is_empty() {
            return Err(ProfileError::new(reader.problems));
        }
        Ok(Self {
            spec,
            variables,
            written,
            warnings: reader.warnings,
        })
    }
}

impl FieldReader<'_> {
    fn experiment(&mut self, map: &Mapping, written: &Yaml) -> ExperimentSpec {
        self.check_keys(KEY, map, EXPERIMENT_KEYS);
        let vary = self.ordered_entries("experiment.vary", map.get("vary").unwrap_or(&Yaml::Null));
        ExperimentSpec {
            factors: vary
                .into_iter()
                .map(|(path, name, levels)| self.factor(&path, name, levels))
                .collect(),
            repeat: self.bounded_integer(KEY, map, "repeat"),
            before: self.commands("before", map, written),
            after: self.commands("after", map, written),
            command_timeout: self.duration(KEY, map, "commandTimeout"),
            columns: self.string_list("experiment.columns", get_non_null(map, "columns")),
            baseline: self.string(KEY, map, "baseline"),
            tolerances: match get_non_null(map, "tolerance") {
                list @ Some(Yaml::Sequence(_)) => self.string_list("experiment.tolerance", list),
                _ => Vec::from_iter(self.string(KEY, map, "tolerance")),
            },
        }
    }

    fn mapping<'a>(&mut self, path: &str, value: &'a Yaml) -> Option<&'a Mapping> {
        if !value.is_null() && !value.is_mapping() {
            self.add_problem(path, "must be a mapping");
        }
        value.as_mapping()
    }

    /// Returns the path, key and value of each entry. Substitution sorts the keys, so the file's order is restored.
    fn ordered_entries<'a>(
        &mut self,
        path: &str,
        value: &'a Yaml,
    ) -> Vec<(String, String, &'a Yaml)> {
        let mut entries = Vec::new();
        for (key, value) in self.mapping(path, value).into_iter().flatten() {
            match key.as_str() {
                Some(key) => entries.push((key_path(path, key), key.to_owned(), value)),
                None => self.add_problem(
                    path,
                    "has a key that is not a string; put the key in quotes",
                ),
            }
        }
        entries.sort_by_cached_key(|(path, ..)| self.document.position(path));
        entries
    }

    fn factor(&mut self, path: &str, name: String, values: &Yaml) -> FactorSpec {
        let mut levels = Vec::new();
        match values {
            Yaml::Sequence(values) if (1..=MAX_RUNS).contains(&values.len()) => {
                for (index, value) in values.iter().enumerate() {
                    levels.push(self.setting(&item_path(path, index), &name, value).into());
                }
            }
            Yaml::Mapping(named) if (1..=MAX_RUNS).contains(&named.len()) => {
                for (path, label, values) in self.ordered_entries(path, values) {
                    let entries = self.ordered_entries(&path, values).into_iter();
                    let settings = entries
                        .map(|(path, name, value)| self.named_setting(&path, &name, value))
                        .collect();
                    levels.push(Level { label, settings });
                }
            }
            _ => self.add_problem(
                path,
                format!("must be a list of 1 to {MAX_RUNS} values, such as [100, 1000]"),
            ),
        }
        let location = Some(self.document.problem(path, "").location());
        FactorSpec {
            name,
            levels,
            location,
        }
    }

    /// Reads a setting of a named level. Its value may refer to variables, which each variant substitutes.
    fn named_setting(&mut self, path: &str, name: &str, value: &Yaml) -> Override {
        match serde_json::to_value(value) {
            Ok(json) if json.to_string().contains('$') => Override::template(name, json),
            _ => self.setting(path, name, value),
        }
    }

    /// An unquoted value has the type that `--vary` would give it, unless only YAML can parse it, like `False`.
    fn setting(&mut self, path: &str, name: &str, value: &Yaml) -> Override {
        self.warnings
            .extend(self.document.empty_value_warning(path));
        let is_quoted = value.is_string() && self.document.plain_text(path).is_none();
        let value = self.value_with_text(path, value);
        let text = to_text(value.clone());
        let is_yaml_only =
            || written_text(&value).is_some() && serde_json::from_str::<Value>(&text).is_err();
        if is_quoted || is_yaml_only() {
            Override::new(name, value, Origin::Experiment)
        } else {
            Override::typed(name, text, Origin::Experiment)
        }
    }

    fn value_with_text(&mut self, path: &str, value: &Yaml) -> Value {
        let parsed = self.json(path, value).unwrap_or_default();
        match self.document.plain_text(path) {
            Some(text) => with_text(parsed, text),
            None => parsed,
        }
    }

    /// Reads the commands as written, because each variant substitutes its own values.
    fn commands(&mut self, key: &str, map: &Mapping, written: &Yaml) -> Vec<CommandSpec> {
        let path = key_path(KEY, key);
        let commands = match &written[key] {
            _ if get_non_null(map, key).is_none() => Vec::new(),
            Yaml::Sequence(items) if items.iter().all(Yaml::is_sequence) => items
                .iter()
                .enumerate()
                .map(|(index, item)| (item_path(&path, index), item))
                .collect(),
            command => vec![(path, command)],
        };
        commands
            .into_iter()
            .filter_map(|(path, command)| self.command(&path, command))
            .collect()
    }

    fn command(&mut self, path: &str, command: &Yaml) -> Option<CommandSpec> {
        let is_word = |word: &Yaml| word.is_string() || word.is_number() || word.is_bool();
        let Some(words) = command
            .as_sequence()
            .filter(|words| !words.is_empty() && words.iter().all(is_word))
        else {
            self.add_problem(path, "must be a list of a program and its arguments, such as [helm, upgrade, …]; no shell is used");
            return None;
        };
        let words = words
            .iter()
            .enumerate()
            .map(|(index, word)| to_text(self.value_with_text(&item_path(path, index), word)));
        Some(CommandSpec {
            words: words.collect(),
            directory: parent_dir(&self.document.file),
            location: Some(self.document.problem(path, "").location()),
        })
    }
}
