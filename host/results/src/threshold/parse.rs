//! Parses threshold expressions. Errors give the position of the problem and the expected input.

use std::time::Duration;

use kperf_formats::go_duration;
use thiserror::Error;

use super::{
    API_SLOS_PRESET, LatencyKind, Operator, Options, Selector, Statistic, Subject, ThresholdSpec,
    Unit,
};

#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("invalid threshold `{expression}` at character {column}: {message}")]
pub struct ParseError {
    pub expression: String,
    /// 1-based position of the problem, in characters.
    pub column: usize,
    /// The problem and the expected input.
    pub message: String,
}

const MAX_BYTES: usize = 4096;

const STATISTICS: &str = "p50 (or any other percentile), min, max, mean, count or `missing`";

const OVER: &str = "over";
const ABORT: &str = "abort";
const IN: &str = "in";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    Required,
    /// The operator and the limit may be omitted; every value then passes.
    Optional,
    /// The expression is a column of a table.
    Absent,
}

pub(super) fn parse_expression(
    expression: &str,
    limit: Limit,
) -> Result<ThresholdSpec, ParseError> {
    let mut parser = Parser {
        text: expression,
        position: 0,
    };
    if expression.len() > MAX_BYTES {
        return Err(parser.error(
            0,
            format!("the expression exceeds the limit of {MAX_BYTES} bytes"),
        ));
    }
    let mut spec = if limit != Limit::Absent && parser.keyword(API_SLOS_PRESET) {
        ThresholdSpec::api_slos(expression)
    } else {
        parser.comparison(limit).map_err(suggest_preset)?
    };
    parser.skip_spaces();
    let options_start = parser.position;
    // The keys of a file append their options to an expression, so the load may precede or follow the options.
    spec.load = parser.load()?;
    if limit == Limit::Absent && !parser.rest().trim().is_empty() {
        let expected = "a column has no limit and no options, as in `response p99`";
        return Err(parser.unexpected(parser.position, expected));
    }
    spec.options = parser.options()?;
    if spec.load.is_none() {
        spec.load = parser.load()?;
    }
    parser.end()?;
    let problem = spec.options_problem().or(spec.load_problem());
    problem.map_or(
        Ok(spec),
        |problem| Err(parser.error(options_start, problem)),
    )
}

fn suggest_preset(mut error: ParseError) -> ParseError {
    let first_word = error
        .expression
        .split_whitespace()
        .next()
        .unwrap_or_default()
        .to_lowercase();
    if first_word.trim_end_matches('s').ends_with("slo") {
        error.message = format!(
            "{}; did you mean the preset `{API_SLOS_PRESET}`?",
            error.message
        );
    }
    error
}

/// The input, and the current position in bytes.
struct Parser<'a> {
    text: &'a str,
    position: usize,
}

impl<'a> Parser<'a> {
    fn rest(&self) -> &'a str {
        self.text.get(self.position..).unwrap_or_default()
    }

    fn skip_spaces(&mut self) {
        self.take_while(char::is_whitespace);
    }

    fn take_while(&mut self, predicate: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let end = rest.find(|c| !predicate(c)).unwrap_or(rest.len());
        let (taken, _) = rest.split_at(end);
        self.position += end;
        taken
    }

    fn take(&mut self, expected: &str) -> bool {
        let found = self.rest().starts_with(expected);
        if found {
            self.position += expected.len();
        }
        found
    }

    fn error(&self, position: usize, message: impl Into<String>) -> ParseError {
        let before = self.text.get(..position).unwrap_or_default();
        ParseError {
            expression: self.text.chars().take(200).collect(),
            column: before.chars().count() + 1,
            message: message.into(),
        }
    }

    /// An error that quotes the token at `position`, followed by `expected`.
    fn unexpected(&self, position: usize, expected: &str) -> ParseError {
        let rest = self.text.get(position..).unwrap_or_default().trim_start();
        let word: String = rest
            .chars()
            .take_while(|c| !c.is_whitespace())
            .take(40)
            .collect();
        match &*word {
            "" => self.error(position, format!("unexpected end of input; {expected}")),
            _ => self.error(
                position,
                format!("unexpected `{word}`; {expected}{}", k6_hint(&word)),
            ),
        }
    }

    fn word(&mut self) -> &'a str {
        self.take_while(is_word_char)
    }

    /// Consumes the next word if it is `expected`.
    fn keyword(&mut self, expected: &str) -> bool {
        let start = self.position;
        self.skip_spaces();
        let found = self.word() == expected;
        if !found {
            self.position = start;
        }
        found
    }

    fn comparison(&mut self, limit: Limit) -> Result<ThresholdSpec, ParseError> {
        let subject = self.subject()?;
        let statistic = self.statistic(&subject)?;
        let has_no_limit =
            limit == Limit::Absent || limit == Limit::Optional && self.rest().trim().is_empty();
        let (operator, (limit, unit)) = if has_no_limit {
            (Operator::AtMost, (f64::INFINITY, Unit::Plain))
        } else {
            (self.operator()?, self.limit(&subject, statistic)?)
        };
        Ok(ThresholdSpec {
            expression: self.text.to_owned(),
            subject,
            statistic,
            operator,
            limit,
            unit,
            options: Options::default(),
            load: None,
            is_preset: false,
            location: None,
            column: None,
        })
    }

    fn load(&mut self) -> Result<Option<String>, ParseError> {
        if !self.keyword(IN) {
            return Ok(None);
        }
        self.skip_spaces();
        if !self.rest().starts_with('"') {
            return Err(self.unexpected(
                self.position,
                "expected the name of a load in double quotes",
            ));
        }
        self.quoted().map(Some)
    }

    fn options(&mut self) -> Result<Options, ParseError> {
        let mut options = Options::default();
        if self.keyword(OVER) {
            options.window = Some(self.duration()?);
        }
        if self.keyword(ABORT) {
            let delay = self.keyword("after").then(|| self.duration()).transpose()?;
            options.abort_after = Some(delay.unwrap_or_default());
        }
        Ok(options)
    }

    fn end(&mut self) -> Result<(), ParseError> {
        self.skip_spaces();
        if self.rest().is_empty() {
            return Ok(());
        }
        let expected = "expected the end of the expression, or options in this order: `over 30s abort after 1m`";
        Err(self.unexpected(self.position, expected))
    }

    fn duration(&mut self) -> Result<Duration, ParseError> {
        self.skip_spaces();
        let start = self.position;
        let ns = go_duration::parse(self.word()).ok();
        let ns = ns
            .and_then(|ns| u64::try_from(ns).ok())
            .filter(|ns| *ns > 0);
        ns.map(Duration::from_nanos)
            .ok_or_else(|| self.unexpected(start, "expected a duration above 0, such as 30s or 5m"))
    }

    fn subject(&mut self) -> Result<Subject, ParseError> {
        self.skip_spaces();
        let start = self.position;
        let quoted = self.rest().starts_with('"');
        let name = if quoted {
            self.quoted()?
        } else {
            self.word().to_owned()
        };
        if name.is_empty() {
            let expected = "expected a metric: response, service, errors, the name of a distribution, metric or counter, or a \
                       quoted request type (series name)";
            return Err(self.unexpected(start, expected));
        }
        let labels = self.labels()?;
        // Without quotes, `response`, `service` and `errors` are keywords for all requests, not names.
        if !quoted {
            let all_requests = Selector {
                name: None,
                labels: labels.clone(),
            };
            if let Some(subject) = series_subject(&name, all_requests) {
                return Ok(subject);
            }
        }
        let selector = Selector {
            name: Some(name),
            labels,
        };
        let after_name = self.position;
        self.skip_spaces();
        let word = self.word();
        if let Some(subject) = series_subject(word, selector.clone()) {
            return Ok(subject);
        }
        self.position = after_name;
        Ok(Subject::Named(selector))
    }

    /// Parses a quoted string. `\"` and `\\` are escapes for a quotation mark and a backslash.
    fn quoted(&mut self) -> Result<String, ParseError> {
        let start = self.position;
        let mut text = String::new();
        let mut escaped = false;
        for (offset, c) in self.rest().char_indices().skip(1) {
            match c {
                _ if escaped => {
                    text.push(c);
                    escaped = false;
                }
                '\\' => escaped = true,
                '"' => {
                    self.position = start + offset + 1;
                    return Ok(text);
                }
                c => text.push(c),
            }
        }
        Err(self.error(
            start,
            "unterminated string; expected a closing quotation mark",
        ))
    }

    fn labels(&mut self) -> Result<Vec<(String, String)>, ParseError> {
        let mut labels = Vec::new();
        if !self.take("{") {
            return Ok(labels);
        }
        loop {
            self.skip_spaces();
            if self.take("}") {
                return Ok(labels);
            }
            let start = self.position;
            let key = self.word().to_owned();
            self.skip_spaces();
            if key.is_empty() || !self.take("=") {
                return Err(self.unexpected(start, "expected a label: {key=\"value\", …}"));
            }
            self.skip_spaces();
            if !self.rest().starts_with('"') {
                let expected = format!("expected a quoted value for `{key}`");
                return Err(self.unexpected(self.position, &expected));
            }
            labels.push((key, self.quoted()?));
            self.skip_spaces();
            if !self.take(",") && !self.rest().starts_with('}') {
                return Err(self.unexpected(self.position, "expected `,` or `}`"));
            }
        }
    }

    fn statistic(&mut self, subject: &Subject) -> Result<Statistic, ParseError> {
        self.skip_spaces();
        let start = self.position;
        let is_load = self.rest().starts_with("in ");
        let word = if is_load { "" } else { self.word() };
        let statistic = match word {
            "" => Some(Statistic::Value),
            "min" => Some(Statistic::Min),
            "max" => Some(Statistic::Max),
            "mean" => Some(Statistic::Mean),
            "count" => Some(Statistic::Count),
            "missing" => Some(Statistic::Missing),
            "ratio" => Some(Statistic::Ratio),
            "rate" if subject.has_component_prefix() => Some(Statistic::Rate),
            _ => quantile(word),
        };
        let allowed = match subject {
            Subject::Latency(..) => "p50 (or any other percentile), min, max, mean or count",
            Subject::Errors(_) => "ratio or count",
            Subject::Named(_) if subject.has_component_prefix() => {
                "a statistic such as max or mean"
            }
            Subject::Named(_) => STATISTICS,
        };
        let valid = statistic.filter(|statistic| match (subject, statistic) {
            (Subject::Errors(_), statistic) => {
                matches!(statistic, Statistic::Ratio | Statistic::Count)
            }
            (_, Statistic::Ratio)
            | (Subject::Latency(..), Statistic::Missing | Statistic::Value) => false,
            _ => true,
        });
        valid.ok_or_else(|| self.unexpected(start, &format!("expected {allowed}")))
    }

    fn operator(&mut self) -> Result<Operator, ParseError> {
        self.skip_spaces();
        let start = self.position;
        let symbol = self.take_while(|c| matches!(c, '<' | '>' | '=' | '!' | '≤' | '≥'));
        match symbol {
            "<=" => Ok(Operator::AtMost),
            "<" => Ok(Operator::Below),
            ">=" => Ok(Operator::AtLeast),
            ">" => Ok(Operator::Above),
            "==" => Ok(Operator::Equal),
            _ => Err(self.unexpected(start, "expected a comparison operator: <=, <, >=, > or ==")),
        }
    }

    fn limit(
        &mut self,
        subject: &Subject,
        statistic: Statistic,
    ) -> Result<(f64, Unit), ParseError> {
        self.skip_spaces();
        let start = self.position;
        let digits = self.take_while(|c| c.is_ascii_digit() || c == '.');
        let Some(number) = digits
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
        else {
            let expected = "expected a number, for example 5s, 0.1% or 950";
            return Err(self.unexpected(start, expected));
        };
        self.skip_spaces();
        let unit_start = self.position;
        let mut unit = self.take_while(|c| !c.is_whitespace());
        if [OVER, ABORT, IN].contains(&unit) {
            (unit, self.position) = ("", unit_start);
        }
        let component_metric = subject.component_metric(self.text);
        let is_cores = component_metric.is_some_and(|metric| metric.unit() == Some("cores"))
            && statistic != Statistic::Value
            || matches!(subject, Subject::Named(selector) if selector.name.as_deref().is_some_and(Unit::is_server_cores));
        // Divide by a power of ten, so that `100ms` is exactly equal to a measured 100 000 000 ns.
        let (limit, unit) = match (unit, go_duration::unit_ns(unit)) {
            ("m", _) if is_cores => (number / 1e3, Unit::Cores),
            (_, Some(ns @ ..1_000_000_000)) => (number / (1e9 / ns as f64), Unit::Seconds),
            (_, Some(ns)) => (number * (ns as f64 / 1e9), Unit::Seconds),
            ("", _) => (number, Unit::Plain),
            ("%", _) => (number / 100.0, Unit::Ratio),
            ("KiB" | "Ki", _) => (number * 1024.0, Unit::Bytes),
            ("MiB" | "Mi", _) => (number * 1_048_576.0, Unit::Bytes),
            ("GiB" | "Gi", _) => (number * 1_073_741_824.0, Unit::Bytes),
            _ if let Ok(ns) = go_duration::parse(&format!("{digits}{unit}")) => {
                (ns as f64 / 1e9, Unit::Seconds)
            }
            _ => {
                let message = format!(
                    "unknown unit `{unit}`; expected ns, us, ms, s, m, h, %, KiB, MiB, GiB or no unit"
                );
                return Err(self.error(unit_start, message));
            }
        };
        if !subject.has_component_prefix() {
            self.check_unit(statistic, unit, unit_start)?;
        }
        Ok((limit, unit))
    }

    fn check_unit(
        &self,
        statistic: Statistic,
        unit: Unit,
        position: usize,
    ) -> Result<(), ParseError> {
        let message = match (statistic, unit) {
            (Statistic::Max, Unit::Bytes) => {
                r#"a latency threshold requires a time unit; for peak memory, write `server_memory{when="max"}`"#
            }
            (
                Statistic::Quantile(_) | Statistic::Min | Statistic::Max | Statistic::Mean,
                Unit::Plain | Unit::Ratio | Unit::Bytes,
            ) => "a latency threshold requires a time unit: ns, us, ms, s, m or h",
            (Statistic::Count | Statistic::Missing, Unit::Seconds | Unit::Ratio | Unit::Bytes) => {
                "a count must be a number without a unit"
            }
            (Statistic::Ratio, Unit::Seconds | Unit::Bytes) => {
                "a ratio must be a percentage or a number without a unit"
            }
            _ => return Ok(()),
        };
        Err(self.error(position, message))
    }
}

/// Writes `text` as a quoted string of an expression.
pub(crate) fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Translates a statistic in k6's syntax. Empty for any other token.
fn k6_hint(token: &str) -> &'static str {
    let statistic = token.split(['<', '>', '=']).next().unwrap_or_default();
    match statistic {
        "rate" => {
            "; write an error rate as `errors ratio < 1%`, failed checks as `workflow_error_ratio < 1%`, and throughput as `request_throughput > 100`"
        }
        "abortOnFail" => "; write `abortOnFail` as in `errors ratio < 1% abort`",
        "avg" => "; write the average as in `response mean < 200ms`",
        "med" | "median" => "; write the median as in `response p50 < 200ms`",
        _ if statistic.starts_with("p(") || statistic.starts_with('(') => {
            "; write a percentile as in `response p95 < 500ms`"
        }
        _ => "",
    }
}

fn series_subject(word: &str, selector: Selector) -> Option<Subject> {
    match word {
        "response" => Some(Subject::Latency(selector, LatencyKind::Response)),
        "service" => Some(Subject::Latency(selector, LatencyKind::Service)),
        "errors" => Some(Subject::Errors(selector)),
        _ => None,
    }
}

fn is_word_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | '/' | ':')
}

/// Parses a quantile: `p99.9` is 0.999.
fn quantile(word: &str) -> Option<Statistic> {
    let digits = word.strip_prefix('p')?;
    if !digits.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let percent: f64 = digits.parse().ok()?;
    (0.0..=100.0)
        .contains(&percent)
        .then_some(Statistic::Quantile(percent / 100.0))
}
