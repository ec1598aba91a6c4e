//! Sends the requests of a Kubernetes audit log, or of a plain trace, at the times when they were recorded.
//!
//! ```text
//! a line → Record → Request (what a server of today can answer) → in the order of their starts → sent at that time
//! ```
//!
//! The log is read while it is sent, so that its length does not matter. Kinds of requests must be declared before the
//! first request. Kinds that are not in the beginning of the log are therefore measured together, by verb, as
//! `GET /:other` and so on.
//!
//! Watches are held as long as in the log. If a recorded watch began at a known resource version, it begins at the
//! present one here, which a LIST of one namespace returns once a minute. Writes are left out unless the configuration
//! asks for them, and writes of secrets always. An update becomes a merge patch if its kind cannot be updated without the
//! present resource version. Each shard sends every n-th request.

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

/// Which requests to send again, and how.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("recognises" = [
    {"name": "Kubernetes audit log", "keys": ["auditID", "requestURI"], "file": "log"},
], "x-shares-schedule" = true))]
pub struct Config {
    /// The log: events of `audit.k8s.io/v1`, one on each line, also as cloud providers export them; or lines of
    /// `TIME METHOD PATH [SECONDS [BODY]]`. It may be compressed with gzip.
    log: String,
    /// Speed compared with the recording: 2 sends the requests in half the time.
    #[serde(default = "one")]
    #[schemars(range(min = 0.001, max = 1000.0))]
    speed: f64,
    /// New names for namespaces, in which `*` stands for any text: `{"team-*": "copy-of-team-*"}`.
    #[serde(default)]
    namespaces: BTreeMap<String, String>,
    /// Send writes, too, if the log has their bodies (level `Request`).
    #[serde(default)]
    writes: bool,
    /// Send each request in the name of its recorded user and groups. Needs `--grant impersonate:users`, and the right to
    /// impersonate them.
    #[serde(default)]
    impersonate: bool,
}

fn one() -> f64 {
    1.0
}

/// Time before the first recorded request, for asking for the present resource version.
const LEAD_NS: u64 = 100_000_000;
/// How long to use a resource version. Servers forget older changes after some minutes.
const REVISION_AGE_NS: u64 = 60_000_000_000;
/// Latest time of a request: the host takes no times above 2^53.
const LAST_NS: u64 = 100 * 24 * 3600 * 1_000_000_000;
/// Lines to read at once: few, because requests wait meanwhile.
const PORTION: u32 = 16;

pub struct Replay {
    log: Log,
    /// True if the log was longer than what was read before the first request.
    is_long: bool,
    /// True if all remaining requests are due after [`LAST_NS`].
    is_over: bool,
    speed: f64,
    templates: BTreeMap<Shape, TemplateId>,
    shard: u64,
    shards: u64,
    /// Number of requests so far, in all shards.
    count: u64,
    last_ns: u64,
    /// Times and requests that the host has not taken yet.
    times_ns: VecDeque<u64>,
    requests: VecDeque<Due>,
    revision: Revision,
}

enum Due {
    Request(Box<Timed>),
    Revision(TemplateId),
}

struct Revision {
    /// Template of the request for the resource version; `None` if no watch needs one.
    ask: Option<TemplateId>,
    /// When to ask for the resource version again.
    next_ns: u64,
    /// The resource version: `None` before the first answer, empty if the server does not say it.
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
        // Without a run's id, the host opens the plugin to look at it before the run: say what is in the log.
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
                format!("there is nothing to send: {}", log.summary()),
            ));
        }
        let shapes = log.shapes()?;
        let count = shapes.len();
        if count > MAX_SHAPES && is_by_user {
            return Err(Failure::invalid_config(
                "impersonate",
                format!(
                    "{path} has more than {MAX_SHAPES} kinds of requests by user, the most that can be sent: send a shorter part of it"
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
            // Values are captured from JSON, whatever format the load asks for.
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
                // Wait for the answer with the resource version.
                self.requests.push_front(Due::Request(timed));
                break;
            }
            let Timed {
                hold_ns, request, ..
            } = *timed;
            let known = self.templates.get(&request.shape);
            let Some(&template) = known.or_else(|| self.templates.get(&request.shape.other()))
            else {
                return Err("the log has changed while it was read".into());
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
                        "the server does not say its resource version: watches begin with the objects that are there"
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
    /// Reads on until there is a request for this shard; false at the end.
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
                    "requests that are due after 100 days are left out: the log has a wrong time, or `speed` is too low"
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
        // Only at the end of the log is it known what was left out.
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
        // Just a default, because each watch is held for a time of its own.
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
    // The server adds `system:authenticated` by itself.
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
