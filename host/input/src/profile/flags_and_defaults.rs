//! Applies flags and defaults to a profile.
//!
//! Connections, content type and HTTP version come from the first spec. Flags are only allowed if there is a single
//! spec. An open loop adds clients on demand. Each entry of `loads` is resolved like a first spec.
//!
//! In kperf's commands, a spec with only kperf's keys follows kperf's runner: it defaults to one client, and must be
//! complete unless it is the first.
//!
//! kperf is the original tool, whose profiles and commands (such as `runner run`) kperf-host also supports.

use std::{iter::zip, ops::RangeInclusive, time::Duration};

use kperf_engine::config::{
    ArrivalProcess, DEFAULT_MAX_STREAMS, EngineConfig, Growth, Pacing, PhaseConfig, Protocol,
};

use super::{ContentType, CountOrAuto, LoadSpec, PhaseOrder, Profile, auto_conns::auto_conns};
use crate::{
    document::{Problem, ProfileError, source_map},
    settings::Origin,
    warning::Warning,
};

/// Number of requests if neither `total` nor `duration` is set.
const DEFAULT_TOTAL: i64 = 1000;

/// Maximum number of connections per run. Each connection takes memory before the first byte is sent, and no more ports
/// are available.
pub const MAX_CONNS: u32 = 100_000;
/// Maximum number of clients per spec.
pub const MAX_CLIENTS: u32 = 1_000_000;
/// Maximum number of clients that are added on demand.
pub const MAX_AUTO_CLIENTS: u32 = 10_000;

/// Valid open-loop rates, in requests per second. Below this range, the time between two requests exceeds 30 years.
/// Above it, the counter of scheduled requests reaches its limit within about an hour.
pub(super) const RATE_RANGE: RangeInclusive<f64> = 1e-9..=1e15;
/// Maximum duration of a spec, the same as for flags. Adding it to an instant cannot overflow.
pub(super) const MAX_DURATION: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// A profile with all flags and defaults applied.
#[derive(Clone, Debug)]
pub struct ResolvedProfile {
    /// Number of connections, shared by sequential phases.
    pub conns: u32,
    pub has_auto_conns: bool,
    pub content_type: ContentType,
    pub disable_http2: bool,
    /// The connections of each concurrent load. Empty for sequential phases.
    pub load_connections: Vec<Connections>,
    /// One phase per spec.
    pub phases: Vec<PhaseConfig>,
    pub warnings: Vec<Warning>,
}

/// The settings of a connection pool.
#[derive(Clone, Copy, Debug)]
pub struct Connections {
    pub count: u32,
    /// With `conns: auto`, the count rises if the server allows fewer streams than usual.
    pub is_auto: bool,
    pub content_type: ContentType,
    pub disable_http2: bool,
}

impl ResolvedProfile {
    /// The connections that the phase with this index uses.
    #[must_use]
    pub fn connections(&self, phase: usize) -> Connections {
        self.load_connections
            .get(phase)
            .copied()
            .unwrap_or(Connections {
                count: self.conns,
                is_auto: self.has_auto_conns,
                content_type: self.content_type,
                disable_http2: self.disable_http2,
            })
    }

    /// Applies the profile's connection settings to `config`.
    pub fn configure(&self, config: &mut EngineConfig) {
        self.connections(0).configure(config);
    }
}

impl Connections {
    pub fn configure(self, config: &mut EngineConfig) {
        config.conns = self.count;
        config.accept = self.content_type.accept();
        config.protocol = if self.disable_http2 {
            Protocol::Http1
        } else {
            Protocol::Http2
        };
    }
}

impl LoadSpec {
    /// Returns each flag that can override a key, with the key and its value in this spec, as `--set` would take it.
    pub fn flag_values(&self) -> [(&'static str, &'static str, Option<String>); 8] {
        fn text(value: Option<impl ToString>) -> Option<String> {
            value.map(|value| value.to_string())
        }
        let duration = self.duration.map(|time| format!("{}s", time.as_secs_f64()));
        let content_type = self.content_type.map(ContentType::as_str);
        [
            ("--rate", "rate", text(self.rate)),
            ("--total", "total", text(self.total)),
            ("--duration", "duration", duration),
            ("--conns", "conns", text(self.conns)),
            ("--client", "client", text(self.client)),
            ("--content-type", "contentType", text(content_type)),
            ("--disable-http2", "disableHTTP2", text(self.disable_http2)),
            ("--max-retries", "maxRetries", text(self.max_retries)),
        ]
    }
}

impl Profile {
    /// Sets the load flags, and records the keys to which they give another value.
    pub fn set_flags(&mut self, flags: LoadSpec) {
        self.flags = flags;
        if !self.has_kperf_defaults {
            self.remove_overridden_lengths();
        }
        for spec in &self.specs {
            for ((flag, key, given), (_, _, written)) in
                zip(self.flags.flag_values(), spec.flag_values())
            {
                if given.is_some() && written.is_some() && given != written {
                    let settings = &mut self.common.settings;
                    settings.record_change(Origin::flag(flag), &spec.setting_name(key));
                }
            }
        }
    }

    /// `--duration` replaces the `total` of the file, and `--total` its `duration`.
    fn remove_overridden_lengths(&mut self) {
        let has_total = self.flags.total.is_some_and(|total| total > 0);
        let has_duration = self.flags.duration.is_some_and(|time| time.is_positive());
        for spec in &mut self.specs {
            let (flag, key) = match (has_total, has_duration) {
                (false, true) if spec.total.take_if(|total| *total > 0).is_some() => {
                    ("--duration", "total")
                }
                (true, false) if spec.duration.take_if(|time| time.is_positive()).is_some() => {
                    ("--total", "duration")
                }
                _ => continue,
            };
            let settings = &mut self.common.settings;
            settings.record_change(Origin::flag(flag), &spec.setting_name(key));
        }
    }

    /// Applies the flags that do not shape the load to every spec, so that they can vary with several specs.
    pub fn move_connection_flags_to_specs(&mut self) {
        let (conns, content_type) = (self.flags.conns.take(), self.flags.content_type.take());
        let disable_http2 = self.flags.disable_http2.take();
        for spec in &mut self.specs {
            spec.conns = conns.or(spec.conns);
            spec.content_type = content_type.or(spec.content_type);
            spec.disable_http2 = disable_http2.or(spec.disable_http2);
        }
    }

    /// Applies flags and defaults, then validates the specs by kperf's rules. The error lists every violation with its
    /// line, in kperf's wording.
    pub fn resolve(&self) -> Result<ResolvedProfile, ProfileError> {
        if self.specs.len() > 1 && self.flags != LoadSpec::default() {
            let key = self.order.key();
            let flags: Vec<&str> = (self.flags.flag_values().into_iter())
                .filter_map(|(flag, _, value)| value.map(|_| flag))
                .collect();
            let flags = flags.join(", ");
            let message = format!(
                "CLI flag overrides are not allowed when config has multiple {key}; remove {flags}, and set the values in each spec"
            );
            return Err(self.problem(key, message).into());
        }
        let mut resolver = Resolver {
            profile: self,
            is_first_on_connections: true,
            problems: Vec::new(),
            warnings: Vec::new(),
        };
        let mut first_conns = None;
        let mut load_connections = Vec::new();
        let mut phases = Vec::with_capacity(self.specs.len());
        for (index, spec) in self.specs.iter().enumerate() {
            let spec_conns = resolver.conns(spec);
            let shared_conns = *first_conns.get_or_insert(spec_conns);
            if let ConnCount::Fixed(conns) = shared_conns {
                resolver.warn_if_kperf_is_slower(spec, conns);
            }
            let name = spec.phase_name(index, self.specs.len());
            if phases.iter().any(|phase: &PhaseConfig| phase.name == name) {
                let message = format!("duplicate spec name: {name}");
                resolver.add_key_problem(spec, "name", message);
            }
            let phase = resolver.phase(name, spec);
            match self.order {
                PhaseOrder::Sequential => resolver.is_first_on_connections = false,
                PhaseOrder::Concurrent => load_connections.push(Connections {
                    count: match spec_conns {
                        ConnCount::Fixed(count) => count,
                        ConnCount::Auto => auto_conns(&phase, DEFAULT_MAX_STREAMS),
                    },
                    is_auto: spec_conns == ConnCount::Auto,
                    content_type: spec.content_type.unwrap_or(ContentType::Json),
                    disable_http2: spec.disable_http2.unwrap_or(false),
                }),
            }
            phases.push(phase);
        }
        if load_connections
            .iter()
            .map(|connections| connections.count)
            .sum::<u32>()
            > MAX_CONNS
        {
            let message = format!("all loads together must have at most {MAX_CONNS} connections");
            resolver.problems.push(self.problem("loads", message));
        }
        let Resolver {
            problems, warnings, ..
        } = resolver;
        let Some((first, conns)) = self.specs.first().zip(first_conns) else {
            return Err(self.problem("specs", "specs must be provided").into());
        };
        if !problems.is_empty() {
            return Err(ProfileError::new(problems));
        }
        let content_type = self.flags.content_type.or(first.content_type);
        let disable_http2 = self.flags.disable_http2.or(first.disable_http2);
        let auto_counts = phases
            .iter()
            .map(|phase| auto_conns(phase, DEFAULT_MAX_STREAMS));
        let mut resolved = ResolvedProfile {
            conns: match conns {
                ConnCount::Fixed(count) => count,
                ConnCount::Auto => auto_counts.max().unwrap_or(1),
            },
            has_auto_conns: conns == ConnCount::Auto,
            content_type: content_type.unwrap_or(ContentType::Json),
            disable_http2: disable_http2.unwrap_or(false),
            load_connections,
            phases,
            warnings,
        };
        for (index, spec) in self.specs.iter().enumerate().skip(1) {
            let unused = self.unused_connection_keys(spec, resolved.connections(index));
            resolved
                .warnings
                .extend(unused.into_iter().map(Warning::IgnoredKey));
        }
        let unused_conns = self.unused_http1_conns(&resolved);
        resolved
            .warnings
            .extend(unused_conns.map(Warning::IgnoredKey));
        Ok(resolved)
    }

    /// With HTTP/1.1, a load opens at most one socket per client.
    fn unused_http1_conns(&self, resolved: &ResolvedProfile) -> Option<Problem> {
        let max_clients = resolved.phases.iter().map(|phase| phase.clients).max();
        let (index, spec, clients) = self.specs.iter().enumerate().find_map(|(index, spec)| {
            let used = resolved.connections(index);
            let clients = match self.order {
                PhaseOrder::Concurrent => resolved.phases.get(index)?.clients,
                _ => max_clients?,
            };
            (used.disable_http2 && !used.is_auto && used.count > clients)
                .then_some((index, spec, clients))
        })?;
        let message = format!(
            "has no effect: with HTTP/1.1 each client has one connection, so the load uses at most {clients} instead of {}; set `client`",
            resolved.connections(index).count
        );
        Some(match self.flags.conns {
            Some(_) => Problem::without_file("--conns", message),
            None => self.problem(&source_map::key_path(&spec.path, "conns"), message),
        })
    }

    /// Returns a warning for each key of a spec that differs from the connections that the spec gets.
    fn unused_connection_keys(&self, spec: &LoadSpec, used: Connections) -> Vec<Problem> {
        let conns = match used.is_auto {
            true => CountOrAuto::Auto,
            false => CountOrAuto::Fixed(used.count.into()),
        };
        // Zero selects the default.
        let written_conns = spec.conns.filter(|count| *count != CountOrAuto::Fixed(0));
        [
            ("conns", written_conns.is_some_and(|count| count != conns)),
            (
                "contentType",
                spec.content_type.is_some_and(|written| written != used.content_type),
            ),
            (
                "disableHTTP2",
                spec.disable_http2.is_some_and(|written| written != used.disable_http2),
            ),
        ]
        .into_iter()
        .filter(|(_, differs)| *differs)
        .map(|(key, _)| {
            let message = format!(
                "has no effect: all specs share the connections, so `{key}` of the first spec applies; use an experiment to compare different values"
            );
            self.problem(&source_map::key_path(&spec.path, key), message)
        })
        .collect()
    }
}

/// The value of `conns` after flags, defaults and validation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnCount {
    Auto,
    Fixed(u32),
}

/// Resolves the specs one after another, and collects their problems.
struct Resolver<'a> {
    profile: &'a Profile,
    /// True for the first of sequential specs, which share their connections. True for every concurrent load, because
    /// each has its own connections.
    is_first_on_connections: bool,
    problems: Vec<Problem>,
    warnings: Vec<Warning>,
}

/// The checks run in the same order as in kperf.
impl Resolver<'_> {
    fn conns(&mut self, spec: &LoadSpec) -> ConnCount {
        let flag = self.profile.flags.conns;
        if flag.or(spec.conns) == Some(CountOrAuto::Auto) {
            return ConnCount::Auto;
        }
        ConnCount::Fixed(self.count(spec, "conns", flag, spec.conns, MAX_CONNS))
    }

    fn phase(&mut self, name: String, spec: &LoadSpec) -> PhaseConfig {
        let flags = &self.profile.flags;
        let rate = flags.rate.or(spec.rate).unwrap_or(0.0);
        if !(rate >= 0.0 && rate.is_finite()) {
            let message = format!("rate requires >= 0: {rate}");
            self.add_problem(spec, "rate", flags.rate.is_some(), message);
        } else if rate != 0.0 && !RATE_RANGE.contains(&rate) {
            let message = format!(
                "rate must be between {:e} and {:e} requests per second, or 0 for no rate limit, but is {rate:e}",
                RATE_RANGE.start(),
                RATE_RANGE.end()
            );
            self.add_problem(spec, "rate", flags.rate.is_some(), message);
        }
        let (pacing, total, duration) = match self.profile.resolve_stages(spec, &mut self.problems)
        {
            Some(stages) => {
                let duration = stages.duration().min(MAX_DURATION);
                (Pacing::Staged(stages), None, Some(duration))
            }
            None => {
                let (total, duration) = self.total_and_duration(spec);
                (Pacing::new(rate), total, duration)
            }
        };
        if matches!(spec.arrivals, Some(ArrivalProcess::Poisson { .. })) && !pacing.is_open_loop() {
            let message = "requires an open loop; set `rate` or `stages`, or remove `arrivals`";
            self.add_key_problem(spec, "arrivals", message.into());
        }
        if let Some(duration) = duration.filter(|duration| *duration > MAX_DURATION) {
            let message = format!(
                "duration must be at most 100 years, but is {} s",
                duration.as_secs()
            );
            self.add_problem(spec, "duration", flags.duration.is_some(), message);
        }
        let growth = self.growth(spec, &pacing);
        let clients = match growth {
            Growth::Fixed => self.count(spec, "client", flags.client, spec.client, MAX_CLIENTS),
            Growth::Clients | Growth::ClientsAndConnections => MAX_AUTO_CLIENTS,
        };
        if !self.may_omit_keys(spec) && spec.content_type.is_none() {
            self.add_key_problem(
                spec,
                "contentType",
                "unsupported content type: `contentType` is missing, and defaults apply only to the first spec; set it to json or protobuf".into(),
            );
        }
        let max_retries = flags.max_retries.or(spec.max_retries).unwrap_or(0).max(0);
        PhaseConfig {
            name,
            pacing,
            arrivals: spec.arrivals.unwrap_or_default(),
            total,
            duration,
            clients,
            growth,
            max_retries: u32::try_from(max_retries).unwrap_or(u32::MAX),
        }
    }

    /// Whether `conns`, `client` and `contentType` have defaults in this spec. kperf requires them in later specs.
    fn may_omit_keys(&self, spec: &LoadSpec) -> bool {
        self.is_first_on_connections || !self.follows_kperf(spec)
    }

    /// Whether kperf's rules apply: one of kperf's commands runs the profile, and the spec has only kperf's keys.
    fn follows_kperf(&self, spec: &LoadSpec) -> bool {
        self.profile.has_kperf_defaults && !spec.extends_kperf()
    }

    /// Determines what is added on demand. The connections are those of the first spec.
    fn growth(&self, spec: &LoadSpec, pacing: &Pacing) -> Growth {
        let Profile { flags, specs, .. } = self.profile;
        let first = specs.first().filter(|_| !self.is_first_on_connections);
        let conns = flags.conns.or(first.unwrap_or(spec).conns);
        let is_on_demand = match (flags.client, spec.client) {
            (Some(count), _) => count == CountOrAuto::Auto,
            (None, None | Some(CountOrAuto::Fixed(0))) => {
                (!self.follows_kperf(spec) || conns == Some(CountOrAuto::Auto))
                    && pacing.is_open_loop()
            }
            (None, Some(count)) => count == CountOrAuto::Auto,
        };
        if !is_on_demand {
            Growth::Fixed
        } else if matches!(conns, Some(CountOrAuto::Fixed(1..))) {
            Growth::Clients
        } else {
            Growth::ClientsAndConnections
        }
    }

    /// Warns if kperf would send less: kperf limits each connection to the rate of the first spec.
    fn warn_if_kperf_is_slower(&mut self, spec: &LoadSpec, conns: u32) {
        let rate = |spec: &LoadSpec| spec.rate.unwrap_or(0.0);
        let first_rate = self.profile.specs.first().map_or(0.0, rate);
        let max_rate = first_rate * f64::from(conns);
        let is_slower = rate(spec) > max_rate || rate(spec) == 0.0;
        if !self.is_first_on_connections
            && first_rate > 0.0
            && is_slower
            // kperf rejects a later spec without `client`.
            && spec.client.is_some()
            && !self.profile.specs.iter().any(LoadSpec::extends_kperf)
        {
            let message = format!(
                "unlike kperf-host, kperf would send at most {max_rate} req/s for this spec, because kperf limits each connection to the rate of the first spec \
                 (conns: {conns})"
            );
            let warning = self.key_problem(spec, "rate", message);
            self.warnings.push(Warning::AtKey(warning));
        }
    }

    /// Resolves the total number of requests and the duration.
    fn total_and_duration(&mut self, spec: &LoadSpec) -> (Option<u64>, Option<Duration>) {
        let flags = &self.profile.flags;
        let from_flag = flags.total.is_some();
        let mut total = flags.total.or(spec.total).unwrap_or(0);
        let signed_duration = flags.duration.or(spec.duration).unwrap_or_default();
        if self.is_first_on_connections && !from_flag && total == 0 && signed_duration.is_zero() {
            total = DEFAULT_TOTAL;
            if flags.duration.or(spec.duration).is_some() {
                let message = format!(
                    "a duration of 0 counts as unset, so the load has the default total of {total}; set a duration or a total"
                );
                let warning = self.problem(spec, "duration", flags.duration.is_some(), message);
                self.warnings.push(Warning::IgnoredKey(warning));
            }
        }
        // A negative duration counts as unset.
        let mut duration = Duration::try_from(signed_duration).unwrap_or_default();
        if total <= 0 && duration.is_zero() {
            let key = if from_flag || spec.total.is_some() || spec.duration.is_none() {
                "total"
            } else {
                "duration"
            };
            let seconds = signed_duration.as_secs();
            let message = format!("total requires > 0: {total} or duration > 0s: {seconds}");
            self.add_problem(spec, key, from_flag, message);
        }
        if self.is_first_on_connections && total > 0 && !duration.is_zero() {
            let message = format!(
                "both total:{total} and duration:{} are set, so the duration has no effect; remove one of them",
                duration.as_secs_f64()
            );
            let warning = self.problem(spec, "duration", flags.duration.is_some(), message);
            self.warnings.push(Warning::IgnoredKey(warning));
            duration = Duration::ZERO;
        }
        (
            u64::try_from(total).ok().filter(|total| *total > 0),
            Some(duration).filter(|duration| !duration.is_zero()),
        )
    }

    /// Resolves the number of connections or clients from a flag or the spec. As in kperf, zero in the first spec means
    /// one, but zero in a flag is an error.
    fn count(
        &mut self,
        spec: &LoadSpec,
        key: &str,
        flag: Option<CountOrAuto>,
        from_spec: Option<CountOrAuto>,
        max: u32,
    ) -> u32 {
        let [flag, from_spec] = [flag, from_spec].map(|count| count?.fixed());
        let value = match (flag, from_spec.unwrap_or(0)) {
            (Some(value), _) => value,
            (None, 0) if self.may_omit_keys(spec) => 1,
            (None, value) => value,
        };
        if value <= 0 {
            let message = format!("{key} requires > 0: {value}");
            self.add_problem(spec, key, flag.is_some(), message);
        }
        if value > max.into() {
            let message = format!("{key} must be at most {max}, but is {value}");
            self.add_problem(spec, key, flag.is_some(), message);
        }
        u32::try_from(value.max(0)).unwrap_or(u32::MAX).min(max)
    }

    fn add_key_problem(&mut self, spec: &LoadSpec, key: &str, message: String) {
        let problem = self.key_problem(spec, key, message);
        self.problems.push(problem);
    }

    fn add_problem(&mut self, spec: &LoadSpec, key: &str, from_flag: bool, message: String) {
        let problem = self.problem(spec, key, from_flag, message);
        self.problems.push(problem);
    }

    /// Creates a problem at the key of the spec, or at the flag of the same name.
    fn problem(&self, spec: &LoadSpec, key: &str, from_flag: bool, message: String) -> Problem {
        if from_flag {
            return Problem::without_file(&format!("--{key}"), message);
        }
        self.key_problem(spec, key, message)
    }

    fn key_problem(&self, spec: &LoadSpec, key: &str, message: String) -> Problem {
        self.profile
            .problem(&source_map::key_path(&spec.path, key), message)
    }
}
