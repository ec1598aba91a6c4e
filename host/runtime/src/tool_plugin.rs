//! An instance of a tool plugin, which builds the command lines of a measurement program and parses its output. Each
//! call runs in a new instance, so that one output cannot affect the parsing of the next.

use std::{fmt, sync::Arc};

use serde_json::Value;

pub use crate::bindings_v0_1::exports::kperf::tool::tool::{
    Command as ToolCommand, Output as ToolOutput, Port as ToolPort, Reading as ToolReading,
    RunPlan as ToolPlan,
};
use kperf_text::one_line;

use crate::{
    bindings_v0_1::exports::kperf::tool::tool::{self, PlanContext},
    error::{Phase, PluginError},
    host_call_failure::{Failure, failure},
    inspect::World,
    instance_state::Guest,
    plugin::Plugin,
    wasi::Seed,
    wasmtime_engine::to_epochs,
};

/// Maximum number of readings per output; only a faulty plugin returns more.
const MAX_READINGS: usize = 10_000;
/// Maximum length of a reading's name, unit and labels, and of an error class.
const MAX_NAME_BYTES: usize = 200;
/// Maximum length of an error message.
const MAX_MESSAGE_BYTES: usize = 2_000;

/// Readings, or the reason why there are none.
pub type ParsedOutput = Result<Vec<ToolReading>, Failure>;

pub struct Tool {
    plugin: Arc<Plugin>,
    /// The configuration as JSON.
    config: String,
}

impl fmt::Debug for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tool")
            .field("plugin", self.plugin.manifest())
            .finish_non_exhaustive()
    }
}

impl Plugin {
    /// Opens a tool. `config` must come from [`Plugin::resolve_config`].
    ///
    /// # Errors
    ///
    /// Fails if the plugin is not a tool.
    pub fn open_tool(self: &Arc<Self>, config: &Value) -> Result<Tool, PluginError> {
        if self.identity.world != World::Tool {
            return Err(self.identity.wrong_world(Phase::Plan, "a tool"));
        }
        Ok(Tool {
            plugin: Arc::clone(self),
            config: config.to_string(),
        })
    }
}

impl Tool {
    #[must_use]
    pub fn plugin(&self) -> &Arc<Plugin> {
        &self.plugin
    }

    /// Returns the commands, ports and limits for a measurement against a server.
    pub fn plan(&self, server_host: &str) -> Result<ToolPlan, PluginError> {
        let identity = &self.plugin.identity;
        let (planned, guest) = self.call(Phase::Plan, |store, tool| {
            let context = PlanContext {
                server_host: server_host.to_owned(),
                labels: Vec::new(),
            };
            tool.call_plan(store, &context, &self.config)
        })?;
        let plan = planned.map_err(|failure| identity.failure(Phase::Plan, &failure, &guest))?;
        check_plan(&plan)
            .map_err(|message| identity.error(Phase::Plan, "malformed-plan", message))?;
        Ok(plan)
    }

    /// Parses the output of a client that has exited. If the plugin traps, times out or returns invalid readings, the
    /// result is a failure with the code `malformed` and the reason, because a bad output must not abort the run.
    pub fn parse(&self, mut output: ToolOutput) -> ParsedOutput {
        let limit = self.plugin.limits.tool_output_bytes;
        for stream in [&mut output.stdout, &mut output.stderr] {
            if stream.len() > limit {
                stream.truncate(stream.floor_char_boundary(limit));
                output.clipped = true;
            }
        }
        let malformed = |message: String| failure("malformed", message);
        let parsed = self.call(Phase::Parse, |store, tool| tool.call_parse(store, &output));
        match parsed {
            Ok((Ok(readings), _)) => {
                check_readings(&readings).map_err(malformed)?;
                Ok(readings)
            }
            Ok((Err(error), _)) => Err(failure(
                &one_line(&error.code, MAX_NAME_BYTES),
                one_line(&error.message, MAX_MESSAGE_BYTES),
            )),
            Err(error) => Err(malformed(error.to_string())),
        }
    }

    /// Runs `call` in a new instance. Also returns the instance's state, whose stderr may explain a failure.
    fn call<T>(
        &self,
        phase: Phase,
        call: impl FnOnce(&mut wasmtime::Store<Guest>, &tool::Guest) -> wasmtime::Result<T>,
    ) -> Result<(T, Guest), PluginError> {
        let plugin = &self.plugin;
        let limits = &plugin.limits;
        let deadline = limits.tool_timeout;
        let mut store = Guest::new(&plugin.identity, limits, Some(Seed::default()))
            .into_store(&plugin.engine, limits.generator_call_bytes);
        store.set_epoch_deadline(to_epochs(deadline));
        let result = plugin
            .sync_component
            .instantiate(&mut store)
            .and_then(|instance| {
                let tool =
                    tool::GuestIndices::new(&plugin.sync_component)?.load(&mut store, &instance)?;
                call(&mut store, &tool)
            });
        match result {
            Ok(value) => Ok((value, store.into_data())),
            Err(error) => Err(plugin.identity.trap(phase, &error, store.data(), deadline)),
        }
    }
}

fn check_plan(plan: &ToolPlan) -> Result<(), String> {
    for (side, command) in [("server", &plan.server), ("client", &plan.client)] {
        let program = &command.program;
        let is_bare = !program.is_empty()
            && program
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.' | b'+'))
            && !program.starts_with(['-', '.']);
        if !is_bare {
            return Err(format!(
                "the {side} program `{}` must be a bare program name without a path",
                one_line(program, MAX_NAME_BYTES)
            ));
        }
        let has_nul = |text: &str| text.contains('\0');
        if command.arguments.iter().any(|argument| has_nul(argument)) {
            return Err(format!(
                "an argument of the {side} program contains a NUL byte"
            ));
        }
        for label in &command.environment {
            if has_nul(&label.key) || has_nul(&label.value) {
                return Err(format!(
                    "an environment variable of the {side} program contains a NUL byte"
                ));
            }
            if label.key.contains('=') {
                return Err(format!(
                    "an environment variable name of the {side} program contains `=`"
                ));
            }
        }
    }
    if plan.ports.iter().any(|port| port.number == 0) {
        return Err("the plugin declared the invalid port 0".to_owned());
    }
    let ready_is_valid = plan.ready.is_empty()
        || plan
            .ready
            .strip_prefix("line:")
            .is_some_and(|text| !text.is_empty())
        || plan
            .ready
            .strip_prefix("connect:")
            .is_some_and(|port| port.parse::<u16>().is_ok_and(|port| port > 0));
    if !ready_is_valid {
        return Err(format!(
            "invalid `ready` value `{}`: expected connect:PORT, line:TEXT or an empty string",
            one_line(&plan.ready, MAX_NAME_BYTES)
        ));
    }
    Ok(())
}

fn check_readings(readings: &[ToolReading]) -> Result<(), String> {
    if readings.is_empty() {
        return Err("the plugin returned neither measurements nor an error".to_owned());
    }
    if readings.len() > MAX_READINGS {
        return Err(format!(
            "the plugin returned {} measurements, which exceeds the limit of {MAX_READINGS}",
            readings.len()
        ));
    }
    for reading in readings {
        let texts = reading
            .labels
            .iter()
            .flat_map(|label| [&label.key, &label.value])
            .chain([&reading.name, &reading.unit]);
        if reading.name.is_empty() {
            return Err("the plugin returned a measurement with an empty name".to_owned());
        }
        if let Some(text) = texts.clone().find(|text| text.len() > MAX_NAME_BYTES) {
            return Err(format!(
                "the plugin returned a measurement whose name, unit or label is too long: \
                 {} bytes exceeds the limit of {MAX_NAME_BYTES}",
                text.len()
            ));
        }
        if !reading.value.is_finite() || reading.value < 0.0 {
            return Err(format!(
                "the plugin returned the invalid value {} for {}: expected a finite, non-negative number",
                reading.value,
                one_line(&reading.name, MAX_NAME_BYTES)
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
