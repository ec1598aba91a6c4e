//! Parses the entries of a spec's `requests`.

use std::path::Path;

use kperf_formats::status_pattern::StatusPattern;
use kperf_runtime::Limits;
use serde_json::{Map, Value};

use super::{
    EntryForm, PluginRef, Problem, Profile, ProfileError, RequestSpec,
    request_kind::{REQUEST_KINDS, RequestKind},
};
use crate::{
    document::{FieldReader, get_non_null, source_map},
    keys::{Key, Type, keys},
    plugins::{self, catalog, shorthands},
    yaml_value::{Mapping, Yaml},
};

/// Maximum length of an entry's `name`, which labels its metrics.
const MAX_NAME_BYTES: usize = 200;

/// The keys of an entry of `requests` that the host defines.
const ENTRY_KEYS: &[Key] = keys! {
    /// Relative weight in the mix. Defaults to 1. An entry with 0 shares is
    /// never sent.
    "shares": Count(None);
    /// Name of the series, or of the workflow, in the report and in thresholds. A generator with several series reports
    /// them as `NAME/SERIES`.
    "name": String;
    /// The HTTP statuses that count as successes, such as `404` or `[2xx, 409]`. Defaults to `2xx`. With `steps`, it
    /// applies to the steps that have no `expect`.
    "expect": AnyOf(&[Status, NonEmptyList(&Status)]);
    /// Any request: a method and a path, or a verb and a manifest.
    "request": Named("single-request"), one_of();
    /// A workflow: requests that one client sends in order. Rate and `total` count whole workflows.
    "steps": NonEmptyList(&Named("step")), one_of();
    /// A generator: a built-in name, a path relative to the profile (`./mine.wasm`), or an `oci://` reference.
    "plugin": String, one_of();
    /// Expected digest of the file that `plugin` names.
    "sha256": String;
    /// Configuration of `plugin`. `kperf-host plugin inspect NAME` lists its keys.
    "config": Map(&Any);
};
/// The keys that are only valid next to `plugin`.
pub const PLUGIN_KEYS: [&str; 2] = ["sha256", "config"];
/// The keys that are only valid next to `steps`. They are part of the workflow's configuration.
pub const WORKFLOW_KEYS: [&str; 2] = ["variables", "payload"];

/// Returns all keys of an entry of `requests`. Plugins provide the missing descriptions.
pub fn request_keys() -> Vec<Key> {
    let mut keys = ENTRY_KEYS.to_vec();
    keys.extend(WORKFLOW_KEYS.map(|name| Key::new(name, Type::Any, "")));
    for kind in REQUEST_KINDS {
        keys.push(Key::new(kind.key, Type::Named(kind.key), "").one_of());
    }
    keys
}

fn entry_forms() -> impl Iterator<Item = EntryForm> {
    [EntryForm::Request, EntryForm::Steps]
        .into_iter()
        .chain(REQUEST_KINDS.iter().map(EntryForm::Kind))
        .chain([EntryForm::Plugin])
}

/// Returns the keys of an entry that are only valid below `request`.
fn unnested_request_keys(map: &Mapping) -> Vec<&str> {
    let Some(manifest) = catalog::builtin_manifest(shorthands::REQUEST) else {
        return Vec::new();
    };
    let entry_keys = request_keys();
    map.keys()
        .filter_map(Yaml::as_str)
        .filter(|name| entry_keys.iter().all(|key| key.name != *name))
        .filter(|name| manifest.config_schema["properties"].get(name).is_some())
        .collect()
}

const NO_SHARES: &str =
    "all shares are 0, so nothing would be sent; set `shares` above 0 for at least one request";

impl Profile {
    /// Disables kperf's request types that have no `shares`, as kperf does. Returns a warning for each of them.
    pub fn apply_kperf_shares(&mut self) -> Result<Vec<Problem>, ProfileError> {
        let mut disabled = Vec::new();
        for entry in self.specs.iter_mut().flat_map(|spec| &mut spec.entries) {
            if entry.has_default_shares && matches!(entry.form, EntryForm::Kind(_)) {
                entry.shares = 0;
                disabled.push(entry.path.clone());
            }
        }
        let mut specs = self.specs.iter();
        if let Some(spec) = specs.find(|spec| spec.entries.iter().all(|entry| entry.shares == 0)) {
            let path = source_map::key_path(&spec.path, "requests");
            return Err(self.problem(&path, NO_SHARES).into());
        }
        let message = "this request is never sent, because it has no `shares`; set `shares: 1` to send it, or `shares: 0` to disable it";
        Ok(Vec::from_iter(
            disabled.iter().map(|path| self.problem(path, message)),
        ))
    }
}

impl FieldReader<'_> {
    pub(super) fn entries(&mut self, path: &str, map: &Mapping) -> Vec<RequestSpec> {
        let path = source_map::key_path(path, "requests");
        let items = match get_non_null(map, "requests") {
            Some(Yaml::Sequence(items)) if !items.is_empty() => items,
            None | Some(Yaml::Sequence(_)) => {
                self.add_problem(&path, "at least one request is required");
                return Vec::new();
            }
            Some(Yaml::Number(_)) => {
                self.add_problem(
                    &path,
                    "must be a list of requests; to set the number of requests, use `total`",
                );
                return Vec::new();
            }
            Some(_) => {
                self.add_problem(&path, "must be a list of requests");
                return Vec::new();
            }
        };
        let problems_before = self.problems.len();
        let entries: Vec<_> = items
            .iter()
            .enumerate()
            .filter_map(|(index, value)| self.entry(&source_map::item_path(&path, index), value))
            .collect();
        if self.problems.len() == problems_before && entries.iter().all(|entry| entry.shares == 0) {
            self.add_problem(&path, NO_SHARES);
        }
        entries
    }

    fn entry(&mut self, path: &str, value: &Yaml) -> Option<RequestSpec> {
        let Yaml::Mapping(map) = value else {
            self.add_problem(
                path,
                "empty request value; expected a mapping with `request`, `steps`, a request type (such as `staleList`) or `plugin`",
            );
            return None;
        };
        let forms: Vec<_> = entry_forms()
            .filter(|form| get_non_null(map, form.key()).is_some())
            .collect();
        if forms.is_empty()
            && let keys @ [first, ..] = unnested_request_keys(map).as_slice()
        {
            let message = format!(
                "nest `{}` under `request`, as in `- request: {{{first}: ...}}`",
                keys.join("` and `")
            );
            self.add_problem(path, message);
            return None;
        }
        let all_known = self.check_keys(path, map, &request_keys());
        let shares = self.shares(path, map);
        let name = self.entry_name(path, map);
        let expect = self.expected_statuses(path, map);
        let entry = match forms.as_slice() {
            [EntryForm::Request] => self.request_entry(path, map)?,
            [EntryForm::Steps] => self.steps_entry(path, map, name.as_deref())?,
            [EntryForm::Kind(kind)] => self.kind_entry(path, map, kind)?,
            [EntryForm::Plugin] => self.plugin_entry(path, map)?,
            [] => {
                // A misspelt kind was already reported as an unknown key.
                if all_known || self.lenient {
                    self.add_problem(
                        path,
                        "empty request value; expected `request`, `steps`, one of kperf's request types, such as `staleList`, or `plugin`",
                    );
                }
                return None;
            }
            _ => {
                let keys: Vec<_> = forms.iter().map(|form| form.key()).collect();
                self.add_problem(
                    path,
                    format!(
                        "{} are in the same item of `requests`; use a separate list item for each",
                        keys.join(" and ")
                    ),
                );
                return None;
            }
        };
        for key in WORKFLOW_KEYS {
            if entry.form != EntryForm::Steps && get_non_null(map, key).is_some() {
                self.add_problem(
                    &source_map::key_path(path, key),
                    "is only valid with `steps`; for a single request, nest it under `request`",
                );
            }
        }
        for key in PLUGIN_KEYS {
            if entry.form != EntryForm::Plugin && get_non_null(map, key).is_some() {
                self.add_problem(
                    &source_map::key_path(path, key),
                    "is only valid with `plugin`; nest the keys of a kperf request under its request type, such as `staleList`",
                );
            }
        }
        Some(RequestSpec {
            shares,
            has_default_shares: get_non_null(map, "shares").is_none(),
            // The name of a workflow is part of its configuration.
            name: name.filter(|_| entry.form != EntryForm::Steps),
            expect,
            ..entry
        })
    }

    fn entry_name(&mut self, path: &str, map: &Mapping) -> Option<String> {
        let name = self.string(path, map, "name")?;
        if name.trim().is_empty() || name.len() > MAX_NAME_BYTES || name.contains(char::is_control)
        {
            self.add_problem(
                &source_map::key_path(path, "name"),
                format!("must be one line of 1 to {MAX_NAME_BYTES} bytes"),
            );
        }
        Some(name)
    }

    /// Reads `expect`: a status, a class of statuses, or a list of them.
    fn expected_statuses(&mut self, path: &str, map: &Mapping) -> Vec<StatusPattern> {
        let path = source_map::key_path(path, "expect");
        match get_non_null(map, "expect") {
            None => Vec::new(),
            Some(Yaml::Sequence(items)) => {
                if items.is_empty() {
                    self.add_problem(&path, "must list at least one status, such as 404 or 2xx");
                }
                let items = items.iter().enumerate();
                items
                    .filter_map(|(index, item)| {
                        self.status(&source_map::item_path(&path, index), item)
                    })
                    .collect()
            }
            Some(value) => self.status(&path, value).into_iter().collect(),
        }
    }

    fn status(&mut self, path: &str, value: &Yaml) -> Option<StatusPattern> {
        let text = match value {
            Yaml::Number(number) => number.to_string(),
            other => other.as_str().unwrap_or_default().to_owned(),
        };
        text.parse()
            .map_err(|message: String| self.add_problem(path, message))
            .ok()
    }

    fn shares(&mut self, path: &str, map: &Mapping) -> u32 {
        let shares = self.integer(path, map, "shares").unwrap_or(1);
        u32::try_from(shares).unwrap_or_else(|_| {
            let message = if shares < 0 {
                format!("shares({shares}) requires >= 0")
            } else {
                format!("shares({shares}) must be at most {}", u32::MAX)
            };
            self.add_problem(&source_map::key_path(path, "shares"), message);
            0
        })
    }

    fn request_entry(&mut self, path: &str, map: &Mapping) -> Option<RequestSpec> {
        let config_path = source_map::key_path(path, "request");
        let Some(value @ Yaml::Mapping(fields)) = get_non_null(map, "request") else {
            self.add_problem(
                &config_path,
                "must be a mapping, such as `{method: GET, path: /version}`",
            );
            return None;
        };
        for key in ["name", "expect"] {
            if get_non_null(map, key).is_some() && get_non_null(fields, key).is_some() {
                self.add_problem(
                    &source_map::key_path(path, key),
                    "is also set below `request`; remove one of them",
                );
            }
        }
        Some(RequestSpec {
            config: Some(self.json(&config_path, value)?),
            path: path.to_owned(),
            config_path,
            ..RequestSpec::new(EntryForm::Request, shorthands::REQUEST)
        })
    }

    fn steps_entry(
        &mut self,
        path: &str,
        map: &Mapping,
        name: Option<&str>,
    ) -> Option<RequestSpec> {
        let steps_path = source_map::key_path(path, "steps");
        let Some(steps @ Yaml::Sequence(items)) = get_non_null(map, "steps") else {
            self.add_problem(&steps_path, "must be a list of steps");
            return None;
        };
        // The plugin checks this too, but would exceed its time or memory limit while it parses a huge list.
        let limit = Limits::default().templates;
        let requests = items.iter().filter(|step| step["think"].is_null()).count();
        if requests > limit {
            let message = format!(
                "a workflow can have at most {limit} requests, but this one has {requests}"
            );
            self.add_problem(&steps_path, message);
            return None;
        }
        let mut config = Map::new();
        config.extend(name.map(|name| ("name".to_owned(), name.into())));
        config.insert("steps".to_owned(), self.json(&steps_path, steps)?);
        for key in WORKFLOW_KEYS {
            if let Some(value) = get_non_null(map, key) {
                let value = self.json(&source_map::key_path(path, key), value)?;
                config.insert(key.to_owned(), value);
            }
        }
        Some(RequestSpec {
            config: Some(Value::Object(config)),
            path: path.to_owned(),
            config_path: path.to_owned(),
            ..RequestSpec::new(EntryForm::Steps, shorthands::REQUEST)
        })
    }

    fn plugin_entry(&mut self, path: &str, map: &Mapping) -> Option<RequestSpec> {
        let mut name = match get_non_null(map, "plugin")? {
            Yaml::String(name) if !name.trim().is_empty() => name.clone(),
            _ => {
                self.add_problem(
                    &source_map::key_path(path, "plugin"),
                    "must be the name of a built-in plugin, the path of a .wasm file, or a registry reference",
                );
                return None;
            }
        };
        if let Some(digest) = self.string(path, map, "sha256") {
            if plugins::is_reference(&name) {
                self.add_problem(
                    &source_map::key_path(path, "sha256"),
                    "is only valid for plugin files; put the digest in the reference, as printed by `kperf-host plugin pull`: oci://HOST/NAME@sha256:DIGEST",
                );
                return None;
            }
            name = plugins::with_digest(&name, &digest);
        }
        let config_path = source_map::key_path(path, "config");
        let config = match get_non_null(map, "config") {
            None => None,
            Some(value @ Yaml::Mapping(_)) => self.json(&config_path, value),
            Some(_) => {
                self.add_problem(&config_path, "must be a mapping");
                None
            }
        };
        Some(RequestSpec {
            plugin: self.plugin_ref(&name),
            config,
            path: path.to_owned(),
            config_path,
            ..RequestSpec::new(EntryForm::Plugin, &name)
        })
    }

    /// A name that contains `/` is a path. A name that ends in `.wasm` is a path too, unless the file does not exist
    /// and a built-in plugin has that name. Any other name refers to a built-in or installed plugin.
    fn plugin_ref(&self, name: &str) -> PluginRef {
        if plugins::is_reference(name) {
            return PluginRef::Reference(name.to_owned());
        }
        let directory = self.document.file.parent().unwrap_or(Path::new(""));
        let unpinned = plugins::strip_digest(name);
        let is_file = |file_name: &str| {
            directory.join(file_name).is_file() || kperf_plugins::find(file_name).is_none()
        };
        match unpinned.strip_suffix(".wasm") {
            _ if unpinned.contains('/') => PluginRef::Path(directory.join(name)),
            Some(_) if is_file(unpinned) => PluginRef::Path(directory.join(name)),
            Some(stem) => PluginRef::Name(name.replacen(unpinned, stem, 1)),
            None => PluginRef::Name(name.to_owned()),
        }
    }

    fn kind_entry(
        &mut self,
        path: &str,
        map: &Mapping,
        kind: &'static RequestKind,
    ) -> Option<RequestSpec> {
        let config_path = source_map::key_path(path, kind.key);
        let Some(Yaml::Mapping(fields)) = get_non_null(map, kind.key) else {
            self.add_problem(&config_path, "must be a mapping");
            return None;
        };
        let known = kind.keys();
        self.check_key_names(&config_path, fields, &known);
        let mut config = Map::new();
        let mut legacy_keys = Vec::new();
        for &key in &known {
            // Null means unset, as in kperf.
            let Some(value) = get_non_null(fields, key) else {
                continue;
            };
            let field_path = source_map::key_path(&config_path, key);
            let legacy_pair = kind.legacy_keys.iter().find(|(legacy, _)| *legacy == key);
            let name = legacy_pair.map_or(key, |(_, current)| current);
            let value = if kind.string_keys.contains(&name) {
                self.string(&config_path, fields, key).map(Value::String)
            } else {
                self.json(&field_path, value)
            };
            if legacy_pair.is_some() && config.contains_key(name) {
                self.add_problem(
                    &field_path,
                    format!("is a legacy name for `{name}`; remove one of them"),
                );
            }
            if let Some(&(legacy, current)) = legacy_pair {
                legacy_keys.push((current, legacy));
            }
            if let Some(value) = value {
                config.insert(name.to_owned(), value);
            }
        }
        Some(RequestSpec {
            config: Some(Value::Object(config)),
            path: path.to_owned(),
            config_path,
            legacy_keys,
            ..RequestSpec::new(EntryForm::Kind(kind), kind.plugin)
        })
    }
}
