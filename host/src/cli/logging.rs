//! Logging to stderr, controlled by `-v` and `RUST_LOG`.

use std::fmt;

use kperf_engine::request::redaction::redact_output;
use kperf_process::terminal::{self, has_colours, warnings::WarningPrinter};
use kperf_report::Severity;
use kperf_results::terminal_summary::quote_keywords;
use kperf_text as text;
use tracing::{Event, Level, Subscriber, field::Field};
use tracing_subscriber::{
    filter::{LevelFilter, Targets},
    fmt::{
        FmtContext, FormatEvent, FormatFields,
        format::{Writer, debug_fn},
    },
    layer::{Context, Layer},
    prelude::*,
    registry::LookupSpan,
};

/// Initialises logging. `RUST_LOG` overrides `-v`. Field values are sanitised, because they may contain untrusted text.
pub(super) fn init(verbose: u8, plain: bool, printer: &WarningPrinter) {
    // Plugins log under the target `plugin`.
    let with_own_targets = |base: Targets, level: LevelFilter| {
        base.with_target("kperf_", level)
            .with_target("plugin", level)
    };
    let warnings = Targets::new().with_default(LevelFilter::WARN);
    let from_flag = match verbose {
        0 => warnings,
        1 => with_own_targets(warnings, LevelFilter::DEBUG),
        2 => with_own_targets(warnings, LevelFilter::TRACE),
        _ => with_own_targets(
            Targets::new().with_default(LevelFilter::DEBUG),
            LevelFilter::TRACE,
        ),
    };
    let from_environment = std::env::var("RUST_LOG").ok();
    let filter: Option<Targets> = from_environment.and_then(|targets| targets.parse().ok());
    let fields = debug_fn(|line, field, value| {
        let value = quote_keywords(&redact_output(&text::line(&format!("{value:?}"))));
        match field.name() {
            "message" => write!(line, "{value}"),
            name => write!(line, "{name}={value}"),
        }
    });
    let builder = tracing_subscriber::fmt()
        .with_max_level(LevelFilter::TRACE)
        .with_writer(|| terminal::LogWriter)
        .with_ansi(has_colours(plain))
        .fmt_fields(fields.delimited(" "))
        .with_target(verbose > 0)
        // The subscriber would report a closed stderr with `eprintln!`, which would panic.
        .log_internal_errors(false);
    if verbose == 0 && filter.is_none() {
        builder
            .event_format(MessageFormat)
            .finish()
            .with(DistinctWarnings(printer.clone()))
            .with(from_flag)
            .init();
    } else {
        builder
            .finish()
            .with(DistinctWarnings(printer.clone()))
            .with(filter.unwrap_or(from_flag))
            .init();
    }
}

/// Drops a warning that was logged before. For example, kube warns about every connection without TLS verification.
struct DistinctWarnings(WarningPrinter);

impl<S: Subscriber> Layer<S> for DistinctWarnings {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        // A plugin's log is its own output, in which a repeated line may matter.
        if *event.metadata().level() != Level::WARN || event.metadata().target() == "plugin" {
            return true;
        }
        let mut values = Vec::new();
        event.record(&mut |_: &Field, value: &dyn fmt::Debug| values.push(format!("{value:?}")));
        self.0.register(&values.join(" "))
    }
}

/// Formats warnings and errors like all other messages: `warning: …` or `error: …`, without a timestamp.
struct MessageFormat;

impl<S, N> FormatEvent<S, N> for MessageFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        // The default filter passes no other levels.
        let severity = match *event.metadata().level() {
            Level::ERROR => Severity::Error,
            _ => Severity::Warning,
        };
        write!(writer, "{severity}: ")?;
        context.format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}
