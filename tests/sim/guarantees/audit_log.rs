//! The requests in the simulator's audit log.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{BufRead as _, BufReader},
    path::Path,
    time::{Duration, SystemTime},
};

use serde_json::Value;

use super::scenario::Trigger;

/// The HTTP client of the test and its operator.
const TEST_USER_AGENT: &str = "ureq/";

#[derive(Debug)]
pub(super) struct Request {
    verb: String,
    /// Such as `gadgets` or `gadgets/status`.
    resource: String,
    /// The run label of the object, or else the latest run.
    run_id: Option<String>,
    pub(super) succeeded: bool,
    pub(super) received: SystemTime,
    pub(super) duration: Duration,
}

impl Request {
    pub(super) fn completed(&self) -> SystemTime {
        self.received + self.duration
    }
}

pub(super) struct AuditLog {
    file: BufReader<File>,
    /// The simulator may be in the middle of writing a line.
    partial_line: String,
    requests: Vec<Request>,
    /// The run labels of the created objects, in order of appearance.
    pub(super) run_ids: Vec<String>,
    /// Restricts [`Self::requests`] to one run of an experiment.
    pub(super) selected_run: Option<String>,
    created_objects: BTreeSet<String>,
    /// The URIs of the run's writes to objects that it did not create.
    pub(super) writes_to_existing_objects: Vec<String>,
}

impl AuditLog {
    /// Skips the requests that the log already has.
    pub(super) fn follow(path: &Path) -> Self {
        let mut log = Self {
            file: BufReader::new(File::open(path).unwrap()),
            partial_line: String::new(),
            requests: Vec::new(),
            run_ids: Vec::new(),
            selected_run: None,
            created_objects: BTreeSet::new(),
            writes_to_existing_objects: Vec::new(),
        };
        log.read_new_requests();
        log.requests.clear();
        log
    }

    pub(super) fn read_new_requests(&mut self) {
        while self.file.read_line(&mut self.partial_line).unwrap() > 0
            && self.partial_line.ends_with('\n')
        {
            let event: Value =
                serde_json::from_str(&std::mem::take(&mut self.partial_line)).unwrap();
            self.track_writes(&event);
            let text = |pointer: &str| text_at(&event, pointer);
            let time = |pointer: &str| humantime::parse_rfc3339(text(pointer)).unwrap();
            let received = time("/requestReceivedTimestamp");
            let resource = format!(
                "{}/{}",
                text("/objectRef/resource"),
                text("/objectRef/subresource")
            );
            let label = event["requestObject"]["metadata"]["labels"]["kperf-host.io/run"]
                .as_str()
                .map(str::to_owned);
            if let Some(run) = &label
                && !self.run_ids.contains(run)
            {
                self.run_ids.push(run.clone());
            }
            self.requests.push(Request {
                run_id: label.or_else(|| self.run_ids.last().cloned()),
                verb: text("/verb").to_owned(),
                resource: resource.trim_end_matches('/').to_owned(),
                succeeded: event["responseStatus"]["code"].as_u64() < Some(300),
                received,
                duration: time("/stageTimestamp")
                    .duration_since(received)
                    .unwrap_or_default(),
            });
        }
    }

    fn track_writes(&mut self, event: &Value) {
        let text = |pointer: &str| text_at(event, pointer);
        let uri = text("/requestURI");
        // The operator changes existing objects on purpose.
        if text("/userAgent").starts_with(TEST_USER_AGENT) || uri.contains("dryRun=") {
            return;
        }
        let object = |name: &str| match text("/objectRef/resource") {
            "namespaces" => format!("namespaces/{name}"),
            resource => format!("{resource}/{}/{name}", text("/objectRef/namespace")),
        };
        let target = object(text("/objectRef/name"));
        match (text("/verb"), event["responseStatus"]["code"].as_u64()) {
            // A server-side apply creates an object with a patch.
            ("create" | "patch", Some(201)) => {
                let name = text("/requestObject/metadata/name");
                self.created_objects.insert(object(name));
            }
            ("update" | "patch" | "delete", Some(200..300))
                if !self.created_objects.contains(&target) =>
            {
                self.writes_to_existing_objects.push(uri.to_owned());
            }
            _ => {}
        }
    }

    pub(super) fn requests(&self, verb: &str, resource: &str) -> impl Iterator<Item = &Request> {
        self.requests
            .iter()
            .filter(move |request| request.verb == verb && request.resource == resource)
            .filter(|request| self.selected_run.is_none() || request.run_id == self.selected_run)
    }

    pub(super) fn successes(&self, verb: &str, resource: &str) -> usize {
        self.requests(verb, resource)
            .filter(|request| request.succeeded)
            .count()
    }

    pub(super) fn has_reached(&self, trigger: Trigger) -> bool {
        match trigger {
            Trigger::FirstWrite => !self.run_ids.is_empty(),
            Trigger::Elapsed(delay) => self.requests.iter().any(|request| {
                request.run_id.is_some() && request.received + delay <= SystemTime::now()
            }),
            Trigger::Gadget(count) => self.requests("create", "gadgets").count() >= count,
            Trigger::FirstDeletion => self
                .requests
                .iter()
                .any(|request| request.verb.starts_with("delete")),
        }
    }
}

fn text_at<'a>(event: &'a Value, pointer: &str) -> &'a str {
    event
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or_default()
}
