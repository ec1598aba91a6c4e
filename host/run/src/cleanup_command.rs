//! The `kperf-host cleanup` commands that a run prints.

use std::{fmt, sync::Arc};

use kperf_cluster::{
    access::{
        cleanup_scope::CleanupScope,
        ledger::{Creations, WHOLE_CLUSTER},
        shared_ledger::SharedLedger,
    },
    session::cleanup::describe_unlabelled_upserts,
};
use parking_lot::Mutex;

use super::{Run, exit_hooks::ExitHook, job::Job, target::TargetChoice};

/// The value of `cleanup --if-permitted` for cluster-scoped objects. No namespace can have this name.
pub const CLUSTER_SCOPE_VALUE: &str = "_cluster";

/// The command that deletes the objects of a run, as of the last change of its ledger.
pub(super) type LatestCommand = Arc<Mutex<String>>;

impl Run {
    /// While the hook exists, a signal that ends the process prints the cleanup command, and names the objects that this
    /// command cannot find.
    pub(super) fn report_leftovers_on_exit(&self) -> ExitHook {
        let command = Arc::clone(&self.latest_cleanup_command);
        *command.lock() = self.cleanup_command();
        let hooks = &self.job.invocation.exit_hooks;
        let ledger = Arc::clone(&self.ledger);
        hooks.report_leftovers(&self.id, move || {
            let command = command.lock().clone();
            match describe_unlabelled_upserts(&ledger) {
                Some(unlabelled) => format!("{command}; {unlabelled}"),
                None => command,
            }
        })
    }

    /// Formats the command that deletes all objects that the run may have requested so far.
    pub(super) fn cleanup_command(&self) -> String {
        let scope = CleanupScope::of_run(&self.ledger.snapshot());
        scope_command(
            &self.id,
            scope,
            Some(&self.job.target),
            may_be_tenant(&self.job),
        )
    }

    /// Formats the command that deletes the objects of the loads, once the run has deleted its own namespaces.
    pub(super) fn load_cleanup_command(&self) -> String {
        if may_be_tenant(&self.job) {
            return self.cleanup_command();
        }
        let scope = CleanupScope::of_loads(&self.ledger.snapshot());
        scope_command(&self.id, scope, Some(&self.job.target), false)
    }

    /// Like [`Self::load_cleanup_command`], for a runner, which does not know how the user selected the target.
    pub(super) fn runner_cleanup_command(&self, run_id: &str) -> String {
        scope_command(
            run_id,
            CleanupScope::of_loads(&self.ledger.snapshot()),
            None,
            false,
        )
    }
}

/// Creates the ledger of a run. Each change reaches whatever cleans up if the run cannot: the command that a forced exit
/// prints, and the journal of an experiment.
pub(super) fn new_ledger(run_id: &str, job: &Job, latest_command: LatestCommand) -> SharedLedger {
    let (run_id, target) = (run_id.to_owned(), job.target.clone());
    let (supervisor, may_be_tenant) = (job.supervisor.clone(), may_be_tenant(job));
    let ledger = SharedLedger::new(Box::new(move |scope| {
        let command = scope_command(&run_id, scope.clone(), Some(&target), may_be_tenant);
        *latest_command.lock() = command;
        if let Some(supervisor) = &supervisor {
            supervisor.on_cleanup_scope(scope);
        }
    }));
    if let Some(namespace) = job.setup.existing_namespace() {
        ledger.update(|ledger| ledger.record_namespace(namespace, Creations::Pending));
    }
    ledger
}

fn may_be_tenant(job: &Job) -> bool {
    job.setup.existing_namespace().is_some()
}

/// Formats the command that searches the whole cluster for the objects of a run.
pub fn cleanup_command(run: impl fmt::Display, target: Option<&TargetChoice>) -> String {
    format_command(&run.to_string(), &CleanupScope::default(), target)
}

/// `may_be_tenant` adds a second command for a user who cannot search the whole cluster.
fn scope_command(
    run_id: &str,
    mut scope: CleanupScope,
    target: Option<&TargetChoice>,
    may_be_tenant: bool,
) -> String {
    let needs_cluster = scope.included.remove(WHOLE_CLUSTER);
    let in_namespaces = format_command(run_id, &scope, target);
    let everywhere = cleanup_command(run_id, target);
    match (needs_cluster, may_be_tenant) {
        (false, _) => in_namespaces,
        (true, false) => everywhere,
        (true, true) => format!(
            "{everywhere} (this needs access to the whole cluster; without it, delete at least those in the known namespaces with {in_namespaces})"
        ),
    }
}

fn format_command(run_id: &str, scope: &CleanupScope, target: Option<&TargetChoice>) -> String {
    let mut flags = vec![kperf_text::flag("--run", run_id)];
    for namespace in &scope.included {
        flags.push(kperf_text::flag("--namespace", namespace.as_str()));
    }
    for namespace in &scope.denied {
        let value = match namespace.as_str() {
            WHOLE_CLUSTER => CLUSTER_SCOPE_VALUE,
            name => name,
        };
        flags.push(kperf_text::flag("--if-permitted", value));
    }
    for collection in &scope.collections {
        flags.push(kperf_text::flag("--collection", collection.as_str()));
    }
    flags.extend(target.into_iter().flat_map(TargetChoice::kubeconfig_flags));
    format!("`kperf-host cleanup {}`", flags.join(" "))
}
