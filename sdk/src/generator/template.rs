//! Request templates, which describe the shapes of a generator's requests. A generator declares them once, in `open`.

use std::time::Duration;

use super::{Template, TemplateId};
use crate::failure::{Failure, Label};

/// Maximum number of templates that a generator may declare.
const MAX_TEMPLATES: usize = 12_500;

/// The request templates of a generator. [`add`](Templates::add) returns the ID that requests refer to.
#[derive(Debug, Default)]
pub struct Templates(Vec<Template>);

impl Templates {
    /// Declares a template and returns its ID. A generator must declare between 1 and 12,500 templates.
    pub fn add(&mut self, template: Template) -> TemplateId {
        let index = u32::try_from(self.0.len()).unwrap_or(u32::MAX);
        self.0.push(template);
        TemplateId(index)
    }

    pub(crate) fn into_wit(self) -> Result<Vec<Template>, Failure> {
        match self.0.len() {
            1..=MAX_TEMPLATES => Ok(self.0),
            n => Err(Failure::new(
                "bad-templates",
                format!(
                    "a generator must declare 1 to {MAX_TEMPLATES} request templates in `open`, but this one declared {n}"
                ),
            )),
        }
    }
}

impl Template {
    /// Creates a template for requests with the given method. Their measurements are reported under the name `series`.
    ///
    /// `path` is the default for requests that do not set their own. It is percent-encoded, relative to the root of the
    /// API server, and includes the query. Keep the cardinality of series names low by masking variable parts, as in
    /// `GET /api/v1/pods/:name`.
    pub fn new(
        series: impl Into<String>,
        method: impl Into<String>,
        path: impl Into<String>,
    ) -> Self {
        Self {
            series: series.into(),
            method: method.into(),
            path: path.into(),
            headers: Vec::new(),
            body: Vec::new(),
            kind: String::new(),
            capture: Vec::new(),
            hints: Vec::new(),
        }
    }

    /// Creates a template for `GET` requests.
    pub fn get(series: impl Into<String>, path: impl Into<String>) -> Self {
        Self::new(series, "GET", path)
    }

    /// Creates a template for streaming lists (WatchList). A request succeeds when it receives the bookmark that ends
    /// the initial events.
    pub fn watch_list(series: impl Into<String>, path: impl Into<String>) -> Self {
        let mut template = Self::get(series, path);
        "watch-list".clone_into(&mut template.kind);
        template
    }

    /// Creates a template for watches that stay open for `hold` and are then cancelled, which counts as a success.
    pub fn watch(series: impl Into<String>, path: impl Into<String>, hold: Duration) -> Self {
        let mut template = Self::get(series, path);
        "watch".clone_into(&mut template.kind);
        template.hint("hold-ms", hold.as_millis().to_string())
    }

    /// Adds a header to all requests that use this template.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push(Label {
            key: name.into(),
            value: value.into(),
        });
        self
    }

    /// Sets the body of requests that do not set their own.
    #[must_use]
    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self
    }

    /// Captures a value from each response, including error responses, and returns it in the
    /// [`Outcome`](super::Outcome).
    ///
    /// `selector` is a JSON pointer (RFC 6901) into the body, such as `/metadata/continue`, or a header name with a
    /// prefix, such as `header:retry-after`.
    #[must_use]
    pub fn capture(mut self, selector: impl Into<String>) -> Self {
        self.capture.push(selector.into());
        self
    }

    /// Makes exactly these HTTP statuses successes, instead of all 2xx statuses. The report counts them by status.
    #[must_use]
    pub fn expect(self, statuses: impl IntoIterator<Item = u16>) -> Self {
        let statuses = statuses.into_iter().map(|status| status.to_string());
        self.hint("expect", statuses.collect::<Vec<_>>().join(","))
    }

    /// Makes the requests steps of the workflow `name`; see [`WorkflowGenerator`](super::WorkflowGenerator).
    #[must_use]
    pub fn workflow(self, name: impl Into<String>) -> Self {
        self.hint("workflow", name)
    }

    /// Adds a hint for the host. The host ignores unknown hints.
    #[must_use]
    pub fn hint(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.hints.push(Label {
            key: name.into(),
            value: value.into(),
        });
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_ids_are_sequential_and_empty_template_list_is_rejected() {
        let mut templates = Templates::default();
        assert_eq!(templates.add(Template::get("a", "/a")).index(), 0);
        let watch = Template::watch("b", "/b", Duration::from_secs(2));
        assert_eq!(templates.add(watch).index(), 1);
        let templates = templates.into_wit().unwrap();
        assert_eq!(templates[1].kind, "watch");
        assert_eq!(templates[1].hints[0].value, "2000");
        let failure = Templates::default().into_wit().unwrap_err();
        assert_eq!(failure.code, "bad-templates");
    }
}
