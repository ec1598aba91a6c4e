//! `Exec`: runs a program on the user's machine.

use kperf_sdk::Failure;
use kperf_sdk::benchmark::run;
use workload::ms;

use super::{MINUTE, SEC};
use crate::execute::{Execution, StepError};
use crate::test_config::decode::{Fields, invalid};

#[derive(Clone, Debug)]
pub struct Command {
    pub(crate) argv: Vec<String>,
    /// Timeout of one attempt.
    timeout_ns: u64,
    attempts: u32,
    /// Delay after a failed attempt.
    backoff_ns: u64,
}

impl Command {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let argv = fields.strings("command")?;
        if argv.is_empty() {
            return Err(invalid(&fields.field_path("command"), "is required"));
        }
        fields.take("streamOutput");
        Ok(Self {
            argv,
            timeout_ns: fields.duration_ns("timeout")?.unwrap_or(60 * MINUTE),
            attempts: fields.count("retries")?.unwrap_or(1).max(1),
            backoff_ns: fields.duration_ns("backoffDelay")?.unwrap_or(SEC),
        })
    }

    /// Runs the program until it succeeds or no attempts are left.
    pub(super) async fn run(&self, execution: &Execution<'_>) -> Result<(), StepError> {
        // A running program blocks the other measurements of its step, so let them start first.
        execution.sleep(1).await?;
        let command_line = self.argv.join(" ");
        let mut last_error = String::new();
        for attempt in 0..self.attempts {
            if attempt > 0 {
                execution.sleep(ms(self.backoff_ns)).await?;
            }
            // Do not retry a program that is not allowed or does not exist.
            let program = run::Program::start(&self.argv, true).map_err(|failure| {
                StepError::Failed(format!("cannot run `{command_line}`: {}", failure.message))
            })?;
            let exit = wait_for_program(&program, self.timeout_ns, execution).await?;
            if exit.exit_code == 0 {
                return Ok(());
            }
            last_error = format!("exit code {}: {}", exit.exit_code, exit.output.trim_end());
        }
        Err(StepError::Failed(format!(
            "`{command_line}` failed: {last_error}"
        )))
    }
}

/// Waits for a program that has just started. The wait blocks all other tasks and is the only place where a timed-out
/// program is killed, so the programs of a step are awaited in deadline order.
async fn wait_for_program(
    program: &run::Program,
    timeout_ns: u64,
    execution: &Execution<'_>,
) -> Result<run::ProgramEnd, Failure> {
    let deadlines = &execution.shared.program_deadlines_ns;
    let deadline_ns = run::now_ns().saturating_add(timeout_ns);
    deadlines.borrow_mut().push(deadline_ns);
    // Start the other programs of the step before waiting: one may be the client of another.
    execution.sleep(1).await?;
    while deadlines.borrow().iter().any(|ns| *ns < deadline_ns) {
        execution.sleep(1).await?;
    }
    deadlines.borrow_mut().retain(|ns| *ns != deadline_ns);
    program.wait(ms(deadline_ns.saturating_sub(run::now_ns())))
}
