//! Builds a profile from a YAML document. Unknown keys and wrong types are errors, and all errors are reported.

use std::{path::Path, time::Duration};

use http::HeaderValue;
use jiff::SignedDuration;
use serde_json::{Map, Value};
use serde_yaml::{Mapping, Value as Yaml};

use super::{
    ContentType, LoadSpec, ParsedProfile, PluginRef, Profile, RequestSpec,
    diagnostic::ProfileError,
    request_kind::{REQUEST_KINDS, RequestKind},
    source_map,
    yaml_document::Document,
    yaml_fields::{FieldReader, get_non_null, to_string_list},
};
use crate::plugins;

/// The top-level keys of a profile.
pub const PROFILE_KEYS: &[&str] = &[
    "version",
    "description",
    "thresholds",
    "grants",
    "warmUp",
    "specs",
    "spec",
];
pub const SPEC_KEYS: &[&str] = &[
    "name",
    "as",
    "rate",
    "total",
    "duration",
    "conns",
    "client",
    "contentType",
    "disableHTTP2",
    "maxRetries",
    "requests",
];

/// Returns the keys of an entry of `requests`.
pub fn request_keys() -> Vec<&'static str> {
    let mut keys = vec!["shares"];
    keys.extend(REQUEST_KINDS.iter().map(|kind| kind.key));
    keys.extend(["plugin", "sha256", "config"]);
    keys
}

pub(super) fn from_document(
    document: Document,
    lenient: bool,
) -> Result<ParsedProfile, ProfileError> {
    let mut reader = FieldReader::new(&document, lenient);
    let (description, specs) = reader.top_level(&document.value);
    let (thresholds, grants, warm_up) = match &document.value {
        Yaml::Mapping(top) => (
            reader.thresholds(top),
            reader.grants(top),
            reader.warm_up(top),
        ),
        _ => Default::default(),
    };
    let FieldReader {
        problems, warnings, ..
    } = reader;
    if !problems.is_empty() {
        return Err(ProfileError::new(problems));
    }
    Ok(ParsedProfile {
        profile: Profile {
            description,
            thresholds,
            grants,
            warm_up,
            specs,
            flags: LoadSpec::default(),
            files: None,
            document: Some(document),
        },
        warnings,
    })
}

impl FieldReader<'_> {
    fn top_level(&mut self, value: &Yaml) -> (String, Vec<LoadSpec>) {
        let top = match value {
            Yaml::Mapping(top) => top,
            Yaml::Null => {
                self.add_problem(
                    "",
                    "the profile is empty; it needs `version: 1` and `specs`",
                );
                return Default::default();
            }
            _ => {
                self.add_problem(
                    "",
                    "a profile must be a mapping with `version: 1` and `specs`",
                );
                return Default::default();
            }
        };
        self.check_keys("", top, PROFILE_KEYS);
        let problems_before = self.problems.len();
        let version = self.integer("", top, "version").unwrap_or(0);
        if version != 1 && self.problems.len() == problems_before {
            self.add_problem("version", "version should be 1");
        }
        let description = self.string("", top, "description").unwrap_or_default();
        let specs = match (get_non_null(top, "specs"), get_non_null(top, "spec")) {
            (Some(_), Some(_)) => {
                self.add_problem(
                    "spec",
                    "`spec` is a legacy name for `specs`; remove one of them",
                );
                Vec::new()
            }
            (Some(Yaml::Sequence(items)), None) => items
                .iter()
                .enumerate()
                .filter_map(|(index, value)| {
                    self.spec(&source_map::item_path("specs", index), value)
                })
                .collect(),
            (Some(_), None) => {
                self.add_problem("specs", "must be a list of specs");
                return (description, Vec::new());
            }
            (None, Some(value)) => self.spec("spec", value).into_iter().collect(),
            (None, None) => Vec::new(),
        };
        if specs.is_empty() && self.problems.is_empty() {
            self.add_problem("specs", "specs must be provided");
        }
        (description, specs)
    }

    fn warm_up(&mut self, top: &Mapping) -> Option<Duration> {
        let warm_up = self.duration("", top, "warmUp");
        warm_up.filter(|warm_up| !warm_up.is_zero())
    }

    /// As in kperf, a whole number may be negative. It is checked together with `total`.
    fn spec_duration(&mut self, path: &str, map: &Mapping) -> Option<SignedDuration> {
        let value = get_non_null(map, "duration")?;
        if value.as_f64().is_some_and(|seconds| seconds.fract() == 0.0) {
            return self
                .integer(path, map, "duration")
                .map(SignedDuration::from_secs);
        }
        self.duration(path, map, "duration")?.try_into().ok()
    }

    fn thresholds(&mut self, top: &Mapping) -> Vec<String> {
        let Some(list) = get_non_null(top, "thresholds") else {
            return Vec::new();
        };
        if let Some(texts) = to_string_list(list) {
            return texts;
        }
        self.add_problem(
            "thresholds",
            "must be a list of strings such as `response p99 < 1s`",
        );
        Vec::new()
    }

    fn spec(&mut self, path: &str, value: &Yaml) -> Option<LoadSpec> {
        let Yaml::Mapping(map) = value else {
            self.add_problem(path, "must be a mapping with `requests`");
            return None;
        };
        self.check_keys(path, map, SPEC_KEYS);
        let spec = LoadSpec {
            name: self.string(path, map, "name"),
            user: self.user(path, map),
            rate: self.rate(path, map, "rate"),
            total: self.integer(path, map, "total"),
            duration: self.spec_duration(path, map),
            conns: self.integer(path, map, "conns"),
            client: self.integer(path, map, "client"),
            content_type: self.content_type(path, map),
            disable_http2: self.boolean(path, map, "disableHTTP2"),
            max_retries: self.integer(path, map, "maxRetries"),
            entries: self.entries(path, map),
            path: path.to_owned(),
        };
        Some(spec)
    }

    fn user(&mut self, path: &str, map: &Mapping) -> Option<String> {
        let user = self.string(path, map, "as")?;
        if HeaderValue::from_str(&user).is_err() {
            let path = source_map::key_path(path, "as");
            self.add_problem(
                &path,
                "the user name contains characters that are not allowed in an HTTP header",
            );
        }
        Some(user)
    }

    fn content_type(&mut self, path: &str, map: &Mapping) -> Option<ContentType> {
        let text = self.string(path, map, "contentType")?;
        let known = ContentType::ALL;
        let found = known.into_iter().find(|known| known.as_str() == text);
        if found.is_none() && !text.is_empty() {
            let known = known.map(ContentType::as_str).join(", ");
            self.add_problem(
                &source_map::key_path(path, "contentType"),
                format!("unsupported content type {text}; expected one of: {known}"),
            );
        }
        found
    }

    fn entries(&mut self, path: &str, map: &Mapping) -> Vec<RequestSpec> {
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
            self.add_problem(
                &path,
                "all shares are 0, so nothing would be sent; set `shares` above 0 for at least one request",
            );
        }
        entries
    }

    fn entry(&mut self, path: &str, value: &Yaml) -> Option<RequestSpec> {
        let Yaml::Mapping(map) = value else {
            self.add_problem(
                path,
                "empty request value; expected a mapping with `shares` and a request type (such as `staleList`) or `plugin`",
            );
            return None;
        };
        let all_known = self.check_keys(path, map, &request_keys());
        let shares = self.shares(path, map);

        let kinds: Vec<_> = REQUEST_KINDS
            .iter()
            .filter(|kind| get_non_null(map, kind.key).is_some())
            .collect();
        let plugin = get_non_null(map, "plugin");
        let mut names: Vec<_> = kinds.iter().map(|kind| kind.key).collect();
        names.extend(plugin.map(|_| "plugin"));
        let mut entry = match (kinds.as_slice(), plugin) {
            ([kind], None) => self.kind_entry(path, map, kind)?,
            ([], Some(plugin)) => self.plugin_entry(path, map, plugin)?,
            ([], None) => {
                // A misspelt kind was already reported as an unknown key.
                if all_known || self.lenient {
                    self.add_problem(
                        path,
                        "empty request value; expected one of kperf's request types, such as `staleList`, or `plugin`",
                    );
                }
                return None;
            }
            _ => {
                self.add_problem(
                    path,
                    format!(
                        "{} are in the same item of `requests`; use a separate list item for each",
                        names.join(" and ")
                    ),
                );
                return None;
            }
        };
        for key in ["config", "sha256"] {
            if plugin.is_none() && get_non_null(map, key).is_some() {
                self.add_problem(
                    &source_map::key_path(path, key),
                    "is only valid with `plugin`; nest the keys of a kperf request under its request type, such as `staleList`",
                );
            }
        }
        entry.shares = shares;
        Some(entry)
    }

    fn shares(&mut self, path: &str, map: &Mapping) -> u32 {
        let shares = self.integer(path, map, "shares").unwrap_or(0);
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

    fn plugin_entry(&mut self, path: &str, map: &Mapping, plugin: &Yaml) -> Option<RequestSpec> {
        let mut name = match plugin {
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
            shares: 0,
            plugin: self.plugin_ref(&name),
            config,
            path: path.to_owned(),
            config_path,
            legacy_keys: Vec::new(),
            kind: None,
            written_name: name,
        })
    }

    /// A name that contains `/` is a path. A name that ends in `.wasm` is a path too, unless the file does not exist
    /// and a built-in plugin has that name. Any other name refers to a built-in plugin.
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
            Some(stem) => PluginRef::Builtin(name.replacen(unpinned, stem, 1)),
            None => PluginRef::Builtin(name.to_owned()),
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
        self.check_keys(&config_path, fields, &known);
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
            shares: 0,
            plugin: PluginRef::Builtin(kind.plugin.to_owned()),
            config: Some(Value::Object(config)),
            path: path.to_owned(),
            config_path,
            legacy_keys,
            kind: Some(kind.key),
            written_name: kind.plugin.to_owned(),
        })
    }
}
