//! Opens generators in tests, decodes their requests and feeds them mock responses.

use std::time::Duration;

use serde_json::Value;

use crate::bindings::exports::kperf::workload::workflows;
use crate::bindings::kperf::workload::requests as wit;
use crate::failure::{Failure, Label, find_label};
use crate::generator::{
    Action, Generator, OpenContext, ReactiveGenerator, ReplayGenerator, Source, Template,
    TemplateId, WorkflowGenerator,
};

/// Returns a default context for tests: seed 1, shard 0 of 1, a deadline of one minute, and the label `run-id` =
/// `test-run`. Override fields as needed.
pub fn context() -> OpenContext {
    OpenContext {
        seed: 1,
        shard: 0,
        shards: 1,
        deadline_ms: 60_000,
        labels: vec![Label {
            key: "run-id".to_owned(),
            value: "test-run".to_owned(),
        }],
    }
}

/// Opens a generator with the default [`context`] and the given configuration, as the host would.
pub fn open<G: Generator>(config: serde_json::Value) -> Result<Opened<G>, Failure> {
    open_with(&context(), config)
}

/// Opens a generator with the given context and configuration, as the host would.
pub fn open_with<G: Generator>(
    context: &OpenContext,
    config: serde_json::Value,
) -> Result<Opened<G>, Failure> {
    let (source, templates) = Source::open(context, &config.to_string())?;
    Ok(Opened { templates, source })
}

/// A generator under test. Returned by [`open`] and [`open_with`].
pub struct Opened<G> {
    /// The templates that the generator declared.
    pub templates: Vec<Template>,
    source: Source<G>,
}

/// A request as the host would send it. Fields that the request does not set have the values of its template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The ID of the request's template.
    pub template: TemplateId,
    /// The name of the series.
    pub series: String,
    /// The HTTP method.
    pub method: String,
    /// The path and query.
    pub path: String,
    /// The body as text. Invalid UTF-8 is replaced with U+FFFD.
    pub body: String,
    /// The names and values of the per-request headers, excluding those of the template.
    pub headers: Vec<(String, String)>,
    /// The per-request deadline, if set.
    pub deadline: Option<Duration>,
    /// The per-request duration of a watch, if set.
    pub hold: Option<Duration>,
    /// The request's tag.
    pub tag: u64,
}

/// A mock response or failure, to pass to [`Opened::observe`] or [`Opened::advance`]. Created by [`Request::answered`] and
/// [`Request::failed`].
#[derive(Clone, Debug)]
pub struct Answer {
    tag: u64,
    template: TemplateId,
    status: u32,
    failure: &'static str,
    headers: Vec<(String, String)>,
    body: Value,
}

impl Request {
    /// Creates a mock response to this request with the given HTTP status.
    pub fn answered(&self, status: u32) -> Answer {
        Answer {
            status,
            ..self.failed("")
        }
    }

    /// Creates a mock failure of this request without a response. `class` is `timeout`, `connection`, `http2-protocol`
    /// or `unknown`.
    pub fn failed(&self, class: &'static str) -> Answer {
        Answer {
            tag: self.tag,
            template: self.template,
            status: 0,
            failure: class,
            headers: Vec::new(),
            body: Value::Null,
        }
    }
}

impl Answer {
    /// Adds a response header. `name` must be in lower case.
    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets the response body.
    #[must_use]
    pub fn body(mut self, body: Value) -> Self {
        self.body = body;
        self
    }

    /// Returns the error class that the host would report; empty for a success.
    fn error_class(&self, templates: &[Template]) -> &'static str {
        let template = templates.get(self.template.0 as usize);
        let expected = template.and_then(|template| find_label(&template.hints, "expect"));
        let is_expected = match expected {
            Some(list) => list.split(',').any(|text| text.parse() == Ok(self.status)),
            None => (200..300).contains(&self.status),
        };
        if self.failure.is_empty() && !is_expected {
            "http"
        } else {
            self.failure
        }
    }

    /// Returns the values that the host would capture from this response.
    fn captured(&self, templates: &[Template]) -> Vec<u8> {
        let template = templates.get(self.template.0 as usize);
        let selectors = template.map_or(&[][..], |template| &template.capture);
        if self.status == 0 || selectors.is_empty() {
            return Vec::new();
        }
        let value = |selector: &String| match selector.strip_prefix("header:") {
            None => self.body.pointer(selector).cloned(),
            Some(name) => {
                let header = self
                    .headers
                    .iter()
                    .find(|(header_name, _)| header_name == name);
                header.map(|(_, value)| Value::from(value.as_str()))
            }
        };
        let values: Vec<Value> = selectors
            .iter()
            .map(|selector| value(selector).unwrap_or_default())
            .collect();
        Value::from(values).to_string().into_bytes()
    }
}

impl<G: Generator> Opened<G> {
    /// Requests one batch of at most `limit` requests. Returns the requests, and `true` if the generator has finished.
    pub fn next(&self, limit: u32) -> Result<(Vec<Request>, bool), Failure> {
        let batch = self.source.next_batch(limit)?;
        Ok((self.decode(&batch)?, batch.done))
    }

    fn decode(&self, batch: &wit::Batch) -> Result<Vec<Request>, Failure> {
        let mut rest = batch.arena.as_slice();
        let mut take = |column: &[u32], index: usize| {
            let length = column.get(index).map_or(0, |&length| length as usize);
            let (part, tail) = rest.split_at_checked(length)?;
            rest = tail;
            Some(part)
        };
        let mut texts: Vec<&[u8]> = batch.extra.iter().map(|column| &column.text[..]).collect();
        let mut requests = Vec::new();
        for index in 0..batch.count as usize {
            let template = batch.template.get(index).copied().unwrap_or(0);
            let parts = (|| {
                let path = take(&batch.path_len, index)?;
                let body = take(&batch.body_len, index)?;
                Some((self.templates.get(template as usize)?, path, body))
            })();
            let Some((defaults, path, body)) = parts else {
                return Err(Failure::new(
                    "bad-batch",
                    format!(
                        "request {index} refers to an unknown template, or to bytes outside the batch"
                    ),
                ));
            };
            let or_template = |own: &[u8], fallback: &[u8]| {
                let bytes = if own.is_empty() { fallback } else { own };
                String::from_utf8_lossy(bytes).into_owned()
            };
            let (mut headers, mut deadline, mut hold) = (Vec::new(), None, None);
            for (column, text) in batch.extra.iter().zip(&mut texts) {
                let number = column.numbers.get(index).copied().unwrap_or(0);
                match column.name.strip_prefix("header:") {
                    _ if number == 0 => {}
                    None if column.name == "hold-ms" => hold = Some(Duration::from_millis(number)),
                    None => deadline = Some(Duration::from_millis(number)),
                    Some(name) => {
                        let (value, tail) = text.split_at((number as usize).min(text.len()));
                        *text = tail;
                        let value = String::from_utf8_lossy(value).into_owned();
                        headers.push((name.to_owned(), value));
                    }
                }
            }
            requests.push(Request {
                template: TemplateId(template),
                series: defaults.series.clone(),
                method: defaults.method.clone(),
                path: or_template(path, defaults.path.as_bytes()),
                body: or_template(body, &defaults.body),
                headers,
                deadline,
                hold,
                tag: batch.tag.get(index).copied().unwrap_or(0),
            });
        }
        if !rest.is_empty() {
            return Err(Failure::new(
                "bad-batch",
                format!(
                    "the batch has {} unused bytes after its last request",
                    rest.len()
                ),
            ));
        }
        Ok(requests)
    }
}

impl<G: ReactiveGenerator> Opened<G> {
    /// Passes outcomes to the generator: `opened.observe(&[requests[0].answered(201)])`. As in the host, the values
    /// that templates [capture](Template::capture) are extracted from the headers and bodies.
    pub fn observe(&self, responses: &[Answer]) -> Result<(), Failure> {
        let captured = |response: &Answer| response.captured(&self.templates);
        let captured: Vec<Vec<u8>> = responses.iter().map(captured).collect();
        let failures: Vec<&str> = responses
            .iter()
            .map(|response| response.error_class(&self.templates))
            .collect();
        let lengths = captured.iter().map(Vec::len);
        self.source.observe_outcomes(wit::Outcomes {
            count: u32::try_from(responses.len()).unwrap_or(u32::MAX),
            tag: responses.iter().map(|response| response.tag).collect(),
            template: responses
                .iter()
                .map(|response| response.template.0)
                .collect(),
            status: responses.iter().map(|response| response.status).collect(),
            service_ns: vec![1_000_000; responses.len()],
            size: Vec::new(),
            capture_len: lengths.map(|length| length as u32).collect(),
            arena: captured.concat(),
            extra: vec![wit::Column {
                name: "failure".to_owned(),
                numbers: failures.iter().map(|class| class.len() as u64).collect(),
                text: failures.concat().into_bytes(),
            }],
        })
    }
}

impl<G: ReplayGenerator> Opened<G> {
    /// Returns the send times of the next requests, at most `limit` of them.
    pub fn schedule(&self, limit: u32) -> Result<Vec<u64>, Failure> {
        self.source.next_arrivals(limit)
    }
}

impl<G: WorkflowGenerator> Opened<G> {
    /// Passes the outcome of a step to the generator. Returns its action, and the next step if there is one.
    pub fn advance(&self, response: &Answer) -> Result<(Action, Option<Request>), Failure> {
        let outcome = workflows::StepOutcome {
            tag: response.tag,
            template: response.template.0,
            status: response.status,
            error_class: response.error_class(&self.templates).to_owned(),
            service_ns: 1_000_000,
            size: 0,
            captured: response.captured(&self.templates),
        };
        let step = match self.source.advance_workflow(&outcome)? {
            workflows::Action::Send(step) => step,
            workflows::Action::Succeed => return Ok((Action::Succeed, None)),
            workflows::Action::Fail(reason) => return Ok((Action::Fail(reason), None)),
        };
        let action = match step.delay_us {
            0 => Action::Send,
            delay_us => Action::SendAfter(Duration::from_micros(delay_us)),
        };
        let request = self.decode(&step.request)?.pop().ok_or_else(|| {
            Failure::new(
                "bad-batch",
                "`advance` must add one request for the next step",
            )
        })?;
        Ok((action, Some(request)))
    }
}
