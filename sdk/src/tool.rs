//! Tool plugins, which wrap external benchmarking programs such as iperf3.
//!
//! [`Tool::plan`] turns the configuration into commands, ports and time limits. [`Tool::parse`] turns the output of a
//! finished client into readings in base units, or into an error with a code. A tool does not start programs or read
//! files: the host runs the commands if they are on its allowlist.
//!
//! # Example
//!
//! ```
//! use kperf_sdk::tool::prelude::*;
//!
//! /// The options of `ping`.
//! #[derive(Deserialize, JsonSchema)]
//! #[serde(crate = "kperf_sdk::serde", deny_unknown_fields)]
//! struct Config {
//!     /// Number of packets to send.
//!     #[serde(default = "ten")]
//!     count: u32,
//! }
//!
//! fn ten() -> u32 { 10 }
//!
//! struct Ping;
//!
//! impl Tool for Ping {
//!     type Config = Config;
//!
//!     fn plan(context: &PlanContext, config: Config) -> Result<Plan, Failure> {
//!         Ok(Plan::new(
//!             Command::new("sleep", ["infinity"]),
//!             Command::new("ping", ["-c", &config.count.to_string(), &context.server_host]),
//!         )
//!         .min_time_limit_ms(u64::from(config.count) * 1000 + 5000)
//!         .main_metric("rtt_mean_seconds"))
//!     }
//!
//!     fn parse(finished: &Output) -> Result<Vec<Reading>, Failure> {
//!         let summary = finished.stdout.lines().find(|line| line.starts_with("rtt "));
//!         let summary = summary.ok_or_else(|| Failure::new("no_data", "no summary line"))?;
//!         let mean_ms = summary.split('/').nth(4).and_then(|text| text.parse::<f64>().ok());
//!         let mean_ms = mean_ms.ok_or_else(|| Failure::new("malformed", summary))?;
//!         Ok(vec![Reading::new("rtt_mean_seconds", mean_ms / 1000.0, "seconds")])
//!     }
//! }
//!
//! kperf_sdk::export_tool!(Ping, name = "ping", summary = "Measures ICMP round-trip time.");
//! ```

use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::bindings::exports::kperf::tool::tool as world;
pub use crate::bindings::exports::kperf::tool::tool::{
    Command, Output, PlanContext, Port, Reading, RunPlan as Plan,
};
use crate::bindings::kperf::core::vocabulary::PluginInfo;
use crate::failure::{Failure, Label};
use crate::identity::{Identity, describe};

/// The types that most tools need.
pub mod prelude {
    pub use super::{Command, Output, Plan, PlanContext, Port, Reading, Tool};
    pub use crate::config::NoConfig;
    pub use crate::failure::{Failure, Label};
    #[doc(no_inline)]
    pub use schemars::{self, JsonSchema};
    #[doc(no_inline)]
    pub use serde::{self, Deserialize, Serialize};
    #[doc(no_inline)]
    pub use serde_json::{self, Value, json};
}

/// A plugin that wraps an external benchmarking program.
pub trait Tool: Sized + 'static {
    /// The plugin's configuration, from which its JSON Schema is derived. Use [`NoConfig`](crate::NoConfig) if there is
    /// none.
    type Config: DeserializeOwned + JsonSchema;

    /// Returns the configuration to use if the user provides none. `None` means `{}`.
    fn default_config() -> Option<Value> {
        None
    }

    /// Returns the commands, ports and time limits for a run against a server.
    fn plan(context: &PlanContext, config: Self::Config) -> Result<Plan, Failure>;

    /// Parses the output of a finished client into readings, which must include the main metric.
    ///
    /// # Errors
    ///
    /// If the output has no measurements, fail with a code that explains why. The WIT interface lists the codes.
    fn parse(finished: &Output) -> Result<Vec<Reading>, Failure>;
}

/// Exports a type that implements [`Tool`](crate::tool::Tool) as the component's plugin.
///
/// Write `export_tool!(MyType)`. To override the name or summary from `Cargo.toml`, write
/// `export_tool!(MyType, name = "my_name", summary = "…")`.
#[macro_export]
macro_rules! export_tool {
    ($plugin:ty $(, $key:ident = $value:expr)* $(,)?) => {
        $crate::__export!(
            world: TOOL, "component-type:kperf:tool",
            exports: [tool::tool => __export_kperf_tool_tool_0_1_0_cabi],
            plugin: $crate::tool::Component, $plugin $(, $key = $value)*
        );
    };
}

impl Command {
    /// Creates a command from a program and its arguments. The host chooses its environment, and sets `LC_ALL=C`.
    pub fn new<A: Into<String>>(
        program: impl Into<String>,
        arguments: impl IntoIterator<Item = A>,
    ) -> Self {
        Self {
            program: program.into(),
            arguments: arguments.into_iter().map(Into::into).collect(),
            environment: Vec::new(),
        }
    }
}

impl Plan {
    /// Creates a plan from the server and client commands. The server counts as ready as soon as it has started, unless
    /// [`port`](Self::port) or [`ready_line`](Self::ready_line) sets a readiness check.
    pub fn new(server: Command, client: Command) -> Self {
        Self {
            server,
            client,
            ports: Vec::new(),
            ready: String::new(),
            min_time_limit_ms: 30_000,
            one_client_at_a_time: false,
            mesh_refused: String::new(),
            main_metric: String::new(),
            hints: Vec::new(),
        }
    }

    /// Adds a TCP port for control and data. The server is ready when this port accepts connections.
    #[must_use]
    pub fn port(mut self, number: u16) -> Self {
        self.ports.push(Port {
            number,
            protocol: "tcp".to_owned(),
            purpose: "control-and-data".to_owned(),
        });
        self.ready = format!("connect:{number}");
        self
    }

    /// Makes the server count as ready when its standard output has a line that contains `text`.
    #[must_use]
    pub fn ready_line(mut self, text: &str) -> Self {
        self.ready = format!("line:{text}");
        self
    }

    /// Sets the minimum time limit of the client, in milliseconds. The default is 30 seconds.
    #[must_use]
    pub fn min_time_limit_ms(mut self, ms: u64) -> Self {
        self.min_time_limit_ms = ms;
        self
    }

    /// Sets the name of the metric that summary tables show.
    #[must_use]
    pub fn main_metric(mut self, name: impl Into<String>) -> Self {
        self.main_metric = name.into();
        self
    }
}

impl Reading {
    /// Creates a reading without labels. `value` must be in a base unit, such as `seconds`.
    pub fn new(name: impl Into<String>, value: f64, unit: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            value,
            unit: unit.into(),
            labels: Vec::new(),
        }
    }

    /// Adds a label.
    #[must_use]
    pub fn label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.push(Label {
            key: key.into(),
            value: value.into(),
        });
        self
    }
}

/// The component for a tool, which [`export_tool!`] exports.
#[doc(hidden)]
pub struct Component<T, I>(PhantomData<(T, I)>);

impl<T: Tool, I: Identity> crate::bindings::exports::kperf::core::identity::Guest
    for Component<T, I>
{
    fn describe() -> PluginInfo {
        describe::<I>(crate::config::schema::<T::Config>(T::default_config()))
    }
}

impl<T: Tool, I: Identity> world::Guest for Component<T, I> {
    fn plan(context: PlanContext, config: String) -> Result<Plan, Failure> {
        T::plan(&context, crate::config::parse(&config)?)
    }

    fn parse(finished: Output) -> Result<Vec<Reading>, Failure> {
        T::parse(&finished)
    }
}
