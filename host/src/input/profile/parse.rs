//! Builds a profile from a YAML document. Unknown keys and wrong types are errors, and all errors are reported.

use std::{path::Path, time::Duration};

use http::HeaderValue;
use jiff::SignedDuration;
use serde_json::{Map, Value};
use serde_yaml::{Mapping, Value as Yaml};

use super::{
    ContentType, Entry, PluginRef, Profile, Read, Spec,
    document::Document,
    fields::{Reader, as_texts, given},
    kind::{KINDS, Kind},
    locate,
    problem::ProfileError,
};
use crate::plugins;

const TOP: &[&str] = &[
    "version",
    "description",
    "thresholds",
    "grants",
    "warmUp",
    "specs",
    "spec",
];
const SPEC: &[&str] = &[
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

pub(super) fn profile(document: Document, lenient: bool) -> Result<Read, ProfileError> {
    let mut reader = Reader::new(&document, lenient);
    let (description, specs) = reader.top(&document.value);
    let (thresholds, grants, warm_up) = match &document.value {
        Yaml::Mapping(top) => (
            reader.thresholds(top),
            reader.grants(top),
            reader.warm_up(top),
        ),
        _ => Default::default(),
    };
    let Reader {
        problems, warnings, ..
    } = reader;
    if !problems.is_empty() {
        return Err(ProfileError::new(problems));
    }
    Ok(Read {
        profile: Profile {
            description,
            thresholds,
            grants,
            warm_up,
            specs,
            flags: Spec::default(),
            files: None,
            document: Some(document),
        },
        warnings,
    })
}

impl Reader<'_> {
    fn top(&mut self, value: &Yaml) -> (String, Vec<Spec>) {
        let top = match value {
            Yaml::Mapping(top) => top,
            Yaml::Null => {
                self.problem(
                    "",
                    "the profile is empty; it needs `version: 1` and `specs`",
                );
                return Default::default();
            }
            _ => {
                self.problem(
                    "",
                    "a profile must be a mapping with `version: 1` and `specs`",
                );
                return Default::default();
            }
        };
        self.known_keys("", top, TOP);
        let before = self.problems.len();
        let version = self.whole("", top, "version").unwrap_or(0);
        if version != 1 && self.problems.len() == before {
            self.problem("version", "version should be 1");
        }
        let description = self.text("", top, "description").unwrap_or_default();
        let specs = match (given(top, "specs"), given(top, "spec")) {
            (Some(_), Some(_)) => {
                self.problem(
                    "spec",
                    "`spec` is a legacy name for `specs`; remove one of them",
                );
                Vec::new()
            }
            (Some(Yaml::Sequence(items)), None) => items
                .iter()
                .enumerate()
                .filter_map(|(index, value)| self.spec(&locate::item("specs", index), value))
                .collect(),
            (Some(_), None) => {
                self.problem("specs", "must be a list of specs");
                return (description, Vec::new());
            }
            (None, Some(value)) => self.spec("spec", value).into_iter().collect(),
            (None, None) => Vec::new(),
        };
        if specs.is_empty() && self.problems.is_empty() {
            self.problem("specs", "specs must be provided");
        }
        (description, specs)
    }

    fn warm_up(&mut self, top: &Mapping) -> Option<Duration> {
        let seconds = self.whole("", top, "warmUp")?;
        if seconds < 0 {
            self.problem("warmUp", "must be a number of seconds, or 0 for no warm-up");
        }
        let seconds = u64::try_from(seconds).ok();
        seconds
            .filter(|seconds| *seconds > 0)
            .map(Duration::from_secs)
    }

    fn thresholds(&mut self, top: &Mapping) -> Vec<String> {
        let Some(list) = given(top, "thresholds") else {
            return Vec::new();
        };
        if let Some(texts) = as_texts(list) {
            return texts;
        }
        self.problem(
            "thresholds",
            "must be a list of strings such as `response p99 < 1s`",
        );
        Vec::new()
    }

    fn spec(&mut self, path: &str, value: &Yaml) -> Option<Spec> {
        let Yaml::Mapping(map) = value else {
            self.problem(path, "must be a mapping with `requests`");
            return None;
        };
        self.known_keys(path, map, SPEC);
        let spec = Spec {
            name: self.text(path, map, "name"),
            user: self.user(path, map),
            rate: self.number(path, map, "rate"),
            total: self.whole(path, map, "total"),
            duration: self
                .whole(path, map, "duration")
                .map(SignedDuration::from_secs),
            conns: self.whole(path, map, "conns"),
            client: self.whole(path, map, "client"),
            content_type: self.content_type(path, map),
            disable_http2: self.boolean(path, map, "disableHTTP2"),
            max_retries: self.whole(path, map, "maxRetries"),
            entries: self.entries(path, map),
            path: path.to_owned(),
        };
        Some(spec)
    }

    fn user(&mut self, path: &str, map: &Mapping) -> Option<String> {
        let user = self.text(path, map, "as")?;
        if HeaderValue::from_str(&user).is_err() {
            let path = locate::child(path, "as");
            self.problem(
                &path,
                "the user name contains characters that are not allowed in an HTTP header",
            );
        }
        Some(user)
    }

    fn content_type(&mut self, path: &str, map: &Mapping) -> Option<ContentType> {
        let text = self.text(path, map, "contentType")?;
        let known = ContentType::ALL;
        let found = known.into_iter().find(|known| known.as_str() == text);
        if found.is_none() && !text.is_empty() {
            let known = known.map(ContentType::as_str).join(", ");
            self.problem(
                &locate::child(path, "contentType"),
                format!("unsupported content type {text}; expected one of: {known}"),
            );
        }
        found
    }

    fn entries(&mut self, path: &str, map: &Mapping) -> Vec<Entry> {
        let path = locate::child(path, "requests");
        let items = match given(map, "requests") {
            Some(Yaml::Sequence(items)) if !items.is_empty() => items,
            None | Some(Yaml::Sequence(_)) => {
                self.problem(&path, "at least one request is required");
                return Vec::new();
            }
            Some(_) => {
                self.problem(&path, "must be a list of requests");
                return Vec::new();
            }
        };
        let before = self.problems.len();
        let entries: Vec<_> = items
            .iter()
            .enumerate()
            .filter_map(|(index, value)| self.entry(&locate::item(&path, index), value))
            .collect();
        if self.problems.len() == before && entries.iter().all(|entry| entry.shares == 0) {
            self.problem(
                &path,
                "all shares are 0, so nothing would be sent; set `shares` above 0 for at least one request",
            );
        }
        entries
    }

    fn entry(&mut self, path: &str, value: &Yaml) -> Option<Entry> {
        let Yaml::Mapping(map) = value else {
            self.problem(
                path,
                "empty request value; expected `shares` and one request",
            );
            return None;
        };
        let mut known = vec!["shares"];
        known.extend(KINDS.iter().map(|kind| kind.key));
        known.extend(["plugin", "sha256", "config"]);
        let all_known = self.known_keys(path, map, &known);
        let shares = self.shares(path, map);

        let kinds: Vec<_> = KINDS
            .iter()
            .filter(|kind| given(map, kind.key).is_some())
            .collect();
        let plugin = given(map, "plugin");
        let mut names: Vec<_> = kinds.iter().map(|kind| kind.key).collect();
        names.extend(plugin.map(|_| "plugin"));
        let mut entry = match (kinds.as_slice(), plugin) {
            ([kind], None) => self.kind_entry(path, map, kind)?,
            ([], Some(plugin)) => self.plugin_entry(path, map, plugin)?,
            ([], None) => {
                // A misspelt kind was already reported as an unknown key.
                if all_known || self.lenient {
                    self.problem(
                        path,
                        "empty request value; expected one of kperf's request kinds, or `plugin`",
                    );
                }
                return None;
            }
            _ => {
                self.problem(
                    path,
                    format!(
                        "{} are in the same entry; use a separate entry for each request",
                        names.join(" and ")
                    ),
                );
                return None;
            }
        };
        for key in ["config", "sha256"] {
            if plugin.is_none() && given(map, key).is_some() {
                self.problem(
                    &locate::child(path, key),
                    "is only valid with `plugin`; nest the keys of a kperf request under the name of its kind",
                );
            }
        }
        entry.shares = shares;
        Some(entry)
    }

    fn shares(&mut self, path: &str, map: &Mapping) -> u32 {
        let shares = self.whole(path, map, "shares").unwrap_or(0);
        u32::try_from(shares).unwrap_or_else(|_| {
            let message = if shares < 0 {
                format!("shares({shares}) requires >= 0")
            } else {
                format!("shares({shares}) must be at most {}", u32::MAX)
            };
            self.problem(&locate::child(path, "shares"), message);
            0
        })
    }

    fn plugin_entry(&mut self, path: &str, map: &Mapping, plugin: &Yaml) -> Option<Entry> {
        let mut name = match plugin {
            Yaml::String(name) if !name.trim().is_empty() => name.clone(),
            _ => {
                self.problem(
                    &locate::child(path, "plugin"),
                    "must be the name of a built-in plugin, the path of a component, or a registry reference",
                );
                return None;
            }
        };
        if let Some(digest) = self.text(path, map, "sha256") {
            if plugins::is_reference(&name) {
                self.problem(
                    &locate::child(path, "sha256"),
                    "is only valid for files; put the digest in the reference, as printed by `plugin pull`: oci://HOST/NAME@sha256:DIGEST",
                );
                return None;
            }
            name = plugins::pinned(&name, &digest);
        }
        let config_path = locate::child(path, "config");
        let config = match given(map, "config") {
            None => None,
            Some(value @ Yaml::Mapping(_)) => self.json(&config_path, value),
            Some(_) => {
                self.problem(&config_path, "must be a mapping");
                None
            }
        };
        Some(Entry {
            shares: 0,
            plugin: self.plugin_ref(&name),
            config,
            path: path.to_owned(),
            config_path,
            renamed: Vec::new(),
            kind: None,
            written: name,
        })
    }

    /// A name that contains `/` is a path. A name that ends in `.wasm` is a path too, unless the file does not exist
    /// and a built-in plugin has that name. Any other name refers to a built-in plugin.
    fn plugin_ref(&self, name: &str) -> PluginRef {
        if plugins::is_reference(name) {
            return PluginRef::Reference(name.to_owned());
        }
        let folder = self.document.file.parent().unwrap_or(Path::new(""));
        let place = plugins::unpinned(name);
        let is_file =
            |place: &str| folder.join(place).is_file() || kperf_plugins::find(place).is_none();
        match place.strip_suffix(".wasm") {
            _ if place.contains('/') => PluginRef::Path(folder.join(name)),
            Some(_) if is_file(place) => PluginRef::Path(folder.join(name)),
            Some(bare) => PluginRef::Bundled(name.replacen(place, bare, 1)),
            None => PluginRef::Bundled(name.to_owned()),
        }
    }

    fn kind_entry(&mut self, path: &str, map: &Mapping, kind: &'static Kind) -> Option<Entry> {
        let config_path = locate::child(path, kind.key);
        let Some(Yaml::Mapping(fields)) = given(map, kind.key) else {
            self.problem(&config_path, "must be a mapping");
            return None;
        };
        let known = kind.keys();
        self.known_keys(&config_path, fields, &known);
        let mut config = Map::new();
        let mut renamed = Vec::new();
        for &key in &known {
            // Null means unset, as in kperf.
            let Some(value) = given(fields, key) else {
                continue;
            };
            let field_path = locate::child(&config_path, key);
            let now = kind.older.iter().find(|(then, _)| *then == key);
            let name = now.map_or(key, |(_, now)| now);
            let value = if kind.texts.contains(&name) {
                self.text(&config_path, fields, key).map(Value::String)
            } else {
                self.json(&field_path, value)
            };
            if now.is_some() && config.contains_key(name) {
                self.problem(
                    &field_path,
                    format!("is a legacy name for `{name}`; remove one of them"),
                );
            }
            if let Some(&(then, now)) = now {
                renamed.push((now, then));
            }
            if let Some(value) = value {
                config.insert(name.to_owned(), value);
            }
        }
        Some(Entry {
            shares: 0,
            plugin: PluginRef::Bundled(kind.plugin.to_owned()),
            config: Some(Value::Object(config)),
            path: path.to_owned(),
            config_path,
            renamed,
            kind: Some(kind.key),
            written: kind.plugin.to_owned(),
        })
    }
}
