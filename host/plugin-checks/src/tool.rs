//! Tests a tool plugin: it plans a run, and must reject outputs that contain no result.

use std::sync::Arc;

use kperf_runtime::{Plugin, ToolOutput};
use serde_json::Value;

use super::Checks;

/// An address reserved for documentation (RFC 5737).
const SERVER: &str = "192.0.2.1";

pub(super) fn check(checks: &mut Checks, plugin: &Arc<Plugin>, config: &Value) {
    let tool = match plugin.open_tool(config) {
        Ok(tool) => tool,
        Err(error) => {
            checks.add("plan", || Err(error.to_string()));
            return;
        }
    };
    checks.add("plan", || {
        let plan = tool.plan(SERVER).map_err(|error| error.to_string())?;
        let client = plan.client.arguments.join(" ");
        Ok(format!("{} {client}", plan.client.program))
    });
    let outputs = [
        ("no output", String::new()),
        ("another program's output", "bash: not found\n".repeat(100)),
        ("truncated output", "{\"start\": [{".to_owned()),
    ];
    for (name, stdout) in outputs {
        checks.add(name, || {
            let parsed = tool.parse(ToolOutput {
                arguments: Vec::new(),
                stdout,
                stderr: String::new(),
                exit_code: Some(0),
                signal: String::new(),
                timed_out: false,
                clipped: false,
                labels: Vec::new(),
            });
            match parsed {
                Err(error) => Ok(format!("{}: {}", error.code, error.message)),
Ok(readings) => Err(format!(
"the plugin returns {} for program output that contains no measurement; return an error instead",
kperf_text::count(readings.len(), "reading")
)),
            }
        });
    }
}
