//! The requests in the simulator's audit log.

use std::{
    fs::File,
    io::{BufRead as _, BufReader},
    mem,
    path::Path,
    time::SystemTime,
};

use serde_json::Value;

use super::input_files::MEASURED_PREFIX;

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) verb: String,
    pub(super) resource: String,
    pub(super) name: String,
    pub(super) uri: String,
    pub(super) body: Value,
    pub(super) succeeded: bool,
    pub(super) user_agent: String,
    pub(super) impersonated_user: String,
    pub(super) received: SystemTime,
    /// False for the requests of the test itself.
    pub(super) is_from_run: bool,
}

impl Request {
    fn from_event(event: &Value) -> Self {
        let text = |pointer| event.pointer(pointer).and_then(Value::as_str);
        let owned = |pointer| text(pointer).unwrap_or_default().to_owned();
        let name = text("/requestObject/metadata/name").or(text("/objectRef/name"));
        Self {
            verb: owned("/verb"),
            resource: owned("/objectRef/resource"),
            name: name.unwrap_or_default().to_owned(),
            uri: owned("/requestURI"),
            body: event["requestObject"].clone(),
            succeeded: event["responseStatus"]["code"].as_u64() < Some(300),
            user_agent: owned("/userAgent"),
            impersonated_user: owned("/impersonatedUser/username"),
            received: humantime::parse_rfc3339(&owned("/requestReceivedTimestamp")).unwrap(),
            is_from_run: !owned("/userAgent").starts_with("ureq"),
        }
    }

    /// Whether the request belongs to the measured work or to its warm-up.
    pub(super) fn is_workload(&self) -> bool {
        match (self.verb.as_str(), self.resource.as_str()) {
            ("create", "gadgets") => self.name.starts_with(MEASURED_PREFIX),
            // The load of `bench list_configmaps`.
            ("list", "configmaps") => self.uri.contains("timeout=1m0s"),
            _ => false,
        }
    }

    pub(super) fn is_deletion(&self) -> bool {
        self.verb.starts_with("delete")
    }

    pub(super) fn is_write(&self) -> bool {
        !matches!(self.verb.as_str(), "get" | "list" | "watch") && !self.uri.contains("dryRun=All")
    }
}

pub(super) struct AuditLog {
    file: BufReader<File>,
    /// The simulator may be in the middle of writing a line.
    partial_line: String,
    requests: Vec<Request>,
}

impl AuditLog {
    pub(super) fn open(path: &Path) -> Self {
        Self {
            file: BufReader::new(File::open(path).unwrap()),
            partial_line: String::new(),
            requests: Vec::new(),
        }
    }

    /// Returns all requests so far.
    pub(super) fn read(&mut self) -> &[Request] {
        while self.file.read_line(&mut self.partial_line).unwrap() > 0
            && self.partial_line.ends_with('\n')
        {
            let event = serde_json::from_str(&mem::take(&mut self.partial_line)).unwrap();
            self.requests.push(Request::from_event(&event));
        }
        &self.requests
    }
}
