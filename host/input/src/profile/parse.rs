//! Builds a profile from a YAML document. Unknown keys and wrong types are errors, and all errors are reported.

use std::time::Duration;

use http::HeaderValue;
use jiff::SignedDuration;
use kperf_results::threshold::ThresholdSpec;

use super::{
    ContentType, CountOrAuto, LoadSpec, MAX_CLIENTS, MAX_CONNS, ParsedProfile, PhaseOrder, Profile,
    RunScope, STAGE_KEYS,
};
use crate::{
    common_keys::{COMMON_KEYS, CommonKeys, THRESHOLD_KEYS},
    document::{Document, FieldReader, ProfileError, get_non_null, source_map},
    keys::{Key, key_names, keys},
    variables::ResolvedVariables,
    yaml_value::{Mapping, Yaml},
};

/// Each load has its own threads.
const MAX_LOADS: usize = 64;

/// The top-level keys of a profile, apart from the common keys.
pub const PROFILE_KEYS: &[Key] = keys! {
    /// The version of the format.
    "version": Version(1), required();
    /// Free text, which is copied to the report.
    "description": String;
    /// How long to send the first spec, or all `loads`, before the measurement starts, in seconds or with a unit (`30s`).
    "warmUp": Duration, default("0");
    /// With `false`, the objects that the load creates outside the run's own namespaces remain after the run. That is the
    /// default of kperf's commands, such as `runner run`. `--cleanup` and experiments always delete the objects.
    "cleanup": Boolean, default("true");
    /// The phases, which run in order.
    "specs": NonEmptyList(&Named("spec")), one_of();
    /// Up to 64 loads that run concurrently, each on its own connections.
    "loads": NonEmptyList(&Named("spec")), one_of();
    /// Legacy form of `specs`, with a single spec.
    "spec": Named("spec"), one_of(), deprecated();
};

pub const SPEC_KEYS: &[Key] = keys! {
    /// Name of the phase. Must be unique. Defaults to `load`, or to `load-1`, `load-2`, … with several specs.
    "name": String;
    /// User to impersonate, as with `kubectl --as`.
    "as": String;
    /// Requests per second (QPS), from 1e-9 to 1e15, or a rate with a unit (`100/s`, `600/m`). 0 is a closed loop: each
    /// client sends as fast as it can. With `stages`, the rate at the start.
    "rate": Rate, default("0");
    /// Up to 1000 linear ramps of an open loop, each from the previous rate. Excludes `total` and `duration`.
    "stages": NonEmptyList(&Mapping(STAGE_KEYS));
    /// Ends the `stages` after this time, even in the middle of a ramp.
    "maxDuration": Duration;
    /// How an open loop spaces its requests: evenly, or with random, exponentially distributed gaps.
    "arrivals": Enum(&["uniform", "poisson"]), default("uniform");
    /// Number of requests. Defaults to 1000 if there is no `duration`.
    "total": Count(None);
    /// How long to send, in seconds or with a unit (`90s`, `1m30s`).
    "duration": Duration;
    /// Number of connections. 0 selects the default. If clients are added on demand, so are connections by default. `auto`
    /// opens enough connections to spread the load over the API servers behind a load balancer, and to give every client
    /// a stream.
    "conns": AnyOf(&[Count(Some(MAX_CONNS)), Enum(&[CountOrAuto::AUTO])]), default("1");
    /// Number of concurrent clients, each with one request in flight. 0 selects the default. `auto` adds up to 10000
    /// clients on demand, and is the default with a `rate` or `stages`, except in kperf's commands.
    "client": AnyOf(&[Count(Some(MAX_CLIENTS)), Enum(&[CountOrAuto::AUTO])]), default("1");
    /// Response format. `table` is the format that `kubectl get` requests.
    "contentType": Enum(&ContentType::NAMES), default("json");
    /// Use HTTP/1.1, with one socket per client.
    "disableHTTP2": Boolean, default("false");
    /// Maximum number of retries after a 429 or 5xx response with `Retry-After`.
    "maxRetries": Integer, default("0");
    /// Thresholds on the requests of this phase alone, in the form of the top-level `thresholds`.
    "thresholds": List(&AnyOf(&[String, Mapping(THRESHOLD_KEYS)]));
    /// The request mix.
    "requests": NonEmptyList(&Named("request")), required();
};

pub(super) fn from_document(
    document: Document,
    variables: ResolvedVariables,
    lenient: bool,
) -> Result<ParsedProfile, ProfileError> {
    let mut reader = FieldReader::new(&document, lenient);
    let (description, specs) = reader.top_level(&document.value);
    let (warm_up, cleanup) = match &document.value {
        Yaml::Mapping(top) => (reader.warm_up(top), reader.boolean("", top, "cleanup")),
        _ => Default::default(),
    };
    let mut common = CommonKeys::read(&mut reader, variables, &key_names(COMMON_KEYS));
    common.thresholds.extend(reader.load_thresholds(&specs));
    let FieldReader {
        problems, warnings, ..
    } = reader;
    if !problems.is_empty() {
        return Err(ProfileError::new(problems));
    }
    Ok(ParsedProfile {
        profile: Profile {
            description,
            common,
            warm_up,
            cleanup,
            scope: RunScope::default(),
            order: match document.value.get("loads").and_then(Yaml::as_sequence) {
                Some(loads) if loads.len() > 1 => PhaseOrder::Concurrent,
                _ => PhaseOrder::Sequential,
            },
            specs,
            flags: LoadSpec::default(),
            has_kperf_defaults: false,
            files: None,
            config_file: None,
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
        self.check_keys("", top, &[PROFILE_KEYS, COMMON_KEYS].concat());
        let problems_before = self.problems.len();
        let version = self.integer("", top, "version").unwrap_or(0);
        if version != 1 && self.problems.len() == problems_before {
            self.add_problem("version", "version should be 1");
        }
        let description = self.string("", top, "description").unwrap_or_default();
        if let Some(loads) = get_non_null(top, "loads") {
            return (description, self.loads(top, loads));
        }
        let specs = match (get_non_null(top, "specs"), get_non_null(top, "spec")) {
            (Some(_), Some(_)) => {
                self.add_problem(
                    "spec",
                    "`spec` is a legacy name for `specs`; remove one of them",
                );
                Vec::new()
            }
            (Some(Yaml::Sequence(items)), None) => self.specs("specs", items),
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

    fn loads(&mut self, top: &Mapping, value: &Yaml) -> Vec<LoadSpec> {
        if get_non_null(top, "specs")
            .or(get_non_null(top, "spec"))
            .is_some()
        {
            self.add_problem("loads", "a profile has either `specs`, which run in order, or `loads`, which run concurrently; remove one of them");
        }
        match value {
            Yaml::Sequence(items) if (1..=MAX_LOADS).contains(&items.len()) => {
                self.specs("loads", items)
            }
            _ => {
                self.add_problem("loads", format!("must be a list of 1 to {MAX_LOADS} loads"));
                Vec::new()
            }
        }
    }

    fn specs(&mut self, key: &str, items: &[Yaml]) -> Vec<LoadSpec> {
        items
            .iter()
            .enumerate()
            .filter_map(|(index, value)| self.spec(&source_map::item_path(key, index), value))
            .collect()
    }

    /// Returns the thresholds of all specs, each restricted to its phase.
    fn load_thresholds(&mut self, specs: &[LoadSpec]) -> Vec<ThresholdSpec> {
        let mut thresholds = Vec::new();
        for (index, spec) in specs.iter().enumerate() {
            for threshold in &spec.thresholds {
                match threshold.in_load(&spec.phase_name(index, specs.len())) {
                    Ok(threshold) => thresholds.push(threshold),
                    Err(error) => self.add_problem(
                        &source_map::key_path(&spec.path, "thresholds"),
                        error.to_string(),
                    ),
                }
            }
        }
        thresholds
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

    fn spec(&mut self, path: &str, value: &Yaml) -> Option<LoadSpec> {
        let Yaml::Mapping(map) = value else {
            self.add_problem(path, "must be a mapping with `requests`");
            return None;
        };
        self.check_keys(path, map, SPEC_KEYS);
        let rate = self.rate(path, map, "rate");
        let spec = LoadSpec {
            name: self.string(path, map, "name"),
            user: self.user(path, map),
            rate,
            stages: self.stages(path, map, rate),
            arrivals: self.arrivals(path, map),
            total: self.integer(path, map, "total"),
            duration: self.spec_duration(path, map),
            conns: self.count_or_auto(path, map, "conns"),
            client: self.count_or_auto(path, map, "client"),
            content_type: self.content_type(path, map),
            disable_http2: self.boolean(path, map, "disableHTTP2"),
            max_retries: self.integer(path, map, "maxRetries"),
            entries: self.entries(path, map),
            thresholds: self.thresholds(path, map),
            path: path.to_owned(),
        };
        Some(spec)
    }

    fn count_or_auto(&mut self, path: &str, map: &Mapping, key: &str) -> Option<CountOrAuto> {
        match get_non_null(map, key)?.as_str() {
            Some(CountOrAuto::AUTO) => Some(CountOrAuto::Auto),
            Some(text) => {
                let message = format!("must be an integer or `auto`, not the string {text:?}");
                self.add_problem(&source_map::key_path(path, key), message);
                None
            }
            None => self.integer(path, map, key).map(CountOrAuto::Fixed),
        }
    }

    fn user(&mut self, path: &str, map: &Mapping) -> Option<String> {
        let user = self.string(path, map, "as")?;
        let path = source_map::key_path(path, "as");
        if user.trim().is_empty() {
            let message = "the user name is empty, so the requests are sent as your own user; set a name, or `null` to confirm";
            self.warnings.push(self.document.problem(&path, message));
        }
        if user.trim_end_matches('$').contains('$') {
            let message = "the user name is sent literally, including `$`; declare the variable in `variables`, or use the \
                           request header `Impersonate-User` for built-in variables such as `$random(3)`";
            self.warnings.push(self.document.problem(&path, message));
        }
        if HeaderValue::from_str(&user).is_err() {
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
            let known = ContentType::NAMES.join(", ");
            self.add_problem(
                &source_map::key_path(path, "contentType"),
                format!("unsupported content type {text}; expected one of: {known}"),
            );
        }
        found
    }
}
