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

mod audit_event_extraction;
mod line_parser;
mod line_reader;
mod namespace_mapping;
mod ordered_requests;
mod request_rewrite;
mod watch_lookahead;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use kperf_sdk::generator::prelude::*;
pub use line_parser::Record;
use namespace_mapping::NamespaceRenamer;
use ordered_requests::{Log, MAX_SHAPES, ReplayRules, TimedRequest};
pub use request_rewrite::PathInfo;
use request_rewrite::RequestShape;

/// Which requests to replay, and how.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("recognises" = [
    {"name": "Kubernetes audit log", "keys": ["auditID", "requestURI"], "file": "log"},
], "x-shares-schedule" = true))]
pub struct Config {
    /// The log file: `audit.k8s.io/v1` events, one per line, also in the export formats of cloud providers; or lines of
    /// the form `TIME METHOD PATH [SECONDS [BODY]]`. The file may be compressed with gzip.
    log: String,
    /// Replay speed relative to the recording: 2 sends the requests in half the time.
    #[serde(default = "default_speed")]
    #[schemars(range(min = 0.001, max = 1000.0))]
    speed: f64,
    /// Namespace renames, in which `*` matches any text: `{"team-*": "copy-of-team-*"}`.
    #[serde(default)]
    namespaces: BTreeMap<String, String>,
    /// Also replay writes, if the log contains their bodies (audit level `Request`).
    #[serde(default)]
    writes: bool,
    /// Impersonate the recorded user and groups of each request. Requires `--grant impersonate:users` and RBAC
    /// permission to impersonate them.
    #[serde(default)]
    impersonate: bool,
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

pub struct Replay {
    log: Log,
    /// True if the log was not fully read before the first request.
    is_streaming: bool,
    /// True if all remaining requests are scheduled after [`MAX_SCHEDULE_NS`].
    is_past_max_schedule: bool,
    speed: f64,
    templates: BTreeMap<RequestShape, TemplateId>,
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
        let rules = ReplayRules {
            log: config.log,
            rename: NamespaceRenamer::new(config.namespaces)?,
            writes: config.writes,
            impersonate: config.impersonate,
        };
        let (path, impersonates, writes) = (rules.log.clone(), rules.impersonate, rules.writes);
        // Without a run ID, the host is opening the plugin for validation before the run: summarise the log.
        let log = if context.label("run-id").is_none() {
            let log = Log::open_for_summary(rules)?;
            kperf_sdk::warn!("{}", log.summary());
            log
        } else {
            Log::open(rules)?
        };
        if log.is_empty() {
            return Err(Failure::invalid_config(
                "log",
                format!("no requests to replay: {}", log.summary()),
            ));
        }
        let shapes = log.shapes()?;
        let count = shapes.len();
        if count > MAX_SHAPES && impersonates {
            return Err(Failure::invalid_config(
                "impersonate",
                format!(
                    "{path} exceeds the limit of {MAX_SHAPES} distinct combinations of user and request type; replay a shorter part of the log, or disable `impersonate`"
                ),
            ));
        }
        let is_streaming = !log.is_fully_read();
        let fallbacks = if !impersonates && (is_streaming || count > MAX_SHAPES) {
            RequestShape::all_fallbacks(writes)
        } else {
            Vec::new()
        };
        let mut template_ids = BTreeMap::new();
        for shape in shapes.into_iter().take(MAX_SHAPES).chain(fallbacks) {
            let id = templates.add(template(&shape));
            template_ids.insert(shape, id);
        }
        let needs_resource_version = log.needs_resource_version();
        let fetch_template = (is_streaming || needs_resource_version).then(|| {
            let path = "/api/v1/namespaces?limit=1";
            let series = format!("LIST {path} (resource version for watches)");
            // Captures need JSON responses, whatever content type the load profile requests.
            let list = Template::get(series, path).header("accept", "application/json");
            templates.add(list.capture("/metadata/resourceVersion"))
        });
        let mut replay = Self {
            log,
            is_streaming,
            is_past_max_schedule: false,
            speed: config.speed,
            templates: template_ids,
            shard: context.shard.into(),
            shards: context.shards.max(1).into(),
            request_count: 0,
            last_scheduled_ns: 0,
            send_times_ns: VecDeque::new(),
            requests: VecDeque::new(),
            resource_version: ResourceVersionState {
                fetch_template,
                next_fetch_ns: 0,
                current: None,
            },
        };
        if needs_resource_version {
            replay.schedule_version_fetch(0);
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
            let exact = self.templates.get(&request.shape);
            let Some(&template) = exact.or_else(|| self.templates.get(&request.shape.fallback()))
            else {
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
    /// Reads until a request for this shard is queued. Returns false at the end of the log.
    fn queue_next(&mut self) -> Result<bool, Failure> {
        while !self.is_past_max_schedule
            && let Some(timed) = self.log.next()?
        {
            self.request_count += 1;
            if self.shard == 0
                && let Some(warning) = self.log.take_out_of_order_warning()
            {
                kperf_sdk::warn!("{warning}");
            }
            if self.request_count % self.shards != self.shard {
                continue;
            }
            let since_first_ns = timed.start_ns.saturating_sub(self.log.first_ns);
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
            kperf_sdk::warn!("{}", self.log.summary());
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

fn template(shape: &RequestShape) -> Template {
    let series = format!("{} {}", shape.verb, shape.path);
    let template = match shape.verb {
        // Only a default: each watch request sets its own duration.
        "WATCH" => Template::watch(series, &shape.path, Duration::from_secs(1)),
        _ => Template::new(series, shape.method, &shape.path),
    };
    let template = match shape.content_type {
        "" => template,
        content_type => template.header("content-type", content_type),
    };
    let Some(user) = &shape.user else {
        return template;
    };
    // The server adds `system:authenticated` automatically.
    let groups = user
        .groups
        .iter()
        .filter(|group| *group != "system:authenticated");
    groups.fold(
        template.header("impersonate-user", &user.name),
        |template, group| template.header("impersonate-group", group),
    )
}

kperf_sdk::export_generator!(Replay: ReactiveGenerator + ReplayGenerator, name = "replay");

#[cfg(test)]
mod tests;
