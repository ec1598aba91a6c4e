//! Exporter plugins, which write reports in an output format.
//!
//! An exporter receives the [`Report`] at the end of a run, and optionally intervals during the run. It writes to the
//! destinations that the user declared, through [`sink`](crate::sink). The host calls `begin`, then `intervals` zero or
//! more times, then `finish` exactly once, even if the run failed or was interrupted.
//!
//! # Example
//!
//! ```
//! use kperf_sdk::exporter::prelude::*;
//!
//! struct Lines { sink: String }
//!
//! impl Exporter for Lines {
//!     type Config = NoConfig;
//!
//!     fn begin(context: BeginContext, _: NoConfig) -> Result<Self, Failure> {
//!         Ok(Self { sink: context.sink })
//!     }
//!
//!     fn finish(self, report: Report) -> Result<(), Failure> {
//!         let mut output = Output::open(&self.sink)?;
//!         for series in &report.series {
//!             writeln!(output, "{}\t{}", series.name, series.succeeded)?;
//!         }
//!         output.finish()
//!     }
//! }
//!
//! kperf_sdk::export_exporter!(Lines);
//! ```

use std::cell::RefCell;
use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;

use crate::bindings::exports::kperf::report::exporter as world;
pub use crate::bindings::exports::kperf::report::exporter::BeginContext;
use crate::bindings::kperf::core::vocabulary::PluginInfo;
use crate::failure::{Failure, find_label};
use crate::identity::{Identity, describe};
pub use kperf_report::{Interval, Report};

/// The types and modules that most exporters need.
pub mod prelude {
    pub use super::{BeginContext, Exporter};
    pub use crate::config::NoConfig;
    pub use crate::failure::{Failure, Label};
    #[doc(no_inline)]
    pub use crate::report::{Distribution, Histogram, Interval, Phase, Report, Series};
    pub use crate::sink::{self, Delivery, Output, Receipt};
    #[doc(no_inline)]
    pub use schemars::{self, JsonSchema};
    #[doc(no_inline)]
    pub use serde::{self, Deserialize, Serialize};
    #[doc(no_inline)]
    pub use serde_json::{self, Value, json};
    #[doc(no_inline)]
    pub use std::io::Write;
}

/// An exporter plugin. There is one instance per run and destination.
pub trait Exporter: Sized + 'static {
    /// The plugin's configuration, from which its JSON Schema is derived. Use [`NoConfig`](crate::NoConfig) if there is
    /// none.
    type Config: DeserializeOwned + JsonSchema;

    /// Returns the configuration to use if the user provides none. `None` means `{}`.
    fn default_config() -> Option<serde_json::Value> {
        None
    }

    /// Creates the exporter. Called before the first phase.
    fn begin(context: BeginContext, config: Self::Config) -> Result<Self, Failure>;

    /// Receives interval measurements during the run. The host may never call this method, or may call it late with
    /// several intervals. The default implementation ignores them.
    fn intervals(&mut self, batch: Vec<Interval>) -> Result<(), Failure> {
        let _ = batch;
        Ok(())
    }

    /// Writes the report. Called after the last phase, even if the run failed or was interrupted.
    fn finish(self, report: Report) -> Result<(), Failure>;

    /// Writes a comparison of runs. Called instead of [`finish`](Self::finish) when runs are compared.
    ///
    /// Each report in `runs` has two labels: `side` is `before` or `after`, and `file` is its name, such as `after/1`.
    /// The default implementation passes `comparison` to `finish`.
    fn compare(self, comparison: Report, runs: Vec<Report>) -> Result<(), Failure> {
        let _ = runs;
        self.finish(comparison)
    }
}

/// Exports a type that implements [`Exporter`] as the component's plugin.
///
/// Write `export_exporter!(Json)`. To override the name or summary from `Cargo.toml`, write
/// `export_exporter!(Json, name = "json", summary = "…")`.
#[macro_export]
macro_rules! export_exporter {
    ($plugin:ty $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: EXPORTER, "component-type:kperf:exporter",
            exports: [report::exporter => __export_kperf_report_exporter_0_1_0_cabi],
            plugin: $crate::exporter::Component, $plugin $(, $key = $value)*
        );
    };
}

impl BeginContext {
    /// Returns the value of the run's first label with this key.
    pub fn label(&self, key: &str) -> Option<&str> {
        find_label(&self.labels, key)
    }

    /// Converts another tool's file for `--queries`, if the host called [`Exporter::begin`] for that purpose. Returns
    /// whether it did; the host then calls nothing else.
    ///
    /// The exporter declares its files with the schema keyword `x-query-files`. `convert` receives the parsed file, and
    /// returns a queries file or a description of the problem.
    ///
    /// # Errors
    ///
    /// Fails with the code `invalid-queries` if `convert` fails.
    pub fn convert_queries(
        &self,
        convert: impl FnOnce(&serde_json::Value) -> Result<serde_json::Value, String>,
    ) -> Result<bool, Failure> {
        let Some(file) = self.label("convert-queries") else {
            return Ok(false);
        };
        let queries = convert(&serde_json::from_str(file)?)
            .map_err(|reason| Failure::new("invalid-queries", reason))?;
        let mut output = crate::sink::Output::open(&self.sink)?;
        serde_json::to_writer(&mut output, &queries)?;
        output.finish()?;
        Ok(true)
    }
}

/// A type-erased [`Exporter`]. A component stores its single instance in a static, and statics cannot be generic.
trait DynExporter {
    fn intervals(&mut self, batch: Vec<Interval>) -> Result<(), Failure>;
    fn finish(self: Box<Self>, reports: Vec<Report>) -> Result<(), Failure>;
}

impl<E: Exporter> DynExporter for E {
    fn intervals(&mut self, batch: Vec<Interval>) -> Result<(), Failure> {
        Exporter::intervals(self, batch)
    }

    fn finish(self: Box<Self>, mut reports: Vec<Report>) -> Result<(), Failure> {
        let runs = reports.split_off(reports.len().min(1));
        match reports.pop() {
            Some(comparison) if !runs.is_empty() => Exporter::compare(*self, comparison, runs),
            Some(report) => Exporter::finish(*self, report),
            None => Err(Failure::new(
                "invalid-report",
                "the exporter received no report",
            )),
        }
    }
}

thread_local! {
    static RUNNING: RefCell<Option<Box<dyn DynExporter>>> = const { RefCell::new(None) };
}

fn out_of_order_error() -> Failure {
    Failure::new(
        "out-of-order",
        "the exporter was called before `begin`, or after `finish`",
    )
}

// These two functions are not generic, so the report parser is compiled once here rather than for every exporter.

fn parse_intervals(batch: &str) -> Result<Vec<Interval>, Failure> {
    Ok(serde_json::from_str(batch)?)
}

fn parse_reports(reports: &[String]) -> Result<Vec<Report>, Failure> {
    let reports = reports.iter().map(|report| serde_json::from_str(report));
    Ok(reports.collect::<Result<_, _>>()?)
}

/// The component for an exporter, which [`export_exporter!`] exports.
#[doc(hidden)]
pub struct Component<E, I>(PhantomData<(E, I)>);

impl<E: Exporter, I: Identity> crate::bindings::exports::kperf::core::identity::Guest
    for Component<E, I>
{
    fn describe() -> PluginInfo {
        describe::<I>(crate::config::schema::<E::Config>(E::default_config()))
    }
}

impl<E: Exporter, I: Identity> world::Guest for Component<E, I> {
    fn begin(context: BeginContext, config: String) -> Result<(), Failure> {
        let exporter = E::begin(context, crate::config::parse(&config)?)?;
        RUNNING.set(Some(Box::new(exporter)));
        Ok(())
    }

    fn intervals(batch: String) -> Result<(), Failure> {
        let batch = parse_intervals(&batch)?;
        RUNNING.with_borrow_mut(|exporter| match exporter {
            Some(exporter) => exporter.intervals(batch),
            None => Err(out_of_order_error()),
        })
    }

    fn finish(reports: Vec<String>) -> Result<(), Failure> {
        let exporter = RUNNING.take().ok_or_else(out_of_order_error)?;
        exporter.finish(parse_reports(&reports)?)
    }
}
