//! Sends requests and checks their responses. Each failure shows the request and the expected and actual response.

use std::{
    io::Read as _,
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail, ensure};
use kperf_control_plane::{Client, StreamingResponse};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::{cleanup::CleanupLog, namespace::Namespace, watch_stream::WatchStream};

const JSON: &str = "application/json";
/// Timeout for a response, or for an entire watch.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for work that the server does in the background.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(120);

/// A server under test.
pub(crate) struct Api {
    client: Client,
    /// Compacts old revisions immediately; `None` if the server only compacts on its own schedule.
    compact: Option<Box<dyn Fn() + Send + Sync>>,
    /// Whether controllers are running. They must initialise a namespace before pods are admitted to it.
    has_controllers: bool,
    cleanup_log: CleanupLog,
}

impl Api {
    pub(crate) fn new(client: Client, compact: Option<Box<dyn Fn() + Send + Sync>>) -> Self {
        Self {
            client,
            compact,
            has_controllers: false,
            cleanup_log: CleanupLog::default(),
        }
    }

    pub(crate) fn with_controllers(mut self, enabled: bool) -> Self {
        self.has_controllers = enabled;
        self
    }

    pub(crate) fn has_controllers(&self) -> bool {
        self.has_controllers
    }

    pub(crate) fn cleanup_log(&self) -> &CleanupLog {
        &self.cleanup_log
    }

    /// Creates a namespace for a case.
    pub(crate) fn namespace(&self, prefix: &str) -> anyhow::Result<Namespace<'_>> {
        self.labelled_namespace(prefix, &json!({}))
    }

    /// Creates a namespace with the given labels for a case.
    pub(crate) fn labelled_namespace(
        &self,
        prefix: &str,
        labels: &Value,
    ) -> anyhow::Result<Namespace<'_>> {
        let namespace = Namespace::create(self, prefix, labels)?;
        let service_account = namespace.core("serviceaccounts/default");
        let deadline = Instant::now() + BACKGROUND_TIMEOUT;
        while self.has_controllers && self.get(service_account.clone()).send()?.status != 200 {
            ensure!(
                Instant::now() < deadline,
                "timed out after {BACKGROUND_TIMEOUT:?} waiting for {service_account} to be created"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(namespace)
    }

    pub(crate) fn get(&self, path: impl Into<String>) -> RequestBuilder<'_> {
        self.request("GET", path.into())
    }

    pub(crate) fn post(&self, path: impl Into<String>, body: &Value) -> RequestBuilder<'_> {
        self.request("POST", path.into()).json(body)
    }

    pub(crate) fn put(&self, path: impl Into<String>, body: &Value) -> RequestBuilder<'_> {
        self.request("PUT", path.into()).json(body)
    }

    /// `kind` is `json`, `merge` or `strategic-merge`.
    pub(crate) fn patch(
        &self,
        kind: &str,
        path: impl Into<String>,
        body: &Value,
    ) -> RequestBuilder<'_> {
        self.request("PATCH", path.into())
            .json(body)
            .content_type(&format!("application/{kind}-patch+json"))
    }

    pub(crate) fn apply(
        &self,
        path: impl Into<String>,
        manager: &str,
        body: &Value,
    ) -> RequestBuilder<'_> {
        self.request("PATCH", path.into())
            .json(body)
            .content_type("application/apply-patch+yaml")
            .query("fieldManager", manager)
    }

    pub(crate) fn delete(&self, path: impl Into<String>) -> RequestBuilder<'_> {
        self.request("DELETE", path.into())
    }

    pub(crate) fn request(&self, method: &'static str, path: String) -> RequestBuilder<'_> {
        RequestBuilder {
            api: self,
            method,
            path,
            accept: JSON.to_owned(),
            content_type: None,
            accepts_gzip: false,
            body: None,
        }
    }

    pub(crate) fn can_compact(&self) -> bool {
        self.compact.is_some()
    }

    /// Compacts old revisions now, if the server supports compaction on demand.
    pub(crate) fn compact(&self) {
        if let Some(compact) = &self.compact {
            compact();
        }
    }

    /// Requests a compaction and polls until `is_compacted` returns true.
    pub(crate) fn wait_until_compacted(
        &self,
        mut is_compacted: impl FnMut() -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        self.compact();
        let deadline = Instant::now() + BACKGROUND_TIMEOUT;
        while !is_compacted()? {
            ensure!(
                Instant::now() < deadline,
                "timed out after {BACKGROUND_TIMEOUT:?} waiting for old revisions to be compacted"
            );
            std::thread::sleep(Duration::from_millis(500));
        }
        Ok(())
    }
}

pub(crate) struct RequestBuilder<'a> {
    api: &'a Api,
    method: &'static str,
    path: String,
    accept: String,
    content_type: Option<String>,
    accepts_gzip: bool,
    body: Option<Vec<u8>>,
}

impl<'a> RequestBuilder<'a> {
    pub(crate) fn query(mut self, key: &str, value: &str) -> Self {
        self.path
            .push(if self.path.contains('?') { '&' } else { '?' });
        self.path.push_str(key);
        self.path.push('=');
        self.path
            .extend(utf8_percent_encode(value, NON_ALPHANUMERIC));
        self
    }

    pub(crate) fn accept(mut self, accept: &str) -> Self {
        accept.clone_into(&mut self.accept);
        self
    }

    pub(crate) fn content_type(mut self, content_type: &str) -> Self {
        self.content_type = Some(content_type.to_owned());
        self
    }

    /// Accepts a gzip-compressed response. The body is not decompressed.
    pub(crate) fn accept_gzip(mut self) -> Self {
        self.accepts_gzip = true;
        self
    }

    pub(crate) fn json(self, body: &Value) -> Self {
        self.bytes(JSON, body.to_string().into_bytes())
    }

    pub(crate) fn bytes(mut self, content_type: &str, body: Vec<u8>) -> Self {
        self.body = Some(body);
        self.content_type(content_type)
    }

    fn open(&self) -> anyhow::Result<StreamingResponse> {
        let mut headers = vec![("accept", self.accept.as_str())];
        if let Some(content_type) = &self.content_type {
            headers.push(("content-type", content_type));
        }
        if self.accepts_gzip {
            headers.push(("accept-encoding", "gzip"));
        }
        self.api.client.open(
            self.method,
            &self.path,
            &headers,
            self.body.as_deref(),
            REQUEST_TIMEOUT,
        )
    }

    /// Formats the request for a failure message.
    fn describe(&self) -> String {
        let mut text = format!("{} {}", self.method, self.path);
        if self.accept != JSON {
            text.push_str(&format!("\n  accept {}", self.accept));
        }
        if let Some(content_type) = self
            .content_type
            .as_ref()
            .filter(|media_type| *media_type != JSON)
        {
            text.push_str(&format!("\n  content-type {content_type}"));
        }
        if self.accepts_gzip {
            text.push_str("\n  accept-encoding gzip");
        }
        if let Some(body) = &self.body {
            text.push_str(&format!(
                "\n  body {}",
                truncate(&String::from_utf8_lossy(body))
            ));
        }
        text
    }

    /// Sends the request and returns the response, whatever its status.
    pub(crate) fn send(self) -> anyhow::Result<Response> {
        let mut response = self.open()?;
        let mut body = Vec::new();
        response
            .body
            .read_to_end(&mut body)
            .with_context(|| format!("cannot read the response body of {}", self.describe()))?;
        Ok(Response {
            request: self.describe(),
            status: response.status,
            headers: response.headers,
            value: serde_json::from_slice(&body).unwrap_or_default(),
            body,
        })
    }

    /// Sends the request and checks the response's status code.
    pub(crate) fn expect_status(self, status: u16) -> anyhow::Result<Response> {
        let response = self.send()?;
        if response.status != status {
            return Err(response.mismatch(&format!("status {status}"), response.status));
        }
        Ok(response)
    }

    /// Sends the request and checks that the response is a failure `Status` with this code and reason.
    pub(crate) fn expect_error(self, code: u16, reason: &str) -> anyhow::Result<Response> {
        let response = self
            .expect_status(code)?
            .expect_field("/kind", "Status")?
            .expect_field("/apiVersion", "v1")?
            .expect_field("/status", "Failure")?
            .expect_field("/code", code)?;
        if reason.is_empty() {
            response.expect_absent("/reason")
        } else {
            response.expect_field("/reason", reason)
        }
    }

    /// Starts a watch and returns its event stream.
    pub(crate) fn watch(self) -> anyhow::Result<WatchStream> {
        let builder = self.query("watch", "true");
        let request = builder.describe();
        let response = builder.open()?;
        if response.status != 200 {
            let mut body = String::new();
            let mut response = response;
            response.body.read_to_string(&mut body)?;
            bail!(
                "{request}\n  expected a watch\n  got {}: {body}",
                response.status
            );
        }
        Ok(WatchStream::new(request, response.body))
    }
}

#[derive(Debug)]
pub(crate) struct Response {
    request: String,
    pub(crate) status: u16,
    headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
    /// The body parsed as JSON; null if the body is not JSON.
    pub(crate) value: Value,
}

impl Response {
    /// Builds the error for a response that does not match the expectation.
    pub(crate) fn mismatch(&self, expected: &str, actual: impl std::fmt::Display) -> anyhow::Error {
        anyhow::anyhow!(
            "{}\n  expected {expected}\n  got {actual}\n  in {} {}",
            self.request,
            self.status,
            self.body_excerpt()
        )
    }

    /// The body for a failure message. For an existing cluster only its size is shown, because it may contain secrets.
    fn body_excerpt(&self) -> String {
        if on_existing_cluster() {
            format!("{} bytes", self.body.len())
        } else {
            truncate(&self.text())
        }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The value at a JSON pointer; null if absent.
    pub(crate) fn at(&self, pointer: &str) -> &Value {
        self.value.pointer(pointer).unwrap_or(&Value::Null)
    }

    /// The string at a JSON pointer; fails if it is absent or empty.
    pub(crate) fn str(&self, pointer: &str) -> anyhow::Result<String> {
        match self.at(pointer).as_str() {
            Some(text) if !text.is_empty() => Ok(text.to_owned()),
            _ => Err(self.mismatch(
                &format!("a non-empty string at {pointer}"),
                self.at(pointer),
            )),
        }
    }

    /// `metadata.resourceVersion`.
    pub(crate) fn revision(&self) -> anyhow::Result<u64> {
        let text = self.str("/metadata/resourceVersion")?;
        text.parse()
            .map_err(|_| self.mismatch("a numeric resourceVersion", text))
    }

    /// Checks the value at a JSON pointer.
    pub(crate) fn expect_field(
        self,
        pointer: &str,
        expected: impl Into<Value>,
    ) -> anyhow::Result<Self> {
        let expected = expected.into();
        match self.value.pointer(pointer) {
            Some(actual) if *actual == expected => Ok(self),
            Some(actual) => Err(self.mismatch(&format!("{expected} at {pointer}"), actual)),
            None => Err(self.mismatch(&format!("{expected} at {pointer}"), "no value")),
        }
    }

    /// Checks that there is no value at a JSON pointer.
    pub(crate) fn expect_absent(self, pointer: &str) -> anyhow::Result<Self> {
        match self.value.pointer(pointer) {
            None => Ok(self),
            Some(actual) => Err(self.mismatch(&format!("no value at {pointer}"), actual)),
        }
    }

    /// Checks that there is a non-null value at a JSON pointer.
    pub(crate) fn expect_present(self, pointer: &str) -> anyhow::Result<Self> {
        match self.at(pointer) {
            Value::Null => Err(self.mismatch(&format!("a value at {pointer}"), "no value")),
            _ => Ok(self),
        }
    }

    /// Checks the message of a `Status`.
    pub(crate) fn expect_message(self, message: &str) -> anyhow::Result<Self> {
        self.expect_field("/message", message)
    }

    /// Checks that the message of a `Status` contains a substring.
    pub(crate) fn expect_message_contains(self, substring: &str) -> anyhow::Result<Self> {
        match self.at("/message").as_str() {
            Some(message) if message.contains(substring) => Ok(self),
            _ => Err(self.mismatch(
                &format!("{substring:?} in the message"),
                self.at("/message"),
            )),
        }
    }

    /// Checks the group, kind and name in the details of a `Status`. An empty group or name must be absent.
    pub(crate) fn expect_details(
        self,
        group: &str,
        kind: &str,
        name: &str,
    ) -> anyhow::Result<Self> {
        let mut response = self.expect_field("/details/kind", kind)?;
        for (pointer, value) in [("/details/group", group), ("/details/name", name)] {
            response = if value.is_empty() {
                response.expect_absent(pointer)?
            } else {
                response.expect_field(pointer, value)?
            };
        }
        Ok(response)
    }

    /// Checks the reason and field of each cause of a `Status`, in order.
    pub(crate) fn expect_causes(self, expected: &[(&str, &str)]) -> anyhow::Result<Self> {
        let string_field =
            |cause: &Value, key: &str| cause[key].as_str().unwrap_or_default().to_owned();
        let actual: Vec<(String, String)> = items(self.at("/details/causes"))
            .map(|cause| (string_field(cause, "reason"), string_field(cause, "field")))
            .collect();
        let same = actual.len() == expected.len()
            && actual
                .iter()
                .zip(expected)
                .all(|(actual, expected)| (actual.0.as_str(), actual.1.as_str()) == *expected);
        if same {
            Ok(self)
        } else {
            Err(self.mismatch(&format!("causes {expected:?}"), format!("{actual:?}")))
        }
    }

    /// Checks the names of a list's items, in order.
    pub(crate) fn expect_names(self, expected: &[&str]) -> anyhow::Result<Self> {
        let actual: Vec<&str> = items(self.at("/items"))
            .map(|item| item["metadata"]["name"].as_str().unwrap_or_default())
            .collect();
        if actual == expected {
            Ok(self)
        } else {
            let actual = format!("{actual:?}");
            Err(self.mismatch(&format!("the items {expected:?}"), actual))
        }
    }

    /// Checks a header's exact value, including media type parameters.
    pub(crate) fn expect_header(self, name: &str, expected: &str) -> anyhow::Result<Self> {
        let actual = self.headers.iter().find(|(key, _)| key == name);
        match actual.map(|(_, value)| value.as_str()) {
            Some(value) if value == expected => Ok(self),
            actual => {
                let actual = actual.unwrap_or("none").to_owned();
                Err(self.mismatch(&format!("header {name}: {expected}"), actual))
            }
        }
    }

    /// Checks the content encoding; `none` means uncompressed.
    pub(crate) fn expect_encoding(self, expected: &str) -> anyhow::Result<Self> {
        let header = self
            .headers
            .iter()
            .find(|(key, _)| key == "content-encoding");
        let matches = header.map_or("none", |(_, value)| value.as_str()) == expected;
        self.check(&format!("content-encoding {expected}"), matches)
    }

    /// Fails unless `condition` is true. `expected` describes the condition.
    pub(crate) fn check(self, expected: &str, condition: bool) -> anyhow::Result<Self> {
        if condition {
            Ok(self)
        } else {
            Err(self.mismatch(expected, "a different response"))
        }
    }
}

/// Iterates over the items of an array; empty for any other value.
pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(crate) fn configmap(name: &str, data: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data})
}

/// A pod that no scheduler handles, so that only its case modifies it.
pub(crate) fn unscheduled_pod(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {"schedulerName": "nobody", "containers": [{"name": "app", "image": "one"}]},
    })
}

/// A Deployment with zero replicas.
pub(crate) fn deployment(name: &str) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {
            "replicas": 0,
            "selector": {"matchLabels": {"app": name}},
            "template": {
                "metadata": {"labels": {"app": name}},
                "spec": {"containers": [{"name": "app", "image": "one"}]},
            },
        },
    })
}

/// Truncates text for a failure message.
fn truncate(text: &str) -> String {
    const MAX_CHARS: usize = 1500;
    let text = text.trim_end();
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

/// Whether the environment selects an existing cluster.
pub(crate) fn on_existing_cluster() -> bool {
    std::env::var_os(kperf_control_plane::KUBECONFIG_VARIABLE).is_some_and(|path| !path.is_empty())
}
