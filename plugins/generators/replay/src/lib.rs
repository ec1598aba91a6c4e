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

mod lines;
mod log;
mod record;
mod rename;
mod request;
mod watches;
mod wrapped;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use kperf_sdk::generator::prelude::*;
use log::{Log, MAX_SHAPES, Rules, Timed};
pub use record::Record;
use rename::Rename;
pub use request::Place;
use request::Shape;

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
    #[serde(default = "one")]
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

fn one() -> f64 {
    1.0
}

/// Delay before the first recorded request, which leaves time to fetch the current resource version.
const LEAD_NS: u64 = 100_000_000;
/// How long a fetched resource version is used. Servers compact older changes after a few minutes.
const REVISION_AGE_NS: u64 = 60_000_000_000;
/// The latest time at which a request can be scheduled: the host rejects times above 2^53.
const LAST_NS: u64 = 100 * 24 * 3600 * 1_000_000_000;
/// Maximum number of requests read per call. It is small because reading delays pending requests.
const PORTION: u32 = 16;

pub struct Replay {
    log: Log,
    /// True if the log was not fully read before the first request.
    is_long: bool,
    /// True if all remaining requests are scheduled after [`MAX_SCHEDULE_NS`].
    is_over: bool,
    speed: f64,
    templates: BTreeMap<Shape, TemplateId>,
    shard: u64,
    shards: u64,
    /// Number of requests read so far, across all shards.
    count: u64,
    last_ns: u64,
    /// Send times and requests that the host has not fetched yet.
    times_ns: VecDeque<u64>,
    requests: VecDeque<Due>,
    revision: Revision,
}

enum Due {
    Request(Box<Timed>),
    Revision(TemplateId),
}

struct Revision {
    /// Template of the request that fetches the resource version; `None` if no watch needs one.
    ask: Option<TemplateId>,
    /// When to fetch the resource version again.
    next_ns: u64,
    /// The resource version: `None` before the first response, and empty if the server did not return one.
    known: Option<String>,
}

impl Generator for Replay {
    type Config = Config;

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let rules = Rules {
            log: config.log,
            rename: Rename::new(config.namespaces)?,
            writes: config.writes,
            impersonate: config.impersonate,
        };
        let (path, is_by_user, writes) = (rules.log.clone(), rules.impersonate, rules.writes);
        // Without a run ID, the host is opening the plugin for validation before the run: summarise the log.
        let log = if context.label("run-id").is_none() {
            let log = Log::look(rules)?;
            kperf_sdk::warn!("{}", log.summary());
            log
        } else {
            Log::open(rules)?
        };
        if log.is_empty() {
            return Err(Failure::invalid_config(
                "log",
                format!("nothing to send: {}", log.summary()),
            ));
        }
        let shapes = log.shapes()?;
        let count = shapes.len();
        if count > MAX_SHAPES && is_by_user {
            return Err(Failure::invalid_config(
                "impersonate",
                format!(
                    "{path} exceeds the limit of {MAX_SHAPES} distinct combinations of user and request kind; replay a shorter part of it"
                ),
            ));
        }
        let is_long = !log.is_read();
        let others = if !is_by_user && (is_long || count > MAX_SHAPES) {
            Shape::others(writes)
        } else {
            Vec::new()
        };
        let mut known = BTreeMap::new();
        for shape in shapes.into_iter().take(MAX_SHAPES).chain(others) {
            let id = templates.add(template(&shape));
            known.insert(shape, id);
        }
        let wants_revision = log.wants_revision();
        let ask = (is_long || wants_revision).then(|| {
            let path = "/api/v1/namespaces?limit=1";
            let series = format!("LIST {path} (resource version for watches)");
            // Captures need JSON responses, whatever content type the load profile requests.
            let ask = Template::get(series, path).header("accept", "application/json");
            templates.add(ask.capture("/metadata/resourceVersion"))
        });
        let mut replay = Self {
            log,
            is_long,
            is_over: false,
            speed: config.speed,
            templates: known,
            shard: context.shard.into(),
            shards: context.shards.max(1).into(),
            count: 0,
            last_ns: 0,
            times_ns: VecDeque::new(),
            requests: VecDeque::new(),
            revision: Revision {
                ask,
                next_ns: 0,
                known: None,
            },
        };
        if wants_revision {
            replay.ask_for_revision(0);
        }
        Ok(replay)
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        for _ in 0..PORTION {
            if !batch.has_room() {
                break;
            }
            if self.requests.is_empty() && !self.read()? {
                batch.finish();
                break;
            }
            let Some(due) = self.requests.pop_front() else {
                break;
            };
            let timed = match due {
                Due::Request(timed) => timed,
                Due::Revision(ask) => {
                    batch.request(ask);
                    continue;
                }
            };
            let wants_revision = timed.request.wants_revision;
            if wants_revision && self.revision.known.is_none() {
                // Wait for the response that contains the resource version.
                self.requests.push_front(Due::Request(timed));
                break;
            }
            let Timed {
                hold_ns, request, ..
            } = *timed;
            let known = self.templates.get(&request.shape);
            let Some(&template) = known.or_else(|| self.templates.get(&request.shape.other()))
            else {
                return Err("the log changed while it was being read".into());
            };
            let mut made = batch.request(template).path(&request.uri);
            if let Some(revision) = self
                .revision
                .known
                .as_deref()
                .filter(|known| wants_revision && !known.is_empty())
            {
                let before = if request.uri.contains('?') { "&" } else { "?" };
                made = made.path((before, "resourceVersion=", revision));
            }
            if !request.body.is_empty() {
                made = made.body(&request.body);
            }
            if request.shape.verb == "WATCH" {
                made.hold(Duration::from_nanos((hold_ns as f64 / self.speed) as u64));
            }
        }
        Ok(())
    }
}

impl ReactiveGenerator for Replay {
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
        let asked = outcomes
            .iter()
            .filter(|outcome| Some(outcome.template) == self.revision.ask);
        for outcome in asked {
            match outcome.value(0).as_str() {
                Some(revision) => self.revision.known = Some(revision.to_owned()),
                None if self.revision.known.is_none() => {
                    kperf_sdk::warn!(
                        "the server did not return a resource version, so watches start with the existing objects"
                    );
                    self.revision.known = Some(String::new());
                }
                None => {}
            }
        }
        Ok(())
    }
}

impl ReplayGenerator for Replay {
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, Failure> {
        while self.times_ns.is_empty() && self.read()? {}
        let portion = self.times_ns.len().min(limit as usize);
        Ok(self.times_ns.drain(..portion).collect())
    }
}

impl Replay {
    /// Reads until a request for this shard is queued. Returns false at the end of the log.
    fn read(&mut self) -> Result<bool, Failure> {
        while !self.is_over
            && let Some(timed) = self.log.next()?
        {
            self.count += 1;
            if self.shard == 0
                && let Some(disorder) = self.log.new_disorder()
            {
                kperf_sdk::warn!("{disorder}");
            }
            if self.count % self.shards != self.shard {
                continue;
            }
            let since_first_ns = timed.start_ns.saturating_sub(self.log.first_ns);
            let due_ns = LEAD_NS.saturating_add((since_first_ns as f64 / self.speed) as u64);
            if due_ns > LAST_NS {
                kperf_sdk::warn!(
                    "skipping requests scheduled more than 100 days ahead: the log has an invalid timestamp, or `speed` is too low"
                );
                self.is_over = true;
                break;
            }
            self.last_ns = self.last_ns.max(due_ns);
            if timed.request.wants_revision && self.last_ns >= self.revision.next_ns {
                self.ask_for_revision(self.last_ns);
            }
            self.times_ns.push_back(self.last_ns);
            self.requests.push_back(Due::Request(Box::new(timed)));
            return Ok(true);
        }
        // The skipped requests are only known once the whole log has been read.
        if std::mem::take(&mut self.is_long) && self.shard == 0 {
            kperf_sdk::warn!("{}", self.log.summary());
        }
        Ok(false)
    }

    fn ask_for_revision(&mut self, at_ns: u64) {
        let Some(ask) = self.revision.ask else {
            return;
        };
        self.times_ns.push_back(at_ns);
        self.requests.push_back(Due::Revision(ask));
        self.revision.next_ns = at_ns + REVISION_AGE_NS;
    }
}

fn template(shape: &Shape) -> Template {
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
