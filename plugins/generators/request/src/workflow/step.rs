//! Compiles one request of a workflow, with its captures, checks and retries.
//!
//! A selector says what to capture from a response: a JSON pointer, `""` for the whole body, or `header:NAME`. The slot
//! of a captured variable is its index among the captured variables of the workflow.

use std::{ops::RangeInclusive, time::Duration};

use kperf_formats::{go_duration, json_pointer};
use kperf_sdk::generator::prelude::*;

use crate::{
    check::Check,
    config::{RetryConfig, StepConfig, invalid, nest},
    headers::is_header_name,
    json_slices::children,
    pattern::Pattern,
    request::Request,
    scope::Scope,
    statuses,
};

/// The host's limit per template.
const MAX_CAPTURES: usize = 16;
const MAX_PAUSE: Duration = Duration::from_secs(3600);

pub(super) struct Step {
    /// The name without that of the workflow.
    pub(super) name: String,
    pub(super) request: Request,
    /// The slot of each value that the template captures.
    pub(super) slots: Vec<usize>,
    pub(super) checks: Vec<Check>,
    pub(super) retry: Option<Retry>,
    /// The index of `Retry-After` among the captured values.
    retry_after: Option<usize>,
    /// The pause before the following step.
    pub(super) think: Duration,
}

pub(super) struct Retry {
    statuses: Vec<RangeInclusive<u16>>,
    pub(super) on_check: bool,
    /// The index of the step at which to resume.
    pub(super) from: usize,
    pub(super) max: u32,
    pub(super) delay: Duration,
}

impl Step {
    /// Adds the step's name and captured variables to `scope`. The key of a failure is relative to the step.
    pub(super) fn compile(
        workflow: &str,
        config: &StepConfig,
        earlier: &[Step],
        scope: &mut Scope,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let mut selectors = parse_selectors(config)?;
        let retry_after = capture_retry_after(config, &mut selectors);
        let mut name = String::new();
        let request =
            Request::compile(&config.request, Some(&config.set), scope, |mut template| {
                name.clone_from(&template.series);
                template.series = format!("{workflow}/{name}");
                // Pointers cannot be looked up in the other formats that a profile's `contentType` can select.
                let reads_body = selectors
                    .iter()
                    .any(|selector| !selector.starts_with("header:"));
                if reads_body && !template.headers.iter().any(|header| header.key == "accept") {
                    template = template.header("accept", "application/json");
                }
                template.capture = selectors;
                templates.add(template.workflow(workflow))
            })?;
        let is_duplicate = scope.steps.insert(name.clone(), earlier.len()).is_some();
        if is_duplicate && config.request.name.is_some() {
            return Err(invalid(
                "name",
                format!("an earlier step is also named `{name}`"),
            ));
        }
        // Record the path of the created object, so that an update of it in a later step keeps the run label.
        let (creation, step) = (request.creation.as_ref(), earlier.len());
        if let Some(path) = creation.and_then(|creation| creation.object_path()) {
            scope.created.insert(path, step);
        }
        let mut slots = Vec::new();
        for (variable, selector) in &config.capture {
            let manifest = request.object.clone().filter(|_| selector.is_empty());
            let slot = scope.capture(variable, selector, manifest);
            slots.push(slot.map_err(|message| invalid(&format!("capture.{variable}"), message))?);
        }
        for (&slot, selector) in slots.iter().zip(config.capture.values()) {
            if let Some(creation) = creation.filter(|_| selector == "/metadata/name") {
                let path = creation.path_of(&Pattern::captured_key(slot));
                scope.created.insert_confirmed(path, step);
            }
        }
        let mut checks = Vec::new();
        for (variable, check) in &config.check {
            let compiled = Check::compile(variable, check, scope);
            checks
                .extend(compiled.map_err(|failure| nest(&format!("check.{variable}"), &failure))?);
        }
        let retry = config.retry.as_ref().map(|retry| {
            Retry::compile(retry, &name, earlier, scope, !checks.is_empty())
                .map_err(|failure| nest("retry", &failure))
        });
        Ok(Self {
            retry: retry.transpose()?,
            retry_after,
            name,
            request,
            slots,
            checks,
            think: Duration::ZERO,
        })
    }

    /// Returns the response's `Retry-After` delay, up to the longest pause. As in client-go, a date is ignored.
    pub(super) fn retry_after(&self, captured: &[u8]) -> Option<Duration> {
        let value = str::from_utf8(children(captured).nth(self.retry_after?)?).ok()?;
        let seconds = value.trim_matches(['"', ' ']).parse().ok()?;
        Some(Duration::from_secs(seconds).min(MAX_PAUSE))
    }
}

/// Captures `Retry-After` if the step retries a 429 or 5xx. Returns the index of the selector.
/// The header is not captured if the step already has `MAX_CAPTURES` selectors.
fn capture_retry_after(config: &StepConfig, selectors: &mut Vec<String>) -> Option<usize> {
    const SELECTOR: &str = "header:retry-after";
    let is_needed = statuses::items("on", &config.retry.as_ref()?.on)
        .ok()?
        .into_iter()
        .filter_map(|(_, item)| statuses::parse(item))
        .any(|range| range.contains(&429) || *range.end() >= 500);
    let existing = selectors.iter().position(|selector| selector == SELECTOR);
    if existing.is_some() || !is_needed || selectors.len() >= MAX_CAPTURES {
        return existing;
    }
    selectors.push(SELECTOR.to_owned());
    Some(selectors.len() - 1)
}

fn parse_selectors(config: &StepConfig) -> Result<Vec<String>, Failure> {
    if config.capture.len() > MAX_CAPTURES {
        return Err(invalid(
            "capture",
            format!("a step can capture at most {MAX_CAPTURES} values"),
        ));
    }
    let parse = |(variable, selector): (&String, &String)| match selector.strip_prefix("header:") {
        Some(name) if is_header_name(name) => Ok(selector.to_ascii_lowercase()),
        None if json_pointer::parse_lenient(selector).is_some() => Ok(selector.clone()),
        _ => Err(invalid(
            &format!("capture.{variable}"),
            "expected a JSON pointer such as `/metadata/name`, \"\" for the whole body, or `header:NAME`",
        )),
    };
    config.capture.iter().map(parse).collect()
}

impl Retry {
    fn compile(
        config: &RetryConfig,
        step: &str,
        earlier: &[Step],
        scope: &Scope,
        has_checks: bool,
    ) -> Result<Self, Failure> {
        let (mut statuses, mut on_check) = (Vec::new(), false);
        for (key, item) in statuses::items("on", &config.on)? {
            if item != "check" {
                let message =
                    "expected a status from 200 to 599, a class such as `5xx`, or `check`";
                statuses.push(statuses::parse(item).ok_or_else(|| invalid(&key, message))?);
            } else if has_checks {
                on_check = true;
            } else {
                return Err(invalid(&key, "this step has no `check`"));
            }
        }
        let from = config.from.as_deref().unwrap_or(step);
        let from = *scope.steps.get(from).ok_or_else(|| {
            let names = earlier.iter().map(|step| step.name.as_str());
            let names = Vec::from_iter(names.chain([step])).join("`, `");
            invalid(
                "from",
                format!("expected the name of this step or of an earlier step: `{names}`"),
            )
        })?;
        if config.max == 0 {
            return Err(invalid("max", "must be at least 1"));
        }
        let delay = config
            .delay
            .as_ref()
            .map(|delay| parse_duration("delay", delay));
        Ok(Self {
            statuses,
            on_check,
            from,
            max: config.max,
            delay: delay.transpose()?.unwrap_or_default(),
        })
    }

    pub(super) fn matches(&self, status: u32) -> bool {
        u16::try_from(status)
            .is_ok_and(|status| self.statuses.iter().any(|range| range.contains(&status)))
    }
}

pub(super) fn parse_duration(key: &str, text: &str) -> Result<Duration, Failure> {
    let nanoseconds = go_duration::parse(text)
        .ok()
        .and_then(|ns| u64::try_from(ns).ok());
    let duration = nanoseconds
        .map(Duration::from_nanos)
        .filter(|duration| *duration <= MAX_PAUSE);
    duration.ok_or_else(|| invalid(key, "expected a duration of at most 1h, such as `100ms`"))
}
