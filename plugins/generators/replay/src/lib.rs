//! Replays the requests of a Kubernetes audit log, or of a plain trace, with their recorded timing.
//!
//! ```text
//! line → Record → Request (adapted to the target server) → sorted by start time → sent at that time
//! ```
//!
//! The log is streamed during the replay, so its length does not matter. Request templates must be declared before the
//! first request. Kinds of requests that do not occur near the start of the log are therefore measured together, by
//! verb, as `GET /:other` and so on.
//!
//! Watches stay open for as long as they did in the log. A recorded watch that started from a specific resource version
//! starts from the current one, which is fetched once a minute by listing one namespace. Writes are skipped unless the
//! configuration enables them, and writes of secrets are always skipped. An update becomes a merge patch if its kind
//! cannot be updated without the current resource version. Each shard sends every n-th request.
//!
//! For `kperf-host top`, the plugin sends nothing and summarises the log's traffic instead.

mod audit_event_extraction;
mod byte_search;
mod cost_table;
mod duplicate_events;
mod file_types;
mod json_scanner;
mod line_parser;
mod line_reader;
mod namespace_mapping;
mod ordered_requests;
mod replay_rules;
mod request_rewrite;
mod template_table;
mod traffic_analysis;
mod user_scaling;
mod user_selection;
mod watch_lookahead;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use kperf_sdk::generator::prelude::*;
pub use line_parser::Record;
use namespace_mapping::NamespaceRenamer;
use ordered_requests::{Log, TimedRequest};
use replay_rules::ReplayRules;
pub use request_rewrite::PathInfo;
use template_table::TemplateTable;
use user_scaling::Scaler;
use user_selection::UserSelection;

/// Which requests to replay, and how.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("x-file-types" = file_types::declarations(), "x-shares-schedule" = true))]
#[schemars(extend("x-predictable" = true, "x-text-files" = true))]
pub struct Config {
    /// The log file: `audit.k8s.io/v1` events, one per line, also in the export formats of cloud providers; or lines of
    /// the form `TIME METHOD PATH [SECONDS [BODY]]`. The file may be compressed with gzip.
    log: String,
    /// Replay speed relative to the recording: 2 sends the requests in half the time.
    #[serde(default = "default_speed")]
    #[schemars(range(min = 0.001, max = 1000.0))]
    speed: f64,
    /// Namespace renames, in which `*` matches any text: `{"team-*": "copy-of-team-*"}`. A narrower pattern
    /// takes precedence over one that includes it.
    #[serde(default)]
    namespaces: BTreeMap<String, String>,
    /// Also replay writes, if the log contains their bodies (audit level `Request`).
    #[serde(default)]
    writes: bool,
    /// Impersonate the recorded user and groups of each request. Requires `--grant impersonate:users` and RBAC
    /// permission to impersonate them.
    #[serde(default)]
    impersonate: bool,
    /// Replay only the requests of these users. `*` matches any text.
    #[serde(default)]
    only_users: Vec<String>,
    /// Skip the requests of these users. `*` matches any text.
    #[serde(default)]
    exclude_users: Vec<String>,
    /// Factors from 0.01 to 1000 for the number of requests of some users: `{"system:node:*": 3}`. Other users are
    /// replayed as recorded.
    #[serde(default)]
    scale_users: BTreeMap<String, f64>,
}

impl Config {
    fn rules(&self) -> Result<ReplayRules, Failure> {
        let users = UserSelection {
            only: self.only_users.clone(),
            excluded: self.exclude_users.clone(),
            factors: self.scale_users.clone(),
        };
        if let Some(message) = users.invalid_factor() {
            return Err(Failure::invalid_config("scale_users", message));
        }
        Ok(ReplayRules {
            log: self.log.clone(),
            rename: NamespaceRenamer::new(self.namespaces.clone())?,
            writes: self.writes,
            impersonate: self.impersonate,
            users,
        })
    }
}

fn default_speed() -> f64 {
    1.0
}

/// Delay before the first recorded request, which leaves time to fetch the current resource version.
const START_DELAY_NS: u64 = 100_000_000;
/// How long a fetched resource version is used. Servers compact older changes after a few minutes.
const RESOURCE_VERSION_TTL_NS: u64 = 60_000_000_000;
/// The latest time at which a request can be scheduled: the host rejects times above 2^53.
const MAX_SCHEDULE_NS: u64 = 100 * 24 * 3600 * 1_000_000_000;
/// Maximum number of requests read per call. It is small because reading delays pending requests.
const MAX_REQUESTS_PER_CALL: u32 = 16;
/// The label with which the host requests a summary of the traffic. Its value is the number of rows per ranking. The
/// summary is the body of the only template.
const TRAFFIC_SUMMARY: &str = "traffic-summary";

#[derive(Default)]
pub struct Replay {
    /// `None` if the plugin was opened for a traffic summary.
    log: Option<Log>,
    scaler: Scaler,
    /// True if the log was not fully read before the first request.
    is_streaming: bool,
    /// True if all remaining requests are scheduled after [`MAX_SCHEDULE_NS`].
    is_past_max_schedule: bool,
    speed: f64,
    templates: TemplateTable,
    shard: u64,
    shards: u64,
    /// Number of requests read so far, across all shards.
    request_count: u64,
    last_scheduled_ns: u64,
    /// Send times and requests that the host has not fetched yet.
    send_times_ns: VecDeque<u64>,
    requests: VecDeque<PendingRequest>,
    resource_version: ResourceVersionState,
}

enum PendingRequest {
    Recorded(Box<TimedRequest>),
    FetchResourceVersion(TemplateId),
}

#[derive(Default)]
struct ResourceVersionState {
    /// Template of the request that fetches the resource version; `None` if no watch needs one.
    fetch_template: Option<TemplateId>,
    /// When to fetch the resource version again.
    next_fetch_ns: u64,
    /// The resource version: `None` before the first response, and empty if the server did not return one.
    current: Option<String>,
}

impl Generator for Replay {
    type Config = Config;

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let rules = config.rules()?;
        if let Some(limit) = context.label(TRAFFIC_SUMMARY) {
            return Self::summarise_traffic(&rules, limit, templates);
        }
        let mut warnings = Vec::new();
        // Without a run ID, the host is opening the plugin for validation before the run: summarise the log.
        let log = if context.label("run-id").is_none() {
            warnings = rules.check_renames()?;
            warnings.extend(traffic_analysis::check_selection(&rules)?);
            let log = Log::open_for_summary(rules)?;
            kperf_sdk::warn!("{}", log.summary());
            log
        } else {
            Log::open(rules)?
        };
        if log.is_empty() {
            return Err(Failure::invalid_config(
                "log",
                format!(
                    "no requests to replay: {}{}",
                    log.summary(),
                    log.encoding_hint()
                ),
            ));
        }
        let template_table = TemplateTable::declare(&log, &warnings, templates)?;
        let is_streaming = !log.is_fully_read();
        let needs_resource_version = log.needs_resource_version();
        let fetch_template = (is_streaming || needs_resource_version).then(|| {
            let path = "/api/v1/namespaces?limit=1";
            let series = format!("LIST {path} (resource version for watches)");
            // Captures need JSON responses, whatever content type the load profile requests.
            let list = Template::get(series, path).header("accept", "application/json");
            templates.add(list.capture("/metadata/resourceVersion"))
        });
        let mut replay = Self {
            log: Some(log),
            is_streaming,
            speed: config.speed,
            templates: template_table,
            shard: context.shard.into(),
            shards: context.shards.max(1).into(),
            resource_version: ResourceVersionState {
                fetch_template,
                next_fetch_ns: 0,
                current: None,
            },
            ..Self::default()
        };
        if needs_resource_version {
            replay.schedule_version_fetch(0);
        }
        // A shard may have no request, but the count covers all shards.
        if !config.scale_users.is_empty() && !replay.queue_next()? && replay.request_count == 0 {
            let message = format!(
                "scaling leaves no requests of {} to replay; use a larger factor",
                config.log
            );
            return Err(Failure::invalid_config("scale_users", message));
        }
        Ok(replay)
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        for _ in 0..MAX_REQUESTS_PER_CALL {
            if !batch.has_room() {
                break;
            }
            if self.requests.is_empty() && !self.queue_next()? {
                batch.finish();
                break;
            }
            let Some(pending) = self.requests.pop_front() else {
                break;
            };
            let timed = match pending {
                PendingRequest::Recorded(timed) => timed,
                PendingRequest::FetchResourceVersion(fetch_template) => {
                    batch.request(fetch_template);
                    continue;
                }
            };
            let needs_resource_version = timed.request.needs_resource_version;
            if needs_resource_version && self.resource_version.current.is_none() {
                // Wait for the response that contains the resource version.
                self.requests.push_front(PendingRequest::Recorded(timed));
                break;
            }
            let TimedRequest {
                hold_ns, request, ..
            } = *timed;
            let Some(template) = self.templates.find(&request) else {
                return Err("the audit log changed while it was being read; replay a copy of the log instead".into());
            };
            let mut builder = batch.request(template).path(&request.uri);
            if let Some(version) = self
                .resource_version
                .current
                .as_deref()
                .filter(|version| needs_resource_version && !version.is_empty())
            {
                let separator = if request.uri.contains('?') { "&" } else { "?" };
                builder = builder.path((separator, "resourceVersion=", version));
            }
            if !request.body.is_empty() {
                builder = builder.body(&request.body);
            }
            if request.shape.verb == "WATCH" {
                builder.hold(Duration::from_nanos((hold_ns as f64 / self.speed) as u64));
            }
        }
        Ok(())
    }
}

impl ReactiveGenerator for Replay {
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
        let version_outcomes = outcomes
            .iter()
            .filter(|outcome| Some(outcome.template) == self.resource_version.fetch_template);
        for outcome in version_outcomes {
            match outcome.value(0).as_str() {
                Some(version) => self.resource_version.current = Some(version.to_owned()),
                None if self.resource_version.current.is_none() => {
                    kperf_sdk::warn!(
                        "the server did not return a resource version, so each replayed watch first receives an event for every existing object"
                    );
                    self.resource_version.current = Some(String::new());
                }
                None => {}
            }
        }
        Ok(())
    }
}

impl ReplayGenerator for Replay {
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, Failure> {
        while self.send_times_ns.is_empty() && self.queue_next()? {}
        let count = self.send_times_ns.len().min(limit as usize);
        Ok(self.send_times_ns.drain(..count).collect())
    }
}

impl Replay {
    fn summarise_traffic(
        rules: &ReplayRules,
        limit: &str,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let limit = limit.parse().unwrap_or(usize::MAX);
        let summary = traffic_analysis::summarise(rules, limit)?;
        templates.add(Template::get(TRAFFIC_SUMMARY, "/").body(summary.to_string()));
        Ok(Self::default())
    }

    /// Reads until a request for this shard is queued. Returns false at the end of the log.
    fn queue_next(&mut self) -> Result<bool, Failure> {
        let Some(log) = &mut self.log else {
            return Ok(false);
        };
        while !self.is_past_max_schedule
            && let Some(timed) = self.scaler.next(log)?
        {
            self.request_count += 1;
            if self.shard == 0
                && let Some(warning) = log.take_out_of_order_warning()
            {
                kperf_sdk::warn!("{warning}");
            }
            if self.request_count % self.shards != self.shard {
                continue;
            }
            let since_first_ns = timed.start_ns.saturating_sub(log.first_ns);
            let scheduled_ns =
                START_DELAY_NS.saturating_add((since_first_ns as f64 / self.speed) as u64);
            if scheduled_ns > MAX_SCHEDULE_NS {
                kperf_sdk::warn!(
                    "skipping requests scheduled more than 100 days ahead: check the audit log's timestamps and the `speed` option"
                );
                self.is_past_max_schedule = true;
                break;
            }
            self.last_scheduled_ns = self.last_scheduled_ns.max(scheduled_ns);
            if timed.request.needs_resource_version
                && self.last_scheduled_ns >= self.resource_version.next_fetch_ns
            {
                self.schedule_version_fetch(self.last_scheduled_ns);
            }
            self.send_times_ns.push_back(self.last_scheduled_ns);
            self.requests
                .push_back(PendingRequest::Recorded(Box::new(timed)));
            return Ok(true);
        }
        // The skipped requests are only known once the whole log has been read.
        if std::mem::take(&mut self.is_streaming) && self.shard == 0 {
            kperf_sdk::warn!("{}", log.summary());
        }
        Ok(false)
    }

    fn schedule_version_fetch(&mut self, scheduled_ns: u64) {
        let Some(fetch_template) = self.resource_version.fetch_template else {
            return;
        };
        self.send_times_ns.push_back(scheduled_ns);
        self.requests
            .push_back(PendingRequest::FetchResourceVersion(fetch_template));
        self.resource_version.next_fetch_ns = scheduled_ns + RESOURCE_VERSION_TTL_NS;
    }
}

kperf_sdk::export_generator!(Replay: ReactiveGenerator + ReplayGenerator, name = "replay");

#[cfg(test)]
mod tests;
