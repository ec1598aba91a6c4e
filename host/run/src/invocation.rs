//! The state of one command, from its start to the end of the process.

use std::{fmt, sync::Arc};

use kperf_engine::warning_header::SharedWarnings;
use kperf_input::plugins::PluginLoader;
use kperf_process::{
    exit_code::{Exit, ExitError},
    shutdown::Shutdown,
    terminal::{print_message, summary::Summaries, warnings::WarningPrinter},
};
use parking_lot::Mutex;

use crate::{
    earlier_reports::{self, PendingOutputs},
    exit_hooks::{ExitHook, ExitHooks, ExitStep},
    output::run_exporters::ReportedOutputs,
    server_warnings,
    signals::SignalState,
};

/// Everything that the runs of one command share. The binary creates one value, and passes it down.
///
/// Each field is a handle, so clones are cheap and share their state. Code that needs one part takes only that handle.
#[derive(Clone, Default)]
pub struct Invocation {
    pub warnings: WarningPrinter,
    pub plugins: PluginLoader,
    pub shutdown: Shutdown,
    pub exit_hooks: ExitHooks,
    pub summaries: Summaries,
    /// The warnings of API servers that no report has yet.
    pub server_warnings: SharedWarnings,
    pub(crate) signals: SignalState,
    pub(crate) outputs: PendingOutputs,
    pub(crate) reported_outputs: ReportedOutputs,
    /// The target that was printed last. A command may resolve its target several times.
    pub(crate) announced_target: Arc<Mutex<String>>,
}

impl Invocation {
    /// Unlike the default, finds the user's installed plugins.
    #[must_use]
    pub fn from_environment() -> Self {
        let warnings = WarningPrinter::default();
        Self {
            plugins: PluginLoader::from_environment(warnings.clone()),
            warnings,
            ..Self::default()
        }
    }

    /// Makes a third signal print the result line, even if there is no summary yet.
    pub fn require_result_on_exit(&self) -> ExitHook {
        let summaries = self.summaries.clone();
        self.exit_hooks
            .register(ExitStep::SaveResults, move || summaries.require_result())
    }

    /// Ends the command: writes what its outputs and the terminal still lack, and returns the exit code. Never returns
    /// if a signal is ending the process.
    #[must_use]
    pub fn finish(self, result: Result<Exit, ExitError>) -> Exit {
        self.signals.yield_to_exit();
        earlier_reports::record_result(&result, &self);
        server_warnings::print_unreported(&self);
        let exit = result.unwrap_or_else(|error| {
            print_message(format_args!("error: {error}"));
            error.exit
        });
        self.summaries.finish(exit)
    }
}

impl fmt::Debug for Invocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invocation").finish_non_exhaustive()
    }
}
