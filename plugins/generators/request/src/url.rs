//! Compiles the path and query of a request.

use kperf_sdk::generator::prelude::*;
use kperf_variables::{into_parsed, is_typed_parameter, written_text};

use crate::{config::invalid, encoding::Encoding, pattern::Pattern, scope::Scope};

/// The HTTP client accepts 64 KiB. The remainder is for variables.
const MAX_URL_BYTES: usize = 32 << 10;

/// Builds a URL from left to right.
pub(crate) struct Url<'a> {
    scope: &'a Scope,
    pattern: Pattern,
    /// The URL with placeholders, for the default name of the series.
    display: String,
    has_query: bool,
}

impl<'a> Url<'a> {
    pub(crate) fn new(scope: &'a Scope) -> Self {
        Self {
            scope,
            pattern: Pattern::default(),
            display: String::new(),
            has_query: false,
        }
    }

    /// Parses a path with an optional query, as the user wrote it.
    pub(crate) fn parse(text: &str, scope: &'a Scope) -> Result<Self, String> {
        let Some(text) = text.strip_prefix('/') else {
            return Err(
                "must start with `/`, as in `/api/v1/pods`; the server is that of the kubeconfig"
                    .into(),
            );
        };
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        let mut url = Self::new(scope);
        for segment in path.split('/') {
            url.push("/", segment, Encoding::Url, Encoding::PathSegment)?;
        }
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let separator = url.next_query_separator();
            url.push(
                separator,
                parameter,
                Encoding::Url,
                Encoding::QueryComponent,
            )?;
        }
        Ok(url)
    }

    /// Appends a name, which may contain variables, to the path.
    pub(crate) fn push_name(&mut self, name: &str) -> Result<(), String> {
        let is_plain = !name.contains('$');
        if name.contains('/') || is_plain && !Encoding::PathSegment.accepts(name.as_bytes()) {
            return Err(Encoding::PathSegment.requirement().to_owned());
        }
        self.push("/", name, Encoding::QueryComponent, Encoding::PathSegment)
    }

    pub(crate) fn push_parameter(&mut self, name: &str, value: &str) -> Result<(), String> {
        let separator = self.next_query_separator();
        let encoding = Encoding::QueryComponent;
        self.push(separator, &name.replace('$', "$$"), encoding, encoding)?;
        // A variable keeps the text that the user wrote, such as `1e3`, but a typed parameter needs the parsed value.
        let parsed = self
            .scope
            .single_reference(value)
            .and_then(|reference| self.scope.variable(reference.name))
            .filter(|variable| is_typed_parameter(name) && written_text(variable).is_some())
            .map(|variable| into_parsed(variable.clone()).to_string());
        let value = parsed.as_deref().unwrap_or(value);
        // `1e3` is parsed as `1000.0`, but the numeric parameters are integers.
        let integer = value
            .strip_suffix(".0")
            .filter(|digits| is_typed_parameter(name) && digits.parse::<u64>().is_ok());
        self.push("=", integer.unwrap_or(value), encoding, encoding)
    }

    /// Returns `?` on the first call, and `&` afterwards.
    fn next_query_separator(&mut self) -> &'static str {
        if std::mem::replace(&mut self.has_query, true) {
            "&"
        } else {
            "?"
        }
    }

    /// `literal` encodes the text that the user wrote, and `value` encodes the values of variables.
    fn push(
        &mut self,
        separator: &str,
        text: &str,
        literal: Encoding,
        value: Encoding,
    ) -> Result<(), String> {
        self.pattern.push_str(separator);
        self.pattern
            .push_pieces(&self.scope.resolve(text, None)?, literal, value)?;
        self.display.push_str(separator);
        self.display.push_str(&self.scope.with_placeholders(text));
        Ok(())
    }

    /// Returns the URL, and its text with placeholders.
    pub(crate) fn finish(mut self) -> Result<(Pattern, String), Failure> {
        if self.pattern.constant_len() > MAX_URL_BYTES {
            return Err(invalid(
                "path",
                "the path and query exceed the limit of 32 KiB",
            ));
        }
        self.pattern.fix_padding();
        Ok((self.pattern, self.display))
    }
}
