//! `Exec`: runs a program on the user's machine.

use kperf_sdk::Failure;
use kperf_sdk::benchmark::run;
use workload::ms;

use super::{MINUTE, SEC};
use crate::cl2::decode::{Fields, invalid};
use crate::execute::{Execution, Trouble};

#[derive(Clone, Debug)]
pub struct Command {
    pub(crate) words: Vec<String>,
    /// Timeout of one attempt.
    timeout_ns: u64,
    attempts: u32,
    /// Delay after a failed attempt.
    pause_ns: u64,
}

impl Command {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let words = fields.strings("command")?;
        if words.is_empty() {
            return Err(invalid(&fields.path_of("command"), "is required"));
        }
        fields.take("streamOutput");
        Ok(Self {
            words,
            timeout_ns: fields.duration_ns("timeout")?.unwrap_or(60 * MINUTE),
            attempts: fields.count("retries")?.unwrap_or(1).max(1),
            pause_ns: fields.duration_ns("backoffDelay")?.unwrap_or(SEC),
        })
    }

    /// Runs the program until it succeeds or no attempts are left.
    pub(super) async fn run(&self, execution: &Execution<'_>) -> Result<(), Trouble> {
        // A running program blocks the other measurements of its step, so let them start first.
        execution.pause(1).await?;
        let shown = self.words.join(" ");
        let mut why = String::new();
        for attempt in 0..self.attempts {
            if attempt > 0 {
                execution.pause(ms(self.pause_ns)).await?;
            }
            // Do not retry a program that is not allowed or does not exist.
            let program = run::Program::start(&self.words, true).map_err(|failure| {
                Trouble::Step(format!("cannot run `{shown}`: {}", failure.message))
            })?;
            let end = wait(&program, self.timeout_ns, execution).await?;
            if end.exit_code == 0 {
                return Ok(());
            }
            why = format!("exit code {}: {}", end.exit_code, end.output.trim_end());
        }
        Err(Trouble::Step(format!("`{shown}` failed: {why}")))
    }
}

/// Waits for a program that has just started. The wait blocks all other tasks and is the only place where a timed-out
/// program is killed, so the programs of a step are awaited in deadline order.
async fn wait(
    program: &run::Program,
    timeout_ns: u64,
    execution: &Execution<'_>,
) -> Result<run::ProgramEnd, Failure> {
    let deadlines = &execution.shared.program_deadlines_ns;
    let own_ns = run::now_ns().saturating_add(timeout_ns);
    deadlines.borrow_mut().push(own_ns);
    // Start the other programs of the step before waiting: one may be the client of another.
    execution.pause(1).await?;
    while deadlines.borrow().iter().any(|ns| *ns < own_ns) {
        execution.pause(1).await?;
    }
    deadlines.borrow_mut().retain(|ns| *ns != own_ns);
    program.wait(ms(own_ns.saturating_sub(run::now_ns())))
}
