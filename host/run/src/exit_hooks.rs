//! The work that must be done when a signal ends the process, in which case no destructor runs.
//!
//! An owner of a resource cleans up in its `Drop`, and holds an [`ExitHook`] that does the same after such a signal.

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use kperf_process::terminal::print_message;
use parking_lot::Mutex;

/// The steps of an exit, in their order. An exit before the start of a run has neither results nor objects, and skips
/// their steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExitStep {
    /// Saves and prints the results so far.
    SaveResults,
    /// Names the objects that remain in the cluster.
    ReportLeftovers,
    /// Stops child processes, and deletes their files. No exit skips this step.
    StopPrograms,
}

/// The step, and the number of the registration.
type Key = (ExitStep, u64);

#[derive(Default)]
struct Registry {
    actions: BTreeMap<Key, Box<dyn FnOnce() + Send>>,
    registrations: u64,
}

/// The hooks of a command. Clones share their state.
#[derive(Clone, Default)]
pub struct ExitHooks(Arc<Mutex<Registry>>);

impl ExitHooks {
    /// Runs `action` on the signal thread, if a signal ends the process while the returned guard exists.
    ///
    /// The action must not wait for the command's thread, and must neither own nor register a hook.
    pub fn register(&self, step: ExitStep, action: impl FnOnce() + Send + 'static) -> ExitHook {
        let mut registry = self.0.lock();
        registry.registrations += 1;
        let key = (step, registry.registrations);
        registry.actions.insert(key, Box::new(action));
        ExitHook {
            hooks: self.clone(),
            key,
        }
    }

    /// Warns of the leftover objects of a run. `cleanup_command` returns the command that deletes them.
    pub fn report_leftovers(
        &self,
        run_id: &str,
        cleanup_command: impl FnOnce() -> String + Send + 'static,
    ) -> ExitHook {
        let run_id = run_id.to_owned();
        self.register(ExitStep::ReportLeftovers, move || {
            print_message(format_args!(
                "run {run_id}: cleanup was interrupted, so leftover objects may remain; delete them with {}",
                cleanup_command()
            ));
        })
    }

    /// Runs the actions of this step and of all later steps. While the returned guard exists, the owner of a hook blocks
    /// when it replaces or drops the hook, and so cannot undo the action.
    pub(crate) fn run_from(&self, first_step: ExitStep) -> impl Drop {
        let mut registry = self.0.lock();
        for action in registry.actions.split_off(&(first_step, 0)).into_values() {
            // The panic hook has printed the message. The later steps must still run.
            catch_unwind(AssertUnwindSafe(action)).ok();
        }
        registry
    }
}

/// Dropping the guard removes the action without running it.
#[must_use]
pub struct ExitHook {
    hooks: ExitHooks,
    key: Key,
}

impl ExitHook {
    pub fn replace(&self, action: impl FnOnce() + Send + 'static) {
        self.hooks
            .0
            .lock()
            .actions
            .insert(self.key, Box::new(action));
    }
}

impl Drop for ExitHook {
    fn drop(&mut self) {
        self.hooks.0.lock().actions.remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    /// Registers hooks out of order, including one that panics, and returns the names of those that an exit runs.
    fn run_from(first_step: ExitStep) -> Vec<&'static str> {
        let (hooks, (sender, receiver)) = (ExitHooks::default(), mpsc::channel());
        let action = |name| {
            let sender = sender.clone();
            move || sender.send(name).unwrap()
        };
        let _program = hooks.register(ExitStep::StopPrograms, action("program"));
        let _failing = hooks.register(ExitStep::SaveResults, || panic!("deliberate test panic"));
        let _leftovers = hooks.register(ExitStep::ReportLeftovers, action("leftovers"));
        let results = hooks.register(ExitStep::SaveResults, action("replaced"));
        results.replace(action("results"));
        drop(hooks.register(ExitStep::StopPrograms, action("dropped")));
        drop(hooks.run_from(first_step));
        receiver.try_iter().collect()
    }

    #[test]
    fn runs_current_hooks_in_order_of_steps() {
        assert_eq!(
            run_from(ExitStep::SaveResults),
            ["results", "leftovers", "program"]
        );
    }

    #[test]
    fn exit_before_a_run_only_stops_programs() {
        assert_eq!(run_from(ExitStep::StopPrograms), ["program"]);
    }
}
